package commitlog

import (
	"errors"
	"io"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// maxSkippedBatches bounds the batches without records that NextBatchTimestamp reads.
const maxSkippedBatches = 64

// NextBatchTimestamp returns the largest timestamp of the first batch that has a record at or after from and ends below
// until. It is in Unix milliseconds, and negative if the producer set none. ok is false if there is no such batch.
//
// It reads only batch headers. It skips deleted offsets, transaction markers and batches that compaction has emptied.
// After maxSkippedBatches of those, it accepts any batch. It returns CORRUPT_MESSAGE for an invalid header, and a
// storage error if a file cannot be read.
func (l *Log) NextBatchTimestamp(from, until record.Offset) (timestamp int64, ok bool, err error) {
	for {
		generation := l.generation.Load()
		search := batchSearch{from: from, until: until}
		err := search.run(l)
		if err == nil || l.generation.Load() == generation {
			return search.timestamp, search.found, l.readError(err)
		}
	}
}

// batchSearch is one attempt of NextBatchTimestamp.
type batchSearch struct {
	from, until record.Offset
	skipped     int
	found       bool
	timestamp   int64
}

func (s *batchSearch) run(l *Log) error {
	s.from = max(s.from, l.Start())
	for s.from < s.until && !s.found {
		l.mu.Lock()
		if err := l.err; err != nil {
			l.mu.Unlock()
			return err
		}
		v := l.viewLocked(max(l.segments.floor(s.from), 0), s.from)
		l.mu.Unlock()
		if err := s.searchSegment(&v); err != nil || v.last {
			return err
		}
		s.from = v.next
	}
	return nil
}

func (s *batchSearch) searchSegment(v *view) error {
	if v.size == 0 {
		return nil
	}
	h, err := v.log.env.fds.reader(v.log.env.failFastFS, v.seg, v.logPath)
	if err != nil {
		return err
	}
	defer h.Unpin()
	sc := newScan(h.file, v.size)
	defer sc.close()
	var b record.Batch
	var size, pos int64
	err = v.withIndex(func() (err error) {
		b, size, pos, err = v.find(&sc, s.from)
		return err
	})
	for err == nil && b != nil && b.LastOffset() < s.until {
		if hasRecords := !b.IsControl() && b.Count() > 0; hasRecords || s.skipped == maxSkippedBatches {
			s.timestamp = b.MaxTimestamp()
			s.found = true
			return nil
		}
		s.skipped++
		pos += size
		b, size, err = sc.header(pos)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return v.corruptError(pos, err)
}
