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
	process  string
	previous tasks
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
	a.assignActive(in.stateful)
	a.assignActive(in.stateless)
	a.assignStandbys(in.stateful, min(in.standbys, a.processes-1))
	targets := make([]memberTarget[tasks], len(in.members))
	for i, w := range a.workers {
		targets[i] = memberTarget[tasks]{Assignment: w.next, Changed: !maps.Equal(w.next, w.previous)}
	}
	return targets
}

// A worker is a member during assignSticky.
type worker struct {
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
	workers   []*worker
	processes int
	assigned  int                  // tasks, in all roles
	owner     map[taskID]*worker   // previous active member
	copies    map[taskID][]*worker // members that have the task's state, best first
}

func newStickyAssignor(members []taskAssignorMember) *stickyAssignor {
	a := &stickyAssignor{owner: make(map[taskID]*worker), copies: make(map[taskID][]*worker)}
	processes := make(map[string]*process)
	for _, m := range members {
		if processes[m.process] == nil {
			processes[m.process] = &process{tasks: make(map[taskID]bool)}
		}
		w := &worker{taskAssignorMember: m, host: processes[m.process], next: make(tasks)}
		w.host.members++
		a.workers = append(a.workers, w)
		for task, r := range m.previous {
			if a.copies[task] = append(a.copies[task], w); r == active {
				a.owner[task] = w
			}
		}
		for task := range m.offsets {
			if m.previous[task] == 0 {
				a.copies[task] = append(a.copies[task], w)
			}
		}
	}
	for task, workers := range a.copies {
		slices.SortStableFunc(workers, func(x, y *worker) int {
			// A running replica is more recent than state that was left on disk.
			return cmp.Or(cmp.Compare(min(y.previous[task], 1), min(x.previous[task], 1)),
				cmp.Compare(y.offsets[task], x.offsets[task]))
		})
	}
	a.processes = len(processes)
	return a
}

func (a *stickyAssignor) give(w *worker, task taskID, r role) {
	w.next[task], w.host.tasks[task] = r, true
	a.assigned++
}

// assignActive assigns active tasks such that the members' totals still differ by at most one.
func (a *stickyAssignor) assignActive(all []taskID) {
	total := a.assigned + len(all)
	quota, extra := total/len(a.workers), total%len(a.workers) // extra members get quota+1
	for _, w := range a.workers {
		if len(w.next) > quota {
			extra--
		}
	}
	belowQuota := func(w *worker) bool { return len(w.next) < quota }
	hasRoom := func(w *worker) bool { return belowQuota(w) || len(w.next) == quota && extra > 0 }
	owner := func(task taskID) []*worker { return []*worker{a.owner[task]} }
	remaining := slices.Clone(all)
	for _, choose := range []func(taskID) *worker{
		func(task taskID) *worker { return firstWorker(owner(task), belowQuota) },
		func(task taskID) *worker { return firstWorker(owner(task), hasRoom) },
		func(task taskID) *worker { return firstWorker(a.copies[task], hasRoom) },
		func(taskID) *worker { return a.leastLoaded(hasRoom) },
	} {
		remaining = slices.DeleteFunc(remaining, func(task taskID) bool {
			w := choose(task)
			if w == nil {
				return false
			}
			if !belowQuota(w) {
				extra--
			}
			a.give(w, task, active)
			return true
		})
	}
}

// assignStandbys assigns n standbys of each task. There must be more than n processes.
func (a *stickyAssignor) assignStandbys(all []taskID, n int) {
	limit := (a.assigned + n*len(all) + len(a.workers) - 1) / len(a.workers)
	var remaining []taskID
	for _, task := range all {
		for range n {
			w := firstWorker(a.copies[task], func(w *worker) bool { return !w.host.tasks[task] && len(w.next) < limit })
			if w == nil {
				remaining = append(remaining, task)
			} else {
				a.give(w, task, standby)
			}
		}
	}
	for _, task := range remaining {
		eligible := func(w *worker) bool { return !w.host.tasks[task] }
		least := a.leastLoaded(eligible)
		// Moving a copy of the state is worthwhile only if it improves the balance.
		w := firstWorker(a.copies[task], func(w *worker) bool { return eligible(w) && len(w.next) <= len(least.next) })
		a.give(cmp.Or(w, least), task, standby)
	}
}

func firstWorker(workers []*worker, eligible func(*worker) bool) *worker {
	for _, w := range workers {
		if w != nil && eligible(w) {
			return w
		}
	}
	return nil
}

// leastLoaded returns the eligible member with the fewest tasks in the process with the fewest tasks per member.
func (a *stickyAssignor) leastLoaded(eligible func(*worker) bool) (best *worker) {
	for _, w := range a.workers {
		if eligible(w) && (best == nil || cmp.Or(
			cmp.Compare(len(w.host.tasks)*best.host.members, len(best.host.tasks)*w.host.members),
			cmp.Compare(len(w.next), len(best.next))) < 0) {
			best = w
		}
	}
	return best
}
