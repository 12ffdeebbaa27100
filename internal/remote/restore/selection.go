package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// This file decides what a request restores. A bucket can have the backups of several clusters, a backup has many checkpoints, and
// several topics can have had the same name. The operator can choose each with --backup, --at and a topic ID. The rules here apply
// where the operator has not, and the plan's notes name the alternatives.

// selectTopics chooses the backup and the checkpoint, and adds a target for each requested topic.
func (p *plan) selectTopics(ctx context.Context, store bucket.Store) error {
	backup, err := p.chooseBackup(ctx, store)
	if err != nil {
		return err
	}
	if !p.restoresAll() && p.req.Checkpoint == archive.AnyNumber {
		p.checkpoint = backup.SelectFinal(p.req.AtMs)
	}
	if p.checkpoint == nil {
		p.checkpoint, err = backup.Select(ctx, p.req.Checkpoint, p.req.AtMs)
	}
	if archive.IsCorrupt(err) {
		return fmt.Errorf("%w; --at selects an earlier checkpoint", err)
	}
	if err != nil {
		return err
	}
	p.backupID = backup.ID
	p.backup = backup

	if p.restoresAll() {
		p.selectAll(ctx, backup)
		return nil
	}
	if !p.checkSaved() {
		return nil
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(p.req.Topics))) {
		versions, err := backup.FindTopic(ctx, p.checkpoint, name)
		switch {
		case err != nil:
			return err
		case len(versions) > 0 && p.hasPointInTime() && name == versions[0].Topic.Name && versions[0].Topic.WasReplaced:
			p.selectSuccessor(name, versions)
		case len(versions) > 0:
			p.add(p.chooseVersion(versions))
			p.checkReplacementIsUnambiguous(versions)
		case slices.Contains(p.checkpoint.Excluded, name):
			p.blockers.Add(name, "the topic is excluded from the backup by "+config.BackupEnable.Name+", or was itself being restored at the checkpoint")
		default:
			p.blockers.Add(name, fmt.Sprintf("backup %s has no such topic up to %s: see %s",
				backup.ID, archive.FormatSeconds(p.checkpoint.Name.Time.UnixMilli()), p.formatCommand("list")))
		}
	}
	return nil
}

// selectSuccessor handles a name whose newest version up to the time of --at is a replaced topic. Another topic had the name by then.
func (p *plan) selectSuccessor(name string, versions []archive.TopicVersion) {
	replacedAt := versions[0].Checkpoint.Name.Time
	if len(versions) > 1 && !versions[1].Topic.WasReplaced && !versions[1].Checkpoint.Name.Time.Before(replacedAt) {
		p.add(versions[1])
		return
	}
	p.blockers.Add(name, fmt.Sprintf("a restore replaced the topic at %s, and no checkpoint up to the given time has the restored topic: "+
		"choose another checkpoint from %s, or select the replaced topic with --topic %s",
		archive.FormatSeconds(replacedAt.UnixMilli()), p.formatCommand("list", "--checkpoints"), versions[0].Topic.ID))
}

// selectAll adds a target for each topic of the checkpoint, and a note for each topic that an operator might miss there.
func (p *plan) selectAll(ctx context.Context, backup *archive.Backup) {
	p.response.Checkpoint = p.checkpoint.Name.Number
	p.response.TimeMs = p.checkpoint.Name.Time.UnixMilli()
	for _, t := range p.checkpoint.Topics {
		p.add(archive.TopicVersion{Topic: t, Checkpoint: p.checkpoint})
	}
	for _, name := range p.checkpoint.Excluded {
		p.notes.Add(name, "the topic is not in the checkpoint, because it was excluded or being restored")
	}
	for _, t := range p.checkpoint.Removed {
		if _, isRetained := backup.FindLast(t); isRetained {
			p.notes.Add(t.Name, "a topic of this name was deleted before the checkpoint, "+
				"so --all does not restore it: select it with --topic, or choose an earlier checkpoint with --at")
		}
	}

	// The other topics are from the checkpoint's moment, so a topic that was deleted later is restored from that moment too.
	isDeletedLater := func(s archive.Source) bool {
		return s.Checkpoint.IsFinal() && !s.Checkpoint.Time.Before(p.checkpoint.Name.Time)
	}
	deletedLater, _ := backup.ListTopics(ctx, p.checkpoint, isDeletedLater, archive.NoLimit)
	for v := range deletedLater {
		if v.Err == nil { // The restore does not need that checkpoint, so its errors do not matter.
			p.notes.Add(v.Topic.Name, "a topic of this name was deleted after the checkpoint; "+
				"--all omits the records that it received after the checkpoint, and --topic restores them")
		}
	}
}

// chooseBackup returns the backup that the request names, or else the one that the operator evidently means. That is usually the
// cluster's own backup. If the choice is not evident, the error lists the backups.
func (p *plan) chooseBackup(ctx context.Context, store bucket.Store) (*archive.Backup, error) {
	all, err := archive.ListBackups(ctx, store)
	if err != nil {
		return nil, err
	}
	ownIndex := slices.IndexFunc(all, func(b *archive.Backup) bool { return b.ID == remotemeta.OwnBackupID(p.img) })
	if p.req.BackupId != "" || ownIndex < 0 {
		return archive.ChooseBackup(all, p.req.BackupId)
	}
	own := all[ownIndex]

	// A cluster that replaces a lost one has the same URL, and has begun an empty backup of its own by the time when the operator
	// restores everything. The lost cluster's backup is then the only useful one, and it ended before the own backup began.
	if p.restoresAll() {
		useful := slices.DeleteFunc(slices.Clone(all), func(b *archive.Backup) bool { return !p.mayBeUseful(ctx, b) })
		isOtherUseful := slices.ContainsFunc(useful, func(b *archive.Backup) bool { return b != own })
		if isOtherUseful {
			isOfLostCluster := len(useful) == 1 && useful[0].Newest().Time.Before(own.Checkpoints[0].Time)
			if !isOfLostCluster {
				return nil, archive.NewAmbiguousError(all)
			}
			p.note("the selected backup was written by another cluster, or by this cluster before `jocko backup reset`")
			return useful[0], nil
		}
	}
	if len(all) > 1 {
		p.note("the selected backup is this cluster's own; to restore from another backup at "+
			"the same URL, add --backup with an ID from %s", p.formatCommand("list"))
	}
	return own, p.dropForeignCheckpoints(own)
}

// dropForeignCheckpoints removes the checkpoints that another cluster has written from own.Checkpoints, so that a restore does not
// bring back that cluster's records by default. It fails if no checkpoint remains.
func (p *plan) dropForeignCheckpoints(own *archive.Backup) error {
	claim := p.opts.Store.Image().Backup() // p.img is older than the listing, and may lack the last claim.
	listedCount := len(own.Checkpoints)
	own.Checkpoints = slices.DeleteFunc(own.Checkpoints, func(n archive.Name) bool { return access.IsForeign(claim, n) })
	if len(own.Checkpoints) == listedCount {
		return nil
	}
	text := "another cluster has written the newest checkpoints (one of the two clusters was cloned " +
		"from the other); to restore from those checkpoints, add --backup " + own.ID
	if len(own.Checkpoints) == 0 {
		return errors.New(text)
	}
	p.note("%s", text)
	return nil
}

// mayBeUseful reports whether a backup may have records that this cluster lacks. A backup that cannot be read counts as
// useful, so that an error never makes chooseBackup pick another one.
func (p *plan) mayBeUseful(ctx context.Context, b *archive.Backup) bool {
	newest, err := b.Read(ctx, b.Newest().Number, archive.AnyTime)
	switch {
	case err != nil:
		return true
	case slices.ContainsFunc(newest.Removed, func(t archive.RemovedTopic) bool { return !p.hasTopic(t.ID) }):
		return true
	case b.ID == remotemeta.OwnBackupID(p.img):
		return slices.ContainsFunc(newest.Topics, func(t *archive.Topic) bool { return !p.hasTopic(t.ID) })
	}
	return len(newest.Topics) > 0 // Even with the same ID, a topic of another backup can have other records.
}

// hasTopic reports whether a topic of the backup still exists in this cluster.
func (p *plan) hasTopic(id archive.TopicID) bool { return p.img.Visible().TopicByID(id.UUID) != nil }

func wasWrittenTo(t *archive.Topic) bool {
	return slices.ContainsFunc(t.Partitions, func(p archive.Partition) bool { return p.Range().End > 0 })
}

// chooseVersion picks one of the topics that have had the requested name, which are given newest first. It notes the others.
//
// With --at, the operator means the newest topic up to that time. Otherwise the operator probably wants to undo a deletion.
// A running producer often creates a deleted topic again within seconds, so the newest topic is then the wrong one.
func (p *plan) chooseVersion(versions []archive.TopicVersion) archive.TopicVersion {
	chosen := 0
	if i := slices.IndexFunc(versions, p.isWorthRestoring); i >= 0 && !p.hasPointInTime() {
		chosen = i
	}
	for i, v := range versions {
		if offsets, _ := v.Topic.Size(); i != chosen && offsets > 0 {
			p.notes.Add(v.Topic.Name, fmt.Sprintf("another topic of that name had %s at %s; --topic %s selects it",
				formatOffsetCount(offsets), archive.FormatSeconds(v.Checkpoint.Name.Time.UnixMilli()), v.Topic.ID))
		}
	}
	return versions[chosen]
}

// isWorthRestoring reports whether chooseVersion should prefer a topic to older ones of the same name.
func (p *plan) isWorthRestoring(v archive.TopicVersion) bool {
	isDeleted := !p.hasTopic(v.Topic.ID)
	// If an earlier restore has undone the deletion, then --as asks for a copy of the restored topic, which has the newer records too.
	isCopyOfRestored := p.img.LastBegunRestore(v.Topic.ID.UUID) != nil && p.req.NewName != ""
	// A repeated --replace must choose the same topic again, and not the one that it has just deleted.
	return wasWrittenTo(v.Topic) && !v.Topic.WasReplaced && (isDeleted || isCopyOfRestored)
}

// isOwnBackup reports whether this cluster has written the chosen backup, even if that was before a reset. The cluster ID cannot show
// that, because an operator may give the same ID to a cluster that replaces a lost one.
func (p *plan) isOwnBackup() bool {
	own := p.img.Backup()
	return own != nil && (own.Id == p.backupID || slices.Contains(own.EarlierIds, p.backupID))
}

// hasPointInTime reports whether the operator has chosen a checkpoint with --at.
func (p *plan) hasPointInTime() bool { return p.req.Checkpoint != 0 || p.req.AtMs != 0 }

// restoresAll reports whether the request is for the whole checkpoint (--all), and not for named topics.
func (p *plan) restoresAll() bool { return len(p.req.Topics) == 0 }
