package archive

import (
	"context"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// This file lists the topics that a backup can restore. `jocko backup list` and `verify`, the console and a restore's plan all use it.

// A ListedTopic is the last version of a topic, or the reason why that version is unknown.
type ListedTopic struct {
	ID protocol.UUID
	// TopicVersion is the zero value if Err is set. Err is an error of ReadCheckpoint.
	TopicVersion
	Err error
}

// NoLimit makes Backup.ListTopics return all topics.
const NoLimit = math.MaxInt

// ListTopics returns the last version of the topics of ListSources(c), newest first, as far as selects accepts their sources. Each topic
// can cost a request to the bucket, so ListTopics reads at most limit topics, and reports whether it has omitted others. The requests
// begin with the iteration.
func (b *Backup) ListTopics(ctx context.Context, c *Checkpoint, selects func(Source) bool, limit int,
) (_ iter.Seq[ListedTopic], isTruncated bool) {
	selected := slices.DeleteFunc(b.ListSources(c), func(s Source) bool { return !selects(s) })
	sources := selected[:min(len(selected), limit)]
	return func(yield func(ListedTopic) bool) {
		b.prefetch(ctx, sources)
		for _, s := range sources {
			v, err := b.readSource(ctx, s)
			isAbsent := err == nil && v.Topic == nil
			if !isAbsent && !yield(ListedTopic{ID: s.TopicID(), TopicVersion: v, Err: err}) {
				return
			}
		}
	}, len(selected) > limit
}

// A TopicVersion is a topic in one checkpoint.
type TopicVersion struct {
	Topic      *Topic
	Checkpoint *Checkpoint
}

// ChainID returns the directory of a partition's objects.
func (v TopicVersion) ChainID(partition int) ChainID {
	return ChainID{v.Checkpoint.Name.Backup, v.Topic.ID.UUID, int32(partition), v.Topic.Partitions[partition].Chain.Number}
}

// FindTopic returns each topic that had the given name or ID in checkpoint c or before, or in one of b.Finals, newest first. A name
// matches several topics if it was deleted and created again. Each result is from the topic's Source. FindTopic fails
// like ReadCheckpoint.
func (b *Backup) FindTopic(ctx context.Context, c *Checkpoint, nameOrID string) (versions []TopicVersion, _ error) {
	for _, s := range b.ListSources(c) {
		if !s.Matches(nameOrID) {
			continue
		}
		v, err := b.readSource(ctx, s)
		if err != nil {
			return nil, err
		}
		if v.Topic != nil {
			versions = append(versions, v)
		}
	}
	return versions, nil
}

// A Source is the checkpoint that has the last state of a topic.
type Source struct {
	topic      FinalTopic
	Checkpoint Name
}

// TopicID returns the ID of the source's topic.
func (s Source) TopicID() protocol.UUID { return s.topic.ID }

// Matches reports whether the source's topic has the given name or ID.
func (s Source) Matches(nameOrID string) bool {
	return s.topic.ID.String() == nameOrID || s.topic.NameHash == xxh3.HashString(nameOrID)
}

// FinalClosedTime is for how long a topic is known to have accepted no records after the time of its final checkpoint. Version 1.0.0 wrote
// that checkpoint before the deletion, which could still fail.
const FinalClosedTime = 15 * time.Second

// ListSources returns the source of each topic that checkpoint c, an earlier checkpoint or one of b.Finals has, newest first.
//
// A topic's source is usually its final checkpoint. An ordinary checkpoint that was taken during the deletion can have a later time, but
// it cannot have later records, and it may lack the last ones. An ordinary checkpoint is therefore the source only if it was taken after
// FinalClosedTime, which means that the deletion has failed.
func (b *Backup) ListSources(c *Checkpoint) (sources []Source) {
	closedUntil := make(map[protocol.UUID]time.Time)
	for _, n := range b.Finals {
		closedUntil[n.Final.ID] = n.Time.Add(FinalClosedTime)
	}
	for _, n := range slices.Backward(b.Finals) {
		sources = append(sources, Source{n.Final, n})
	}
	addOrdinary := func(topic FinalTopic, n Name) {
		if n.Time.After(closedUntil[topic.ID]) {
			sources = append(sources, Source{topic, n})
		}
	}
	for _, t := range c.Topics {
		addOrdinary(NewFinalTopic(t.ID.UUID, t.Name), c.Name)
	}
	for _, r := range slices.Backward(c.Removed) {
		if last, isRetained := b.FindLast(r); isRetained {
			addOrdinary(NewFinalTopic(r.ID.UUID, r.Name), last)
		}
	}

	slices.SortStableFunc(sources, func(x, y Source) int { return y.Checkpoint.Time.Compare(x.Checkpoint.Time) })
	isListed := make(map[protocol.UUID]bool)
	return slices.DeleteFunc(sources, func(s Source) bool {
		isOlder := isListed[s.topic.ID]
		isListed[s.topic.ID] = true
		return isOlder
	})
}

// readSource returns the topic of a source. The result has no Topic if the checkpoint lacks it. readSource fails like ReadCheckpoint.
func (b *Backup) readSource(ctx context.Context, s Source) (TopicVersion, error) {
	c, err := b.download(ctx, s.Checkpoint)
	if err != nil {
		return TopicVersion{}, err
	}
	if i := slices.IndexFunc(c.Topics, func(t *Topic) bool { return t.ID.UUID == s.topic.ID }); i >= 0 {
		return TopicVersion{c.Topics[i], c}, nil
	}
	return TopicVersion{}, nil
}

// FindLast returns the last checkpoint that has a removed topic, unless that checkpoint has expired.
func (b *Backup) FindLast(r RemovedTopic) (_ Name, isRetained bool) {
	for _, n := range slices.Backward(b.Checkpoints) {
		if n.Number <= r.Checkpoint {
			return n, true
		}
	}
	return Name{}, false
}

// prefetch downloads the checkpoints of several results of ListSources at once, so that readSource does not wait for one after the other.
// readSource reports the errors.
func (b *Backup) prefetch(ctx context.Context, sources []Source) {
	var names []Name
	for _, s := range sources {
		if key := s.Checkpoint.Key(); b.cache[key] == nil && (len(names) == 0 || names[len(names)-1].Key() != key) {
			names = append(names, s.Checkpoint)
		}
	}
	const parallelRequests = 16
	read := make([]*Checkpoint, len(names))
	var g errgroup.Group
	g.SetLimit(parallelRequests)
	for i, n := range names {
		g.Go(func() error {
			read[i], _ = ReadCheckpoint(ctx, b.store, n)
			return nil
		})
	}
	_ = g.Wait()
	for i, n := range names {
		b.cache[n.Key()] = read[i]
	}
}

// FindUntrimmed returns the checkpoint that has the records which were trimmed from a topic next to the given version: after an ordinary
// checkpoint, or before a final one. A checkpoint that cannot be read does not count.
func (b *Backup) FindUntrimmed(ctx context.Context, v TopicVersion) (_ TopicVersion, isFound bool) {
	selected := v.Checkpoint.Name
	var candidates []Name
	if i := slices.IndexFunc(b.Checkpoints, func(n Name) bool { return n.Number > selected.Number }); i >= 0 && b.Checkpoints[i].IsUntrimmed {
		candidates = append(candidates, b.Checkpoints[i])
	}
	if selected.IsFinal() {
		candidates = slices.DeleteFunc(slices.Clone(b.Finals), func(n Name) bool { return n.Final != selected.Final || !n.Time.Before(selected.Time) })
	}
	for _, n := range candidates {
		found, err := b.readSource(ctx, Source{NewFinalTopic(v.Topic.ID.UUID, v.Topic.Name), n})
		if err == nil && found.Topic != nil && found.Topic.TrimmedOffsets > 0 {
			return found, true
		}
	}
	return TopicVersion{}, false
}
