package checkpoint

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

// logLowerRetention warns if a record has begun a grace period that the previous record did not have.
func (c *Checkpointer) logLowerRetention(before, after *protocol.BackupRecord) {
	if before != nil && after.GraceUntilMs > before.GraceUntilMs {
		c.opts.Logger.Warn("backup.retention.ms was lowered; older checkpoints are deleted in a day, or by jocko backup expire",
			"from", time.Duration(after.GraceRetentionMs)*time.Millisecond, "to", c.opts.retention(), "at", archive.FormatSeconds(after.GraceUntilMs))
	}
}

// Expire serves `jocko backup expire`, which ends the grace period of a lower backup.retention.ms. The result's Checkpoints are the
// ones that expire. The collector deletes them in the background. Expire fails if the bucket cannot be listed, or if the commit fails.
func (c *Checkpointer) Expire(ctx context.Context, isDryRun bool) (*protocol.ExpireBackupResponse, error) {
	res, err := c.listExpiring(ctx)
	if err != nil || isDryRun {
		return res, err
	}
	if err := c.endGrace(ctx); err != nil {
		return nil, err
	}
	// Only a round starts the collector, because the round confirms that this cluster is the backup's only writer.
	if _, err := c.checkpointNow(ctx); err != nil {
		res.Notes = append(res.Notes, "no new checkpoint could be written; if the only cause is a "+
			"full bucket, the expired checkpoints are still deleted: "+err.Error())
	}
	return res, nil
}

// listExpiring returns the checkpoints that are older than the configured backup.retention.ms.
func (c *Checkpointer) listExpiring(ctx context.Context) (*protocol.ExpireBackupResponse, error) {
	b := c.opts.Store.Image().Backup()
	if b == nil {
		return nil, errors.New("the backup has not begun yet: see `jocko backup status`")
	}
	store, err := c.opts.Buckets.Own()
	if err != nil {
		return nil, err
	}
	listed, err := archive.ListCheckpoints(ctx, store, b.Id, archive.MarkerCheckpoint+1)
	if err != nil {
		return nil, fmt.Errorf("cannot list the checkpoints: %w", err)
	}
	res := &protocol.ExpireBackupResponse{BackupId: b.Id}
	for _, n := range listed {
		if listed[len(listed)-1].ClockMs-n.ClockMs > c.opts.retention().Milliseconds() {
			res.Checkpoints = append(res.Checkpoints, describeName(n))
		}
	}
	return res, nil
}

// endGrace makes the configured backup.retention.ms apply at once.
func (c *Checkpointer) endGrace(ctx context.Context) error {
	c.waitingOperators.Add(1)
	defer c.waitingOperators.Add(-1)
	if err := c.lock.Acquire(ctx, 1); err != nil { // A running round would commit its own copy of the record.
		return err
	}
	defer c.lock.Release(1)
	return c.opts.Controller.UpdateBackup(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
		next := *img.Backup()
		next.RetentionMs = config.BackupRetentionMs.In(c.opts.Config(img)).Milliseconds()
		next.GraceRetentionMs, next.GraceUntilMs = 0, 0
		return []metadata.Record{&next}, nil
	})
}
