package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// startDedicated starts a broker that only this run uses.
func startDedicated(ctx context.Context, e *env) (*brokers.Broker, error) { return e.start(ctx, e.dir) }

// createTopics creates n partitions in topics of perTopic partitions each, and returns the topic names.
func createTopics(ctx context.Context, addr string, n, perTopic int) ([]string, error) {
	var topics []string
	for i := range n / perTopic {
		topics = append(topics, fmt.Sprintf("many-%d", i))
		if err := wire.CreateTopic(ctx, addr, topics[i], int32(perTopic), nil); err != nil {
			return nil, err
		}
	}
	return topics, nil
}

// idleMemory measures an idle broker with ten topics.
func idleMemory(ctx context.Context, e *env) (values, error) {
	b, err := startDedicated(ctx, e)
	if err != nil {
		return nil, err
	}
	defer b.Kill()
	for i := range 10 {
		topic := fmt.Sprintf("idle-%d", i)
		if err := wire.CreateTopic(ctx, b.Addr, topic, 1, nil); err != nil {
			return nil, err
		}
		if err := produceRecords(ctx, b.Addr, topic, 100); err != nil {
			return nil, err
		}
	}
	return measureIdle(ctx, b, e.length()/2, e.length())
}

// measureIdle waits for settle and then measures the idle broker's resource usage for length.
func measureIdle(ctx context.Context, b *brokers.Broker, settle, length time.Duration) (values, error) {
	sleepUntil(ctx, time.Now().Add(settle))
	before, err := b.CPU()
	if err != nil {
		return nil, err
	}
	sleepUntil(ctx, time.Now().Add(length))
	u, err := b.Usage()
	if err != nil {
		return nil, err
	}
	return values{
		"PSS MiB": float64(u.PSS) / mib, "RSS MiB": float64(u.RSS) / mib,
		"idle CPU %": (u.CPU - before).Seconds() / length.Seconds() * 100,
		"FDs":        float64(u.FDs), "threads": float64(u.Threads), "maps": float64(u.Maps),
	}, nil
}

func produceRecords(ctx context.Context, addr, topic string, n int) error {
	s, err := newSingleProducer(addr, topic, 0, 1, 1024, 0)
	if err != nil {
		return err
	}
	defer s.close()
	for range n {
		if err := errors.Join(s.send(), s.ack(), ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// firstAck measures the time from starting an empty node's process to the first acknowledged record. Kafka's storage
// is formatted beforehand.
func firstAck(ctx context.Context, e *env) (values, error) {
	b, err := startDedicated(ctx, e)
	if err != nil {
		return nil, err
	}
	defer b.Kill()
	if err := wire.CreateTopic(ctx, b.Addr, e.topic, 1, nil); err != nil {
		return nil, err
	}
	if err := produceRecords(ctx, b.Addr, e.topic, 1); err != nil {
		return nil, err
	}
	return values{"start ms": float64(time.Since(b.Started).Microseconds()) / 1e3}, nil
}

// firstAckInCluster measures the time from starting the last of three nodes until a record is replicated to all of
// them.
func firstAckInCluster(ctx context.Context, e *env) (values, error) {
	all, err := e.cluster(ctx, e.dir)
	if err != nil {
		return nil, err
	}
	defer func() {
		for _, b := range all {
			b.Kill()
		}
	}()
	addr := all[0].Addr
	for { // until all brokers have registered
		err := wire.CreateReplicated(ctx, addr, e.topic, 1, int16(len(all)), nil)
		if err == nil {
			break
		}
		if !errors.Is(err, kerr.InvalidReplicationFactor) || ctx.Err() != nil {
			return nil, err
		}
		sleepUntil(ctx, time.Now().Add(2*time.Millisecond))
	}
	leaders, err := wire.Leaders(ctx, addr, e.topic, 1)
	if err != nil {
		return nil, err
	}
	req := wire.ProduceRequest(9, -1, e.topic, 0, wire.Values(0, time.Now().UnixMilli(), []byte("first")).Encode())
	if err := wire.Retry(ctx, leaders[0], func(c *wire.Conn) (bool, error) {
		resp, err := c.Do(req)
		if err != nil {
			return true, err
		}
		err = kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
		return kerr.IsRetriable(err), err
	}); err != nil {
		return nil, err
	}
	last := slices.MaxFunc(all, func(a, b *brokers.Broker) int { return a.Started.Compare(b.Started) })
	return values{"start ms": float64(time.Since(last.Started).Microseconds()) / 1e3}, nil
}

// shape describes a set of equally sized partitions.
type shape struct {
	topics, parts int
	bytes         int64 // per partition
}

// restart measures the time from process start until every partition returns its end offset, after a clean shutdown
// or kill -9 with logs of the given shapes.
func restart(kill bool, shapes ...shape) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		b, err := startDedicated(ctx, e)
		if err != nil {
			return nil, err
		}
		defer func() { b.Kill() }()
		want, err := loadShapes(ctx, e, b.Addr, shapes)
		if err != nil {
			return nil, err
		}
		if kill {
			b.Kill()
		} else if err := b.Stop(); err != nil {
			return nil, err
		}
		if err := b.Restart(ctx); err != nil {
			return nil, err
		}
		bytes, err := checkEndOffsets(ctx, b.Addr, want)
		if err != nil {
			return nil, err
		}
		took := time.Since(b.Started)
		if err := produceRecords(ctx, b.Addr, want[0].topic, 1); err != nil {
			return nil, err
		}
		return values{
			"restart s": took.Seconds(), "first ack s": time.Since(b.Started).Seconds(),
			"s/GB": took.Seconds() / (float64(bytes) / gb),
		}, nil
	}
}

// checkEndOffsets fails unless every partition ends where it did before a restart. It returns their total size.
func checkEndOffsets(ctx context.Context, addr string, want []loadedTopic) (bytes int64, err error) {
	for _, l := range want {
		ends, err := wire.EndOffsets(ctx, addr, l.topic, int32(l.parts))
		if err != nil {
			return 0, err
		}
		for p, end := range ends {
			if end != l.end {
				return 0, fmt.Errorf("VOID: %s/%d ends at %d after the restart, want %d", l.topic, p, end, l.end)
			}
		}
		bytes += l.bytes
	}
	return bytes, nil
}

// loadedTopic describes the data written to a topic.
type loadedTopic struct {
	topic string
	parts int
	end   int64 // of each partition
	bytes int64
}

func loadShapes(ctx context.Context, e *env, addr string, shapes []shape) ([]loadedTopic, error) {
	var all []loadedTopic
	for i, s := range shapes {
		if e.short {
			s.bytes /= 10
		}
		for t := range s.topics {
			l := loadedTopic{topic: fmt.Sprintf("shape-%d-%d", i, t), parts: s.parts}
			if err := wire.CreateTopic(ctx, addr, l.topic, int32(s.parts), nil); err != nil {
				return nil, err
			}
			for first := 0; first < s.parts; first += 10 {
				n := min(10, s.parts-first)
				load := prebuildRange(l.topic, int32(first), int32(n), 1024, batchFor(s.bytes))
				requests := int(max(1, s.bytes*int64(n)/load.plain))
				if err := load.send(ctx, addr, requests, 5); err != nil {
					return nil, err
				}
				l.end = int64(requests) * load.records
				l.bytes += int64(requests) * load.plain
			}
			all = append(all, l)
		}
	}
	return all, nil
}

// batchFor returns the number of 1 KiB records per batch for filling a partition with the given bytes.
func batchFor(bytes int64) int { return int(min(124, max(1, bytes/1024))) }

// binarySize measures the size of Jocko's stripped, static binary.
func binarySize(ctx context.Context, e *env) (values, error) {
	if e.kind != brokers.Jocko {
		return jarSize(ctx)
	}
	root, err := brokers.Root()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(e.dir, 0o755); err != nil {
		return nil, err
	}
	name := filepath.Join(e.dir, "jocko")
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", name,
		"./cmd/jocko")
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	return values{"MiB": float64(info.Size()) / mib}, nil
}

// jarSize measures the size of the Kafka broker's jars, excluding the JVM.
func jarSize(ctx context.Context) (values, error) {
	dir, err := brokers.ServerJars.Dir(ctx)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var n int64
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && strings.HasSuffix(entry.Name(), ".jar") {
			n += info.Size()
		}
	}
	return values{"MiB": float64(n) / mib}, nil
}
