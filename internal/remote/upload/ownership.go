package upload

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// This file has a leader's checks that it writes to the right bucket, and that its cluster is the only writer. See package access.

// ProbeTimeout bounds a leader's check of the bucket.
const ProbeTimeout = 10 * time.Second

var errProbeTimeout = bucket.NewTimeoutError(ProbeTimeout)

var errOtherBucket = errors.New("lacks the controller's checkpoint")

// newOtherBucketError returns the error for a broker that does not find the checkpoints that the controller has written. The error
// matches errOtherBucket.
func (g *bucketGuard) newOtherBucketError() error {
	return bucket.SettingsError{Err: fmt.Errorf("%s %w, so this broker uploads nothing: "+
		"all nodes need the same %s, and a directory must be on a file system that all nodes share",
		g.opts.Buckets.URL(), errOtherBucket, config.RemoteStorageURL.Name)}
}

// A bucketGuard checks the bucket before a broker uploads, and remembers the last successes. It is safe for concurrent use.
type bucketGuard struct {
	opts *Options
	// probedKey is the key of the last checkpoint that probe has found, or nil.
	probedKey atomic.Pointer[string]
	// ownership is the last success of confirmOwnership, or nil.
	ownership atomic.Pointer[ownership]
}

// probe checks that this broker's bucket has the checkpoint with the given key, which a round has found in the controller's bucket. A
// broker with another bucket would write objects that no other node can read.
func (g *bucketGuard) probe(ctx context.Context, key string) error {
	if probed := g.probedKey.Load(); probed != nil && *probed == key {
		return nil
	}
	store, err := g.opts.Buckets.Own()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, ProbeTimeout, errProbeTimeout)
	defer cancel()
	body, err := store.Get(ctx, key)
	if errors.Is(err, bucket.ErrNotFound) {
		return g.newOtherBucketError()
	}
	if err != nil {
		return err
	}
	body.Close()
	g.probedKey.Store(&key)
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
func (g *bucketGuard) confirmOwnership(ctx context.Context) error {
	img := g.opts.Store.Image()
	b := img.Backup()
	store, err := g.opts.Buckets.Own()
	switch {
	case err != nil:
		return err
	case !access.IsBucketMarked(b):
		return errors.New("the controller has not written to the bucket yet, and uploads wait for that: see `jocko backup status`")
	case b.Generation != img.Generation().ID:
		return access.ErrOtherGeneration
	}
	// A directory is checked every time. A lost mount can replace it with an empty one at any moment, and its listings cost nothing.
	if !bucket.IsDir(g.opts.Buckets.URL()) && g.ownership.Load().isValid(b, g.opts.interval()) {
		return nil
	}

	ctx, cancel := context.WithTimeoutCause(ctx, ProbeTimeout, errProbeTimeout)
	defer cancel()
	names, err := archive.ListCheckpoints(ctx, store, b.Id, b.WrittenNumber)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return g.newOtherBucketError()
	}
	if err := access.CheckOnlyWriter(g.opts.Store.Image().Backup(), names); err != nil { // The controller may have claimed a checkpoint meanwhile.
		return err
	}
	g.ownership.Store(&ownership{backup: b.Id, checkpoint: b.WrittenNumber, at: time.Now()})
	return nil
}
