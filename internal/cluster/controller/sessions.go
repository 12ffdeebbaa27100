package controller

import (
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// sessions tracks broker liveness for one controller term: each broker's last heartbeat, its applied metadata index,
// and whether it is suspected dead. The state is not persisted, so a new term starts every broker with a full
// session. The methods do not block and take the current time as an argument.
type sessions struct {
	timeout time.Duration // a broker is fenced after this long without a heartbeat

	mu        sync.Mutex
	lastCheck time.Time // time of the last call to check
	nextCheck time.Time // deadline that call returned
	brokers   map[metadata.BrokerID]*session
	// expiredAt is the committed index at which the controller last decided to fence or replace each broker.
	// Images up to this index do not show the outcome, so they must not be used to grant a lease.
	expiredAt map[metadata.BrokerID]uint64
}

// session is the state of one broker registration.
type session struct {
	epoch       int64
	lastContact time.Time // last heartbeat or, before the first, when this term first saw the broker
	applied     uint64    // metadata log index that the broker has applied
	// stalledSince is the time of the first heartbeat that reported applied while the controller was ahead, or zero
	// if the broker is up to date.
	stalledSince time.Time
	hasHeartbeat bool // a heartbeat arrived in this term
	restarted    bool // another process tried to register with this ID

	// catchUpIndex is the index the broker must apply before it is unfenced, or 0 if it is not fenced. It includes
	// the fencing entry, so that the broker does not act on its former roles.
	catchUpIndex uint64
	// shutdownIndex is an index at which all transferable leaderships had moved, or 0 before controlled shutdown.
	shutdownIndex uint64

	suspected    bool
	probing      bool          // a probe is in flight
	probed       bool          // a probe has completed since the broker became suspected
	dead         bool          // a probe found no process
	nextProbe    time.Time     // the earliest time of the next probe
	probeBackoff time.Duration // between the next probe and the one after it
}

// probeBackoff is the delay between successive probes of one broker.
var probeBackoff = timing.Backoff{Min: 100 * time.Millisecond, Max: time.Second}

// applyTimeout is how long a broker that is behind may go without applying any metadata before it is
// fenced. It allows for four consecutive fsyncs of 3 s: after an election, a follower writes its term, its
// vote, the new leader's first entry, and then the entries to apply.
const applyTimeout = 13 * time.Second

func newSessions(timeout time.Duration) *sessions {
	return &sessions{
		timeout: timeout, brokers: make(map[metadata.BrokerID]*session), expiredAt: make(map[metadata.BrokerID]uint64),
	}
}

// getLocked returns the session of a registration, starting a full one for a new broker epoch.
func (s *sessions) getLocked(img *metadata.Image, b *metadata.Broker, now time.Time) *session {
	sess := s.brokers[b.ID]
	if sess == nil || sess.epoch != b.Epoch {
		sess = &session{epoch: b.Epoch, lastContact: now}
		s.brokers[b.ID] = sess
	}
	switch {
	case !b.Fenced:
		sess.catchUpIndex = 0
	case sess.catchUpIndex == 0:
		sess.catchUpIndex = max(img.Index(), 1)
	}
	return sess
}

// start starts the session of a newly registered broker.
func (s *sessions) start(img *metadata.Image, b *metadata.Broker, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.getLocked(img, b, now)
}

// renewAll restarts every session at now. Extending a session never invalidates a broker's lease.
func (s *sessions) renewAll(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sess := range s.brokers {
		sess.lastContact = now
	}
}

// recordHeartbeat records a heartbeat that arrived at now, and reports whether the broker has caught up enough to be
// unfenced.
func (s *sessions) recordHeartbeat(img *metadata.Image, b *metadata.Broker, applied uint64,
	now time.Time,
) (caughtUp bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sess := s.getLocked(img, b, now)
	switch {
	case applied >= img.Index():
		sess.stalledSince = time.Time{}
	case applied > sess.applied || sess.stalledSince.IsZero():
		sess.stalledSince = now
	}
	sess.applied = applied
	sess.hasHeartbeat = true
	if now.After(sess.lastContact) {
		sess.lastContact = now
	}
	// A heartbeat may have been in flight when its sender died, so it clears a suspicion only after a probe has
	// completed. If the probe found the broker dead, it is probed once more.
	if sess.dead {
		sess.dead = false
	} else if sess.probed && !sess.probing {
		sess.suspected = false
	}
	return applied >= sess.catchUpIndex
}

// canShutDown reports whether all live brokers have applied the leadership transfers of b, which must have none left
// to transfer.
func (s *sessions) canShutDown(img *metadata.Image, b *metadata.Broker, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	sess := s.getLocked(img, b, now)
	if sess.shutdownIndex == 0 {
		sess.shutdownIndex = max(img.Index(), 1)
	}
	for other := range img.Brokers() {
		if alive(img, other.ID) && s.getLocked(img, other, now).applied < sess.shutdownIndex {
			return false
		}
	}
	return true
}

// isIDInUse reports whether the process that registered b is still alive, so that its ID is in use. If the new process
// has the same log directories, it acquired their locks, so the old process has released them unless they are a
// copy. A few missed heartbeats then suffice instead of a full session timeout.
func (s *sessions) isIDInUse(img *metadata.Image, b *metadata.Broker, dirs []protocol.UUID,
	now time.Time,
) (held bool) {
	if b == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer func() {
		if !held {
			s.expiredAt[b.ID] = img.Index()
		}
	}()
	sess := s.getLocked(img, b, now)
	sess.restarted = true
	switch silence := now.Sub(sess.lastContact); {
	case s.deferISRRemovalLocked(img, sess, now):
		return true
	case sess.dead:
		return false
	case sharesDir(b.Dirs, dirs):
		return silence < s.timeout/3
	default:
		return silence < s.timeout
	}
}

// deferISRRemovalLocked reports whether a broker that restarted after a crash stays in its ISRs for now, because
// another broker has not contacted this controller yet. That lasts at most one session. Partitions wait for the
// replicas that left the ISR last, so after a full outage the brokers that are still down must leave first.
func (s *sessions) deferISRRemovalLocked(img *metadata.Image, sess *session, now time.Time) bool {
	if sess.hasHeartbeat || !sess.restarted {
		return false
	}
	for b := range img.Brokers() {
		if other := s.getLocked(img, b, now); !b.Fenced && !other.hasHeartbeat && !other.restarted {
			return true
		}
	}
	return false
}

// suspect marks a broker as possibly dead. Repeated calls do not reset the probe backoff.
func (s *sessions) suspect(img *metadata.Image, b *metadata.Broker, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sess := s.getLocked(img, b, now)
	if !sess.suspected {
		sess.suspected = true
		sess.probed = false
		sess.probeBackoff = probeBackoff.Min
	}
}

// check returns the brokers to probe now and the deadline for the next call: the next session expiry or probe, and
// at most a quarter of the session timeout away. If the call is late, this process was paused and heartbeats are
// waiting unread, so the gap does not count against the sessions.
func (s *sessions) check(img *metadata.Image, now time.Time) (probe []*metadata.Broker, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	missed := time.Duration(0)
	if !s.lastCheck.IsZero() && now.Sub(s.nextCheck) > s.timeout/8 {
		missed = now.Sub(s.lastCheck)
	}
	next = now.Add(s.timeout / 4)
	for b := range img.Brokers() {
		sess := s.getLocked(img, b, now)
		if sess.lastContact = sess.lastContact.Add(missed); sess.lastContact.After(now) {
			sess.lastContact = now
		}
		if b.Fenced {
			continue
		}
		if sess.dead {
			next = now // until it is fenced
			continue
		}
		next = earlier(next, sess.lastContact.Add(s.timeout+1)) // fenceReason reports the expiry from then on
		if !sess.suspected {
			continue
		}
		if !sess.probing && !now.Before(sess.nextProbe) {
			sess.probing = true
			sess.nextProbe = now.Add(sess.probeBackoff)
			sess.probeBackoff = probeBackoff.Next(sess.probeBackoff)
			probe = append(probe, b)
		}
		next = earlier(next, sess.nextProbe)
	}
	if soonest := now.Add(minCheckInterval); next.Before(soonest) {
		next = soonest
	}
	s.lastCheck, s.nextCheck = now, next
	return probe, next
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// recordProbe records the result of a probe.
func (s *sessions) recordProbe(b *metadata.Broker, dead bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sess := s.brokers[b.ID]; sess != nil && sess.epoch == b.Epoch {
		sess.probing = false
		sess.probed = true
		sess.dead = dead
	}
}

// lastHeartbeat returns the time of a broker's last heartbeat. The broker must have a session.
func (s *sessions) lastHeartbeat(id metadata.BrokerID) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.brokers[id].lastContact
}

// fenceReason returns why a broker must be fenced, or "".
func (s *sessions) fenceReason(img *metadata.Image, b *metadata.Broker, now time.Time) (reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fenceReasonLocked(img, b, now)
}

// expire is like fenceReason, but also records the decision in expiredAt. The calling controller operation must
// fence the broker unless the result is "". img must have the index of the last committed image.
func (s *sessions) expire(img *metadata.Image, b *metadata.Broker, now time.Time) (reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if reason = s.fenceReasonLocked(img, b, now); reason != "" {
		s.expiredAt[b.ID] = img.Index()
	}
	return reason
}

// isExpiring reports whether b is unfenced in img, but a later operation may have fenced or replaced it.
func (s *sessions) isExpiring(img *metadata.Image, b *metadata.Broker) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, ok := s.expiredAt[b.ID]
	return ok && !b.Fenced && img.Index() <= at
}

// stalledFor returns how long the broker's heartbeats have reported the same outdated metadata offset.
func (sess *session) stalledFor() time.Duration {
	if sess.stalledSince.IsZero() {
		return 0
	}
	return sess.lastContact.Sub(sess.stalledSince)
}

// stallLimit is the value of stalledFor above which a broker is fenced.
func (s *sessions) stallLimit() time.Duration { return max(applyTimeout, 2*s.timeout) }

// isStalling reports whether a broker may be fenced within a session for not applying metadata. Its lease must not
// be renewed: it could catch up just after the response, and hold the lease when it is fenced.
func (s *sessions) isStalling(id metadata.BrokerID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	sess := s.brokers[id]
	return sess != nil && sess.stalledFor() > s.stallLimit()-s.timeout
}

func (s *sessions) fenceReasonLocked(img *metadata.Image, b *metadata.Broker, now time.Time) (reason string) {
	switch sess := s.getLocked(img, b, now); {
	case b.Fenced, s.deferISRRemovalLocked(img, sess, now):
	case sess.dead:
		return "process is dead"
	case now.Sub(sess.lastContact) > s.timeout:
		return "session timeout"
	case sess.stalledFor() > s.stallLimit():
		return "not applying the metadata log"
	}
	return ""
}
