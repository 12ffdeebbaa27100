package archiver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/health"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// Before the controller deletes a topic, it runs a final round for that topic, so that an undo loses nothing (decision 0082). The round
// closes the partitions to producers, uploads their last records, and writes a final checkpoint with only that topic.
//
// A final round claims no number and takes no lock, so it runs beside the ordinary rounds. Its checkpoint takes the number of the
// newest ordinary checkpoint, and expires with that one. Until then, the collector keeps the objects of all later positions.

const (
	// maxFinalRound is how long a deletion waits for its final round. Clients usually allow 30 seconds for the request.
	maxFinalRound = 15 * time.Second
	// closeMargin is how long a topic stays closed after the deadline of its final round, so that the deletion can be committed.
	closeMargin = 3 * time.Second
)

// A deletion is what distinguishes a final round from an ordinary one.
type deletion struct {
	topics map[metadata.TopicID]bool
	// isReplacement means that a restore deletes the topics. See archive.Topic.WasReplaced.
	isReplacement bool
	// timeout bounds the whole round. The cut may take a fifth of that time, and the uploads end after four fifths.
	timeout time.Duration
	// reopenAt is when the partitions accept producers again, if the topics still exist.
	reopenAt time.Time
}

// BeforeDeletion backs up the last records and the group offsets of the topics that a client is about to delete. It returns when that is
// done, after maxFinalRound, or after half of the time that ctx has left. It returns false if a topic is being backed up, and may
// lack records in the backup. That must not prevent the deletion: the disks may be full while the bucket is down.
func (a *Archiver) BeforeDeletion(ctx context.Context, topics []metadata.TopicID) (isSaved bool) {
	img := a.Store.Image()
	if a.URL == "" || img.Backup() == nil || !a.isController() {
		return true
	}
	var included []metadata.TopicID
	var names []string
	for _, id := range topics {
		if t := img.TopicByID(id); t != nil && a.isIncluded(img, t) {
			included = append(included, id)
			names = append(names, t.Name)
		}
	}
	if len(included) == 0 {
		return true
	}
	const isReplacement = false
	_, err := a.runFinalRound(ctx, included, isReplacement)
	if err != nil && !errors.Is(err, protocol.ErrNotController) {
		a.Logger.Warn("deleting topics whose last records may not be in the backup", "topics", health.Abbreviate(names, maxListed), "error", err)
	}
	return err == nil
}

// runFinalRound writes the final checkpoints of topics. It fails unless those checkpoints have every record. The topics then stay closed
// until the round's deletion.reopenAt, as long as their partitions keep their leaders.
func (a *Archiver) runFinalRound(ctx context.Context, topics []metadata.TopicID, isReplacement bool) (*round, error) {
	if isPersistent, err := a.checkpointer.failure.get(); isPersistent { // Each deletion would otherwise wait for its timeout.
		return nil, fmt.Errorf("the backup is failing: %w", err)
	}
	d := &deletion{topics: make(map[metadata.TopicID]bool), isReplacement: isReplacement, timeout: maxFinalRound}
	for _, id := range topics {
		d.topics[id] = true
	}
	if deadline, hasDeadline := ctx.Deadline(); hasDeadline {
		d.timeout = min(d.timeout, time.Until(deadline)/2)
	}
	d.reopenAt = time.Now().Add(d.timeout + closeMargin)
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()

	r := a.newRound()
	r.deletion = d
	err := r.runFinal(ctx)
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("the upload did not finish within %v: %w", d.timeout.Round(time.Millisecond), err)
	}
	return r, err
}

// runFinal is round.run for a final round.
func (r *round) runFinal(ctx context.Context) error {
	a := r.archiver
	if err := r.open(); err != nil {
		return err
	}
	if !isBucketMarked(&r.backup) {
		return errors.New("the backup has not written to the bucket yet: see `jocko backup status`")
	}
	var err error
	if r.previous, err = a.checkpointer.readPrevious(ctx, r); err != nil {
		return err
	}
	if err := r.cutAndUpload(ctx, r.deletion.timeout/5); err != nil {
		return err
	}

	r.addTopics()
	err = forEach(ctx, r.checkpoint.Topics, func(ctx context.Context, t *archive.Topic) error {
		t.WasReplaced = r.deletion.isReplacement
		final := *r.checkpoint
		final.Topics = []*archive.Topic{t}
		final.Predecessors = r.backup.Predecessors
		final.Name = archive.Name{
			Backup: r.backup.Id, Number: r.previous.Name.Number, Time: r.cut.time(), ClockMs: r.previous.Name.ClockMs, Nonce: a.newNonce(),
			Final: archive.NewFinalTopic(t.ID.UUID, t.Name),
		}
		return final.Write(ctx, r.store)
	})
	if err != nil {
		return fmt.Errorf("cannot write the final checkpoint: %w", err)
	}

	// An ordinary round that has these topics in its cut needs one more response from their leaders. If it does not get that in time, it
	// marks the topics as inexact.
	_ = rpc.Retry(ctx, func() (retry bool, _ error) {
		ordinary := a.checkpointer.current.Load()
		return ordinary != nil && ordinary.isWaitingFor(r.deletion.topics), nil
	})
	if len(r.lateProblems) > 0 {
		return errors.New(r.lateProblems.Lines()[0])
	}
	return nil
}
