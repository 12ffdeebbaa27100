package commitlog

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/travisjeffery/jocko/internal/commitlog/epochs"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// A Loss is a part of a log that cannot be salvaged.
type Loss struct {
	From, To record.Offset // the offsets [From, To); empty if the corrupt bytes held no known record
	Bytes    int64         // of corrupt data; 0 if the data is missing
	// Previous and Next are the maximum timestamps of the valid batches around the loss, in Unix ms, or -1.
	Previous, Next int64
}

// A SalvageReport describes the result of a salvage.
type SalvageReport struct {
	Corruption  error // Log.Corruption before the salvage
	Start, End  record.Offset
	Losses      []Loss // in offset order
	Quarantined string // path of the directory with the original segments, if any were replaced
}

// LostOffsets returns the number of offsets in all losses.
func (r *SalvageReport) LostOffsets() (n int64) {
	for _, l := range r.Losses {
		n += int64(l.To - l.From)
	}
	return n
}

// salvager scans the files of a log, which may be offline, and rewrites its corrupt segments.
type salvager struct {
	ctx     context.Context
	log     *Log
	logPath string
	buffer  vfs.DirectBuffer

	sources   []*salvagedSegment // in offset order; at least one after listFiles
	orphans   []string           // indexes without a .log file
	compacted bool               // gaps between offsets are normal
	epochs    epochs.Cache       // from the checkpoint
	report    SalvageReport

	// The state after the last valid batch.
	timestamp int64
	epoch     record.LeaderEpoch
	producers map[record.ProducerID]record.ProducerEpoch
	openTxns  map[record.ProducerID]record.Offset // the last batch of each transaction without a marker

	gaps    []txnGap                        // see salvage_txn.go
	commits map[record.Offset]record.Marker // the commit markers to recreate
}

// salvagedSegment is a .log file and the parts of it that must be replaced.
type salvagedSegment struct {
	base          record.Offset
	limit         record.Offset // exclusive bound of its offsets
	fileSize      int64
	corruptRanges []corruptRange
}

// A corruptRange is a loss and its place in a segment.
type corruptRange struct {
	loss  int                // index in SalvageReport.Losses
	pos   int64              // of the first corrupt byte
	epoch record.LeaderEpoch // of the last valid batch before it
}

// findLosses finds the losses of the log without modifying it.
func (s *salvager) findLosses() error {
	s.timestamp = record.NoTimestamp
	s.producers = make(map[record.ProducerID]record.ProducerEpoch)
	s.openTxns = make(map[record.ProducerID]record.Offset)
	if err := s.listFiles(); err != nil {
		return err
	}
	start := s.report.Start
	first := s.sources[0].base
	s.report.Start = max(start, first)
	if len(s.orphans) > 0 { // the first segments may be missing
		if base, _, _ := parseOffsetFile(s.orphans[0]); max(base, start) < first {
			s.report.Start = max(base, start)
			s.report.Losses = []Loss{{From: s.report.Start, To: first, Previous: -1, Next: -1}}
		}
	}
	for _, seg := range s.sources {
		if seg.limit <= s.log.Start() {
			continue // retention removes it
		}
		if err := s.scanSegment(seg); err != nil {
			return err
		}
	}
	return nil
}

// listFiles finds the segments and orphaned indexes. An online log may be appended to during a dry run, so its
// segments are limited to their current sizes.
func (s *salvager) listFiles() error {
	l := s.log
	l.mu.Lock()
	online := l.err == nil
	s.logPath = l.path
	s.compacted = l.cfg.Compact
	s.report.Start = l.Start()
	// An offline log may not know its end. Every offset below these was in use, and must not be assigned again.
	s.report.End = max(l.End(), l.RecoveryPoint(), l.HighWatermark(), l.Start())
	if online {
		for _, seg := range l.segments {
			s.sources = append(s.sources, &salvagedSegment{base: seg.base, fileSize: seg.size})
		}
	}
	l.mu.Unlock()
	entries, err := l.env.fs.ReadDir(s.logPath)
	if err != nil {
		return err
	}
	files := make(map[string]bool, len(entries))
	for _, e := range entries {
		files[e.Name] = true
	}
	s.compacted = s.compacted || files[compactionFile] // cleanup.policy may have changed since
	for _, e := range entries {
		base, suffix, ok := parseOffsetFile(e.Name)
		switch {
		case ok && suffix == logSuffix && !online:
			s.sources = append(s.sources, &salvagedSegment{base: base, fileSize: math.MaxInt64})
		case ok && slices.Contains(segmentSuffixes, suffix) && !files[offsetFile(base, logSuffix)]:
			s.orphans = append(s.orphans, e.Name)
		}
	}
	if len(s.sources) == 0 {
		s.sources = []*salvagedSegment{{base: s.report.Start}}
	}
	limit := s.sources[len(s.sources)-1].base + math.MaxInt32 // an index stores offsets in 31 bits
	if online {
		limit = s.report.End
	}
	for _, seg := range slices.Backward(s.sources) {
		seg.limit, limit = limit, seg.base
	}
	return nil
}

// openSegment opens a segment's file and limits its size to that of the file. It returns nil if the file is missing.
func (s *salvager) openSegment(seg *salvagedSegment) (vfs.File, error) {
	f, err := s.log.env.fs.Open(filepath.Join(s.logPath, offsetFile(seg.base, logSuffix)))
	if errors.Is(err, fs.ErrNotExist) {
		seg.fileSize = 0
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	seg.fileSize = min(seg.fileSize, size)
	return &zeroFillFile{s.buffer.Wrap(f), s.ctx}, nil
}

// scanSegment finds the corrupt ranges of a segment.
func (s *salvager) scanSegment(seg *salvagedSegment) error {
	file, err := s.openSegment(seg)
	if err != nil {
		return err
	}
	if file != nil {
		defer file.Close()
	}
	sc := newCheckedScan(file, seg.fileSize)
	defer sc.close()
	at := segment{base: seg.base, next: seg.base} // size is the position after the last valid batch
	for pos := int64(0); pos < seg.fileSize; {
		b, size, err := readValidBatch(&sc, pos, at.next, seg.limit)
		if errors.Is(err, errTorn) {
			if pos, err = skipCorruption(&sc, &at, pos, seg.limit); err != nil {
				return err
			}
			continue
		}
		if err != nil {
			return err
		}
		if pos > at.size {
			s.addCorruptRange(seg, &at, pos, b.BaseOffset())
		}
		if err := s.observeTxn(&sc, b, pos, size); err != nil {
			return err
		}
		s.observeBatch(b)
		pos += size
		at = segment{base: seg.base, next: b.NextOffset(), size: pos}
	}
	end := seg.limit
	last := seg == s.sources[len(s.sources)-1]
	if last {
		s.report.End = max(s.report.End, at.next)
		end = s.report.End
	}
	if seg.limit <= s.log.Start() { // retention removed the file during a dry run
		return nil
	}
	// Compaction leaves gaps at the end of sealed segments, so there only an index shows that records are missing.
	hasCorruptTail := at.size < seg.fileSize
	if hasCorruptTail || at.next < end && (last || !s.compacted || s.isIndexed(seg.base, at.next, end)) {
		s.addCorruptRange(seg, &at, seg.fileSize, min(end, seg.base+math.MaxInt32))
	}
	return nil
}

// observeBatch records the header of a valid batch.
func (s *salvager) observeBatch(b record.Batch) {
	for i := len(s.report.Losses) - 1; i >= 0 && s.report.Losses[i].Next < 0; i-- {
		s.report.Losses[i].Next = b.MaxTimestamp()
	}
	s.timestamp = b.MaxTimestamp()
	s.epoch = b.LeaderEpoch()
	if b.IsTransactional() {
		s.producers[b.ProducerID()] = b.ProducerEpoch()
	}
}

// addCorruptRange records the loss between the last valid batch and the given position and offset.
func (s *salvager) addCorruptRange(seg *salvagedSegment, at *segment, pos int64, to record.Offset) {
	seg.corruptRanges = append(seg.corruptRanges, corruptRange{loss: len(s.report.Losses), pos: at.size, epoch: s.epoch})
	s.report.Losses = append(s.report.Losses, Loss{
		From: at.next, To: to, Bytes: pos - at.size, Previous: s.timestamp, Next: record.NoTimestamp,
	})
}

// isIndexed reports whether an index file shows that records existed in [from, to), which follows the valid batches
// of the segment with the given base offset.
func (s *salvager) isIndexed(base, from, to record.Offset) bool {
	b, _ := readIndexFile(s.log.env.fs, filepath.Join(s.logPath, offsetFile(base, indexSuffix)))
	entries, _ := decodeOffsetEntries(b, math.MaxInt32)
	if len(entries) > 0 && base+record.Offset(entries[len(entries)-1].rel()) >= from {
		return true
	}
	return slices.ContainsFunc(s.orphans, func(name string) bool {
		orphan, _, _ := parseOffsetFile(name)
		return base <= orphan && orphan < to
	})
}

// readValidBatch returns a copy of the header, and the size, of the batch at pos. It returns errTorn unless the
// checksum matches and the offsets are within [next, limit).
func readValidBatch(sc *scan, pos int64, next, limit record.Offset) (record.Batch, int64, error) {
	h, size, err := sc.header(pos)
	if errors.Is(err, io.EOF) || err == nil && (h.BaseOffset() < next || h.BaseOffset() >= limit || h.LastOffset() >= limit) {
		err = errTorn
	}
	if err != nil {
		return nil, 0, err
	}
	b := slices.Clone(h) // h is in the scan's buffer, which the check overwrites
	ok, err := sc.check(pos, size, b.CRC())
	if err != nil {
		return nil, 0, err
	}
	if !ok {
		return nil, 0, errTorn
	}
	// The checksum does not cover the base offset. If the next batch fits only without this one, it is corrupt.
	if after, _, err := sc.header(pos + size); err == nil && b.BaseOffset() > next &&
		next < after.BaseOffset() && after.BaseOffset() < b.NextOffset() {
		return nil, 0, errTorn
	}
	return b, size, nil
}

// skipCorruption returns the position of the next candidate batch after the corrupt one at pos, or the file size. It
// prefers the position that the corrupt batch's length gives, because a record's value may itself contain a batch.
func skipCorruption(sc *scan, at *segment, pos int64, limit record.Offset) (int64, error) {
	if _, size, err := sc.header(pos); err == nil {
		if _, _, err := readValidBatch(sc, pos+size, at.next, limit); err == nil || pos+size == sc.limit {
			return pos + size, nil
		}
	}
	pos, err := at.findBatch(sc.file, pos+1, sc.limit)
	if pos < 0 {
		pos = sc.limit
	}
	return pos, err
}

// zeroFillFile reads unreadable blocks as zeros, so that only their batches are lost. Its reads fail once ctx ends.
type zeroFillFile struct {
	vfs.File
	ctx context.Context
}

func (f *zeroFillFile) ReadAt(p []byte, off int64) (int, error) {
	const blockSize = 4096
	if err := f.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := f.File.ReadAt(p, off)
	if !errors.Is(err, syscall.EIO) {
		return n, err
	}
	for n = 0; n < len(p); {
		block := p[n:min(n+blockSize-int((off+int64(n))%blockSize), len(p))]
		if got, err := f.File.ReadAt(block, off+int64(n)); errors.Is(err, syscall.EIO) {
			clear(block)
		} else if err != nil {
			return n + got, err
		}
		n += len(block)
	}
	return n, nil
}
