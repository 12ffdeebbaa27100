package retention

// State is a snapshot of one broker's disks and logs.
type State struct {
	Now    int64 // ms since the Unix epoch
	Disks  []Disk
	Topics []Topic
	Logs   []Log
	// Projected is set by a forecast, whose sizes may far exceed the disks. Deletions are then planned even if
	// writes would be rejected afterwards.
	Projected bool
}

// Topic is the policy for all logs of a topic on this broker.
type Topic struct {
	// Limit is the topic's share in bytes (see [Rules.Share]), or Unlimited.
	Limit int64
	// LimitIsLocal reports whether Limit depends on the size of this broker's disks.
	LimitIsLocal bool
	// Kept reports whether the topic is exempt from all early deletion, including Limit: it is
	// internal, or its cleanup policy does not include delete.
	Kept bool
	// IsTiered reports whether the topic evicts instead. Log.Closed then has only the segments that tiered storage has.
	IsTiered   bool
	Protection Protection
	MinAge     int64 // retention.min.ms: younger segments are never deleted early
	MinBytes   int64 // retention.min.bytes: early deletion leaves each log at least this size
}

// allowsDeletion reports whether retention.min.* lets a log of logBytes lose its oldest segment at the time now.
func (t *Topic) allowsDeletion(oldest Segment, logBytes, now int64) bool {
	return logBytes-oldest.Bytes >= t.MinBytes && (t.MinAge <= 0 || oldest.Newest <= now-t.MinAge)
}

// Unlimited means that no limit applies.
const Unlimited = -1

// Log is the log of one replica.
type Log struct {
	Topic, Disk int   // indexes into the State
	Bytes       int64 // size of all segments
	Role        Role
	// Lag is the number of bytes that a Lagging or New replica still has to copy.
	Lag int64
	// Closed lists the sealed segments below the last stable offset, oldest first.
	Closed []Segment
	// TxnBytes is the size of the sealed segments that an open transaction keeps out of Closed.
	TxnBytes int64
	// Vetoed reports whether the partition has a replica on a broker without early deletion. A deletion affects all
	// replicas, so disk pressure does not shorten it.
	Vetoed bool
}

// Role determines whether a replica may shorten retention.
type Role uint8

const (
	// Established replicas may advance the log start offset to make room for new records.
	Established Role = iota
	// Lagging replicas have left the ISR. They catch up only into free space.
	Lagging
	// New replicas are being added or rebuilt. They are copied only if they fit below
	// Thresholds.NewReplica, and their size never causes deletion.
	New
)

// Segment is the unit of deletion.
type Segment struct {
	Bytes int64
	// Newest is the earlier of the largest record timestamp and the time of the last write, in ms
	// since the Unix epoch, so that a timestamp in the future does not pin the segment.
	Newest int64
	Next   int64 // base offset of the following segment
}

// Plan is the result of [Decide].
type Plan struct {
	Deletions []Deletion
	Paused    []Pause
	Disks     []Outcome // parallel to State.Disks
}

// Deletion removes the oldest segments of a log. Deletions of one log apply in order.
type Deletion struct {
	Log      int
	Segments int
	Bytes    int64
	NewStart int64 // resulting log start offset
	Reason   Reason
}

// Pause stops a replica from catching up, because its Lag exceeds the Available bytes.
type Pause struct {
	Log       int
	Available int64
}

// Reason is the reason for an early deletion.
type Reason uint8

// The reasons, in the order in which a plan applies them.
const (
	Share    Reason = iota // the topic exceeds its share
	Pressure               // the logs exceed the disk's limit
	Eviction               // the topic is tiered
)

// Reasons lists the reasons that lose records.
var Reasons = []Reason{Share, Pressure}

// String returns the name used in metrics and logs.
func (r Reason) String() string { return [...]string{"share", "pressure", "eviction"}[r] }

// Outcome describes a disk after the plan's deletions.
type Outcome struct {
	Size int64 // bytes of the logs, overhead included
	// Excess is the number of bytes above the ceiling that cannot be deleted. It is 0 if the
	// overshoot is due only to segment granularity.
	Excess int64
	// Cause is the main reason for Excess or Throttle, and the zero value if both are 0.
	Cause Cause
	// Throttle ranges from 0 at the throttle threshold to 1 at the reserve.
	Throttle float64
	// CopyBudget is the number of bytes available for further new replicas.
	CopyBudget int64
	// Debts holds the next Writer.Debt by topic, without zeros. Reduction is the next Disk.Reduction.
	Debts     map[int]int64
	Reduction int64

	isHeavyWriter func(topic int) bool
	exempt        map[int]bool // by topic; nil unless exempt topics are the Cause
}

// exemptLimit is the Outcome.Throttle at which exempt topics are rejected if they cause the pressure. The remaining
// space is left to the other topics.
const exemptLimit = 0.5

// TopicThrottle returns the throttle, from 0 to 1, for producers of a topic. Topics that do not
// cause the pressure are throttled only in the last quarter before the reserve.
func (o *Outcome) TopicThrottle(topic int) float64 {
	switch {
	case o.Throttle == 0:
		return 0
	case o.exempt[topic]:
		return min(o.Throttle/exemptLimit, 1)
	case o.exempt == nil && o.isHeavyWriter(topic):
		return o.Throttle
	}
	return max(4*o.Throttle-3, 0)
}

// RejectsExempt reports whether writes to topics that are exempt from deletion for pressure are rejected, although
// more than the reserve may be free.
func (o *Outcome) RejectsExempt() bool { return o.exempt != nil && o.Throttle >= exemptLimit }

// RejectsTopic reports whether [Outcome.RejectsExempt] applies to a topic.
func (o *Outcome) RejectsTopic(topic int) bool { return o.RejectsExempt() && o.exempt[topic] }

// OverLimit reports whether a topic exceeds its share or a disk its ceiling or eviction target. If not, [Decide] does
// not read Log.Closed.
func (s *State) OverLimit() bool {
	for i, size := range s.TopicSizes() {
		if t := &s.Topics[i]; !t.Kept && t.Limit >= 0 && size > t.Limit {
			return true
		}
	}
	targets := s.evictionTargets()
	for i, size := range s.DiskSizes() {
		if size > min(s.Disks[i].Thresholds().Ceiling, targets[i]) {
			return true
		}
	}
	return false
}

// TopicSizes returns the bytes in each topic's logs.
func (s *State) TopicSizes() []int64 {
	sizes := make([]int64, len(s.Topics))
	for i := range s.Logs {
		sizes[s.Logs[i].Topic] += s.Logs[i].Bytes
	}
	return sizes
}

// DiskSizes returns the bytes that logs use on each disk, overhead included.
func (s *State) DiskSizes() []int64 {
	sizes := make([]int64, len(s.Disks))
	for i := range s.Disks {
		sizes[i] = s.Disks[i].Overhead
	}
	for i := range s.Logs {
		sizes[s.Logs[i].Disk] += s.Logs[i].Bytes
	}
	return sizes
}

// LogCounts returns the number of logs of each topic and on each disk.
func (s *State) LogCounts() (byTopic, byDisk []int) {
	byTopic, byDisk = make([]int, len(s.Topics)), make([]int, len(s.Disks))
	for i := range s.Logs {
		byTopic[s.Logs[i].Topic]++
		byDisk[s.Logs[i].Disk]++
	}
	return byTopic, byDisk
}
