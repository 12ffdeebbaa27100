package rpc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// patience is how long a caller waits for a connection to a node that couldn't be reached before.
const patience = 500 * time.Millisecond

// strangerIdle is for how many intervals, each a signInterval, a connection stays open unused if no
// known node is at its end.
const strangerIdle = 60

// way is how calls get to the node at an address: by which of two connections.
type way struct {
	address string
	bulk    bool // the one for records
}

// link is one way to a node: a connection for calls, made when it is needed and shared by all callers. The first attempt is made at once. After one that failed there is a pause,
// in which callers are told so at once.
type link struct {
	plane *Plane
	way   way

	retired atomic.Bool // the node has another address now

	mu      sync.Mutex
	conn    *outgoing     // nil: none
	attempt *attempt      // to connect, in hand; nil: none
	failed  error         // of the last attempt; nil when that succeeded
	pause   time.Duration // after the last attempt
	until   time.Time     // when the pause ends
}

// attempt is one to connect. conn and err are there when done is closed.
type attempt struct {
	done chan struct{}
	conn *outgoing
	err  error
}

// linkTo returns the link to a node at the address where it is now.
func (p *Plane) linkTo(id metadata.BrokerID, w way) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.nodes[id]
	p.nodes[id] = w.address
	if old != w.address && !p.namedLocked(old) {
		for _, left := range [...]way{{old, false}, {old, true}} {
			if l := p.links[left]; l != nil {
				l.retired.Store(true)
				delete(p.links, left)
			}
		}
	}
	return p.linkLocked(w)
}

// linkAt returns the link to whoever is at an address.
func (p *Plane) linkAt(w way) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.linkLocked(w)
}

// linkLocked finds or makes a link. Those that lead nowhere and to no known node go when another is
// made: a node may be asked at many addresses before it finds its cluster.
func (p *Plane) linkLocked(w way) *link {
	if l := p.links[w]; l != nil {
		return l
	}
	for old, l := range p.links {
		if !p.namedLocked(old.address) && l.idle() {
			delete(p.links, old)
		}
	}
	l := &link{plane: p, way: w}
	p.links[w] = l
	return l
}

// namedLocked reports whether a node was last called at an address.
func (p *Plane) namedLocked(addr string) bool {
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
	return l.conn == nil && l.attempt == nil && time.Now().After(l.until)
}

// spare reports whether a connection that had nothing to do for so many intervals isn't needed any
// more. Those to the cluster's nodes stay open.
func (l *link) spare(idle int) bool {
	if l.retired.Load() {
		return true
	}
	if idle%strangerIdle != 0 {
		return false
	}
	l.plane.mu.Lock()
	defer l.plane.mu.Unlock()
	// linkLocked may have forgotten the link just before it was used.
	return !l.plane.namedLocked(l.way.address) || l.plane.links[l.way] != l
}

// get returns the connection, and makes one if there is none.
func (l *link) get(ctx context.Context) (*outgoing, error) {
	conn, a, failed := l.begin()
	switch {
	case conn != nil:
		return conn, nil
	case a == nil:
		return nil, unreachable{failed}
	case failed != nil:
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, patience)
		defer cancel()
	default:
		failed = errors.New("connecting takes too long")
	}
	select {
	case <-a.done:
	case <-l.plane.base.Done():
		return nil, unreachable{errStopped}
	case <-ctx.Done():
		return nil, unreachable{failed}
	}
	if a.err != nil {
		return nil, unreachable{a.err}
	}
	return a.conn, nil
}

// begin returns the connection, or the attempt to make one, which it begins if it is time. failed
// is why the last one failed, if it did.
func (l *link) begin() (conn *outgoing, a *attempt, failed error) {
	l.mu.Lock()
	conn, a, failed = l.conn, l.attempt, l.failed
	begins := conn == nil && a == nil && !time.Now().Before(l.until)
	if begins {
		a = &attempt{done: make(chan struct{})}
		l.attempt = a
	}
	l.mu.Unlock()
	if begins {
		l.plane.spawn(func() { l.run(a) }) // false when the plane ended, which get sees
	}
	return conn, a, failed
}

var errStopped = errors.New("this node stops")

// unreachable is ErrUnreachable with the reason.
type unreachable struct{ why error }

func (u unreachable) Error() string { return fmt.Sprintf("the node can't be reached: %v", u.why) }
func (u unreachable) Unwrap() error { return ErrUnreachable }

// run connects, and serves the connection until it ends.
func (l *link) run(a *attempt) {
	a.conn, a.err = l.open()
	l.mu.Lock()
	l.conn, l.attempt, l.failed = a.conn, nil, a.err
	if a.err != nil {
		l.pause = min(max(2*l.pause, firstPause), lastPause)
		l.until = time.Now().Add(l.pause)
	} else {
		l.pause = 0
	}
	l.mu.Unlock()
	close(a.done)
	if a.err != nil {
		return
	}
	err := a.conn.run()
	l.plane.log.Debug("connection to a node ended", "address", l.way.address, "error", err)
	if !errors.Is(err, errSpare) {
		l.plane.lostAt(l.way.address)
	}
}

// forget is told that a connection has ended.
func (l *link) forget(o *outgoing) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn == o {
		l.conn = nil
	}
}

// callLink asks the node at the end of a link.
func (p *Plane) callLink(ctx context.Context, l *link, to metadata.BrokerID,
	request protocol.Message,
) (Answer, error) {
	tracker, _ := ctx.Value(progressKey{}).(*progress)
	if tracker == nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, p.limits.CallTimeout)
		defer cancel()
	}
	p.stats.Calls.Inc()
	p.stats.InFlight.Add(1)
	defer p.stats.InFlight.Add(-1)
	conn, err := l.get(ctx)
	var answer Answer
	if err == nil {
		if tracker != nil {
			tracker.conn.Store(conn)
		}
		answer, err = conn.ask(ctx, to, request)
	}
	switch {
	case errors.Is(err, ErrUnreachable):
		p.stats.Unreachable.Inc()
	case errors.Is(err, errNoAnswer):
		p.stats.Unanswered.Inc()
	}
	return answer, err
}
