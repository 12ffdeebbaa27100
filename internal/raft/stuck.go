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

// look finds out whether this node leads and can't: a write of the log or vote, or the application
// of an entry, has been in hand for too long. Raft doesn't notice: its heartbeats go on. The node is
// muted then, so that the others elect another leader. When the operation ends, Raft finds itself
// without its lease or in an old term; if nobody else was elected meanwhile, it may lead again.
func (n *Node) look(inst *instance) {
	age := max(inst.storage.writing.age(), n.fsm.applying.age())
	stuck := inst.storage.writing.exceeds(n.opt.Timing.Stuck) || n.fsm.applying.exceeds(n.opt.Timing.Stuck)
	n.mu.Lock()
	was, leader := n.stuck, n.leader
	n.mu.Unlock()
	switch {
	case stuck == was:
		return
	case stuck && leader && !isAlone(inst.servers(), n.id):
		n.opt.Log.Error("the metadata leader is stuck: another one has to be elected",
			"dir", n.opt.Dir, "for", age)
	case stuck:
		return
	default:
		n.opt.Log.Info("the metadata log goes on", "dir", n.opt.Dir)
	}
	n.mu.Lock()
	n.stuck = stuck
	n.mu.Unlock()
	inst.link.muted.Store(stuck)
	n.follow(inst)
}

// follow brings this node's idea of its leadership up to date with Raft's.
func (n *Node) follow(inst *instance) {
	leader, now := !n.isStuck() && inst.raft.State() == hraft.Leader, inst.raft.CurrentTerm()
	was, term := n.Leading()
	switch {
	case leader && !was:
		inst.link.forget()
	case was && !leader && now == term: // nobody else was elected
		inst.link.handOver(inst.servers(), n.id, term)
	}
	n.setLeader(leader, now)
}

func (n *Node) isStuck() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.stuck
}
