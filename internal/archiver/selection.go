package archiver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/config"
)

// selectTopics chooses the backup, the checkpoint and the version of each topic.
func (p *plan) selectTopics(ctx context.Context, store bucket.Store) error {
	backup, err := p.chooseBackup(ctx, store)
	if err != nil {
		return err
	}
	if p.checkpoint, err = backup.Read(ctx, p.req.Checkpoint, p.req.AtMs); isCorrupt(err) {
		return fmt.Errorf("%w; --at selects an earlier one", err)
	} else if err != nil {
		return err
	}
	p.BackupId = backup.ID

	if len(p.req.Topics) == 0 {
		p.selectAll(backup)
		return nil
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(p.req.Topics))) {
		versions, err := backup.FindTopic(ctx, p.checkpoint, name)
		switch {
		case err != nil:
			return err
		case len(versions) > 0:
			p.add(p.chooseVersion(versions))
		case slices.Contains(p.checkpoint.Excluded, name):
			p.blockers.Add(name, "it is excluded from the backup by "+config.BackupEnable.Name)
		default:
			p.blockers.Add(name, fmt.Sprintf("backup %s has no such topic up to %s: see %s",
				backup.ID, formatTime(p.checkpoint.Name.Time.UnixMilli()), p.formatCommand("list")))
		}
	}
	return nil
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

func (p *plan) selectAll(backup *archive.Backup) {
	p.Checkpoint = p.checkpoint.Name.Number
	p.TimeMs = p.checkpoint.Name.Time.UnixMilli()
	for _, t := range p.checkpoint.Topics {
		p.add(archive.Version{Topic: t, Checkpoint: p.checkpoint})
	}
	for _, name := range p.checkpoint.Excluded {
		p.notes.Add(name, "not in the checkpoint, because it was excluded or being restored")
	}
	for _, t := range p.checkpoint.Removed {
		if _, isRetained := backup.FindLast(t); isRetained {
			p.notes.Add(t.Name, "a topic of that name was deleted before the checkpoint, and needs --topic or --at")
		}
	}
}

// chooseBackup prefers the cluster's own backup, and does not guess between those of other clusters. But to restore everything,
// the replacement of a lost cluster needs its predecessor's, which ended before its own began.
func (p *plan) chooseBackup(ctx context.Context, store bucket.Store) (*archive.Backup, error) {
	all, err := archive.ListBackups(ctx, store)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(all, func(b *archive.Backup) bool { return b.ID == ownBackupID(p.img) })
	if p.req.BackupId != "" || at < 0 {
		return archive.ChooseBackup(all, p.req.BackupId)
	}

	own := all[at]
	if len(p.req.Topics) == 0 {
		useful := slices.DeleteFunc(slices.Clone(all), func(b *archive.Backup) bool { return !p.mayBeUseful(ctx, b) })
		switch {
		case len(useful) == 0, len(useful) == 1 && useful[0] == own:
		case len(useful) == 1 && useful[0].Newest().Time.Before(own.Checkpoints[0].Time):
			p.note("this is the backup of another cluster, or from before a reset")
			return useful[0], nil
		default:
			return archive.ChooseBackup(all, "")
		}
	}
	if len(all) > 1 {
		p.note("this is the cluster's own backup; --backup selects another one at the same URL: see %s", p.formatCommand("list"))
	}
	return own, p.dropForeignCheckpoints(own)
}

func (p *plan) dropForeignCheckpoints(own *archive.Backup) error {
	claim := p.archiver.Store.Image().Backup() // at least as recent as the listing
	listed := len(own.Checkpoints)
	own.Checkpoints = slices.DeleteFunc(own.Checkpoints, func(n archive.Name) bool { return isForeign(claim, n) })
	text := fmt.Sprintf("a copy of this cluster, or its original, has written the newest checkpoints; --backup %s selects them", own.ID)
	switch len(own.Checkpoints) {
	case listed:
	case 0:
		return errors.New(text)
	default:
		p.note("%s", text)
	}
	return nil
}

// mayBeUseful reports whether a backup has a topic that this cluster lacks. One that cannot be read might.
func (p *plan) mayBeUseful(ctx context.Context, b *archive.Backup) bool {
	c, err := b.Read(ctx, 0, 0)
	if err != nil {
		return true
	}
	isOwn := b.ID == ownBackupID(p.img)
	hasDeleted := slices.ContainsFunc(c.Removed, func(t archive.RemovedTopic) bool { return p.img.TopicByID(t.ID.UUID) == nil })
	return hasDeleted || slices.ContainsFunc(c.Topics, func(t *archive.Topic) bool { return !isOwn || !p.isLive(t) })
}

func (p *plan) isLive(t *archive.Topic) bool { return p.img.TopicByID(t.ID.UUID) != nil }

func wasWrittenTo(t *archive.Topic) bool {
	return slices.ContainsFunc(t.Partitions, func(p archive.Partition) bool { return p.Chain.End > 0 })
}

// chooseVersion prefers a deleted topic to its successor, because producers often create a topic again at once.
func (p *plan) chooseVersion(versions []archive.Version) archive.Version {
	chosen := max(0, slices.IndexFunc(versions, func(v archive.Version) bool {
		isRepaired := p.img.Restore(v.Topic.ID.UUID) != nil && p.req.NewName != "" // the deletion has been undone
		return p.hasPointInTime() || wasWrittenTo(v.Topic) && (!p.isLive(v.Topic) || isRepaired)
	}))
	for i, v := range versions {
		if offsets, _ := v.Topic.Size(); i != chosen && offsets > 0 {
			p.notes.Add(v.Topic.Name, fmt.Sprintf("another topic of that name had %d offsets at %s; --topic %s selects it",
				offsets, formatTime(v.Checkpoint.Name.Time.UnixMilli()), v.Topic.ID))
		}
	}
	return versions[chosen]
}

func (p *plan) hasPointInTime() bool { return p.req.Checkpoint != 0 || p.req.AtMs != 0 }

// restoresAll reports whether the request is for the whole checkpoint (--all), and not for named topics.
func (p *plan) restoresAll() bool { return len(p.req.Topics) == 0 }
