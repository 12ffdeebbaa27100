package raft

import (
	"sync/atomic"
	"time"

	hraft "github.com/hashicorp/raft"
)

// stopwatch tells for how long an operation has been in hand. One goroutine begins and ends them;
// the zero value is ready.
type stopwatch struct{ since atomic.Int64 } // Unix nanoseconds; 0: nothing in hand

func (s *stopwatch) begin() { s.since.Store(time.Now().UnixNano()) }
func (s *stopwatch) end()   { s.since.Store(0) }

func (s *stopwatch) age() time.Duration {
	if since := s.since.Load(); since != 0 {
		return time.Duration(time.Now().UnixNano() - since)
	}
	return 0
}

// look finds out whether this node leads and can't: a write of the log or vote, or the application
// of an entry, has been in hand for too long. Raft doesn't notice: its heartbeats go on. The node is
// muted then, so that the others elect another leader. When the operation ends, Raft finds itself
// without its lease or in an old term; if nobody else was elected meanwhile, it may lead again.
func (n *Node) look(inst *instance) {
	age := max(inst.storage.writing.age(), n.fsm.applying.age())
	stuck := age > n.opt.Timing.Stuck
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
