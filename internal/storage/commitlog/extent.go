package commitlog

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"math"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog/epochs"
)

// OffsetRange is the offsets [From, To).
type OffsetRange struct{ From, To record.Offset }

// AppendRange appends r to ranges that do not start after it, and merges it with the last one if they touch.
func AppendRange(ranges []OffsetRange, r OffsetRange) []OffsetRange {
	if n := len(ranges); n > 0 && r.From <= ranges[n-1].To {
		ranges[n-1].To = max(ranges[n-1].To, r.To)
		return ranges
	}
	return append(ranges, r)
}

// MergeRanges sorts ranges and returns their union.
func MergeRanges(ranges []OffsetRange) (merged []OffsetRange) {
	slices.SortFunc(ranges, func(a, b OffsetRange) int { return cmp.Compare(a.From, b.From) })
	for _, r := range ranges {
		merged = AppendRange(merged, r)
	}
	return merged
}

// CountOffsets returns the number of offsets in ranges that do not overlap.
func CountOffsets(ranges []OffsetRange) (n int64) {
	for _, r := range ranges {
		n += int64(r.To - r.From)
	}
	return n
}

// ExtentQuery selects the intact batches of a partition in a range of offsets.
type ExtentQuery struct {
	TP      TP
	TopicID protocol.UUID
	OffsetRange
	HeadersOnly bool // return only the header of each batch, after verifying all of it
	ReplicaOnly bool // skip quarantined directories
}

// An Extent is a range of offsets in which a copy of a partition is intact. It may end before the query does.
type Extent struct {
	// OffsetRange starts at the query's From, or later if the copy lacks that offset. It is empty only for
	// an online replica that has none of the offsets.
	OffsetRange
	// Batches holds all of the copy's batches that overlap the range, or their headers.
	Batches []byte
	// Quarantined is the name of the copy's directory, or "" for a replica.
	Quarantined string

	// Online is set for a replica whose log is open. Only then are the following fields set, and does a gap between
	// batches prove that compaction has removed its records.
	Online     bool
	LogStart   record.Offset
	Epochs     []epochs.Entry // the leader epochs up to the end of the range
	Compaction CompactionState
	CleanedTo  record.Offset // the range's records were compacted against all records below this offset
	Intact     bool          // the log has no known corruption, so a follower can copy it even if it lacks offsets
}

// batches iterates over the batches of an extent that was read without HeadersOnly. It stops at an invalid one.
func (e *Extent) batches() iter.Seq[record.Batch] {
	return func(yield func(record.Batch) bool) {
		for rest := e.Batches; len(rest) > 0; {
			b, tail, err := record.Next(rest)
			if err != nil || !yield(b) {
				return
			}
			rest = tail
		}
	}
}

// epochAt returns the leader epoch of an offset in the range, or -1 if it is unknown.
func (e *Extent) epochAt(o record.Offset) record.LeaderEpoch {
	cache := epochs.Cache{Entries: e.Epochs}
	return cache.At(o)
}

// A History holds the leader epochs of a log, which tell its records from those that a diverged copy has at the same
// offsets. The zero value knows no epochs.
type History struct {
	epochs epochs.Cache
	end    record.Offset // the epochs of later offsets are unknown
}

func (c *logCopy) history() History {
	if c.online {
		return History{c.epochs, math.MaxInt64}
	}
	return History{c.epochs, c.durableEnd} // the checkpoint may be older than later batches
}

// SharedOffsets returns the offsets of e, which was read with HeadersOnly, without those that it has in another leader
// epoch. Offsets whose epoch is unknown are included, because e may be the only copy of their records.
func (h *History) SharedOffsets(e *Extent) (shared []OffsetRange) {
	from := e.From
	diverged := h.contradicts(from, e.epochAt(from))
	// A gap that compaction has left counts with the batch after it, or else with the last one.
	for rest := e.Batches; len(rest) >= record.HeaderSize; rest = rest[record.HeaderSize:] {
		b := record.Batch(rest[:record.HeaderSize])
		to := min(b.NextOffset(), e.To)
		diverged = h.contradicts(to-1, b.LeaderEpoch())
		if !diverged && from < to {
			shared = AppendRange(shared, OffsetRange{from, to})
		}
		from = max(from, to)
	}
	if !diverged && from < e.To {
		shared = AppendRange(shared, OffsetRange{from, e.To})
	}
	return shared
}

// contradicts reports whether offset o is known to have been written in another epoch than the given one.
func (h *History) contradicts(o record.Offset, epoch record.LeaderEpoch) bool {
	known := h.epochs.At(o)
	return o < h.end && known != record.NoLeaderEpoch && epoch != record.NoLeaderEpoch && known != epoch
}

// A Source returns an extent for each copy on one broker; see Dirs.ReadExtents. It returns nil if the broker cannot
// be reached.
type Source func(context.Context, ExtentQuery) []Extent

const (
	// maxExtentBytes bounds the size of Extent.Batches, except for its last batch.
	maxExtentBytes = 1 << 20
	// maxExtentScan bounds the bytes that are verified for one extent of headers.
	maxExtentScan = 16 << 20
	// maxCopyAttempts is how often a log is listed again because it changed while it was read.
	maxCopyAttempts = 5
)

// ReadExtents returns the first extent of each copy of a partition on this broker: the replica, even if its log is
// offline, followed by the quarantined directories with the same topic ID. Every batch is verified, and corruption in
// the replica is recorded as for a read. Placeholders for salvaged losses count as missing.
//
// It returns KAFKA_STORAGE_ERROR if a copy could not be read and no other has any of the offsets, or if ctx ends.
func (d *Dirs) ReadExtents(ctx context.Context, q ExtentQuery) (extents []Extent, err error) {
	add := func(e Extent, readErr error) {
		if readErr == nil && (e.From < e.To || e.Online) {
			extents = append(extents, e)
		}
		err = errors.Join(err, readErr)
	}
	if l := d.Get(q.TP); l != nil {
		add(readLogExtent(ctx, l, q))
	}
	for _, dir := range d.dirs {
		if q.ReplicaOnly || dir.Err() != nil {
			continue
		}
		for _, path := range dir.findQuarantined(q.TP) {
			add(readQuarantinedExtent(ctx, d.env, path, q))
		}
	}
	if err != nil && !slices.ContainsFunc(extents, func(e Extent) bool { return e.From < e.To }) {
		return nil, storageError(err)
	}
	return extents, nil
}

func readLogExtent(ctx context.Context, l *Log, q ExtentQuery) (Extent, error) {
	if err := l.logDir().Err(); err != nil {
		return Extent{}, err
	}
	for range maxCopyAttempts {
		c, err := listLog(ctx, l)
		var e Extent
		if err == nil {
			e, err = c.readExtent(q)
		}
		if c.generation == l.generation.Load() {
			return e, err
		}
	}
	return Extent{}, errSegmentsChanged
}

func readQuarantinedExtent(ctx context.Context, env *env, path string, q ExtentQuery) (Extent, error) {
	c, err := listQuarantinedDir(ctx, env, path)
	if errors.Is(err, fs.ErrNotExist) {
		return Extent{}, nil // it has been removed
	}
	if err != nil {
		return Extent{}, err
	}
	e, err := c.readExtent(q)
	e.Quarantined = filepath.Base(path)
	return e, err
}

// readExtent returns the copy's first extent, which is empty if there is none.
func (c *logCopy) readExtent(q ExtentQuery) (Extent, error) {
	if c.topicID != q.TopicID {
		return Extent{}, nil
	}
	c.buffered = true // these are ordinary reads, which are verified after they are copied
	r := extentReader{query: q}
	r.restartAt(max(q.From, c.files[0].base))
	for _, f := range c.files {
		if r.complete || f.base >= q.To {
			break
		}
		if f.limit <= r.extent.To {
			continue
		}
		if err := r.readFile(c, f); err != nil {
			return Extent{}, err
		}
	}
	e := r.extent
	e.To = min(e.To, q.To)
	e.From = min(e.From, e.To)
	if c.online {
		known := c.epochs
		known.TruncateEnd(e.To)
		e.Online = true
		e.LogStart = c.start
		e.Epochs = known.Entries
		e.Compaction = c.compaction
		e.CleanedTo = c.cleanedTo
		e.Intact = c.log.Corruption() == nil
	}
	return e, nil
}

// extentReader builds an extent from the spans of a copy.
type extentReader struct {
	query    ExtentQuery
	extent   Extent
	scanned  int64 // size of the extent's batches
	complete bool
}

func (r *extentReader) restartAt(o record.Offset) { r.extent.OffsetRange = OffsetRange{o, o} }

func (r *extentReader) readFile(c *logCopy, f *segmentFile) error {
	cur, err := c.openCurrent(f)
	if err != nil {
		return err
	}
	defer cur.close()
	cur.seek(r.extent.To)
	err = cur.forEach(func(s span) error {
		if s.isHole() {
			c.recordHole(f, s)
		}
		if err := r.addSpan(cur, s); err != nil || !r.complete {
			return err
		}
		return io.EOF
	})
	if err == nil && !r.complete && f != c.lastFile() {
		r.extent.To = max(r.extent.To, f.limit) // a gap that compaction has left
	}
	return err
}

func (r *extentReader) addSpan(cur *cursor, s span) (err error) {
	e := &r.extent
	missing := s.isHole() || s.header.IsPlaceholder()
	switch {
	case s.to <= e.To:
	case s.from >= r.query.To:
		e.To = max(e.To, r.query.To)
		r.complete = true
	case missing && e.From < e.To:
		r.complete = true
	case missing:
		r.restartAt(s.to)
	default:
		if r.query.HeadersOnly {
			e.Batches = append(e.Batches, s.header...)
		} else {
			e.Batches, err = cur.appendBytes(e.Batches, s)
		}
		e.To = s.to
		r.scanned += s.size
		r.complete = e.To >= r.query.To || len(e.Batches) >= maxExtentBytes || r.scanned >= maxExtentScan
	}
	return err
}

// isOriginal reports whether compaction has left a batch unchanged.
func isOriginal(b record.Batch) bool {
	_, hasHorizon := b.DeleteHorizon()
	return b.Count() == b.LastOffsetDelta()+1 && !hasHorizon
}

// storageError converts a file system error to KAFKA_STORAGE_ERROR without taking the log directory offline. It is for
// operations that leave the log unchanged.
func storageError(err error) error {
	if err == nil {
		return nil
	}
	return protocol.Reject(protocol.ErrKafkaStorageError, err.Error())
}
