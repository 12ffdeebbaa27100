package raft

import (
	"sync/atomic"
	"time"

	hraft "github.com/hashicorp/raft"
)

// stopwatch times operations that run one at a time. The zero value is ready.
type stopwatch struct {
	since atomic.Int64 // start of the running operation in Unix nanoseconds; 0: none
	ended atomic.Int64 // end of the last operation in Unix nanoseconds
	peak  atomic.Int64 // longest recent duration in nanoseconds; each faster operation reduces it by a quarter
}

// latencyExpiry is how long a measured latency is used if no further operation runs.
const latencyExpiry = 5 * time.Minute

func (s *stopwatch) begin() { s.since.Store(time.Now().UnixNano()) }

func (s *stopwatch) end() {
	s.peak.Store(int64(min(max(s.age(), s.latency()/4*3), maxBackoff)))
	s.ended.Store(time.Now().UnixNano())
	s.since.Store(0)
}

func (s *stopwatch) running() bool { return s.since.Load() != 0 }

func (s *stopwatch) age() time.Duration {
	if since := s.since.Load(); since != 0 {
		return time.Duration(time.Now().UnixNano() - since)
	}
	return 0
}

// latency returns the duration of the slowest recent operation, or 0 if there was none.
func (s *stopwatch) latency() time.Duration {
	if time.Duration(time.Now().UnixNano()-s.ended.Load()) > latencyExpiry {
		return 0
	}
	return time.Duration(s.peak.Load())
}

// exceeds reports whether the running operation has taken longer than base plus twice the recent latency. If
// all servers are slow, replacing the leader does not help; each successor has measured its own election.
func (s *stopwatch) exceeds(base time.Duration) bool {
	return s.age() > min(base+2*s.latency(), max(base, maxBackoff))
}

// urgentStallTimeout replaces Timing.StallTimeout while Options.HasSlowDisk applies.
const urgentStallTimeout = 100 * time.Millisecond

// checkStalled detects a leader whose log write, vote write or entry application has been running for too long. Raft
// does not notice this, because its heartbeats continue. The node is then muted so that the others elect a new
// leader. When the operation completes, Raft finds its lease expired or its term stale; if no other leader was
// elected, it may lead again.
func (n *Node) checkStalled(inst *instance) {
	age := max(inst.storage.writing.age(), n.fsm.applying.age())
	isUrgent := inst.storage.writing.exceeds(urgentStallTimeout) && n.opt.HasSlowDisk != nil && n.opt.HasSlowDisk()
	stalled := isUrgent || inst.storage.writing.exceeds(n.opt.Timing.StallTimeout) || n.fsm.applying.exceeds(n.opt.Timing.StallTimeout)
	n.mu.Lock()
	was, leader := n.stalled, n.leader
	n.mu.Unlock()
	switch {
	case stalled == was:
		return
	case stalled && leader && !isSoleVoter(inst.servers(), n.id):
		n.opt.Log.Error("metadata leader stalled; stepping down",
			"dir", n.opt.Dir, "duration", age)
	case stalled:
		return
	default:
		n.opt.Log.Info("metadata log recovered from stall", "dir", n.opt.Dir)
	}
	n.mu.Lock()
	n.stalled = stalled
	n.mu.Unlock()
	inst.link.muted.Store(stalled)
	n.syncLeadership(inst)
}

// syncLeadership updates the node's leadership state from Raft's.
func (n *Node) syncLeadership(inst *instance) {
	leader, currentTerm := !n.isStalled() && inst.raft.State() == hraft.Leader, inst.raft.CurrentTerm()
	was, term := n.Leading()
	switch {
	case leader && !was:
		inst.link.resetPeers()
	case was && !leader && currentTerm == term: // no other leader has been elected
		inst.link.transferLeadership(inst.servers(), n.id, term)
	}
	n.setLeader(leader, currentTerm)
}

func (n *Node) isStalled() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.stalled
}
