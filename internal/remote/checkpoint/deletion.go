package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

// Before the controller deletes a topic, it runs a final round for that topic, so that an undo loses nothing (decision 0082). The round
// closes the partitions to producers, uploads their last records, and writes a final checkpoint with only that topic.
//
// A final round does not change the BackupRecord, so it can run beside an ordinary round. Its checkpoints therefore cannot have a new
// number. They reuse the number of the newest ordinary checkpoint, and expire together with that checkpoint. Until then, the collector
// keeps their objects, as it keeps those of every position after a retained checkpoint.

const (
	// maxFinalRound is how long a deletion waits for its final round. The cut gets up to finalCutPatience of that time. No poll of
	// the leaders begins after finalUploadTime, so that time remains to write what has been uploaded.
	maxFinalRound    = 15 * time.Second
	finalCutPatience = 3 * time.Second
	finalUploadTime  = 11 * time.Second
	// closeTime is how long a topic stays closed from the start of its final round. closeMargin is the part of that time after the
	// round's deadline, in which the deletion can be committed.
	closeTime   = finalCutPatience + archive.FinalClosedTime
	closeMargin = closeTime - maxFinalRound
)

// A deletion is what distinguishes a final round from an ordinary one.
type deletion struct {
	topics map[metadata.TopicID]bool
	// isReplacement means that a restore deletes the topics. See archive.Topic.WasReplaced.
	isReplacement bool
	// reopenAt is when the partitions accept producers again, if the topics still exist.
	reopenAt time.Time
}

// closeMs returns for how much longer the topics must be closed.
func (d *deletion) closeMs() int32 { return int32(time.Until(d.reopenAt).Milliseconds()) }

// BeforeDeletion backs up the last records and the group offsets of the topics that a client is about to delete. It returns those of the
// backed-up topics that have no exact final checkpoint. That must not prevent their deletion: the disks may be full while the bucket is
// down. It takes at most maxFinalRound, and may outlast ctx; see runFinalRound.
func (c *Checkpointer) BeforeDeletion(ctx context.Context, topics []metadata.TopicID) (unsaved []metadata.TopicID) {
	img := c.opts.Store.Image()
	if c.opts.Buckets.URL() == "" || img.Backup() == nil || !c.opts.isController() {
		return nil
	}
	unsaved = slices.DeleteFunc(slices.Clone(topics), func(id metadata.TopicID) bool {
		t := img.TopicByID(id)
		return t == nil || !c.opts.isIncluded(img, t)
	})
	if len(unsaved) == 0 {
		return nil
	}
	const isReplacement = false
	r, err := c.runFinalRound(ctx, unsaved, isReplacement)
	if err == nil {
		saved := r.checkpoint.TopicsByID()
		unsaved = slices.DeleteFunc(unsaved, func(id metadata.TopicID) bool {
			return saved[id] == nil || saved[id].Inexact == "" || saved[id].Inexact == flawMirrored // A topic without an entry is already gone.
		})
		err = r.findFinalProblem()
	}

	if err != nil && !errors.Is(err, protocol.ErrNotController) {
		var names []string
		for _, id := range unsaved {
			names = append(names, img.TopicByID(id).Name)
		}
		c.opts.Logger.Warn("deleting topics whose last records may not be in the backup",
			"topics", health.Abbreviate(names, failure.MaxNames), "error", err)
	}
	return unsaved
}

// BeforeReplacement writes the final checkpoints of the topics that a restore is about to replace. It fails like runFinalRound, and also
// if a fault has made one of those checkpoints inexact. hasAllRecords reports whether they still have every record of one of the topics
// in a later image.
func (c *Checkpointer) BeforeReplacement(ctx context.Context, topics []metadata.TopicID,
) (hasAllRecords func(*metadata.Image, *metadata.Topic) bool, _ error) {
	const isReplacement = true
	r, err := c.runFinalRound(ctx, topics, isReplacement)
	if err != nil {
		return nil, err
	}
	if err := r.findFinalProblem(); err != nil {
		return nil, err
	}
	return r.hasAllRecords, nil
}

// hasAllRecords reports whether the checkpoints of a final round still have every record of a topic in a later image. That holds while
// the same leaders keep the same partitions closed.
func (r *round) hasAllRecords(img *metadata.Image, t *metadata.Topic) bool {
	for _, id := range remotemeta.ListPartitions(t) {
		at, isRead := r.cut.readings[id]
		if !isRead || int32(remotemeta.FindPartition(img, id).LeaderEpoch) != at.LeaderEpoch {
			return false
		}
	}
	return time.Until(r.deletion.reopenAt) > closeMargin/2
}

// findFinalProblem returns why a fault has made one of a final round's checkpoints inexact, or nil.
func (r *round) findFinalProblem() error {
	if problems := r.listProblems(); len(problems) > 0 {
		return errors.New(problems[0])
	}
	return nil
}

// runFinalRound writes the final checkpoints of topics. Those may be inexact; see findFinalProblem. The topics then stay closed until
// the round's deletion.reopenAt, as long as their partitions keep their leaders.
//
// It fails if the bucket does not respond within half of the time that ctx has left, so that a deletion can still succeed in time. Once the
// bucket has responded, the round continues for up to maxFinalRound even if ctx ends: some clients allow only three seconds, and a late
// response is better than lost records.
func (c *Checkpointer) runFinalRound(ctx context.Context, topics []metadata.TopicID, isReplacement bool) (*round, error) {
	if isPersistent, err := c.failure.Get(); isPersistent { // Each deletion would otherwise wait for its timeout.
		return nil, fmt.Errorf("the backup is failing: %w", err)
	}
	r := c.newRound()
	r.deletion = &deletion{topics: make(map[metadata.TopicID]bool), isReplacement: isReplacement, reopenAt: r.began.Add(closeTime)}
	for _, id := range topics {
		r.deletion.topics[id] = true
	}
	uploading, cancel := context.WithTimeout(c.lifetime, maxFinalRound)
	defer cancel()
	if err := c.checkBucket(ctx, r); err != nil {
		return nil, err
	}
	if err := r.runFinal(uploading); err != nil {
		if uploading.Err() != nil {
			err = fmt.Errorf("the upload did not finish within %v: %w", maxFinalRound, err)
		}
		return nil, err
	}

	// An ordinary round that has these topics in its cut needs one more response from their leaders. If it does not get that in time, it
	// marks the topics as inexact.
	_ = rpc.Retry(uploading, func() (retry bool, _ error) {
		ordinary := c.current.Load()
		return ordinary != nil && ordinary.isWaitingFor(r.deletion.topics), nil
	})
	return r, nil
}

// checkBucket opens the bucket for a final round, and reads the newest checkpoint.
func (c *Checkpointer) checkBucket(ctx context.Context, r *round) (err error) {
	timeout := maxFinalRound / 2
	if deadline, hasDeadline := ctx.Deadline(); hasDeadline {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, bucket.NewTimeoutError(timeout.Round(time.Millisecond)))
	defer cancel()
	if err := r.open(); err != nil {
		return err
	}
	if !access.IsBucketMarked(&r.backup) {
		return errors.New("the backup has not written to the bucket yet: see `jocko backup status`")
	}
	r.previous, err = c.readPrevious(ctx, r)
	return err
}

// runFinal is round.run for a final round.
func (r *round) runFinal(ctx context.Context) error {
	if err := r.cutAndUpload(ctx, finalCutPatience); err != nil {
		return err
	}

	r.addTopics()
	at := r.cut.time()
	if at.Before(r.previous.Name.Time) { // A restore chooses by time, and the previous controller's clock may have been ahead.
		at = r.previous.Name.Time
	}
	err := transfer.ForEach(ctx, r.checkpoint.Topics, func(ctx context.Context, t *archive.Topic) error {
		t.WasReplaced = r.deletion.isReplacement
		final := *r.checkpoint
		final.Topics = []*archive.Topic{t}
		final.Predecessors = r.backup.Predecessors
		final.Name = archive.Name{
			Backup: r.backup.Id, Number: r.previous.Name.Number, Time: at, ClockMs: r.previous.Name.ClockMs, Nonce: r.opts.NewNonce(),
			Final: archive.NewFinalTopic(t.ID.UUID, t.Name),
		}
		return final.Write(ctx, r.store)
	})
	if err != nil {
		return fmt.Errorf("cannot write the final checkpoint: %w", err)
	}
	return nil
}
