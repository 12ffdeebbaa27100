package archiver

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
)

type (
	status        = protocol.DescribeClusterResponseBackupStatus
	restoreStatus = protocol.DescribeClusterResponseRestoreStatus
)

// The states of the backup; see DescribeClusterResponse.
const (
	stateOff      = "off"
	stateStarting = "starting"
	stateOK       = "ok"
	stateFailing  = "failing"
)

// minAlertAge is the lowest age at which a backup counts as outdated, so that a failover raises no alert if the interval is
// short. A node also waits this long after its start before it reports an outdated backup.
const minAlertAge = 30 * time.Second

// describeBackup returns the status of the backup. It needs neither the bucket nor the controller, and does not block.
func (a *Archiver) describeBackup(img *metadata.Image) status {
	s := status{Url: bucket.Redact(a.URL), State: stateOff, IntervalMs: a.interval().Milliseconds(), RetentionMs: a.retention().Milliseconds()}
	if a.URL == "" {
		if b := img.Backup(); b != nil && timing.WaitedMs(a.Now().UnixMilli(), b.TimeMs) < 2*b.IntervalMs {
			s.Problem = fmt.Sprintf("node %d has no %s, although the cluster has recently written a checkpoint; "+
				"unless you are turning the backup off, set that config on every node", a.Store.Self(), config.RemoteStorageURL.Name)
		}
		return s
	}
	var uptime time.Duration
	if at := a.startedAt.Load(); at != nil {
		uptime = time.Since(*at)
	}
	r := img.Backup()
	if r == nil { // No controller has begun the backup, so its age counts from the start of this node.
		r = &protocol.BackupRecord{OldestMs: a.Now().Add(-uptime).UnixMilli()}
		if err := controller.RequireBackupRecords(img); err != nil {
			r.Problem = protocol.Detail(err)
		}
	}

	age := max(a.Now().Sub(time.UnixMilli(r.OldestMs)), 0)
	s.BackupId = r.Id
	s.IntervalMs = cmp.Or(r.IntervalMs, s.IntervalMs)
	s.RetentionMs = cmp.Or(r.RetentionMs, s.RetentionMs)
	if isInGrace(r, a.Now()) {
		s.GraceRetentionMs, s.GraceUntilMs = r.GraceRetentionMs, r.GraceUntilMs
	}
	s.Problem = r.Problem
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
	if at := a.completedAt.Load(); at != nil && time.Since(*at).Milliseconds() < 2*s.IntervalMs {
		isOutdated = false
	}
	hasNeverBegun := r.Id == "" && uptime > minAlertAge
	if s.Problem == "" && (isOutdated || hasNeverBegun) {
		s.Problem = fmt.Sprintf("no checkpoint has been completed recently: the bucket does not respond, "+
			"or the active controller is down or has no %s", config.RemoteStorageURL.Name)
	}
	s.State = a.chooseState(r, isOutdated)
	return s
}

// describeWithLosses is describeBackup for the status and the metrics, in which the backup also fails while it lacks tiered records. The
// health report has a cause of its own for that.
func (a *Archiver) describeWithLosses(img *metadata.Image) status {
	s := a.describeBackup(img)
	var names []string
	for r := range img.Archives() {
		if archive.State(r.State) == archive.StateTieredBroken {
			names = append(names, partitionName(img.TopicByID(r.TopicId).Name, r.Partition))
		}
	}
	if len(names) > 0 && s.State != stateOff {
		s.State = stateFailing
		s.Problem = cmp.Or(s.Problem, fmt.Sprintf("the bucket lacks records of %s: see `jocko cluster health`", health.Abbreviate(names, maxListed)))
	}
	return s
}

// chooseState returns the state of a backup that is turned on. A problem that retries may end counts only once the backup is outdated.
func (a *Archiver) chooseState(r *protocol.BackupRecord, isOutdated bool) string {
	isIncomplete := r.Problem != ""
	isPersistent, probeErr := a.uploader.probeFailure.get()
	isBrokerMisconfigured := isIncomplete && isPersistent && needsOperator(probeErr)
	isInFirstUpload := isIncomplete && slices.ContainsFunc(r.LateTopics, func(t protocol.BackupRecordLateTopic) bool { return t.CompleteMs == 0 })
	switch {
	case isOutdated, r.NeedsOperator, isBrokerMisconfigured:
		return stateFailing
	case r.WrittenNumber <= archive.MarkerCheckpoint, isInFirstUpload:
		return stateStarting
	}
	return stateOK
}

// Describe returns the status of the backup, of the restores in progress and of the named topics. It waits for a few seconds at most.
func (a *Archiver) Describe(ctx context.Context, topics []string) protocol.DescribeClusterResponseBackupStatus {
	img := a.Store.Image()
	s := a.describeWithLosses(img)
	in := a.inspectRestores(ctx, img)
	for _, r := range listLoading(img) {
		s.Restores = append(s.Restores, describeRestore(in, r))
	}

	completeMs := make(map[string]int64)
	for _, name := range topics {
		t := img.Topic(name)
		if _, isRepeated := completeMs[name]; t != nil && !isRepeated {
			completeMs[name] = findCompleteMs(img, t)
			if a.isIncluded(img, t) && !isLate(img, t) {
				s.IncludedTopics = append(s.IncludedTopics, name)
			}
			if img.RestoreState(t.ID) == metadata.RestoreDone {
				s.Restores = append(s.Restores, restoreStatus{Topic: name, State: stateRestored, LostOffsets: img.LastBegunRestore(t.ID).LostOffsets})
			}
		}
		s.TopicsCompleteMs = append(s.TopicsCompleteMs, completeMs[name])
	}
	slices.SortFunc(s.Restores, func(a, b restoreStatus) int { return strings.Compare(a.Topic, b.Topic) })
	return s
}

// findCompleteMs returns the time before which the newest checkpoint has all of a topic's records. It returns 0 if that checkpoint
// has no complete copy of the topic.
func findCompleteMs(img *metadata.Image, t *metadata.Topic) int64 {
	r := img.Backup()
	first := findProgress(img, partitionID{TopicId: t.ID, Partition: 0}) // Partition 0 is as old as the topic.
	if first.State == archive.StateNone || first.FirstCheckpoint > r.WrittenNumber {
		return 0
	}
	for _, id := range listPartitions(t) {
		switch findProgress(img, id).State {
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

func describeRestore(in *inspection, r *protocol.RestoreRecord) restoreStatus {
	t := in.img.TopicByID(r.TopicId)
	s := restoreStatus{Topic: t.Name, State: stateRestoring}
	problems := health.Findings{}
	for _, id := range listPartitions(t) {
		source := findSource(r, id.Partition)
		wanted := source.Range()
		p := in.partitions[id]
		s.Offsets += wanted.End - wanted.First
		s.RestoredOffsets += max(min(p.End, wanted.End)-wanted.First, 0)
		s.Bytes += source.Chain.Bytes
		if t.Partitions[id.Partition].Leader == metadata.NoLeader {
			p.Problem = noLeaderProblem
		}
		problems.Add(partitionName(t.Name, id.Partition), p.Problem)
	}
	if in.all(t.ID, isComplete) {
		problems.Add(t.Name, in.releaseProblem)
	} else if in.all(t.ID, hasEnded) {
		s.State = stateFailed
	}
	s.Problems = problems.Lines()
	return s
}

// Faults returns what this node knows to be wrong with the backup and with restores. It does not block.
func (a *Archiver) Faults() (faults []health.Fault) {
	add := func(kind health.Kind, detail string) {
		faults = append(faults, health.Fault{Kind: kind, Subject: health.Subject{Broker: int32(a.Store.Self()), Detail: detail}})
	}
	if s := a.describeBackup(a.Store.Image()); s.State == stateFailing {
		add(health.BackupFailing, s.Problem)
	}

	problems := health.Findings{}
	for _, d := range a.restorer.listDownloads() {
		problems.Add(partitionName(d.topic, d.id.Partition), describeError(d.findProblem()))
	}
	lines := problems.Lines()
	for _, line := range lines[:min(len(lines), maxProblems)] {
		add(health.RestoreFailing, line)
	}
	if isPersistent, err := a.releaser.failure.get(); isPersistent {
		add(health.RestoreFailing, err.Error())
	}

	for _, line := range a.listUploadProblems() {
		add(health.TierUploadFailing, line)
	}
	for _, line := range a.listReadProblems() {
		add(health.TierUnreadable, line)
	}
	return faults
}

// listUploadProblems returns why the tiered partitions that this broker leads cannot evict.
func (a *Archiver) listUploadProblems() []string {
	img := a.Store.Image()
	problems := health.Findings{}
	switch levelErr := controller.RequireTierRecords(img); {
	case !config.RemoteStorageEnable.In(config.Inherited{Broker: a.Config(img)}): // The default does not tier any topic.
	case a.URL == "":
		problems.Add("log.remote.storage.enable", "this config has no effect without "+config.RemoteStorageURL.Name)
	case levelErr != nil:
		problems.Add("log.remote.storage.enable", protocol.Detail(levelErr))
	}
	a.repairer.addProblems(problems)
	u := a.uploader
	u.mu.Lock()
	defer u.mu.Unlock()
	for id, p := range u.uploads {
		if p.retry.isPersistent() && isOrWantsTiered(img, p.writer.replica) {
			problems.Add(partitionName(p.writer.replica.Topic, id.Partition), p.retry.err.Error())
		}
	}
	lines := problems.Lines()
	return lines[:min(len(lines), maxProblems)]
}

// listReadProblems returns why records of the tiered partitions on this broker cannot be read.
func (a *Archiver) listReadProblems() []string {
	img := a.Store.Image()
	problems := health.Findings{}
	isReported := make(map[partitionID]bool)
	for _, f := range a.Remote.Faults() {
		id := partitionID{TopicId: f.Partition.ID.Topic, Partition: f.Partition.ID.Partition}
		if isFaultCurrent(img, f) {
			isReported[id] = true
			problems.Add(partitionName(f.Partition.Topic, id.Partition), f.Err.Error())
		}
	}
	// The metadata also has the losses that no consumer has reached.
	for r := range img.Archives() {
		id := partitionID{TopicId: r.TopicId, Partition: r.Partition}
		if archive.State(r.State) != archive.StateTieredBroken || findPartition(img, id).Leader != a.Store.Self() || isReported[id] {
			continue
		}
		committed := archive.ProgressOf(*r)
		if lost := committed.FindMissing(archive.Range{End: committed.Eviction.LeaderStart}); !lost.IsEmpty() {
			cause := "whose object is missing; `jocko backup verify` names the object"
			if a.repairer.lacksBackup.Load() {
				cause = "because the bucket is gone or lacks this cluster's backup; check its URL or its mount"
			}
			problems.Add(partitionName(img.TopicByID(r.TopicId).Name, r.Partition), fmt.Sprintf("consumers stop at the evicted %s, %s", lost, cause))
		}
	}
	lines := problems.Lines()
	return lines[:min(len(lines), maxProblems)]
}

// isFaultCurrent reports whether a fault's offset is still in a tiered chain.
func isFaultCurrent(img *metadata.Image, f remotelog.Fault) bool {
	chain := img.Tier(f.Partition.ID.Topic, f.Partition.ID.Partition)
	return chain != nil && chain.Number == f.Partition.ID.Number && f.Offset >= chain.Start
}

// Collect emits the metrics of the backup and of restores. It does not block.
func (a *Archiver) Collect(emit metrics.Emit) {
	emit(metrics.BackupUploadedBytes, float64(a.uploader.uploadedBytes.Load()))
	emit(metrics.BackupRestoredBytes, float64(a.restorer.restoredBytes.Load()))
	a.collectTiers(emit)
	if a.URL == "" {
		return
	}
	s := a.describeWithLosses(a.Store.Image())
	failing := 0.0
	if s.State == stateFailing {
		failing = 1
	}
	emit(metrics.BackupAge, float64(s.AgeMs)/1000)
	emit(metrics.BackupFailing, failing)
}

func (a *Archiver) collectTiers(emit metrics.Emit) {
	emit(metrics.TierDownloadedBytes, float64(a.Remote.DownloadedBytes.Load()))
	emit(metrics.TierDownloadErrors, float64(a.Remote.FailedDownloads.Load()))
	emit(metrics.TierFailing, metrics.Bool(len(a.listUploadProblems()) > 0), "upload")
	emit(metrics.TierFailing, metrics.Bool(len(a.listReadProblems()) > 0), "read")

	var bytes, pending int64
	img := a.Store.Image()
	a.uploader.mu.Lock()
	defer a.uploader.mu.Unlock()
	for id, p := range a.uploader.uploads {
		if chain, log := img.Tier(id.TopicId, id.Partition), p.writer.replica.Log(); chain != nil && log != nil {
			bytes += chain.Bytes
			pending += max(int64(log.HighWatermark())-chain.End, 0)
		}
	}
	emit(metrics.TierBytes, float64(bytes))
	emit(metrics.TierPendingOffsets, float64(pending))
}
