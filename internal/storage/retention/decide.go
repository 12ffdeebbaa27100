package retention

import (
	"cmp"
	"container/heap"
	"slices"
)

// Decide plans early deletions, throttles and replica pauses. It does not modify s.
func Decide(s *State) Plan {
	p := planner{s: s, logs: make([]logPlan, len(s.Logs)), sizes: s.DiskSizes()}
	for i := range s.Logs {
		p.logs[i].remaining = s.Logs[i].Bytes
	}
	p.enforceShares()
	p.evict()
	plan := Plan{Disks: make([]Outcome, len(s.Disks))}
	for i := range s.Disks {
		plan.Disks[i] = p.planDisk(i)
	}
	plan.Deletions = p.listDeletions()
	plan.Paused = p.admitReplicas(plan.Disks)
	return plan
}

// planner holds a plan under construction.
type planner struct {
	s     *State
	logs  []logPlan
	sizes []int64 // of the logs on each disk, after the deletions so far
}

// logPlan is the part of a plan that concerns one log.
type logPlan struct {
	next      int   // index in Log.Closed of the oldest remaining segment
	remaining int64 // bytes
	deleted   [3]struct {
		segments int
		bytes    int64
	} // by Reason
}

func (p *planner) listDeletions() (deletions []Deletion) {
	for log := range p.logs {
		count := 0
		for reason, d := range p.logs[log].deleted {
			if d.segments > 0 {
				count += d.segments
				start := p.s.Logs[log].Closed[count-1].Next
				if p.s.Topics[p.s.Logs[log].Topic].IsTiered {
					reason = int(Eviction)
				}
				deletions = append(deletions, Deletion{log, d.segments, d.bytes, start, Reason(reason)})
			}
		}
	}
	return deletions
}

// deleteSegment adds a log's oldest remaining segment to the plan, and restoreSegment reverts
// that. Both return the segment's size.
func (p *planner) deleteSegment(log int, r Reason) int64  { return p.moveStart(log, r, 1) }
func (p *planner) restoreSegment(log int, r Reason) int64 { return p.moveStart(log, r, -1) }

func (p *planner) moveStart(log int, r Reason, step int) int64 {
	l, lp := &p.s.Logs[log], &p.logs[log]
	size := l.Closed[min(lp.next, lp.next+step)].Bytes
	change := int64(step) * size
	lp.next += step
	lp.deleted[r].segments += step
	lp.deleted[r].bytes += change
	lp.remaining -= change
	p.sizes[l.Disk] -= change
	return size
}

// candidate is a segment of a log.
type candidate struct {
	log int
	Segment
}

func compareAge(a, b candidate) int {
	return cmp.Or(cmp.Compare(a.Newest, b.Newest), cmp.Compare(a.log, b.log))
}

// nextCandidate returns a log's oldest remaining segment, and reports whether it can be deleted
// without violating retention.min.* or leaving the log fewer than keep bytes.
func (p *planner) nextCandidate(log int, keep int64) (candidate, bool) {
	l, lp := &p.s.Logs[log], &p.logs[log]
	t := &p.s.Topics[l.Topic]
	if t.Kept || l.Role != Established && !t.IsTiered || lp.next == len(l.Closed) {
		return candidate{}, false
	}
	seg := l.Closed[lp.next]
	return candidate{log, seg}, lp.remaining-seg.Bytes >= keep && t.allowsDeletion(seg, lp.remaining, p.s.Now)
}

// segmentQueue yields the deletable segments of a set of logs, oldest first.
type segmentQueue struct {
	priorityQueue[candidate]
	keep int64 // bytes that each log retains
}

func (p *planner) queueSegments(logs []int, keep int64) *segmentQueue {
	q := &segmentQueue{priorityQueue[candidate]{compare: compareAge}, keep}
	for _, log := range logs {
		if c, ok := p.nextCandidate(log, keep); ok {
			q.items = append(q.items, c)
		}
	}
	heap.Init(q)
	return q
}

// deleteOldest deletes the first segment of a non-empty queue and returns its size.
func (p *planner) deleteOldest(q *segmentQueue, r Reason) int64 {
	log := q.items[0].log
	size := p.deleteSegment(log, r)
	if c, ok := p.nextCandidate(log, q.keep); ok {
		q.items[0] = c
		heap.Fix(q, 0)
	} else {
		heap.Pop(q)
	}
	return size
}

// enforceShares reduces each topic to its share. The topic's logs form a pool, so a busier
// partition retains more, but each retains at least half of an equal part.
func (p *planner) enforceShares() {
	sizes := make([]int64, len(p.s.Topics))
	logs := make([][]int, len(p.s.Topics))
	for i := range p.s.Logs {
		if l := &p.s.Logs[i]; p.s.Topics[l.Topic].Limit >= 0 && l.Role != New {
			sizes[l.Topic] += l.Bytes
			logs[l.Topic] = append(logs[l.Topic], i)
		}
	}
	for t, logs := range logs {
		limit := p.s.Topics[t].Limit
		excess := sizes[t] - limit
		if len(logs) == 0 || excess <= 0 {
			continue
		}
		q := p.queueSegments(logs, limit/int64(len(logs))/2)
		for q.Len() > 0 && excess > 0 {
			excess -= p.deleteOldest(q, Share)
		}
		p.restoreSurplus(logs, -excess)
	}
}

// restoreSurplus reverts share deletions of up to surplus bytes, newest first. A large segment can
// make the deletion of smaller, older ones unnecessary.
func (p *planner) restoreSurplus(logs []int, surplus int64) {
	var last []candidate
	for _, log := range logs {
		if next := p.logs[log].next; next > 0 {
			last = append(last, candidate{log, p.s.Logs[log].Closed[next-1]})
		}
	}
	slices.SortFunc(last, compareAge)
	for _, c := range slices.Backward(last) {
		for lp := &p.logs[c.log]; lp.next > 0 && p.s.Logs[c.log].Closed[lp.next-1].Bytes <= surplus; {
			surplus -= p.restoreSegment(c.log, Share)
		}
	}
}

// priorityQueue implements heap.Interface. items[0] is the smallest item.
type priorityQueue[T any] struct {
	items   []T
	compare func(a, b T) int
}

func (q *priorityQueue[T]) Len() int           { return len(q.items) }
func (q *priorityQueue[T]) Swap(i, j int)      { q.items[i], q.items[j] = q.items[j], q.items[i] }
func (q *priorityQueue[T]) Less(i, j int) bool { return q.compare(q.items[i], q.items[j]) < 0 }
func (q *priorityQueue[T]) Push(x any)         { q.items = append(q.items, x.(T)) }
func (q *priorityQueue[T]) Pop() any {
	last := q.items[len(q.items)-1]
	q.items = q.items[:len(q.items)-1]
	return last
}
