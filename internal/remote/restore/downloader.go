package restore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

// restorePollInterval is how often a node checks the restores in progress.
const restorePollInterval = 200 * time.Millisecond

// A downloader runs a download for each partition that this broker leads and whose topic is in metadata.RestoreLoading.
type downloader struct {
	opts   *Options
	stores *storeCache
	pacer  *transfer.Pacer
	// changed wakes run when a RestoreRecord has changed.
	changed timing.Signal
	// slots limits the downloads that transfer records at the same time.
	slots         *semaphore.Weighted
	restoredBytes atomic.Int64
	// downloads has the current downloads. Only run replaces the map, and nothing modifies it, so readers need no lock.
	downloads atomic.Pointer[map[partitionID]*download]
}

// A download restores one partition, for one leader epoch and one version of the topic's RestoreRecord. It stores no
// position. The log end offset shows how far the restore has come, so a new download continues there after a restart or an
// election.
type download struct {
	downloader *downloader
	id         partitionID
	topic      string
	epoch      record.LeaderEpoch
	record     *protocol.RestoreRecord
	stop       context.CancelFunc

	// isComplete is set once all records are appended, flushed and replicated.
	isComplete atomic.Bool
	failure    failure.Tracker
}

func (r *downloader) listDownloads() map[partitionID]*download {
	if all := r.downloads.Load(); all != nil {
		return *all
	}
	return nil
}

// run keeps the downloads in step with the metadata until ctx ends. While a restore is in progress, it polls the image, because an
// election changes no RestoreRecord and so does not wake the downloader.
func (r *downloader) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer r.stores.closeAll()
	defer wg.Wait()
	for ctx.Err() == nil {
		img := r.opts.Store.Image()
		restores := listLoading(img)
		r.reconcile(ctx, &wg, img, restores)
		if len(restores) > 0 {
			timing.Sleep(ctx, restorePollInterval)
		} else {
			r.stores.closeAll()
			r.changed.Wait(ctx, timing.Forever)
		}
	}
}

// reconcile starts and stops downloads to match the image. It also replaces a download whose RestoreRecord was written
// again, so that a repeated command ends the download's backoff.
func (r *downloader) reconcile(ctx context.Context, wg *sync.WaitGroup, img *metadata.Image, restores []*protocol.RestoreRecord) {
	previous := r.listDownloads()
	current := make(map[partitionID]*download)
	for _, restore := range restores {
		t := img.TopicByID(restore.TopicId)
		for _, id := range remotemeta.ListPartitions(t) {
			mp := t.Partitions[id.Partition]
			if d := previous[id]; d.isCurrent(img) {
				current[id] = d
			} else if mp.Leader == r.opts.Store.Self() {
				ctx, stop := context.WithCancel(ctx)
				d := &download{downloader: r, id: id, topic: img.KnownName(t), epoch: mp.LeaderEpoch, record: restore, stop: stop}
				current[id] = d
				wg.Go(func() { d.run(ctx) })
			}
		}
	}
	for id, d := range previous {
		if current[id] != d {
			d.stop()
		}
	}
	r.downloads.Store(&current)
}

// isCurrent reports whether the image still has the download's leader epoch and RestoreRecord. It returns false if d is nil.
func (d *download) isCurrent(img *metadata.Image) bool {
	return d != nil && remotemeta.IsInEpoch(img, d.id, d.epoch) && img.LastBegunRestore(d.id.TopicId) == d.record
}

// run repeats attempts until the partition is complete or ctx ends. It retries every error, even a missing object, because
// the operator may put the object back.
func (d *download) run(ctx context.Context) {
	r := d.downloader
	r.opts.Replicas.Wait(ctx, d.id.TopicId, remotemeta.FailoverTime)
	var backoff time.Duration
	for r.slots.Acquire(ctx, 1) == nil {
		l := &loader{download: d}
		err := l.load(ctx)
		r.slots.Release(1)
		if ctx.Err() != nil {
			return
		}
		if d.failure.Update(err) {
			r.opts.Logger.Warn("cannot restore partition; retrying", "topic", d.topic, "partition", d.id.Partition, "error", err)
		}
		if err == nil {
			d.isComplete.Store(true)
			return
		}
		if l.hasAppended {
			backoff = 0
		}
		backoff = failure.Backoff.Next(backoff)
		timing.Sleep(ctx, backoff)
	}
}

// findProblem returns the error that an operator should know of, or nil.
func (d *download) findProblem() error {
	if isPersistent, err := d.failure.Get(); isPersistent || archive.IsCorrupt(err) {
		return err
	}
	return nil
}
