package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
	"github.com/travisjeffery/jocko/internal/remote/upload"
)

// While deleted topics wait for the backup, the active controller repeats a final round for them (decision 0086). The round uploads their
// last records. It then writes a final checkpoint for each topic that is complete, and removes that topic. The metadata has all of the
// state, so another controller simply continues.
//
// A final round does not change the BackupRecord, so it can run beside an ordinary round. Its checkpoints therefore cannot have a new
// number. They reuse the number of the newest ordinary checkpoint, and expire together with that checkpoint. Until then, the collector
// keeps their objects, because every ordinary checkpoint since the deletion lists the topic as spared.

const (
	// finalPollTime is how long a final round waits for uploads. Those continue afterwards, so a large topic delays no other.
	finalPollTime = 2 * time.Second
	// minAbandonAge is how long after its deletion a topic may still finish its upload, even if a disk needs the space.
	minAbandonAge = 15 * time.Second
	// trimCheckPeriod is how often the controller looks for trims that have waited for longer than backup.retention.ms.
	trimCheckPeriod = time.Minute
)

// finalBackoff separates the final rounds of topics that have a problem.
var finalBackoff = timing.Backoff{Min: 50 * time.Millisecond, Max: 4 * time.Second}

// needsFinalRound reports whether a change of the metadata gives runFinalRounds something new to do. The result of a round does not count,
// or a problem whose text changes would leave no pause between the rounds.
func needsFinalRound(prev, next *metadata.Image, delta *metadata.Delta) bool {
	if delta.Hidden {
		for r := range next.DeletedTopics() {
			if before := prev.Hidden(r.TopicId); before == nil || before.AbandonReason != r.AbandonReason {
				return true
			}
		}
	}
	return len(delta.Trims) > 0
}

// runFinalRounds saves and removes deleted topics until ctx ends. It uses no timer unless a topic or a trim waits.
func (c *Checkpointer) runFinalRounds(ctx context.Context) {
	var backoff time.Duration
	for ctx.Err() == nil {
		img := c.opts.Store.Image()
		deleted := slices.Collect(img.DeletedTopics())
		wait := timing.Forever
		for range img.HeldTrims() {
			wait = trimCheckPeriod
			break
		}
		switch {
		case !c.opts.isController() && len(deleted) > 0:
			wait = time.Second
		case !c.opts.isController():
		case len(deleted) == 0:
			backoff = 0
			c.releaseOverdueTrims(ctx)
		default:
			if isUploading := c.finishDeletions(ctx, deleted); isUploading {
				backoff = 0
			}
			backoff = finalBackoff.Next(backoff)
			wait = backoff
		}
		c.recordsHidden.Wait(ctx, wait)
	}
}

// A deletion is one topic of a final round.
type deletion struct {
	*protocol.HiddenTopicRecord
	// saved is what the round could upload of the topic, or nil if the round has failed.
	saved *archive.Topic
	// problem says why the topic's final checkpoint would be inexact or unreadable. It is empty while the upload makes progress.
	problem        string
	pendingOffsets int64
	isWritten      bool
}

// finishDeletions runs a final round, and commits its result. It reports whether an upload is making progress.
func (c *Checkpointer) finishDeletions(ctx context.Context, records []*protocol.HiddenTopicRecord) (isUploading bool) {
	r := c.newRound()
	r.deletions = make(map[metadata.TopicID]*deletion)
	for _, record := range records {
		r.deletions[record.TopicId] = &deletion{HiddenTopicRecord: record, pendingOffsets: record.PendingOffsets}
	}
	err := c.runFinalRound(ctx, r)
	if ctx.Err() != nil || errors.Is(err, protocol.ErrNotController) {
		return false
	}
	all := slices.Collect(maps.Values(r.deletions))
	for _, d := range all {
		if err != nil {
			d.problem = fmt.Sprintf("node %d: %v", c.opts.Store.Self(), err)
		}
		isUploading = isUploading || d.problem == ""
	}

	// An ordinary round that has these topics in its cut needs one more response from their leaders. If it does not get that in time, it
	// marks the topics as inexact.
	waiting, cancel := context.WithTimeout(ctx, 2*upload.ResponseWait)
	defer cancel()
	_ = rpc.Retry(waiting, func() (retry bool, _ error) {
		ordinary := c.current.Load()
		return ordinary != nil && ordinary.isWaitingFor(func(id metadata.TopicID) bool { return r.deletions[id] != nil && r.deletions[id].isWritten }), nil
	})
	// After an error, the next round writes the same checkpoints again.
	if remotemeta.CommitEach(ctx, c.opts.Controller, all, r.decideRemoval) == nil {
		r.logLosses(all)
	}
	return isUploading
}

// runFinalRound uploads the round's topics, and writes the final checkpoints of those that need not wait any longer.
func (c *Checkpointer) runFinalRound(ctx context.Context, r *round) error {
	if err := c.checkBucket(ctx, r); err != nil {
		return err
	}
	const cutPatience = 0 // The next round takes another cut.
	if err := r.cutAndUpload(ctx, cutPatience); err != nil {
		return err
	}
	r.addTopics()
	for _, t := range r.checkpoint.Topics {
		r.assess(r.deletions[t.ID.UUID], t)
	}

	readUntil := time.Now().Add(readBackTime)
	return transfer.ForEach(ctx, r.checkpoint.Topics, func(ctx context.Context, t *archive.Topic) error {
		d := r.deletions[t.ID.UUID]
		ctx, cancel := context.WithTimeoutCause(ctx, finalWriteTimeout, bucket.NewTimeoutError(finalWriteTimeout))
		defer cancel()
		if r.isComplete(d) && !r.mustGiveUp(d) {
			if err := r.checkObjects(ctx, t, readUntil); err != nil {
				d.problem = err.Error()
				return nil
			}
		} else if !r.mustGiveUp(d) {
			return nil
		}
		if err := r.writeFinal(ctx, d); err != nil {
			d.problem = "cannot write the final checkpoint: " + err.Error()
		}
		return nil
	})
}

// finalWriteTimeout bounds the check of a topic's objects together with the write of its checkpoint.
const finalWriteTimeout = time.Minute

// checkBucket opens the bucket for a final round, and reads the newest checkpoint.
func (c *Checkpointer) checkBucket(ctx context.Context, r *round) (err error) {
	if c.opts.Buckets.URL() == "" {
		return fmt.Errorf("the active controller has no %s", config.RemoteStorageURL.Name)
	}
	if err := r.open(); err != nil {
		return err
	}
	if !access.IsBucketMarked(&r.backup) {
		return errors.New("the backup has not written to the bucket yet")
	}
	ctx, cancel := context.WithTimeoutCause(ctx, upload.ProbeTimeout, bucket.NewTimeoutError(upload.ProbeTimeout))
	defer cancel()
	r.previous, err = c.readPrevious(ctx, r)
	return err
}

// assess sets what a deletion still lacks, given what the round has saved of its topic.
func (r *round) assess(d *deletion, saved *archive.Topic) {
	d.saved, d.pendingOffsets = saved, 0
	saved.WasReplaced = d.WasReplaced
	for i, p := range saved.Partitions {
		id := partitionID{TopicId: d.TopicId, Partition: int32(i)}
		at, result := r.cut.readings[id], r.outcomes[id]
		d.pendingOffsets += max(at.End-max(p.Chain.End, at.Start), 0)
		if problem := cmp.Or(r.cut.problems[id], result.problem); problem != "" && !result.isComplete {
			d.problem = cmp.Or(d.problem, fmt.Sprintf("partition %d: %s", i, problem))
		}
	}
	switch {
	case d.WasMirrored && (saved.Inexact == "" || saved.Inexact == flawOpenAtDeletion): // Only its source could end a transaction.
		saved.Inexact = flawMirrored
	case saved.Inexact == flawOpenAtDeletion:
		d.problem = "a transaction is still open in the topic, and must end first: see `jocko txn list`"
	case saved.Inexact != flawLate:
		d.problem = cmp.Or(d.problem, saved.Inexact)
	}
}

// isComplete reports whether waiting could not improve a topic's final checkpoint.
func (r *round) isComplete(d *deletion) bool {
	// No coordinator knows a transaction that has outlasted the longest timeout, so its marker will never come.
	longestTransaction := config.TransactionMaxTimeoutMs.In(r.opts.Config(r.cut.img)) + time.Minute
	isHanging := d.saved.Inexact == flawOpenAtDeletion && r.measureAge(d) > longestTransaction
	return d.saved.Inexact == "" || d.saved.Inexact == flawMirrored || isHanging
}

func (r *round) measureAge(d *deletion) time.Duration {
	return r.opts.Now().Sub(time.UnixMilli(d.SinceMs))
}

// findAbandonReason returns why a topic may not wait any longer, or "".
func (r *round) findAbandonReason(d *deletion) string {
	if d.AbandonReason == "" && r.measureAge(d) > r.opts.maxHiddenAge() {
		return abandonedForAge
	}
	return d.AbandonReason
}

// mustGiveUp reports whether the round removes a topic whatever the backup has of it.
func (r *round) mustGiveUp(d *deletion) bool {
	hasBucketFailed := d.saved == nil
	reason := r.findAbandonReason(d)
	return reason != "" && (reason != abandonedForSpace || hasBucketFailed || r.measureAge(d) > minAbandonAge)
}

// writeFinal writes the final checkpoint of a topic, with the time of its deletion. If the topic has trimmed records that no checkpoint has,
// another final checkpoint with those records precedes it by a millisecond.
func (r *round) writeFinal(ctx context.Context, d *deletion) error {
	write := func(t *archive.Topic, timeMs int64) error {
		t.Partitions = slices.Clone(t.Partitions)
		for i, p := range t.Partitions {
			if p.TimeMs == r.checkpoint.CutMs {
				t.Partitions[i].TimeMs = d.SinceMs
			}
		}
		final := *r.checkpoint
		final.Topics, final.CutMs, final.Predecessors = []*archive.Topic{t}, d.SinceMs, r.backup.Predecessors
		final.Name = archive.Name{
			Backup: r.backup.Id, Number: r.previous.Name.Number, Time: time.UnixMilli(timeMs).UTC(), ClockMs: r.previous.Name.ClockMs,
			Nonce: r.opts.NewNonce(), Final: archive.NewFinalTopic(t.ID.UUID, t.Name),
		}
		return final.Write(ctx, r.store)
	}
	trimmed := r.applyTrims(d.saved)
	if d.saved.TrimmedOffsets > 0 {
		if err := write(d.saved, d.SinceMs-1); err != nil {
			return err
		}
	}
	err := write(trimmed, d.SinceMs)
	d.isWritten = err == nil
	return err
}

// decideRemoval returns the record that removes a topic, or else the one that shows why the topic still waits.
func (r *round) decideRemoval(img *metadata.Image, d *deletion) []metadata.Record {
	current := img.Hidden(d.TopicId)
	switch {
	case current == nil:
		return nil
	case d.isWritten, r.mustGiveUp(d) && (d.saved == nil || d.problem != ""):
		return []metadata.Record{&protocol.RemoveTopicRecord{TopicId: d.TopicId}}
	case current.Problem == d.problem && current.PendingOffsets == d.pendingOffsets:
		return nil
	}
	next := *current
	next.Problem, next.PendingOffsets = d.problem, d.pendingOffsets
	return []metadata.Record{&next}
}

// logLosses logs the topics that were removed without an exact final checkpoint.
func (r *round) logLosses(all []*deletion) {
	img := r.opts.Store.Image()
	for _, d := range all {
		isSaved := d.isWritten && (d.saved.Inexact == "" || d.saved.Inexact == flawMirrored)
		if !isSaved && img.TopicByID(d.TopicId) == nil {
			r.opts.Logger.Warn("removed a deleted topic whose last records may not be in the backup", "topic", d.Name, "id", d.TopicId,
				"reason", cmp.Or(r.findAbandonReason(d), "a transaction has never ended"), "problem", cmp.Or(d.problem, "the upload was not complete"))
		}
	}
}
