package server

import (
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// unauthenticatedMemory is the memory, in bytes, for the TLS handshakes and requests of all unauthenticated
// connections. It is separate from Limits.MaxInFlightBytes, so they cannot delay authenticated clients. When it is
// exhausted, the connections that hold the most are evicted.
const unauthenticatedMemory = 16 << 20

// SetAuthenticated lifts the limits on an unauthenticated connection; see Listener.RequireAuth. It may be called from
// any goroutine, and must be called before the response that reports success is sent. Further calls have no effect.
func (c *Conn) SetAuthenticated() {
	// An evicted connection is being closed, and must not use the memory of authenticated ones meanwhile.
	if c.slot.Authenticate() == nil {
		c.unauthenticated.Store(false)
	}
}

// reportFailure reports a closed connection that never authenticated, if it broke a rule. The limiter reports
// evictions, and the handler failed logins.
func (c *Conn) reportFailure() {
	if !c.unauthenticated.Load() {
		return
	}
	switch c.reason {
	case metrics.ClosedAuthTimeout, metrics.ClosedHandshake, metrics.ClosedWrongProtocol, metrics.ClosedBadFrame,
		metrics.ClosedBadRequest, metrics.ClosedSlow, metrics.ClosedStalled:
		c.srv.opt.Reporter.Report(c.listener.Name, c.nc.RemoteAddr(), c.reason.String())
	}
}

// evict closes an unauthenticated connection in favor of a new one.
func (c *Conn) evict() {
	if suppressed, ok := c.listener.allowLog(evictionLog); ok {
		c.srv.opt.Log.Warn("connection limit reached; closing an unauthenticated connection",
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
	blockedLog   = "blocked"
)

// allowLog reports whether to log a line of the given kind now and, if so, how many were suppressed since the last one.
func (l *listener) allowLog(kind string) (suppressed int, ok bool) {
	return l.logLimiter.Allow(kind, time.Now())
}
