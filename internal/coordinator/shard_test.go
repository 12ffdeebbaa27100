package coordinator_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/internal/testing/coordtest"
)

// counter is a state machine that stores one committed value per group.
type counter struct {
	sh       *coordinator.Shard
	at       map[string]int64
	pending  map[record.ProducerID]map[string]int64
	loaded   int
	unloaded int
	waiters  []*coordinator.Response[string]
}

func (c *counter) RecordFor(t int16) (key, value protocol.Record) {
	if t > 1 {
		return nil, nil
	}
	return new(protocol.OffsetCommitKey), new(protocol.OffsetCommitValue)
}

func (c *counter) Replay(at coordinator.Position, key, value protocol.Record) {
	k := key.(*protocol.OffsetCommitKey)
	if value == nil {
		delete(c.at, k.Group)
		return
	}
	v := value.(*protocol.OffsetCommitValue).Offset
	if v == 13 {
		panic("thirteen")
	}
	if at.ProducerID >= 0 {
		if c.pending[at.ProducerID] == nil {
			c.pending[at.ProducerID] = make(map[string]int64)
		}
		c.pending[at.ProducerID][k.Group] = v
		return
	}
	c.at[k.Group] = v
}

func (c *counter) EndTxn(at coordinator.Position, commit bool) {
	if commit {
		for g, v := range c.pending[at.ProducerID] {
			c.at[g] = v
		}
	}
	delete(c.pending, at.ProducerID)
}

func (c *counter) Loaded()   { c.loaded++ }
func (c *counter) Unloaded() { c.unloaded++ }

func set(group string, v int64) coordinator.Record {
	return coordinator.New(&protocol.OffsetCommitKey{Group: group},
		&protocol.OffsetCommitValue{Offset: v})
}

// rig is a shard backed by an in-memory log.
type rig struct {
	t       *testing.T
	rt      *coordinator.Runtime
	store   *metadata.Store
	machine *counter // the latest instance
	cancel  context.CancelFunc
	done    chan struct{}
	tenants *tenant.Ledger
}

const topic = "__consumer_offsets"

func newRig(t *testing.T, log coordinator.Log) *rig { return newCompressingRig(t, log, record.None) }

func newCompressingRig(t *testing.T, log coordinator.Log, codec record.Codec) *rig {
	img, _, err := metadata.Empty().Apply([]metadata.Record{
		&protocol.TopicRecord{Name: topic, TopicId: protocol.UUID{1}},
		&protocol.PartitionRecord{
			TopicId: protocol.UUID{1}, PartitionId: 0, Replicas: []int32{1},
			Isr: []int32{1}, Leader: 1, LeaderEpoch: 3,
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	r := &rig{t: t, store: coordtest.Store(1, img), done: make(chan struct{}), tenants: tenant.NewLedger(nil)}
	r.rt = coordinator.NewRuntime(coordinator.Options{
		Topic: topic, Store: r.store, Codec: codec, Tenants: r.tenants,
		Log: func(int32) (coordinator.Log, error) { return log, nil },
		New: func(sh *coordinator.Shard) coordinator.StateMachine {
			r.machine = &counter{
				sh: sh, at: make(map[string]int64),
				pending: make(map[record.ProducerID]map[string]int64),
			}
			return r.machine
		},
		Now: time.Now, Logger: slog.New(slog.DiscardHandler), CommitTimeout: func() time.Duration {
			return 5 * time.Second
		},
	})
	r.store.Subscribe(r.rt.Apply)
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	go func() { defer close(r.done); _ = r.rt.Run(ctx) }()
	synctest.Wait()
	return r
}

func (r *rig) stop() { r.cancel(); <-r.done }

func (r *rig) shard() *coordinator.Shard {
	s, err := r.rt.Shard("any")
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

func (r *rig) set(group string, v int64) (string, error) {
	return coordinator.Do(context.Background(), r.shard(),
		func(a *coordinator.Response[string]) ([]coordinator.Record, error) {
			a.Set(fmt.Sprintf("%s was %d", group, r.machine.at[group]))
			return []coordinator.Record{set(group, v)}, nil
		})
}

func (r *rig) get(group string) int64 {
	r.t.Helper()
	v, err := coordinator.Read(context.Background(), r.shard(), func() int64 {
		return r.machine.at[group]
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return v
}

func (r *rig) must(_ any, err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func withRig(t *testing.T, log *coordtest.Log, f func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, log)
		defer r.stop()
		f(r)
	})
}

func TestStateIsRestoredFromLog(t *testing.T) {
	log := &coordtest.Log{}
	withRig(t, log, func(r *rig) {
		r.must(r.set("a", 1))
		r.must(r.set("a", 2))
		r.must(r.set("b", 5))
	})
	withRig(t, log, func(r *rig) {
		if a, b := r.get("a"), r.get("b"); a != 2 || b != 5 {
			t.Errorf("after restart: a = %d, b = %d, want 2, 5", a, b)
		}
	})
}

func TestResponseWaitsForHighWatermark(t *testing.T) {
	log := &coordtest.Log{}
	withRig(t, log, func(r *rig) {
		log.Hold()
		results := make(chan error, 2)
		go func() { _, err := r.set("a", 1); results <- err }()
		synctest.Wait()
		go func() { r.get("a"); results <- nil }() // reads uncommitted state, so it waits too
		synctest.Wait()
		if len(results) > 0 {
			t.Fatal("responded before the records were committed")
		}
		log.Release()
		r.must(nil, <-results)
		r.must(nil, <-results)
	})
}

func TestUncommittedResponseTimesOut(t *testing.T) {
	log := &coordtest.Log{}
	withRig(t, log, func(r *rig) {
		log.Hold()
		start := time.Now()
		_, err := r.set("a", 1)
		if !errors.Is(err, protocol.ErrCoordinatorNotAvailable) ||
			time.Since(start) != 5*time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		log.Release()
		if r.get("a") != 1 {
			t.Error("state was lost when the response timed out")
		}
	})
}

func TestFailedAppendReplaysTheLog(t *testing.T) {
	log := &coordtest.Log{}
	log.Fail = func(n int, _ record.Batch) error {
		if n == 2 {
			return protocol.ErrKafkaStorageError
		}
		return nil
	}
	withRig(t, log, func(r *rig) {
		r.must(r.set("a", 1))
		deferred := make(chan error, 1)
		go func() {
			_, err := coordinator.Do(context.Background(), r.shard(),
				func(a *coordinator.Response[string]) ([]coordinator.Record, error) {
					r.machine.waiters = append(r.machine.waiters, a)
					return nil, nil
				})
			deferred <- err
		}()
		synctest.Wait()
		if _, err := r.set("a", 2); !errors.Is(err, protocol.ErrNotCoordinator) {
			t.Errorf("failed append returned %v", err)
		}
		if err := <-deferred; !errors.Is(err, protocol.ErrNotCoordinator) {
			t.Errorf("deferred response returned %v", err)
		}
		synctest.Wait()
		if v := r.get("a"); v != 1 {
			t.Errorf("a = %d after replay, want 1", v)
		}
		r.must(r.set("a", 3))
	})
}

func TestPanicReplaysTheLog(t *testing.T) {
	log := &coordtest.Log{}
	withRig(t, log, func(r *rig) {
		r.must(r.set("a", 1))
		if _, err := r.set("a", 13); err == nil {
			t.Error("operation that panicked succeeded")
		}
		synctest.Wait()
		if v := r.get("a"); v != 1 {
			t.Errorf("a is %d", v)
		}
	})
}

func TestDeferredResponseIsSetByLaterOperation(t *testing.T) {
	log := &coordtest.Log{}
	withRig(t, log, func(r *rig) {
		got := make(chan string, 1)
		go func() {
			v, _ := coordinator.Do(context.Background(), r.shard(),
				func(a *coordinator.Response[string]) ([]coordinator.Record, error) {
					r.machine.sh.After(coordinator.TimerKey{Kind: "join"}, time.Minute,
						func() ([]coordinator.Record, error) {
							a.Set("joined")
							return []coordinator.Record{set("a", 7)}, nil
						})
					return nil, nil
				})
			got <- v
		}()
		if v := <-got; v != "joined" || r.get("a") != 7 {
			t.Errorf("got %q, a is %d", v, r.get("a"))
		}
	})
}

func TestTimerIsReplacedAndCanceled(t *testing.T) {
	log := &coordtest.Log{}
	withRig(t, log, func(r *rig) {
		arm := func(d time.Duration, v int64) {
			r.must(coordinator.Read(context.Background(), r.shard(), func() bool {
				r.machine.sh.After(coordinator.TimerKey{Kind: "x"}, d, func() ([]coordinator.Record,
					error,
				) {
					return []coordinator.Record{set("a", v)}, nil
				})
				return true
			}))
		}
		arm(time.Second, 1)
		arm(2*time.Second, 2)
		time.Sleep(1500 * time.Millisecond)
		if v := r.get("a"); v != 0 {
			t.Errorf("replaced timer fired: a = %d, want 0", v)
		}
		time.Sleep(time.Second)
		if v := r.get("a"); v != 2 {
			t.Errorf("a is %d", v)
		}
	})
}

func TestRejectedRecordLeavesStateUnchanged(t *testing.T) {
	log := &coordtest.Log{MaxBytes: 330}
	withRig(t, log, func(r *rig) {
		long := string(make([]byte, 300))
		if v, err := r.set(long, 1); !errors.Is(err, protocol.ErrUnknownServerError) {
			t.Errorf("oversized record: got %q, %v, want UNKNOWN_SERVER_ERROR", v, err)
		}
		log.SetWritableError(protocol.ErrNotEnoughReplicas)
		if _, err := r.set("a", 1); !errors.Is(err, protocol.ErrCoordinatorNotAvailable) {
			t.Errorf("too few replicas: got %v, want COORDINATOR_NOT_AVAILABLE", err)
		}
		log.SetWritableError(nil)
		if r.get("a") != 0 || r.machine.unloaded != 0 {
			t.Error("rejected record changed the state")
		}
	})
}

func TestRecordsAreSplitOverBatches(t *testing.T) {
	log := &coordtest.Log{MaxBytes: 330}
	withRig(t, log, func(r *rig) {
		r.must(coordinator.Do(context.Background(), r.shard(),
			func(a *coordinator.Response[int]) ([]coordinator.Record, error) {
				var out []coordinator.Record
				for i := range 20 {
					out = append(out, set(fmt.Sprint("group-", i), int64(100+i)))
				}
				a.Set(0)
				return out, nil
			}))
		if n := len(log.Batches()); n < 5 {
			t.Errorf("%d batches", n)
		}
		if v := r.get("group-19"); v != 119 {
			t.Errorf("last record has value %d", v)
		}
	})
}

func TestTransactionalRecordsApplyOnCommit(t *testing.T) {
	log := &coordtest.Log{}
	txn := coordinator.Txn{ProducerID: 9, ProducerEpoch: 2}
	end := func(r *rig, c record.ControlType) {
		r.must(nil, coordinator.EndTxn(context.Background(), r.shard(), coordinator.Marker{
			Marker: record.Marker{Type: c, ProducerID: 9, ProducerEpoch: 2}, TransactionVersion: 2,
		}))
	}
	put := func(r *rig, v int64) error {
		_, err := coordinator.DoTxn(context.Background(), r.shard(), txn,
			func(a *coordinator.Response[int]) ([]coordinator.Record, error) {
				a.Set(0)
				return []coordinator.Record{set("a", v)}, nil
			})
		return err
	}
	withRig(t, log, func(r *rig) {
		r.must(nil, put(r, 1))
		if v := r.get("a"); v != 0 {
			t.Errorf("a = %d during the transaction, want 0", v)
		}
		end(r, record.Commit)
		r.must(nil, put(r, 2))
		end(r, record.Abort)
		r.must(nil, put(r, 3))
	})
	withRig(t, log, func(r *rig) {
		if v := r.get("a"); v != 1 {
			t.Errorf("a = %d after restart, want 1", v)
		}
		end(r, record.Commit)
		if v := r.get("a"); v != 3 {
			t.Errorf("a = %d after the open transaction ended, want 3", v)
		}
		txn.Verified = func(record.ProducerID, record.ProducerEpoch) error {
			return protocol.ErrInvalidTxnState
		}
		if err := put(r, 4); !errors.Is(err, protocol.ErrInvalidTxnState) ||
			r.machine.unloaded > 0 {
			t.Errorf("rejected transaction: %v, unloaded %d", err, r.machine.unloaded)
		}
	})
}

func TestPartitionForMatchesJavaHash(t *testing.T) {
	for key, want := range map[string]int32{
		"": 0, "a": 47, "group": 47, "polygenelubricants": 0,
		"ж😀": 7,
	} {
		if got := coordinator.PartitionFor(key, 50); got != want {
			t.Errorf("PartitionFor(%q) = %d, want %d", key, got, want)
		}
	}
}

// An operation whose records fit in one batch is not split, even if other records precede them.
func TestOperationIsNotTorn(t *testing.T) {
	log := &coordtest.Log{MaxBytes: 330}
	withRig(t, log, func(r *rig) {
		two := func(wait time.Duration, group string) {
			_, err := coordinator.Do(context.Background(), r.shard(),
				func(a *coordinator.Response[bool]) ([]coordinator.Record, error) {
					time.Sleep(wait) // let the other operations queue up
					a.Set(true)
					return []coordinator.Record{set(group, 1), set(group, 2)}, nil
				})
			r.must(nil, err)
		}
		for i, group := range []string{"a", "b", "c", "d"} {
			go two(time.Duration(4-i)*time.Millisecond, group)
			synctest.Wait()
		}
		time.Sleep(time.Second)
		for i, b := range log.Batches() {
			if b.Count()%2 != 0 {
				t.Errorf("batch %d has %d records, want an even number", i, b.Count())
			}
		}
		if n := len(log.Batches()); n < 2 || n > 4 {
			t.Errorf("%d batches", n)
		}
	})
}

// panickingLog is a log whose reads panic.
type panickingLog struct{ *coordtest.Log }

func (panickingLog) ReadInternal([]byte, record.Offset) ([]byte, record.Offset, error) {
	panic("unreadable")
}

func TestPanicWhileReadingIsAnError(t *testing.T) {
	log := &coordtest.Log{}
	withRig(t, log, func(r *rig) { r.must(r.set("a", 1)) })
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, panickingLog{log})
		defer r.stop()
		if _, err := r.set("a", 2); err == nil {
			t.Error("operation succeeded on a coordinator that cannot load")
		}
	})
}
