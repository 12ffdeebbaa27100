package checkpoint

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// Checkpoint serves `jocko backup checkpoint`. It fails if the round does. The result's Blockers say what the checkpoint lacks.
func (c *Checkpointer) Checkpoint(ctx context.Context, isDryRun bool) (*protocol.CheckpointBackupResponse, error) {
	if isDryRun {
		return &protocol.CheckpointBackupResponse{BackupId: remotemeta.OwnBackupID(c.opts.Store.Image())}, nil
	}
	return c.checkpointNow(ctx)
}

// Reset begins a new backup, and tries to write its first checkpoint. It succeeds as soon as the backup has a new ID, and
// reports a failed checkpoint only in the result's Blockers, which the command prints. An error would make the operator
// repeat the command, which would begin yet another backup.
func (c *Checkpointer) Reset(ctx context.Context, isDryRun bool) (*protocol.ResetBackupResponse, error) {
	describe := func(img *metadata.Image, blockers ...string) *protocol.ResetBackupResponse {
		return &protocol.ResetBackupResponse{BackupId: remotemeta.OwnBackupID(img), Blockers: blockers}
	}
	if isDryRun {
		return describe(c.opts.Store.Image()), nil
	}
	completing := controller.WithOperationResponse(ctx, func(img *metadata.Image) protocol.Message {
		return describe(img,
			"the controller changed before it wrote the first checkpoint; the new controller writes it, so do not repeat the reset")
	})
	if err := c.opts.Controller.UpdateBackup(completing, c.decideNewBackup); err != nil {
		return nil, err
	}
	first, err := c.checkpointNow(ctx)
	if err != nil {
		return describe(c.opts.Store.Image(), err.Error()), nil
	}
	return &protocol.ResetBackupResponse{BackupId: first.BackupId, Checkpoint: first.Checkpoint, Blockers: first.Blockers}, nil
}

// checkpointNow runs a round for an operator. The result's blockers say what the checkpoint lacks.
func (c *Checkpointer) checkpointNow(ctx context.Context) (*protocol.CheckpointBackupResponse, error) {
	c.waitingOperators.Add(1)
	defer c.waitingOperators.Add(-1)
	c.collector.request() // The operator may have deleted a corrupt object, so that its partition is uploaded again.
	r, err := c.takeCheckpoint(ctx)
	if err != nil {
		return nil, err
	}
	return &protocol.CheckpointBackupResponse{
		BackupId: r.backup.Id, Checkpoint: r.backup.WrittenNumber, TimeMs: r.backup.TimeMs, Blockers: r.listProblems(),
		UntrimmedCheckpoint: r.untrimmedNumber, TrimmedTopics: r.trimmedTopics,
	}, nil
}
