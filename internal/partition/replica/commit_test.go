package replica

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestCommitResultIsBoundToEpoch awaits an append after its leadership ended and the high watermark passed its
// offset with another leader's records.
func TestCommitResultIsBoundToEpoch(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.createOn("t", 1, []int32{1, 2}, self)
	p := f.partition("t", 0)
	kept := f.mustAppend(p, 3, 10)
	p.followerFetch(2, 3)
	lost := f.mustAppend(p, 3, 10)
	f.lead(p, 2)
	mustDo(t,
		p.TruncateDiverging(1, isr.EpochEnd{Epoch: 0, End: 3}),
		p.AppendAsFollower(1, FetchedData{Records: fetchedBatch(p, 20, 1), HighWatermark: 23}))
	if p.HighWatermark() != 23 {
		t.Fatalf("high watermark %d", p.HighWatermark())
	}
	check := func(when string) {
		t.Helper()
		deadline := time.Now().Add(time.Minute)
		if err := p.AwaitCommitted(t.Context(), kept, deadline); err != nil {
			t.Errorf("%s: AwaitCommitted for an append committed in its own epoch: %v", when, err)
		}
		err := p.AwaitCommitted(t.Context(), lost, deadline)
		if !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
			t.Errorf("%s: lost records returned %v", when, err)
		}
	}
	check("following")
	f.lead(p, self)
	check("leading again")
	for range maxEndedEpochs {
		f.lead(p, self)
	}
	if _, err := p.HighWatermarkIn(0); !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
		t.Errorf("HighWatermarkIn for an old epoch: got %v, want ErrNotLeaderOrFollower", err)
	}
	check("many epochs later")
}

// TestLeaderAckIsBoundToEpoch checks that in durable mode acks=1 fails for truncated records, even when other
// records are flushed at their offsets.
func TestLeaderAckIsBoundToEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, p, g := newDurableFixture(t)
		a := f.mustAppend(p, 3, 10)
		done := make(chan error, 1)
		go func() { done <- p.AwaitLeaderAck(t.Context(), a, time.Now().Add(time.Minute)) }()
		synctest.Wait()
		f.lead(p, 2)
		g.open()
		mustDo(t,
			p.TruncateDiverging(1, isr.EpochEnd{Epoch: 0, End: 0}),
			p.AppendAsFollower(1, FetchedData{Records: fetchedBatch(p, 20, 1), HighWatermark: 20}))
		if err := <-done; !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
			t.Errorf("lost records returned %v", err)
		}
		f.shutdown()
	})
}

// TestInternalAppendSurvivesISRShrink shrinks the ISR after a coordinator called Writable. The append must be
// accepted and stay uncommitted.
func TestInternalAppendSurvivesISRShrink(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.createOn("t", 1, []int32{1, 2, 3}, self)
	p := f.partition("t", 0)
	if end, err := p.Writable(0); err != nil || end != 0 {
		t.Fatalf("writable at %d: %v", end, err)
	}
	f.isr(p, self)
	a, err := p.AppendInternal(batchOf(2, 10), 0, InternalAppend{})
	if err != nil || a.Committed || a.Last != 1 {
		t.Errorf("append below min ISR: got %+v, %v; want uncommitted with last offset 1", a, err)
	}
	if _, err := p.Writable(0); !errors.Is(err, protocol.ErrNotEnoughReplicas) {
		t.Errorf("writable: %v", err)
	}
	if hw, err := p.HighWatermarkIn(0); hw != 0 || err != nil {
		t.Errorf("high watermark %d, %v", hw, err)
	}
	f.isr(p, self, 2)
	p.followerFetch(2, 2)
	if hw, err := p.HighWatermarkIn(0); hw != 2 || err != nil {
		t.Errorf("high watermark after the ISR recovered: got %d, %v; want 2, nil", hw, err)
	}
	_, err = p.AppendInternal(batchOf(1, 10), 1, InternalAppend{})
	if !errors.Is(err, protocol.ErrUnknownLeaderEpoch) {
		t.Errorf("append with a future leader epoch: got %v, want ErrUnknownLeaderEpoch", err)
	}
	f.lead(p, self)
	_, err = p.AppendInternal(batchOf(1, 10), 0, InternalAppend{})
	if !errors.Is(err, protocol.ErrFencedLeaderEpoch) {
		t.Errorf("append with a stale leader epoch: got %v, want ErrFencedLeaderEpoch", err)
	}
}

// isr sets the partition's ISR.
func (f *fixture) isr(p *Partition, ids ...int32) {
	f.Helper()
	c := f.change(p)
	c.Isr = ids
	f.apply(c)
}

// TestHighWatermarkModel changes the ISR and the follower positions at random. The high watermark must equal the
// highest offset that all ISR members had at a time when the ISR satisfied min.insync.replicas.
func TestHighWatermarkModel(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 7))
		f := newFixture(t, fixtureOptions{})
		f.createOn("t", 1, []int32{1, 2, 3, 4}, self)
		p := f.partition("t", 0)
		insync, has, want := []int32{1, 2, 3, 4}, map[int32]record.Offset{}, record.Offset(0)
		for step := range 200 {
			switch id := int32(2 + r.IntN(3)); r.IntN(10) {
			case 0:
				insync = []int32{1}
				for _, id := range []int32{2, 3, 4} {
					if r.IntN(3) > 0 {
						insync = append(insync, id)
					}
				}
				f.isr(p, insync...)
			case 1:
				f.lead(p, self)
				has = map[int32]record.Offset{}
			case 2, 3, 4:
				if a, err := f.append(p, 1+r.IntN(3), 10, false); err == nil {
					has[1] = a.Last + 1
				}
			default:
				has[id] = record.Offset(r.Int64N(int64(p.log.End()) + 1))
				p.followerFetch(metadata.BrokerID(id), has[id])
			}
			has[1] = p.log.End()
			if common := commonEnd(insync, has); len(insync) >= 2 && common > want {
				want = common
			}
			if got := p.HighWatermark(); got != want {
				t.Fatalf("seed %d, step %d: high watermark %d, want %d", seed, step, got, want)
			}
		}
		f.shutdown()
	}
}

// commonEnd returns the smallest end offset of the replicas. One that is not in has counts as 0.
func commonEnd(ids []int32, has map[int32]record.Offset) record.Offset {
	all := has[ids[0]]
	for _, id := range ids {
		if has[id] < all {
			all = has[id]
		}
	}
	return all
}
