// Package quota implements Kafka's client quotas: which quota applies to a client, and for how long a client that
// exceeds it is throttled.
//
// The main type is Manager. Each group of clients that shares a quota has a token bucket, which may go into debt. The
// throttle time is the time until the debt is repaid, so the rate holds on average for requests of any size.
package quota

import (
	"cmp"
	"hash/maphash"
	"iter"
	"maps"
	"math"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// maxThrottle caps one throttle time, because a paused connection does not notice that its client has gone. The debt
// remains.
const maxThrottle = 10 * time.Minute

// Manager holds a broker's quotas and their usage. It is safe for concurrent use.
type Manager struct {
	burst, mutationBurst time.Duration

	limits atomic.Pointer[[numKinds]map[scope]float64] // per second, in the unit of Charge; nil without quotas
	accept atomic.Pointer[connectionRates]             // nil before SetConnectionRates

	seed    maphash.Seed
	mu      sync.Mutex
	buckets map[bucketKey]*Bucket
	sweepAt int // number of buckets at which full ones are dropped
}

// A scope is an entity in comparable form. The user of a Connection quota is the IP address.
type scope struct{ user, client name }

// A name is one component of an entity. The zero value means that the entity does not have the component.
type name struct {
	present bool
	value   string // "" for the default
}

// bucketKey identifies the clients that share a bucket. It holds a hash, because a client ID can be 32 KiB long.
type bucketKey struct {
	kind    Kind
	clients uint64
}

// NewManager returns a Manager without quotas. An idle client accumulates up to burst of its quota, or mutationBurst
// for Mutation.
func NewManager(burst, mutationBurst time.Duration) *Manager {
	return &Manager{
		burst: burst, mutationBurst: mutationBurst, seed: maphash.MakeSeed(), buckets: make(map[bucketKey]*Bucket),
	}
}

// Load replaces all quotas. Clients whose limit is unchanged keep their usage.
func (m *Manager) Load(records iter.Seq[*protocol.ClientQuotaRecord]) {
	var limits *[numKinds]map[scope]float64
	for r := range records {
		kind := Kind(slices.Index(Keys[:], r.Key))
		if kind < 0 {
			continue
		}
		if limits == nil {
			limits = new([numKinds]map[scope]float64)
		}
		if limits[kind] == nil {
			limits[kind] = make(map[scope]float64)
		}
		limit := r.Value
		if kind == Request {
			limit *= float64(time.Second) / 100
		}
		limits[kind][scopeOf(r.Entity)] = limit
	}
	m.limits.Store(limits)
}

func scopeOf(e Entity) (s scope) {
	for _, c := range e {
		n := name{present: true}
		if c.EntityName != nil {
			n.value = *c.EntityName
		}
		if c.EntityType == ClientIDType {
			s.client = n
		} else {
			s.user = n
		}
	}
	return s
}

// Active reports whether any quota is set.
func (m *Manager) Active() bool { return m.limits.Load() != nil }

// Find returns the bucket of a client, or nil if it has no quota of that kind. user is the name of its principal.
//
// The most specific quota applies (KIP-55): first those of the user, then those of the default user, then those
// without a user. Within each, the client ID comes first, then the default client ID, then none. A default gives each
// matching user or client ID a bucket of its own.
func (m *Manager) Find(kind Kind, user, clientID string) *Bucket {
	limits := m.limits.Load()
	if limits == nil || limits[kind] == nil {
		return nil
	}
	for _, u := range [...]name{{true, user}, {true, ""}, {}} {
		for _, c := range [...]name{{true, clientID}, {true, ""}, {}} {
			if limit, ok := limits[kind][scope{u, c}]; ok {
				var clients scope
				if u.present {
					clients.user = name{true, user}
				}
				if c.present {
					clients.client = name{true, clientID}
				}
				return m.getBucket(bucketKey{kind, maphash.Comparable(m.seed, clients)}, limit)
			}
		}
	}
	return nil
}

// getBucket returns the bucket for key. It creates one if there is none or the limit has changed.
func (m *Manager) getBucket(key bucketKey, limit float64) *Bucket {
	m.mu.Lock()
	defer m.mu.Unlock()
	if b := m.buckets[key]; b != nil && b.limit == limit {
		return b
	}
	if len(m.buckets) >= m.sweepAt {
		// A full bucket is the same as a new one.
		maps.DeleteFunc(m.buckets, func(_ bucketKey, b *Bucket) bool { return b.rate.Credit() >= b.burst })
		m.sweepAt = max(2*len(m.buckets), 1024)
	}
	burst := m.burst
	if key.kind == Mutation {
		burst = m.mutationBurst
	}
	m.buckets[key] = newBucket(limit, burst)
	return m.buckets[key]
}

// connectionRates holds the buckets of max.connection.creation.rate. It is immutable.
type connectionRates struct {
	broker    *Bucket
	listeners map[string]*Bucket
	protected string
}

// SetConnectionRates sets max.connection.creation.rate for the broker and for each listener, in connections per second
// (KIP-612). math.MaxInt32 means no limit, and 0 acts as 1. The protected listener, if any, is subject only to its own
// rate. It must not be called concurrently with itself.
func (m *Manager) SetConnectionRates(broker int, listeners map[string]int, protected string) {
	previous := cmp.Or(m.accept.Load(), new(connectionRates))
	next := &connectionRates{m.updateRate(previous.broker, broker), make(map[string]*Bucket), protected}
	for name, rate := range listeners {
		next.listeners[name] = m.updateRate(previous.listeners[name], rate)
	}
	m.accept.Store(next)
}

// updateRate returns a bucket for a connection rate. If that has not changed it returns b, which keeps its usage.
func (m *Manager) updateRate(b *Bucket, rate int) *Bucket {
	switch limit := float64(max(rate, 1)); {
	case rate == math.MaxInt32:
		return nil
	case b == nil || b.limit != limit:
		return newBucket(limit, m.burst)
	}
	return b
}

// ChargeConnection records a new connection. If the address has exceeded its quota, ok is false and nothing is
// charged. Otherwise delay is how long to wait before serving it, to stay within the rates of the broker and listener.
func (m *Manager) ChargeConnection(listener string, ip netip.Addr) (delay time.Duration, ok bool) {
	if m.Active() {
		if b := m.Find(Connection, ip.WithZone("").String(), ""); b.Charge(1) > 0 {
			b.Charge(-1)
			return 0, false
		}
	}
	rates := m.accept.Load()
	if rates == nil {
		return 0, true
	}
	delay = rates.listeners[listener].Charge(1)
	if listener != rates.protected {
		delay = max(delay, rates.broker.Charge(1))
	}
	return delay, true
}

// A Bucket tracks the usage of the clients that share a quota. A nil Bucket is unlimited.
type Bucket struct {
	limit float64 // per second
	burst time.Duration
	rate  throttle.Rate
}

func newBucket(limit float64, burst time.Duration) *Bucket {
	b := &Bucket{limit: limit, burst: burst}
	b.rate.Reset(limit)
	return b
}

// Charge records n units of usage, or refunds them if n is negative. It returns the throttle time, which is 0 while
// the clients are within their quota and at most 10 minutes.
func (b *Bucket) Charge(n int) time.Duration {
	if b == nil {
		return 0
	}
	return min(b.rate.Reserve(n, b.burst), maxThrottle)
}

// Throttle returns the current throttle time, as Charge does.
func (b *Bucket) Throttle() time.Duration { return b.Charge(0) }

// Capacity returns the units that an idle client may use at once, between 1 and math.MaxInt32.
func (b *Bucket) Capacity() int {
	if b == nil {
		return math.MaxInt32
	}
	return int(min(max(b.limit*b.burst.Seconds(), 1), math.MaxInt32))
}
