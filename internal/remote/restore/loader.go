package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

const (
	// replicationWindow is how much a leader appends between two waits for its followers. A leader that outran them would shrink the ISR.
	replicationWindow = 2 << 20
	// maxGap is the largest number of offsets that fillGap fills. A segment holds at most 2^31 offsets, so this bounds the files.
	maxGap = 1 << 44
)

// A loader is one attempt of a download. It appends the chain's batches from the log end offset on, with their original offsets, in
// the way that a mirror does (decision 0077). The followers replicate them like any other records.
type loader struct {
	download *download
	replica  *replica.Partition
	log      *commitlog.Log
	// wanted has the offsets to restore. The chain may have later ones, which were written after the checkpoint's time.
	wanted archive.Range
	// end is the log end offset. Nothing else appends to the log during a restore.
	end record.Offset
	// hasAppended means that this attempt has made progress, which resets the download's backoff.
	hasAppended bool

	// pending is an earlier append, and pendingBytes counts what was appended since. When that reaches replicationWindow, the loader waits
	// until pending is replicated. Waiting for the earlier append instead of the last one keeps the followers busy meanwhile.
	pending      replica.Appended
	pendingBytes int
}

func newReplicationError(cause error) error {
	return fmt.Errorf("the restore waits for the followers to replicate its records (see `jocko cluster health`): %w", cause)
}

// load appends the rest of the chain, and returns nil once the partition is complete. It fails with an *archive.CorruptError
// at a missing or corrupt object, unless the operator has accepted the loss.
func (l *loader) load(ctx context.Context) (err error) {
	d := l.download
	if l.replica, err = d.downloader.opts.Replicas.ByID(d.id.TopicId, d.id.Partition); err != nil {
		return fmt.Errorf("the restore waits for the broker to open its replica: %w", err)
	}
	l.log = l.replica.Log()
	if _, l.end, err = l.replica.BoundsAsLeader(d.epoch); err != nil || l.log == nil {
		return fmt.Errorf("the restore waits for the replica to become the leader: %w", cmp.Or(err, error(protocol.ErrNotLeaderOrFollower)))
	}
	l.pending.Committed = true // There is no earlier append to wait for.

	source := findSource(d.record, d.id.Partition)
	l.wanted = source.Range()
	for {
		err := l.appendChain(ctx, source.Chain)
		if err == nil {
			return l.finish(ctx)
		}
		corrupt, ok := errors.AsType[*archive.CorruptError](err)
		if !ok || !d.record.AcceptsLoss {
			return err
		}
		if err := l.skipTo(ctx, record.Offset(min(corrupt.End, l.wanted.End))); err != nil {
			return err
		}
	}
}

var readers = pool.NewPool(nil, func(r *archive.Reader) { *r = archive.Reader{} })

// errAtEnd stops the download at the first batch that is not wanted.
var errAtEnd = errors.New("the restore has reached the end of the checkpoint")

// appendChain downloads and appends the wanted part of the chain, from the log end offset on.
func (l *loader) appendChain(ctx context.Context, chain archive.Chain) error {
	d := l.download
	chain.Start = max(chain.Start, int64(l.end))
	if chain.Start >= l.wanted.End {
		return nil
	}
	store, err := d.downloader.stores.open(d.record.Url)
	if err != nil {
		return err
	}
	id := archive.ChainID{Backup: d.record.BackupId, Topic: d.record.SourceTopicId, Partition: d.id.Partition, Number: chain.Number}
	objects, err := archive.ListObjects(ctx, store, id, chain, d.record.Predecessors)
	if err == nil {
		objects = slices.DeleteFunc(objects, func(o archive.Object) bool { return o.First >= l.wanted.End })
		reader := readers.Get()
		defer readers.Put(reader)
		err = reader.Read(ctx, store, objects, func(batches []byte) error { return l.appendBlock(ctx, batches, record.Offset(chain.Start)) })
	}
	if errors.Is(err, errAtEnd) {
		return nil
	}
	if !archive.IsCorrupt(err) {
		return err
	}
	// All objects are also missing if this broker has another directory than the controller, or the checkpoint has expired. That is no
	// corruption, and --accept-loss must not skip the records, so the missing checkpoint takes precedence.
	_, findErr := findCheckpoint(ctx, store, d.record, d.downloader.opts.Store.Self())
	return cmp.Or(findErr, err)
}

// appendBlock appends those of a block's batches that have offsets from start on, and returns errAtEnd after the last wanted one. It
// rewrites their producer IDs and leader epochs in place, and collects consecutive batches in a run, which takes one append.
func (l *loader) appendBlock(ctx context.Context, data []byte, start record.Offset) error {
	d := l.download
	cfg := l.log.Config()
	seed := xxh3.HashString(d.record.BackupId)
	// The current run is data[:run], and next is the offset after it.
	next := l.end
	run := 0
	for run < len(data) {
		b, _, err := record.Next(data[run:])
		if err != nil {
			return fmt.Errorf("the backup has an invalid batch at offset %d (see `jocko backup verify`): %w", next, err)
		}
		if b.NextOffset() <= max(start, l.end) { // The batch was deleted or is already in the log. Such batches come first, so the run is empty.
			data = data[len(b):]
			continue
		}
		if int64(b.NextOffset()) > l.wanted.End {
			return cmp.Or(l.append(ctx, data[:run]), errAtEnd)
		}
		// A salvage (decision 0041) replaces lost records with one empty batch. If the backup already had some of those records, they take precedence.
		if b.BaseOffset() < next && b.IsPlaceholder() {
			copy(b, record.EmptyBatch(next, b.LastOffset()))
		}
		// Recovery and repair take missing offsets for corruption, except between the batches of a compacted log.
		isFirstBatch := next == 0
		isGapAllowed := cfg.Compact && !isFirstBatch
		mustFillGap := b.BaseOffset() > next && !isGapAllowed
		isRunFull := run > 0 && int64(run+len(b)) > cfg.SegmentBytes
		if mustFillGap || isRunFull {
			if err := l.append(ctx, data[:run]); err != nil {
				return err
			}
			// The filler is just older than the next batch, so that it neither delays retention nor has the log's largest timestamp.
			if err := l.fillGap(ctx, b.BaseOffset(), max(b.MaxTimestamp()-1, 0)); err != nil {
				return err
			}
			data = data[run:]
			run = 0
		}
		if b.HasProducerID() { // A producer of this cluster could get the original ID, and have its batches dropped as duplicates.
			b.SetProducerID(topiccopy.MapProducerID(seed, b.ProducerID()))
		}
		b.SetLeaderEpoch(d.epoch)
		run += len(b)
		next = b.NextOffset()
	}
	return l.append(ctx, data)
}

// fillGap appends batches without records, with the given timestamp, until the log ends at the offset to. Callers pass
// the timestamp 0 where no batch follows from which to derive one.
func (l *loader) fillGap(ctx context.Context, to record.Offset, timestamp int64) error {
	if to-l.end > maxGap {
		return fmt.Errorf("the backup's offsets jump from %d to %d, and a restore can skip at most %d; end the restore with %s",
			l.end, to, int64(maxGap), formatCancelCommand(l.download.topic))
	}
	for l.end < to {
		b := record.GapBatch(l.end, min(to, l.end+math.MaxInt32)-1, timestamp)
		b.SetLeaderEpoch(l.download.epoch)
		if err := l.append(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// append appends batches, and then waits as long as a nearly full disk, the pacer or the followers require.
func (l *loader) append(ctx context.Context, batches []byte) error {
	if len(batches) == 0 {
		return nil
	}
	d := l.download
	a, err := l.replica.AppendMirrored(batches, d.epoch, l.end)
	if err != nil {
		return fmt.Errorf("cannot append to the log, and will retry: %w", err)
	}
	l.end = a.Last + 1
	l.hasAppended = true
	d.failure.Update(nil)
	d.downloader.restoredBytes.Add(int64(len(batches)))
	timing.Sleep(ctx, a.Throttle)
	d.downloader.pacer.Wait(ctx, len(batches))

	l.pendingBytes += len(batches)
	if l.pendingBytes < replicationWindow {
		return nil
	}
	if err := l.replica.AwaitCommitted(ctx, l.pending, time.Now().Add(remotemeta.FailoverTime)); err != nil {
		return newReplicationError(err)
	}
	l.pending = a
	l.pendingBytes = 0
	return nil
}

// skipTo gives up all records below an offset, so that the partition begins after a lost object. The records before that
// object cannot stay, because it may have had their tombstones or abort markers. They are deleted before the gap is filled,
// so that an interruption cannot leave them in front of the gap.
func (l *loader) skipTo(ctx context.Context, offset record.Offset) error {
	if err := l.replicateAndDeleteBelow(ctx, l.end); err != nil {
		return err
	}
	if err := l.fillGap(ctx, offset, 0); err != nil {
		return err
	}
	return l.replicateAndDeleteBelow(ctx, offset)
}

// finish gives the log the wanted start and end. It aborts the transactions that are still open, because no coordinator
// knows them, and they would block read_committed consumers forever.
func (l *loader) finish(ctx context.Context) error {
	d := l.download
	if err := l.fillGap(ctx, record.Offset(l.wanted.End), 0); err != nil {
		return err
	}
	for _, marker := range l.replica.BuildAbortMarkers(l.log, d.epoch, d.downloader.opts.Now()) {
		if err := l.append(ctx, marker); err != nil {
			return err
		}
	}
	return l.replicateAndDeleteBelow(ctx, record.Offset(l.wanted.First))
}

// replicateAndDeleteBelow waits until the whole log is flushed and replicated, and then deletes the records below start on all replicas.
// The order matters, because a log cannot delete beyond its high watermark.
func (l *loader) replicateAndDeleteBelow(ctx context.Context, start record.Offset) error {
	if err := l.log.WaitFlushed(ctx, l.end); err != nil {
		return fmt.Errorf("cannot flush the log, and will retry: %w", err)
	}
	deadline := time.Now().Add(remotemeta.FailoverTime)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if err := rpc.Retry(ctx, func() (bool, error) { return l.log.HighWatermark() < l.end, nil }); err != nil {
		return newReplicationError(err)
	}
	if start == 0 {
		return nil
	}

	if err := l.replica.AdvanceMirroredStart(l.download.epoch, start); err != nil {
		return fmt.Errorf("cannot set the log start offset, and will retry: %w", err)
	}
	if err := l.replica.FlushStart(); err != nil {
		return fmt.Errorf("cannot flush the log start offset, and will retry: %w", err)
	}
	if _, err := l.replica.AwaitDeleted(ctx, start, deadline); err != nil {
		return newReplicationError(err)
	}
	return nil
}
