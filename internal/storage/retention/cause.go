package retention

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/config"
)

import "slices"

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
	OtherFiles        CauseKind = "other_files"
	ProtectedTopic    CauseKind = "protected_topic"
	MinRetention      CauseKind = "min_retention" // retention.min.ms or retention.min.bytes
	OpenTransaction   CauseKind = "open_transaction"
	PendingUpload     CauseKind = "pending_upload"                     // of a tiered topic
	DisabledOnReplica CauseKind = "early_deletion_disabled_on_replica" // see Log.Vetoed
	NewReplicas       CauseKind = "new_replicas"
	FairShares        CauseKind = "fair_shares"    // the topics that could be shortened are within their fair share
	NewestRecords     CauseKind = "newest_records" // not yet replicated, or in the last segments
	Disabled          CauseKind = "early_deletion_disabled"
	Inodes            CauseKind = "inodes"
)

// IsExemption reports whether the cause is a topic that is exempt from deletion for pressure.
func (k CauseKind) IsExemption() bool {
	return k == ProtectedTopic || k == MinRetention || k == OpenTransaction || k == DisabledOnReplica || k == PendingUpload
}

// findCause returns the main obstacle to deletion on a disk whose logs have the given size.
func (d *Disk) findCause(usage *diskUsage, size int64) Cause {
	ceiling := d.Thresholds().Ceiling
	pending := d.findPendingUpload(usage, size)
	switch displaced := min(d.Baseline, size) - ceiling; {
	case displaced > max((size-ceiling)/2, size/50), d.Others > 9*size:
		return Cause{OtherFiles, -1, d.Others}
	case !d.DeletesEarly() && pending != nil:
		return Cause{PendingUpload, pending.topic, pending.size}
	case !d.DeletesEarly():
		return Cause{Disabled, -1, size}
	case size-usage.newReplicas <= ceiling:
		return Cause{NewReplicas, -1, usage.newReplicas}
	case len(usage.topics) == 0:
		return Cause{Kind: NewestRecords, Topic: -1}
	}
	if t := d.findExemptCause(usage, size-ceiling); t != nil {
		return Cause{t.exemption, t.topic, t.size}
	}
	largest := slices.MinFunc(usage.topics, largestFirst)
	share := d.FairShareBytes()
	var withinShare int64
	for _, t := range usage.topics {
		if t.segments.Len() > 0 && t.size-t.segments.items[0].Bytes < share && (t.debt <= 0 || !d.Writers[t.topic].Active) {
			withinShare += t.size
		}
	}
	switch {
	case withinShare > size-ceiling:
		return Cause{FairShares, -1, withinShare}
	case largest.exemption != "":
		return Cause{largest.exemption, largest.topic, largest.size}
	}
	return Cause{NewestRecords, largest.topic, largest.size}
}

// findExemptCause returns the largest exempt topic if exempt topics account for most of the excess, and otherwise nil.
// They do if they have written it, or if they use the space of the other topics' fair share.
func (d *Disk) findExemptCause(usage *diskUsage, excess int64) (largest *topicUsage) {
	var bytes int64
	for _, t := range usage.topics {
		if t.exemption == "" {
			continue
		}
		bytes += t.size
		if largest == nil || t.size > largest.size {
			largest = t
		}
	}
	if max(usage.exemptDebt, bytes+d.FairShareBytes()-d.LogLimit()) < excess/2 {
		return nil
	}
	return largest
}

// DescribeCause returns Cause as a clause for operators, such as "the file system has run out of inodes".
func (s *DiskStatus) DescribeCause() string {
	size := config.HumanBytes(s.CauseBytes)
	switch s.Cause {
	case OtherFiles:
		return fmt.Sprintf("other files use %s, and records are never deleted to free space for them", size)
	case ProtectedTopic:
		return fmt.Sprintf("topic %s uses %s and is protected (%s)", s.CauseTopic, size, s.Protection)
	case MinRetention:
		return fmt.Sprintf("topic %s uses %s and is protected by retention.min.ms or retention.min.bytes", s.CauseTopic, size)
	case OpenTransaction:
		return fmt.Sprintf("topic %s uses %s, and an open transaction prevents deleting its records", s.CauseTopic, size)
	case PendingUpload:
		return fmt.Sprintf("tiered topic %s uses %s that cannot be evicted from the disk until the records are uploaded", s.CauseTopic, size)
	case DisabledOnReplica:
		return fmt.Sprintf("topic %s uses %s and has replicas on a broker without early deletion", s.CauseTopic, size)
	case FairShares:
		return fmt.Sprintf("topics within their fair share use %s, and are not shortened for other topics (%s=%d)",
			size, config.LogRetentionDiskFairSharePercent.Name, s.FairSharePercent)
	case NewReplicas:
		return fmt.Sprintf("replicas that are being added or rebuilt use %s", size)
	case NewestRecords:
		return fmt.Sprintf("topic %s uses %s in segments that are the newest of their partitions or not yet replicated",
			s.CauseTopic, size)
	case Disabled:
		return fmt.Sprintf("logs use %s and early deletion is off", size)
	case Inodes:
		return "the file system has run out of inodes"
	}
	return "space could not be freed; see the broker's log"
}
