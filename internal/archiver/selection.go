package archiver

import (
	"context"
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
			p.blockers.Add(name, fmt.Sprintf("backup %s has no such topic up to %s: see `jocko backup list`", backup.ID, formatTime(p.checkpoint.Name.Time.UnixMilli())))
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

// chooseBackup does not guess between other clusters. A replacement of a lost cluster has a backup of its own, which has
// nothing to offer.
func (p *plan) chooseBackup(ctx context.Context, store bucket.Store) (*archive.Backup, error) {
	all, err := archive.ListBackups(ctx, store)
	if err != nil {
		return nil, err
	}
	if p.req.BackupId != "" || len(all) < 2 {
		return archive.ChooseBackup(all, p.req.BackupId)
	}

	own := ownBackupID(p.img)
	useful := slices.DeleteFunc(slices.Clone(all), func(b *archive.Backup) bool { return !p.mayBeUseful(ctx, b) })
	if len(useful) == 0 {
		useful = all
	}
	if b, err := archive.ChooseBackup(useful, own); err == nil && len(useful) > 1 && len(p.req.Topics) > 0 {
		p.note("this is the cluster's own backup; --backup selects that of another cluster at the same URL")
		return b, nil
	}
	return archive.ChooseBackup(useful, "")
}

// mayBeUseful reports whether a backup has something that the request asks for. One that cannot be read might.
func (p *plan) mayBeUseful(ctx context.Context, b *archive.Backup) bool {
	c, err := b.Read(ctx, 0, 0)
	if err != nil {
		return true
	}
	isOwn := b.ID == ownBackupID(p.img)
	if len(p.req.Topics) == 0 {
		hasDeleted := slices.ContainsFunc(c.Removed, func(t archive.RemovedTopic) bool { return p.img.TopicByID(t.ID.UUID) == nil })
		return hasDeleted || slices.ContainsFunc(c.Topics, func(t *archive.Topic) bool { return !isOwn || !p.isLive(t) })
	}
	versions, err := b.FindTopic(ctx, c, p.req.Topics[0])
	return err != nil || slices.ContainsFunc(versions, func(v archive.Version) bool {
		return !isOwn || hasRecords(v.Topic) && (!p.isLive(v.Topic) || p.req.NewName != "")
	})
}

func (p *plan) isLive(t *archive.Topic) bool { return p.img.TopicByID(t.ID.UUID) != nil }

func hasRecords(t *archive.Topic) bool {
	offsets, _ := t.Size()
	return offsets > 0
}

// chooseVersion prefers a deleted topic to its successor, because producers often create a topic again at once.
func (p *plan) chooseVersion(versions []archive.Version) archive.Version {
	chosen := max(0, slices.IndexFunc(versions, func(v archive.Version) bool {
		isRepaired := p.img.Restore(v.Topic.ID.UUID) != nil && p.req.NewName != "" // the deletion has been undone
		return p.hasPointInTime() || hasRecords(v.Topic) && (!p.isLive(v.Topic) || isRepaired)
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
