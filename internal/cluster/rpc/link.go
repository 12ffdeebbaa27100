package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// reconnectWait is how long a caller waits for a connection to a node whose last dial failed.
const reconnectWait = 500 * time.Millisecond

// unknownPeerIdleIntervals is the number of keepalive intervals after which an idle connection to an unknown node is
// closed.
const unknownPeerIdleIntervals = 60

// route identifies one of the RPC connections to an address.
type route struct {
	address string
	kind    routeKind
	fetcher int32 // the index of the fetcher that owns a connection of the kind forFetches; otherwise 0
}

// routeKind separates the responses that carry records, so that heartbeats do not wait behind them on a slow link.
type routeKind int

const (
	forCalls routeKind = iota
	forFetches
	forExtents // ReadExtents
)

// link manages the connection for one route, which is dialed on demand and shared by all callers. A failed dial
// starts a backoff during which calls fail immediately.
type link struct {
	transport *Transport
	route     route

	retired atomic.Bool // the node has moved to another address

	mu           sync.Mutex
	conn         *outgoing     // nil if not connected
	attempt      *attempt      // dial in progress, or nil
	lastErr      error         // error of the last attempt, or nil
	backoff      time.Duration // backoff after the last attempt
	backoffUntil time.Time
}

// attempt is one dial. conn and err are set before done is closed.
type attempt struct {
	done chan struct{}
	conn *outgoing
	err  error
}

// linkTo returns the link to a node at its current address, and retires the links to its previous one.
func (p *Transport) linkTo(id metadata.BrokerID, w route) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.nodes[id]
	p.nodes[id] = w.address
	if old != w.address && !p.isKnownAddressLocked(old) {
		for stale, l := range p.links {
			if stale.address == old {
				l.retired.Store(true)
				delete(p.links, stale)
			}
		}
	}
	return p.linkLocked(w)
}

// linkAt returns the link to an address, regardless of which node is there.
func (p *Transport) linkAt(w route) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.linkLocked(w)
}

// linkLocked finds or creates a link. Creating one prunes the idle links to unknown nodes, because a node may try
// many addresses before it finds its cluster.
func (p *Transport) linkLocked(w route) *link {
	if l := p.links[w]; l != nil {
		return l
	}
	for old, l := range p.links {
		if !p.isKnownAddressLocked(old.address) && l.idle() {
			delete(p.links, old)
		}
	}
	l := &link{transport: p, route: w}
	p.links[w] = l
	return l
}

// isKnownAddressLocked reports whether addr is the last used address of some node.
func (p *Transport) isKnownAddressLocked(addr string) bool {
	for _, at := range p.nodes {
		if at == addr {
			return true
		}
	}
	return false
}

func (l *link) idle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conn == nil && l.attempt == nil && time.Now().After(l.backoffUntil)
}

// isUnneeded reports whether a connection that has been idle for the given number of intervals should be closed.
// Connections to known nodes stay open, except those of a repair and of additional fetchers, whose number may have been lowered.
func (l *link) isUnneeded(idle int) bool {
	if l.retired.Load() {
		return true
	}
	if idle%unknownPeerIdleIntervals != 0 {
		return false
	}
	if l.route.kind == forExtents || l.route.fetcher > 0 {
		return true
	}
	l.transport.mu.Lock()
	defer l.transport.mu.Unlock()
	// linkLocked may have pruned the link just before it was used.
	return !l.transport.isKnownAddressLocked(l.route.address) || l.transport.links[l.route] != l
}

// get returns the connection, dialing if necessary.
func (l *link) get(ctx context.Context) (*outgoing, error) {
	conn, a, lastErr := l.connOrAttempt()
	switch {
	case conn != nil:
		return conn, nil
	case a == nil:
		return nil, unreachable{lastErr}
	case lastErr != nil:
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, reconnectWait)
		defer cancel()
	default:
		lastErr = errors.New("connect timed out")
	}
	select {
	case <-a.done:
	case <-l.transport.base.Done():
		return nil, unreachable{errStopped}
	case <-ctx.Done():
		return nil, unreachable{lastErr}
	}
	if a.err != nil {
		return nil, unreachable{a.err}
	}
	return a.conn, nil
}

// connOrAttempt returns the connection or the dial in progress, starting one if the backoff has expired. lastErr is
// the error of the previous attempt.
func (l *link) connOrAttempt() (conn *outgoing, a *attempt, lastErr error) {
	l.mu.Lock()
	conn, a, lastErr = l.conn, l.attempt, l.lastErr
	start := conn == nil && a == nil && !time.Now().Before(l.backoffUntil)
	if start {
		a = &attempt{done: make(chan struct{})}
		l.attempt = a
	}
	l.mu.Unlock()
	if start {
		l.transport.spawn(func() { l.run(a) }) // fails if the transport is closed, which get detects
	}
	return conn, a, lastErr
}

var errStopped = errors.New("node is shutting down")

// unreachable wraps ErrUnreachable with a cause.
type unreachable struct{ cause error }

func (u unreachable) Error() string { return "node is unreachable: " + describeNetError(u.cause) }
func (u unreachable) Unwrap() error { return ErrUnreachable }

// describeNetError returns the text of err without the jargon of package net, because commands such as `jocko cluster health`
// show the text to operators. For example, "dial tcp 10.0.0.3:9093: i/o timeout" becomes "10.0.0.3:9093: timed out".
func describeNetError(err error) string {
	failed, ok := errors.AsType[*net.OpError](err)
	if !ok || failed.Addr == nil {
		return fmt.Sprint(err)
	}
	reason := failed.Err.Error()
	if failed.Timeout() {
		reason = "timed out"
	} else if errno, ok := errors.AsType[syscall.Errno](failed); ok {
		reason = errno.Error()
	}
	return strings.Replace(err.Error(), failed.Error(), failed.Addr.String()+": "+reason, 1)
}

// IsSecretMismatch reports whether a call failed because the two nodes do not share a cluster secret.
func IsSecretMismatch(err error) bool {
	u, _ := errors.AsType[unreachable](err)
	r, ok := errors.AsType[rejection](u.cause)
	return ok && r.reason == metrics.RejectedSecret
}

// run connects, and serves the connection until it ends.
func (l *link) run(a *attempt) {
	a.conn, a.err = l.open()
	l.mu.Lock()
	l.conn, l.attempt, l.lastErr = a.conn, nil, a.err
	if a.err != nil {
		l.backoff = timing.Backoff{Min: initialBackoff, Max: maxBackoff}.Next(l.backoff)
		l.backoffUntil = time.Now().Add(l.backoff)
	} else {
		l.backoff = 0
	}
	l.mu.Unlock()
	close(a.done)
	if a.err != nil {
		return
	}
	err := a.conn.run()
	l.transport.log.Debug("inter-node connection closed", "address", l.route.address, "error", err)
	if !errors.Is(err, errIdle) {
		l.transport.notifyLostAt(l.route.address)
	}
}

// clearConn removes a closed connection from the link.
func (l *link) clearConn(o *outgoing) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn == o {
		l.conn = nil
	}
}

// callLink sends a request over a link.
func (p *Transport) callLink(ctx context.Context, l *link, to metadata.BrokerID,
	request protocol.Message,
) (Response, error) {
	limited, cancel := context.WithTimeout(ctx, p.limits.CallTimeout)
	defer cancel()
	p.beginCall()
	conn, err := l.get(limited)
	if err == nil && l.route.kind == forExtents {
		limited, cancel = conn.withStallTimeout(ctx)
		defer cancel()
	}
	var response Response
	if err == nil {
		response, err = conn.roundTrip(limited, to, request)
	}
	p.endCall(err)
	return response, err
}

// beginCall counts a call in the metrics.
func (p *Transport) beginCall() {
	p.stats.Calls.Inc()
	p.stats.InFlight.Add(1)
}

// endCall counts a call's result in the metrics.
func (p *Transport) endCall(err error) {
	p.stats.InFlight.Add(-1)
	switch {
	case errors.Is(err, ErrUnreachable):
		p.stats.Unreachable.Inc()
	case errors.Is(err, ErrNoResponse):
		p.stats.NoResponse.Inc()
	}
}
