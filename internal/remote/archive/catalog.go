package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// A Backup is what one cluster has written to a bucket. It is not safe for concurrent use.
type Backup struct {
	ID string
	// Checkpoints has the checkpoints that can be restored, oldest first. There is at least one.
	Checkpoints []Name
	// Finals has the final checkpoints of deleted topics, oldest first.
	Finals []Name

	store bucket.Store
	// cache has the checkpoints that have been downloaded, by key.
	cache map[string]*Checkpoint
}

// ListBackups returns the backups that have a checkpoint to restore, the most recent one last. It returns the errors of the store.
func ListBackups(ctx context.Context, store bucket.Store) (backups []*Backup, _ error) {
	names, err := listNames(ctx, store, "checkpoints/", "")
	byID := make(map[string]*Backup)
	for _, n := range names {
		if byID[n.Backup] == nil {
			byID[n.Backup] = &Backup{ID: n.Backup, store: store, cache: make(map[string]*Checkpoint)}
			backups = append(backups, byID[n.Backup])
		}
		switch b := byID[n.Backup]; {
		case n.IsFinal():
			b.Finals = append(b.Finals, n)
		case n.Number != MarkerCheckpoint:
			b.Checkpoints = append(b.Checkpoints, n)
		}
	}
	backups = slices.DeleteFunc(backups, func(b *Backup) bool { return len(b.Checkpoints) == 0 })
	slices.SortFunc(backups, func(a, b *Backup) int { return a.Newest().Time.Compare(b.Newest().Time) })
	return backups, err
}

// Newest returns the backup's last checkpoint.
func (b *Backup) Newest() Name { return b.Checkpoints[len(b.Checkpoints)-1] }

// ChooseBackup returns the backup with the given ID. An empty ID selects the only backup. If no backup matches, or several do, the
// error lists the choices.
func ChooseBackup(backups []*Backup, id string) (*Backup, error) {
	switch {
	case len(backups) == 0:
		return nil, errors.New("there is no backup at this URL")
	case id == "" && len(backups) > 1:
		return nil, NewAmbiguousError(backups)
	case id == "":
		return backups[0], nil
	}
	for _, b := range backups {
		if b.ID == id {
			return b, nil
		}
	}
	return nil, fmt.Errorf("there is no backup %s at this URL, only %s", id, describeChoices(backups))
}

// NewAmbiguousError returns the error that tells the operator to choose among several backups.
func NewAmbiguousError(backups []*Backup) error {
	return fmt.Errorf("this URL has several backups, from different clusters or from before and after "+
		"`jocko backup reset`; choose one with --backup: %s", describeChoices(backups))
}

func describeChoices(backups []*Backup) string {
	var choices []string
	for _, b := range backups {
		choices = append(choices, fmt.Sprintf("%s (until %s)", b.ID, b.Newest().Time.Format(time.RFC3339)))
	}
	return strings.Join(choices, ", ")
}

// These arguments of Backup.Read match every checkpoint.
const (
	AnyNumber = 0
	AnyTime   = 0
)

// Read returns the newest ordinary checkpoint that has the given number and is not later than atMs, a time in Unix ms. Read fails if no
// checkpoint matches, and like ReadCheckpoint.
func (b *Backup) Read(ctx context.Context, number, atMs int64) (*Checkpoint, error) {
	for _, n := range slices.Backward(b.Checkpoints) {
		hasOtherNumber := number != AnyNumber && n.Number != number
		isTooNew := atMs != AnyTime && n.Time.UnixMilli() > atMs
		if !hasOtherNumber && !isTooNew {
			return b.download(ctx, n)
		}
	}
	oldest, newest := b.Checkpoints[0], b.Newest()
	return nil, fmt.Errorf("backup %s has no such checkpoint: its checkpoints range from %d (%s) to %d (%s)", b.ID,
		oldest.Number, oldest.FormatTime(), newest.Number, newest.FormatTime())
}

// Select is Read for an operator's choice of a moment. It also drops final checkpoints from b.Finals, so that FindTopic returns each
// topic as it was at that moment: those that are later than the moment, and those that the selected checkpoint has followed.
func (b *Backup) Select(ctx context.Context, number, atMs int64) (*Checkpoint, error) {
	c, err := b.Read(ctx, number, atMs)
	if err != nil || number == AnyNumber && atMs == AnyTime {
		return c, err
	}
	if number != AnyNumber {
		atMs = c.Name.Time.UnixMilli()
	}
	topics := c.TopicsByID()
	b.Finals = slices.DeleteFunc(b.Finals, func(n Name) bool {
		isFollowed := topics[n.Final.ID] != nil && n.Time.Before(c.Name.Time)
		return n.Time.UnixMilli() > atMs || isFollowed
	})
	return c, nil
}

func (b *Backup) download(ctx context.Context, n Name) (*Checkpoint, error) {
	if b.cache[n.Key()] == nil {
		c, err := ReadCheckpoint(ctx, b.store, n)
		if err != nil {
			return nil, fmt.Errorf("checkpoint %d: %w", n.Number, err)
		}
		b.cache[n.Key()] = c
	}
	return b.cache[n.Key()], nil
}

// Prefetch downloads the checkpoints of several results of ListSources at once, so that ReadSource does not wait for one after the other.
// ReadSource reports the errors.
func (b *Backup) Prefetch(ctx context.Context, sources []Source) {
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

// A TopicVersion is a topic in one checkpoint.
type TopicVersion struct {
	Topic      *Topic
	Checkpoint *Checkpoint
}

// FindTopic returns each topic that had the given name or ID in checkpoint c or before, or in one of b.Finals, newest first. A name
// matches several topics if it was deleted and created again. Each result is from the topic's Source. FindTopic fails
// like ReadCheckpoint.
func (b *Backup) FindTopic(ctx context.Context, c *Checkpoint, nameOrID string) (versions []TopicVersion, _ error) {
	for _, s := range b.ListSources(c) {
		if !s.Matches(nameOrID) {
			continue
		}
		v, err := b.ReadSource(ctx, s)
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

// FinalClosedTime is for how long a topic accepts no records after the time of its final checkpoint, even if its deletion fails.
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

// ReadSource returns the topic of a source. The result has no Topic if the checkpoint lacks it. ReadSource fails like ReadCheckpoint.
func (b *Backup) ReadSource(ctx context.Context, s Source) (TopicVersion, error) {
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

// ChainID returns the directory of a partition's objects.
func (v TopicVersion) ChainID(partition int) ChainID {
	return ChainID{v.Checkpoint.Name.Backup, v.Topic.ID.UUID, int32(partition), v.Topic.Partitions[partition].Chain.Number}
}
