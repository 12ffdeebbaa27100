package checkpoint

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// CheckOffset checks the committed objects of a partition at an offset where a restore has found a missing or corrupt object. Like the
// daily check, it has a bad object uploaded again, or else makes the status report it. It fails with the errors of the store and of the
// controller.
func (c *Checkpointer) CheckOffset(ctx context.Context, id remotemeta.PartitionID, offset int64) error {
	img := c.opts.Store.Image()
	committed := remotemeta.FindProgress(img, id)
	if committed.Chain.IsEmpty() {
		return nil
	}
	store, err := c.opts.Buckets.Own()
	if err != nil {
		return err
	}
	objects, holes, err := archive.SurveyBucket(ctx, store, remotemeta.FindChainID(img, id, committed.Chain), committed.Chain, img.Backup().Predecessors)
	if err != nil {
		return err
	}
	if err := c.collector.commitChecks(ctx, []chainCheck{{partition: id, report: archive.NewReportMissing(committed, holes)}}); err != nil {
		return err
	}

	const suspectCount = 2 // The restore may have stopped just before the end of the previous object.
	objects = slices.DeleteFunc(objects, func(o archive.Object) bool { return o.End <= offset })
	result := &readResult{backup: img.Backup().Id}
	for _, o := range objects[:min(len(objects), suspectCount)] {
		if err := c.collector.checkObject(ctx, store, o, result); err != nil {
			return err
		}
	}
	if result.problem != "" {
		c.collector.publish(result)
	}
	return nil
}
