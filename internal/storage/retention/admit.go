package retention

import (
	"cmp"
	"slices"
)

// admitReplicas assigns free space to the replicas that are catching up, returns those that do not
// fit, and sets each outcome's CopyBudget. A replica gets space for its whole lag or none, so that
// partial copies do not fill the disk. Lagging replicas come first, then the smallest lag.
func (p *planner) admitReplicas(outcomes []Outcome) (paused []Pause) {
	var waiting []int
	for i := range p.s.Logs {
		if l := &p.s.Logs[i]; l.Role != Established && l.Lag > 0 {
			waiting = append(waiting, i)
		}
	}
	slices.SortStableFunc(waiting, func(i, j int) int {
		a, b := &p.s.Logs[i], &p.s.Logs[j]
		return cmp.Or(cmp.Compare(a.Role, b.Role), cmp.Compare(a.Lag, b.Lag))
	})
	diskSizes := slices.Clone(p.sizes)
	topicSizes := p.s.TopicSizes()
	counts, _ := p.s.LogCounts()
	for _, i := range waiting {
		l := &p.s.Logs[i]
		t := &p.s.Topics[l.Topic]
		limits := p.s.Disks[l.Disk].Thresholds()
		available := limits.Reject - diskSizes[l.Disk]
		if l.Role == New {
			available = limits.NewReplica - diskSizes[l.Disk]
		}
		if l.Role == New && t.LimitIsLocal && !t.Kept && !t.IsTiered {
			// The leader's logs can exceed the same share by one segment each.
			slack := int64(counts[l.Topic]) * SegmentBytes(t.Limit, counts[l.Topic])
			available = min(available, t.Limit+slack-topicSizes[l.Topic])
		}
		required := p.s.requiredBytes(l)
		if required > available {
			paused = append(paused, Pause{i, max(available, 0)})
			continue
		}
		diskSizes[l.Disk] += required
		topicSizes[l.Topic] += required
	}
	for i := range outcomes {
		outcomes[i].CopyBudget = max(p.s.Disks[i].Thresholds().NewReplica-diskSizes[i], 0)
	}
	return paused
}
