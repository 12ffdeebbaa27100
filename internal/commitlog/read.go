package commitlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// Fetched is what a read found.
type Fetched struct {
	Records protocol.Records // what was passed in, and the range that was found
	Bytes   int              // of what was found
	// where the next read begins; the offset that was asked for when nothing was found
	Next record.Offset
}

// Read finds the whole batches from the one that holds from on, below until, of at most maxBytes,
// in one segment, and appends the part of the file that holds them to dst. With minOne the first
// batch may be larger than maxBytes. The caller unpins the range when it was sent or isn't wanted.
// Offsets below the log's start and above its end are OFFSET_OUT_OF_RANGE. A range that wasn't read
// since the log was opened is compared with its checksums first.
//
// While every cached descriptor is pinned, a read without minOne pins no further file: it returns a copy
// of at most maxCopiedRange bytes, or nothing if the first batch is larger than that.
func (l *Log) Read(dst protocol.Records, from record.Offset, maxBytes int, until record.Offset,
	minOne bool,
) (Fetched, error) {
	r := reading{log: l, from: from, until: until, maxBytes: maxBytes, minOne: minOne}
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
func (r *reading) retry(dst protocol.Records) (Fetched, error) {
	l, from := r.log, r.from
	for {
		changes := l.changes.Load()
		f, err := r.run(dst)
		if err != nil && l.changes.Load() != changes {
			continue // the segment was cut, removed or replaced meanwhile: look again
		}
		if err != nil {
			return Fetched{Records: dst, Next: from}, l.readError(err)
		}
		return f, nil
	}
}

// readError leaves a removed file to the state of the log, and everything else that failed to the
// log directory.
func (l *Log) readError(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		if e := l.Err(); e != nil {
			return e
		}
		return fmt.Errorf("%w: %w", protocol.ErrKafkaStorageError, err)
	}
	return l.logDir().ioError("read a segment", err)
}

// view is what a read takes along from under the lock.
type view struct {
	log     *Log
	seg     *segment
	folder  string
	size    int64         // bytes of whole batches
	next    record.Offset // offsets below are in the segment, or nowhere
	entries []offsetEntry // nil: to be loaded
	last    bool          // no segment follows
	sealed  bool
	changes int64 // see Log.Generation
}

// newViewLocked returns a view without an index. The segment may have left the log.
func newViewLocked(l *Log, s *segment) view {
	return view{
		log: l, seg: s, folder: l.folder, size: s.size, next: s.next, sealed: s.sealed,
		changes: l.changes.Load(),
	}
}

// viewLocked looks at the i-th segment for a read of an offset.
func (l *Log) viewLocked(i int, from record.Offset) view {
	s := l.segments[i]
	v := newViewLocked(l, s)
	if v.last = i == len(l.segments)-1; !v.last {
		v.next = l.segments[i+1].base
	}
	if s.loaded && s.index.holds(s.clampRelative(from)) {
		v.entries = s.index.entries
		if v.entries == nil {
			v.entries = []offsetEntry{}
		}
	}
	return v
}

// reading is one read of a log. It takes Log.mu to look at a segment and reads the file without it.
type reading struct {
	log         *Log
	from, until record.Offset
	maxBytes    int
	minOne      bool
}

func (r *reading) run(dst protocol.Records) (Fetched, error) {
	l := r.log
	l.mu.Lock()
	if err := r.checkLocked(); err != nil {
		l.mu.Unlock()
		return Fetched{}, err
	}
	f := Fetched{Records: dst, Next: r.from}
	from, until := r.from, min(r.until, l.End())
	// a truncation may have left less than compaction: the first offsets are in no segment
	i := max(l.segments.floor(from), 0)
	for from < until && i < len(l.segments) {
		v := l.viewLocked(i, from)
		l.mu.Unlock()
		found, err := r.segment(&f, &v, from, until)
		if found || err != nil || v.last {
			return f, err
		}
		from, f.Next = v.next, v.next // a gap that compaction left
		l.mu.Lock()
		i = max(l.segments.floor(from), 0)
	}
	l.mu.Unlock()
	return f, nil
}

// checkLocked: an offline log directory is no reason not to read what can be read.
func (r *reading) checkLocked() error {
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

// segment does the part of a read that needs the file. found is false where the segment holds no
// batch at or after from.
func (r *reading) segment(f *Fetched, v *view, from, until record.Offset) (found bool, err error) {
	if v.size == 0 && v.last {
		return false, nil
	}
	if v.size == 0 {
		return false, v.checkEmpty()
	}
	h, err := v.log.env.fds.reader(v.log.env.hurried, v.seg, v.folder)
	if err != nil {
		return false, err
	}
	var at fileRange
	err = v.withIndex(func() error {
		at, err = v.locate(h, from, until, r.maxBytes, r.minOne)
		return err
	})
	if err != nil {
		v.noteDamage(err)
	} else if at.to > at.from {
		if err = v.checkRange(h, &at); at.to > at.from {
			err = nil // the read that goes on at the damage is refused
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

// fileRange is a run of whole batches.
type fileRange struct {
	found    bool // there is a batch at or after the offset, whether it fits or not
	from, to int64
	next     record.Offset
}

// locate finds the file range that a read returns.
func (v *view) locate(h *handle, from, until record.Offset, maxBytes int,
	minOne bool,
) (fileRange, error) {
	sc := newScan(h.file, v.size)
	defer sc.close()
	first, size, pos, err := v.find(&sc, from)
	if err != nil || first == nil {
		return fileRange{}, err
	}
	// it would be taken for one that the reader may not see yet, for ever
	if first.LastOffset() >= v.next {
		return fileRange{}, v.damaged(pos, errTorn)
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

// find returns the header of the first batch that ends at or after the offset, its size and
// position; nil: there is none.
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
			err = errTorn // offsets aren't under the checksum: their order is what can be checked
		}
		if errors.Is(err, errTorn) { // perhaps because of a damaged batch before, which has led here
			if err := v.checkSums(sc.file, &fileRange{from: begin, to: pos}); err != nil {
				return nil, 0, 0, err
			}
		}
		if err != nil {
			return nil, 0, 0, v.damaged(pos, err)
		}
		if b.LastOffset() >= from {
			return b, size, pos, nil
		}
		pos, next = pos+size, b.NextOffset()
	}
}

// extend lets the range end with the last whole batch that is below until and ends at or before
// end. The index tells from where on it is worth looking. What isn't a batch ends the range, too.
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

// errIndex says that an index entry doesn't name the batch it should.
var errIndex = errors.New("the index is damaged")

// entryBatch returns the header of the batch that an index entry speaks of.
func (v *view) entryBatch(sc *scan, e offsetEntry) (record.Batch, error) {
	b, _, err := sc.header(int64(e.pos()))
	if errors.Is(err, errTorn) || errors.Is(err, io.EOF) || err == nil &&
		b.LastOffset() != v.seg.base+record.Offset(e.rel()) {
		return nil, errIndex
	}
	return b, err
}

// damaged names the place where a batch was expected.
func (v *view) damaged(pos int64, err error) error {
	if !errors.Is(err, errTorn) {
		return err
	}
	return fmt.Errorf("%w: %s: no batch at position %d", protocol.ErrCorruptMessage,
		offsetFile(v.seg.base, logSuffix), pos)
}

// checkRange compares a range with its checksums unless that was done since the log was opened. On an error
// the range ends before what is damaged.
func (v *view) checkRange(h *handle, r *fileRange) error {
	l := v.log
	l.mu.Lock()
	covered := v.seg.checked.covers(r.from, r.to)
	l.mu.Unlock()
	if covered {
		return nil
	}
	err := v.checkSums(h.file, r)
	if err != nil && !v.noteDamage(err) {
		r.to = r.from // the file was read while it changed, perhaps
	}
	if r.to == r.from {
		return err
	}
	l.mu.Lock()
	v.seg.checked.add(r.from, min(r.to, v.seg.size))
	l.mu.Unlock()
	return err
}

// checkSums compares the batches of a range with their checksums, and their offsets, which no
// checksum covers, with each other and with those of the batch behind the range. On an error the range
// ends before what is damaged.
func (v *view) checkSums(file vfs.File, r *fileRange) error {
	sc := newCheckedScan(file, v.size)
	defer sc.close()
	end, last := r.to, fileRange{to: r.from, next: v.seg.base} // last: up to the last batch
	whole := last
	for whole.to < v.size {
		b, size, err := sc.header(whole.to)
		if err == nil && b.BaseOffset() < whole.next {
			if err = errTorn; b.BaseOffset() >= last.next {
				whole = last // the wrong offset is that of the last batch, without which this one would fit
			}
		}
		if err != nil {
			r.to, r.next = whole.to, whole.next
			return v.damaged(whole.to, err)
		}
		if whole.to >= end {
			return nil
		}
		first, next := b.BaseOffset(), b.NextOffset()
		ok, err := sc.check(whole.to, size, b.CRC())
		if err == nil && !ok {
			err = fmt.Errorf("%w: %s: the batch of offsets %d to %d at position %d does not match its checksum",
				protocol.ErrCorruptMessage, offsetFile(v.seg.base, logSuffix), first, next-1, whole.to)
		}
		if err != nil {
			r.to, r.next = whole.to, whole.next
			return err
		}
		last, whole = whole, fileRange{to: whole.to + size, next: next}
	}
	if whole.next > v.next {
		r.to, r.next = last.to, last.next
		return v.damaged(last.to, errTorn)
	}
	return nil
}

// noteDamage keeps the first damage that was met, for whoever decides about the replica. It returns false if
// the error is another one.
func (v *view) noteDamage(err error) bool {
	l := v.log
	if !errors.Is(err, protocol.ErrCorruptMessage) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if v.changes != l.changes.Load() {
		return false // it was replaced or cut meanwhile, and the read is made again
	}
	l.env.counters.ReadDamage.Add(1)
	keepDamageLocked(l, "damaged bytes are not served", err)
	return true
}

// keepDamageLocked keeps the first damage of a log, and says so.
func keepDamageLocked(l *Log, text string, err error) {
	if l.damage == nil {
		l.damage = err
		l.env.counters.DamagedLogs.Add(1)
		l.env.opt.Logger.Error(text, "partition", l.tp.String(), "dir", l.dir.path, "error", err)
	}
}

// ReadBytes is Read for who wants the bytes themselves: it appends them to dst.
func (l *Log) ReadBytes(dst []byte, from record.Offset, maxBytes int, until record.Offset,
	minOne bool,
) ([]byte, record.Offset, error) {
	read := reading{log: l, from: from, until: until, maxBytes: maxBytes, minOne: minOne}
	for at := len(dst); ; dst = dst[:at] {
		changes := l.changes.Load()
		var ranges [1]protocol.Range
		f, err := read.retry(ranges[:0])
		if err != nil || len(f.Records) == 0 {
			return dst, f.Next, err
		}
		r := f.Records[0]
		dst = append(dst, make([]byte, r.Len)...)
		_, err = r.File.ReadAt(dst[at:], r.Pos)
		r.Pin.Unpin()
		switch {
		case err == nil:
			return dst, f.Next, nil
		case l.changes.Load() == changes: // else the segment was cut meanwhile
			return dst[:at], from, l.logDir().ioError("read a segment", err)
		}
	}
}
