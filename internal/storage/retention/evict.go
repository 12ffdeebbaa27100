package retention

import "math"

// This file decides how much the tiered topics on a disk evict. Which records they may evict is not decided here: the State lists only
// their evictable segments, and commitlog.Log.Evict enforces the same bound.

const (
	// evictionPercent is the percentage of a disk's pressure threshold at which eviction begins. The rest is space for the records
	// that arrive during an upload, so that those cause neither early deletion nor throttling.
	evictionPercent = 80
	// catchUpSegments is the space that a replica of a tiered topic needs to catch up, in segments. Such a replica evicts while it
	// copies, so it needs only a few segments, however far behind it is.
	catchUpSegments = 4
)

// EvictionLimit returns the total size of the logs above which tiered topics evict their oldest records.
func (d *Disk) EvictionLimit() int64 { return percent(d.Thresholds().Pressure(), evictionPercent) }

// requiredBytes returns the space that a replica needs to catch up.
func (s *State) requiredBytes(l *Log) int64 {
	if s.Topics[l.Topic].IsTiered {
		return min(l.Lag, catchUpSegments*s.Disks[l.Disk].maxSegmentBytes())
	}
	return l.Lag
}

// evictionTargets returns for each disk the total size of the logs down to which tiered topics evict. The target also leaves
// space for the replicas that are catching up. It is MaxInt64 for a disk without a tiered topic.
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

// evict plans the eviction of the oldest segments of all tiered topics on each disk, until the disk has reached its target.
// Eviction loses no records. So unlike early deletion, it need not be enabled, and leaves no topic a fair share of the disk.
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
		const keptBytesPerLog = 0
		for q := p.queueSegments(logs, keptBytesPerLog); q.Len() > 0 && p.sizes[disk] > target; {
			p.deleteOldest(q, Eviction)
		}
	}
}

// findPendingUpload explains a disk that is under pressure, whose logs have size bytes in all. If the disk would be below
// its pressure threshold without the tiered topics that wait for their uploads, it returns the largest of those topics.
// Otherwise it returns nil.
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
