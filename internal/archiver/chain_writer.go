package archiver

import (
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/pool"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica"
)

const (
	objectBytes = 64 << 20
	blockBytes  = 256 << 10
	// minRebaseBytes keeps a small compacted log from being uploaded again and again.
	minRebaseBytes = 1 << 20
	// transactionWait is how long a round waits for the markers of open transactions.
	transactionWait = time.Second
)

// progress is what others may know of a chainWriter.
type progress struct {
	published      archive.Chain // the last position that can be restored
	completedRound int64
	coveredBytes   int64 // of the log's AppendedBytes
}

// A chainWriter uploads a partition during one leader epoch. It implements rules 1, 3 and 4 of decision 0079.
type chainWriter struct {
	uploader *uploader
	backup   string
	id       partitionID
	epoch    record.LeaderEpoch
	replica  *replica.Partition

	progress
	chain    archive.Chain
	purgedTo record.Offset // of the log while the chain was empty, which cannot have missed those purges
	// consistentFrom is where the chain has the successors of the values that compaction had removed, and their markers.
	consistentFrom record.Offset

	round    int64
	goal     record.Offset
	settleBy time.Time // until when the round waits for transactions, or zero once it has
}

func (w *chainWriter) isCurrent(img *metadata.Image) bool {
	return img.Backup().Id == w.backup && isInEpoch(img, w.id, w.epoch)
}

var (
	errTransactionsOpen = errors.New("transactions are about to end")
	errLogChanged       = errors.New("the log was compacted during the upload")
)

// advance uploads at most one object towards the goal of a round, which requested it at a metadata index. It can
// be repeated after any error.
func (w *chainWriter) advance(ctx context.Context, round, requestedIndex int64) error {
	img := w.uploader.archiver.Store.Image()
	log := w.replica.Log()
	if log == nil || !w.isCurrent(img) || ctx.Err() != nil {
		return protocol.ErrNotLeaderOrFollower
	}
	// The topic is excluded, unless a round has requested it since. A chain that began now could be deleted before it is committed.
	if committed := img.Archive(w.id.TopicId, w.id.Partition); isRetired(committed) && requestedIndex <= committed.Chain.Number {
		return errors.New("the topic is excluded from the backup")
	}
	appended := log.AppendedBytes()
	latest, err := w.replica.ListOffset(-1, w.epoch, false) // it waits for the high watermark of a new leader
	if err != nil {
		return err
	}
	highWatermark := latest.Offset
	if !w.setGoal(log, round, highWatermark) {
		return errTransactionsOpen
	}

	w.followLog(img, log)
	if w.chain.End < int64(highWatermark) {
		if err := w.extend(ctx, log, highWatermark); err != nil {
			return err
		}
	}
	if w.chain.End >= int64(highWatermark) || w.coveredBytes > appended {
		w.coveredBytes = appended
	}

	if w.chain.End >= max(int64(w.consistentFrom), min(w.published.End, int64(highWatermark))) {
		w.published = w.chain
	}
	if w.published == w.chain && w.chain.End >= int64(w.goal) {
		w.completedRound = round
	}
	return nil
}

// setGoal reports whether the round has its goal.
func (w *chainWriter) setGoal(log *commitlog.Log, round int64, highWatermark record.Offset) bool {
	if w.round != round {
		w.round = round
		w.goal = highWatermark
		w.settleBy = time.Now().Add(transactionWait)
	}
	if w.settleBy.IsZero() {
		return true
	}
	if first, isOpen := log.FirstUnstable(); isOpen && first < w.goal && time.Now().Before(w.settleBy) {
		return false
	}
	w.goal = log.HighWatermark() // it includes the markers
	w.settleBy = time.Time{}
	return true
}

// followLog advances the chain's start, or begins another chain if the log does not continue it.
func (w *chainWriter) followLog(img *metadata.Image, log *commitlog.Log) {
	c := &w.chain
	committed := img.Archive(w.id.TopicId, w.id.Partition)
	lastEpoch := log.EpochFor(record.Offset(c.End - 1)) // before the start, which may make the log forget it
	start := int64(log.Start())
	if c.Start == c.End {
		w.purgedTo = commitlog.Compaction(log).PurgedTo
	}

	logger := w.uploader.archiver.Logger
	switch {
	case c.Number == 0, committed.IsBroken && c.Number <= committed.Chain.Number, start > c.End:
	case c.End > int64(log.End()), start < c.End && int32(lastEpoch) != c.LastEpoch:
		if c.Start < c.End {
			logger.Warn("log has diverged from its backup; uploading it again", "topic", w.replica.Topic, "partition", w.id.Partition, "backup_end", c.End)
		}
	case w.hasMissedPurge(log), *c == w.published && log.Config().Compact && c.Bytes > 2*log.Size()+minRebaseBytes:
		logger.Debug("replacing the backup of a compacted log", "topic", w.replica.Topic, "partition", w.id.Partition)
	case start > c.Start:
		c.Bytes = int64(float64(c.Bytes) * float64(c.End-start) / float64(c.End-c.Start))
		c.Start = start
		return
	default:
		return
	}
	*c = archive.Chain{Number: max(int64(img.Index()), c.Number+1, committed.Chain.Number+1), Start: start, End: start, LastEpoch: -1}
	w.purgedTo = commitlog.Compaction(log).PurgedTo
}

// hasMissedPurge reports whether the log may have lost a tombstone or a marker that follows the chain.
func (w *chainWriter) hasMissedPurge(log *commitlog.Log) bool {
	return commitlog.Compaction(log).PurgedTo > max(record.Offset(w.chain.End), w.purgedTo)
}

// extend adds an object to the chain.
func (w *chainWriter) extend(ctx context.Context, log *commitlog.Log, until record.Offset) error {
	u := w.uploader
	store, err := u.archiver.getOwnBucket()
	if err != nil {
		return err
	}
	o := &logObject{log: log, until: until, pace: func(bytes int) { u.pacer.wait(ctx, bytes) }, Object: archive.Object{
		Chain: archive.ChainID{Backup: w.backup, Topic: w.id.TopicId, Partition: w.id.Partition, Number: w.chain.Number},
		First: w.chain.End, End: w.chain.End, ID: u.archiver.newNonce(), Previous: w.chain.LastObject,
	}}
	if err := o.plan(); err != nil {
		return err
	}
	// Otherwise a power failure could leave the log shorter than its backup, and all of it would be uploaded again.
	if err := log.WaitFlushed(ctx, record.Offset(o.End)); err != nil {
		return err
	}
	if err := o.put(ctx, store); err != nil {
		return err
	}
	u.objectCount.Add(1)
	u.uploadedBytes.Add(o.Size)
	if w.hasMissedPurge(log) {
		return errLogChanged
	}

	if o.First < int64(commitlog.Compaction(log).CompactedTo) {
		w.consistentFrom = log.HighWatermark()
	}
	w.chain.End = o.End
	w.chain.LastEpoch = int32(log.EpochFor(record.Offset(o.End - 1)))
	w.chain.LastObject = o.ID
	w.chain.Bytes += o.Size
	w.coveredBytes += o.Size
	return nil
}

// A logObject is an object whose blocks are read from a log as they are needed. It pins no file while it waits for the bucket.
type logObject struct {
	archive.Object
	log    *commitlog.Log
	until  record.Offset
	pace   func(bytes int)
	blocks []block
	buffer *[]byte
}

type block struct {
	first, next record.Offset
	size        int // of its batches
}

func (o *logObject) newBlock(first, next record.Offset, size int) block {
	if size == 0 { // compaction has removed the rest
		next = o.until
	}
	return block{first, min(next, o.until), size}
}

// plan sets the blocks, End and Size.
func (o *logObject) plan() error {
	for o.End < int64(o.until) && o.Size < objectBytes {
		f, err := o.log.Read(nil, record.Offset(o.End), blockBytes, o.until, true)
		if err != nil {
			return err
		}
		f.Records.Unpin()
		b := o.newBlock(record.Offset(o.End), f.Next, f.Bytes)
		o.blocks = append(o.blocks, b)
		o.End = int64(b.next)
		o.Size += int64(archive.BlockHeaderSize + b.size)
		o.pace(b.size / planDivisor)
	}
	return nil
}

var blockBuffers = pool.NewPool(func() *[]byte { return new(make([]byte, archive.BlockHeaderSize)) }, func(b *[]byte) { clear(*b) })

func (o *logObject) put(ctx context.Context, store bucket.Store) error {
	o.buffer = blockBuffers.Get()
	defer blockBuffers.Put(o.buffer)
	return store.Put(ctx, o.Key(), o.Size, func() io.Reader { return &blockReader{object: o, blocks: o.blocks} })
}

// readBlock returns a sealed block, which is valid until the next call.
func (o *logObject) readBlock(planned block) ([]byte, error) {
	data, next, err := o.log.ReadBytes((*o.buffer)[:archive.BlockHeaderSize], planned.first, blockBytes, o.until, true)
	*o.buffer = data
	if err != nil {
		return nil, err
	}
	if o.newBlock(planned.first, next, len(data)-archive.BlockHeaderSize) != planned {
		return nil, errLogChanged
	}

	// The log trusts a recent check, but the backup would keep a bad read forever.
	for rest := data[archive.BlockHeaderSize:]; len(rest) > 0; {
		var b record.Batch
		if b, rest, err = record.Next(rest); err == nil {
			err = b.CheckCRC()
		}
		if err != nil {
			o.log.Reverify(planned.first)
			return nil, fmt.Errorf("the local log is corrupt after offset %d: %w", planned.first, err)
		}
	}
	o.SealBlock(data, int64(planned.first), int64(planned.next))
	return data, nil
}

// A blockReader is one pass over a logObject, with either Read or WriteTo.
type blockReader struct {
	object *logObject
	blocks []block // that follow unread
	unread []byte
}

func (r *blockReader) Read(b []byte) (n int, err error) {
	if len(r.unread) == 0 {
		if len(r.blocks) == 0 {
			return 0, io.EOF
		}
		r.object.pace(r.blocks[0].size)
		if r.unread, err = r.object.readBlock(r.blocks[0]); err != nil {
			return 0, err
		}
		r.blocks = r.blocks[1:]
	}
	n = copy(b, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// WriteTo saves a copy.
func (r *blockReader) WriteTo(w io.Writer) (written int64, _ error) {
	_, isChecksum := w.(hash.Hash)
	for _, b := range r.blocks {
		cost := b.size
		if isChecksum {
			cost /= checksumDivisor
		}
		r.object.pace(cost)
		data, err := r.object.readBlock(b)
		if err != nil {
			return written, err
		}
		n, err := w.Write(data)
		written += int64(n)
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
