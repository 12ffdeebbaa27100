package copier

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/jockotest"
)

const largeBatchRecords = 8

// newLargeBatch returns records that make a batch above minWholeBytes, even with compression.
func newLargeBatch(partition int32, seed byte) (all []*kgo.Record) {
	random := rand.NewChaCha8([32]byte{seed, byte(partition)})
	for i := range largeBatchRecords {
		noise := make([]byte, 80_000)
		_, _ = random.Read(noise)
		all = append(all, &kgo.Record{
			Topic: "source", Partition: partition, Key: fmt.Append(nil, "key-", i), Value: append(bytes.Repeat([]byte("x"), 10_000), noise...),
			Headers: []kgo.RecordHeader{{Key: "h"}}, Timestamp: time.Now().Add(-time.Duration(i) * time.Second),
		})
	}
	return all
}

// newBatchProducer returns a client that sends one batch for each call of sendBatch.
func (s *site) newBatchProducer(opts ...kgo.Opt) *kgo.Client {
	wire, err := s.Connect(s.t.Context(), append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())...)
	check(s.t, err)
	s.t.Cleanup(wire.Close)
	return wire
}

func (s *site) sendBatch(wire *kgo.Client, batch []*kgo.Record) {
	promise := kgo.AbortingFirstErrPromise(wire)
	for _, r := range batch {
		wire.Produce(s.t.Context(), r, promise.Promise())
	}
	check(s.t, wire.Flush(s.t.Context()))
	check(s.t, promise.Err())
}

// The runs are killed at random requests. The source has compressed, committed and aborted large batches between small ones.
func TestWholeBatchesAreCopiedOnce(t *testing.T) {
	for seed := range uint64(4) {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			s.CreateTopic("source", 2)
			compressing := s.newBatchProducer(kgo.ProducerBatchCompression(kgo.SnappyCompression()))
			transacting := s.newBatchProducer(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.TransactionalID("t"))
			for i := range byte(8) {
				partition := int32(i % 2)
				s.sendBatch(compressing, newLargeBatch(partition, i))
				s.produce("source", &kgo.Record{Partition: partition, Value: []byte{'s', i}})
				check(t, transacting.BeginTransaction())
				s.sendBatch(transacting, newLargeBatch(partition, 100+i))
				check(t, transacting.EndTransaction(t.Context(), i%3 != 0))
			}
			time.Sleep(time.Second) // for the markers
			r := rand.New(rand.NewPCG(seed, 0))
			partialRuns := 0
			for run := int64(0); ; run++ {
				f := new(fuse)
				f.remaining.Store(1000)
				target := s.newTarget("target")
				target.Cluster = s.connectWith(f.wrap(s.Dial))
				f.remaining.Store(20 + r.Int64N(20) + 4*run)
				written, err := s.copyTo(s.open("source"), target)
				if err == nil {
					break
				}
				if run == 100 {
					t.Fatal(err)
				}
				if written > 0 {
					partialRuns++
				}
			}
			if partialRuns == 0 {
				t.Errorf("seed %d: no run was killed while it wrote", seed)
			}
			expectEqual(t, s.read("target", describeBytes), s.read("source", describeBytes))
		})
	}
}

func TestLargeBatchesPassEveryCheck(t *testing.T) {
	s := newSite(t)
	s.CreateTopic("source", 1, jockotest.TopicConfig("retention.ms", "-1"))
	producer := s.newBatchProducer(kgo.ProducerBatchCompression(kgo.NoCompression()))
	batch := newLargeBatch(0, 0)
	batch[3].Timestamp, batch[5].Key = time.Now().Add(-2*time.Hour), nil
	s.sendBatch(producer, batch)
	all := s.read("source", describeBytes)

	for name, c := range map[string]struct{ config, value, wantErr string }{
		"plain":     {"retention.ms", "-1", ""},
		"expiring":  {"retention.ms", "3600000", "offset 3"},
		"compacted": {"cleanup.policy", "compact", "offset 5"},
		"small":     {"max.message.bytes", "200000", ""},
	} {
		target := s.newTarget(name)
		target.Configs = map[string]string{c.config: c.value}
		_, err := s.copyTo(s.open("source"), target)
		if c.wantErr != "" {
			expectError(t, err, c.wantErr)
		} else {
			check(t, err)
			expectEqual(t, s.read(name, describeBytes), all)
		}
	}

	part := s.open("source")
	part.selected.Ranges[0] = records.OffsetRange{From: 2, To: 7}
	_, err := s.copyTo(part, s.newTarget("part"))
	check(t, err)
	expectEqual(t, s.read("part", describeBytes), [][]string{all[0][2:7]})

	filtering := newOptions()
	filtering.Match = func(r *records.Record) (bool, error) { return r.Offset == 1, nil }
	check(t, ToTopic(t.Context(), s.open("source"), s.newTarget("filtered"), filtering, new(Counts)))
	expectEqual(t, s.read("filtered", describeBytes), [][]string{all[0][1:2]})
}

func TestLargeBatchGetsTheTargetsSchemaIDs(t *testing.T) {
	from, to := newSite(t), newSite(t)
	from.CreateTopic("source", 1)
	to.register("other-value", "AVRO", `"int"`)
	id := from.register("source-value", "AVRO", `"string"`)
	batch := newLargeBatch(0, 0)
	batch[4].Value = []byte{0, 0, 0, 0, byte(id), 2, 'a'}
	from.sendBatch(from.newBatchProducer(kgo.ProducerBatchCompression(kgo.NoCompression())), batch)
	_, err := from.copyTo(from.open("source"), to.newTarget("target"))
	check(t, err)
	values := to.read("target", func(r *records.Record) string { return string(r.Value) })
	if got, want := values[0][4], []byte{0, 0, 0, 0, byte(id + 1), 2, 'a'}; got != string(want) {
		t.Errorf("got the value %q, want %q", got, want)
	}
}
