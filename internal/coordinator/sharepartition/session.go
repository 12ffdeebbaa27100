package sharepartition

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// The session epochs that open and close a session.
const (
	InitialEpoch = 0
	FinalEpoch   = -1
)

type sessionKey struct{ group, member string }

// A Session is one member's share session: the partitions it fetches from and holds locks in. Closing it releases the
// locks.
type Session struct {
	manager *Manager
	key     sessionKey
	owner   *tenant.Account // opened it

	mu         sync.Mutex // acquired before partition.mu; not held while a fetch waits
	closed     bool
	bytes      int         // counted in Manager.sessionBytes
	epoch      int32       // expected in the next request
	generation int         // incremented when the member opens the session again
	stop       func() bool // detaches the session from its connection
	config     *groupConfig
	// partitions holds the open share partitions. They outlast their place in fetched, because the member may still
	// hold locks.
	partitions map[protocol.TopicIDPartition]*partition
	fetched    []protocol.TopicIDPartition
	// unverified has the elements of fetched as keys. The value is true until the first fetch; see
	// partition.verifyStateEpoch.
	unverified map[protocol.TopicIDPartition]bool
	rotation   int // index into fetched at which the next fetch starts
}

// OpenSession starts a member's session, which lasts until Close or until connection ends. If the member has a
// session already, it starts over without partitions, but keeps its locks. The session belongs to the tenant of
// connection. If all slots are taken, the tenant with the most sessions loses one, or OpenSession fails with
// SHARE_SESSION_LIMIT_REACHED.
func (m *Manager) OpenSession(connection context.Context, group, member string) (*Session, error) {
	key, owner := sessionKey{group, member}, tenant.FromContext(connection)
	for {
		s, victim := m.findOrAddSession(key, owner)
		if victim != nil && victim.evict() {
			continue
		}
		if s == nil {
			return nil, protocol.ErrShareSessionLimitReached
		}
		// Session.mu must not be acquired under Manager.mu, so s may have closed meanwhile. It has then left the map,
		// and the next iteration replaces it.
		if s.restart(connection) {
			return s, nil
		}
	}
}

// findOrAddSession returns the session with a key, adding it if there is a slot. Otherwise it returns the session that
// must be evicted for it, if there is one.
func (m *Manager) findOrAddSession(key sessionKey, owner *tenant.Account) (s, victim *Session) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s := m.sessions[key]; s != nil {
		return s, nil
	}
	if len(m.sessions) < config.GroupShareMaxShareSessions.In(m.options.Config()) {
		s = &Session{manager: m, key: key, owner: owner, partitions: make(map[protocol.TopicIDPartition]*partition)}
		m.sessions[key] = s
		m.sessionSlots.Add(owner, 1)
		return s, nil
	}
	donor := m.sessionSlots.Donor(owner)
	if donor == nil {
		return nil, nil
	}
	for _, other := range m.sessions {
		if other.owner == donor {
			return nil, other
		}
	}
	return nil, nil
}

// evict closes the session and returns true, unless OpenSession has not finished opening it.
func (s *Session) evict() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.generation == 0 {
		return false
	}
	s.closeLocked()
	return true
}

// Estimates of a session's memory, in bytes.
const (
	sessionCost   = 1024
	partitionCost = 256
)

// ErrSessionMemory is the SHARE_SESSION_LIMIT_REACHED of a session that does not fit in Options.MaxSessionBytes.
var ErrSessionMemory = protocol.Reject(protocol.ErrShareSessionLimitReached,
	"The share session does not fit in fetch.session.memory.max.bytes.")

// reserveLocked counts the session's growth against Options.MaxSessionBytes, and reports whether it fits.
func (s *Session) reserveLocked() bool {
	size := sessionCost + len(s.key.group) + partitionCost*max(len(s.fetched), len(s.partitions))
	if size <= s.bytes {
		return true
	}
	m := s.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.sessionBytes.TryAdd(s.owner, size-s.bytes, m.options.MaxSessionBytes) {
		return false
	}
	s.bytes = size
	return true
}

// restart attaches the session to a connection and reports whether it is still open.
func (s *Session) restart(connection context.Context) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	if s.stop != nil {
		s.stop()
	}
	s.generation++
	s.epoch = 1
	s.fetched = nil
	s.unverified = make(map[protocol.TopicIDPartition]bool)
	generation := s.generation
	s.stop = context.AfterFunc(connection, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		// The old connection may end just as the member reopens the session on a new one.
		if s.generation == generation {
			s.closeLocked()
		}
	})
	return true
}

// ContinueSession returns a member's session and advances its epoch. It fails with SHARE_SESSION_NOT_FOUND, or with
// INVALID_SHARE_SESSION_EPOCH unless epoch is the expected one or FinalEpoch.
func (m *Manager) ContinueSession(group, member string, epoch int32) (*Session, error) {
	if epoch == InitialEpoch {
		return nil, protocol.ErrInvalidShareSessionEpoch
	}
	m.mu.Lock()
	s := m.sessions[sessionKey{group, member}]
	m.mu.Unlock()
	if s == nil {
		return nil, protocol.ErrShareSessionNotFound
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed || s.generation == 0: // generation 0: OpenSession has not finished
		return nil, protocol.ErrShareSessionNotFound
	case epoch == FinalEpoch:
	case epoch != s.epoch:
		return nil, protocol.ErrInvalidShareSessionEpoch
	default:
		s.epoch = s.epoch%math.MaxInt32 + 1 // wraps to 1, because 0 opens a session
	}
	return s, nil
}

// Close ends the session and releases the member's locks.
func (s *Session) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeLocked()
}

func (s *Session) closeLocked() {
	if s.closed {
		return
	}
	s.closed = true
	s.stop()
	for _, p := range s.partitions {
		p.releaseReference(s.key.member)
	}
	s.partitions, s.fetched = nil, nil
	s.manager.mu.Lock()
	defer s.manager.mu.Unlock()
	delete(s.manager.sessions, s.key)
	s.manager.sessionSlots.Add(s.owner, -1)
	s.manager.sessionBytes.Add(s.owner, -s.bytes)
}

// maxUnknownPartitions is by how many partitions a session may exceed those in the cluster. Partitions that this
// broker does not know stay in the session, because its metadata may be behind the client's.
const maxUnknownPartitions = 1000

// Update adds and then removes partitions to fetch from. If there are too many, it closes the session and fails with
// SHARE_SESSION_LIMIT_REACHED. It fails with SHARE_SESSION_NOT_FOUND if the session is closed.
func (s *Session) Update(add, remove []protocol.TopicIDPartition) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return protocol.ErrShareSessionNotFound
	}
	limit := s.manager.options.Store.Image().PartitionCount() + maxUnknownPartitions
	for _, tp := range add {
		if _, found := s.unverified[tp]; !found {
			s.unverified[tp] = true
			s.fetched = append(s.fetched, tp)
		}
		// Removals do not free memory, so bound the peak too. One request may replace every partition.
		if len(s.fetched) > 2*limit {
			s.closeLocked()
			return protocol.ErrShareSessionLimitReached
		}
	}
	if len(remove) > 0 {
		s.removeLocked(remove)
	}
	if len(s.fetched) > limit {
		s.closeLocked()
		return protocol.ErrShareSessionLimitReached
	}
	if !s.reserveLocked() {
		s.closeLocked()
		return ErrSessionMemory
	}
	return nil
}

// removeLocked stops fetching from partitions. They stay open, so that the member can still acknowledge their records.
// Closed ones are dropped, or a long session would accumulate those of deleted topics.
func (s *Session) removeLocked(remove []protocol.TopicIDPartition) {
	for _, tp := range remove {
		delete(s.unverified, tp)
	}
	s.fetched = slices.DeleteFunc(s.fetched, func(tp protocol.TopicIDPartition) bool {
		_, found := s.unverified[tp]
		return !found
	})
	for tp, p := range s.partitions {
		if p.isClosed() {
			delete(s.partitions, tp)
		}
	}
}

// LockDuration returns the group's share.record.lock.duration.ms.
func (s *Session) LockDuration() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.config = s.manager.configOf(s.key.group, s.config)
	return s.config.lockDuration
}

// Acknowledge applies acknowledgements that have passed CheckAcknowledgements, and returns the write that makes them
// durable.
//
// On error it applies none of them. It fails with:
//   - INVALID_RECORD_STATE, if the member does not hold a lock or may not renew it
//   - INVALID_REQUEST, for offsets that were never acquired
//   - UNKNOWN_TOPIC_OR_PARTITION, if the share partition is not loaded
//   - SHARE_SESSION_NOT_FOUND, if the session is closed
//   - NOT_LEADER_OR_FOLLOWER, or another error of replica.Replicas.ByID, if this broker does not lead the partition
//   - the error that discarded the share partition, as for Commit.Wait
func (s *Session) Acknowledge(tp protocol.TopicIDPartition, acks []Acknowledgement) (*Commit, error) {
	p, err := s.openPartition(tp, false)
	if err != nil {
		return nil, err
	}
	return p.acknowledge(s.key.member, acks)
}

// openPartition returns an open share partition, replacing one that was closed. Only a fetch loads one: locks are not
// durable, so a partition that is not loaded has nothing to acknowledge.
func (s *Session) openPartition(tp protocol.TopicIDPartition, fetch bool) (*partition, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, protocol.ErrShareSessionNotFound
	}
	p := s.partitions[tp]
	if p == nil || p.isClosed() {
		delete(s.partitions, tp)
		var err error
		key := share.Key{Group: s.key.group, TopicID: tp.TopicID, Partition: tp.Partition}
		p, err = s.manager.openPartition(key, fetch)
		if err != nil {
			return nil, err
		}
		s.partitions[tp] = p
	}
	if fetch && s.unverified[tp] {
		s.unverified[tp] = false
		p.verifyStateEpoch()
	}
	return p, nil
}
