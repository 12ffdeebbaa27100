package interop

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// shared is the broker under test, started by the first test that needs it. In a cluster, broker is the first node
// and others are the rest.
var shared struct {
	once   sync.Once
	broker *brokers.Broker
	others []*brokers.Broker
	err    error
}

func TestMain(m *testing.M) {
	code := m.Run()
	for _, b := range shared.others {
		if err := b.Stop(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = max(code, 1)
		}
	}
	if shared.broker != nil {
		if err := shared.broker.Stop(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = max(code, 1)
		}
		if code == 0 {
			os.RemoveAll(shared.broker.Dir)
		} else {
			fmt.Fprintln(os.Stderr, "broker directory kept in:", shared.broker.Dir)
		}
	}
	os.RemoveAll(compiled.dir)
	os.Exit(code)
}

// kind returns which broker the tests run against.
func kind() brokers.Kind {
	if k := os.Getenv("INTEROP_TARGET"); k != "" && !isCluster() {
		return brokers.Kind(k)
	}
	return brokers.Jocko
}

// isCluster reports whether the tests run against three Jocko brokers.
func isCluster() bool { return os.Getenv("INTEROP_TARGET") == "cluster" }

// isReplicated reports whether topics have three replicas. INTEROP_REPLICAS=1 gives them one in a cluster too.
func isReplicated() bool { return isCluster() && os.Getenv("INTEROP_REPLICAS") != "1" }

// oneReplica holds the configs that give a cluster's topics one replica, the internal topics too.
var oneReplica = map[string]string{
	"default.replication.factor":               "1",
	"offsets.topic.replication.factor":         "1",
	"transaction.state.log.replication.factor": "1",
	"transaction.state.log.min.isr":            "1",
}

// inCluster returns the column that a tool prints for a standalone broker, or "*" in a cluster, where it could name
// any broker.
func inCluster(standalone string) string {
	if isCluster() {
		return "*"
	}
	return standalone
}

// target returns the broker under test.
func target(t *testing.T) *brokers.Broker {
	t.Helper()
	shared.once.Do(func() {
		dir, err := os.MkdirTemp("", "jocko-interop-")
		if err != nil {
			shared.err = err
			return
		}
		shared.err = start(dir, map[string]string{
			"log.cleaner.backoff.ms":          "200",
			"log.segment.delete.delay.ms":     "1000",
			"log.initial.task.delay.ms":       "500",
			"log.retention.check.interval.ms": "1000",

			// Make groups rebalance quickly, and keep the internal topics small.
			"group.initial.rebalance.delay.ms":                            "0",
			"group.min.session.timeout.ms":                                "1000",
			"group.consumer.min.heartbeat.interval.ms":                    "100",
			"group.consumer.heartbeat.interval.ms":                        "200",
			"group.consumer.min.session.timeout.ms":                       "1000",
			"group.consumer.session.timeout.ms":                           "6000",
			"group.consumer.assignment.interval.ms":                       "0",
			"group.share.min.heartbeat.interval.ms":                       "100",
			"group.share.heartbeat.interval.ms":                           "200",
			"share.coordinator.state.topic.num.partitions":                "5",
			"errors.deadletterqueue.topic.name.prefix":                    "TestShare",
			"group.streams.min.heartbeat.interval.ms":                     "100",
			"group.streams.heartbeat.interval.ms":                         "200",
			"group.streams.min.session.timeout.ms":                        "1000",
			"group.streams.session.timeout.ms":                            "6000",
			"group.streams.initial.rebalance.delay.ms":                    "500",
			"group.streams.num.standby.replicas":                          "1",
			"offsets.topic.num.partitions":                                "5",
			"transaction.state.log.num.partitions":                        "5",
			"transaction.abort.timed.out.transaction.cleanup.interval.ms": "500",
		})
	})
	if shared.err != nil {
		t.Fatal(shared.err)
	}
	return shared.broker
}

// start starts the broker under test, or three that form a cluster.
func start(dir string, config map[string]string) (err error) {
	ctx, opt := context.Background(), brokers.Options{Dir: dir, Heap: "512m", Config: config}
	if !isCluster() {
		shared.broker, err = brokers.Start(ctx, kind(), opt)
		return err
	}
	if !isReplicated() {
		maps.Copy(config, oneReplica)
	}
	all, err := brokers.StartCluster(ctx, brokers.Jocko, 3, opt)
	if err != nil {
		return err
	}
	shared.broker, shared.others = all[0], all[1:]
	return nil
}

var topics atomic.Int32

// newTopic creates a uniquely named topic with the default replication factor, and deletes it when the test ends.
func newTopic(t *testing.T, partitions int32, configs ...string) string {
	t.Helper()
	b := target(t)
	name := topicName(t)
	m := map[string]string{}
	for _, c := range configs {
		k, v, _ := strings.Cut(c, "=")
		m[k] = v
	}
	if err := wire.CreateReplicated(t.Context(), b.Addr, name, partitions, -1, m); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := wire.DeleteTopic(context.Background(), b.Addr, name); err != nil {
			t.Error(err)
		}
	})
	return name
}

// topicName returns a name no other test uses.
func topicName(t *testing.T) string {
	base := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}, t.Name())
	return fmt.Sprintf("%s-%d", base, topics.Add(1))
}

// baseTime is the timestamp of a seeded topic's first record. Later records follow at one-second intervals.
var baseTime = time.Now().Add(-30 * time.Minute).Truncate(time.Second)

const valueText = " the quick brown fox jumps over the lazy dog and then does so again, and again, and once more; "

func key(i int) string   { return fmt.Sprintf("key-%d", i) }
func value(i int) string { return fmt.Sprintf("value-%d", i) + valueText + valueText }

// codecs lists the compression types, indexed by their number in a batch's attributes.
var codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// seed writes n records to partition 0 of a topic, in batches that cycle through the codecs. Record i has key(i),
// value(i) and the timestamp baseTime + i seconds.
func seed(t *testing.T, topic string, n int) {
	t.Helper()
	c := dialLeader(t, topic, 0)
	const perBatch = 10
	for i := 0; i < n; i += perBatch {
		b := wire.Values(int8(i/perBatch%len(codecs)),
			baseTime.Add(time.Duration(i)*time.Second).UnixMilli())
		for j := i; j < min(i+perBatch, n); j++ {
			r := kmsg.NewRecord()
			r.Key, r.Value = []byte(key(j)), []byte(value(j))
			r.TimestampDelta64 = int64(j-i) * 1000
			r.Headers = []kmsg.Header{{Key: "h", Value: []byte("v")}}
			b.Records = append(b.Records, r)
		}
		resp, err := c.Do(wire.ProduceRequest(9, -1, topic, 0, b.Encode()))
		if err != nil {
			t.Fatal(err)
		}
		if err := kerr.ErrorForCode(
			resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode); err != nil {
			t.Fatal(err)
		}
	}
}

func dial(t *testing.T) *wire.Conn {
	t.Helper()
	c, err := wire.Dial(target(t).Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// dialLeader opens a connection to the broker that leads a partition.
func dialLeader(t *testing.T, topic string, partition int32) *wire.Conn {
	t.Helper()
	leaders, err := wire.Leaders(t.Context(), target(t).Addr, topic, partition+1)
	if err != nil {
		t.Fatal(err)
	}
	c, err := wire.Dial(leaders[partition])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// stored reads a partition's batches from offset 0 with raw requests until n records were seen.
func stored(t *testing.T, topic string, partition int32, n int) []wire.Stored {
	t.Helper()
	c := dialLeader(t, topic, partition)
	var all []wire.Stored
	deadline := time.Now().Add(30 * time.Second)
	for next, seen := int64(0), 0; seen < n; {
		if time.Now().After(deadline) {
			t.Fatalf("%s/%d: %d records after 30 s, want %d", topic, partition, seen, n)
		}
		resp, err := c.Do(wire.FetchRequest(11, topic, map[int32]int64{partition: next}, 500, 1,
			1<<20))
		if err != nil {
			t.Fatal(err)
		}
		p := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			t.Fatal(err)
		}
		for data := p.RecordBatches; ; {
			s, rest, err := wire.Next(data)
			if err != nil {
				t.Fatal(err)
			}
			if s == nil {
				break
			}
			data = rest
			s.Bytes = append([]byte(nil), s.Bytes...)
			all = append(all, *s)
			next, seen = s.LastOffset+1, seen+int(s.Records)
		}
	}
	return all
}

// readAll reads a partition's first n records with kgo.
func readAll(t *testing.T, topic string, partition int32, n int) []*kgo.Record {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(target(t).Addr), kgo.ConsumePartitions(
		map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().At(0)}}))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var all []*kgo.Record
	for len(all) < n {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatal(err)
		}
		all = append(all, f.Records()...)
	}
	return all
}

// cacheDir returns a directory in the user's cache for a client's dependencies.
func cacheDir(t *testing.T, name string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(cache, "jocko", name)
}
