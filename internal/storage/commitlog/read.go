package commitlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog/epochs"
)

// Fetched is the result of a read.
type Fetched struct {
	Records protocol.Records // the dst argument with the range appended
	Bytes   int              // size of the range
	// Next is the offset for the next read, or the requested offset if nothing was found.
	Next record.Offset
}

// Read appends to dst a file range of complete batches from one segment. The range starts with the batch that
// contains from, ends below until, and has at most maxBytes. If minOne is set, the first batch may exceed maxBytes.
// The caller must unpin the range. Read verifies its batches, unless an earlier check is still valid.
//
// It returns OFFSET_OUT_OF_RANGE if from is outside the log, CORRUPT_MESSAGE if the first batch is corrupt, and a
// storage error if the segment cannot be read. A range ends before a later corrupt batch. An error pins nothing.
//
// While every cached descriptor is pinned, a read without minOne pins no further file: it returns a copy of at most
// maxCopiedRange bytes, or nothing if the first batch is larger than that.
func (l *Log) Read(dst protocol.Records, from record.Offset, maxBytes int, until record.Offset,
	minOne bool,
) (Fetched, error) {
	r := readOp{log: l, from: from, until: until, maxBytes: maxBytes, minOne: minOne}
	if minOne || !l.env.fds.overLimit() {
		return r.retry(dst)
	}
	b, next, err := l.ReadBytes(nil, from, min(maxBytes, maxCopiedRange), until, false)
	if len(b) > 0 {
		dst = append(dst, protocol.Range{Bytes: b})
	}
	return Fetched{Records: dst, Bytes: len(b), Next: next}, err
}

// maxCopiedRange bounds the memory that replaces one pinned descriptor, in bytes.
const maxCopiedRange = 32 << 10

// retry runs the read, repeating it if it fails during a concurrent change of the log.
func (r *readOp) retry(dst protocol.Records) (Fetched, error) {
	l := r.log
	from := r.from
	for {
		generation := l.generation.Load()
		f, err := r.run(dst)
		if err != nil && l.generation.Load() != generation {
			continue // the segment was truncated, removed or replaced concurrently
		}
		if errors.Is(err, protocol.ErrCorruptMessage) {
			l.hasBlockedReader.Store(true)
		}
		if err != nil {
			return Fetched{Records: dst, Next: from}, l.readError(err)
		}
		return f, nil
	}
}

// readError converts a read error for clients. A missing file returns the log's own error, if any, and starts a repair
// instead of taking the directory offline. Other errors go through ioError.
func (l *Log) readError(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		if e := l.Err(); e != nil {
			return e
		}
		l.recordMissingSegment(err)
		return fmt.Errorf("%w: %w", protocol.ErrKafkaStorageError, err)
	}
	return l.logDir().ioError("read segment", err)
}

// view is a snapshot of a segment's state, taken under Log.mu so that it can be read without the lock.
type view struct {
	log        *Log
	seg        *segment
	logPath    string
	size       int64         // bytes of complete batches
	next       record.Offset // exclusive upper bound of the segment's offsets
	entries    []offsetEntry // nil until loaded
	last       bool          // no segment follows
	sealed     bool
	generation int64 // see Log.Generation
	epochs     []epochs.Entry
	suspicion  error // set by verifyBatches for a batch that needs a repair, but may be served
}

// newViewLocked returns a view without an index. s may have been removed from the log.
func newViewLocked(l *Log, s *segment) view {
	return view{
		log: l, seg: s, logPath: l.path, size: s.size, next: s.next, sealed: s.sealed,
		generation: l.generation.Load(), epochs: l.epochs.Entries,
	}
}

// viewLocked returns a view of segment i for a read at offset from.
func (l *Log) viewLocked(i int, from record.Offset) view {
	s := l.segments[i]
	v := newViewLocked(l, s)
	if v.last = i == len(l.segments)-1; !v.last {
		v.next = l.segments[i+1].base
	}
	if s.loaded && s.index.coversInMemory(s.clampRelative(from)) {
		v.entries = s.index.entries
		if v.entries == nil {
			v.entries = []offsetEntry{}
		}
	}
	return v
}

// readOp is one read of a log. It holds Log.mu to inspect a segment but not to read its file.
type readOp struct {
	log         *Log
	from, until record.Offset
	maxBytes    int
	minOne      bool
}

func (r *readOp) run(dst protocol.Records) (Fetched, error) {
	l := r.log
	l.mu.Lock()
	if err := r.checkLocked(); err != nil {
		l.mu.Unlock()
		return Fetched{}, err
	}
	f := Fetched{Records: dst, Next: r.from}
	from := r.from
	until := min(r.until, l.End())
	// After a truncation, the lowest offsets may precede the first segment.
	i := max(l.segments.floor(from), 0)
	for from < until && i < len(l.segments) {
		v := l.viewLocked(i, from)
		incomplete := v.seg.incomplete
		l.mu.Unlock()
		found, err := r.readSegment(&f, &v, from, until)
		if found || err != nil || v.last {
			return f, err
		}
		if incomplete { // the reader would skip records that a repair can restore
			return f, fmt.Errorf("%w: %s: %w", protocol.ErrCorruptMessage, offsetFile(v.seg.base, logSuffix), errMissingBatches)
		}
		from = v.next // skip a gap left by compaction
		f.Next = v.next
		l.mu.Lock()
		i = max(l.segments.floor(from), 0)
	}
	l.mu.Unlock()
	return f, nil
}

// checkLocked validates the log's state and the requested offset. Reads are still attempted if the log directory is
// offline.
func (r *readOp) checkLocked() error {
	l := r.log
	if l.err != nil {
		return l.err
	}
	if r.from < l.Start() || r.from > l.End() {
		return fmt.Errorf("%w: offset %d is outside %d to %d", protocol.ErrOffsetOutOfRange, r.from,
			l.Start(), l.End())
	}
	return nil
}

// readSegment performs the file I/O of a read. found is false if the segment has no batch at or after from.
func (r *readOp) readSegment(f *Fetched, v *view, from, until record.Offset) (found bool, err error) {
	if v.size == 0 && v.last {
		return false, nil
	}
	if v.size == 0 {
		return false, v.checkEmpty()
	}
	h, err := v.log.env.fds.reader(v.log.env.failFastFS, v.seg, v.logPath)
	if err != nil {
		return false, err
	}
	var at fileRange
	err = v.withIndex(func() error {
		at, err = v.locate(h, from, until, r.maxBytes, r.minOne)
		return err
	})
	if err != nil {
		v.recordCorruption(err)
	} else if at.to > at.from {
		err = v.checkRange(h, &at) // shrinks at to end before any corruption
		if at.to > at.from {
			err = nil // return the valid prefix; the next read fails at the corruption
		}
	}
	if err != nil || at.to <= at.from {
		h.Unpin()
		return at.found, err
	}
	f.Records = append(f.Records, protocol.Range{
		File: h.file, Pos: at.from, Len: at.to - at.from,
		Pin: h,
	})
	f.Bytes, f.Next = int(at.to-at.from), at.next
	return true, nil
}

// fileRange is a range of complete batches in a .log file.
type fileRange struct {
	found    bool // there is a batch at or after the offset, whether it fits or not
	from, to int64
	next     record.Offset
}

// locate finds the file range that a read returns.
func (v *view) locate(h *handle, from, until record.Offset, maxBytes int,
	minOne bool,
) (fileRange, error) {
	begin, end := v.readBounds(from, maxBytes)
	v.expireChecks(h.file, begin, end)
	sc := newScan(h.file, v.size)
	defer sc.close()
	first, size, pos, err := v.find(&sc, from)
	if err != nil || first == nil {
		return fileRange{}, err
	}
	// Otherwise a corrupt offset would make the batch appear uncommitted forever.
	if first.LastOffset() >= v.next {
		return fileRange{}, v.corruptError(pos, errTorn)
	}
	r := fileRange{found: true, from: pos, to: pos, next: from}
	if first.LastOffset() >= until || size > int64(maxBytes) && !minOne {
		return r, nil
	}
	r.to, r.next = pos+size, first.NextOffset()
	if size >= int64(maxBytes) {
		return r, nil
	}
	return r, v.extend(&sc, &r, until, pos+int64(maxBytes))
}

// find returns the header, size and position of the first batch that ends at or after from. The header is nil if
// there is none.
func (v *view) find(sc *scan, from record.Offset) (record.Batch, int64, int64, error) {
	var pos int64
	if e, ok := floorOffset(v.entries, v.seg.clampRelative(from)); ok {
		if _, err := v.entryBatch(sc, e); err != nil {
			return nil, 0, 0, err
		}
		pos = int64(e.pos())
	}
	begin, next := pos, v.seg.base
	for {
		b, size, err := sc.header(pos)
		if errors.Is(err, io.EOF) {
			return nil, 0, 0, nil
		}
		if err == nil && b.BaseOffset() < next {
			err = errTorn // the checksum does not cover offsets, so only their order can be checked
		}
		if errors.Is(err, errTorn) { // an earlier corrupt batch may have led to this position
			if err := v.verifyBatches(sc.file, &fileRange{from: begin, to: pos}); err != nil {
				return nil, 0, 0, err
			}
		}
		if err != nil {
			return nil, 0, 0, v.corruptError(pos, err)
		}
		if b.LastOffset() >= from {
			return b, size, pos, nil
		}
		pos, next = pos+size, b.NextOffset()
	}
}

// extend extends r to the last complete batch that is below until and ends at or before position end. It uses the
// index to skip ahead, and stops at an invalid batch.
func (v *view) extend(sc *scan, r *fileRange, until record.Offset, end int64) error {
	if end >= v.size && until >= v.next {
		r.to, r.next = v.size, v.next
		return nil
	}
	e, ok := floorPosition(v.entries, min(end, v.size))
	if ok && e.rel() >= v.seg.clampRelative(until) && until < v.next {
		e, ok = floorOffset(v.entries, v.seg.clampRelative(until-1))
	}
	if ok && int64(e.pos()) > r.to {
		b, err := v.entryBatch(sc, e)
		if err != nil {
			return err
		}
		r.to, r.next = int64(e.pos()), b.BaseOffset()
	}
	for {
		b, size, err := sc.header(r.to)
		if errors.Is(err, io.EOF) || errors.Is(err, errTorn) {
			return nil
		}
		if err != nil {
			return err
		}
		if b.LastOffset() >= until || r.to+size > end {
			return nil
		}
		r.to, r.next = r.to+size, b.NextOffset()
	}
}

// errIndex means that an index entry does not match its batch.
var errIndex = errors.New("corrupt index")

// entryBatch returns the header of the batch that an index entry points to.
func (v *view) entryBatch(sc *scan, e offsetEntry) (record.Batch, error) {
	b, _, err := sc.header(int64(e.pos()))
	if errors.Is(err, errTorn) || errors.Is(err, io.EOF) || err == nil &&
		b.LastOffset() != v.seg.base+record.Offset(e.rel()) {
		return nil, errIndex
	}
	return b, err
}

// corruptError converts errTorn to CORRUPT_MESSAGE with the file position. It returns other errors unchanged.
func (v *view) corruptError(pos int64, err error) error {
	if !errors.Is(err, errTorn) {
		return err
	}
	return fmt.Errorf("%w: %s: no valid batch at position %d", protocol.ErrCorruptMessage,
		offsetFile(v.seg.base, logSuffix), pos)
}

// checkRange verifies the checksums in r, unless that was done recently. On error it shrinks
// r to end before the corruption.
func (v *view) checkRange(h *handle, r *fileRange) error {
	l := v.log
	l.mu.Lock()
	covered := v.seg.checked.covers(r.from, r.to)
	l.mu.Unlock()
	if covered {
		return nil
	}
	err := v.verifyBatches(h.file, r)
	v.recordCorruption(v.suspicion)
	if err != nil && !v.recordCorruption(err) {
		r.to = r.from // the file may have changed during the read
	}
	if r.to == r.from {
		return err
	}
	l.env.counters.VerifiedBytes.Add(r.to - r.from)
	l.mu.Lock()
	v.seg.checked.add(r.from, min(r.to, v.seg.size))
	l.mu.Unlock()
	return err
}

// verifyBatches verifies the checksums of the batches in r. Checksums do not cover offsets and leader epochs, so it
// also checks the order of offsets, including the batch after r, and compares the epochs with the log's. On error it
// shrinks r to end before the corruption.
func (v *view) verifyBatches(file vfs.File, r *fileRange) error {
	sc := newCheckedScan(file, v.size)
	defer sc.close()
	sc.chunk = int(min(r.to-r.from+record.HeaderSize, checkBufferSize)) // the copy costs more than the checksum
	end := r.to
	last := fileRange{to: r.from, next: v.seg.base} // excludes the most recent batch
	valid := last
	known := epochs.Cache{Entries: v.epochs}
	for valid.to < v.size {
		b, size, err := sc.header(valid.to)
		if err == nil && b.BaseOffset() < valid.next {
			err = errTorn
			if b.BaseOffset() >= last.next {
				valid = last // this batch fits without the previous one, so that one has the bad offset
			}
		}
		if err != nil {
			r.to, r.next = valid.to, valid.next
			return v.corruptError(valid.to, err)
		}
		if valid.to >= end {
			return nil
		}
		first, next := b.BaseOffset(), b.NextOffset()
		v.seg.noteTransactional(b)
		contradicts := contradictsEpochs(&known, b)
		ok, err := sc.check(valid.to, size, b.CRC())
		if err == nil && ok && contradicts {
			err = v.checkEpoch(&sc, valid.to)
		}
		if err == nil && !ok {
			err = fmt.Errorf("%w: %s: checksum mismatch in batch with offsets %d to %d at position %d",
				protocol.ErrCorruptMessage, offsetFile(v.seg.base, logSuffix), first, next-1, valid.to)
		}
		if err != nil {
			r.to, r.next = valid.to, valid.next
			return err
		}
		last, valid = valid, fileRange{to: valid.to + size, next: next}
	}
	if valid.next > v.next {
		r.to, r.next = last.to, last.next
		return v.corruptError(last.to, errTorn)
	}
	return nil
}

// checkEpoch examines the batch at pos, whose leader epoch contradicts the log's. It returns CORRUPT_MESSAGE if the
// epoch is out of order. If the checkpoint may be wrong instead, the batch is served and only v.suspicion is set.
func (v *view) checkEpoch(sc *scan, pos int64) error {
	var at int64
	if e, ok := floorPosition(v.entries, pos-1); ok {
		at = int64(e.pos())
	}
	var previous record.Batch
	for at < pos {
		b, size, err := sc.header(at)
		if err != nil {
			break
		}
		previous = append(previous[:0], b...)
		at += size
	}
	b, size, err := sc.header(pos)
	if err != nil {
		return v.corruptError(pos, err)
	}
	b = slices.Clone(b)
	next, _, _ := sc.header(pos + size)
	if sharesContradiction(&epochs.Cache{Entries: v.epochs}, b, previous, next) {
		return nil
	}
	err = v.corruptError(pos, errTorn)
	if previous != nil && b.LeaderEpoch() < previous.LeaderEpoch() || next != nil && b.LeaderEpoch() > next.LeaderEpoch() {
		return err
	}
	v.suspicion = err
	return nil
}

// ReadBytes is like Read, but appends the bytes to dst and returns the next offset. It fails like Read, and then
// appends nothing.
func (l *Log) ReadBytes(dst []byte, from record.Offset, maxBytes int, until record.Offset,
	minOne bool,
) ([]byte, record.Offset, error) {
	read := readOp{log: l, from: from, until: until, maxBytes: maxBytes, minOne: minOne}
	for at := len(dst); ; dst = dst[:at] {
		generation := l.generation.Load()
		var ranges [1]protocol.Range
		f, err := read.retry(ranges[:0])
		if err != nil || len(f.Records) == 0 {
			return dst, f.Next, err
		}
		r := f.Records[0]
		dst = slices.Grow(dst, int(r.Len))[:at+int(r.Len)]
		_, err = r.File.ReadAt(dst[at:], r.Pos)
		r.Pin.Unpin()
		switch {
		case err == nil:
			return dst, f.Next, nil
		case l.generation.Load() == generation: // otherwise the segment changed concurrently; retry
			return dst[:at], from, l.logDir().ioError("read segment", err)
		}
	}
}
