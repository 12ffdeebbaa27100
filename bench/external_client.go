package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// A sender returns a command that runs an external client. The client writes the lines of a file to a
// single-partition topic, in compressed batches of up to 128 KiB.
type sender func(ctx context.Context, addr, topic, codec, lines string) *exec.Cmd

const sentBatchBytes = 128 << 10

// javaSender runs kafka-producer-perf-test.
func javaSender(ctx context.Context, addr, topic, codec, lines string) *exec.Cmd {
	cmd, err := brokers.Tool(ctx, "perf-producer", "--topic", topic, "--num-records", "8000",
		"--throughput", "-1",
		"--payload-file", lines, "--producer-props", "bootstrap.servers="+addr, "compression.type="+
			codec, "acks=1",
		"enable.idempotence=false", "linger.ms=100", fmt.Sprintf("batch.size=%d", sentBatchBytes))
	if err != nil {
		return &exec.Cmd{Err: err}
	}
	return cmd
}

// rdkafkaScript needs confluent-kafka; JOCKO_BENCH_PYTHON names an interpreter that has it.
const rdkafkaScript = `
import sys
from confluent_kafka import Producer
p = Producer({"bootstrap.servers": sys.argv[1], "compression.type": sys.argv[3], "acks": 1, "linger.ms": 100, "batch.size": int(sys.argv[5])})
for line in open(sys.argv[4]).read().splitlines()[:8000]:
    p.produce(sys.argv[2], line, partition=0)
if p.flush(60):
    sys.exit("not all records were sent")
`

// rdkafkaSender runs librdkafka through Python.
func rdkafkaSender(ctx context.Context, addr, topic, codec, lines string) *exec.Cmd {
	python := os.Getenv("JOCKO_BENCH_PYTHON")
	if python == "" {
		python = "python3"
	}
	return exec.CommandContext(ctx, python, "-c", rdkafkaScript, addr, topic, codec, lines,
		itoa(sentBatchBytes))
}

// externalClientRun measures the broker with batches encoded by another client. It captures that client's batches
// from a topic and replays them, so the client's own speed does not matter.
func externalClientRun(send sender, codec string) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		addr, probe := e.broker.Addr, e.topic+"-sent"
		for topic, parts := range map[string]int32{probe: 1, e.topic: partitions} {
			if err := wire.CreateTopic(ctx, addr, topic, parts, nil); err != nil {
				return nil, err
			}
			defer wire.DeleteTopic(context.WithoutCancel(ctx), addr, topic) //nolint:errcheck // the next run has its own topics
		}
		batches, err := captureBatches(ctx, e, send, probe, codec)
		if err != nil {
			return nil, err
		}
		load, perRound := buildReplay(e.topic, batches)
		rounds := max(1, int(e.size()/(perRound*partitions*sentValueBytes)))
		m, err := e.meter()
		if err != nil {
			return nil, err
		}
		client := selfCPU()
		if err := load.send(ctx, addr, rounds*variants, 5); err != nil {
			return nil, err
		}
		records := int64(rounds) * perRound * partitions
		v, err := perSize(m, records*sentValueBytes, records)
		if err != nil {
			return nil, err
		}
		v["client CPU s/GB"] = (selfCPU() - client).Seconds() / (float64(records) * sentValueBytes / gb)
		if e.warming {
			return v, nil
		}
		return v, load.verifyCRCs(ctx, addr, e.topic, rounds*variants, int64(rounds)*perRound)
	}
}

// sentValueBytes is the size of each value.
const sentValueBytes = 1024

// captureBatches runs the client and reads back one large batch for each variant.
func captureBatches(ctx context.Context, e *env, send sender, topic, codec string) ([][]byte, error) {
	if err := os.MkdirAll(e.dir, 0o755); err != nil {
		return nil, err
	}
	lines := filepath.Join(e.dir, "lines")
	if err := os.WriteFile(lines, textLines(8000), 0o644); err != nil {
		return nil, err
	}
	if out, err := send(ctx, e.broker.Addr, topic, codec, lines).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, bytes.TrimSpace(out))
	}
	r, err := newReader(e.broker.Addr, topic, 1)
	if err != nil {
		return nil, err
	}
	defer r.close()
	var batches [][]byte
	r.batch = func(_ int32, s *wire.Stored) error {
		if s.Records >= sentBatchBytes/sentValueBytes/2 {
			b := bytes.Clone(s.Bytes)
			binary.BigEndian.PutUint64(b, 0)
			batches = append(batches, b)
		}
		return nil
	}
	if err := r.readTo(ctx, 8000); err != nil {
		return nil, err
	}
	if len(batches) < variants {
		return nil, errors.New("the client sent too few large batches")
	}
	return batches[len(batches)-variants:], nil
}

// textLines returns n lines of text of sentValueBytes each.
func textLines(n int) []byte {
	body := strings.ReplaceAll(string(textBody(n*sentValueBytes, 5)), "\n", " ")
	var b bytes.Buffer
	for i := range n {
		b.WriteString(body[i*sentValueBytes : (i+1)*sentValueBytes])
		b.WriteByte('\n')
	}
	return b.Bytes()
}

// buildReplay builds one request per batch, which contains that batch for every partition. perRound is the number of
// records per partition over all variants.
func buildReplay(topic string, batches [][]byte) (load *prebuilt, perRound int64) {
	load = new(prebuilt)
	for _, b := range batches {
		var req *kmsg.ProduceRequest
		crcs := make([]uint32, partitions)
		for p := range int32(partitions) {
			one := wire.ProduceRequest(9, 1, topic, p, b)
			crcs[p] = binary.BigEndian.Uint32(b[17:])
			if req == nil {
				req = one
			} else {
				req.Topics[0].Partitions = append(req.Topics[0].Partitions,
					one.Topics[0].Partitions[0])
			}
		}
		load.frames = append(load.frames, wire.Frame(req, 0))
		load.crcs = append(load.crcs, crcs)
		perRound += int64(binary.BigEndian.Uint32(b[57:]))
	}
	return load, perRound
}

// verifyCRCs reads the topic back and checks that each partition holds the batches of n requests in order, with the
// given total number of records.
func (b *prebuilt) verifyCRCs(ctx context.Context, addr, topic string, n int, records int64) error {
	r, err := newReader(addr, topic, partitions)
	if err != nil {
		return err
	}
	defer r.close()
	seen := make([]int, partitions)
	r.batch = func(p int32, s *wire.Stored) error {
		if got, want := binary.BigEndian.Uint32(s.Bytes[17:]),
			b.crcs[seen[p]%variants][p]; got != want {
			return fmt.Errorf("VOID: partition %d batch %d: checksum %08x, want %08x", p, seen[p],
				got, want)
		}
		seen[p]++
		return nil
	}
	if err := r.readTo(ctx, records); err != nil {
		return err
	}
	for p, got := range seen {
		if got != n {
			return fmt.Errorf("VOID: partition %d has %d batches, want %d", p, got, n)
		}
	}
	return nil
}
