package records

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/jockotest"
)

// largeRecords is the size of a topic that takes four responses.
const largeRecords = 16

// newRangeReader fills the first partition of the topic "t".
func newRangeReader(t *testing.T, connect Connect) *RangeReader {
	adm := mustConnect(t, connect, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for range largeRecords {
		if err := adm.Wire.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 900_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	topic, err := requestTopic(t.Context(), adm.Wire, "t", false)
	if err != nil {
		t.Fatal(err)
	}
	return &RangeReader{Wire: adm.Wire, Connect: connect, Options: newConsumeOptions(), TopicID: topic.TopicID}
}

func TestRangeIsReadOnceWhicheverBrokerFails(t *testing.T) {
	for failing := range 3 {
		synctest.Test(t, func(t *testing.T) {
			cluster := jockotest.StartCluster(t, 3)
			cluster.CreateTopic("t", 1)
			reader := newRangeReader(t, newConnect(cluster.Brokers[0].Addr(), kgo.Dialer(cluster.Dial), kgo.SeedBrokers(cluster.Addrs()...)))
			sink := &testSink{onWrite: func(r *Record) error {
				if r.Offset == 2 {
					cluster.Brokers[failing].Kill()
				}
				return nil
			}}
			var want []string
			for offset := 1; offset < largeRecords-1; offset++ {
				want = append(want, fmt.Sprint("t/0@", offset))
			}
			err := reader.Read(t.Context(), map[int32]OffsetRange{0: {1, largeRecords - 1}}, sink)
			if err != nil || !slices.Equal(sink.flushed, want) {
				t.Errorf("without broker %d: read %v, %v", failing, sink.flushed, err)
			}
		})
	}
}

func TestRangeDoesNotContinueInANamesake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := startBroker(t, 1)
		sink := &testSink{onWrite: func(r *Record) error {
			if r.Offset > 0 {
				return nil
			}
			b.DeleteTopic("t")
			b.CreateTopic("t", 1)
			fillTopic(t, connect, "t", largeRecords)
			return nil
		}}
		err := newRangeReader(t, connect).Read(t.Context(), map[int32]OffsetRange{0: {0, largeRecords}}, sink)
		if !errors.Is(err, kerr.InvalidTopicException) || len(sink.flushed) > largeRecords/2 {
			t.Errorf("read %v, %v", sink.flushed, err)
		}
	})
}

// The log has other records than those that were read: its first epoch ends before the position.
func TestResumedRangeDetectsTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := startBroker(t, 1)
		fillTopic(t, connect, "t", 2)
		b.Kill()
		b.Start()
		reader := newRangeReader(t, connect)
		for offset, want := range map[int64]error{2: nil, 3: kerr.OffsetOutOfRange} {
			p := &position{topic: &topicRef{name: "t", id: reader.TopicID}, offset: offset, end: 5}
			options := reader.Options
			options.unread = &unreadRanges{positions: map[int32]*position{0: p}, epochs: map[int32]record.LeaderEpoch{0: 0}}
			if err := runConsumer(t.Context(), connect, options, new(testSink)); !errors.Is(err, want) {
				t.Errorf("at offset %d: got %v, want %v", offset, err, want)
			}
		}
	})
}
