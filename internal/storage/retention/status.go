package retention

import "time"

// DiskStatus is a broker's report on one disk. DescribeLogDirs carries it as JSON in a tagged
// field, and `jocko explain` prints it.
type DiskStatus struct {
	Overhead  int64   `json:"overhead"`  // Disk.Overhead
	Baseline  int64   `json:"baseline"`  // Disk.Baseline
	Throttle  float64 `json:"throttle"`  // Outcome.Throttle
	Rejecting bool    `json:"rejecting"` // writes fail with KAFKA_STORAGE_ERROR
	// RejectingExempt is Outcome.RejectsExempt: writes to topics that cannot be shortened fail in the same way.
	RejectingExempt  bool `json:"rejecting_exempt"`
	FairSharePercent int  `json:"fair_share_percent"` // Disk.FairShare

	// Cause is why the disk is above its ceiling, throttles or rejects writes, and otherwise empty.
	Cause      CauseKind  `json:"cause,omitempty"`
	CauseTopic string     `json:"cause_topic,omitempty"`
	CauseBytes int64      `json:"cause_bytes,omitempty"`
	Protection Protection `json:"protection,omitempty"` // of CauseTopic

	Paused    []PausedReplica  `json:"paused_replicas,omitempty"`
	Deletions []TopicDeletions `json:"early_deletions,omitempty"`
}

// PausedReplica is a replica that does not catch up because it does not fit on its disk.
type PausedReplica struct {
	Broker    int32  `json:"broker"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Needed    int64  `json:"needed"`    // bytes
	Available int64  `json:"available"` // bytes
}

// TopicDeletions sums up the early deletions from one topic for one disk and reason.
type TopicDeletions struct {
	Broker  int32     `json:"broker"` // owner of the disk
	Topic   string    `json:"topic"`
	TopicID string    `json:"topic_id"`
	Reason  string    `json:"reason"` // Reason.String
	Bytes   int64     `json:"bytes"`  // freed on that disk
	First   time.Time `json:"first"`
	Last    time.Time `json:"last"`
	// Partitions holds the span of deleted offsets of each partition.
	Partitions map[int32]OffsetRange `json:"partitions"`
	// Unread holds, for each consumer group, the number of deleted offsets that were at or above
	// its committed offset at the time.
	Unread map[string]int64 `json:"unread_by_group,omitempty"`
}

// OffsetRange is the half-open range [From, To).
type OffsetRange struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}
