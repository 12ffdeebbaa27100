package checkpoint

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// These are the values of Status.State.
const (
	StateOff = "off"
	// StateStarting means that the backup has no complete checkpoint yet.
	StateStarting = "starting"
	// StateOK means that nothing is known that would keep a restore, or the next checkpoint, from working.
	StateOK = "ok"
	// StateRetrying means that the backup has a problem that retries may end. It raises no alert.
	StateRetrying = "retrying"
	// StateFailing means that the backup is outdated, or needs an operator.
	StateFailing = "failing"
)

// minAlertAge is the lowest age at which a backup counts as outdated, so that a failover raises no alert if the interval is
// short. A node also waits this long after its start before it reports an outdated backup.
const minAlertAge = 30 * time.Second

// Describe returns the status of the backup. It needs neither the bucket nor the controller, and does not block.
func (c *Checkpointer) Describe(img *metadata.Image) Status {
	s := Status{
		Url: bucket.Redact(c.opts.Buckets.URL()), State: StateOff,
		IntervalMs: c.opts.interval().Milliseconds(), RetentionMs: c.opts.retention().Milliseconds(),
	}
	if c.opts.Buckets.URL() == "" {
		if b := img.Backup(); b != nil && timing.WaitedMs(c.opts.Now().UnixMilli(), b.TimeMs) < 2*b.IntervalMs {
			s.Problem = fmt.Sprintf("node %d has no %s, although the cluster has recently written a checkpoint; "+
				"unless you are turning the backup off, set that config on every node", c.opts.Store.Self(), config.RemoteStorageURL.Name)
		}
		return s
	}
	uptime := c.opts.Uptime()
	r := img.Backup()
	if r == nil { // No controller has begun the backup, so its age counts from the start of this node.
		r = &protocol.BackupRecord{OldestMs: c.opts.Now().Add(-uptime).UnixMilli()}
	}

	age := max(c.opts.Now().Sub(time.UnixMilli(r.OldestMs)), 0)
	s.BackupId = r.Id
	s.IntervalMs = cmp.Or(r.IntervalMs, s.IntervalMs)
	s.RetentionMs = cmp.Or(r.RetentionMs, s.RetentionMs)
	if isInGrace(r, c.opts.Now()) {
		s.GraceRetentionMs, s.GraceUntilMs = r.GraceRetentionMs, r.GraceUntilMs
	}
	s.Problem = cmp.Or(r.ReadProblem, r.Problem)
	s.Checkpoint = max(r.WrittenNumber, 0)
	s.CheckpointMs = r.TimeMs
	s.AgeMs = age.Milliseconds()
	s.TopicCount = r.TopicCount
	s.LateTopicCount = int32(len(r.LateTopics))
	s.Bytes = r.Bytes
	s.RequestsPerMonth = r.RequestsPerMonth
	s.IsVersioned = r.IsVersioned

	isOutdated := s.AgeMs > 3*s.IntervalMs && age > minAlertAge && uptime > minAlertAge
	// The age compares the controller's clock with this node's. If checkpoints keep arriving, only the clocks differ.
	if at := c.completedAt.Load(); at != nil && time.Since(*at).Milliseconds() < 2*s.IntervalMs {
		isOutdated = false
	}
	hasNeverBegun := r.Id == "" && uptime > minAlertAge
	if s.Problem == "" && (isOutdated || hasNeverBegun) {
		s.Problem = fmt.Sprintf("no checkpoint has been completed recently: the bucket does not respond, "+
			"or the active controller is down or has no %s", config.RemoteStorageURL.Name)
	}
	s.State = c.chooseState(r, isOutdated)
	return s
}

// DescribeWithLosses is Describe for the status and the metrics. It adds what the health report omits or has another cause for: the
// partitions that lack objects, and this node's failed requests to the bucket.
func (c *Checkpointer) DescribeWithLosses(img *metadata.Image) Status {
	s := c.Describe(img)
	if s.State == StateOff {
		return s
	}
	if names := listPartitionsIn(img, archive.StateTieredBroken); names != "" {
		s.State = StateFailing
		s.Problem = cmp.Or(s.Problem, fmt.Sprintf("the bucket lacks records of %s: see `jocko cluster health`", names))
	}
	if names := listPartitionsIn(img, archive.StateBroken); names != "" {
		AddProblem(&s, fmt.Sprintf("an object of %s is missing or corrupt, so a restore fails until the records have been uploaded again", names))
	}
	if err := c.findFailedRequest(); err != nil {
		AddProblem(&s, fmt.Sprintf("node %d: %v", c.opts.Store.Self(), err))
	}
	return s
}

// AddProblem adds a problem that retries may end to a status, unless the backup is off. An earlier problem takes precedence.
func AddProblem(s *Status, problem string) {
	if s.State == StateOff {
		return
	}
	s.Problem = cmp.Or(s.Problem, problem)
	if s.State == StateOK {
		s.State = StateRetrying
	}
}

// listPartitionsIn names the partitions that are in a state, for a message. It returns "" if there are none.
func listPartitionsIn(img *metadata.Image, state archive.State) string {
	var names []string
	for r := range img.Archives() {
		if archive.State(r.State) == state {
			names = append(names, remotemeta.PartitionName(img.KnownName(img.TopicByID(r.TopicId)), r.Partition))
		}
	}
	return health.Abbreviate(names, failure.MaxNames)
}

// chooseState returns the state of a backup that is turned on. A problem that retries may end makes it fail only once it is outdated.
func (c *Checkpointer) chooseState(r *protocol.BackupRecord, isOutdated bool) string {
	isIncomplete := r.Problem != ""
	isBrokerMisconfigured := isIncomplete && c.opts.IsBrokerMisconfigured()
	isInFirstUpload := isIncomplete && slices.ContainsFunc(r.LateTopics, func(t protocol.BackupRecordLateTopic) bool { return t.CompleteMs == 0 })
	switch {
	case isOutdated, r.NeedsOperator, r.ReadProblem != "", isBrokerMisconfigured:
		return StateFailing
	case r.WrittenNumber <= archive.MarkerCheckpoint, isInFirstUpload:
		return StateStarting
	case isIncomplete:
		return StateRetrying
	}
	return StateOK
}

// DescribeTopics adds to a status what the backup has of the named topics. The status must have its final state and problem.
func (c *Checkpointer) DescribeTopics(img *metadata.Image, topics []string, s *Status) {
	// A final checkpoint needs no earlier one, but it needs a bucket that has been written to.
	isWorking := s.Problem == "" && (s.State == StateOK || s.State == StateStarting && img.Backup() != nil && access.IsBucketMarked(img.Backup()))
	completeMs := make(map[string]int64)
	for _, name := range topics {
		t := img.Topic(name)
		if _, isRepeated := completeMs[name]; t != nil && !isRepeated {
			completeMs[name] = findCompleteMs(img, t)
			if isWorking && c.opts.isIncluded(img, t) && !isLate(img, t) {
				s.IncludedTopics = append(s.IncludedTopics, name)
			}
		}
		s.TopicsCompleteMs = append(s.TopicsCompleteMs, completeMs[name])
	}
}

// findCompleteMs returns the time before which the newest checkpoint has all of a topic's records. It returns 0 if that checkpoint
// has no complete copy of the topic.
func findCompleteMs(img *metadata.Image, t *metadata.Topic) int64 {
	r := img.Backup()
	first := remotemeta.FindProgress(img, partitionID{TopicId: t.ID, Partition: 0}) // Partition 0 is as old as the topic.
	// A sample has found the unreadable objects, so those of any topic may be unreadable too.
	if first.State == archive.StateNone || first.FirstCheckpoint > r.WrittenNumber || r.ReadProblem != "" {
		return 0
	}
	for _, id := range remotemeta.ListPartitions(t) {
		switch remotemeta.FindProgress(img, id).State {
		case archive.StateBroken, archive.StateTieredBroken, archive.StateExcluded:
			return 0
		}
	}
	for _, late := range r.LateTopics {
		if late.TopicId == t.ID {
			return late.CompleteMs
		}
	}
	return r.TimeMs
}

// isLate reports whether the newest checkpoint lacks records that a topic had at that checkpoint's time.
func isLate(img *metadata.Image, t *metadata.Topic) bool {
	b := img.Backup()
	return b != nil && slices.ContainsFunc(b.LateTopics, func(late protocol.BackupRecordLateTopic) bool { return late.TopicId == t.ID })
}
