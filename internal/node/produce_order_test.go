package node

import (
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// newSequencedBatch returns a producer's batch of one record.
func newSequencedBatch(id record.ProducerID, epoch record.ProducerEpoch, sequence int32) []byte {
	b := record.NewBuilder(record.None, 0)
	b.SetProducer(id, epoch, sequence, false)
	b.Append(time.Now().UnixMilli(), nil, nil)
	return b.Build()
}

func TestRejectedFirstBatchIsNotOvertaken(t *testing.T) {
	const retry = protocol.ErrNotEnoughReplicas
	synctest.Test(t, func(t *testing.T) {
		var diskFull atomic.Bool
		disk := vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
			// A full disk rejects writes. A failed sync, such as the journal's periodic one, would take the directory offline.
			if diskFull.Load() && op.Kind != vfs.OpDatasync && strings.HasSuffix(op.Path, ".log") && strings.Contains(op.Path, "/t-0/") {
				return syscall.ENOSPC
			}
			return nil
		})
		n := runSASL(t, Env{FS: disk}, openToTenants)
		bob := n.dialAs(t, "bob")
		bob.createTopic("t", 1, nil)
		synctest.Wait()
		topic := n.Image().Topic("t")
		check := func(when string, id record.ProducerID, epoch record.ProducerEpoch, sequences []int32, want ...protocol.Error) {
			t.Helper()
			var got []protocol.Error
			for _, sequence := range sequences {
				got = append(got, bob.produceToAll(topic, newSequencedBatch(id, epoch, sequence)))
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%s: got %v, want %v", when, got, want)
			}
		}
		reject := func(id record.ProducerID, sequence int32) {
			t.Helper()
			diskFull.Store(true)
			check("the rejection", id, 0, []int32{sequence}, protocol.ErrKafkaStorageError)
			diskFull.Store(false)
			time.Sleep(2 * time.Second)
		}
		reconnect := func(when string) {
			t.Helper()
			if bob.served() {
				t.Fatalf("%s: the connection is still open", when)
			}
			bob = n.dialAs(t, "bob")
		}

		reject(1, 0)
		check("another producer", 2, 0, []int32{7}, 0)
		check("after a rejection", 1, 0, []int32{1, 2, 0, 1, 2}, retry, retry, 0, 0, 0)

		reject(3, 1<<31-1)
		check("a producer whose state expired", 3, 0, []int32{0, 1<<31 - 1, 0}, retry, 0, 0)

		diskFull.Store(true)
		check("with a full disk", 4, 0, []int32{0}, protocol.ErrKafkaStorageError)
		// The fault does not change the free space, so the next measurement may already have cleared the full state.
		if code := bob.produceToAll(topic, newSequencedBatch(4, 0, 1)); code != protocol.ErrKafkaStorageError && code != retry {
			t.Fatalf("the second batch on a full disk: got %v, want a retriable rejection", code)
		}
		diskFull.Store(false)
		time.Sleep(2 * time.Second)
		check("after a full disk", 4, 0, []int32{1, 0, 1}, retry, 0, 0)

		reject(5, 0)
		check("a client that gives up and bumps its epoch", 5, 1, []int32{0, 1}, 0, 0)

		reject(6, 0)
		check("a client that gives up and keeps its epoch", 6, 0, []int32{1, 1, 1, 1, 1}, retry, retry, retry, retry, retry)
		reconnect("after the client gave up")
		check("on a new connection", 6, 0, []int32{1}, 0)

		for id := range record.ProducerID(401) {
			reject(100+id, 0)
		}
		check("a known producer after an overflow", 1, 0, []int32{3}, 0)
		check("a new producer after an overflow", 7, 0, []int32{0}, 0)
		check("the producer that caused the overflow", 500, 0, []int32{1}, retry)
		reconnect("after an overflow")
		check("on a new connection", 500, 0, []int32{0, 1}, 0, 0)
	})
}
