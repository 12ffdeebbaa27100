package retention

import (
	"cmp"
	"container/heap"
	"slices"
)

// diskUsage breaks down the logs on one disk.
type diskUsage struct {
	topics      []*topicUsage
	newReplicas int64 // bytes
	sealed      int64 // sum of topicUsage.sealed
	exemptDebt  int64 // sum of topicUsage.exemptDebt
}

// topicUsage is the part of a topic that is on one disk, without new replicas. Sizes are in bytes.
type topicUsage struct {
	topic int
	logs  []int
	size  int64
	// sealed is the part of size in sealed segments that nothing exempts from deletion for pressure.
	sealed int64
	// exemption is what keeps most of the topic from deletion for pressure, or "".
	exemption CauseKind
	debt      int64 // see Writer.Debt
	segments  *segmentQueue
}

// exemptDebt returns the bytes that the topic has added above the limit if it is exempt, and otherwise 0.
func (t *topicUsage) exemptDebt() int64 {
	if t.exemption == "" {
		return 0
	}
	return max(t.debt, 0)
}

func largestFirst(a, b *topicUsage) int {
	return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.topic, b.topic))
}

// measureDisk returns a disk's usage after the deletions so far.
func (p *planner) measureDisk(disk int) *diskUsage {
	u := &diskUsage{}
	byTopic := make([]*topicUsage, len(p.s.Topics))
	logs := 0
	for i := range p.s.Logs {
		l := &p.s.Logs[i]
		if l.Disk != disk {
			continue
		}
		logs++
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
	}
	d := &p.s.Disks[disk]
	keep := d.SegmentBytes(0, logs, 0) / 2
	for _, t := range u.topics {
		p.measureTopic(t, d.Writers[t.topic], keep)
		u.sealed += t.sealed
		u.exemptDebt += t.exemptDebt()
	}
	return u
}

// measureTopic derives the other fields of t from its logs, each of which retains at least keep bytes.
func (p *planner) measureTopic(t *topicUsage, w Writer, keep int64) {
	topic := &p.s.Topics[t.topic]
	t.debt = w.Debt + w.Growth
	var deletable []int
	var txnBytes, vetoedBytes int64
	for _, i := range t.logs {
		l := &p.s.Logs[i]
		remaining := p.logs[i].remaining
		t.size += remaining
		t.debt -= l.Bytes - remaining
		switch {
		case topic.IsTiered:
			txnBytes += l.TxnBytes
		case l.Vetoed:
			vetoedBytes += remaining
		case topic.Protection == "":
			deletable = append(deletable, i)
			t.sealed += p.sumSealed(i)
			txnBytes += l.TxnBytes
		}
	}
	t.segments = p.queueSegments(deletable, keep)
	switch {
	case topic.IsTiered && txnBytes > t.size/2:
		t.exemption = OpenTransaction
	case topic.IsTiered:
		t.exemption = PendingUpload
	case topic.Protection != "":
		t.exemption = ProtectedTopic
	case vetoedBytes > t.size/2:
		t.exemption = DisabledOnReplica
	case txnBytes > t.sealed:
		t.exemption = OpenTransaction
	case (topic.MinAge > 0 || topic.MinBytes > 0) && t.sealed <= t.size/2:
		t.exemption = MinRetention
	}
}

// sumSealed returns the size of a log's remaining sealed segments that retention.min.* does not cover.
func (p *planner) sumSealed(log int) (bytes int64) {
	l, lp := &p.s.Logs[log], &p.logs[log]
	for _, seg := range l.Closed[lp.next:] {
		if !p.s.Topics[l.Topic].allowsDeletion(seg, lp.remaining-bytes, p.s.Now) {
			break
		}
		bytes += seg.Bytes
	}
	return bytes
}

// planDisk plans the deletions for pressure on a disk and returns its resulting state.
func (p *planner) planDisk(disk int) Outcome {
	d := &p.s.Disks[disk]
	limits := d.Thresholds()
	if p.sizes[disk] <= limits.Pressure() && limits.Reject > 0 && len(d.Writers) == 0 {
		return Outcome{Size: p.sizes[disk]}
	}
	before := p.sizes[disk]
	if d.Demand && d.DeletesEarly() && before > limits.Ceiling {
		p.deleteForPressure(disk)
	}
	usage := p.measureDisk(disk)
	out := Outcome{Size: p.sizes[disk], Throttle: limits.throttle(p.sizes[disk])}
	excess := out.Size - d.deletionTarget(usage)
	out.Debts = d.carryDebts(usage, excess)
	if excess > d.maxSegmentBytes() {
		out.Reduction = min(max(d.Reduction-(before-out.Size), 0), excess)
	}
	if out.Size > min(limits.NewReplica, limits.Throttle) || limits.Reject == 0 {
		out.Excess = max(out.Size-limits.Ceiling, 0)
		out.Cause = d.findCause(usage, out.Size)
	}
	if out.Cause.Kind.IsExemption() && d.DeletesEarly() {
		out.exempt = make(map[int]bool)
		for _, t := range usage.topics {
			out.exempt[t.topic] = t.exemption != ""
		}
	}
	out.isHeavyWriter = d.heavyWriters()
	return out
}

// deletionTarget returns the size of the logs at which deletion for pressure stops.
func (d *Disk) deletionTarget(usage *diskUsage) int64 {
	return max(d.Thresholds().Ceiling+usage.newReplicas, d.Baseline)
}

// deletionRule is one reason for which disk pressure may shorten a topic.
type deletionRule struct {
	// applies reports whether the topic may lose a segment of the given size.
	applies func(t *topicUsage, bytes int64) bool
	// ignoresExempt is set if the rule frees no space for what exempt topics have added above the limit.
	ignoresExempt bool
}

// deleteForPressure deletes the segments by which the logs exceed their limit. It deletes nothing if writes would still
// be rejected.
//
// A topic above its fair share is shortened for any new records. No rule depends on the number of topics, and a topic
// within its share loses records only to its own writes or to a limit that the operator has lowered (decision 0054).
func (p *planner) deleteForPressure(disk int) {
	d := &p.s.Disks[disk]
	usage := p.measureDisk(disk)
	share := d.FairShareBytes()
	before := p.sizes[disk]
	// The topics that can be shortened also have a fair share together. Within it, exempt records fill the disk.
	shareIsExceeded := func(t *topicUsage) bool { return t.size+usage.sealed-t.sealed > share }
	isWriting := func(t *topicUsage) bool { return d.Writers[t.topic].Active && shareIsExceeded(t) }
	for _, rule := range []deletionRule{
		{applies: func(t *topicUsage, bytes int64) bool { return t.size-bytes >= share }},
		{applies: func(t *topicUsage, _ int64) bool { return before-p.sizes[disk] < d.Reduction && shareIsExceeded(t) }},
		{applies: func(t *topicUsage, bytes int64) bool { return isWriting(t) && t.debt >= bytes }, ignoresExempt: true},
		// Many topics that each owe less than a segment could fill the disk together.
		{applies: func(t *topicUsage, _ int64) bool { return isWriting(t) && t.debt > 0 }, ignoresExempt: true},
	} {
		if done := p.applyRule(disk, usage, rule); done {
			break
		}
	}
	if p.sizes[disk] <= d.Thresholds().Reject || p.s.Projected {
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

// applyRule deletes segments from the topics to which a rule applies, always from the one that is currently the
// largest. It reports whether the remaining excess is too small for the next of their segments.
func (p *planner) applyRule(disk int, usage *diskUsage, rule deletionRule) (done bool) {
	d := &p.s.Disks[disk]
	limits := d.Thresholds()
	target := d.deletionTarget(usage)
	floor := d.LogLimit() / int64(16*max(len(usage.topics), 1)) // very small topics are never shortened
	topics := &priorityQueue[*topicUsage]{items: slices.Clone(usage.topics), compare: largestFirst}
	heap.Init(topics)
	for topics.Len() > 0 && p.sizes[disk] > target {
		t := topics.items[0]
		size := p.sizes[disk]
		if rule.ignoresExempt {
			size -= usage.exemptDebt - t.exemptDebt()
		}
		if t.segments.Len() == 0 || size <= target {
			heap.Pop(topics)
			continue
		}
		bytes := t.segments.items[0].Bytes
		if t.size-bytes < floor || !rule.applies(t, bytes) {
			heap.Pop(topics)
			continue
		}
		// A segment is deleted once new records have replaced all of it. If it was written when
		// there was more space, writes could be rejected before that.
		excess := size - target
		urgent := size > limits.Throttle || p.sizes[disk] > limits.Reject
		if bytes > excess && (!urgent || excess < min(bytes/4, d.Total/50)) {
			return true
		}
		p.deleteOldest(t.segments, Pressure)
		usage.exemptDebt -= t.exemptDebt()
		t.size -= bytes
		t.sealed -= bytes
		t.debt -= bytes
		usage.sealed -= bytes
		usage.exemptDebt += t.exemptDebt()
		heap.Fix(topics, 0)
	}
	return false
}

// RepaymentRatio is the number of new bytes for which a large topic at the limit may lose one additional byte. That
// gradually makes space for smaller topics, and returns the logs to the ceiling after a replica has caught up.
const RepaymentRatio = 10

// carryDebts returns the next Writer.Debt of each topic that has one. excess is the number of bytes by which the logs
// still exceed their limit, and is negative below it.
func (d *Disk) carryDebts(usage *diskUsage, excess int64) map[int]int64 {
	debts := make(map[int]int64)
	segment := d.maxSegmentBytes()
	mean := d.meanWriterSize(usage)
	for _, t := range usage.topics {
		debt := t.debt
		switch {
		case t.exemption == "":
			if t.size >= mean {
				debt += max(d.Writers[t.topic].Growth, 0) / RepaymentRatio
			}
			// What larger topics have made space for is not owed. The slack lets a debt reach a whole segment.
			debt = min(debt, max(excess+2*segment, 0))
		case debt > 0 && usage.exemptDebt > excess:
			debt = int64(float64(debt) * float64(max(excess, 0)) / float64(usage.exemptDebt))
		}
		// Other topics may take the space that a topic has released, so it keeps no claim to more than a segment.
		if debt = max(debt, -segment); debt != 0 {
			debts[t.topic] = debt
		}
	}
	return debts
}

// meanWriterSize returns the mean size of the topics that are being written to and are not exempt, or 0.
func (d *Disk) meanWriterSize(usage *diskUsage) int64 {
	var bytes, count int64
	for _, t := range usage.topics {
		if t.exemption == "" && d.Writers[t.topic].Active {
			bytes += t.size
			count++
		}
	}
	return bytes / max(count, 1)
}
