package retention

// Disk is a file system that holds one or more log directories. All sizes are in bytes.
type Disk struct {
	Total    int64
	Others   int64 // used by files that are not part of a log, including the metadata log
	Overhead int64 // used by logs besides their records: indexes, snapshots, preallocation
	Reserve  int64 // unavailable to producers
	Ceiling  int   // log.retention.disk.usage.percent; 100 disables deletion for pressure

	// Baseline is the size that the logs reached before other files took the space. Deletion for
	// pressure does not take them below it. See [Disk.UpdateBaseline].
	Baseline int64
	// Demand reports whether new records need space, or the operator has just lowered the ceiling.
	// Nothing is deleted for pressure without it.
	Demand bool
	// Growth is the recent net growth of each topic on the disk, by index in State.Topics. Only the
	// ratios matter. Topics that are not growing are absent.
	Growth map[int]int64
}

// Thresholds are total sizes of the logs on a disk, overhead included, in bytes. They are in
// ascending order however much of the disk other files use.
type Thresholds struct {
	Ceiling    int64 // above it, new records displace old ones
	NewReplica int64 // a new replica is copied only if the logs stay below it
	Throttle   int64 // above it, producers are throttled
	Reject     int64 // above it, only the reserve is free and writes are rejected
}

// Thresholds returns the disk's thresholds. They are all equal if Ceiling is 100.
func (d *Disk) Thresholds() Thresholds {
	available := max(d.Total-d.Others, 0)
	reject := max(available-d.Reserve, 0)
	// If other files use most of the disk, the reserve is a large part of the available space.
	// Keep at least two thirds of the configured margin between the ceiling and the reserve.
	ceiling := min(percent(available, d.Ceiling), reject-percent(reject, 100-d.Ceiling)*2/3)
	margin := reject - ceiling
	// The logs on a full disk exceed the ceiling by up to a segment, so a replacement disk of the
	// same size needs some slack.
	return Thresholds{
		Ceiling: ceiling, NewReplica: ceiling + min(margin*2/5, ceiling/20), Throttle: ceiling + margin/2,
		Reject: reject,
	}
}

// percent returns p percent of n without overflow.
func percent(n int64, p int) int64 { return n/100*int64(p) + n%100*int64(p)/100 }

// Limit returns the ceiling as total disk usage, other files included.
func (d *Disk) Limit() int64 { return d.Others + d.Thresholds().Ceiling }

// LogLimit returns the total size of the logs above which new records displace old ones.
func (d *Disk) LogLimit() int64 { return max(d.Thresholds().Ceiling, d.Baseline) }

// UpdateBaseline derives d.Baseline from the disk's previous measurement. size is the current size
// of the logs, and copied is how much of their growth since then came from replicas that were
// catching up.
//
// The baseline follows the logs up to the ceiling and stays there when other files lower the
// ceiling. It is capped at 105% of the current size, not 100%: when several brokers delete at once they
// overshoot, and that must not lower the baseline step by step.
func (d *Disk) UpdateBaseline(previous *Disk, size, copied int64) {
	now := d.Thresholds()
	allowed := max(now.Ceiling, previous.LogLimit())
	allowed = max(allowed, min(allowed+copied, now.NewReplica))
	d.Baseline = min(max(previous.Baseline, min(size, allowed)), size+size/20)
}

// ResizeBaseline adjusts d.Baseline after the operator changed the ceiling, the reserve or the
// capacity. oldCeiling is the former percentage. The result does not depend on other files, so a
// change made while they fill the disk deletes no more than it would at any other time.
func (d *Disk) ResizeBaseline(oldCeiling int) {
	if d.Ceiling < oldCeiling {
		d.Baseline = d.Baseline / int64(oldCeiling) * int64(d.Ceiling)
	}
	dedicated := Disk{Total: d.Total, Reserve: d.Reserve, Ceiling: d.Ceiling}
	d.Baseline = min(d.Baseline, dedicated.Thresholds().Ceiling)
}

// throttle returns the position of size between the throttle threshold (0) and the reserve (1).
func (t Thresholds) throttle(size int64) float64 {
	if size <= t.Throttle || t.Throttle == t.Reject {
		return 0
	}
	return min(float64(size-t.Throttle)/float64(t.Reject-t.Throttle), 1)
}

// minDiskSegment is the smallest segment size derived from a disk. Below it, index files and
// inodes would cost more than the finer granularity gains.
const minDiskSegment = 64 << 10

// SegmentBytes returns the size at which a log of logBytes rolls on a disk with the given number
// of logs, or 0 if only segment.bytes applies. share is the size that the topic's share requires,
// or 0.
//
// Every log has room for four segments, so that deletion leaves each its newest records. A large
// log gets larger segments, up to 1/64 of the space.
func (d *Disk) SegmentBytes(share int64, logs int, logBytes int64) int64 {
	if d.Ceiling >= 100 {
		return share
	}
	limit := d.LogLimit()
	size := max(min(max(limit/int64(4*max(logs, 1)), logBytes/16), limit/64), minDiskSegment)
	if share > 0 {
		return min(share, size)
	}
	return size
}

// heavyWriters returns the topic that grows fastest on the disk, or -1, and a predicate for the
// topics that grow at least a quarter as fast. If no topic grows, it holds for all.
func (d *Disk) heavyWriters() (fastest int, isHeavy func(topic int) bool) {
	fastest = -1
	for topic, growth := range d.Growth {
		if maxGrowth := d.Growth[fastest]; growth > maxGrowth || growth == maxGrowth && topic < fastest {
			fastest = topic
		}
	}
	maxGrowth := d.Growth[fastest]
	return fastest, func(topic int) bool { return 4*d.Growth[topic] >= maxGrowth }
}
