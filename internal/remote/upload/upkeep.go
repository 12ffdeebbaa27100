package upload

import (
	"context"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Upkeep is the leader's work on a tiered partition that needs only the local log and the controller: deleting records, reporting
// evictions, and disabling tiering. It runs beside the turns, because a turn can wait for the bucket, and all of this must work while the
// bucket is down. It therefore uses only the constant fields of the chainWriter.

// disableDelay is how long a leader waits before it disables tiering. Meanwhile its followers see the configs, stop evicting, and report
// how far they have come. A report that arrives later still counts until the commit, because archive.DisableTier rejects a lower start.
const disableDelay = 2 * time.Second

// upkeepState is guarded by Uploader.mu.
type upkeepState struct {
	isRunning bool
	// expiryDueAt is when the local log is next checked for expired records.
	expiryDueAt time.Time
	// discardSince is when the leader saw the configs that disable tiering, or the zero time if the topic does not have them.
	discardSince time.Time
}

// startUpkeepLocked runs the partition's most urgent task of upkeep in the background, if one is due and none is running.
func (u *Uploader) startUpkeepLocked(ctx context.Context, img *metadata.Image, p *upload) {
	log := p.writer.replica.Log()
	if p.upkeep.isRunning || log == nil || img.Tier(p.writer.id.TopicId, p.writer.id.Partition) == nil {
		return
	}
	task := p.chooseUpkeep(img)
	if task == nil {
		return
	}
	p.upkeep.isRunning = true
	u.upkeeps.Go(func() {
		err := task(ctx, log)
		if err != nil { // A later scan repeats the task. The controller and the disks report their own faults.
			u.opts.Logger.Debug("upkeep of a tiered partition failed", "topic", p.writer.replica.Topic, "partition", p.writer.id.Partition, "error", err)
		}
		p.writer.replica.Wake()
		u.mu.Lock()
		defer u.mu.Unlock()
		p.upkeep.isRunning = false
	})
}

// chooseUpkeep returns the task that is due for a tiered partition, or nil. It does not block.
func (p *upload) chooseUpkeep(img *metadata.Image) func(context.Context, *commitlog.Log) error {
	w := p.writer
	committed := remotemeta.FindProgress(img, w.id)
	now := time.Now()
	switch wantsDiscard := w.replica.TierConfig().WantsDiscard; {
	case !wantsDiscard:
		p.upkeep.discardSince = time.Time{}
	case p.upkeep.discardSince.IsZero():
		p.upkeep.discardSince = now
	}

	switch {
	case int64(w.replica.RequestedStart(w.epoch)) > committed.Chain.Start:
		return w.trimAsRequested
	case !p.upkeep.discardSince.IsZero() && now.Sub(p.upkeep.discardSince) >= disableDelay:
		return w.disableTier
	case now.After(p.upkeep.expiryDueAt):
		p.upkeep.expiryDueAt = now.Add(config.LogRetentionCheckIntervalMs.In(w.opts.Config(img)))
		return w.expireLocal
	case w.hasUnreportedEviction(img):
		return w.reportEviction
	}
	return nil
}

// submit has the controller decide about a change, and fails like committer.commit.
func (w *chainWriter) submit(ctx context.Context, change archive.TierChange) error {
	return w.committer.commit(ctx, w.leadership, change)
}

// trimAsRequested commits the log start offset that DeleteRecords, a mirror or a restore has requested.
func (w *chainWriter) trimAsRequested(ctx context.Context, _ *commitlog.Log) error {
	return w.submit(ctx, archive.TrimTier{Start: int64(w.replica.RequestedStart(w.epoch))})
}

func (w *chainWriter) hasUnreportedEviction(img *metadata.Image) bool {
	committed := remotemeta.FindProgress(img, w.id)
	localStart, _ := w.replica.Bounds()
	return int64(localStart) > max(committed.Eviction.LeaderStart, committed.Chain.Start)
}

func (w *chainWriter) reportEviction(ctx context.Context, log *commitlog.Log) error {
	return w.submit(ctx, archive.ReportEviction{Eviction: w.replica.DescribeEviction(log)})
}

// reportFollowerEvictionsLocked reports in the background for which partitions this broker follows, and has evicted more than any replica
// is known to have. Replication does not tell the leader, because an idle follower does not repeat its position.
func (u *Uploader) reportFollowerEvictionsLocked(ctx context.Context, img *metadata.Image) {
	if u.isReportingEvictions {
		return
	}
	var reports []partitionChange
	u.opts.Replicas.All(func(p *replica.Partition) bool {
		leader, epoch := p.Leader()
		if leader == u.opts.Store.Self() || img.Tier(p.TopicID, p.Index) == nil {
			return true
		}
		id := partitionID{TopicId: p.TopicID, Partition: p.Index}
		committed := remotemeta.FindProgress(img, id)
		if start, _ := p.Bounds(); int64(start) > max(committed.Eviction.HighestStart, committed.Chain.Start) {
			report := archive.ReportEviction{Eviction: archive.Eviction{HighestStart: int64(start)}}
			reports = append(reports, partitionChange{leadership{img.Backup().Id, id, epoch}, report})
		}
		return true
	})
	if len(reports) == 0 {
		return
	}
	u.isReportingEvictions = true
	u.upkeeps.Go(func() {
		_ = u.committer.commitAll(ctx, reports) // After an error, the next scan repeats the reports.
		u.mu.Lock()
		defer u.mu.Unlock()
		u.isReportingEvictions = false
	})
}

// expireLocal deletes the local segments that exceed retention.bytes or retention.ms, together with all earlier records, whether they are
// uploaded or not. An outage of the bucket then fills the disks no more than it would without tiering.
func (w *chainWriter) expireLocal(ctx context.Context, log *commitlog.Log) error {
	limits := w.replica.TierConfig()
	start, byAge, err := log.FindExpired(limits.RetentionBytes, limits.RetentionAge)
	if err != nil {
		return err
	}
	// Records expire in offset order, so an evicted record that is still retained keeps the local ones too.
	nowMs := w.opts.ExpiryTime(limits.RetentionAge).UnixMilli()
	if byAge > start && nowMs-w.replica.DescribeEviction(log).MaxTimestamp > limits.RetentionAge.Milliseconds() {
		start = byAge
	}
	if start > w.replica.Start() {
		return w.submit(ctx, archive.TrimTier{Start: int64(start)})
	}
	// This task has precedence over reportEviction, which a short log.retention.check.interval.ms must not starve.
	if w.hasUnreportedEviction(w.opts.Store.Image()) {
		return w.reportEviction(ctx, log)
	}
	return nil
}

// disableTier ends tiering. The partition then begins at the first offset that every replica still has, so that no later election
// moves its start.
func (w *chainWriter) disableTier(ctx context.Context, log *commitlog.Log) error {
	before := remotemeta.FindProgress(w.opts.Store.Image(), w.id)
	// Clients are about to see the local log's start again. The log may also have records that were already deleted from the chain.
	if err := log.SetStart(record.Offset(before.CommonStart())); err != nil {
		return fmt.Errorf("cannot raise the start of the local log, so the partition stays tiered: %w", err)
	}
	start := int64(log.Start())
	if err := w.submit(ctx, archive.DisableTier{Start: start}); err != nil {
		return err
	}
	if w.opts.Store.Image().Tier(w.id.TopicId, w.id.Partition) == nil {
		w.opts.Logger.Info("tiered storage disabled", "topic", w.replica.Topic, "partition", w.id.Partition, "deleted_offsets", start-before.Chain.Start)
	}
	return nil
}
