package raft

import (
	"context"
	"fmt"
	"time"

	hraft "github.com/hashicorp/raft"
)

// Verify returns the term in which this node leads, once a majority of voters has confirmed its leadership at since
// or later. Its state was therefore current at that time. Recent heartbeats often suffice, so that no request is
// needed.
//
// Raft's VerifyLeader is not used because it counts any response that arrives after the call. A process that was
// paused may read responses sent before another leader was elected. It also counts non-voters.
//
// It fails with ErrNotLeader, ErrClosed, ErrNoSpace or ErrStorage unless this node is a working leader. If ctx is done
// first, the error wraps ErrOutcomeUnknown.
func (n *Node) Verify(ctx context.Context, since time.Time) (term uint64, err error) {
	return n.awaitConfirmation(ctx, since, (*instance).servers)
}

// awaitConfirmation is Verify for the voters among the given servers.
func (n *Node) awaitConfirmation(ctx context.Context, since time.Time, servers func(*instance) []hraft.Server,
) (term uint64, err error) {
	for requested := false; ; requested = true {
		changed := n.changed.wait()
		n.mu.Lock()
		inst, isLeader := n.instance, n.leader && !n.stalled
		n.mu.Unlock()
		if inst == nil || !isLeader {
			return 0, n.unavailableReason()
		}
		responded := inst.link.activity.wait()
		if term, ok := n.isConfirmed(inst, servers(inst), since); ok {
			return term, nil
		}
		if !requested {
			forceHeartbeatTick(inst.raft)
		}
		select {
		case <-responded:
		case <-changed:
		case <-ctx.Done():
			return 0, fmt.Errorf("%w: %w", ErrOutcomeUnknown, context.Cause(ctx))
		}
	}
}

// isConfirmed returns the current term and reports whether a majority of the voters among servers has confirmed this
// node's leadership at since or later.
func (n *Node) isConfirmed(inst *instance, servers []hraft.Server, since time.Time) (term uint64, ok bool) {
	r, now := inst.raft, time.Now()
	term = r.CurrentTerm()
	at := inst.link.quorumConfirmedAt(term, servers, n.id, now)
	return term, !at.Before(since) && r.State() == hraft.Leader && r.CurrentTerm() == term
}
