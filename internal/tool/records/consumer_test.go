package records

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

// TestConsumeRange checks that a consumer returns the requested range from several topics.
func TestConsumeRange(t *testing.T) {
	b, connect := startBroker(t, 1)
	b.CreateTopic("u", 1)
	fillTopic(t, connect, "t", 7)
	fillTopic(t, connect, "u", 5)
	o := newConsumeOptions()
	o.Topics.Names = []string{"t", "u"}
	o.Start = Start{At: 2, Absolute: true}
	o.End = End{Until: &Start{At: client.AtLatest, Back: 1}}
	var sink testSink
	err := runConsumer(t.Context(), connect, o, &sink)
	slices.Sort(sink.flushed)
	if got := strings.Join(sink.flushed, " "); err != nil || got != "t/0@2 t/0@3 t/0@4 t/0@5 u/0@2 u/0@3" {
		t.Errorf("read %s, %v", got, err)
	}
}

// TestConsumeEndsAfterAbortedRecords reads up to a last stable offset that lies between aborted records and their
// marker, so that kgo returns nothing for the end of the range.
func TestConsumeEndsAfterAbortedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, connect := startBroker(t, 1)
		fillTopic(t, connect, "t", 1)
		begin := func(id string) *kgo.Client {
			wire := mustConnect(t, connect, kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute)).Wire
			err := cmp.Or(wire.BeginTransaction(), wire.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
			if err != nil {
				t.Fatal(err)
			}
			return wire
		}
		aborted := begin("aborted")
		begin("open")
		if err := aborted.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // for the marker
		for _, group := range []*client.GroupOptions{nil, {ID: "g", Protocol: client.GroupConsumer}} {
			o := newConsumeOptions()
			o.Committed = true
			o.Group = group
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			var sink testSink
			err := runConsumer(ctx, connect, o, &sink)
			if err != nil || ctx.Err() != nil || len(sink.flushed) != 1 {
				t.Errorf("group %v: read %v, %v, %v", group, sink.flushed, err, ctx.Err())
			}
			cancel()
		}
		if got := sumCommitted(t, connect); got != 2 {
			t.Errorf("committed offset %d, want 2", got)
		}
	})
}

// slowReadConn receives 100 kB/s, and counts the bytes.
type slowReadConn struct {
	net.Conn
	received *atomic.Int64
}

func (c slowReadConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), 10_000)])
	c.received.Add(int64(n))
	time.Sleep(time.Duration(n) * 10 * time.Microsecond)
	return n, err
}

// A response that takes longer than the timeout is downloaded once.
func TestConsumeOnSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 900_000
		_, connect := startBroker(t, 1)
		wire := mustConnect(t, connect, kgo.ProducerBatchCompression(kgo.NoCompression())).Wire
		if err := wire.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, size)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		var received atomic.Int64
		dial := wire.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
		slowLink := clientconfig.WithDialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			return slowReadConn{conn, &received}, err
		})
		connectSlowly := func(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
			return connect(ctx, append([]kgo.Opt{slowLink, kgo.RequestTimeoutOverhead(time.Second)}, opts...)...)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var sink testSink
		err := runConsumer(ctx, connectSlowly, newConsumeOptions(), &sink)
		if err != nil || len(sink.flushed) != 1 || received.Load() > size*11/10 {
			t.Errorf("read %v in %d bytes: %v", sink.flushed, received.Load(), err)
		}
	})
}

// TestConsumeFailures breaks the topic after the consumer has resolved its positions and before it fetches.
func TestConsumeFailures(t *testing.T) {
	for name, test := range map[string]struct {
		breakTopic func(context.Context, client.Client) error
		want       string
	}{
		"deleted records": {func(ctx context.Context, adm client.Client) error {
			offsets := kadm.Offsets{}
			offsets.AddOffset("t", 0, 3, -1)
			_, err := adm.DeleteRecords(ctx, offsets)
			return err
		}, "t-0 has no offset 0; its records may have been deleted"},
		"deleted topic": {func(ctx context.Context, adm client.Client) error {
			_, err := adm.DeleteTopic(ctx, "t")
			return err
		}, "gave up after 30s: topic t: UNKNOWN_TOPIC_OR_PARTITION"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, connect := startBroker(t, 1)
				fillTopic(t, connect, "t", 5)
				connections := 0
				breakAndConnect := func(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
					connections++
					if connections == 2 {
						if err := test.breakTopic(ctx, mustConnect(t, connect)); err != nil {
							t.Fatal(err)
						}
					}
					return connect(ctx, opts...)
				}
				o := newConsumeOptions()
				o.End = End{}
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				err := runConsumer(ctx, breakAndConnect, o, new(testSink))
				if err == nil || !strings.HasPrefix(err.Error(), test.want) {
					t.Errorf("got %v, want %s", err, test.want)
				}
			})
		})
	}
}

func TestConsumeGivesUpOnStoppedBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := startBroker(t, 1)
		fillTopic(t, connect, "t", 1)
		var warnings atomic.Int32
		o := newConsumeOptions()
		o.End = End{}
		o.OnNoResponse = func() { warnings.Add(1) }
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		err := runConsumer(ctx, connect, o, &testSink{onFlush: func() error {
			b.Stop()
			return nil
		}})
		if err == nil || !strings.HasPrefix(err.Error(), "gave up after 30s") || warnings.Load() != 1 {
			t.Errorf("got %v after %d warnings", err, warnings.Load())
		}
	})
}

// corruptingConn changes the text "corrupt" in what it reads.
type corruptingConn struct{ net.Conn }

func (c corruptingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if at := bytes.Index(b[:n], []byte("corrupt")); at >= 0 {
		b[at]++
	}
	return n, err
}

// TestConsumeStopsAtCorruptBatch checks that the records before a corrupt batch are written, and none after it.
func TestConsumeStopsAtCorruptBatch(t *testing.T) {
	b, connect := startBroker(t, 1)
	for _, line := range []string{"a", "corrupt", "b"} {
		if _, err := runPipeline(t, connect, newPlan(), line); err != nil {
			t.Fatal(err)
		}
	}
	connect = newConnect(b.Addr(), kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := b.Dial(ctx, network, addr)
		return corruptingConn{conn}, err
	}))
	var sink testSink
	o := newConsumeOptions()
	err := runConsumer(t.Context(), connect, o, &sink)
	if err == nil || err.Error() != "t-0: corrupt record batch: CRC mismatch" || len(sink.flushed) != 1 {
		t.Errorf("read %v, %v", sink.flushed, err)
	}
	o.End.Until = &Start{At: 1, Absolute: true}
	if err := runConsumer(t.Context(), connect, o, new(testSink)); err != nil {
		t.Errorf("corruption after the end: got %v", err)
	}
}

// TestDecodeBudget checks that only polled records and exhaustion release the budget. An idle poll must not, because it
// may end while a response is being decoded.
func TestDecodeBudget(t *testing.T) {
	b := decodeBudget{inner: kgo.DefaultDecompressor()}
	oneRecord := kgo.Fetches{{Topics: []kgo.FetchTopic{{Partitions: []kgo.FetchPartition{{
		Records: []*kgo.Record{{Value: make([]byte, 100)}},
	}}}}}}
	for name, test := range map[string]struct {
		polled kgo.Fetches
		want   error
	}{
		"idle":      {kgo.NewErrFetch(context.DeadlineExceeded), errOverBudget},
		"records":   {oneRecord, nil},
		"exhausted": {kgo.NewErrFetch(errOverBudget), nil},
	} {
		b.used.Store(maxDecodedBytes)
		b.release(test.polled)
		if _, err := b.Decompress(nil, kgo.CodecNone); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
	}
}

// TestConsumeBoundsDecompression consumes a response that expands to several times the budget.
func TestConsumeBoundsDecompression(t *testing.T) {
	const recordBytes = 1_000_000
	const count = 3 * maxDecodedBytes / recordBytes
	_, connect := startBroker(t, 1)
	producer := mustConnect(t, connect, kgo.ProducerBatchCompression(kgo.ZstdCompression()),
		kgo.ProducerBatchMaxBytes(1<<20))
	value := make([]byte, recordBytes)
	for range count {
		producer.Wire.Produce(t.Context(), &kgo.Record{Topic: "t", Value: value}, nil)
	}
	if err := producer.Wire.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	var sink testSink
	sink.onFlush = func() error {
		// A poll releases the budget, which the next response may have started to use.
		if polled := len(sink.buffered) * recordBytes; polled > 2*(maxDecodedBytes+recordBytes) {
			return fmt.Errorf("one poll returned %d bytes", polled)
		}
		return nil
	}
	if err := runConsumer(t.Context(), connect, newConsumeOptions(), &sink); err != nil || len(sink.flushed) != count {
		t.Errorf("read %d of %d records, %v", len(sink.flushed), count, err)
	}
}

// TestLeaderFailover kills each broker in turn while a producer and a consumer run. Every record must arrive once, and
// in order within its partition.
func TestLeaderFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := jockotest.StartCluster(t, 3)
		cluster.CreateTopic("t", 3)
		connect := newConnect(cluster.Brokers[0].Addr(), kgo.Dialer(cluster.Dial), kgo.SeedBrokers(cluster.Addrs()...))
		o := newConsumeOptions()
		o.End = End{}
		last := map[int32]string{}
		sink := &testSink{onWrite: func(r *Record) error {
			if string(r.Value) <= last[r.partition] {
				return fmt.Errorf("got %s after %s", r.Value, last[r.partition])
			}
			last[r.partition] = string(r.Value)
			return nil
		}}
		ctx, stopConsuming := context.WithCancel(t.Context())
		defer stopConsuming()
		done := make(chan error, 2)
		go func() { done <- runConsumer(ctx, connect, o, sink) }()

		pipeline, err := OpenPipeline(ctx, connect, newPlan())
		if err != nil {
			t.Fatal(err)
		}
		defer pipeline.Close()
		input, feed := io.Pipe()
		go func() {
			defer input.Close()
			done <- pipeline.Run(ctx, []io.Reader{input}, []string{"test"})
		}()
		produced := 0
		produce := func() {
			for range 20 {
				fmt.Fprintf(feed, "%04d\n", produced)
				produced++
				time.Sleep(time.Second)
			}
		}
		for _, b := range cluster.Brokers {
			produce()
			b.Kill()
			produce()
			b.Start()
		}
		feed.Close()
		if err := <-done; err != nil {
			t.Error(err)
		}
		time.Sleep(10 * time.Second)
		stopConsuming()
		if err := <-done; err != nil || len(sink.flushed) != produced {
			t.Errorf("consumed %d of %d records, %v", len(sink.flushed), produced, err)
		}
	})
}

// Records from one partition do not hide that another is offline.
func TestConsumeGivesUpOnOfflinePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := jockotest.StartCluster(t, 3)
		cluster.CreateTopic("t", 3, jockotest.ReplicationFactor(1))
		connect := newConnect(cluster.Brokers[0].Addr(), kgo.Dialer(cluster.Dial))
		producer := mustConnect(t, connect, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		topics, err := producer.ListTopics(t.Context(), "t")
		if err != nil {
			t.Fatal(err)
		}
		partitions := topics["t"].Partitions.Sorted()
		live := slices.IndexFunc(partitions, func(p kadm.PartitionDetail) bool { return p.Leader == 1 })
		o := newConsumeOptions()
		o.End = End{}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		done := make(chan error, 1)
		go func() { done <- runConsumer(ctx, connect, o, new(testSink)) }()
		for i := 0; len(done) == 0; i++ {
			if i == 10 {
				cluster.Brokers[2].Kill()
			}
			producer.Wire.Produce(ctx, &kgo.Record{Topic: "t", Partition: int32(live)}, nil)
			time.Sleep(100 * time.Millisecond)
		}
		if err := <-done; err == nil || !strings.HasPrefix(err.Error(), "gave up after 30s") {
			t.Errorf("got %v", err)
		}
	})
}

func TestOnlyTruncationOfWrittenRecordsFails(t *testing.T) {
	p := &position{topic: &topicRef{name: "t"}, offset: 10, end: -1}
	c := &Consumer{positions: map[protocol.TopicPartition]*position{p.id(): p}}
	for resetTo, want := range map[int64]error{9: kerr.OffsetOutOfRange, 10: nil} {
		loss := &kgo.ErrDataLoss{Topic: "t", ConsumedTo: 12, ResetTo: resetTo}
		fetches := kgo.Fetches{{Topics: []kgo.FetchTopic{{Topic: "t", Partitions: []kgo.FetchPartition{{Err: loss}}}}}}
		if err := c.checkErrors(t.Context(), fetches); !errors.Is(err, want) {
			t.Errorf("reset to %d: got %v, want %v", resetTo, err, want)
		}
	}
}
