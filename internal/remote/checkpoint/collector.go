package checkpoint

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

// A collector deletes what the backup no longer needs (rule 6 of decision 0079). Nothing else deletes from the bucket. A collection
// runs on the active controller's node, only after a round has confirmed that this cluster is the backup's only writer. It has four steps:
//
//  1. expireCheckpoints deletes the checkpoints that are older than backup.retention.ms. This step comes first, so that an
//     interrupted collection leaves no checkpoint without its objects.
//  2. A sweep lists all objects, and deletes those that archive.SelectGarbage selects for the oldest remaining checkpoint.
//  3. updateBrokenStates uses the same listing to find the committed chains that have lost an object, and releasePredecessors to find
//     the predecessors that are no longer needed.
//  4. readBack downloads a sample of the listed objects, to find those that are corrupt or archived.
type collector struct {
	opts *Options
	// due wakes run. newest is the checkpoint from which that collection measures the ages of the others.
	due    timing.Signal
	newest atomic.Pointer[archive.Name]
	// isRequested makes the next round begin a collection, even if the period has not passed.
	isRequested atomic.Bool
	// oldestRetained is the oldest checkpoint that the last collection kept, or nil. A round uses it to drop the deleted topics that
	// can no longer be restored from archive.Checkpoint.Removed.
	oldestRetained atomic.Pointer[archive.Name]
	// released has the predecessors that the last collection found to be unneeded, or is nil. The next round drops them.
	released atomic.Pointer[release]
	// lastRead is the result of the last readBack since this node became the active controller, or nil.
	lastRead atomic.Pointer[readResult]
	// needsRound means that a collection has found something that should not wait for the next interval: a chain to upload again, or a
	// change of the status.
	needsRound atomic.Bool
	// budget belongs to run.
	budget  sampleBudget
	failure failure.Tracker
}

// request makes the next round begin a collection.
func (c *collector) request() { c.isRequested.Store(true) }

// beginIfDue begins a collection if one was requested, or if a period has ended between the two checkpoints. The periods are long, a day
// by default, because a collection lists every object. They count on the backup's clock, so a new controller keeps the rhythm.
func (c *collector) beginIfDue(previous, newest archive.Name) {
	const collectionsPerRetention = 7
	periodMs := min(c.opts.keptRetention()/collectionsPerRetention, 24*time.Hour).Milliseconds()
	hasPeriodEnded := previous.ClockMs/periodMs != newest.ClockMs/periodMs
	if hasPeriodEnded {
		c.request()
	}
	c.beginIfRequested(newest)
}

// beginIfRequested begins a collection if one was requested. newest is the backup's newest checkpoint.
func (c *collector) beginIfRequested(newest archive.Name) {
	if c.isRequested.Swap(false) {
		c.newest.Store(&newest)
		c.due.Notify()
	}
}

// run runs the scheduled collections until ctx ends. A failed collection is repeated after the next round.
func (c *collector) run(ctx context.Context) {
	for {
		c.due.Wait(ctx, timing.Forever)
		if ctx.Err() != nil {
			return
		}
		newest := *c.newest.Load()
		err := c.collect(ctx, newest)
		if bucket.IsArchived(err) { // The collection could not read the oldest checkpoint.
			_, keys := c.findReadProblem(c.opts.Store.Image().Backup())
			c.publish(&readResult{backup: newest.Backup, problem: describeArchived("the oldest checkpoint is"), keys: keys})
		}
		if err != nil {
			c.request()
		}
		if c.failure.Update(err) && ctx.Err() == nil {
			c.opts.Logger.Warn("cannot delete expired objects of the backup; retrying", "error", err)
		}
	}
}

// collect runs the four steps of one collection. It is safe to stop at any error, because the next collection starts over.
func (c *collector) collect(ctx context.Context, newest archive.Name) error {
	store, err := c.opts.Buckets.Own()
	if err != nil {
		return err
	}
	oldestName, err := c.expireCheckpoints(ctx, store, newest)
	if err != nil {
		return err
	}
	c.oldestRetained.Store(&oldestName)
	oldest, err := archive.ReadCheckpoint(ctx, store, oldestName)
	if archive.IsCorrupt(err) {
		// An empty checkpoint has the MetadataIndex 0, so every chain counts as newer and is kept. The sweep still finds lost objects.
		c.opts.Logger.Warn("oldest checkpoint of the backup is corrupt; deleting no records until it expires", "error", err)
		oldest = &archive.Checkpoint{Name: oldestName}
	} else if err != nil {
		return err
	}

	s := &sweep{
		store: store, oldest: oldest, oldestTopics: oldest.TopicsByID(), img: c.opts.Store.Image(),
		holes: make(map[position][]archive.Hole), isNeeded: make(map[string]bool),
	}
	if s.img.Backup().Id != newest.Backup { // The operator has reset the backup, and the old one must stay as it is.
		return nil
	}
	_, suspectedKeys := c.findReadProblem(s.img.Backup())
	s.sample = newSample(newest.Nonce, suspectedKeys)
	if err := s.run(ctx); err != nil {
		return err
	}
	if err := c.updateBrokenStates(ctx, s); err != nil {
		return fmt.Errorf("the check for missing objects has failed: %w", err)
	}
	if err := c.releasePredecessors(ctx, s); err != nil {
		return err
	}
	if err := c.readBack(ctx, s, newest); err != nil {
		return fmt.Errorf("the check for corrupt objects has failed: %w", err)
	}
	return nil
}

// expireCheckpoints deletes the checkpoints that are older than backup.retention.ms by archive.Name.ClockMs, and returns the
// oldest one that remains. It always keeps the newest checkpoint. If this cluster is restoring a checkpoint, it keeps that
// one and all later ones. A final checkpoint expires with the ordinary checkpoint whose number it has.
func (c *collector) expireCheckpoints(ctx context.Context, store bucket.Store, newest archive.Name) (archive.Name, error) {
	withFinals, err := archive.ListWithFinals(ctx, store, newest.Backup, archive.MarkerCheckpoint)
	if err != nil {
		return archive.Name{}, err
	}
	listed := slices.DeleteFunc(slices.Clone(withFinals), archive.Name.IsFinal)
	// With this lock and a current image, every restore that has chosen a checkpoint is in the metadata.
	if err := c.opts.Planning.Acquire(ctx, 1); err != nil {
		return archive.Name{}, err
	}
	defer c.opts.Planning.Release(1)
	if err := remotemeta.ConfirmController(ctx, c.opts.Controller); err != nil {
		return archive.Name{}, err
	}

	firstInUse := newest.Number
	for r := range c.opts.Store.Image().Restores(metadata.RestoreLoading) {
		if r.BackupId == newest.Backup {
			firstInUse = min(firstInUse, r.Checkpoint)
		}
	}
	retentionMs := c.opts.keptRetention().Milliseconds()
	firstKept := slices.IndexFunc(listed, func(n archive.Name) bool {
		return n.Number >= firstInUse || newest.ClockMs-n.ClockMs <= retentionMs
	})
	if firstKept < 0 {
		return archive.Name{}, fmt.Errorf("the bucket does not list the newest checkpoint, number %d; nothing is deleted until the listing is complete",
			newest.Number)
	}

	// The names do not show which of two checkpoints with one number is this cluster's, and the other one would select the wrong garbage.
	oldest := listed[firstKept]
	if slices.ContainsFunc(listed, func(n archive.Name) bool { return n.Number == oldest.Number && n.Key() != oldest.Key() }) {
		return archive.Name{}, fmt.Errorf("two clusters, one cloned from the other, "+
			"have each written a checkpoint with the number %d; nothing is deleted until both checkpoints have expired",
			oldest.Number)
	}
	expired := slices.DeleteFunc(withFinals, func(n archive.Name) bool { return n.Number >= oldest.Number })
	if len(expired) > 0 {
		c.opts.Logger.Info("deleting expired checkpoints of the backup", "count", len(expired), "oldest_kept", oldest.FormatTime())
	}
	return oldest, transfer.ForEach(ctx, expired, func(ctx context.Context, n archive.Name) error { return store.Delete(ctx, n.Key()) })
}

// A sweep is one pass over all objects of a backup. The listing has the objects of a chain together, so a sweep holds only one chain
// in memory at a time.
type sweep struct {
	store bucket.Store
	// oldest is the oldest retained checkpoint, and oldestTopics has its topics by ID.
	oldest       *archive.Checkpoint
	oldestTopics map[metadata.TopicID]*archive.Topic
	// img is from before the listing. The objects of its committed positions were written by then, so the listing must show them.
	img *metadata.Image
	// holes has an entry for each committed or oldest position of whose chain the listing has shown any object. The value is what the
	// listing lacked of that position.
	holes map[position][]archive.Hole
	// isNeeded is true for the predecessors that findHoles has needed.
	isNeeded map[string]bool
	// garbage has the keys that wait for their deletion.
	garbage []string
	sample  *sample
}

// A position is a chain of a partition at one time.
type position struct {
	partition partitionID
	chain     archive.Chain
}

// run lists the backup's objects, and deletes the garbage as it goes. It fails with the errors of the store.
func (s *sweep) run(ctx context.Context) error {
	const keysPerDeletion = 1000
	var ofChain []archive.Object
	for entry, err := range s.store.List(ctx, archive.RecordsDir(s.oldest.Name.Backup), "") {
		if err != nil {
			return err
		}
		o, isObject := archive.ParseObject(entry)
		if !isObject { // Files that Jocko did not write are left alone.
			continue
		}
		if len(ofChain) > 0 && ofChain[0].Chain != o.Chain {
			s.examine(ofChain)
			ofChain = ofChain[:0]
		}
		ofChain = append(ofChain, o)
		s.sample.addListed(o, entry.StorageClass)
		if len(s.garbage) >= keysPerDeletion {
			if err := transfer.ForEach(ctx, s.garbage, s.store.Delete); err != nil {
				return err
			}
			s.garbage = nil
		}
	}
	if len(ofChain) > 0 {
		s.examine(ofChain)
	}
	return transfer.ForEach(ctx, s.garbage, s.store.Delete)
}

// examine updates holes, garbage and the sample with all listed objects of one chain.
func (s *sweep) examine(listed []archive.Object) {
	id := listed[0].Chain
	partition := partitionID{TopicId: id.Topic, Partition: id.Partition}
	isCommitted := make(map[archive.Object]bool)
	if committed := remotemeta.FindProgress(s.img, partition).Chain; committed.Number == id.Number {
		objects, holes := committed.Survey(id, listed)
		s.holes[position{partition, committed}] = holes
		for _, o := range objects {
			isCommitted[o] = true
			s.sample.addCommitted(o)
		}
	}

	oldest := s.findOldestPosition(partition)
	if oldest != nil && oldest.Number == id.Number {
		_, s.holes[position{partition, *oldest}] = oldest.Survey(id, listed)
	}

	var garbage []archive.Object
	if !slices.Contains(s.oldest.Spared, archive.TopicID{UUID: id.Topic}) {
		garbage = archive.SelectGarbage(id, listed, oldest, s.oldest.MetadataIndex)
	}
	for _, o := range garbage {
		// SelectGarbage selects a committed object only after a repair, or if a clone of this cluster wrote the oldest checkpoint.
		if !isCommitted[o] {
			s.garbage = append(s.garbage, o.Key())
		}
	}
	s.sample.endChain(garbage)
}

// findOldestPosition returns a partition's position in the oldest checkpoint, or nil if that checkpoint lacks the partition.
func (s *sweep) findOldestPosition(id partitionID) *archive.Chain {
	t := s.oldestTopics[id.TopicId]
	if t == nil || id.Partition < 0 || int(id.Partition) >= len(t.Partitions) {
		return nil
	}
	return &t.Partitions[id.Partition].Chain
}

// findHoles returns what the bucket lacks of a position that is committed or in the oldest checkpoint. It fails with the errors of the store.
func (s *sweep) findHoles(ctx context.Context, p position) ([]archive.Hole, error) {
	id := remotemeta.FindChainID(s.img, p.partition, p.chain)
	holes, isListed := s.holes[p]
	if !isListed {
		_, holes = p.chain.Survey(id, nil)
	}
	predecessors := s.img.Backup().Predecessors
	if len(holes) == 0 || len(predecessors) == 0 {
		return holes, nil
	}

	// The sweep has listed only the current backup, but a tiered chain can begin in a predecessor.
	objects, holes, err := archive.SurveyBucket(ctx, s.store, id, p.chain, predecessors)
	for _, o := range objects {
		s.isNeeded[o.Chain.Backup] = true
	}
	for _, predecessor := range predecessors { // An operator may put a missing object back into any of them.
		s.isNeeded[predecessor] = s.isNeeded[predecessor] || len(holes) > 0
	}
	return holes, err
}

// A chainCheck is what a sweep has found out about the committed chain of a partition.
type chainCheck struct {
	partition partitionID
	report    archive.ReportMissing
}

// apply returns the state that the result of the check leads to, and whether that is a change.
func (c chainCheck) apply(current archive.Progress) (next archive.Progress, hasChanged bool) {
	var err error
	switch {
	case current.Chain.Number != c.report.ChainNumber: // The chain was replaced, or the topic was deleted, during the sweep.
		return current, false
	case current.State.IsTiered():
		next, err = c.report.Apply(current, archive.CommitPoint{})
	case c.report.Lost != "":
		next, err = current.MarkBroken()
	default:
		return current, false
	}
	return next, err == nil
}

// updateBrokenStates marks the committed chains that have lost an object as broken, and updates the missing ranges of the tiered
// chains. archive.StateBroken and archive.StateTieredBroken describe the consequences.
func (c *collector) updateBrokenStates(ctx context.Context, s *sweep) error {
	var changes []chainCheck
	var brokenNames []string
	for r := range s.img.Archives() {
		id := partitionID{TopicId: r.TopicId, Partition: r.Partition}
		committed := archive.ProgressOf(*r)
		holes, err := s.findHoles(ctx, position{id, committed.Chain})
		if err != nil {
			return err
		}
		check := chainCheck{partition: id, report: archive.NewReportMissing(committed, holes)}
		next, hasChanged := check.apply(committed)
		if hasChanged {
			changes = append(changes, check)
		}
		if hasChanged && next.State == archive.StateBroken { // Package upload logs the losses of tiered partitions.
			brokenNames = append(brokenNames, remotemeta.PartitionName(s.img.TopicByID(r.TopicId).Name, r.Partition))
		}
	}

	err := c.commitChecks(ctx, changes)
	if err == nil && len(brokenNames) > 0 {
		c.opts.Logger.Warn("objects of the backup are missing; uploading their partitions again",
			"partitions", health.Abbreviate(brokenNames, failure.MaxNames))
	}
	return err
}

// commitChecks commits the states that the checks lead to. The next round then begins at once if it has a partition to upload again.
func (c *collector) commitChecks(ctx context.Context, checks []chainCheck) error {
	var hasBroken atomic.Bool
	err := remotemeta.CommitEach(ctx, c.opts.Controller, checks, func(img *metadata.Image, check chainCheck) []metadata.Record {
		next, hasChanged := check.apply(remotemeta.FindProgress(img, check.partition)) // The position may have advanced since the sweep began.
		if !hasChanged {
			return nil
		}
		if next.State == archive.StateBroken {
			hasBroken.Store(true)
		}
		return remotemeta.RecordProgress(check.partition, next)
	})
	if hasBroken.Load() {
		c.needsRound.Store(true)
	}
	return err
}

// A release has the predecessors that a backup no longer needs.
type release struct {
	backup       string
	predecessors []string
}

// releasePredecessors finds the predecessors that neither a committed position nor a retained checkpoint needs. It must follow
// updateBrokenStates, which has checked the committed positions. Positions only move forward, so the oldest checkpoint stands for all.
func (c *collector) releasePredecessors(ctx context.Context, s *sweep) error {
	b := s.img.Backup()
	// The oldest checkpoint does not stand for the later ones if it is empty or corrupt, or has spared a topic. And a partition that is
	// late may yet find uncommitted objects in a predecessor; see closeGap in package upload.
	isOldestComplete := s.oldest.MetadataIndex > 0 && len(s.oldest.Spared) == 0
	if len(b.Predecessors) == 0 || !isOldestComplete || len(b.LateTopics) > 0 {
		return nil
	}
	for _, t := range s.oldest.Topics {
		for i, p := range t.Partitions {
			if _, err := s.findHoles(ctx, position{partitionID{TopicId: t.ID.UUID, Partition: int32(i)}, p.Chain}); err != nil {
				return fmt.Errorf("cannot check whether the previous backups are still needed: %w", err)
			}
		}
	}
	unneeded := slices.DeleteFunc(slices.Clone(b.Predecessors), func(id string) bool { return s.isNeeded[id] })
	c.released.Store(&release{backup: b.Id, predecessors: unneeded})
	return nil
}
