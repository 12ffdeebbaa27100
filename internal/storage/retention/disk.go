package retention

// Disk is a file system that holds one or more log directories. All sizes are in bytes.
type Disk struct {
	Total    int64
	Others   int64 // used by files that are not part of a log, including the metadata log
	Overhead int64 // used by logs besides their records: indexes, snapshots, preallocation
	Reserve  int64 // unavailable to producers
	Ceiling  int   // log.retention.disk.usage.percent; 100 disables deletion for pressure
	// FairShare is log.retention.disk.fair.share.percent. See [Disk.FairShareBytes].
	FairShare int
	// Speculates reports whether the file system preallocates up to a segment's size for each active segment, as XFS does.
	// That space is part of Others.
	Speculates bool

	// Baseline is the size that the logs reached before other files took the space. Deletion for
	// pressure does not take them below it. See [Disk.UpdateBaseline].
	Baseline int64
	// Demand reports whether new records need space, or the operator has just lowered the ceiling.
	// Nothing is deleted for pressure without it.
	Demand bool
	// Growth is the recent net growth of each topic on the disk, by index in State.Topics. Only the
	// ratios matter. Topics that are not growing are absent.
	Growth map[int]int64
	// Writers holds the topics that have been written to or have a debt, by index in State.Topics.
	Writers map[int]Writer
	// Reduction is the number of bytes that remain to be deleted because the operator lowered the limit. Topics within
	// their fair share contribute to it, even if they are idle.
	Reduction int64
}

// Writer describes the writes to a topic on one disk, which bound what it loses within its fair share.
type Writer struct {
	Active bool  // a write was attempted recently
	Growth int64 // net change of its size since the previous plan, in bytes, without that plan's deletions
	// Debt is the number of bytes that the topic has added at the limit, and for which nothing has been deleted. It is
	// negative if the topic has lost more than that. It comes from the previous plan's Outcome.Debts.
	Debt int64
}

// DeletesEarly reports whether the operator has enabled deletion for pressure.
func (d *Disk) DeletesEarly() bool { return d.Ceiling < 100 }

// FairShareBytes returns the size up to which a topic is not shortened for the records of other topics. It is a fixed
// part of the limit, because the number of topics, their partitions and their configs are under the control of clients.
func (d *Disk) FairShareBytes() int64 { return percent(d.LogLimit(), d.FairShare) }

// Thresholds are total sizes of the logs on a disk, overhead included, in bytes. They are in
// ascending order however much of the disk other files use. Without early deletion, Ceiling and
// NewReplica equal Reject instead.
type Thresholds struct {
	Ceiling    int64 // above it, new records displace old ones
	NewReplica int64 // a new replica is copied only if the logs stay below it
	Throttle   int64 // above it, producers are throttled
	Reject     int64 // above it, only the reserve is free and writes are rejected
}

// Pressure returns the size above which the broker starts to delete or to throttle.
func (t Thresholds) Pressure() int64 { return min(t.Ceiling, t.Throttle) }

// maxThrottledBytes bounds the space in which producers are throttled without early deletion. On a large disk, a
// percentage would slow them down long before it is full.
const maxThrottledBytes = 1 << 30

// Thresholds returns the disk's thresholds.
func (d *Disk) Thresholds() Thresholds {
	available := max(d.Total-d.Others, 0)
	reject := max(available-d.Reserve, 0)
	if !d.DeletesEarly() {
		throttle := reject - min(reject/20, maxThrottledBytes)
		return Thresholds{Ceiling: reject, NewReplica: reject, Throttle: throttle, Reject: reject}
	}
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
// of logs, unless segment.bytes is smaller. share is the size that the topic's share requires, or 0.
//
// Every log has room for four segments, so that deletion leaves each its newest records. A large
// log gets larger segments, up to 1/64 of the space. That also holds without early deletion: on a full
// disk, DeleteRecords and enabling early deletion can free only sealed segments.
//
// If the file system speculates, every log has room for sixteen segments instead. Logs that receive equal traffic preallocate
// at the same moment, and with four segments each, they would take more than the space between the ceiling and the reserve.
func (d *Disk) SegmentBytes(share int64, logs int, logBytes int64) int64 {
	segmentsPerLog := 4
	if d.Speculates {
		segmentsPerLog = 16
	}
	size := min(max(d.LogLimit()/int64(segmentsPerLog*max(logs, 1)), logBytes/16, minDiskSegment), d.maxSegmentBytes())
	if share > 0 {
		return min(share, size)
	}
	return size
}

func (d *Disk) maxSegmentBytes() int64 { return max(d.LogLimit()/64, minDiskSegment) }

// CompactedSegmentBytes returns the size at which a compacted log rolls at the latest, or 0 if the disk has no reserve.
// Compaction on a full disk writes one segment at a time into the reserve, half of which followers may have used.
func (d *Disk) CompactedSegmentBytes() int64 {
	if d.Reserve == 0 {
		return 0
	}
	return max(d.Reserve/4, minDiskSegment)
}

// heavyWriters returns a predicate for the topics that grow at least a quarter as fast as the
// fastest on the disk. If no topic grows, it holds for all.
func (d *Disk) heavyWriters() func(topic int) bool {
	var fastest int64
	for _, growth := range d.Growth {
		fastest = max(fastest, growth)
	}
	return func(topic int) bool { return 4*d.Growth[topic] >= fastest }
}
