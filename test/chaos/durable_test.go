package chaos

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// TestFailedDirAnswersAtOnce: a durable write is refused at once when its log dir failed, also if
// another file of it did.
func TestFailedDirAnswersAtOnce(t *testing.T) {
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
				var answered protocol.Error
				if _, err := c.Produce(Partition{"t", i}, clone(batch), acks); !errors.As(err,
					&answered) || !answered.Retriable() {
					t.Errorf("partition %d: %v", i, err)
				}
			}
			if took := time.Since(begin); took > 5*time.Second {
				t.Errorf("the answers took %v", took)
			}
			c.Close()
			_ = b.Stop() // the log dir can't be closed in order
		})
	}
}

// TestDuplicateIsAnsweredWhenOnDisk: an idempotent client that sends its batch again on a new
// connection, while the first one's sync is under way, is answered when that sync is over. What it
// was told is there after a power cut.
func TestDuplicateIsAnsweredWhenOnDisk(t *testing.T) {
	for _, acks := range []int16{1, -1} {
		t.Run(fmt.Sprint("acks=", acks), func(t *testing.T) {
			syncing, goOn := make(chan struct{}), make(chan struct{})
			var once sync.Once
			fs := vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
				if op.Kind == vfs.OpDatasync && strings.Contains(op.Path, "t-0") {
					once.Do(func() { close(syncing) })
					<-goOn
				}
				return nil
			})
			b := MustStartBroker(t, fs, nil)
			first, again, third := b.Client(t), b.Client(t), b.Client(t)
			Must(t, first.CreateTopic("t", 1, map[string]string{"flush.messages": "1"}))
			id, epoch, err := first.InitProducerID()
			Must(t, err)
			builder := record.NewBuilder(record.None, 0)
			builder.SetProducer(record.ProducerID(id), record.ProducerEpoch(epoch), 0, false)
			builder.Append(0, nil, []byte("x"))
			batch := builder.Build()
			answers := make(chan error, 2)
			send := func(c *Client) {
				offset, err := c.Produce(Partition{"t", 0}, clone(batch), acks)
				if err == nil && offset != 0 {
					err = fmt.Errorf("answered with offset %d", offset)
				}
				answers <- err
			}
			go send(first)
			<-syncing
			go send(again)
			select {
			case err := <-answers:
				t.Errorf("answered before the sync: %v", err)
				answers <- err
			case <-time.After(200 * time.Millisecond): // time for a wrong answer; a right one doesn't come, however slow the machine
			}
			if end, err := third.Offset(Partition{"t", 0}, -1); err != nil || end != 0 {
				t.Errorf("the high watermark is %d before the sync: %v", end, err)
			}
			close(goOn)
			Must(t, errors.Join(<-answers, <-answers))
			for _, c := range []*Client{first, again, third} {
				c.Close()
			}
			Must(t, b.Stop())
		})
	}
}

// TestMarkersAreAnsweredWhenCommitted: the coordinator takes a transaction for complete when the markers are
// answered for, and the next one may begin. A marker that isn't committed yet may still be lost (KAFKA-17507).
func TestMarkersAreAnsweredWhenCommitted(t *testing.T) {
	syncing, goOn := make(chan struct{}), make(chan struct{})
	var once sync.Once
	fs := vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
		if op.Kind == vfs.OpDatasync && strings.Contains(op.Path, "t-0") {
			once.Do(func() { close(syncing) })
			<-goOn
		}
		return nil
	})
	b := MustStartBroker(t, fs, nil)
	c := b.Client(t)
	Must(t, c.CreateTopic("t", 1, map[string]string{"flush.messages": "1"}))
	answered := make(chan error, 1)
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
		answered <- err
	}()
	select {
	case <-syncing:
	case err := <-answered:
		t.Fatalf("answered without a sync: %v", err)
	}
	select {
	case err := <-answered:
		t.Errorf("answered before the sync: %v", err)
		answered <- err
	case <-time.After(200 * time.Millisecond): // time for a wrong answer; a right one doesn't come, however slow the machine
	}
	close(goOn)
	Must(t, <-answered)
	c.Close()
	Must(t, b.Stop())
}
