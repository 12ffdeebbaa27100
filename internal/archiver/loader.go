package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/mirror"
	"github.com/travisjeffery/jocko/internal/pool"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/timing"
)

const (
	// commitBytes is how far a leader runs ahead of its followers. One that outran them would shrink the ISR.
	commitBytes = 2 << 20
	// maxGap bounds the segments that fillGap creates, because each holds 2^31 offsets.
	maxGap = 1 << 44
)

// A loader is one attempt of a download. It continues at the log end offset.
type loader struct {
	download *download
	replica  *replica.Partition
	log      *commitlog.Log
	end      record.Offset

	hasAppended  bool
	pending      replica.Appended
	pendingBytes int // appended after pending
}

var errUnreplicated = errors.New("the followers do not replicate the restored records: see `jocko cluster health`")

func (l *loader) load(ctx context.Context) (err error) {
	d := l.download
	if l.replica, err = d.restorer.archiver.Replicas.ByID(d.id.TopicId, d.id.Partition); err != nil {
		return err
	}
	l.log = l.replica.Log()
	if _, l.end, err = l.replica.BoundsAsLeader(d.epoch); err != nil || l.log == nil {
		return cmp.Or(err, error(protocol.ErrNotLeaderOrFollower))
	}
	l.pending.Committed = true

	chain := archive.Chain(d.record.Chains[d.id.Partition])
	for {
		err := l.appendChain(ctx, chain)
		if err == nil {
			return l.finish(ctx, chain)
		}
		corrupt, ok := errors.AsType[*archive.CorruptError](err)
		if !ok || !d.record.AcceptsLoss {
			return err
		}
		if err := l.skipTo(ctx, record.Offset(corrupt.End)); err != nil {
			return err
		}
	}
}

var readers = pool.NewPool(nil, func(r *archive.Reader) { *r = archive.Reader{} })

func (l *loader) appendChain(ctx context.Context, chain archive.Chain) error {
	d := l.download
	store, err := d.restorer.getStore(d.record.Url)
	if err != nil {
		return err
	}
	chain.Start = max(chain.Start, int64(l.end))
	id := archive.ChainID{Backup: d.record.BackupId, Topic: d.record.SourceTopicId, Partition: d.id.Partition, Number: chain.Number}
	objects, err := archive.ListObjects(ctx, store, id, chain, d.record.Predecessors)
	if err == nil {
		reader := readers.Get()
		defer readers.Put(reader)
		err = reader.Read(ctx, store, objects, func(batches []byte) error { return l.appendBlock(ctx, batches, record.Offset(chain.Start)) })
	}
	if !isCorrupt(err) {
		return err
	}
	// Everything is missing from a directory that only the controller has.
	_, findErr := findCheckpoint(ctx, store, d.record)
	return cmp.Or(findErr, err)
}

// appendBlock appends the batches that end after start, in runs that one append can take.
func (l *loader) appendBlock(ctx context.Context, data []byte, start record.Offset) error {
	d := l.download
	cfg := l.log.Config()
	seed := xxh3.HashString(d.record.BackupId)
	next := l.end
	run := 0 // bytes at the start of data
	for run < len(data) {
		b, _, err := record.Next(data[run:])
		if err != nil {
			return err
		}
		if b.NextOffset() <= start {
			data = data[len(b):]
			continue
		}
		if b.BaseOffset() < next && b.IsPlaceholder() { // the log lost a range of which the backup already had a part
			copy(b, record.EmptyBatch(next, b.LastOffset()))
		}
		// Recovery and repair expect gaps only inside a compacted log.
		if b.BaseOffset() > next && (!cfg.Compact || next == 0) || run > 0 && int64(run+len(b)) > cfg.SegmentBytes {
			if err := l.append(ctx, data[:run]); err != nil {
				return err
			}
			if err := l.fillGap(ctx, b.BaseOffset(), max(b.MaxTimestamp()-1, 0)); err != nil {
				return err
			}
			data = data[run:]
			run = 0
		}
		if b.HasProducerID() {
			b.SetProducerID(mirror.MapProducerID(seed, b.ProducerID()))
		}
		b.SetLeaderEpoch(d.epoch)
		run += len(b)
		next = b.NextOffset()
	}
	return l.append(ctx, data)
}

func (l *loader) fillGap(ctx context.Context, to record.Offset, timestamp int64) error {
	if to-l.end > maxGap {
		return fmt.Errorf("the offsets jump from %d to %d, which is too far", l.end, to)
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

func (l *loader) append(ctx context.Context, batches []byte) error {
	if len(batches) == 0 {
		return nil
	}
	d := l.download
	a, err := l.replica.AppendMirrored(batches, d.epoch, l.end)
	if err != nil {
		return fmt.Errorf("cannot append to the log: %w", err)
	}
	l.end = a.Last + 1
	l.hasAppended = true
	d.failure.update(nil)
	d.restorer.restoredBytes.Add(int64(len(batches)))
	timing.Sleep(ctx, a.Throttle)
	d.restorer.pacer.wait(ctx, len(batches))

	l.pendingBytes += len(batches)
	if l.pendingBytes < commitBytes {
		return nil
	}
	if l.replica.AwaitCommitted(ctx, l.pending, time.Now().Add(failoverTime)) != nil {
		return errUnreplicated
	}
	l.pending = a
	l.pendingBytes = 0
	return nil
}

// skipTo gives up all records before an offset. A hole could hide tombstones and markers, so the earlier records go first.
func (l *loader) skipTo(ctx context.Context, offset record.Offset) error {
	if err := l.commit(ctx, l.end); err != nil {
		return err
	}
	if err := l.fillGap(ctx, offset, 0); err != nil {
		return err
	}
	return l.commit(ctx, offset)
}

func (l *loader) finish(ctx context.Context, chain archive.Chain) error {
	d := l.download
	if err := l.fillGap(ctx, record.Offset(chain.End), 0); err != nil {
		return err
	}
	for _, marker := range replica.BuildAbortMarkers(l.log, d.epoch, d.restorer.archiver.Now()) {
		if err := l.append(ctx, marker); err != nil {
			return err
		}
	}
	return l.commit(ctx, record.Offset(chain.Start))
}

// commit waits until the log is durable and replicated, and raises its start on all replicas.
func (l *loader) commit(ctx context.Context, start record.Offset) error {
	if err := l.log.WaitFlushed(ctx, l.end); err != nil {
		return err
	}
	deadline := time.Now().Add(failoverTime)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if rpc.Retry(ctx, func() (bool, error) { return l.log.HighWatermark() < l.end, nil }) != nil {
		return errUnreplicated
	}
	if start == 0 {
		return nil
	}

	if err := l.replica.AdvanceMirroredStart(l.download.epoch, start); err != nil {
		return err
	}
	if err := l.replica.FlushStart(); err != nil {
		return err
	}
	if _, err := l.replica.AwaitDeleted(ctx, start, deadline); err != nil {
		return errUnreplicated
	}
	return nil
}
