package group

import (
	"cmp"
	"maps"
	"slices"
)

// taskAssignorInput is the sticky assignor's view of a streams group.
type taskAssignorInput struct {
	members             []taskAssignorMember // sorted by ID
	stateful, stateless []taskID
	standbys            int // replicas of each stateful task
}

type taskAssignorMember struct {
	process  string           // ID of the application instance
	previous tasks            // the last target assignment
	offsets  map[taskID]int64 // of the state that the member has on disk
}

// assignSticky is the "sticky" assignor of streams groups (KIP-1071). It returns one target per member.
//
// The members' numbers of active tasks differ by at most one, and so do their numbers of stateful active tasks. Within
// that limit a task stays with its member, or else moves to the member with the most recent copy of its state. Each
// standby is placed in a process that has no other replica of the task, so there are fewer standbys than requested if
// there are too few processes.
func assignSticky(in *taskAssignorInput) []memberTarget[tasks] {
	a := newStickyAssignor(in.members)
	// Stateful tasks go first, so that they are balanced on their own and have the first choice of members.
	a.assignActive(in.stateful)
	a.assignActive(in.stateless)
	a.assignStandbys(in.stateful, min(in.standbys, a.processes-1))
	targets := make([]memberTarget[tasks], len(in.members))
	for i, w := range a.members {
		targets[i] = memberTarget[tasks]{Assignment: w.next, Changed: !maps.Equal(w.next, w.previous)}
	}
	return targets
}

// A memberAssignment is a member's assignment while assignSticky builds it.
type memberAssignment struct {
	taskAssignorMember
	host *process
	next tasks
}

// A process is an instance of the application. Its members share a state directory.
type process struct {
	members int
	tasks   map[taskID]bool
}

type stickyAssignor struct {
	members   []*memberAssignment
	processes int
	assigned  int                            // tasks, in all roles
	owner     map[taskID]*memberAssignment   // previous active member
	copies    map[taskID][]*memberAssignment // members that have the task's state, best first
}

func newStickyAssignor(members []taskAssignorMember) *stickyAssignor {
	a := &stickyAssignor{owner: make(map[taskID]*memberAssignment), copies: make(map[taskID][]*memberAssignment)}
	processes := make(map[string]*process)
	for _, m := range members {
		if processes[m.process] == nil {
			processes[m.process] = &process{tasks: make(map[taskID]bool)}
		}
		w := &memberAssignment{taskAssignorMember: m, host: processes[m.process], next: make(tasks)}
		w.host.members++
		a.members = append(a.members, w)
		for task, r := range m.previous {
			a.copies[task] = append(a.copies[task], w)
			if r == active {
				a.owner[task] = w
			}
		}
		for task := range m.offsets {
			if m.previous[task] == 0 {
				a.copies[task] = append(a.copies[task], w)
			}
		}
	}
	for task, members := range a.copies {
		slices.SortStableFunc(members, func(x, y *memberAssignment) int {
			// A running replica is more recent than state that was left on disk.
			return cmp.Or(cmp.Compare(min(y.previous[task], 1), min(x.previous[task], 1)),
				cmp.Compare(y.offsets[task], x.offsets[task]))
		})
	}
	a.processes = len(processes)
	return a
}

// assignTask assigns a task to a member, and thereby to its process.
func (a *stickyAssignor) assignTask(w *memberAssignment, task taskID, r role) {
	w.next[task] = r
	w.host.tasks[task] = true
	a.assigned++
}

// assignActive assigns active tasks such that the members' totals still differ by at most one.
func (a *stickyAssignor) assignActive(all []taskID) {
	total := a.assigned + len(all)
	quota, extra := total/len(a.members), total%len(a.members) // extra members get quota+1
	for _, w := range a.members {
		if len(w.next) > quota {
			extra--
		}
	}
	belowQuota := func(w *memberAssignment) bool { return len(w.next) < quota }
	hasRoom := func(w *memberAssignment) bool { return belowQuota(w) || len(w.next) == quota && extra > 0 }
	owner := func(task taskID) []*memberAssignment { return []*memberAssignment{a.owner[task]} }
	remaining := slices.Clone(all)
	// Each rule is applied to all remaining tasks before the next one, so a task that must move cannot displace one
	// that could stay. The last rule always finds a member.
	for _, choose := range []func(taskID) *memberAssignment{
		func(task taskID) *memberAssignment { return firstEligible(owner(task), belowQuota) },
		func(task taskID) *memberAssignment { return firstEligible(owner(task), hasRoom) },
		func(task taskID) *memberAssignment { return firstEligible(a.copies[task], hasRoom) },
		func(taskID) *memberAssignment { return a.leastLoaded(hasRoom) },
	} {
		remaining = slices.DeleteFunc(remaining, func(task taskID) bool {
			w := choose(task)
			if w == nil {
				return false
			}
			if !belowQuota(w) {
				extra--
			}
			a.assignTask(w, task, active)
			return true
		})
	}
}

// assignStandbys assigns n standbys of each task. There must be more than n processes.
func (a *stickyAssignor) assignStandbys(all []taskID, n int) {
	limit := (a.assigned + n*len(all) + len(a.members) - 1) / len(a.members)
	var remaining []taskID
	for _, task := range all {
		for range n {
			w := firstEligible(a.copies[task],
				func(w *memberAssignment) bool { return !w.host.tasks[task] && len(w.next) < limit })
			if w == nil {
				remaining = append(remaining, task)
			} else {
				a.assignTask(w, task, standby)
			}
		}
	}
	for _, task := range remaining {
		eligible := func(w *memberAssignment) bool { return !w.host.tasks[task] }
		least := a.leastLoaded(eligible)
		// Moving a copy of the state is worthwhile only if it improves the balance.
		w := firstEligible(a.copies[task],
			func(w *memberAssignment) bool { return eligible(w) && len(w.next) <= len(least.next) })
		a.assignTask(cmp.Or(w, least), task, standby)
	}
}

// firstEligible returns the first eligible member, or nil. It skips nil elements, which stand for a task without a
// previous owner.
func firstEligible(members []*memberAssignment, eligible func(*memberAssignment) bool) *memberAssignment {
	for _, w := range members {
		if w != nil && eligible(w) {
			return w
		}
	}
	return nil
}

// leastLoaded returns the eligible member with the fewest tasks in the process with the fewest tasks per member.
func (a *stickyAssignor) leastLoaded(eligible func(*memberAssignment) bool) (best *memberAssignment) {
	for _, w := range a.members {
		if eligible(w) && (best == nil || cmp.Or(
			// Tasks per member, cross-multiplied to avoid a division.
			cmp.Compare(len(w.host.tasks)*best.host.members, len(best.host.tasks)*w.host.members),
			cmp.Compare(len(w.next), len(best.next))) < 0) {
			best = w
		}
	}
	return best
}
