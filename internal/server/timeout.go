package server

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/timing"
)

// clock is a coarse clock that costs one atomic load to read. sweep advances it.
type clock struct {
	origin time.Time
	at     atomic.Int64 // nanoseconds since origin, and never 0
}

func (c *clock) start() {
	c.origin = time.Now()
	c.at.Store(1)
}

func (c *clock) now() int64  { return c.at.Load() }
func (c *clock) tick() int64 { c.at.Store(max(int64(time.Since(c.origin)), 1)); return c.at.Load() }

// transferMonitor tracks the progress of a request or response transfer that is blocked on the peer. One goroutine
// updates it and sweep checks it.
type transferMonitor struct {
	startedAt  atomic.Int64 // clock time when it first blocked; 0 if no transfer is in progress
	progressAt atomic.Int64 // clock time of the last progress
	bytes      atomic.Int64 // transferred since startedAt
}

// wait records that the transfer is about to block on the peer.
func (p *transferMonitor) wait(now int64) {
	if p.startedAt.Load() == 0 {
		p.bytes.Store(0)
		p.progressAt.Store(now)
		p.startedAt.Store(now)
	}
}

// progress records n transferred bytes.
func (p *transferMonitor) progress(now int64, n int) {
	if p.startedAt.Load() != 0 {
		p.bytes.Add(int64(n))
		p.progressAt.Store(now)
	}
}

// end records that no transfer is in progress.
func (p *transferMonitor) end() {
	if p.startedAt.Load() != 0 {
		p.startedAt.Store(0)
	}
}

// suspend pauses monitoring during a wait caused by the server. resume continues it, excluding the time in between.
func (p *transferMonitor) suspend() (startedAt int64) { return p.startedAt.Swap(0) }

func (p *transferMonitor) resume(startedAt, since, now int64) {
	if startedAt != 0 {
		p.progressAt.Store(now)
		p.startedAt.Store(startedAt + now - since)
	}
}

// tooSlow reports whether the transfer made no progress for timeout, or has run longer than timeout at less than
// MinRate.
func (p *transferMonitor) tooSlow(now int64, timeout time.Duration) bool {
	startedAt := p.startedAt.Load()
	if startedAt == 0 {
		return false
	}
	elapsed := time.Duration(now - startedAt)
	if elapsed <= timeout {
		return false
	}
	return time.Duration(now-p.progressAt.Load()) > timeout ||
		float64(p.bytes.Load()) < elapsed.Seconds()*MinRate
}

// Bounds of the sweep interval, which is otherwise a small fraction of the shortest timeout.
const (
	minSweep = 10 * time.Millisecond
	maxSweep = time.Second
)

func (l *Limits) sweepInterval() time.Duration {
	shortest := min(l.ReadTimeout, l.StallTimeout)
	if l.IdleTimeout > 0 {
		shortest = min(shortest, l.IdleTimeout)
	}
	return min(max(shortest/25, minSweep), maxSweep)
}

// sweep advances the clock and closes idle or slow connections until ctx ends. It replaces read and write deadlines,
// which would cost two timer updates per request.
func (s *Server) sweep(ctx context.Context) {
	t := time.NewTimer(timing.UntilNextTick(s.limits.sweepInterval()))
	defer t.Stop()
	for {
		select {
		case <-t.C:
			t.Reset(timing.UntilNextTick(s.limits.sweepInterval()))
		case <-ctx.Done():
			return
		}
		now := s.clock.tick()
		var toClose []*Conn
		s.mu.Lock()
		for c := range s.conns {
			if _, expired := c.timedOut(now); expired {
				toClose = append(toClose, c)
			}
		}
		s.mu.Unlock()
		for _, c := range toClose {
			if reason, expired := c.timedOut(now); expired {
				c.close(reason, nil)
			}
		}
	}
}

// memoryPressureTimeout caps the read timeout while other requests wait for memory that slow clients may hold.
const memoryPressureTimeout = 5 * time.Second

// timedOut reports whether a connection exceeded its authentication, read, stall or idle timeout, and which one.
func (c *Conn) timedOut(now int64) (metrics.CloseReason, bool) {
	l := &c.srv.limits
	readTimeout := l.ReadTimeout
	if c.srv.budget.waiting.Load() > 0 {
		readTimeout = min(readTimeout, memoryPressureTimeout)
	}
	switch {
	case c.unauthenticated.Load() && now-c.acceptedAt > int64(l.AuthTimeout):
		return metrics.ClosedAuthTimeout, true
	case c.reads.tooSlow(now, readTimeout):
		return metrics.ClosedSlow, true
	case c.writes.tooSlow(now, l.StallTimeout):
		return metrics.ClosedStalled, true
	case l.IdleTimeout > 0 && c.pending.Load() == 0 && c.reads.startedAt.Load() == 0 &&
		now-c.active.Load() > int64(l.IdleTimeout):
		return metrics.ClosedIdle, true
	}
	return 0, false
}
