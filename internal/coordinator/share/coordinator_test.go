package share

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/testing/coordtest"
)

// prunedLog is a log with a start offset.
type prunedLog struct {
	coordtest.Log
	start atomic.Int64
}

func (l *prunedLog) BoundsAsLeader(epoch record.LeaderEpoch) (start, end record.Offset, err error) {
	_, end, err = l.Log.BoundsAsLeader(epoch)
	return record.Offset(l.start.Load()), end, err
}

// fixture is a coordinator with one partition.
type fixture struct {
	*Coordinator
	t     *testing.T
	log   prunedLog
	store *metadata.Store
	stop  func()
}

var jobs = protocol.UUID{2}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, store: coordtest.Store(1, metadata.Empty()), stop: func() {}}
	for name, id := range map[string]protocol.UUID{Topic: {1}, "jobs": jobs} {
		f.apply(&protocol.TopicRecord{Name: name, TopicId: id},
			&protocol.PartitionRecord{TopicId: id, Replicas: []int32{1}, Isr: []int32{1}, Leader: 1})
	}
	f.restart()
	t.Cleanup(func() { f.stop() })
	return f
}

func (f *fixture) apply(records ...metadata.Record) {
	img, _, err := f.store.Image().Apply(records)
	if err != nil {
		f.t.Fatal(err)
	}
	f.store.Load(img, f.store.Applied()+1)
}

func (f *fixture) restart() {
	f.stop()
	cfg := config.NewBroker(config.Map{"share.coordinator.snapshot.update.records.per.snapshot": "4"})
	c := New(Options{
		Store: f.store, Config: func() *config.Broker { return cfg }, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		Log:   func(int32) (coordinator.Log, error) { return &f.log, nil },
		Prune: func(_ int32, offset record.Offset) error { f.log.start.Store(int64(offset)); return nil },
	})
	ctx, cancel := context.WithCancel(context.Background())
	go c.Run(ctx)
	f.Coordinator, f.stop = c, func() { cancel(); synctest.Wait() }
	synctest.Wait()
}

func (f *fixture) do(op func(context.Context, []Entry), group string, s State) Entry {
	entries := []Entry{{Key: Key{Group: group, TopicID: jobs}, State: s}}
	op(f.t.Context(), entries)
	return entries[0]
}

// modelState has one entry per offset.
type modelState struct {
	stateEpoch, leaderEpoch int32
	start                   int64
	offsets                 map[int64][2]int // state and count
}

// progress orders an offset's states: an available record advances with its count, and never follows a final state.
func progress(o [2]int) int { return min(o[0], 2)*1000 + o[1]*10 + o[0] }

func (m *modelState) write(s State) {
	m.start = max(m.start, s.StartOffset)
	for _, b := range s.Batches {
		for i := b.FirstOffset; i <= b.LastOffset; i++ {
			if o := [2]int{int(b.DeliveryState), int(b.DeliveryCount)}; progress(o) > progress(m.offsets[i]) {
				m.offsets[i] = o
			}
		}
	}
	maps.DeleteFunc(m.offsets, func(i int64, _ [2]int) bool { return i < m.start })
}

// TestStateMatchesModel runs random operations, some with stale epochs, between snapshots, pruning and restarts.
func TestStateMatchesModel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, r, models := newFixture(t), rand.New(rand.NewPCG(1, 1)), map[string]*modelState{}
		for step := range 3000 {
			group := []string{"a", "a", "a", "b:c", "b:c", "idle"}[r.IntN(6)]
			m := models[group]
			switch n := r.IntN(100); {
			case m == nil || n < 2:
				m = &modelState{stateEpoch: int32(step + 1), start: r.Int64N(10), offsets: map[int64][2]int{}}
				f.expect(f.do(f.Initialize, group, State{StateEpoch: m.stateEpoch, StartOffset: m.start}), nil)
				models[group] = m
			case n < 4:
				f.expect(f.do(f.Delete, group, State{StateEpoch: m.stateEpoch}), nil)
				time.Sleep(time.Duration(r.IntN(500)) * time.Second)
				f.restart()
				f.expect(f.do(f.Initialize, group, State{StateEpoch: m.stateEpoch}), protocol.ErrFencedStateEpoch)
				f.expect(f.do(f.Write, group, State{StateEpoch: m.stateEpoch, LeaderEpoch: m.leaderEpoch}), protocol.ErrInvalidRequest)
				delete(models, group)
			case n < 10:
				time.Sleep(time.Duration(r.IntN(400)) * time.Second)
			case n < 14:
				f.restart()
			case n < 18:
				f.expect(f.do(f.Write, group, State{StateEpoch: m.stateEpoch - 1, LeaderEpoch: m.leaderEpoch}), protocol.ErrFencedStateEpoch)
				f.expect(f.do(f.Write, group, State{StateEpoch: m.stateEpoch + 1, LeaderEpoch: m.leaderEpoch}), protocol.ErrFencedStateEpoch)
				f.expect(f.do(f.Initialize, group, State{StateEpoch: m.stateEpoch - 1}), protocol.ErrFencedStateEpoch)
				f.expect(f.do(f.Delete, group, State{StateEpoch: m.stateEpoch - 1}), protocol.ErrFencedStateEpoch)
				f.expect(f.do(f.Initialize, group, State{StateEpoch: m.stateEpoch}), nil) // a retry
			case n < 22:
				m.leaderEpoch++
				f.compare(group, m)
				stale := State{StateEpoch: m.stateEpoch, LeaderEpoch: m.leaderEpoch - 1, StartOffset: 1 << 20}
				f.expect(f.do(f.Write, group, stale), protocol.ErrFencedLeaderEpoch)
				f.expect(f.do(f.Read, group, stale), protocol.ErrFencedLeaderEpoch)
			case n < 24:
				m.stateEpoch = int32(step + 1)
				f.expect(f.do(f.ReadSummary, group, State{StateEpoch: m.stateEpoch}), nil)
			case group != "idle":
				s := State{StateEpoch: m.stateEpoch, LeaderEpoch: m.leaderEpoch, StartOffset: m.start + r.Int64N(8) - 3}
				for range r.IntN(5) {
					first := m.start + r.Int64N(40)
					s.Batches = append(s.Batches, Batch{first, first + r.Int64N(6), []int8{0, 0, 2, 3, 4}[r.IntN(5)], int16(1 + r.IntN(3))})
				}
				f.expect(f.do(f.Write, group, s), nil)
				m.write(s)
			}
			if models[group] != nil {
				f.compare(group, m)
			}
		}
		time.Sleep(time.Hour)
		if start, end, _ := f.log.BoundsAsLeader(0); int(end-start) != len(models) {
			t.Errorf("an idle log has the offsets %d to %d, want one record for each of %d keys", start, end, len(models))
		}
	})
}

func (f *fixture) expect(e Entry, want error) {
	f.t.Helper()
	if !errors.Is(e.Err, want) {
		f.t.Fatalf("%v: got %v, want %v", e.Key, e.Err, want)
	}
}

func (f *fixture) compare(group string, want *modelState) {
	f.t.Helper()
	e := f.do(f.Read, group, State{LeaderEpoch: want.leaderEpoch})
	got, next := map[int64][2]int{}, e.StartOffset
	for _, b := range e.Batches {
		if b.FirstOffset < next {
			f.t.Fatalf("%s has overlapping batches: %+v", group, e)
		}
		for next = b.FirstOffset; next <= b.LastOffset; next++ {
			got[next] = [2]int{int(b.DeliveryState), int(b.DeliveryCount)}
		}
	}
	if e.Err != nil || e.StartOffset != want.start || e.StateEpoch != want.stateEpoch || !maps.Equal(got, want.offsets) {
		f.t.Fatalf("%s is %+v, want %+v", group, e, want)
	}
}

// The metadata fences a former sender before its successor has sent anything.
func TestFormerSendersAreFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.expect(f.do(f.Initialize, "g", State{StateEpoch: 1}), nil)
		groups := protocol.UUID{3}
		f.apply(&protocol.TopicRecord{Name: groupTopic, TopicId: groups},
			&protocol.PartitionRecord{TopicId: groups, Replicas: []int32{1}, Isr: []int32{1}, Leader: 1, LeaderEpoch: 1},
			&protocol.PartitionRecord{TopicId: jobs, Replicas: []int32{1}, Isr: []int32{1}, Leader: 1, LeaderEpoch: 1})
		f.expect(f.do(f.Initialize, "g", State{StateEpoch: 2}), protocol.ErrFencedLeaderEpoch)
		f.expect(f.do(f.Delete, "g", State{StateEpoch: 2}), protocol.ErrFencedLeaderEpoch)
		f.expect(f.do(f.Read, "g", State{}), protocol.ErrFencedLeaderEpoch)
		f.expect(f.do(f.Write, "g", State{StateEpoch: 1, StartOffset: 5}), protocol.ErrFencedLeaderEpoch)
		f.compare("g", &modelState{stateEpoch: 1, leaderEpoch: 1})
	})
}

func TestStateOutlastsLostSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.expect(f.do(f.Initialize, "g", State{StateEpoch: 3, StartOffset: UninitializedOffset}), nil)
		f.expect(f.do(f.Write, "g", State{StateEpoch: 3, StartOffset: 30, Batches: []Batch{{32, 32, Acknowledged, 1}}}), nil)
		f.log.start.Store(1)
		want := &modelState{stateEpoch: RestoredStateEpoch, start: 30, offsets: map[int64][2]int{32: {int(Acknowledged), 1}}}
		for range 2 { // before and after pruning
			f.restart()
			f.expect(f.do(f.Initialize, "g", State{StateEpoch: RestoredStateEpoch, StartOffset: UninitializedOffset}), nil)
			f.compare("g", want)
			time.Sleep(time.Hour)
		}
	})
}

func TestNothingTakesEffectBeforeCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.expect(f.do(f.Initialize, "g", State{}), nil)
		f.log.Hold()
		f.expect(f.do(f.Write, "g", State{StartOffset: 5}), protocol.ErrCoordinatorNotAvailable)
		time.Sleep(time.Hour)
		if start := f.log.start.Load(); start != 0 {
			t.Errorf("pruned to %d, behind an uncommitted snapshot", start)
		}
	})
}

func TestStateOfDeletedTopicIsPruned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.expect(f.do(f.Initialize, "g", State{}), nil)
		f.apply(&protocol.RemoveTopicRecord{TopicId: jobs})
		time.Sleep(time.Hour)
		if start, end, _ := f.log.BoundsAsLeader(0); start != end {
			t.Errorf("the log still has the offsets %d to %d", start, end)
		}
	})
}

// A quadratic merge of this input takes minutes.
func TestMergeManyDescendingBatches(t *testing.T) {
	want := make([]Batch, 100_000)
	for i := range want {
		want[i] = Batch{int64(2 * i), int64(2 * i), Acknowledged, 1}
	}
	updates := slices.Clone(want)
	slices.Reverse(updates)
	if got := mergeBatches(nil, updates, 0); !slices.Equal(got, want) {
		t.Errorf("got %d batches, want the %d updates in ascending order", len(got), len(want))
	}
}
