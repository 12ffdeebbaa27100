package broker

import (
	"container/list"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// A fetchSession holds a consumer's partitions and fetch offsets, so that requests and responses carry only changes
// (KIP-227). An idle partition costs nothing, because its replica marks the session's watcher when it changes.
//
// A sessionless fetch uses a temporary session and closes it afterwards.
type fetchSession struct {
	id      int32
	usesIDs bool            // topics are identified by ID (v13) instead of by name; fixed per session
	owner   auth.Principal  // the only principal that may use or close it; zero without an authorizer
	account *tenant.Account // of the principal that created it
	ended   chan struct{}   // closed with the session; nil for a temporary one

	mu            sync.Mutex // guards the fields below; held while a fetch polls, not while it waits
	epoch         int32      // the epoch the next request must carry
	topics        map[topicKey]*fetchTopic
	conn          uint64 // ID of the connection that used it last
	partitions    int
	topicBytes    int // estimated memory of topics
	unusableBytes int // of all unknown and denied partitions that were ever added
	watcher       *replica.Watcher
	closed        bool
	acls          *acl.Index // as of the last poll
	tracked       time.Time  // when trackIdleReadsLocked last reported the topics

	// Guarded by fetchSessions.mu.
	element  *list.Element
	created  time.Time
	lastUsed time.Time
	size     int
	charged  int // bytes
}

// topicKey identifies a topic as the client did, by name or by ID.
type topicKey struct {
	name string
	id   protocol.UUID
}

type fetchTopic struct {
	key        topicKey
	partitions map[int32]*fetchPartition
	slot       int // 1-based index in the response being built, or 0
}

// fetchPartition is one partition of a session.
type fetchPartition struct {
	topic *fetchTopic
	index int32

	partition *replica.Partition // nil until found
	watch     *replica.Watch
	read      replica.ReadParams

	isCandidate bool // is a candidate of the current fetch

	// The values in the last response, used to omit unchanged partitions.
	sentHW, sentLogStart int64
}

// Estimates of a session's memory, in bytes.
const (
	fetchSessionCost   = 1024
	fetchTopicCost     = 320
	fetchPartitionCost = 320
	// waitingPartitionCost includes the partition's entry in the request and its result.
	waitingPartitionCost = 512
	// maxUnusableBytes is what a session may hold for unknown and denied partitions, which need no ACL.
	maxUnusableBytes = 8 << 10
)

func newFetchSession(usesIDs bool) *fetchSession {
	return &fetchSession{
		usesIDs: usesIDs, topics: make(map[topicKey]*fetchTopic),
		watcher: replica.NewWatcher(),
	}
}

// put adds a partition or updates its fetch parameters, and marks it to be read.
func (s *fetchSession) put(key topicKey, fp *protocol.FetchRequestFetchPartition) {
	t := s.topics[key]
	if t == nil {
		t = &fetchTopic{key: key, partitions: make(map[int32]*fetchPartition)}
		s.topics[key] = t
		s.topicBytes += fetchTopicCost + len(key.name)
	}
	p := t.partitions[fp.Partition]
	if p == nil {
		p = &fetchPartition{topic: t, index: fp.Partition, sentHW: -1, sentLogStart: -1}
		p.watch = s.watcher.NewWatch(p)
		t.partitions[fp.Partition] = p
		s.partitions++
	}
	p.read = readParams(fp)
	p.watch.Mark()
}

// forget removes a partition from the session.
func (s *fetchSession) forget(key topicKey, index int32) {
	t := s.topics[key]
	if t == nil {
		return
	}
	p := t.partitions[index]
	if p == nil {
		return
	}
	p.unwatch()
	p.topic = nil // makes a queued mark a no-op
	delete(t.partitions, index)
	s.partitions--
	if len(t.partitions) == 0 {
		delete(s.topics, key)
		s.topicBytes -= fetchTopicCost + len(key.name)
	}
}

// markIfACLsChanged marks every partition to be read, and so authorized again, if the ACLs have changed.
func (s *fetchSession) markIfACLsChanged(acls *acl.Index) {
	if s.acls == acls {
		return
	}
	s.acls = acls
	for _, t := range s.topics {
		for _, p := range t.partitions {
			p.watch.Mark()
		}
	}
}

// close removes all watches. A fetch that still holds the session finds no new data.
func (s *fetchSession) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeLocked()
}

func (s *fetchSession) closeLocked() {
	if s.closed {
		return
	}
	s.closed = true
	if s.ended != nil {
		close(s.ended)
	}
	for _, t := range s.topics {
		for _, p := range t.partitions {
			p.unwatch()
		}
	}
}

func (p *fetchPartition) unwatch() {
	if p.partition != nil {
		p.partition.Unwatch(p.watch)
		p.partition = nil
	}
}

// fetchSessions is the broker's session cache, bounded by max.incremental.fetch.session.cache.slots. When it is
// full, a new session evicts one that has been idle for longer than min.incremental.fetch.session.eviction.ms, or a
// smaller one older than that, which for a tenant must be its own. Failing that, it takes a slot from the tenant with
// the most sessions. Otherwise the fetch is served without a session.
type fetchSessions struct {
	mu       sync.Mutex
	slots    int
	maxBytes int // fetch.session.memory.max.bytes
	eviction time.Duration
	rand     *rand.Rand // generates session IDs
	byID     map[int32]*fetchSession
	lru      *list.List // least recently used first
	evicted  int        // number of evictions
	owners   tenant.Slots
	bytes    tenant.Slots // of the sessions, and of the fetches that wait without one
}

func newFetchSessions(slots, maxBytes int, eviction time.Duration, ids *rand.Rand) *fetchSessions {
	return &fetchSessions{
		slots: slots, maxBytes: maxBytes, eviction: eviction, rand: ids, byID: make(map[int32]*fetchSession),
		lru: list.New(),
	}
}

var (
	errSessionMemory = errors.New("consumers fetch without a session, or poll instead of waiting for records")
	errNoSessionSlot = errors.New("all fetch session slots are in use")
)

// add assigns the session an ID and caches it. It fails with errSessionMemory or errNoSessionSlot.
func (c *fetchSessions) add(s *fetchSession, now time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.chargeLocked(s, now) {
		return errSessionMemory
	}
	if len(c.byID) >= c.slots && !c.evictForLocked(s, now) {
		c.bytes.Add(s.account, -s.charged)
		return errNoSessionSlot
	}
	c.owners.Add(s.account, 1)
	s.ended = make(chan struct{})
	for s.id == 0 || c.byID[s.id] != nil {
		s.id = c.rand.Int32N(1<<31-1) + 1
	}
	s.created, s.lastUsed, s.size = now, now, s.partitions
	c.byID[s.id] = s
	s.element = c.lru.PushBack(s)
	return nil
}

func (c *fetchSessions) evictForLocked(s *fetchSession, now time.Time) bool {
	front := c.lru.Front()
	if front == nil {
		return false
	}
	oldest := front.Value.(*fetchSession)
	if now.Sub(oldest.lastUsed) <= c.eviction {
		oldest = nil
		for e := front; e != nil; e = e.Next() {
			o := e.Value.(*fetchSession)
			if s.account != nil && o.account != s.account {
				continue // a tenant can make its session as large as it likes
			}
			if o.size < s.partitions && now.Sub(o.created) > c.eviction && (oldest == nil ||
				o.size < oldest.size) {
				oldest = o
			}
		}
	}
	if donor := c.owners.Donor(s.account); oldest == nil && donor != nil {
		oldest = c.findOldestLocked(donor)
	}
	if oldest == nil {
		return false
	}
	c.evictLocked(oldest)
	return true
}

func (c *fetchSessions) evictLocked(s *fetchSession) {
	c.removeLocked(s)
	c.evicted++
	go s.close() // an in-flight fetch may hold its lock while waiting for c.mu
}

// findOldestLocked returns a tenant's least recently used session, or nil.
func (c *fetchSessions) findOldestLocked(account *tenant.Account) *fetchSession {
	for e := c.lru.Front(); e != nil; e = e.Next() {
		if s := e.Value.(*fetchSession); s.account == account {
			return s
		}
	}
	return nil
}

// chargeLocked counts a session's current size, and reports whether it fits. The caller must also own s or hold s.mu.
func (c *fetchSessions) chargeLocked(s *fetchSession, now time.Time) bool {
	size := fetchSessionCost + s.topicBytes + s.partitions*fetchPartitionCost
	if size != s.charged && !c.reserveLocked(s.account, size-s.charged, now) {
		return false
	}
	s.charged = size
	return true
}

// reserve counts bytes against maxBytes, and reports whether they fit. Negative bytes always do.
func (c *fetchSessions) reserve(account *tenant.Account, bytes int, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reserveLocked(account, bytes, now)
}

// reserveLocked evicts idle sessions if necessary, because they never expire.
func (c *fetchSessions) reserveLocked(account *tenant.Account, bytes int, now time.Time) bool {
	for !c.bytes.TryAdd(account, bytes, c.maxBytes) {
		oldest := c.lru.Front()
		if oldest == nil || now.Sub(oldest.Value.(*fetchSession).lastUsed) <= c.eviction {
			return false
		}
		c.evictLocked(oldest.Value.(*fetchSession))
	}
	return true
}

// touch returns owner's session with the given ID, or nil, and marks it as recently used.
func (c *fetchSessions) touch(id int32, owner auth.Principal, now time.Time) *fetchSession {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.findLocked(id, owner)
	if s != nil {
		s.lastUsed = now
		c.lru.MoveToBack(s.element)
	}
	return s
}

func (c *fetchSessions) findLocked(id int32, owner auth.Principal) *fetchSession {
	if s := c.byID[id]; s != nil && s.owner == owner {
		return s
	}
	return nil
}

// resize records the size of a session after a request. Unless keep is set and it fits, it removes the session and
// returns false. The caller must hold s.mu.
func (c *fetchSessions) resize(s *fetchSession, keep bool, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.size = s.partitions
	if c.byID[s.id] != s || keep && c.chargeLocked(s, now) { // an evicted session is no longer charged
		return true
	}
	c.removeLocked(s)
	return false
}

// remove removes owner's session from the cache and closes it.
func (c *fetchSessions) remove(id int32, owner auth.Principal) {
	c.mu.Lock()
	s := c.findLocked(id, owner)
	if s != nil {
		c.removeLocked(s)
	}
	c.mu.Unlock()
	if s != nil {
		s.close()
	}
}

func (c *fetchSessions) removeLocked(s *fetchSession) {
	delete(c.byID, s.id)
	c.lru.Remove(s.element)
	c.owners.Add(s.account, -1)
	c.bytes.Add(s.account, -s.charged)
}
