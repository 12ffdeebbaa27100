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
	ID          string
	Checkpoints []Name // at least one, oldest first

	store bucket.Store
	cache map[int64]*Checkpoint
}

// ListBackups returns the backups that have a checkpoint to restore, the most recent one last. It returns the errors of the store.
func ListBackups(ctx context.Context, store bucket.Store) (backups []*Backup, _ error) {
	names, err := listNames(ctx, store, "checkpoints/", "")
	byID := make(map[string]*Backup)
	for _, n := range names {
		if n.Number == 0 {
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

// ChooseBackup returns the backup with the ID or, if that is empty, the only one. Otherwise its error lists the choices.
func ChooseBackup(backups []*Backup, id string) (*Backup, error) {
	var choices []string
	for _, b := range backups {
		if b.ID == id || id == "" && len(backups) == 1 {
			return b, nil
		}
		choices = append(choices, fmt.Sprintf("%s (until %s)", b.ID, b.Newest().Time.Format(time.RFC3339)))
	}
	switch {
	case len(backups) == 0:
		return nil, errors.New("there is no backup at this URL")
	case id == "":
		return nil, fmt.Errorf("several clusters have written to this URL; choose with --backup: %s", strings.Join(choices, ", "))
	}
	return nil, fmt.Errorf("there is no backup %s at this URL, only %s", id, strings.Join(choices, ", "))
}

// Read returns the checkpoint with a number or, for 0, the last one up to a time in Unix ms or, for 0, the newest. Times count in
// whole seconds, as they are printed. It fails if there is none, and like ReadCheckpoint.
func (b *Backup) Read(ctx context.Context, number, atMs int64) (*Checkpoint, error) {
	for _, n := range slices.Backward(b.Checkpoints) {
		if number != 0 && n.Number != number || atMs != 0 && n.Time.Unix() > atMs/1000 {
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
	return nil, fmt.Errorf("backup %s has no such checkpoint: they range from %d (%s) to %d (%s)", b.ID,
		oldest.Number, oldest.Time.Format(time.RFC3339), newest.Number, newest.Time.Format(time.RFC3339))
}

// A Version is a topic in one checkpoint.
type Version struct {
	Topic      *Topic
	Checkpoint *Checkpoint
}

// FindTopic returns the last version up to checkpoint c of each topic that had a name or an ID, newest first. A name has several
// if it was deleted and created again. It fails like ReadCheckpoint.
func (b *Backup) FindTopic(ctx context.Context, c *Checkpoint, nameOrID string) (versions []Version, _ error) {
	for _, t := range c.Topics {
		if t.Name == nameOrID || t.ID.String() == nameOrID {
			versions = append(versions, Version{t, c})
		}
	}
	for _, r := range slices.Backward(c.Removed) {
		last, isRetained := b.FindLast(r)
		if !isRetained || r.Name != nameOrID && r.ID.String() != nameOrID {
			continue
		}
		earlier, err := b.Read(ctx, last.Number, 0)
		if err != nil {
			return nil, err
		}
		if t := earlier.TopicsByID()[r.ID.UUID]; t != nil {
			versions = append(versions, Version{t, earlier})
		}
	}
	return versions, nil
}

// FindLast returns the last checkpoint that has a removed topic, unless it has expired.
func (b *Backup) FindLast(r RemovedTopic) (_ Name, isRetained bool) {
	for _, n := range slices.Backward(b.Checkpoints) {
		if n.Number <= r.Checkpoint {
			return n, true
		}
	}
	return Name{}, false
}

// ChainID returns the directory of a partition's objects.
func (v Version) ChainID(partition int) ChainID {
	return ChainID{v.Checkpoint.Name.Backup, v.Topic.ID.UUID, int32(partition), v.Topic.Partitions[partition].Chain.Number}
}
