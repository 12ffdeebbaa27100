// Package admission decides which connections a node keeps open. The client, cluster, Serf and admin listeners all use
// it, each with its own Limiter, so that a flood on one port takes nothing from another.
//
// The main type is Limiter. Invariants:
//
//   - Connections that have not authenticated are limited in number and in bytes.
//   - They never make a new connection wait: at a limit, one of them is evicted.
//   - The evicted connection belongs to the address that uses the most, so a flood displaces only itself.
//   - An authenticated connection is never evicted.
package admission

import (
	"container/list"
	"context"
	"errors"
	"net"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// None is the value of a limit that admits no connection. 0 means no limit.
const None = -1

// Limits bounds the connections of a Limiter. A zero field means no limit.
type Limits struct {
	// Connections limits all listeners together (max.connections). ProtectedListener is exempt; see Limiter.Excess.
	Connections       int
	ProtectedListener string
	// Descriptors is like Connections, without the exemption.
	Descriptors int
	PerListener map[string]int     // listener.name.NAME.max.connections
	PerAddress  int                // max.connections.per.ip
	Overrides   map[netip.Addr]int // max.connections.per.ip.overrides, in which 0 also means no limit

	Authenticated   int // connections for which Slot.Authenticate has succeeded
	Unauthenticated int // all other connections
	// UnauthenticatedBytes limits what unauthenticated connections have charged in total, unless there is only one.
	// ConnectionBytes limits each of them.
	UnauthenticatedBytes, ConnectionBytes int64
}

// exceeds reports whether n connections or bytes are more than a limit allows.
func exceeds[T int | int64](n, limit T) bool { return limit != 0 && n > limit }

// The errors of Limiter.Admit and Slot.Authenticate.
var (
	ErrAddressLimit       = errors.New("the address has reached its connection limit")
	ErrAuthenticatedLimit = errors.New("too many authenticated connections")
	ErrEvicted            = errors.New("the connection was evicted")
)

// Limiter admits the connections of one or more listeners. It is safe for concurrent use.
type Limiter struct {
	reporter *Reporter

	mu         sync.Mutex
	limits     Limits
	open       int
	byListener map[string]int
	byAddress  map[netip.Addr]int
	pending    list.List // of the unauthenticated *Slot, oldest first
	usage      map[netip.Prefix]*usage
	bytes      int64 // charged by pending
	// blocked is the number of Admit calls that wait, and blockedSince when it last rose from 0.
	blocked      int
	blockedSince time.Time
	evictions    int           // since Admit last yielded
	changed      chan struct{} // closed when a waiting Admit may succeed; nil if none waits
}

// NewLimiter returns a Limiter that reports its rejections and evictions to reporter, which may be nil.
func NewLimiter(limits Limits, reporter *Reporter) *Limiter {
	return &Limiter{
		reporter: reporter, limits: limits,
		byListener: make(map[string]int), byAddress: make(map[netip.Addr]int), usage: make(map[netip.Prefix]*usage),
	}
}

// SetLimits replaces the limits. It closes no connection. The maps must not be modified afterwards.
func (l *Limiter) SetLimits(limits Limits) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.limits = limits
	l.signalLocked()
}

// Candidate is a connection that a listener has accepted.
type Candidate struct {
	Listener      string
	Peer          net.Addr
	Authenticated bool // the listener has no authentication
	// Evict closes the connection. It is called at most once, without locks held, and possibly before Admit returns.
	Evict func()
	// OnBlocked, if not nil, is called once before Admit starts to wait.
	OnBlocked func()
}

// Slot is an admitted connection. The methods of a nil Slot do nothing.
type Slot struct {
	limiter       *Limiter
	listener      string
	peer          net.Addr
	address       netip.Addr
	evict         func()
	authenticated atomic.Bool

	// Guarded by Limiter.mu.
	released      bool
	element       *list.Element // in Limiter.pending, or nil
	network, host *usage        // nil unless element is set
	bytes         int64
}

// Admit returns the slot of a new connection, which the caller must release. At a limit it evicts an unauthenticated
// connection. If there is none, it waits for a connection to close, as Kafka does; with only the limits on
// authenticated and unauthenticated connections, it never waits. It fails with ErrAddressLimit or the error of ctx.
func (l *Limiter) Admit(ctx context.Context, c Candidate) (*Slot, error) {
	s := &Slot{limiter: l, listener: c.Listener, peer: c.Peer, address: AddressOf(c.Peer), evict: c.Evict}
	s.authenticated.Store(c.Authenticated)
	for blocked := false; ; blocked = true {
		victim, changed, err := l.tryAdmit(s)
		switch {
		case err != nil:
			l.reporter.Report(s.listener, s.peer, ReasonAddressLimit)
			return nil, err
		case victim != nil:
			victim.close(ReasonEvicted)
			l.yieldAfterEviction()
			return s, nil
		case changed == nil:
			return s, nil
		case !blocked:
			l.addBlocked(1)
			defer l.addBlocked(-1)
			if c.OnBlocked != nil {
				c.OnBlocked()
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (l *Limiter) addBlocked(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.blocked == 0 {
		l.blockedSince = time.Now()
	}
	l.blocked += n
}

// BlockedFor returns how long new connections have been waiting for others to close, or 0 if none waits.
func (l *Limiter) BlockedFor() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.blocked == 0 {
		return 0
	}
	return time.Since(l.blockedSince)
}

// yieldAfterEviction lets new connections run before they are the oldest, because Accept never blocks during a flood. It
// does not yield each time: a busy broker would then accept too slowly, and health checks would wait behind the flood.
func (l *Limiter) yieldAfterEviction() {
	l.mu.Lock()
	l.evictions++
	due := l.evictions > l.pending.Len()/4
	if due {
		l.evictions = 0
	}
	l.mu.Unlock()
	if due {
		runtime.Gosched()
	}
}

// tryAdmit adds s, possibly in place of a victim that the caller must close. If there is no room, it returns a channel
// to wait for instead.
func (l *Limiter) tryAdmit(s *Slot) (victim *Slot, changed <-chan struct{}, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.allowsAddressLocked(s.address) {
		return nil, nil, ErrAddressLimit
	}
	l.addLocked(s) // first, so that it counts toward the usage of its address
	listenerFull := exceeds(l.byListener[s.listener], l.limits.PerListener[s.listener])
	full := exceeds(l.open, l.limits.Descriptors) ||
		s.listener != l.limits.ProtectedListener && exceeds(l.open, l.limits.Connections) ||
		s.element != nil && exceeds(l.pending.Len(), l.limits.Unauthenticated)
	if !listenerFull && !full {
		return nil, nil, nil
	}
	victim = l.findOldestOfBusiestLocked(func(other *Slot) bool {
		return other != s && (!listenerFull || other.listener == s.listener)
	})
	if victim != nil {
		l.releaseLocked(victim)
		return victim, nil, nil
	}
	l.removeLocked(s)
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return nil, l.changed, nil
}

// CheckAddress returns ErrAddressLimit, and reports the rejection, if Admit would. It lets a caller reject a connection
// before charging it to a rate limit that other addresses share.
func (l *Limiter) CheckAddress(listener string, peer net.Addr) error {
	address := AddressOf(peer)
	l.mu.Lock()
	allowed := l.allowsAddressLocked(address)
	l.mu.Unlock()
	if allowed {
		return nil
	}
	l.reporter.Report(listener, peer, ReasonAddressLimit)
	return ErrAddressLimit
}

func (l *Limiter) allowsAddressLocked(address netip.Addr) bool {
	limit, overridden := l.limits.Overrides[address]
	if !overridden {
		limit = l.limits.PerAddress
	}
	return !exceeds(l.byAddress[address]+1, limit)
}

// Excess returns by how many connections Limits.Connections is exceeded, because it was lowered or through the
// protected listener, and that listener's name. The caller should close as many on the other listeners (KIP-402).
// Connections of the protected listener count only once they have authenticated.
func (l *Limiter) Excess() (n int, protected string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	protected = l.limits.ProtectedListener
	if !exceeds(l.open, l.limits.Connections) {
		return 0, protected
	}
	n = l.open - max(l.limits.Connections, 0)
	for e := l.pending.Front(); e != nil; e = e.Next() {
		if e.Value.(*Slot).listener == protected {
			n--
		}
	}
	return max(n, 0), protected
}

// Authenticate exempts the connection from eviction and from the limits on bytes. Further calls return nil. It fails
// with ErrEvicted if the slot was evicted or released. After ErrAuthenticatedLimit the slot stays unauthenticated.
func (s *Slot) Authenticate() error {
	if s == nil || s.authenticated.Load() {
		return nil
	}
	l := s.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case s.released:
		return ErrEvicted
	case s.element != nil && exceeds(l.open-l.pending.Len()+1, l.limits.Authenticated):
		return ErrAuthenticatedLimit
	}
	l.unlistLocked(s)
	s.authenticated.Store(true)
	return nil
}

// Charge records that an unauthenticated connection holds n more bytes, until it authenticates or calls Refund. Above a
// limit, it evicts the largest connections of the address that holds the most, which may include this one. It never
// waits.
func (s *Slot) Charge(n int) {
	if s == nil || n == 0 || s.authenticated.Load() {
		return
	}
	for _, victim := range s.limiter.charge(s, int64(n)) {
		victim.close(ReasonBytes)
	}
}

func (l *Limiter) charge(s *Slot, n int64) (victims []*Slot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.element == nil {
		return nil
	}
	l.addBytesLocked(s, n)
	if exceeds(s.bytes, l.limits.ConnectionBytes) {
		l.releaseLocked(s)
		return []*Slot{s}
	}
	for exceeds(l.bytes, l.limits.UnauthenticatedBytes) {
		victim := l.findLargestOfHeaviestLocked()
		if victim.bytes == l.bytes {
			break
		}
		l.releaseLocked(victim)
		victims = append(victims, victim)
	}
	return victims
}

// Refund cancels all charges of the connection.
func (s *Slot) Refund() {
	if s == nil {
		return
	}
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	if s.element != nil {
		s.limiter.addBytesLocked(s, -s.bytes)
	}
}

// Release frees the slot. It reports whether the slot was still held, which it is not after an eviction.
func (s *Slot) Release() (held bool) {
	if s == nil {
		return false
	}
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	if s.released {
		return false
	}
	s.limiter.releaseLocked(s)
	return true
}

// Report is Reporter.Report for the slot's connection.
func (s *Slot) Report(reason string) {
	if s != nil {
		s.limiter.reporter.Report(s.listener, s.peer, reason)
	}
}

// close closes the connection of an evicted slot.
func (s *Slot) close(reason string) {
	s.Report(reason)
	s.evict()
}

func (l *Limiter) addLocked(s *Slot) {
	l.open++
	l.byListener[s.listener]++
	l.byAddress[s.address]++
	if !s.authenticated.Load() {
		l.listLocked(s)
	}
}

func (l *Limiter) removeLocked(s *Slot) {
	l.unlistLocked(s)
	l.open--
	l.byListener[s.listener]--
	l.byAddress[s.address]--
	if l.byAddress[s.address] == 0 {
		delete(l.byAddress, s.address)
	}
}

func (l *Limiter) releaseLocked(s *Slot) {
	l.removeLocked(s)
	s.released = true
	l.signalLocked()
}

func (l *Limiter) signalLocked() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}
