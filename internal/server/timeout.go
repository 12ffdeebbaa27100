package server

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/metrics"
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

// exceeds reports whether a transfer has been in progress for longer than limit.
func (p *transferMonitor) exceeds(now int64, limit time.Duration) bool {
	return isOlder(p.startedAt.Load(), now, limit)
}

// isOlder reports whether the clock time since, which is 0 if unset, lies more than age before now.
func isOlder(since, now int64, age time.Duration) bool {
	return since != 0 && time.Duration(now-since) > age
}

// tooSlow reports whether the transfer made no progress for timeout, or has run longer than timeout at less than
// MinRate, or longer than MaxTransferTime.
func (p *transferMonitor) tooSlow(now int64, timeout time.Duration) bool {
	startedAt := p.startedAt.Load()
	if startedAt == 0 {
		return false
	}
	elapsed := time.Duration(now - startedAt)
	if elapsed <= timeout {
		return false
	}
	return elapsed > MaxTransferTime || time.Duration(now-p.progressAt.Load()) > timeout ||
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

// sweep advances the clock and closes idle, slow and abandoned connections until ctx ends. It replaces read and write
// deadlines, which would cost two timer updates per request.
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
		s.closeExcess()
		var toClose, blocked []*Conn
		s.mu.Lock()
		for c := range s.conns {
			if _, expired := c.timedOut(now); expired {
				toClose = append(toClose, c)
			} else if isOlder(c.blockedAt.Load(), now, s.limits.sweepInterval()) {
				blocked = append(blocked, c)
			}
		}
		s.mu.Unlock()
		for _, c := range toClose {
			if reason, expired := c.timedOut(now); expired {
				c.close(reason, nil)
			}
		}
		for _, c := range blocked {
			if c.peerClosed() && c.blockedAt.Load() != 0 {
				go c.close(metrics.ClosedByPeer, nil) // it waits for a sendfile that is blocked on the disk
			}
		}
	}
}

// peerClosed reports whether the client has closed or reset the connection, even if some of its bytes are unread. A
// close remains invisible while it is queued behind bytes for which the socket has no space.
func (c *Conn) peerClosed() (closed bool) {
	if c.raw != nil {
		_ = c.raw.Control(func(fd uintptr) { closed = isHungUp(fd) }) // fails only if this side has closed
		return closed
	}
	inMemory, ok := c.nc.(interface{ PeerClosed() bool })
	return ok && inMemory.PeerClosed()
}

const (
	// memoryPressureTimeout is how long a connection may hold memory without progress while other requests wait for it.
	memoryPressureTimeout = 5 * time.Second
	// largeRequest is the size above which memoryPressureTimeout also applies to a request that waits in Start.
	largeRequest = 64 << 10
)

// timedOut reports whether a connection exceeded one of its timeouts, and which one.
func (c *Conn) timedOut(now int64) (metrics.CloseReason, bool) {
	l := &c.srv.limits
	readTimeout := l.ReadTimeout
	pressure := c.memory.measurePressure()
	memoryPressure := pressure != noPressure
	if memoryPressure {
		readTimeout = min(readTimeout, memoryPressureTimeout)
	}
	switch {
	case c.unauthenticated.Load() && now-c.acceptedAt > int64(l.AuthTimeout):
		return metrics.ClosedAuthTimeout, true
	case c.reads.tooSlow(now, readTimeout), memoryPressure && c.reads.exceeds(now, l.ReadTimeout):
		return metrics.ClosedSlow, true
	case memoryPressure && c.holdsMemory.Load() && isOlder(c.blockedAt.Load(), now, memoryPressureTimeout):
		return metrics.ClosedMemoryHeld, true
	case c.writes.tooSlow(now, l.StallTimeout),
		// A consumer may be slow to read because it is busy, so it is closed early only if others could not proceed.
		pressure == blocking && (c.writes.tooSlow(now, readTimeout) || c.writes.exceeds(now, l.ReadTimeout)):
		return metrics.ClosedStalled, true
	case l.IdleTimeout > 0 && c.pending.Load() == 0 && c.reads.startedAt.Load() == 0 &&
		now-c.active.Load() > int64(l.IdleTimeout):
		return metrics.ClosedIdle, true
	}
	return 0, false
}
