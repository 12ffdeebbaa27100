package retention

import "math"

// evictionPercent leaves space for the records that arrive during an upload, so that they cause neither deletion nor throttling.
const evictionPercent = 80

// EvictionLimit returns the total size of the logs above which tiered topics evict their oldest records.
func (d *Disk) EvictionLimit() int64 { return percent(d.Thresholds().Pressure(), evictionPercent) }

// requiredBytes returns the space that a replica needs to catch up. One of a tiered topic evicts what it has copied.
func (s *State) requiredBytes(l *Log) int64 {
	if s.Topics[l.Topic].IsTiered {
		return min(l.Lag, 4*s.Disks[l.Disk].maxSegmentBytes())
	}
	return l.Lag
}

// evictionTargets returns the size to which eviction reduces the logs on each disk. It is MaxInt64 without a tiered topic.
func (s *State) evictionTargets() []int64 {
	required := make([]int64, len(s.Disks))
	hasTiered := make([]bool, len(s.Disks))
	for i := range s.Logs {
		l := &s.Logs[i]
		required[l.Disk] += s.requiredBytes(l)
		hasTiered[l.Disk] = hasTiered[l.Disk] || s.Topics[l.Topic].IsTiered
	}
	targets := make([]int64, len(s.Disks))
	for i := range targets {
		targets[i] = math.MaxInt64
		if hasTiered[i] {
			d := &s.Disks[i]
			targets[i] = min(d.EvictionLimit(), d.Thresholds().NewReplica-required[i])
		}
	}
	return targets
}

// evict frees the oldest segments of all tiered topics on each disk. That loses no records, so neither shares nor consent apply.
func (p *planner) evict() {
	for disk, target := range p.s.evictionTargets() {
		if p.sizes[disk] <= target {
			continue
		}
		var logs []int
		for i := range p.s.Logs {
			if l := &p.s.Logs[i]; l.Disk == disk && p.s.Topics[l.Topic].IsTiered {
				logs = append(logs, i)
			}
		}
		for q := p.queueSegments(logs, 0); q.Len() > 0 && p.sizes[disk] > target; {
			p.deleteOldest(q, Eviction)
		}
	}
}

// findPendingUpload returns the largest tiered topic if eviction would relieve a disk once the uploads are done, and otherwise nil.
func (d *Disk) findPendingUpload(usage *diskUsage, size int64) (largest *topicUsage) {
	for _, t := range usage.topics {
		if t.exemption != PendingUpload {
			continue
		}
		size -= t.size
		if largest == nil || t.size > largest.size {
			largest = t
		}
	}
	if size > d.Thresholds().Pressure() {
		return nil
	}
	return largest
}
