package access

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// A backup has one writer (rule 7 of decision 0079). Two mistakes would break that: a node whose URL leads to another bucket than the
// controller's, and a clone of the cluster, such as one that was started from disk snapshots. Rounds and leaders detect both from
// the checkpoints in the bucket, because not every store has conditional writes.

// NoCheckpoint is the BackupRecord.WrittenNumber of a backup that has written nothing to the bucket.
const NoCheckpoint = -1

// IsBucketMarked reports whether the backup's archive.MarkerCheckpoint is written. Leaders upload nothing before that.
func IsBucketMarked(b *protocol.BackupRecord) bool { return b.WrittenNumber != NoCheckpoint }

// IsForeign reports whether another cluster has written a checkpoint of this cluster's backup. This cluster commits the number and the
// nonce of each checkpoint before it writes the checkpoint, so b must be at least as recent as the listing that showed n.
func IsForeign(b *protocol.BackupRecord, n archive.Name) bool {
	isUnclaimed := n.Number > b.ClaimedNumber
	hasOtherNonce := n.Number == b.ClaimedNumber && n.Nonce != b.ClaimedNonce
	return isUnclaimed || hasOtherNonce
}

// CheckOnlyWriter returns an error if another cluster has written one of the listed checkpoints.
func CheckOnlyWriter(b *protocol.BackupRecord, listed []archive.Name) error {
	for _, n := range listed {
		if IsForeign(b, n) {
			return newStopError(fmt.Sprintf("another cluster is writing to backup %s (checkpoint %d at %s); "+
				"one of the two clusters was cloned from the other, or this cluster was recovered from older metadata",
				b.Id, n.Number, archive.FormatSeconds(n.Time.UnixMilli())))
		}
	}
	return nil
}

// ResetAdvice ends the errors that stop a backup.
const ResetAdvice = "run `jocko backup reset`, which begins a new backup and leaves the old one as it is"

// newStopError returns the error for a backup that this cluster must no longer write to.
func newStopError(cause string) error {
	return bucket.SettingsError{Err: fmt.Errorf("%s. This cluster's backup has stopped. To back this cluster up again, %s", cause, ResetAdvice)}
}

// ErrOtherGeneration stops a backup whose BackupRecord is from another generation of the cluster.
var ErrOtherGeneration = newStopError("this cluster was restored from an offline backup, so the original cluster may still be writing to the online backup")
