package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// A listing shows that an object exists, but not that a restore could read it. The last step of a collection therefore reads a sample
// back. It has the corrupt objects uploaded again where a replica has their records, and reports the rest in BackupRecord.ReadProblem.

// sampleBytesPerDay is the size of the sampled objects after which the collections of one day read no further ones.
const sampleBytesPerDay = 128 << 20

// A sampleBudget counts the bytes that the collections have read on one day of the backup's clock.
type sampleBudget struct{ day, bytes int64 }

// spend reports whether the collection that follows a checkpoint may read an object, and if so counts the object.
func (b *sampleBudget) spend(newest archive.Name, o archive.Object) bool {
	if day := newest.ClockMs / (24 * time.Hour).Milliseconds(); day != b.day {
		*b = sampleBudget{day: day}
	}
	if b.bytes >= sampleBytesPerDay {
		return false
	}
	b.bytes += o.Size
	return true
}

// A readResult is what a collection has found unreadable. problem and keys become BackupRecord.ReadProblem and UnreadableKeys.
type readResult struct {
	backup  string
	problem string
	keys    []string
}

// add keeps the first problem, because the others probably have the same cause.
func (r *readResult) add(o archive.Object, problem string) {
	if r.problem == "" {
		r.problem = problem
	}
	if len(r.keys) < maxSampledObjects {
		r.keys = append(r.keys, o.Key())
	}
}

func describeArchived(subject string) string {
	return subject + " archived, and a restore cannot read archived objects: remove the bucket's rule that archives objects, " +
		"move the objects back to a readable storage class, and run `jocko backup checkpoint`"
}

// readBack reads the sample of a sweep, and publishes the result. It fails with the errors of the store and of the controller.
func (c *collector) readBack(ctx context.Context, s *sweep, newest archive.Name) error {
	result := &readResult{backup: newest.Backup}
	// The name of a class does not say whether it is readable: GLACIER_IR is, and ARCHIVE is at some providers.
	for _, name := range slices.Sorted(maps.Keys(s.sample.classes)) {
		class := s.sample.classes[name]
		body, err := s.store.GetRange(ctx, class.chosen.Key(), 0, 1)
		switch {
		case err == nil:
			body.Close()
		case bucket.IsArchived(err):
			result.add(class.chosen, describeArchived(fmt.Sprintf("the objects in the storage class %s (%d in all) are", name, class.count)))
		case !errors.Is(err, bucket.ErrNotFound):
			return err
		}
	}

	objects := slices.Clone(s.sample.suspects)
	for _, o := range s.sample.chosen {
		if c.budget.spend(newest, o) {
			objects = append(objects, o)
		}
	}
	for _, o := range objects {
		if err := c.checkObject(ctx, s.store, o, result); err != nil {
			return err
		}
	}
	c.publish(result)
	return nil
}

// checkObject reads a committed object. If the object is unreadable, it has the object replaced, or else adds it to the result.
func (c *collector) checkObject(ctx context.Context, store bucket.Store, o archive.Object, result *readResult) error {
	isTiered := c.opts.Store.Image().Tier(o.Chain.Topic, o.Chain.Partition) != nil
	err := verifyObject(ctx, store, o, isTiered)
	if archive.IsCorrupt(err) { // The bytes may have changed only on their way here.
		err = verifyObject(ctx, store, o, isTiered)
	}
	corrupt, isCorrupt := errors.AsType[*archive.CorruptError](err)
	switch {
	case bucket.IsArchived(err):
		result.add(o, describeArchived("object "+o.Key()+" is"))
		return nil
	case !isCorrupt:
		return err
	}

	img := c.opts.Store.Image()
	id := partitionID{TopicId: o.Chain.Topic, Partition: o.Chain.Partition}
	committed := remotemeta.FindProgress(img, id)
	isStillCommitted := img.Backup().Id == o.Chain.Backup && committed.Chain.Number == o.Chain.Number && committed.Chain.Start < o.End
	if !isStillCommitted {
		return nil
	}
	topic := img.TopicByID(id.TopicId).Name
	// A tiered chain is repaired only where it lacks an object. The intact blocks of the object may be the only copy of their records.
	if committed.State.IsTiered() && !corrupt.IsMissing() {
		if !c.hasReplicaWith(ctx, img, id, o) {
			result.add(o, fmt.Sprintf("%v, and no running replica of %s has all of its records: put an intact copy in its place, "+
				"or move it out of the bucket, and then run `jocko backup checkpoint`", corrupt, remotemeta.PartitionName(topic, id.Partition)))
			return nil
		}
		if err := store.Delete(ctx, o.Key()); err != nil {
			return err
		}
	}
	c.opts.Logger.Warn("object of the backup is corrupt; uploading its records again", "topic", topic, "partition", id.Partition, "error", corrupt)
	lost := archive.ReportMissing{ChainNumber: o.Chain.Number, Lost: archive.NewList(archive.Range{First: o.First, End: o.End})}
	return c.commitChecks(ctx, []chainCheck{{partition: id, report: lost}})
}

// verifyObject downloads an object, and verifies its blocks. It verifies the index only for a tiered partition, because a restore needs
// none, and an object of format 1 may have none. It fails like archive.Reader.Read.
func verifyObject(ctx context.Context, store bucket.Store, o archive.Object, isTiered bool) error {
	err := new(archive.Reader).Read(ctx, store, []archive.Object{o}, func([]byte) error { return nil })
	if err == nil && isTiered {
		_, err = o.ReadIndex(ctx, store)
	}
	return err
}

// hasReplicaWith reports whether a replica of a tiered partition can upload all records of an object again.
func (c *collector) hasReplicaWith(ctx context.Context, img *metadata.Image, id partitionID, o archive.Object) bool {
	req := &protocol.InspectTierRequest{MetadataOffset: int64(img.Index()), TopicId: id.TopicId, Partition: id.Partition}
	return slices.ContainsFunc(remotemeta.FindPartition(img, id).Replicas, func(broker metadata.BrokerID) bool {
		ctx, cancel := context.WithTimeout(ctx, health.Patience)
		defer cancel()
		resp, err := c.opts.Nodes.Call(ctx, broker, req)
		if err != nil {
			return false
		}
		log := resp.Message.(*protocol.InspectTierResponse)
		return log.IsOpen && log.First <= o.First && o.End <= log.End
	})
}

// publish hands a result to the next round, which commits it. That round begins at once if the status would change.
func (c *collector) publish(result *readResult) {
	c.lastRead.Store(result)
	if c.opts.Store.Image().Backup().ReadProblem == result.problem {
		return
	}
	if result.problem != "" {
		c.opts.Logger.Warn("objects of the backup are unreadable; a restore would fail", "problem", result.problem)
	}
	c.needsRound.Store(true)
}

// findReadProblem returns the ReadProblem and the UnreadableKeys for the record that follows b.
func (c *collector) findReadProblem(b *protocol.BackupRecord) (problem string, keys []string) {
	if result := c.lastRead.Load(); result != nil && result.backup == b.Id {
		return result.problem, result.keys
	}
	return b.ReadProblem, b.UnreadableKeys
}
