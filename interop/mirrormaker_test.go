package interop

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// TestMirrorMaker uses MirrorMaker 2 to mirror a topic and a group in each direction between Apache Kafka and the
// broker under test.
func TestMirrorMaker(t *testing.T) {
	t.Parallel()
	here := target(t).Addr
	peer, err := brokers.Start(context.Background(), brokers.Kafka, brokers.Options{
		Dir: t.TempDir(), Heap: "384m", Config: map[string]string{
			"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "5",
			"transaction.state.log.num.partitions": "5",
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(peer.Kill)
	const partitions, perPartition = 2, 50
	topic := topicName(t)
	incoming, outgoing := topic+"-in", topic+"-out"
	for name, addr := range map[string]string{incoming: peer.Addr, outgoing: here} {
		if err := wire.CreateReplicated(t.Context(), addr, name, partitions, -1, nil); err != nil {
			t.Fatal(err)
		}
		writeTo(t, addr, name, partitions, perPartition)
		commitAll(t, addr, name+"-group", name, partitions*perPartition)
	}
	startTool(t, "mirror-maker", "connect-mirror",
		writeProperties(t, mirrorMakerConfig(here, peer.Addr, topic)))

	awaitMirrored(t, here, "peer."+incoming, partitions, perPartition)
	awaitMirrored(t, peer.Addr, "here."+outgoing, partitions, perPartition)
	awaitGroupMirrored(t, here, incoming+"-group", "peer."+incoming, partitions, perPartition)
	awaitGroupMirrored(t, peer.Addr, outgoing+"-group", "here."+outgoing, partitions, perPartition)
	writeTo(t, peer.Addr, incoming, partitions, perPartition)
	commitAll(t, peer.Addr, incoming+"-group", incoming, partitions*perPartition)
	awaitMirrored(t, here, "peer."+incoming, partitions, 2*perPartition)
	awaitGroupMirrored(t, here, incoming+"-group", "peer."+incoming, partitions, 2*perPartition)
}

// mirrorMakerConfig returns MirrorMaker's configuration.
func mirrorMakerConfig(here, peer, topic string) map[string]string {
	properties := map[string]string{
		"clusters": "here,peer", "here.bootstrap.servers": here, "peer.bootstrap.servers": peer,
		"peer->here.enabled": "true", "peer->here.topics": topic + "-in",
		"peer->here.groups":  topic + "-in-group",
		"here->peer.enabled": "true", "here->peer.topics": topic + "-out",
		"here->peer.groups":  topic + "-out-group",
		"replication.factor": "-1", "tasks.max": "1", "plugin.discovery": "service_load",
		"offset.lag.max": "0", "offset.flush.interval.ms": "500",
		"sync.group.offsets.enabled": "true", "sync.group.offsets.interval.seconds": "1",
		"emit.checkpoints.interval.seconds": "1",
		"emit.heartbeats.interval.seconds":  "1", "refresh.topics.interval.seconds": "1",
		"refresh.groups.interval.seconds": "1",
	}
	for _, topic := range []string{
		"checkpoints.topic", "heartbeats.topic", "offset-syncs.topic",
		"offset.storage", "status.storage", "config.storage",
	} {
		properties[topic+".replication.factor"] = "-1"
	}
	for _, topic := range []string{"offset.storage", "status.storage"} {
		properties[topic+".partitions"] = "1"
	}
	return properties
}

// clientOf returns a client that is closed when the test ends. addr may list several brokers.
func clientOf(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl := newClient(t, addr, opts...)
	t.Cleanup(cl.Close)
	return cl
}

func newClient(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(addr, ",")...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	return cl
}

// writeTo writes records to each partition of a topic.
func writeTo(t *testing.T, addr, topic string, partitions, perPartition int) {
	t.Helper()
	var recs []*kgo.Record
	for i := range partitions * perPartition {
		recs = append(recs, &kgo.Record{
			Topic: topic, Partition: int32(i % partitions),
			Value: fmt.Appendf(nil, "value-%d", i/partitions),
		})
	}
	if err := clientOf(t, addr).ProduceSync(t.Context(), recs...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// commitAll has a single-member group read n records of a topic and commit their offsets.
func commitAll(t *testing.T, addr, group, topic string, n int) {
	t.Helper()
	cl := clientOf(t, addr, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic),
		kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithTimeout(t.Context(), groupTimeout)
	defer cancel()
	for got := 0; got < n; {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("%d of %d records: %v", got, n, err)
		}
		got += f.NumRecords()
	}
	if err := cl.CommitUncommittedOffsets(ctx); err != nil {
		t.Fatal(err)
	}
	cl.Close() // MirrorMaker does not sync offsets to an active group
}

// awaitMirrored waits until a topic holds each partition's records, in order.
func awaitMirrored(t *testing.T, addr, topic string, partitions, perPartition int) {
	t.Helper()
	retryFor(t, connectTimeout, func() error { // the topic is created by the mirror
		ends, err := wire.EndOffsets(t.Context(), addr, topic, int32(partitions))
		if err != nil {
			return err
		}
		for p, end := range ends {
			if end != int64(perPartition) {
				return fmt.Errorf("%s/%d has %d records, want %d", topic, p, end, perPartition)
			}
		}
		return nil
	})
	cl := clientOf(t, addr, kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	next := make([]int, partitions)
	ctx, cancel := context.WithTimeout(t.Context(), groupTimeout)
	defer cancel()
	for n := 0; n < partitions*perPartition; {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("consumed %d of %d records from %s: %v", n, partitions*perPartition, topic, err)
		}
		f.EachRecord(func(r *kgo.Record) {
			if want := fmt.Sprintf("value-%d", next[r.Partition]%50); string(r.Value) != want {
				t.Errorf("%s/%d at %d: %q, want %q", topic, r.Partition, r.Offset, r.Value, want)
			}
			next[r.Partition]++
			n++
		})
	}
}

// awaitGroupMirrored waits until a mirrored group has committed the given offset in every partition.
func awaitGroupMirrored(t *testing.T, addr, group, topic string, partitions, offset int) {
	t.Helper()
	adm := kadm.NewClient(clientOf(t, addr))
	retryFor(t, connectTimeout, func() error {
		got, err := adm.FetchOffsets(t.Context(), group)
		if err != nil {
			return err
		}
		for p := range int32(partitions) {
			if r, ok := got.Lookup(topic, p); !ok || r.At != int64(offset) {
				return fmt.Errorf("%s, %s/%d: committed %d (%v), want %d", group, topic, p, r.At,
					ok, offset)
			}
		}
		return nil
	})
}
