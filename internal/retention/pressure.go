package retention

import (
	"cmp"
	"container/heap"
	"slices"
)

// diskUsage breaks down the logs on one disk.
type diskUsage struct {
	topics      []*topicUsage
	logs        int
	newReplicas int64 // bytes
}

// topicUsage is the part of a topic that is on one disk, without new replicas.
type topicUsage struct {
	topic    int
	logs     []int
	size     int64 // bytes
	floor    int64 // bytes that deletion for pressure leaves
	segments *segmentQueue
}

func largestFirst(a, b *topicUsage) int {
	return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.topic, b.topic))
}

func (p *planner) measureDisk(disk int) *diskUsage {
	u := &diskUsage{}
	byTopic := make([]*topicUsage, len(p.s.Topics))
	for i := range p.s.Logs {
		l := &p.s.Logs[i]
		if l.Disk != disk {
			continue
		}
		u.logs++
		if l.Role == New {
			u.newReplicas += l.Bytes
			continue
		}
		t := byTopic[l.Topic]
		if t == nil {
			t = &topicUsage{topic: l.Topic}
			byTopic[l.Topic] = t
			u.topics = append(u.topics, t)
		}
		t.logs = append(t.logs, i)
		t.size += p.logs[i].remaining
	}
	return u
}

// planDisk plans the deletions for pressure on a disk and returns its resulting state.
func (p *planner) planDisk(disk int) Outcome {
	d := &p.s.Disks[disk]
	limits := d.Thresholds()
	if p.sizes[disk] <= limits.Ceiling && limits.Reject > 0 {
		return Outcome{Size: p.sizes[disk]}
	}
	if d.Demand && d.Ceiling < 100 {
		p.deleteForPressure(disk)
	}
	out := Outcome{Size: p.sizes[disk], Throttle: limits.throttle(p.sizes[disk])}
	_, out.isHeavyWriter = d.heavyWriters()
	if out.Size > limits.NewReplica || limits.Reject == 0 {
		out.Excess = out.Size - limits.Ceiling
		out.Cause = p.findCause(disk)
	}
	return out
}

// deleteForPressure deletes the segments by which the logs exceed their limit, always from the
// topic that is currently the largest. It deletes nothing if writes would still be rejected.
func (p *planner) deleteForPressure(disk int) {
	d := &p.s.Disks[disk]
	usage := p.measureDisk(disk)
	limits := d.Thresholds()
	target := max(limits.Ceiling+usage.newReplicas, d.Baseline)
	topics := p.queueTopics(d, usage)
	for topics.Len() > 0 && p.sizes[disk] > target {
		t := topics.items[0]
		if t.segments.Len() == 0 || t.size-t.segments.items[0].Bytes < t.floor {
			heap.Pop(topics)
			continue
		}
		// A segment is deleted once new records have replaced all of it. If it was written when
		// there was more space, or no ceiling, writes could be rejected before that.
		size := t.segments.items[0].Bytes
		excess := p.sizes[disk] - target
		urgent := p.sizes[disk] > limits.Throttle
		if size > excess && (!urgent || excess < min(size/4, d.Total/50)) {
			break
		}
		t.size -= p.deleteOldest(t.segments, Pressure)
		heap.Fix(topics, 0)
	}
	if p.sizes[disk] <= limits.Reject {
		return
	}
	for _, t := range usage.topics {
		for _, log := range t.logs {
			for p.logs[log].deleted[Pressure].segments > 0 {
				p.restoreSegment(log, Pressure)
			}
		}
	}
}

// queueTopics returns the unprotected topics on a disk, largest first, with their floors.
//
// No topic is reduced below the log limit / (16 * topic count). A topic that does not cause the
// pressure is not reduced below the size of the one that does, even if that one is protected.
func (p *planner) queueTopics(d *Disk, usage *diskUsage) *priorityQueue[*topicUsage] {
	fastest, isHeavyWriter := d.heavyWriters()
	var fastestSize int64
	if i := slices.IndexFunc(usage.topics, func(t *topicUsage) bool { return t.topic == fastest }); i >= 0 {
		fastestSize = usage.topics[i].size
	}
	q := &priorityQueue[*topicUsage]{compare: largestFirst}
	for _, t := range usage.topics {
		if p.s.Topics[t.topic].Protection != "" {
			continue
		}
		t.floor = d.LogLimit() / int64(16*len(usage.topics))
		if !isHeavyWriter(t.topic) {
			t.floor = max(t.floor, fastestSize)
		}
		t.segments = p.queueSegments(t.logs, d.SegmentBytes(0, usage.logs, 0)/2)
		q.items = append(q.items, t)
	}
	heap.Init(q)
	return q
}

// Cause is the reason why the logs on a disk cannot be kept at the ceiling.
type Cause struct {
	Kind  CauseKind
	Topic int   // index in State.Topics, or -1 if the cause is not one topic
	Bytes int64 // occupied by the cause
}

// CauseKind classifies a [Cause]. The values appear in logs, metrics and JSON output.
type CauseKind string

// The kinds of cause.
const (
	OtherFiles      CauseKind = "other_files"
	ProtectedTopic  CauseKind = "protected_topic"
	MinRetention    CauseKind = "min_retention" // retention.min.ms or retention.min.bytes
	OpenTransaction CauseKind = "open_transaction"
	NewReplicas     CauseKind = "new_replicas"
	NewestRecords   CauseKind = "newest_records" // not yet replicated, or in the last segments
	Disabled        CauseKind = "early_deletion_disabled"
	Inodes          CauseKind = "inodes"
)

// findCause returns the largest obstacle to deletion on a disk that is above its ceiling.
func (p *planner) findCause(disk int) Cause {
	d := &p.s.Disks[disk]
	usage := p.measureDisk(disk)
	size := p.sizes[disk]
	ceiling := d.Thresholds().Ceiling
	switch displaced := min(d.Baseline, size) - ceiling; {
	case displaced > max((size-ceiling)/2, size/50), d.Others > 9*size:
		return Cause{OtherFiles, -1, d.Others}
	case d.Ceiling >= 100:
		return Cause{Disabled, -1, size}
	case size-usage.newReplicas <= ceiling:
		return Cause{NewReplicas, -1, usage.newReplicas}
	}
	largest := Cause{Kind: NewestRecords, Topic: -1}
	for _, t := range usage.topics {
		if c := p.findTopicCause(t); c.Bytes > largest.Bytes {
			largest = c
		}
	}
	return largest
}

func (p *planner) findTopicCause(t *topicUsage) Cause {
	topic := &p.s.Topics[t.topic]
	var txnBytes int64
	for _, log := range t.logs {
		txnBytes += p.s.Logs[log].TxnBytes
	}
	switch {
	case topic.Protection != "":
		return Cause{ProtectedTopic, t.topic, t.size}
	case txnBytes > t.size/2:
		return Cause{OpenTransaction, t.topic, txnBytes}
	case topic.MinAge > 0 || topic.MinBytes > 0:
		return Cause{MinRetention, t.topic, t.size}
	}
	return Cause{NewestRecords, t.topic, t.size}
}
