package archiver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/health"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/timing"
)

// A collector deletes expired checkpoints and the objects that no other needs (rule 6 of decision 0079). It runs only after a
// round has shown that this cluster is the only writer.
type collector struct {
	archiver  *Archiver
	due       timing.Signal
	isOverdue atomic.Bool
	newest    atomic.Pointer[archive.Name]
	oldest    atomic.Pointer[archive.Name] // retained by the last collection, or nil
	failure   failure
}

// schedule begins a collection if one has become due between two checkpoints. Each lists every object, so they are rare.
func (c *collector) schedule(previous, newest archive.Name) {
	const collectionsPerRetention = 7
	period := min(c.retention()/collectionsPerRetention, 24*time.Hour).Milliseconds()
	if c.isOverdue.Swap(false) || previous.ClockMs/period != newest.ClockMs/period {
		c.newest.Store(&newest)
		c.due.Notify()
	}
}

func (c *collector) retention() time.Duration {
	return config.BackupRetentionMs.In(c.archiver.Config(c.archiver.Store.Image()))
}

func (c *collector) run(ctx context.Context) {
	for c.due.Wait(ctx, forever); ctx.Err() == nil; c.due.Wait(ctx, forever) {
		err := c.collect(ctx, *c.newest.Load())
		if err != nil {
			c.isOverdue.Store(true)
		}
		if c.failure.update(err) && ctx.Err() == nil {
			c.archiver.Logger.Warn("cannot delete expired objects of the backup; retrying", "error", err)
		}
	}
}

func (c *collector) collect(ctx context.Context, newest archive.Name) error {
	a := c.archiver
	store, err := a.OwnBucket()
	if err != nil {
		return err
	}
	name, err := c.expireCheckpoints(ctx, store, newest)
	if err != nil {
		return err
	}
	c.oldest.Store(&name)
	oldest, err := archive.ReadCheckpoint(ctx, store, name)
	if isCorrupt(err) { // nothing is deleted until it expires
		oldest = &archive.Checkpoint{Name: name}
	} else if err != nil {
		return err
	}

	s := &sweep{store: store, oldest: oldest, topics: oldest.TopicsByID(), img: a.Store.Image(), isIntact: make(map[partitionID]bool)}
	if s.img.Backup().Id != newest.Backup {
		return nil
	}
	if err := s.run(ctx); err != nil {
		return err
	}
	return c.breakIncomplete(ctx, s)
}

// expireCheckpoints returns the oldest that remains. It keeps those that this cluster is restoring.
func (c *collector) expireCheckpoints(ctx context.Context, store bucket.Store, newest archive.Name) (oldest archive.Name, _ error) {
	a := c.archiver
	names, err := archive.ListCheckpoints(ctx, store, newest.Backup, 0)
	if err != nil {
		return oldest, err
	}
	if err := a.planning.Acquire(ctx, 1); err != nil {
		return oldest, err
	}
	defer a.planning.Release(1)
	if err := a.confirmController(ctx); err != nil {
		return oldest, err
	}

	needed := newest.Number
	for _, r := range listLoading(a.Store.Image()) {
		if r.BackupId == newest.Backup {
			needed = min(needed, r.Checkpoint)
		}
	}
	retention := c.retention().Milliseconds()
	var expired []string
	for i, n := range names {
		if n.Number >= needed || newest.ClockMs-n.ClockMs <= retention {
			if i+1 < len(names) && names[i+1].Number == n.Number || i > 0 && names[i-1].Number == n.Number {
				return oldest, fmt.Errorf("a copy of this cluster has also written a checkpoint %d, which must expire first", n.Number)
			}
			return n, forEach(ctx, expired, store.Delete)
		}
		expired = append(expired, n.Key())
	}
	return oldest, errors.New("the listing lacks the newest checkpoint")
}

// A sweep is one pass over the objects of a backup. It holds those of one chain at a time.
type sweep struct {
	store    bucket.Store
	oldest   *archive.Checkpoint
	topics   map[metadata.TopicID]*archive.Topic // of oldest
	img      *metadata.Image                     // from before the listing
	isIntact map[partitionID]bool                // the listing has all objects of the position in img
	garbage  []string
}

func (s *sweep) run(ctx context.Context) error {
	const keysPerDeletion = 1000
	var chain []archive.Object
	for e, err := range s.store.List(ctx, archive.RecordsDir(s.oldest.Name.Backup), "") {
		if err != nil {
			return err
		}
		o, isOurs := archive.ParseObject(e)
		if !isOurs {
			continue
		}
		if len(chain) > 0 && chain[0].Chain != o.Chain {
			s.examine(chain)
			chain = chain[:0]
		}
		chain = append(chain, o)
		if len(s.garbage) >= keysPerDeletion {
			if err := forEach(ctx, s.garbage, s.store.Delete); err != nil {
				return err
			}
			s.garbage = nil
		}
	}
	if len(chain) > 0 {
		s.examine(chain)
	}
	return forEach(ctx, s.garbage, s.store.Delete)
}

func (s *sweep) examine(listed []archive.Object) {
	id := listed[0].Chain
	// The current position is spared in any case, because the oldest checkpoint may be a copied cluster's.
	isCurrent := make(map[archive.Object]bool)
	if current := archive.Chain(s.img.Archive(id.Topic, id.Partition).Chain); current.Number == id.Number {
		objects, err := current.Resolve(id, listed)
		s.isIntact[partitionID{TopicId: id.Topic, Partition: id.Partition}] = err == nil
		for _, o := range objects {
			isCurrent[o] = true
		}
	}

	if slices.Contains(s.oldest.Spared, archive.TopicID{UUID: id.Topic}) {
		return
	}
	var oldest *archive.Chain
	if t := s.topics[id.Topic]; t != nil && id.Partition >= 0 && int(id.Partition) < len(t.Partitions) {
		oldest = &t.Partitions[id.Partition].Chain
	}
	for _, o := range archive.SelectGarbage(id, listed, oldest, s.oldest.MetadataIndex) {
		if !isCurrent[o] {
			s.garbage = append(s.garbage, o.Key())
		}
	}
}

// breakIncomplete makes the leaders replace the chains that lack an object, which every later checkpoint would lack too. The chain of
// a tiered partition cannot be replaced, so it is marked only while that lasts.
func (c *collector) breakIncomplete(ctx context.Context, s *sweep) error {
	var changed []protocol.ArchiveRecord
	var names []string
	for r := range s.img.Archives() {
		isIntact, err := s.checkIntact(ctx, r)
		if err != nil {
			return err
		}
		if isIntact != r.IsBroken || r.IsBroken && !r.IsTiered {
			continue
		}
		changed = append(changed, *r)
		if !r.IsTiered {
			names = append(names, partitionName(s.img.TopicByID(r.TopicId).Name, r.Partition))
		}
	}
	err := commitEach(ctx, c.archiver, changed, func(img *metadata.Image, r protocol.ArchiveRecord) []metadata.Record {
		current := img.Archive(r.TopicId, r.Partition)
		if current.Chain.Number != r.Chain.Number {
			return nil
		}
		current.IsBroken = !r.IsBroken
		return []metadata.Record{&current}
	})
	if err == nil && len(names) > 0 {
		c.archiver.Logger.Warn("objects of the backup are missing; uploading their partitions again", "partitions", health.Abbreviate(names, maxListed))
	}
	return err
}

func (s *sweep) checkIntact(ctx context.Context, r *protocol.ArchiveRecord) (bool, error) {
	b := s.img.Backup()
	isIntact := r.Chain.Start == r.Chain.End || s.isIntact[partitionID{TopicId: r.TopicId, Partition: r.Partition}]
	if isIntact || len(b.Predecessors) == 0 {
		return isIntact, nil
	}
	id := archive.ChainID{Backup: b.Id, Topic: r.TopicId, Partition: r.Partition, Number: r.Chain.Number}
	_, err := archive.ListObjects(ctx, s.store, id, archive.Chain(r.Chain), b.Predecessors)
	if isCorrupt(err) {
		return false, nil
	}
	return true, err
}
