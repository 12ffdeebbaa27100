package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

// The bucket may have lost an object since the last collection, and the logs of a deleted topic are then the only copy. A final round
// therefore lists all of the topic's objects, and reads as many as it can afford, before it removes the topic.

const (
	// A final round reads objects for at most readBackTime, and at most readBackBytes of each topic. An undo waits for that.
	readBackTime  = 3 * time.Second
	readBackBytes = 256 << 20
)

// checkObjects fails if the bucket cannot be read, or if a replica has records that a restore of the topic would not find. It then has those
// records uploaded again.
func (r *round) checkObjects(ctx context.Context, t *archive.Topic, readUntil time.Time) error {
	objects, err := r.listObjects(ctx, remotemeta.ListPartitions(r.cut.img.TopicByID(t.ID.UUID)))
	if err != nil {
		return fmt.Errorf("cannot list the topic's objects: %w", err)
	}
	slices.SortFunc(objects, newSample(r.id, nil).compare)
	var bytes int64
	objects = slices.DeleteFunc(objects, func(o archive.Object) bool {
		isOverBudget := bytes >= readBackBytes
		bytes += o.Size
		return isOverBudget
	})

	reading, cancel := context.WithDeadline(ctx, readUntil)
	defer cancel()
	err = transfer.ForEach(ctx, objects, func(ctx context.Context, o archive.Object) error {
		const needsIndex = false // A restore reads only the blocks.
		switch err := verifyObject(reading, r.store, o, needsIndex); {
		case archive.IsCorrupt(err): // If no replica can replace the object, the topic has no reason to wait.
			return r.collector.checkObject(ctx, r.store, o, new(readResult))
		case bucket.IsArchived(err):
			return errors.New(describeArchived("object " + o.Key() + " is"))
		case err != nil && reading.Err() == nil:
			return fmt.Errorf("cannot read the topic's objects: %w", err)
		}
		return nil
	})
	if err != nil {
		return err
	}

	for i, p := range t.Partitions {
		if r.isBeingRepaired(partitionID{TopicId: t.ID.UUID, Partition: int32(i)}, p.Chain) {
			return fmt.Errorf("partition %d: an object is missing or corrupt, so its records are being uploaded again", i)
		}
	}
	return nil
}

// isBeingRepaired reports whether a partition's chain in the round's checkpoint lacks records that a replica can upload again.
func (r *round) isBeingRepaired(id partitionID, saved archive.Chain) bool {
	committed := remotemeta.FindProgress(r.opts.Store.Image(), id)
	isRepairable := !committed.FindMissing(archive.Range{First: committed.Eviction.LeaderStart, End: committed.Chain.End}).IsEmpty()
	return committed.State == archive.StateBroken || isRepairable || committed.Chain.Number != saved.Number
}

// listObjects returns the objects of partitions, and commits the loss of those that are missing.
func (r *round) listObjects(ctx context.Context, partitions []partitionID) (all []archive.Object, _ error) {
	img := r.opts.Store.Image()
	var checks []chainCheck
	var mu sync.Mutex
	err := transfer.ForEach(ctx, partitions, func(ctx context.Context, id partitionID) error {
		committed := remotemeta.FindProgress(img, id)
		if committed.Chain.IsEmpty() {
			return nil
		}
		objects, holes, err := archive.SurveyBucket(ctx, r.store, remotemeta.FindChainID(img, id, committed.Chain), committed.Chain, r.backup.Predecessors)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, objects...)
		check := chainCheck{partition: id, report: archive.NewReportMissing(committed, holes)}
		if _, hasChanged := check.apply(committed); hasChanged {
			checks = append(checks, check)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return all, r.collector.commitChecks(ctx, checks)
}
