package commitlog

import (
	"cmp"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// segmentWriter writes a replacement segment for compaction, repair or salvage. Its files have the .cleaned suffix and
// are ignored until they are swapped in.
type segmentWriter struct {
	log      *Log
	logPath  string
	interval int
	seg      *segment
	file     vfs.File
}

// newSegmentWriter starts a segment with the base offset of the first segment it replaces.
func newSegmentWriter(l *Log, base record.Offset) (*segmentWriter, error) {
	l.mu.Lock()
	w := &segmentWriter{
		log: l, logPath: l.path, interval: l.cfg.IndexInterval,
		seg: newSegment(base, l.env.nowMs()),
	}
	l.mu.Unlock()
	var err error
	if w.file, err = l.env.fs.Create(w.name(logSuffix)); err != nil {
		return nil, err
	}
	w.seg.onDisk = true
	w.seg.sealed = true
	return w, nil
}

func (w *segmentWriter) name(suffix string) string {
	return w.seg.file(w.logPath, suffix+cleanedSuffix)
}

// size returns the number of bytes written so far.
func (w *segmentWriter) size() int64 { return w.seg.size }

// append writes complete batches in offset order.
func (w *segmentWriter) append(buf []byte) error {
	if _, err := w.file.WriteAt(buf, w.seg.size); err != nil {
		return err
	}
	w.log.Health().backlog.Add(int64(len(buf)))
	for len(buf) > 0 {
		b, rest, err := record.Next(buf)
		if err != nil || !w.seg.accepts(b) {
			panic(fmt.Sprintf("BUG: batch does not belong in segment %d: %v", w.seg.base,
				err))
		}
		w.seg.addBatch(b, w.interval)
		buf = rest
	}
	from, to := w.seg.writeback.advance(w.seg.size)
	vfs.StartWriteback(w.file, from, to)
	return nil
}

// addAborted records an aborted transaction whose marker was written.
func (w *segmentWriter) addAborted(t AbortedTxn) {
	w.seg.txns.entries = append(w.seg.txns.entries, t)
}

// finish writes the indexes and syncs all files.
func (w *segmentWriter) finish() error {
	s := w.seg
	s.addTime()
	err := w.file.Sync()
	err = cmp.Or(err, w.file.Close())
	w.file = nil
	e := w.log.env
	// As in Kafka, a replacement has the age of the original, so deleting files by age takes the oldest segments.
	_ = e.fs.SetModTime(w.name(logSuffix), time.UnixMilli(s.modified)) // some file systems do not allow it
	if err == nil {
		err = e.writeTail(w.name(indexSuffix), 0, encodeOffsetEntries(nil, s.index.entries),
			true, true)
	}
	if err == nil {
		err = e.writeTail(w.name(timeIndexSuffix), 0, encodeTimeEntries(nil, s.times.entries),
			true, true)
	}
	if err == nil && len(s.txns.entries) > 0 {
		err = e.writeTail(w.name(txnIndexSuffix), 0, encodeTxnEntries(nil, s.txns.entries), true, true)
	}
	s.index.saved = len(s.index.entries)
	s.times.saved = len(s.times.entries)
	s.txns.saved = len(s.txns.entries)
	s.txns.onDisk = s.txns.saved > 0
	s.checked = checkedRanges{from: 0, to: s.size}
	return err
}

// abort removes the files written so far.
func (w *segmentWriter) abort() {
	if w.file != nil {
		_ = w.file.Close() // the file is removed next
	}
	for _, suffix := range segmentSuffixes {
		_ = w.log.env.fs.Remove(w.name(suffix)) // leftovers are removed at the next startup
	}
}

// segmentSuffixes lists the suffixes of a segment's files, .log first.
var segmentSuffixes = []string{logSuffix, indexSuffix, timeIndexSuffix, txnIndexSuffix}

// CleanedTo returns the offset up to which the log was last compacted. ok is false if it never was.
func (l *Log) CleanedTo() (o record.Offset, ok bool) {
	o = record.Offset(l.cleanedTo.Load())
	return o, o >= 0
}
