package controller

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
)

const (
	// minCheckInterval is the minimum interval between the active controller's background checks. Changes within it
	// are coalesced.
	minCheckInterval = 100 * time.Millisecond
	// probeTimeout limits a probe. A dead process is detected much sooner.
	probeTimeout = time.Second
)

// monitor fences failed brokers and runs the background elections until ctx is done or leadership is lost.
func (t *activeController) monitor(ctx context.Context) {
	if !t.initSessions(ctx) {
		return
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	fencing := make(map[metadata.BrokerID]*operation)
	var elections backgroundElections
	defer elections.queries.Wait()
	for {
		img := t.c.Log.Image()
		suspects, next := t.sessions.check(img, time.Now())
		for _, b := range suspects {
			probes.Go(func() { t.probe(ctx, b) })
		}
		for b := range img.Brokers() {
			t.fenceIfFailed(img, b, fencing)
		}
		elections.check(ctx, t, img, time.Now())
		if !t.awaitNextCheck(ctx, next) {
			return
		}
	}
}

// awaitNextCheck waits until next or until a check is requested. It returns false if leadership is lost or ctx is
// done.
func (t *activeController) awaitNextCheck(ctx context.Context, next time.Time) bool {
	soonest := time.Now().Add(minCheckInterval)
	timer := time.NewTimer(time.Until(next))
	defer timer.Stop()
	changes := t.checkSoon
	for {
		select {
		case <-ctx.Done():
			return false
		case <-t.resigned:
			return false
		case <-t.checkNow:
			return true
		case <-timer.C:
			return true
		case <-changes:
			changes = nil
			timer.Reset(time.Until(earlier(next, soonest)))
		}
	}
}

// initSessions waits until the image includes all commits of earlier terms. It then suspects every broker, because
// one may have died with the previous controller. Sessions start now, because no heartbeat was processed before.
func (t *activeController) initSessions(ctx context.Context) bool {
	noop := func(*metadata.Image) []metadata.Record { return nil }
	for t.submit(ctx, t.priority, noop) != nil {
		select {
		case <-ctx.Done():
			return false
		case <-t.resigned:
			return false
		case <-time.After(minCheckInterval):
		}
	}
	img := t.c.Log.Image()
	ready := time.Now()
	for b := range img.Brokers() {
		t.sessions.suspect(img, b, ready)
	}
	t.sessions.renewAll(ready)
	close(t.ready)
	return true
}

// suspect triggers an immediate probe of a broker. Before initSessions completes it is redundant.
func (t *activeController) suspect(id metadata.BrokerID) {
	img := t.c.Log.Image()
	if b := img.Broker(id); b != nil {
		t.sessions.suspect(img, b, time.Now())
		t.triggerCheck()
	}
}

func (t *activeController) triggerCheck() { t.checkNow.Notify() }

// scheduleCheck notifies the monitor and the balancer that the image or the brokers' disk state changed.
func (t *activeController) scheduleCheck() {
	t.checkSoon.Notify()
	t.balancer.changed.Notify()
}

func (t *activeController) probe(ctx context.Context, b *metadata.Broker) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	dead := errors.Is(t.c.Probe(ctx, b.ID), rpc.ErrDead)
	t.sessions.recordProbe(b, dead)
	if dead {
		t.triggerCheck()
	}
}

// fenceIfFailed queues the fencing of a failed broker without waiting; fencing tracks the operations in flight. If a
// heartbeat arrives before the operation runs, the broker is not fenced.
func (t *activeController) fenceIfFailed(img *metadata.Image, b *metadata.Broker,
	fencing map[metadata.BrokerID]*operation,
) {
	if d := fencing[b.ID]; d != nil {
		select {
		case <-d.done:
			delete(fencing, b.ID)
		default:
			return
		}
	}
	if t.sessions.fenceReason(img, b, time.Now()) == "" {
		return
	}
	d := &operation{done: make(chan struct{})}
	d.decide = func(img *metadata.Image) []metadata.Record {
		current := img.Broker(b.ID)
		if current == nil || current.Epoch != b.Epoch {
			return nil
		}
		reason := t.sessions.expire(img, current, time.Now())
		if reason == "" {
			return nil
		}
		t.c.Logger.Warn("broker fenced", "broker", b.ID, "reason", reason)
		if t.c.OnFailover != nil {
			last := t.sessions.lastHeartbeat(b.ID)
			d.committed = func() { t.c.OnFailover(time.Since(last)) }
		}
		return fenceBroker(img, current)
	}
	select {
	case t.priority <- d:
		fencing[b.ID] = d
	default: // the next check retries
	}
}
