package chaos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestFailedLogDirRejectsImmediately checks that a durable write is rejected promptly once its log directory has
// failed, even if the failure was in another file.
func TestFailedLogDirRejectsImmediately(t *testing.T) {
	for _, acks := range []int16{1, -1} {
		t.Run(fmt.Sprint("acks=", acks), func(t *testing.T) {
			broken := make(chan struct{})
			fs := vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
				select {
				case <-broken:
					if op.Kind == vfs.OpSync || op.Kind == vfs.OpDatasync &&
						!strings.Contains(op.Path, "__raft") {
						return syscall.EIO
					}
				default:
				}
				return nil
			})
			b := MustStartBroker(t, fs, nil)
			c := b.Client(t)
			Must(t, c.CreateTopic("t", 3, map[string]string{"flush.messages": "1"}))
			builder := record.NewBuilder(record.None, 0)
			builder.Append(0, nil, []byte("x"))
			batch := builder.Build()
			for i := range int32(3) {
				_, err := c.Produce(Partition{"t", i}, clone(batch), acks)
				Must(t, err)
			}
			close(broken)
			begin := time.Now()
			for i := range int32(3) {
				var kerr protocol.Error
				if _, err := c.Produce(Partition{"t", i}, clone(batch), acks); !errors.As(err,
					&kerr) || !kerr.Retriable() {
					t.Errorf("partition %d: %v", i, err)
				}
			}
			if took := time.Since(begin); took > 5*time.Second {
				t.Errorf("the responses took %v", took)
			}
			c.Close()
			_ = b.Stop() // a failed log directory cannot be closed cleanly
		})
	}
}

// TestDuplicateIsAcknowledgedAfterSync resends an idempotent batch on a new connection while the original is being
// synced. The duplicate must not be acknowledged until the sync completes, so that it survives power loss.
func TestDuplicateIsAcknowledgedAfterSync(t *testing.T) {
	for _, acks := range []int16{1, -1} {
		t.Run(fmt.Sprint("acks=", acks), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				syncing, release := make(chan struct{}), make(chan struct{})
				var once sync.Once
				fs := vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
					if op.Kind == vfs.OpDatasync && strings.Contains(op.Path, "t-0") {
						once.Do(func() { close(syncing) })
						<-release
					}
					return nil
				})
				b := MustStartBroker(t, fs, nil)
				first, retry, third := b.Client(t), b.Client(t), b.Client(t)
				Must(t, first.CreateTopic("t", 1, map[string]string{"flush.messages": "1"}))
				id, epoch, err := first.InitProducerID()
				Must(t, err)
				builder := record.NewBuilder(record.None, 0)
				builder.SetProducer(record.ProducerID(id), record.ProducerEpoch(epoch), 0, false)
				builder.Append(0, nil, []byte("x"))
				batch := builder.Build()
				results := make(chan error, 2)
				send := func(c *Client) {
					offset, err := c.Produce(Partition{"t", 0}, clone(batch), acks)
					if err == nil && offset != 0 {
						err = fmt.Errorf("got offset %d", offset)
					}
					results <- err
				}
				go send(first)
				<-syncing
				go send(retry)
				select {
				case err := <-results:
					t.Errorf("response before the sync: %v", err)
					results <- err
				case <-time.After(200 * time.Millisecond):
				}
				if end, err := third.Offset(Partition{"t", 0}, -1); err != nil || end != 0 {
					t.Errorf("high watermark before the sync: got %d, %v, want 0", end, err)
				}
				close(release)
				Must(t, errors.Join(<-results, <-results))
				for _, c := range []*Client{first, retry, third} {
					c.Close()
				}
				Must(t, b.Stop())
			})
		})
	}
}

// TestMarkersAreAcknowledgedAfterCommit covers KAFKA-17507. The coordinator completes a transaction once its markers
// are acknowledged, but an uncommitted marker can still be lost.
func TestMarkersAreAcknowledgedAfterCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		syncing, release := make(chan struct{}), make(chan struct{})
		var once sync.Once
		fs := vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
			if op.Kind == vfs.OpDatasync && strings.Contains(op.Path, "t-0") {
				once.Do(func() { close(syncing) })
				<-release
			}
			return nil
		})
		b := MustStartBroker(t, fs, nil)
		c := b.Client(t)
		Must(t, c.CreateTopic("t", 1, map[string]string{"flush.messages": "1"}))
		result := make(chan error, 1)
		go func() {
			resp := &protocol.WriteTxnMarkersResponse{}
			err := c.Call(&protocol.WriteTxnMarkersRequest{
				Markers: []protocol.WriteTxnMarkersRequestWritableTxnMarker{{
					ProducerId: 1, TransactionResult: true,
					Topics: []protocol.WriteTxnMarkersRequestWritableTxnMarkerTopic{{
						Name: "t", PartitionIndexes: []int32{0},
					}},
				}},
			}, 1, resp)
			if err == nil {
				if code := resp.Markers[0].Topics[0].Partitions[0].ErrorCode; code != 0 {
					err = protocol.Error(code)
				}
			}
			result <- err
		}()
		select {
		case <-syncing:
		case err := <-result:
			t.Fatalf("response without a sync: %v", err)
		}
		select {
		case err := <-result:
			t.Errorf("response before the sync: %v", err)
			result <- err
		case <-time.After(200 * time.Millisecond):
		}
		close(release)
		Must(t, <-result)
		c.Close()
		Must(t, b.Stop())
	})
}

// TestTransactionLatencyOnSlowDisk counts the fsyncs that a transaction on a single broker waits for in sequence. The
// flushes of its partitions must overlap, so that the count does not grow with their number.
func TestTransactionLatencyOnSlowDisk(t *testing.T) {
	const syncTime, partitions, transactions = 5 * time.Millisecond, 48, 10
	for _, tc := range []struct {
		caching            string
		minSyncs, maxSyncs int
	}{
		{caching: "false", minSyncs: 3, maxSyncs: 5},
		{caching: "true", minSyncs: 0, maxSyncs: 0},
	} {
		t.Run("log.write.caching="+tc.caching, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
					if op.Kind == vfs.OpDatasync {
						time.Sleep(syncTime)
					}
					return nil
				})
				b := MustStartBroker(t, fs, config.Map{"log.write.caching": tc.caching})
				defer func() { Must(t, b.Stop()) }()
				admin := b.Client(t)
				defer admin.Close()
				Must(t, admin.CreateTopic("t", partitions, nil))
				producer, err := kgo.NewClient(kgo.SeedBrokers(brokerAddress), kgo.TransactionalID("wide"),
					kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return b.Dial() }),
					kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())
				Must(t, err)
				defer producer.Close()
				commit := func() {
					Must(t, producer.BeginTransaction())
					for p := range int32(partitions) {
						producer.Produce(t.Context(), &kgo.Record{Topic: "t", Partition: p}, nil)
					}
					Must(t, producer.Flush(t.Context()))
					Must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
				}
				commit() // creates the transaction log and obtains a producer ID
				began := time.Now()
				for range transactions {
					commit()
				}
				syncs := int(time.Since(began) / transactions / syncTime)
				if syncs < tc.minSyncs || syncs > tc.maxSyncs {
					t.Errorf("a transaction took as long as %d fsyncs, want %d to %d", syncs, tc.minSyncs, tc.maxSyncs)
				}
			})
		})
	}
}
