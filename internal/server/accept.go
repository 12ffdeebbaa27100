package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/timing"
)

// accept accepts connections on one listener until ctx ends. As in Kafka, it blocks at max.connections until a
// connection closes, and closes new connections that exceed max.connections.per.ip.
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
		if !s.limitRate(ctx, l, nc) || !s.admit(ctx, l, nc) {
			_ = nc.Close()
			continue
		}
		s.setBuffers(nc)
		ip := addrOf(nc)
		c, err := s.add(l, nc)
		if err != nil {
			_ = nc.Close()
			s.releaseSlot(l, ip)
			continue
		}
		go func() {
			c.serve()
			s.releaseSlot(l, ip)
		}()
	}
}

// limitRate applies the connection rate limits (KIP-612). It returns false if the client's address has exceeded its
// quota or ctx ends.
func (s *Server) limitRate(ctx context.Context, l *listener, nc net.Conn) bool {
	if s.opt.ChargeConnection == nil {
		return true
	}
	delay, ok := s.opt.ChargeConnection(addrOf(nc))
	if !ok {
		l.stats.CountClose(metrics.RejectedRate)
		s.opt.Log.Debug("connection rejected: connection_creation_rate exceeded", "listener", l.Name,
			"address", nc.RemoteAddr())
	}
	if delay == 0 {
		return ok
	}
	select {
	case <-time.After(delay):
		return true
	case <-ctx.Done():
		return false
	}
}

// releaseSlot releases the slot that admit reserved.
func (s *Server) releaseSlot(l *listener, ip netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.open--
	if s.perIP[ip]--; s.perIP[ip] <= 0 {
		delete(s.perIP, ip)
	}
	s.signalLocked()
}

// admit reserves a slot for a connection, taking that of the oldest unauthenticated connection or else waiting if the
// broker or listener is at its limit. It returns false if the per-IP limit is reached or ctx ends.
func (s *Server) admit(ctx context.Context, l *listener, nc net.Conn) bool {
	ip := addrOf(nc)
	blocked := false
	for {
		s.mu.Lock()
		if s.perIP[ip] >= s.maxPerIP(ip) {
			s.mu.Unlock()
			l.stats.CountClose(metrics.RejectedIP)
			s.opt.Log.Debug("connection rejected: max.connections.per.ip reached", "listener", l.Name,
				"address", ip)
			return false
		}
		if evicted, ok := s.findSlotLocked(l); ok {
			l.open++
			s.perIP[ip]++
			s.mu.Unlock()
			if evicted != nil {
				evicted.evict()
			}
			return true
		}
		changed := s.changed
		s.mu.Unlock()
		if !blocked {
			blocked = true
			l.stats.Blocked.Inc()
			s.opt.Log.Warn("max.connections reached; not accepting connections until one closes", "listener",
				l.Name)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// findSlotLocked reports whether l can take another connection. If evicted is set, the caller must evict it.
func (s *Server) findSlotLocked(l *listener) (evicted *Conn, ok bool) {
	total := 0
	for _, other := range s.listeners {
		total += other.open
	}
	switch {
	case l.MaxConnections > 0 && l.open >= l.MaxConnections:
		evicted = s.takeOldestLocked(l)
	case s.limits.MaxConnections > 0 && total >= s.limits.MaxConnections:
		evicted = s.takeOldestLocked(s.listeners...)
	default:
		return nil, true
	}
	return evicted, evicted != nil
}

const unlimited = int(^uint(0) >> 1)

// SetConnectionLimits sets max.connections and max.connections.per.ip; 0 means no limit. Lower limits apply only to
// new connections.
func (s *Server) SetConnectionLimits(total, perIP int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limits.MaxConnections, s.limits.MaxConnectionsPerIP = total, perIP
	s.signalLocked()
}

func (s *Server) maxPerIP(ip netip.Addr) int {
	if n, ok := s.limits.PerIP[ip]; ok {
		return n
	}
	if s.limits.MaxConnectionsPerIP > 0 {
		return s.limits.MaxConnectionsPerIP
	}
	return unlimited
}

// addrOf returns the peer's IP address, or the zero Addr if it has none.
func addrOf(nc net.Conn) netip.Addr {
	ap, err := netip.ParseAddrPort(nc.RemoteAddr().String())
	if err != nil {
		return netip.Addr{}
	}
	return ap.Addr().Unmap()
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
