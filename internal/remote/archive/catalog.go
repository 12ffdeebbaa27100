package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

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

// SelectFinal is Select for the time of a final checkpoint that precedes every ordinary one, as it can if its topic waited long for the
// bucket. The result has no topics. It is nil for any other time.
func (b *Backup) SelectFinal(atMs int64) *Checkpoint {
	at := slices.IndexFunc(b.Finals, func(n Name) bool { return n.Time.UnixMilli() == atMs })
	if at < 0 || b.Checkpoints[0].Time.UnixMilli() <= atMs {
		return nil
	}
	c := &Checkpoint{Name: b.Finals[at]}
	b.Finals = slices.DeleteFunc(b.Finals, func(n Name) bool { return n.Time.UnixMilli() > atMs })
	return c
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
