package restore

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// maxListedDeletions bounds the deleted topics that List returns, because each costs a request to the bucket.
const maxListedDeletions = 200

// List returns the checkpoints of the cluster's own backup, and the deleted topics that it can restore, both newest first. It serves
// the console, which cannot read the bucket itself. List fails with the errors of the store.
func (r *Restorer) List(ctx context.Context) (*protocol.ListBackupResponse, error) {
	store, err := r.opts.Buckets.Own()
	if err != nil {
		return nil, err
	}
	r.awaitSaved(ctx, func(img *metadata.Image) []*protocol.HiddenTopicRecord {
		return slices.DeleteFunc(slices.Collect(img.DeletedTopics()), func(t *protocol.HiddenTopicRecord) bool {
			return r.opts.Now().Sub(time.UnixMilli(t.SinceMs)) > pendingWait
		})
	})
	before := r.opts.Store.Image() // A topic that has stopped waiting since may lack its final checkpoint in the listing.
	backups, err := archive.ListBackups(ctx, store)
	if err != nil {
		return nil, err
	}
	img := r.opts.Store.Image()
	res := &protocol.ListBackupResponse{BackupId: remotemeta.OwnBackupID(img)}
	i := slices.IndexFunc(backups, func(b *archive.Backup) bool { return b.ID == res.BackupId })
	if i < 0 { // The first checkpoint has not been written yet.
		return res, nil
	}
	own := backups[i]
	own.Checkpoints = slices.DeleteFunc(own.Checkpoints, func(n archive.Name) bool { return access.IsForeign(img.Backup(), n) })
	if len(own.Checkpoints) == 0 { // A clone of this cluster has written all of them, which the status reports.
		return res, nil
	}
	isExact := own.FindExact(ctx)
	for _, n := range slices.Backward(own.Checkpoints) {
		res.Checkpoints = append(res.Checkpoints, protocol.ListedCheckpoint{
			Number: n.Number, TimeMs: n.Time.UnixMilli(), IsInexact: !isExact(n), IsUntrimmed: n.IsUntrimmed,
		})
	}
	newest, err := own.Read(ctx, archive.AnyNumber, archive.AnyTime)
	if err != nil {
		return nil, err
	}

	isDeleted := func(s archive.Source) bool { return img.Visible().TopicByID(s.TopicID()) == nil }
	deleted, isTruncated := own.ListTopics(ctx, newest, isDeleted, maxListedDeletions)
	if isTruncated {
		res.Notes = append(res.Notes, "the backup has more deleted topics than are listed here; `jocko backup list` shows all of them")
	}
	restoredAs := make(map[metadata.TopicID][]string)
	for restore := range img.Restores(metadata.RestoreDone) {
		if t := img.Visible().TopicByID(restore.TopicId); t != nil && restore.BackupId == own.ID {
			restoredAs[restore.SourceTopicId] = append(restoredAs[restore.SourceTopicId], t.Name)
		}
	}
	for listed := range deleted {
		switch {
		case archive.IsCorrupt(listed.Err):
			res.Notes = append(res.Notes, listed.Err.Error())
		case listed.Err != nil:
			return nil, listed.Err
		default:
			t := describeVersion(listed.TopicVersion, listed.Topic.Name, stateDeleted)
			t.Inexact = cmp.Or(t.Inexact, describeMissingFinal(listed.TopicVersion))
			if before.IsDeleted(listed.ID) && !t.IsFinal {
				t.Inexact = "the topic is not completely in the backup yet: " + describeWait(before.Hidden(listed.ID))
			}
			t.WasReplaced, t.RestoredAs = listed.Topic.WasReplaced, restoredAs[listed.ID]
			res.Topics = append(res.Topics, t)
		}
	}
	return res, nil
}
