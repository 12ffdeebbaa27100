package controller

import (
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// sessions is what a term of the active controller knows of the brokers' lives: when each was last
// heard of, what it has applied, and which of them may be dead. No record holds it, so a new term
// begins with a full session for every broker. Its methods never wait, and are told the time.
type sessions struct {
	timeout time.Duration // silence after which a broker is gone

	mu      sync.Mutex
	looked  time.Time // the last time that look was called
	due     time.Time // when it asked to be called again, at the latest
	brokers map[metadata.BrokerID]*session
	// expiredAt is the committed index at which the controller last decided to fence or replace each broker.
	// Images up to this index do not show the outcome, so they must not be used to grant a lease.
	expiredAt map[metadata.BrokerID]uint64
}

// session is that of one registration.
type session struct {
	epoch   int64
	heard   time.Time // of its last heartbeat; before the first, when this term saw it first
	applied uint64    // the index of the metadata log that it has
	// stalled is the time of the first heartbeat that reported applied while the controller was further,
	// or zero if the broker is up to date.
	stalled   time.Time
	beats     bool // it has sent a heartbeat in this term
	restarted bool // another process has asked for its id

	// catchUp is the index that it has to apply before it is unfenced, 0 while it isn't fenced. It
	// covers the entry that fenced it, so that it doesn't act on what it was before.
	catchUp uint64
	// moved is an index with which all that others can lead was led elsewhere, 0 before it shuts down.
	moved uint64

	suspected bool
	probing   bool          // a probe is on its way
	probed    bool          // since it was suspected
	dead      bool          // a probe found no process
	nextProbe time.Time     // the earliest time of the next probe
	pause     time.Duration // between the next probe and the one after it
}

// Probes of one broker follow each other after a pause that grows from the first to the last.
const (
	firstProbePause = 100 * time.Millisecond
	lastProbePause  = time.Second
)

// applyTimeout is how long a broker that is behind may go without applying any metadata before it is
// fenced. It allows for four consecutive fsyncs of 3 s: after an election, a follower writes its term, its
// vote, the new leader's first entry, and then the entries to apply.
const applyTimeout = 13 * time.Second

func newSessions(timeout time.Duration) *sessions {
	return &sessions{
		timeout: timeout, brokers: make(map[metadata.BrokerID]*session), expiredAt: make(map[metadata.BrokerID]uint64),
	}
}

// ofLocked is the session of a registration. An epoch that is new here begins with a full one.
func (s *sessions) ofLocked(img *metadata.Image, b *metadata.Broker, now time.Time) *session {
	own := s.brokers[b.ID]
	if own == nil || own.epoch != b.Epoch {
		own = &session{epoch: b.Epoch, heard: now}
		s.brokers[b.ID] = own
	}
	switch {
	case !b.Fenced:
		own.catchUp = 0
	case own.catchUp == 0:
		own.catchUp = max(img.Index(), 1)
	}
	return own
}

// begin notes a broker that an image shows for the first time.
func (s *sessions) begin(img *metadata.Image, b *metadata.Broker, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ofLocked(img, b, now)
}

// renewAll restarts every session at now. Extending a session never invalidates a broker's lease.
func (s *sessions) renewAll(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, own := range s.brokers {
		own.heard = now
	}
}

// hear notes a heartbeat that arrived at now, and reports whether the broker has applied what it
// must before it may lead.
func (s *sessions) hear(img *metadata.Image, b *metadata.Broker, applied uint64,
	now time.Time,
) (caughtUp bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.ofLocked(img, b, now)
	switch {
	case applied >= img.Index():
		own.stalled = time.Time{}
	case applied > own.applied || own.stalled.IsZero():
		own.stalled = now
	}
	own.applied, own.beats = applied, true
	if now.After(own.heard) {
		own.heard = now
	}
	// A heartbeat may have been on its way when its sender died. It ends a suspicion only if a probe
	// has looked since; and one that a probe's finding contradicts is looked into once more.
	if own.dead {
		own.dead = false
	} else if own.probed && !own.probing {
		own.suspected = false
	}
	return applied >= own.catchUp
}

// mayGo reports whether every broker that is alive knows who leads instead of one that shuts down, and has
// nothing left to hand over.
func (s *sessions) mayGo(img *metadata.Image, b *metadata.Broker, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.ofLocked(img, b, now)
	if own.moved == 0 {
		own.moved = max(img.Index(), 1)
	}
	for other := range img.Brokers() {
		if alive(img, other.ID) && s.ofLocked(img, other, now).applied < own.moved {
			return false
		}
	}
	return true
}

// holds reports whether the process that registered b is alive, so that no other gets its id. One
// that has the same log dirs as b could lock them: the old process has let them go, unless they are a
// copy. So it needs only wait for a few heartbeats to stay out, not for the end of the session.
func (s *sessions) holds(img *metadata.Image, b *metadata.Broker, dirs []protocol.UUID,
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
	own := s.ofLocked(img, b, now)
	own.restarted = true
	switch silence := now.Sub(own.heard); {
	case s.leavesLaterLocked(img, own, now):
		return true
	case own.dead:
		return false
	case sharesDir(b.Dirs, dirs):
		return silence < s.timeout/3
	default:
		return silence < s.timeout
	}
}

// leavesLaterLocked reports whether a broker that is back after a crash stays in its ISRs for now, because this term
// has yet to hear of another broker. That takes a session at most. Partitions wait for the replicas that left their
// ISR last. So after an outage of all brokers, the ones that are still down have to leave first.
func (s *sessions) leavesLaterLocked(img *metadata.Image, own *session, now time.Time) bool {
	if own.beats || !own.restarted {
		return false
	}
	for b := range img.Brokers() {
		if other := s.ofLocked(img, b, now); !b.Fenced && !other.beats && !other.restarted {
			return true
		}
	}
	return false
}

// suspect notes that a broker may be dead. However often that is said, probes keep their pauses.
func (s *sessions) suspect(img *metadata.Image, b *metadata.Broker, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.ofLocked(img, b, now)
	if !own.suspected {
		own.suspected, own.probed, own.pause = true, false, firstProbePause
	}
}

// look returns the brokers to probe now, and when it is to be called again at the latest: when the next
// session ends or the next probe is due, and four times in a session. Time in which it should have been
// called and wasn't is no broker's silence: this process didn't run, and heartbeats lie unread.
func (s *sessions) look(img *metadata.Image, now time.Time) (probe []*metadata.Broker, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	missed := time.Duration(0)
	if !s.looked.IsZero() && now.Sub(s.due) > s.timeout/8 {
		missed = now.Sub(s.looked)
	}
	next = now.Add(s.timeout / 4)
	for b := range img.Brokers() {
		own := s.ofLocked(img, b, now)
		if own.heard = own.heard.Add(missed); own.heard.After(now) {
			own.heard = now
		}
		if b.Fenced {
			continue
		}
		if own.dead {
			next = now // until it is fenced
			continue
		}
		next = earlier(next, own.heard.Add(s.timeout+1)) // gone reports it from then on
		if !own.suspected {
			continue
		}
		if !own.probing && !now.Before(own.nextProbe) {
			own.probing, own.nextProbe = true, now.Add(own.pause)
			own.pause = min(2*own.pause, lastProbePause)
			probe = append(probe, b)
		}
		next = earlier(next, own.nextProbe)
	}
	if soonest := now.Add(lookPause); next.Before(soonest) {
		next = soonest
	}
	s.looked, s.due = now, next
	return probe, next
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// found notes what a probe of a registration has found.
func (s *sessions) found(b *metadata.Broker, dead bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if own := s.brokers[b.ID]; own != nil && own.epoch == b.Epoch {
		own.probing, own.probed, own.dead = false, true, dead
	}
}

// lastHeard returns the time of the last heartbeat of a broker that has a session.
func (s *sessions) lastHeard(id metadata.BrokerID) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.brokers[id].heard
}

// gone tells why a broker is to be fenced, "" if it isn't.
func (s *sessions) gone(img *metadata.Image, b *metadata.Broker, now time.Time) (why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.goneLocked(img, b, now)
}

// expire is gone for a decision that fences the broker unless the result is "". img has the index of the last
// committed image, as in every decision.
func (s *sessions) expire(img *metadata.Image, b *metadata.Broker, now time.Time) (why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if why = s.goneLocked(img, b, now); why != "" {
		s.expiredAt[b.ID] = img.Index()
	}
	return why
}

// isExpiring reports whether b is unfenced in img, but a later decision may have fenced or replaced it.
func (s *sessions) isExpiring(img *metadata.Image, b *metadata.Broker) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, ok := s.expiredAt[b.ID]
	return ok && !b.Fenced && img.Index() <= at
}

// stalledFor returns how long the broker's heartbeats have reported the same outdated metadata offset.
func (own *session) stalledFor() time.Duration {
	if own.stalled.IsZero() {
		return 0
	}
	return own.heard.Sub(own.stalled)
}

// stallLimit is the value of stalledFor above which a broker is fenced.
func (s *sessions) stallLimit() time.Duration { return max(applyTimeout, 2*s.timeout) }

// isStalling reports whether a broker may be fenced within a session for not applying metadata. Its lease must not
// be renewed: it could catch up just after the response, and hold the lease when it is fenced.
func (s *sessions) isStalling(id metadata.BrokerID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.brokers[id]
	return own != nil && own.stalledFor() > s.stallLimit()-s.timeout
}

func (s *sessions) goneLocked(img *metadata.Image, b *metadata.Broker, now time.Time) (why string) {
	switch own := s.ofLocked(img, b, now); {
	case b.Fenced, s.leavesLaterLocked(img, own, now):
	case own.dead:
		return "its process is gone"
	case now.Sub(own.heard) > s.timeout:
		return "it was silent for its session"
	case own.stalledFor() > s.stallLimit():
		return "it does not apply the metadata log"
	}
	return ""
}
