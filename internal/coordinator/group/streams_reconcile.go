package group

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// taskReconciliation moves one member of a streams group toward its target assignment. The member first revokes
// tasks in its old epoch. It acquires a task only when that leaves the task with at most one active member, and with
// at most one member in each process, whose members share a state directory.
type taskReconciliation struct {
	member     *streamsMember
	storedID   string // under which taskOwners lists the member
	epoch      int32  // of the target assignment
	target     tasks
	taskOwners map[taskID][]taskOwner
	owned      tasks // reported by the client, or nil if it sent none
}

// next returns the member's next state, which may be its current one.
func (r *taskReconciliation) next() (*streamsMember, error) {
	switch m := r.member; {
	case m.reconciledTo(r.epoch), m.state == unrevokedPartitions && r.ownsAny(m.revoking):
		// There is nothing to do, or the client has yet to confirm a revocation.
		return m, nil
	case m.state == unrevokedPartitions:
		// The revocation is confirmed. If a newer target requires another, that one gets its own epoch.
		return r.computeNext(m.epoch + 1), nil
	case m.state == stable, m.state == unreleasedPartition, r.owned != nil && len(r.owned) == 0:
		// A state that this version does not know is safe to leave only once the client has no tasks.
		return r.computeNext(m.epoch), nil
	}
	return nil, protocol.Reject(protocol.ErrFencedMemberEpoch,
		"The streams group member is in a unknown state. The member must abandon all its tasks and rejoin.")
}

// ownsAny reports whether the client may still have any of the given tasks in the given role. A client that sent no
// list is assumed to have them all.
func (r *taskReconciliation) ownsAny(revoking assignedTasks) bool {
	for task, held := range revoking {
		if r.owned == nil || r.owned[task] == held.role {
			return true
		}
	}
	return false
}

// isAvailable reports whether no other member prevents this one from having a task in a role.
func (r *taskReconciliation) isAvailable(task taskID, want role) bool {
	return !slices.ContainsFunc(r.taskOwners[task], func(h taskOwner) bool {
		return h.member.id != r.storedID && (want == active && h.role == active || h.member.process == r.member.process)
	})
}

// computeNext derives the member's next state from its current and target assignments. The member moves to the target's
// epoch, or to revocationEpoch if it must revoke tasks first.
func (r *taskReconciliation) computeNext(revocationEpoch int32) *streamsMember {
	next := *r.member
	next.assigned, next.revoking = r.splitTasks()
	if r.ownsAny(next.revoking) {
		next.advance(revocationEpoch, unrevokedPartitions)
		return &next
	}
	state := stable
	for task, want := range r.target {
		switch {
		case next.assigned[task].role == want:
		case !r.isAvailable(task, want):
			state = unreleasedPartition
		case want == active:
			next.assigned[task] = assignedTask{active, r.epoch}
		default:
			next.assigned[task] = assignedTask{role: want}
		}
	}
	next.revoking = nil
	next.advance(r.epoch, state)
	return &next
}

// splitTasks splits the member's tasks into those it keeps and those it revokes. A task that only changes its role
// stays with the member, which would otherwise discard the task's in-memory state.
func (r *taskReconciliation) splitTasks() (kept, revoking assignedTasks) {
	kept, revoking = make(assignedTasks, len(r.target)), make(assignedTasks)
	for task, held := range r.member.assigned {
		switch want := r.target[task]; {
		case want == held.role, want == active: // a replica remains one until it can be promoted
			kept[task] = held
		case want != 0 && r.isAvailable(task, want):
			kept[task] = assignedTask{role: want}
			if held.role == active {
				revoking[task] = held
			}
		default:
			revoking[task] = held
		}
	}
	return kept, revoking
}

// sameState reports whether m and o have the same epoch, state and current assignment.
func (m *streamsMember) sameState(o *streamsMember) bool {
	return m == o || m.sameEpochs(&o.baseMember) && maps.Equal(m.assigned, o.assigned) &&
		maps.Equal(m.revoking, o.revoking)
}
