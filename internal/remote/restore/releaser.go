package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

// A releaser ends restores, while its node is the active controller. When all leaders of a topic have loaded their partitions, it
// stores the topic's group offsets, and then shows the topic to clients. In the other order, a consumer would find no offset.
type releaser struct {
	opts      *Options
	stores    *storeCache
	inspector inspector
	// changed wakes run when a RestoreRecord has changed.
	changed timing.Signal
	failure failure.Tracker
	// cache has the topics of the checkpoints that are being restored, for their group offsets. Only run's goroutine uses it.
	cache map[checkpointID]map[metadata.TopicID]*archive.Topic
}

type checkpointID struct {
	backup string
	number int64
	// finalKey is RestoreRecord.FinalKey.
	finalKey string
}

// run polls the restores until ctx ends, and sleeps while there are none. On a node that is not the active controller, it only waits to
// take over.
func (r *releaser) run(ctx context.Context) {
	damage := &damageReporter{opts: r.opts, reported: make(map[remotemeta.PartitionID]int64)}
	defer damage.checks.Wait()
	var backoff time.Duration
	for ctx.Err() == nil {
		img := r.opts.Store.Image()
		hasRestores := len(listReserved(img))+len(listLoading(img)) > 0
		var err error
		isController := r.opts.ActiveController() == r.opts.Store.Self()
		if hasRestores && isController {
			err = r.cancelReservations(ctx)
			in := r.inspector.inspectRestores(ctx, r.opts.Store.Image())
			damage.report(ctx, in)
			err = cmp.Or(err, r.releaseComplete(ctx, in))
		} else {
			clear(r.cache)
		}
		if r.failure.Update(err) {
			r.opts.Logger.Warn("cannot complete restore; retrying", "error", err)
		}

		switch {
		case !hasRestores:
			r.changed.Wait(ctx, timing.Forever)
		case err != nil:
			backoff = failure.Backoff.Next(backoff)
			r.changed.Wait(ctx, backoff)
		default:
			backoff = 0
			timing.Sleep(ctx, restorePollInterval)
		}
	}
}

// cancelReservations shows the topics again that a failed request has left reserved. A request holds Options.Planning for as long as
// it needs its reservations, so every reservation that exists while that lock is free has been abandoned.
func (r *releaser) cancelReservations(ctx context.Context) error {
	if !r.opts.Planning.TryAcquire(1) {
		return nil
	}
	defer r.opts.Planning.Release(1)
	abandoned := listReserved(r.opts.Store.Image())
	return remotemeta.CommitEach(ctx, r.opts.Controller, abandoned, func(img *metadata.Image, reserved *protocol.RestoreRecord) []metadata.Record {
		if img.RestoreState(reserved.TopicId) != metadata.RestoreReserved {
			return nil
		}
		return []metadata.Record{cancelReservation(img, reserved.TopicId)}
	})
}

// releaseComplete releases the topics whose partitions are all complete. A checkpoint that cannot be read holds back only
// its own topics.
func (r *releaser) releaseComplete(ctx context.Context, in *inspection) (firstErr error) {
	// Consumers could not decode the other topics without the schemas, so those topics wait. They do not wait for schemas that have
	// stopped at a corrupt object, which could take forever.
	schemas := in.img.Topic(registry.Topic)
	areSchemasPending := schemas != nil && in.img.IsRestoring(schemas.ID) && !in.all(schemas.ID, hasEnded)
	if areSchemasPending {
		return nil
	}

	var complete []*protocol.RestoreRecord
	saved := make(map[metadata.TopicID]*archive.Topic)
	for _, restore := range r.listReleasable(in) {
		t, err := r.readTopic(ctx, restore)
		if err == nil {
			saved[restore.TopicId] = t
			complete = append(complete, restore)
		}
		firstErr = cmp.Or(firstErr, err)
	}
	err := transfer.ForEach(ctx, complete, func(ctx context.Context, restore *protocol.RestoreRecord) error {
		if err := r.storeOffsets(ctx, in, restore, saved[restore.TopicId]); err != nil || in.img.Hidden(restore.TopicId) != nil {
			return err
		}
		return r.release(ctx, in, restore)
	})
	if err == nil {
		err = r.exchangeComplete(ctx, in, complete)
	}
	if len(complete) > 0 && len(listLoading(r.opts.Store.Image())) == 0 {
		r.opts.Backup.NoteRestore()
	}
	return cmp.Or(firstErr, err)
}

// readTopic returns the source of a restore as its checkpoint has it.
func (r *releaser) readTopic(ctx context.Context, restore *protocol.RestoreRecord) (*archive.Topic, error) {
	id := checkpointID{restore.BackupId, restore.Checkpoint, restore.FinalKey}
	if r.cache[id] == nil {
		store, err := r.stores.open(restore.Url)
		if err != nil {
			return nil, err
		}
		name, err := findCheckpoint(ctx, store, restore, r.opts.Store.Self())
		if err != nil {
			return nil, err
		}
		c, err := archive.ReadCheckpoint(ctx, store, name)
		if err != nil {
			return nil, err
		}
		r.cache[id] = c.TopicsByID()
	}
	if t := r.cache[id][restore.SourceTopicId]; t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("checkpoint %d of backup %s no longer has the topic with the ID %s, so the topic's group offsets are unknown: "+
		"repeat your command with --cancel, and then start the restore again", id.number, id.backup, restore.SourceTopicId)
}

// storeOffsets stores an offset in every partition for each group that had one in the topic. It moves offsets into the
// restored range, and uses the log start offset where the group had none. A group without a valid offset would apply
// auto.offset.reset, and might skip records.
func (r *releaser) storeOffsets(ctx context.Context, in *inspection, restore *protocol.RestoreRecord, saved *archive.Topic) error {
	t := in.img.TopicByID(restore.TopicId)
	if saved.GroupCount() > 0 && r.opts.Store.Image().Topic(group.Topic) == nil {
		if err := r.opts.CreateOffsetsTopic(ctx); err != nil {
			return fmt.Errorf("cannot create %s for the group offsets, so topic %s stays hidden from clients: %w", group.Topic, in.img.KnownName(t), err)
		}
	}

	return transfer.ForEach(ctx, listSavedGroups(saved), func(ctx context.Context, g savedGroup) error {
		var offsets []protocol.CopyGroupOffsetsRequestOffset
		for _, p := range remotemeta.ListPartitions(t) {
			offsets = append(offsets, protocol.CopyGroupOffsetsRequestOffset{
				Topic: t.Name, TopicId: t.ID, Partition: p.Partition, CommittedOffset: in.partitions[p].Start,
			})
		}
		for _, o := range g.offsets {
			if o.Partition >= 0 && int(o.Partition) < len(offsets) {
				to := &offsets[o.Partition]
				to.CommittedOffset = max(to.CommittedOffset, min(o.Offset, findSource(restore, o.Partition).Range().End))
				to.Metadata = string(o.Metadata)
			}
		}

		const offsetsPerRequest = 200 // That many offsets fit in one batch, even with 4 KiB of metadata each.
		for chunk := range slices.Chunk(offsets, offsetsPerRequest) {
			req := &protocol.CopyGroupOffsetsRequest{MetadataOffset: int64(in.img.Index()), GroupId: g.id, IsShareGroup: g.isShareGroup, Offsets: chunk}
			if err := r.sendOffsets(ctx, req); err != nil {
				return fmt.Errorf("cannot store the offsets of group %s, so topic %s stays hidden from clients: %w", g.id, in.img.KnownName(t), err)
			}
		}
		return nil
	})
}

// release moves topics to metadata.RestoreDone in one entry of the metadata log, unless the inspection that found them complete is outdated.
func (r *releaser) release(ctx context.Context, in *inspection, restores ...*protocol.RestoreRecord) error {
	err := r.opts.Controller.UpdateBackup(ctx, func(img *metadata.Image) (records []metadata.Record, _ error) {
		for _, restore := range restores {
			if !in.holdsIn(img, restore.TopicId) {
				return nil, fmt.Errorf("topic %s was deleted or got a new leader while its restore was being completed; the controller checks it again",
					in.findName(restore.TopicId))
			}
			if replacement := img.Hidden(restore.TopicId); replacement != nil {
				exchange, err := r.decideExchange(img, replacement)
				if err != nil {
					return nil, err
				}
				records = append(records, exchange...)
			}
			records = append(records, finishLoading(*restore, in.countLostOffsets(restore), r.opts.Now()))
		}
		return records, nil
	})
	if err != nil {
		return err
	}
	for _, restore := range restores {
		r.opts.Changes.Info("topic restored", "topic", in.findName(restore.TopicId), "backup", restore.BackupId, "checkpoint", restore.Checkpoint,
			"lost_offsets", in.countLostOffsets(restore))
	}
	return nil
}

// countLostOffsets returns the offsets that the leaders of a complete topic have skipped because of --accept-loss.
func (in *inspection) countLostOffsets(restore *protocol.RestoreRecord) (count int64) {
	for _, id := range remotemeta.ListPartitions(in.img.TopicByID(restore.TopicId)) {
		wanted := findSource(restore, id.Partition).Range()
		count += max(min(in.partitions[id].Start, wanted.End)-wanted.First, 0)
	}
	return count
}
