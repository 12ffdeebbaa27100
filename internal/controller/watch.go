package controller

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/rpc"
)

const (
	// lookPause is how soon, at the earliest, the active controller looks again for what is due by
	// itself. What changes meanwhile is looked at together.
	lookPause = 100 * time.Millisecond
	// probeTimeout bounds a probe. A process that is gone is found out much sooner.
	probeTimeout = time.Second
)

// watch fences the brokers that are gone, until ctx ends or the term is over.
func (t *term) watch(ctx context.Context) {
	if !t.begin(ctx) {
		return
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	fencing := make(map[metadata.BrokerID]*decision)
	var elections upkeep
	defer elections.asking.Wait()
	for {
		img := t.c.Log.Image()
		suspects, next := t.sessions.look(img, time.Now())
		for _, b := range suspects {
			probes.Go(func() { t.probe(ctx, b) })
		}
		for b := range img.Brokers() {
			t.fenceGone(img, b, fencing)
		}
		elections.look(ctx, t, img, time.Now())
		if !t.rest(ctx, next) {
			return
		}
	}
}

// rest waits until next, or until there is something to look at. It returns false when the term is over
// or ctx ends.
func (t *term) rest(ctx context.Context, next time.Time) bool {
	soonest := time.Now().Add(lookPause)
	timer := time.NewTimer(time.Until(next))
	defer timer.Stop()
	changes := t.changes
	for {
		select {
		case <-ctx.Done():
			return false
		case <-t.over:
			return false
		case <-t.looks:
			return true
		case <-timer.C:
			return true
		case <-changes:
			changes = nil
			timer.Reset(time.Until(earlier(next, soonest)))
		}
	}
}

// begin waits until the image holds what was committed before the term. Then it suspects every
// broker: one may have died together with the last controller. Their sessions start now, because no
// heartbeat was processed before.
func (t *term) begin(ctx context.Context) bool {
	nothing := func(*metadata.Image) []metadata.Record { return nil }
	for t.do(ctx, t.urgent, nothing) != nil {
		select {
		case <-ctx.Done():
			return false
		case <-t.over:
			return false
		case <-time.After(lookPause):
		}
	}
	img, ready := t.c.Log.Image(), time.Now()
	for b := range img.Brokers() {
		t.sessions.suspect(img, b, ready)
	}
	t.sessions.renewAll(ready)
	close(t.began)
	return true
}

// suspect has a broker looked at now. Before the term has begun that isn't needed.
func (t *term) suspect(id metadata.BrokerID) {
	img := t.c.Log.Image()
	if b := img.Broker(id); b != nil {
		t.sessions.suspect(img, b, time.Now())
		t.lookNow()
	}
}

func (t *term) lookNow() { signal(t.looks) }

// lookSoon says that the image changed, or what is known of the brokers' disks.
func (t *term) lookSoon() { signal(t.changes) }

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default: // it is about to look
	}
}

func (t *term) probe(ctx context.Context, b *metadata.Broker) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	dead := errors.Is(t.c.Probe(ctx, b.ID), rpc.ErrDead)
	t.sessions.found(b, dead)
	if dead {
		t.lookNow()
	}
}

// fenceGone has a broker fenced if it is gone. It doesn't wait for that; fencing holds what is on its
// way. The broker may be heard of before its turn comes, and isn't fenced then.
func (t *term) fenceGone(img *metadata.Image, b *metadata.Broker,
	fencing map[metadata.BrokerID]*decision,
) {
	if d := fencing[b.ID]; d != nil {
		select {
		case <-d.done:
			delete(fencing, b.ID)
		default:
			return
		}
	}
	if t.sessions.gone(img, b, time.Now()) == "" {
		return
	}
	d := &decision{done: make(chan struct{})}
	d.decide = func(img *metadata.Image) []metadata.Record {
		now := img.Broker(b.ID)
		if now == nil || now.Epoch != b.Epoch {
			return nil
		}
		why := t.sessions.expire(img, now, time.Now())
		if why == "" {
			return nil
		}
		t.c.Logger.Warn("a broker is fenced", "broker", b.ID, "because", why)
		if heard := t.sessions.lastHeard(b.ID); t.c.FailedOver != nil {
			d.committed = func() { t.c.FailedOver(time.Since(heard)) }
		}
		return fenceBroker(img, now)
	}
	select {
	case t.urgent <- d:
		fencing[b.ID] = d
	default: // the next look tries again
	}
}
