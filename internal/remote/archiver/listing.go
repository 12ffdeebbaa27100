package archiver

import (
	"cmp"
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// maxListedDeletions bounds the deleted topics that list returns, because each costs a request to the bucket.
const maxListedDeletions = 200

// list returns the checkpoints of the cluster's own backup, and the deleted topics that it can restore, both newest first. It serves
// the console, which cannot read the bucket itself.
func (a *Archiver) list(ctx context.Context) (*result, error) {
	store, err := a.OwnBucket()
	if err != nil {
		return nil, err
	}
	backups, err := archive.ListBackups(ctx, store)
	if err != nil {
		return nil, err
	}
	img := a.Store.Image()
	res := &result{BackupId: ownBackupID(img)}
	i := slices.IndexFunc(backups, func(b *archive.Backup) bool { return b.ID == res.BackupId })
	if i < 0 { // The first checkpoint has not been written yet.
		return res, nil
	}
	own := backups[i]
	own.Checkpoints = slices.DeleteFunc(own.Checkpoints, func(n archive.Name) bool { return isForeign(img.Backup(), n) })
	if len(own.Checkpoints) == 0 { // A clone of this cluster has written all of them, which the status reports.
		return res, nil
	}
	for _, n := range slices.Backward(own.Checkpoints) {
		res.Checkpoints = append(res.Checkpoints, describeName(n))
	}
	newest, err := own.Read(ctx, archive.AnyNumber, archive.AnyTime)
	if err != nil {
		return nil, err
	}

	deleted := slices.DeleteFunc(own.ListSources(newest), func(s archive.Source) bool { return img.TopicByID(s.TopicID()) != nil })
	if len(deleted) > maxListedDeletions {
		deleted = deleted[:maxListedDeletions]
		res.Notes = append(res.Notes, "the backup has more deleted topics than are listed here; `jocko backup list` shows all of them")
	}
	own.Prefetch(ctx, deleted)
	for _, s := range deleted {
		v, err := own.ReadSource(ctx, s)
		switch {
		case isCorrupt(err):
			res.Notes = append(res.Notes, err.Error())
		case err != nil:
			return nil, err
		case v.Topic != nil:
			t := describeVersion(v, v.Topic.Name, stateDeleted)
			t.Inexact = cmp.Or(t.Inexact, describeMissingFinal(v))
			res.Topics = append(res.Topics, t)
		}
	}
	return res, nil
}

func describeName(n archive.Name) protocol.UpdateFeaturesResponseListedCheckpoint {
	return protocol.UpdateFeaturesResponseListedCheckpoint{Number: n.Number, TimeMs: n.Time.UnixMilli(), IsInexact: n.IsInexact}
}

// describeVersion returns the entry of a response for a topic of the backup, which has the given name in this cluster.
func describeVersion(v archive.TopicVersion, name, state string) restoredTopic {
	t := restoredTopic{
		Name: name, SourceName: v.Topic.Name, SourceId: v.Topic.ID.UUID, State: state, Checkpoint: v.Checkpoint.Name.Number,
		IsFinal: v.Checkpoint.Name.IsFinal(), CompleteMs: v.Topic.CompleteMs(), Inexact: v.Topic.Inexact,
		PartitionCount: int32(len(v.Topic.Partitions)), GroupCount: int32(len(v.Topic.Groups)),
	}
	t.Offsets, t.Bytes = v.Topic.Size()
	return t
}

// describeMissingFinal returns what the last version of a deleted or excluded topic lacks, or "" if that is from a final checkpoint.
func describeMissingFinal(v archive.TopicVersion) string {
	if v.Checkpoint.Name.IsFinal() {
		return ""
	}
	return "the topic was excluded from the backup, or was deleted while its last records could not be uploaded, so it may lack records from " +
		formatTime(v.Checkpoint.CutMs) + " on"
}
