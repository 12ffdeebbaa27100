package upload

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

const (
	// repairScanPeriod is how often a broker checks whether a partition needs a repair. The check makes no request to the bucket.
	repairScanPeriod = time.Second
	// bucketCheckPeriod is how often a broker checks whether the whole backup is gone, while the controller cannot write checkpoints.
	bucketCheckPeriod = 5 * time.Second
)

// A repairer keeps archive.Progress.Missing current for the tiered partitions on this broker, and uploads the missing records that a
// local log still has. Replicas evict no missing record, so a loss in the bucket loses nothing that is still on a disk.
//
// A loss becomes known in three ways: the collector's listing lacks an object, a consumer reaches a missing object, or the bucket lacks
// the whole backup. A repair then lists the chain, and fills its holes as archive/hole.go describes. That needs no commit, so a follower
// can repair what its leader has already evicted.
type repairer struct {
	opts       *Options
	guard      *bucketGuard
	objects    *objectWriter
	committer  *committer
	logLimiter *throttle.LogLimiter
	// bucketCheckedAt is when checkBucket last made a request. It belongs to run.
	bucketCheckedAt time.Time
	// lacksBackup is the last result of confirmBackup.
	lacksBackup atomic.Bool

	// mu guards repairs, and the field retry of each repair.
	mu      sync.Mutex
	repairs map[partitionID]*repair
}

// A repair is what the repairer remembers about a partition that has, or may have, missing objects.
type repair struct {
	replica *replica.Partition
	// cause is what the last attempt has seen. A change of the cause makes the next attempt due at once.
	cause repairCause
	retry uploadRetry
	// wasLogged is set once the loss is in the broker's log.
	wasLogged bool
}

// A repairCause says why a broker lists a chain. The zero value means that there is no reason.
type repairCause struct {
	// missing is archive.Progress.Missing on the leader, which checks regularly whether an operator has put the objects back. On a
	// follower, it is set only if the follower has something to upload.
	missing archive.List[archive.Range]
	// hasFault means that a read on this broker has reached a missing object.
	hasFault bool
}

// run repairs until ctx ends.
func (r *repairer) run(ctx context.Context) {
	for ; ctx.Err() == nil; timing.Sleep(ctx, repairScanPeriod) {
		r.checkBucket(ctx)
		_ = transfer.ForEach(ctx, r.listDue(), func(ctx context.Context, p *repair) error { // Each repair keeps its own error.
			err := r.repair(ctx, p)
			p.replica.IsRepairFailing.Store(err != nil)
			r.mu.Lock()
			defer r.mu.Unlock()
			if err != nil {
				p.retry.recordFailure(err)
			} else {
				p.retry = uploadRetry{notBefore: time.Now().Add(r.opts.interval())}
			}
			return nil
		})
	}
}

// checkBucket reports all offsets of the partitions that this broker leads as missing, if the bucket is gone or lacks the backup.
// The collector cannot find that loss, because it runs only after a checkpoint.
func (r *repairer) checkBucket(ctx context.Context) {
	img := r.opts.Store.Image()
	if img.Backup() == nil || img.Backup().Problem == "" || time.Since(r.bucketCheckedAt) < bucketCheckPeriod {
		return
	}
	r.bucketCheckedAt = time.Now()
	var reports []partitionChange
	for stored := range img.Archives() {
		id := partitionID{TopicId: stored.TopicId, Partition: stored.Partition}
		committed := archive.ProgressOf(*stored)
		all := archive.Range{First: committed.Chain.Start, End: committed.Chain.End}
		report := archive.ReportMissing{ChainNumber: committed.Chain.Number, Lost: archive.NewList(all)}
		if partition := remotemeta.FindPartition(img, id); isNews(report, committed) && partition.Leader == r.opts.Store.Self() {
			reports = append(reports, partitionChange{leadership{img.Backup().Id, id, partition.LeaderEpoch}, report})
		}
	}
	if len(reports) == 0 {
		return
	}
	if r.confirmBackup(ctx) != nil && r.lacksBackup.Load() {
		_ = r.committer.commitAll(ctx, reports) // After an error, the next check repeats the reports.
	}
}

// confirmBackup is bucketGuard.confirmOwnership, and records whether its error means that the bucket is gone or lacks the backup.
func (r *repairer) confirmBackup(ctx context.Context) error {
	err := r.guard.confirmOwnership(ctx)
	r.lacksBackup.Store(errors.Is(err, errOtherBucket) || bucket.IsGone(err))
	return err
}

// isNews reports whether a report would change a partition's state.
func isNews(report archive.ReportMissing, committed archive.Progress) bool {
	_, err := report.Apply(committed, archive.CommitPoint{})
	return err == nil
}

// report has the controller commit what this broker has seen in the bucket.
func (r *repairer) report(ctx context.Context, img *metadata.Image, id partitionID, report archive.ReportMissing) error {
	if !isNews(report, remotemeta.FindProgress(r.opts.Store.Image(), id)) || remotemeta.FindPartition(img, id) == nil {
		return nil
	}
	return r.committer.commit(ctx, leadership{img.Backup().Id, id, remotemeta.FindPartition(img, id).LeaderEpoch}, report)
}

// listMissingFaults returns the reads on this broker that have reached a missing object.
func (r *repairer) listMissingFaults(img *metadata.Image) map[partitionID]remotelog.Fault {
	faults := make(map[partitionID]remotelog.Fault)
	for _, f := range r.opts.Remote.Faults() {
		if corrupt, ok := errors.AsType[*archive.CorruptError](f.Err); ok && corrupt.IsMissing() && isFaultCurrent(img, f) {
			faults[partitionID{TopicId: f.Partition.ID.Topic, Partition: f.Partition.ID.Partition}] = f
		}
	}
	return faults
}

// listDue updates r.repairs from the metadata, and returns the repairs whose next attempt is due.
func (r *repairer) listDue() (due []*repair) {
	img := r.opts.Store.Image()
	faults := r.listMissingFaults(img)
	causes := make(map[*replica.Partition]repairCause)
	for stored := range img.Archives() {
		id := partitionID{TopicId: stored.TopicId, Partition: stored.Partition}
		_, hasFault := faults[id]
		if len(stored.Missing) == 0 && !hasFault {
			continue
		}
		local, err := r.opts.Replicas.ByID(id.TopicId, id.Partition)
		if err != nil { // This broker has no replica.
			continue
		}
		cause := repairCause{hasFault: hasFault}
		committed := archive.ProgressOf(*stored)
		if r.isLeader(local) || !committed.FindMissing(r.findShare(local, committed)).IsEmpty() {
			cause.missing = committed.Missing
		}
		if cause != (repairCause{}) {
			causes[local] = cause
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	earlier := r.repairs
	r.repairs = make(map[partitionID]*repair)
	for local, cause := range causes {
		id := partitionID{TopicId: local.TopicID, Partition: local.Index}
		p := cmp.Or(earlier[id], new(repair))
		if p.cause != cause || p.retry.allowsTurn() {
			due = append(due, p)
		}
		p.replica, p.cause = local, cause
		r.repairs[id] = p
	}
	return due
}

func (r *repairer) isLeader(local *replica.Partition) bool {
	leader, _ := local.Leader()
	return leader == r.opts.Store.Self()
}

// findShare returns the offsets that a replica uploads if they are missing. A follower leaves to its leader what the leader still has,
// but keeps its own copy meanwhile, in case the leader fails.
func (r *repairer) findShare(local *replica.Partition, committed archive.Progress) archive.Range {
	share := local.FindUploadable()
	if !r.isLeader(local) {
		share.End = min(share.End, committed.Eviction.LeaderStart)
	}
	return share
}

// repair makes one attempt: it lists the chain, uploads this replica's share of the holes, and reports what the bucket still lacks.
func (r *repairer) repair(ctx context.Context, p *repair) error {
	id := partitionID{TopicId: p.replica.TopicID, Partition: p.replica.Index}
	logger := r.opts.Logger.With("topic", p.replica.Topic, "partition", id.Partition)
	s, err := r.surveyAndReport(ctx, id)
	if err != nil {
		return err
	}
	if len(s.holes) > 0 && !p.wasLogged {
		p.wasLogged = true
		if suppressed, isAllowed := r.logLimiter.Allow("missing", time.Now()); isAllowed {
			logger.Warn("objects of a tiered partition are missing; uploading the records that a replica still has",
				"from", s.holes[0].First, "to", s.holes[len(s.holes)-1].End, "suppressed", suppressed)
		}
	}

	hasUploaded := false
	for _, hole := range s.holes {
		part := hole.Intersect(r.findShare(p.replica, s.committed))
		if part.IsEmpty() {
			continue
		}
		if err := r.fill(ctx, s, p.replica, hole, part); err != nil {
			return err
		}
		logger.Info("uploaded missing records of a tiered partition again", "from", part.First, "to", part.End)
		hasUploaded = true
	}
	if hasUploaded {
		_, err = r.surveyAndReport(ctx, id)
	}
	return err
}

// A survey is the result of listing the committed chain of a tiered partition.
type survey struct {
	store bucket.Store
	id    archive.ChainID
	// committed is from before the listing.
	committed archive.Progress
	holes     []archive.Hole
}

// surveyChain lists a partition's chain. The caller must have confirmed the ownership of the bucket, because all objects appear to
// be missing from another one.
func (r *repairer) surveyChain(ctx context.Context, img *metadata.Image, id partitionID) (s survey, err error) {
	s.committed = remotemeta.FindProgress(img, id)
	s.id = remotemeta.FindChainID(img, id, s.committed.Chain)
	if s.store, err = r.opts.Buckets.Own(); err != nil || !s.committed.State.IsTiered() {
		return s, err
	}
	_, s.holes, err = archive.SurveyBucket(ctx, s.store, s.id, s.committed.Chain, img.Backup().Predecessors)
	return s, err
}

// surveyAndReport lists a partition's chain, and updates the metadata and this broker's read faults with the result.
func (r *repairer) surveyAndReport(ctx context.Context, id partitionID) (survey, error) {
	if err := r.confirmBackup(ctx); err != nil {
		return survey{}, err
	}
	img := r.opts.Store.Image()
	fault, hasFault := r.listMissingFaults(img)[id]
	s, err := r.surveyChain(ctx, img, id)
	if err != nil {
		return s, err
	}
	if hasFault && len(s.holes) == 0 {
		r.opts.Remote.ForgetFault(fault)
	}
	return s, r.report(ctx, img, id, archive.NewReportMissing(s.committed, s.holes))
}

// fill uploads a part of a hole from the local log.
func (r *repairer) fill(ctx context.Context, s survey, local *replica.Partition, hole archive.Hole, part archive.Range) error {
	log := local.Log()
	if log == nil {
		return errReplicaOffline
	}
	// If the part begins inside the hole, its first object names no previous one. The original can then still precede it.
	position := archive.NewChain(s.id.Number, part.First)
	position.MaxTimestamp = s.committed.MaxTimestampBelow(part.First)
	if part.First == hole.First {
		var err error
		if position, err = hole.ReadPosition(ctx, s.store, s.id.Number); err != nil {
			return err
		}
	}
	for position.End < part.End {
		o, err := r.objects.planObject(ctx, s.id, position, log, record.Offset(part.End))
		if err != nil {
			return err
		}
		if o.End == hole.End {
			o.ID = cmp.Or(hole.LastObject, o.ID)
		}
		if err := r.objects.upload(ctx, o); err != nil {
			return err
		}
		position = position.Extend(o.link())
	}
	return nil
}

// addProblems adds the repairs that keep failing, and so stop eviction.
func (r *repairer) addProblems(problems health.Findings) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.repairs {
		if p.retry.isPersistent() && p.cause.missing != "" {
			problems.Add(remotemeta.PartitionName(p.replica.Topic, p.replica.Index), "cannot upload the records that are "+
				"missing from the bucket, so the replica keeps them on its disk: "+p.retry.err.Error())
		}
	}
}
