package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/bucket"
)

// A Backup is what one cluster has written to a bucket. It is not safe for concurrent use.
type Backup struct {
	ID string
	// Checkpoints has the checkpoints that can be restored, oldest first. There is at least one.
	Checkpoints []Name

	store bucket.Store
	// cache has the checkpoints that Read has downloaded, by number.
	cache map[int64]*Checkpoint
}

// ListBackups returns the backups that have a checkpoint to restore, the most recent one last. It returns the errors of the store.
func ListBackups(ctx context.Context, store bucket.Store) (backups []*Backup, _ error) {
	names, err := listNames(ctx, store, "checkpoints/", "")
	byID := make(map[string]*Backup)
	for _, n := range names {
		if n.Number == MarkerCheckpoint {
			continue
		}
		if byID[n.Backup] == nil {
			byID[n.Backup] = &Backup{ID: n.Backup, store: store, cache: make(map[int64]*Checkpoint)}
			backups = append(backups, byID[n.Backup])
		}
		byID[n.Backup].Checkpoints = append(byID[n.Backup].Checkpoints, n)
	}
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
	return fmt.Errorf("this URL has the backups of several clusters, or of one cluster before and after a reset; choose with --backup: %s", describeChoices(backups))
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

// Read returns the newest checkpoint that has the given number and is not later than atMs, a time in Unix ms. Times are
// compared in whole seconds, as the tools print them. Read fails if no checkpoint matches, and like ReadCheckpoint.
func (b *Backup) Read(ctx context.Context, number, atMs int64) (*Checkpoint, error) {
	for _, n := range slices.Backward(b.Checkpoints) {
		hasOtherNumber := number != AnyNumber && n.Number != number
		isTooNew := atMs != AnyTime && n.Time.Unix() > atMs/1000
		if hasOtherNumber || isTooNew {
			continue
		}
		if b.cache[n.Number] == nil {
			c, err := ReadCheckpoint(ctx, b.store, n)
			if err != nil {
				return nil, fmt.Errorf("checkpoint %d: %w", n.Number, err)
			}
			b.cache[n.Number] = c
		}
		return b.cache[n.Number], nil
	}
	oldest, newest := b.Checkpoints[0], b.Newest()
	return nil, fmt.Errorf("backup %s has no such checkpoint: its checkpoints range from %d (%s) to %d (%s)", b.ID,
		oldest.Number, oldest.Time.Format(time.RFC3339), newest.Number, newest.Time.Format(time.RFC3339))
}

// A TopicVersion is a topic in one checkpoint.
type TopicVersion struct {
	Topic      *Topic
	Checkpoint *Checkpoint
}

// FindTopic returns each topic that had the given name or ID in checkpoint c or before, newest first. A name matches several
// topics if it was deleted and created again. Each result is from the last checkpoint that has the topic. FindTopic fails
// like ReadCheckpoint.
func (b *Backup) FindTopic(ctx context.Context, c *Checkpoint, nameOrID string) (versions []TopicVersion, _ error) {
	for _, t := range c.Topics {
		if t.Name == nameOrID || t.ID.String() == nameOrID {
			versions = append(versions, TopicVersion{t, c})
		}
	}
	for _, r := range slices.Backward(c.Removed) {
		last, isRetained := b.FindLast(r)
		isMatch := r.Name == nameOrID || r.ID.String() == nameOrID
		if !isRetained || !isMatch {
			continue
		}
		earlier, err := b.Read(ctx, last.Number, AnyTime)
		if err != nil {
			return nil, err
		}
		if t := earlier.TopicsByID()[r.ID.UUID]; t != nil {
			versions = append(versions, TopicVersion{t, earlier})
		}
	}
	return versions, nil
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
