package archiver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// retentionGrace is how long the earlier backup.retention.ms still applies after it was lowered. A mistyped value would otherwise
// erase the backup's history within seconds.
const retentionGrace = 24 * time.Hour

// isInGrace reports whether a lower backup.retention.ms is still waiting to take effect.
func isInGrace(b *protocol.BackupRecord, now time.Time) bool { return now.UnixMilli() < b.GraceUntilMs }

// findKeptMs returns for how long a backup keeps its checkpoints at present.
func findKeptMs(b *protocol.BackupRecord, now time.Time) int64 {
	if isInGrace(b, now) {
		return b.GraceRetentionMs
	}
	return b.RetentionMs
}

// withRetention returns the record with another backup.retention.ms. A lower value than the one that applies begins a grace period.
func withRetention(b protocol.BackupRecord, retention time.Duration, now time.Time) protocol.BackupRecord {
	keptMs := findKeptMs(&b, now)
	switch ms := retention.Milliseconds(); {
	case ms == b.RetentionMs:
	case ms >= keptMs:
		b.GraceRetentionMs, b.GraceUntilMs = 0, 0
	default:
		b.GraceRetentionMs, b.GraceUntilMs = keptMs, now.Add(retentionGrace).UnixMilli()
	}
	b.RetentionMs = retention.Milliseconds()
	return b
}

// keptRetention returns for how long the collector keeps checkpoints. A higher config applies even before a round has committed it.
func (a *Archiver) keptRetention() time.Duration {
	return max(a.retention(), time.Duration(findKeptMs(a.Store.Image().Backup(), a.Now()))*time.Millisecond)
}

// logLowerRetention warns if a record has begun a grace period that the previous record did not have.
func (a *Archiver) logLowerRetention(before, after *protocol.BackupRecord) {
	if before != nil && after.GraceUntilMs > before.GraceUntilMs {
		a.Logger.Warn("backup.retention.ms was lowered; older checkpoints are deleted in a day, or by jocko backup expire",
			"from", time.Duration(after.GraceRetentionMs)*time.Millisecond, "to", a.retention(), "at", formatTime(after.GraceUntilMs))
	}
}

// expire serves `jocko backup expire`, which ends the grace period of a lower backup.retention.ms. The result's Checkpoints are the
// ones that expire. The collector deletes them in the background.
func (a *Archiver) expire(ctx context.Context, isDryRun bool) (*result, error) {
	res, err := a.listExpiring(ctx)
	if err != nil || isDryRun {
		return res, err
	}
	if err := a.endGrace(ctx); err != nil {
		return nil, err
	}
	// Only a round starts the collector, because the round confirms that this cluster is the backup's only writer.
	if _, err := a.checkpointNow(ctx); err != nil {
		res.Notes = append(res.Notes, "no new checkpoint could be written; if the only cause is a "+
			"full bucket, the expired checkpoints are still deleted: "+err.Error())
	}
	return res, nil
}

// listExpiring returns the checkpoints that are older than the configured backup.retention.ms.
func (a *Archiver) listExpiring(ctx context.Context) (*result, error) {
	b := a.Store.Image().Backup()
	if b == nil {
		return nil, errors.New("the backup has not begun yet: see `jocko backup status`")
	}
	store, err := a.OwnBucket()
	if err != nil {
		return nil, err
	}
	listed, err := archive.ListCheckpoints(ctx, store, b.Id, archive.MarkerCheckpoint+1)
	if err != nil {
		return nil, fmt.Errorf("cannot list the checkpoints: %w", err)
	}
	res := &result{BackupId: b.Id}
	for _, n := range listed {
		if listed[len(listed)-1].ClockMs-n.ClockMs > a.retention().Milliseconds() {
			res.Checkpoints = append(res.Checkpoints, describeName(n))
		}
	}
	return res, nil
}

// endGrace makes the configured backup.retention.ms apply at once.
func (a *Archiver) endGrace(ctx context.Context) error {
	c := a.checkpointer
	c.waitingOperators.Add(1)
	defer c.waitingOperators.Add(-1)
	if err := c.lock.Acquire(ctx, 1); err != nil { // A running round would commit its own copy of the record.
		return err
	}
	defer c.lock.Release(1)
	return a.Controller.UpdateBackup(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
		next := *img.Backup()
		next.RetentionMs = config.BackupRetentionMs.In(a.Config(img)).Milliseconds()
		next.GraceRetentionMs, next.GraceUntilMs = 0, 0
		return []metadata.Record{&next}, nil
	})
}
