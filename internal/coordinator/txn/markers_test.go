package txn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// newRigWithTxn returns a rig with an open transaction on partition x-0.
func newRigWithTxn(t *testing.T) (*rig, Producer) {
	r := newRig(t)
	p, err := r.c.InitProducerID(context.Background(), "a", 60_000, NoProducer)
	if err == nil {
		err = r.c.AddPartitions(context.Background(), "a", p, partitions([]string{"x-0"}), 2)
	}
	if err != nil {
		t.Fatal(err)
	}
	return r, p
}

func (r *rig) end(p Producer) chan error {
	out := make(chan error, 1)
	go func() {
		_, err := r.c.EndTxn(context.Background(), "a", p, true, 2)
		out <- err
	}()
	synctest.Wait()
	return out
}

func TestMarkersWaitForCommittedDecision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, p := newRigWithTxn(t)
		defer r.stop()
		r.log.Hold()
		result := r.end(p)
		if len(result) > 0 || len(r.markers.list()) > 0 {
			t.Fatalf("before the decision is committed: %d responses, markers %v", len(result),
				r.markers.list())
		}
		r.log.Release()
		synctest.Wait()
		if err := <-result; err != nil || len(r.markers.list()) != 1 {
			t.Errorf("%v, markers %v", err, r.markers.list())
		}
	})
}

// TestSuccessorWaitsForInFlightMarkers discards the state machine while a marker is in flight. Its successor must
// wait for that marker before resending it, because a marker that arrives after completion would end the next
// transaction.
func TestSuccessorWaitsForInFlightMarkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, p := newRigWithTxn(t)
		defer r.stop()
		r.markers.ignoreCancel = true // keep writing after cancellation
		r.markers.set("hold")
		if err := <-r.end(p); err != nil {
			t.Fatal(err)
		}
		r.log.SetFail(func(int, record.Batch) error { return protocol.ErrKafkaStorageError })
		_, _ = r.c.InitProducerID(context.Background(), "b", 60_000, NoProducer)
		r.log.SetFail(nil)
		synctest.Wait()
		time.Sleep(time.Minute)
		if s := r.machineState()["a"].state; s != PrepareCommit {
			t.Fatalf("state is %v while the previous state machine's marker is in flight", s)
		}
		r.markers.set("release")
		synctest.Wait()
		if s := r.machineState()["a"].state; s != CompleteCommit || len(r.markers.list()) != 2 {
			t.Errorf("%v, markers %v", s, r.markers.list())
		}
	})
}

// TestNoMarkersForTransactionStateTopic ends a transaction whose record lists a partition of Topic. A marker there
// would bypass the state machine, which would reload and write another one, forever.
func TestNoMarkersForTransactionStateTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, p := newRigWithTxn(t)
		defer r.stop()
		_, err := runOnce(context.Background(), r.c, "a",
			-1, func(m *StateMachine, _ record.ProducerID) (step[int], error) {
				t := m.byID["a"]
				next := t.persistedState
				next.partitions = t.partitionsWith(partitions([]string{Topic + "-0"}))
				next.lastEpoch = -1
				records, err := m.put(t, next)
				return step[int]{records: records}, err
			})
		if err == nil {
			err = <-r.end(p)
		}
		synctest.Wait()
		if s := r.machineState()["a"].state; err != nil || s != CompleteCommit {
			t.Errorf("%v, %v", err, s)
		}
		if m := r.markers.list(); len(m) != 1 || m[0][:3] != "x-0" {
			t.Errorf("markers %v", m)
		}
	})
}
