package archiver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// A backup has one writer (rule 7 of decision 0079). Two mistakes would break that: a node whose URL leads to another bucket than the
// controller's, and a clone of the cluster, such as one that was started from disk snapshots. The checks in this file detect both from
// the checkpoints in the bucket, because not every store has conditional writes.

// probeTimeout bounds a leader's check of the bucket.
const probeTimeout = 10 * time.Second

var errProbeTimeout = bucket.NewTimeoutError(probeTimeout)

// isForeign reports whether another cluster has written a checkpoint of this cluster's backup. This cluster commits the number and the
// nonce of each checkpoint before it writes the checkpoint, so b must be at least as recent as the listing that showed n.
func isForeign(b *protocol.BackupRecord, n archive.Name) bool {
	isUnclaimed := n.Number > b.ClaimedNumber
	hasOtherNonce := n.Number == b.ClaimedNumber && n.Nonce != b.ClaimedNonce
	return isUnclaimed || hasOtherNonce
}

// checkOnlyWriter returns an error if another cluster has written one of the listed checkpoints.
func checkOnlyWriter(b *protocol.BackupRecord, listed []archive.Name) error {
	for _, n := range listed {
		if isForeign(b, n) {
			return newStopError(fmt.Sprintf("another cluster is writing to backup %s (checkpoint %d at %s); "+
				"one of the two clusters was cloned from the other, or this cluster was recovered from older metadata",
				b.Id, n.Number, formatTime(n.Time.UnixMilli())))
		}
	}
	return nil
}

// resetAdvice ends the errors that stop a backup.
const resetAdvice = "run `jocko backup reset`, which begins a new backup and leaves the old one as it is"

// newStopError returns the error for a backup that this cluster must no longer write to.
func newStopError(cause string) error {
	return bucket.SettingsError{Err: fmt.Errorf("%s. This cluster's backup has stopped. To back this cluster up again, %s", cause, resetAdvice)}
}

var errOtherGeneration = newStopError("this cluster was restored from an offline backup, so the original cluster may still be writing to the online backup")

var errOtherBucket = errors.New("lacks the controller's checkpoint")

// newOtherBucketError returns the error for a broker that does not find the checkpoints that the controller has written. The error
// matches errOtherBucket.
func (a *Archiver) newOtherBucketError() error {
	return bucket.SettingsError{Err: fmt.Errorf("%s %w, so this broker uploads nothing: "+
		"all nodes need the same %s, and a directory must be on a file system that all nodes share", a.URL, errOtherBucket, config.RemoteStorageURL.Name)}
}

// probe checks that this broker's bucket has the checkpoint with the given key, which a round has found in the controller's bucket. A
// broker with another bucket would write objects that no other node can read.
func (u *uploader) probe(ctx context.Context, key string) error {
	if probed := u.probedKey.Load(); probed != nil && *probed == key {
		return nil
	}
	store, err := u.archiver.OwnBucket()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout, errProbeTimeout)
	defer cancel()
	body, err := store.Get(ctx, key)
	if errors.Is(err, bucket.ErrNotFound) {
		return u.archiver.newOtherBucketError()
	}
	if err != nil {
		return err
	}
	body.Close()
	u.probedKey.Store(&key)
	return nil
}

// An ownership records that confirmOwnership has succeeded, so that not every upload costs a listing.
type ownership struct {
	backup     string
	checkpoint int64
	at         time.Time
}

// isValid reports whether the confirmation still counts. It lasts until the next checkpoint, and at most one interval. o may be nil.
func (o *ownership) isValid(b *protocol.BackupRecord, interval time.Duration) bool {
	if o == nil {
		return false
	}
	return o.backup == b.Id && o.checkpoint == b.WrittenNumber && time.Since(o.at) < interval
}

// confirmOwnership checks that this broker's bucket has this cluster's backup, and that no other cluster writes to the backup. A round
// makes the same checks before it requests uploads, but a tiered partition also uploads without a round.
func (u *uploader) confirmOwnership(ctx context.Context) error {
	a := u.archiver
	img := a.Store.Image()
	b := img.Backup()
	store, err := a.OwnBucket()
	switch {
	case err != nil:
		return err
	case !isBucketMarked(b):
		return errors.New("the controller has not written to the bucket yet, and uploads wait for that: see `jocko backup status`")
	case b.Generation != img.Generation().ID:
		return errOtherGeneration
	}
	// A directory is checked every time. A lost mount can replace it with an empty one at any moment, and its listings cost nothing.
	if !bucket.IsDir(a.URL) && u.ownership.Load().isValid(b, a.interval()) {
		return nil
	}

	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout, errProbeTimeout)
	defer cancel()
	names, err := archive.ListCheckpoints(ctx, store, b.Id, b.WrittenNumber)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return a.newOtherBucketError()
	}
	if err := checkOnlyWriter(a.Store.Image().Backup(), names); err != nil { // The controller may have claimed a checkpoint meanwhile.
		return err
	}
	u.ownership.Store(&ownership{backup: b.Id, checkpoint: b.WrittenNumber, at: time.Now()})
	return nil
}
