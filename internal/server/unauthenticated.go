package server

import (
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// unauthenticatedMemory is the request memory, in bytes, that all unauthenticated connections share. It is separate
// from Limits.MaxInFlightBytes, so they cannot delay authenticated clients.
const unauthenticatedMemory = 16 << 20

// SetAuthenticated lifts the limits on an unauthenticated connection; see Listener.RequireAuth. It may be called from
// any goroutine, and must be called before the response that reports success is sent. Further calls have no effect.
func (c *Conn) SetAuthenticated() {
	if !c.unauthenticated.CompareAndSwap(true, false) {
		return
	}
	c.srv.mu.Lock()
	defer c.srv.mu.Unlock()
	c.srv.unlistLocked(c)
}

// unlistLocked removes c from the unauthenticated connections, if it is one.
func (s *Server) unlistLocked(c *Conn) {
	if c.listed != nil {
		c.listener.unauthenticated.Remove(c.listed)
		c.listed = nil
		s.unauthenticated--
	}
}

// takeOldestLocked unlists and returns the oldest unauthenticated connection of the listeners, or nil if they have
// none. The caller must evict it.
func (s *Server) takeOldestLocked(listeners ...*listener) *Conn {
	var oldest *Conn
	for _, l := range listeners {
		if e := l.unauthenticated.Front(); e != nil {
			if c := e.Value.(*Conn); oldest == nil || c.id < oldest.id {
				oldest = c
			}
		}
	}
	if oldest != nil {
		s.unlistLocked(oldest)
	}
	return oldest
}

// evict closes an unauthenticated connection in favor of a new one.
func (c *Conn) evict() {
	if suppressed, ok := c.listener.allowLog(evictionLog); ok {
		c.srv.opt.Log.Warn("connection limit reached; closing the oldest unauthenticated connection",
			"listener", c.listener.Name, "address", c.nc.RemoteAddr(), "suppressed", suppressed)
	}
	c.close(metrics.ClosedEvicted, nil)
}

// logInterval is the minimum time between two log lines of a kind that any client can cause.
const logInterval = 10 * time.Second

// The kinds of log line that any client can cause.
const (
	protocolLog  = "protocol"
	handshakeLog = "handshake"
	evictionLog  = "eviction"
)

// allowLog reports whether to log a line of the given kind now and, if so, how many were suppressed since the last one.
func (l *listener) allowLog(kind string) (suppressed int, ok bool) {
	return l.logLimiter.Allow(kind, time.Now())
}
