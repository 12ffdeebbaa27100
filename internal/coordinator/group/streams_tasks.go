package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// taskID identifies a task: the work of one subtopology on one partition of each of its source topics.
type taskID struct {
	subtopology string
	partition   int32
}

func (t taskID) String() string { return fmt.Sprintf("%s-%d", t.subtopology, t.partition) }

func (t taskID) compare(o taskID) int {
	return cmp.Or(cmp.Compare(t.subtopology, o.subtopology), cmp.Compare(t.partition, o.partition))
}

func sortedTasks[V any](m map[taskID]V) []taskID {
	return slices.SortedFunc(maps.Keys(m), taskID.compare)
}

// role is what a member does with a task. The zero value means that it does not have the task.
type role int8

const (
	active  role = iota + 1 // processes records
	standby                 // keeps a copy of the state
	warmup                  // restores the state in order to become active; the sticky assignor never assigns it
)

// tasks is a member's target assignment. It is immutable once published.
type tasks map[taskID]role

// assignedTasks is a member's current assignment. It is immutable once published.
type assignedTasks map[taskID]assignedTask

type assignedTask struct {
	role  role
	epoch int32 // in which an active task was assigned; 0 for other roles
}

func (h assignedTasks) roles() tasks {
	out := make(tasks, len(h))
	for task, held := range h {
		out[task] = held.role
	}
	return out
}

// taskList is the structure of the messages and records that list a subtopology's tasks.
type taskList = struct {
	SubtopologyId string
	Partitions    []int32
}

// encodeTasks returns the tasks that have a role, in order. The result is not nil.
func encodeTasks[L ~taskList](all tasks, r role) []L {
	var lists []taskList
	for _, task := range sortedTasks(all) {
		if all[task] != r {
			continue
		}
		if len(lists) == 0 || lists[len(lists)-1].SubtopologyId != task.subtopology {
			lists = append(lists, taskList{SubtopologyId: task.subtopology})
		}
		last := &lists[len(lists)-1]
		last.Partitions = append(last.Partitions, task.partition)
	}
	out := make([]L, len(lists))
	for i, l := range lists {
		out[i] = L(l)
	}
	return out
}

// decodeTasks returns the listed tasks. A task that is listed twice has the first of its roles.
func decodeTasks[L ~taskList](actives, standbys, warmups []L) tasks {
	out := make(tasks)
	for i, lists := range [][]L{warmups, standbys, actives} {
		for _, l := range lists {
			for _, p := range taskList(l).Partitions {
				out[taskID{taskList(l).SubtopologyId, p}] = warmup - role(i)
			}
		}
	}
	return out
}
