package raft

import (
	"slices"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Raft detects a silent leader only at random times, after one to two heartbeat timeouts. This node instead triggers
// the check as soon as the timeout expires (tickFollower), staggered by voter order: two servers that campaign at
// the same time may both fail and wait for another round.
//
// A dead process is detected before the timeout (Node.ReportDead). The first voter in the order then campaigns
// immediately, so the timeouts can be long enough for a merely slow leader to keep its role. If the leader restarts
// before it is missed, the others still consider it their leader, so it campaigns immediately.
//
// The leader sends heartbeats to all followers at once, when this node triggers them. The followers' timeouts
// therefore start together, which preserves the order.

// successorTimeout is how long one of two voters refrains from campaigning after it transfers leadership. The other
// voter needs several sequential fsyncs to take over, and on a slow disk a campaign would depose it before it has.
const successorTimeout = 30 * time.Second

// tick drives heartbeats and elections, and returns the time until the next call.
func (n *Node) tick(inst *instance) time.Duration {
	n.checkStalled(inst)
	t, r := &n.opt.Timing, inst.raft
	if _, leader := r.LeaderWithID(); leader != "" {
		inst.link.ballot.reset()
	}
	switch r.State() {
	case hraft.Candidate:
		inst.link.suspendElectionTimer(inst.link.inBallot())
	case hraft.Leader:
		if inst.storage.writing.running() { // forceHeartbeatTick has no effect during a write, so Raft's own heartbeats take over
			t.setHeartbeatTimeout(r, t.HeartbeatTimeout)
		} else {
			t.setHeartbeatTimeout(r, t.leaderTimeout())
		}
		forceHeartbeatTick(r)
		return timing.UntilNextTick(t.HeartbeatInterval)
	case hraft.Follower:
		return min(n.tickFollower(inst), t.HeartbeatTimeout/2)
	}
	return t.HeartbeatInterval
}

// tickFollower starts an election if the leader is dead or has timed out, and returns the time until the next call.
func (n *Node) tickFollower(inst *instance) time.Duration {
	t, r := &n.opt.Timing, inst.raft
	_, leader := r.LeaderWithID()
	if lost := inst.lost.Load(); lost.isUnreplaced(r) && isVoter(inst.servers(), n.id) {
		delay := time.Duration(votersBefore(inst.servers(), lost.leader, n.id)) * t.Stagger
		if wait := delay - time.Since(lost.since); wait > 0 {
			return wait
		}
		if !inst.storage.writing.running() { // otherwise it may be voting for another candidate
			inst.link.campaign()
		}
		return t.HeartbeatInterval
	}
	timeout := t.HeartbeatTimeout + time.Duration(votersBefore(inst.servers(), leader, n.id))*t.Stagger
	if deadline := inst.successorDeadline.Load(); deadline != nil && time.Now().Before(*deadline) {
		timeout = max(timeout, successorTimeout)
	}
	t.setHeartbeatTimeout(r, timeout)
	lastContact := r.LastContact()
	if lastContact.IsZero() && !inst.wasLeader { // a leader would have made contact within half the timeout
		lastContact = inst.startedAt.Add(-t.HeartbeatTimeout / 2)
	}
	if wait := timeout - time.Since(lastContact); wait > 0 {
		return wait
	}
	forceHeartbeatTick(r)
	return t.HeartbeatInterval
}

// deadLeader is a leader whose process has exited.
type deadLeader struct {
	leader hraft.ServerID
	term   uint64    // in which it led
	since  time.Time // when the exit was detected
}

// isUnreplaced reports whether this follower has neither seen a new leader nor voted for a candidate since l died.
func (l *deadLeader) isUnreplaced(r *hraft.Raft) bool {
	if l == nil {
		return false
	}
	// Raft forgets its leader before it adopts a candidate's term. In the other order, these reads could return the dead
	// leader with the new term.
	term := r.CurrentTerm()
	_, leader := r.LeaderWithID()
	return leader == l.leader && term == l.term ||
		leader == "" && !r.LastContact().After(l.since)
}

// ReportDead reports that the process of the server with the given directory ID has exited. The caller must be
// certain: if that server is the leader, an election starts immediately. It does not block.
func (n *Node) ReportDead(directory protocol.UUID) {
	n.mu.Lock()
	inst := n.instance
	n.mu.Unlock()
	if inst == nil {
		return
	}
	_, leader := inst.raft.LeaderWithID()
	if _, leaderDir := n.nodeOf(leader); leader == "" || leaderDir != directory {
		return
	}
	term := inst.raft.CurrentTerm()
	if was := inst.lost.Load(); was != nil && was.leader == leader && was.term == term {
		return
	}
	inst.lost.Store(&deadLeader{leader, term, time.Now()})
	inst.tickNow.Notify()
}

func isVoter(servers []hraft.Server, id hraft.ServerID) bool {
	return slices.ContainsFunc(servers, func(s hraft.Server) bool {
		return s.ID == id && s.Suffrage == hraft.Voter
	})
}

// votersBefore returns how many voters campaign before server id when leader fails.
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
