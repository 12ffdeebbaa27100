package raft

import (
	"slices"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/timing"
)

// A follower notices by itself that its leader is silent, but only looks at random moments: after one
// to two times its time-out. So this node has it look when the time-out is over (followLeader), in an
// order: if two servers ask for votes at the same moment, both may fail and wait for another round.
//
// A process that is gone is known sooner than by its silence (Node.Gone). Then the first in that order asks for
// votes at once, and the time-outs can be long: a leader that is only slow keeps its place. The process may also be
// back before anybody has noticed. The others still take it for their leader, so it asks for their votes at once.
//
// A leader sends heartbeats when this node tells it to, to all followers at the same moment. So they
// begin to wait together, and the order holds.

// lead does what keeps a cluster led, and returns when it is to be called again.
func (n *Node) lead(inst *instance) time.Duration {
	n.look(inst)
	t, r := &n.opt.Timing, inst.raft
	if _, leader := r.LeaderWithID(); leader != "" {
		inst.link.ballot.reset()
	}
	switch r.State() {
	case hraft.Candidate:
		inst.link.suspendElectionTimer(inst.link.inBallot())
	case hraft.Leader:
		if inst.storage.writing.running() { // lookNow has no effect during a write: Raft's own heartbeats take over
			t.set(r, t.Heartbeat)
		} else {
			t.set(r, t.leading())
		}
		lookNow(r)
		return timing.In(t.Beat)
	case hraft.Follower:
		return min(n.followLeader(inst), t.Heartbeat/2)
	}
	return t.Beat
}

// followLeader has Raft ask for votes if the leader has been silent for too long, and returns after what
// time it is to be called again.
func (n *Node) followLeader(inst *instance) time.Duration {
	t, r := &n.opt.Timing, inst.raft
	_, leader := r.LeaderWithID()
	if lost := inst.lost.Load(); lost.isMissed(r) && isVoter(inst.servers(), n.id) {
		turn := time.Duration(votersBefore(inst.servers(), lost.leader, n.id)) * t.Turn
		if wait := turn - time.Since(lost.since); wait > 0 {
			return wait
		}
		if !inst.storage.writing.running() { // else it may be voting for another candidate
			inst.link.elect()
		}
		return t.Beat
	}
	patience := t.Heartbeat + time.Duration(votersBefore(inst.servers(), leader, n.id))*t.Turn
	t.set(r, patience)
	heard := r.LastContact()
	if heard.IsZero() && !inst.led { // a leader would have called in half the time
		heard = inst.began.Add(-t.Heartbeat / 2)
	}
	if wait := patience - time.Since(heard); wait > 0 {
		return wait
	}
	lookNow(r)
	return t.Beat
}

// lostLeader is a leader whose process is gone.
type lostLeader struct {
	leader hraft.ServerID
	term   uint64    // in which it led
	since  time.Time // when that was found out
}

// isMissed reports whether nobody has come in its place, as far as a follower knows: neither a leader, nor a
// candidate that it voted for.
func (l *lostLeader) isMissed(r *hraft.Raft) bool {
	if l == nil {
		return false
	}
	_, leader := r.LeaderWithID()
	return leader == l.leader && r.CurrentTerm() == l.term ||
		leader == "" && !r.LastContact().After(l.since)
}

// Gone says that the process of the server with a directory is gone. It must be certain: if that server leads,
// the others elect another leader at once. It never waits.
func (n *Node) Gone(directory protocol.UUID) {
	n.mu.Lock()
	inst := n.instance
	n.mu.Unlock()
	if inst == nil {
		return
	}
	_, leader := inst.raft.LeaderWithID()
	if _, its := n.nodeOf(leader); leader == "" || its != directory {
		return
	}
	term := inst.raft.CurrentTerm()
	if was := inst.lost.Load(); was != nil && was.leader == leader && was.term == term {
		return
	}
	inst.lost.Store(&lostLeader{leader, term, time.Now()})
	select {
	case inst.looks <- struct{}{}:
	default:
	}
}

func isVoter(servers []hraft.Server, id hraft.ServerID) bool {
	return slices.ContainsFunc(servers, func(s hraft.Server) bool {
		return s.ID == id && s.Suffrage == hraft.Voter
	})
}

// votersBefore is how many voters ask for votes before a server does when their leader is gone.
func votersBefore(servers []hraft.Server, leader, id hraft.ServerID) int {
	before := 0
	for _, s := range servers {
		if s.ID == id {
			break
		}
		if s.Suffrage == hraft.Voter && s.ID != leader {
			before++
		}
	}
	return before
}
