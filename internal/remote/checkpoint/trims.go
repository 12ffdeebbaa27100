package checkpoint

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// DeleteRecords on a backed-up partition only hides the records (decision 0086). The next round writes an untrimmed checkpoint, which
// still has them. It then releases the trims, and writes the checkpoint that has the topics as clients see them.

// repartitionSuffix ends the names of the topics that Kafka Streams trims after each commit. Nobody wants those records back.
const repartitionSuffix = "-repartition"

// KeepsTrimmed reports whether DeleteRecords must use HideRecords for a partition. If the disk is full, the records are deleted at once.
func (c *Checkpointer) KeepsTrimmed(p *replica.Partition) bool {
	img, log := c.opts.Store.Image(), p.Log()
	t := img.TopicByID(p.TopicID)
	return t != nil && log != nil && !log.IsDiskFull() && !strings.HasSuffix(t.Name, repartitionSuffix) &&
		c.isBackedUp(img, t) && controller.CanHideRecords(img)
}

// HideRecords sends trims to the active controller, and returns when this node's image shows which of them it has accepted. It retries
// until ctx ends, after which the trims may or may not be committed.
func (c *Checkpointer) HideRecords(ctx context.Context, trims []protocol.HideRecordsRequestTrim) error {
	return c.sendHideRecords(ctx, &protocol.HideRecordsRequest{Trims: trims})
}

// ReportCrowding tells the active controller that a disk needs the space of deleted topics, or will need that of trimmed ones. It fails
// like HideRecords.
func (c *Checkpointer) ReportCrowding(ctx context.Context, topics []metadata.TopicID) error {
	return c.sendHideRecords(ctx, &protocol.HideRecordsRequest{CrowdingTopicIds: topics})
}

func (c *Checkpointer) sendHideRecords(ctx context.Context, req *protocol.HideRecordsRequest) error {
	return rpc.Retry(ctx, func() (retry bool, _ error) {
		active := c.opts.ActiveController()
		if active < 0 {
			return true, protocol.ErrNotController
		}
		attempt, cancel := context.WithTimeout(ctx, cutCallTimeout) // Another node may become the controller while this one hangs.
		defer cancel()
		resp, err := c.opts.Nodes.Call(attempt, active, req)
		if err != nil {
			return true, err
		}
		return false, c.opts.Store.WaitApplied(ctx, resp.Applied)
	})
}

// Register adds the handlers of other nodes' requests.
func (c *Checkpointer) Register(h rpc.Handlers) { h.Handle(protocol.HideRecords, c.handleHideRecords) }

// handleHideRecords serves a HideRecords request on the active controller's node. It does not use the bucket.
func (c *Checkpointer) handleHideRecords(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	req := request.(*protocol.HideRecordsRequest)
	err := remotemeta.CommitEach(ctx, c.opts.Controller, req.CrowdingTopicIds, func(img *metadata.Image, id metadata.TopicID) []metadata.Record {
		return decideAbandonment(img, id, abandonedForSpace)
	})
	if err != nil {
		return nil, err
	}
	isLive := func(id metadata.TopicID) bool { return c.opts.Store.Image().Visible().TopicByID(id) != nil }
	if slices.ContainsFunc(req.CrowdingTopicIds, isLive) {
		c.hasUrgentTrims.Store(true)
	}
	// If a request has a partition twice, the higher offset must come last.
	slices.SortStableFunc(req.Trims, func(a, b protocol.HideRecordsRequestTrim) int { return cmp.Compare(a.Start, b.Start) })
	if err := remotemeta.CommitEach(ctx, c.opts.Controller, req.Trims, c.decideTrim); err != nil {
		return nil, err
	}
	return new(protocol.HideRecordsResponse), nil
}

// decideTrim returns the record for a leader's trim, or none if the trim is outdated.
func (c *Checkpointer) decideTrim(img *metadata.Image, trim protocol.HideRecordsRequestTrim) []metadata.Record {
	id := partitionID{TopicId: trim.TopicId, Partition: trim.Partition}
	if !remotemeta.IsInEpoch(img, id, record.LeaderEpoch(trim.LeaderEpoch)) || !controller.CanHideRecords(img) {
		return nil
	}
	next := &protocol.TrimRecord{
		TopicId: id.TopicId, Partition: id.Partition, Start: trim.Start, ReleasedTo: trim.ReleasedTo, LeaderEpoch: trim.LeaderEpoch,
		SinceMs: c.opts.Now().UnixMilli(),
	}
	// The offsets of an earlier epoch's trim may have been reused, so only the leader can compare those with its own.
	if last := img.Trim(id.TopicId, id.Partition); last != nil && last.LeaderEpoch == trim.LeaderEpoch {
		if last.Start >= trim.Start {
			return nil
		}
		next.ReleasedTo = max(next.ReleasedTo, last.ReleasedTo)
		if last.ReleasedTo < last.Start {
			next.SinceMs = last.SinceMs
		}
	}
	return []metadata.Record{next}
}

// findSavedTrim returns the offset below which clients had trimmed a partition at the cut, as far as the round's checkpoint can restore
// those records. A restore aborts a transaction that was open at the cut, so its records wait for a later round.
func (r *round) findSavedTrim(id partitionID) int64 {
	at := r.cut.readings[id]
	switch {
	case !r.isSaved[id]:
		return 0
	case r.isFinal(): // No later round follows.
		return at.TrimmedTo
	}
	return min(at.TrimmedTo, at.Stable)
}

// applyTrims returns a copy of a topic without the records below findSavedTrim, and sets the original's TrimmedOffsets. The copy keeps
// the other trimmed records, because their trims are not released.
func (r *round) applyTrims(untrimmed *archive.Topic) *archive.Topic {
	trimmed := *untrimmed
	trimmed.Partitions = slices.Clone(untrimmed.Partitions)
	for i, p := range trimmed.Partitions {
		id := partitionID{TopicId: trimmed.ID.UUID, Partition: int32(i)}
		if start := r.findSavedTrim(id); start > p.Chain.Start {
			trimmed.Partitions[i].Chain = p.Chain.Trim(start)
			untrimmed.TrimmedOffsets += start - p.Chain.Start
		}
	}
	return &trimmed
}

// checkTrimmedObjects lists the objects of the partitions whose trims the round would release. If one is missing or the listing fails, the
// trim waits for a later round. Unlike a final round, this reads no object, because some applications trim every record that they write.
func (r *round) checkTrimmedObjects(ctx context.Context) {
	chains := make(map[partitionID]archive.Chain)
	var trimmed []partitionID
	for _, t := range r.checkpoint.Topics {
		for i, p := range t.Partitions {
			if id := (partitionID{TopicId: t.ID.UUID, Partition: int32(i)}); r.findSavedTrim(id) > p.Chain.Start {
				chains[id], trimmed = p.Chain, append(trimmed, id)
			}
		}
	}
	if len(trimmed) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, finalWriteTimeout)
	defer cancel()
	_, err := r.listObjects(ctx, trimmed) // The status reports the bucket's errors.
	for _, id := range trimmed {
		r.isSaved[id] = err == nil && !r.isBeingRepaired(id, chains[id])
	}
}

// saveTrims writes the untrimmed checkpoint if there are trimmed records, and releases the trims. It leaves the round's checkpoint without
// those records.
func (r *round) saveTrims(ctx context.Context) error {
	r.checkTrimmedObjects(ctx)
	var trimmed []*archive.Topic
	for _, t := range r.checkpoint.Topics {
		trimmed = append(trimmed, r.applyTrims(t))
		if t.TrimmedOffsets > 0 {
			r.trimmedTopics = append(r.trimmedTopics, t.Name)
		}
	}
	if len(r.trimmedTopics) > 0 {
		untrimmed := *r.checkpoint
		untrimmed.Name = r.chooseName()
		untrimmed.Name.IsUntrimmed = true
		if err := r.claimAndWrite(ctx, &untrimmed); err != nil {
			return err
		}
		r.untrimmedNumber = untrimmed.Name.Number
		r.checkpoint.Topics = trimmed
	}

	// The release precedes the second checkpoint, so that no later checkpoint has a lower start than that one.
	return remotemeta.CommitEach(ctx, r.opts.Controller, slices.Collect(r.cut.img.HeldTrims()),
		func(img *metadata.Image, trim *protocol.TrimRecord) []metadata.Record {
			id := partitionID{TopicId: trim.TopicId, Partition: trim.Partition}
			t := r.cut.img.TopicByID(id.TopicId)
			// If the trim was committed during the cut, the leader may have reported an earlier one.
			wasReported := r.cut.before.Trim(id.TopicId, id.Partition) == trim
			isAllSaved := wasReported && r.isSaved[id] && r.findSavedTrim(id) == r.cut.readings[id].TrimmedTo
			switch {
			case t.IsHidden():
				return nil
			case !r.opts.isIncluded(r.cut.img, t), isAllSaved:
				return decideRelease(img, id, trim.Start)
			}
			return decideRelease(img, id, r.findSavedTrim(id))
		})
}

// decideRelease returns the record that lets a leader delete the trimmed records below an offset.
func decideRelease(img *metadata.Image, id partitionID, offset int64) []metadata.Record {
	trim := img.Trim(id.TopicId, id.Partition)
	if trim == nil || trim.ReleasedTo >= min(offset, trim.Start) {
		return nil
	}
	next := *trim
	next.ReleasedTo = min(offset, trim.Start)
	return []metadata.Record{&next}
}

// releaseOverdueTrims releases the trims whose untrimmed checkpoint would have expired by now, as after the backup was turned off.
func (c *Checkpointer) releaseOverdueTrims(ctx context.Context) {
	var overdue []*protocol.TrimRecord
	for trim := range c.opts.Store.Image().HeldTrims() {
		if c.opts.Now().Sub(time.UnixMilli(trim.SinceMs)) > c.opts.maxHiddenAge() {
			overdue = append(overdue, trim)
		}
	}
	// After an error, the next check finds them again.
	_ = remotemeta.CommitEach(ctx, c.opts.Controller, overdue, func(img *metadata.Image, trim *protocol.TrimRecord) []metadata.Record {
		return decideRelease(img, partitionID{TopicId: trim.TopicId, Partition: trim.Partition}, trim.Start)
	})
}
