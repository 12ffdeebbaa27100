package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/metrics"
)

// accept accepts connections on one listener until ctx ends.
func (s *Server) accept(ctx context.Context, l *listener) error {
	var backoff time.Duration
	for {
		nc, err := l.net.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				_ = nc.Close()
			}
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("listener %s: %w", l.Name, err)
		case err != nil: // out of descriptors or memory, which may be temporary
			backoff = acceptBackoff.Next(backoff)
			s.opt.Log.Error("failed to accept connection", "listener", l.Name, "error", err, "backoff", backoff)
			select {
			case <-time.After(backoff):
			case <-ctx.Done():
			}
			continue
		}
		backoff = 0
		l.stats.Accepted.Inc()
		c, err := s.admit(ctx, l, nc)
		if err != nil {
			_ = nc.Close()
			continue
		}
		go c.serve()
	}
}

// admit applies the connection limits and registers the connection. As in Kafka, it waits at max.connections and
// max.connection.creation.rate, and fails at the limits of the client's address. It also fails if ctx ends.
func (s *Server) admit(ctx context.Context, l *listener, nc net.Conn) (*Conn, error) {
	if err := s.limiter.CheckAddress(l.Name, nc.RemoteAddr()); err != nil {
		l.stats.CountClose(metrics.RejectedIP)
		return nil, err
	}
	if err := s.limitRate(ctx, l, nc); err != nil {
		return nil, err
	}
	s.setBuffers(nc)
	c := newConn(s, l, nc)
	var err error
	c.slot, err = s.limiter.Admit(ctx, admission.Candidate{
		Listener: l.Name, Peer: nc.RemoteAddr(), Authenticated: !c.unauthenticated.Load(), Evict: c.evict,
		OnBlocked: func() { s.reportBlocked(l) },
	})
	if errors.Is(err, admission.ErrAddressLimit) {
		l.stats.CountClose(metrics.RejectedIP)
	}
	if err != nil {
		c.cancel()
		return nil, err
	}
	return c, s.add(c)
}

func (s *Server) reportBlocked(l *listener) {
	l.stats.Blocked.Inc()
	if suppressed, ok := l.allowLog(blockedLog); ok {
		s.opt.Log.Warn("max.connections reached; not accepting connections until one closes", "listener", l.Name,
			"suppressed", suppressed)
	}
}

var errConnectionRate = errors.New("connection_creation_rate exceeded")

// limitRate applies the connection rate limits (KIP-612). It fails if the client's address has exceeded its quota or
// ctx ends.
func (s *Server) limitRate(ctx context.Context, l *listener, nc net.Conn) error {
	if s.opt.ChargeConnection == nil {
		return nil
	}
	delay, ok := s.opt.ChargeConnection(l.Name, admission.AddressOf(nc.RemoteAddr()))
	if !ok {
		l.stats.CountClose(metrics.RejectedRate)
		s.opt.Reporter.Report(l.Name, nc.RemoteAddr(), metrics.RejectedRate.String())
		return errConnectionRate
	}
	if delay == 0 {
		return nil
	}
	select {
	case <-time.After(delay):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// SetConnectionLimits replaces Limits.Connections. As in Kafka, a lower limit for the whole broker closes the least
// recently used connections, and the other limits apply only to new ones.
func (s *Server) SetConnectionLimits(limits admission.Limits) {
	limits.UnauthenticatedBytes = unauthenticatedMemory
	s.limiter.SetLimits(limits)
	s.tenants.setMaxConnections(limits)
}

// closeExcess closes the least recently used connections while there are more than max.connections (KIP-402).
func (s *Server) closeExcess() {
	n, protected := s.limiter.Excess()
	if n == 0 {
		return
	}
	lastUsed := make(map[*Conn]int64)
	s.forEachConn(func(c *Conn) {
		if c.listener.Name == protected {
			return
		}
		lastUsed[c] = c.active.Load()
		if c.unauthenticated.Load() {
			lastUsed[c] = 0
		}
	})
	byUse := func(a, b *Conn) int { return cmp.Or(cmp.Compare(lastUsed[a], lastUsed[b]), cmp.Compare(a.id, b.id)) }
	for _, c := range slices.SortedFunc(maps.Keys(lastUsed), byUse) {
		if n > 0 && c.slot.Release() {
			n--
			s.opt.Reporter.Report(c.listener.Name, c.nc.RemoteAddr(), metrics.ClosedExcess.String())
			go c.close(metrics.ClosedExcess, nil) // may wait for a sendfile; see CloseBlocked
		}
	}
}

// setBuffers sets the socket buffer sizes, if configured. Package net enables TCP_NODELAY and keep-alive by default.
func (s *Server) setBuffers(nc net.Conn) {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return
	}
	if s.opt.SendBuffer > 0 {
		_ = tcp.SetWriteBuffer(s.opt.SendBuffer) // a closed peer is detected by the first read
	}
	if s.opt.ReceiveBuffer > 0 {
		_ = tcp.SetReadBuffer(s.opt.ReceiveBuffer)
	}
}

// acceptBackoff is the delay after a failed Accept.
var acceptBackoff = timing.Backoff{Min: 5 * time.Millisecond, Max: time.Second}

// BlockedFor returns how long a connection limit has kept a listener from accepting, or 0.
func (s *Server) BlockedFor() time.Duration { return s.limiter.BlockedFor() }
