package commitlog

import (
	"errors"
	"io"
	"math"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// cleanOutput collects the retained batches of a group of segments. For a single segment, nothing is written until a
// batch changes; prefix is the number of unchanged bytes so far.
type cleanOutput struct {
	*cleanJob
	group    []cleanSource
	writers  []*segmentWriter
	aborted  []AbortedTxn
	prefix   int64
	unsynced int64 // bytes written since the last sync
}

// syncStep is the number of bytes written between fsyncs of an output segment. One large fsync at the end would
// delay the fsyncs of appends.
const syncStep = 16 << 20

// cleanGroup rewrites a group of segments and replaces them with the result.
func (j *cleanJob) cleanGroup(group []cleanSource, s *cleanFilter) (err error) {
	o := &cleanOutput{cleanJob: j, group: group}
	j.out = j.out[:0]
	defer func() {
		if err != nil {
			o.abort()
		}
	}()
	if len(group) > 1 {
		if err := o.begin(group[0].seg.base); err != nil {
			return err
		}
	}
	for _, src := range group {
		if err := j.eachBatch(src, func(b record.Batch, pos int64, h *handle) error {
			return o.filterBatch(s, b, pos, h)
		}); err != nil {
			return err
		}
	}
	if len(o.writers) == 0 {
		return nil // nothing changed
	}
	if err := o.finish(); err != nil {
		return err
	}
	old := make([]*segment, len(group))
	for i, src := range group {
		old[i] = src.seg
	}
	if s.purgedTo > 0 && !j.mayPurge() {
		return errSegmentsChanged // the copy began during this pass; the next pass purges nothing
	}
	r := replacement{log: j.log, old: old, writers: o.writers, filter: s}
	return r.run()
}

// filterBatch passes a batch through the filter and writes the result.
func (o *cleanOutput) filterBatch(s *cleanFilter, b record.Batch, pos int64, h *handle) error {
	result, err := s.apply(b)
	if err != nil {
		return err
	}
	if result.aborted != nil {
		o.aborted = append(o.aborted, *result.aborted)
	}
	if len(o.writers) == 0 {
		if !result.changed {
			o.prefix = pos + int64(len(b))
			return nil
		}
		if err := o.beginWithPrefix(h); err != nil {
			return err
		}
	}
	if result.batch == nil {
		return nil
	}
	return o.write(result.batch)
}

func (o *cleanOutput) begin(base record.Offset) error {
	w, err := newSegmentWriter(o.log, base)
	if err != nil {
		return err
	}
	last := o.group[len(o.group)-1].seg
	w.seg.modified = last.modified // time retention uses it if records have no timestamps
	o.writers = append(o.writers, w)
	return nil
}

// beginWithPrefix starts the output segment and copies the unchanged prefix into it.
func (o *cleanOutput) beginWithPrefix(h *handle) error {
	src := o.group[0]
	if err := o.begin(src.seg.base); err != nil {
		return err
	}
	r := batchReader{
		seg: src.seg, handle: h, limit: o.prefix, end: src.next,
		buf: make([]byte, min(int64(len(o.buf)), max(o.prefix, 1))),
	}
	for {
		b, _, err := r.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = o.write(b)
		}
		if err != nil {
			return err
		}
	}
}

func (o *cleanOutput) write(b record.Batch) error {
	if len(o.out)+len(b) > cap(o.out) {
		if err := o.flush(); err != nil {
			return err
		}
	}
	w := o.writers[len(o.writers)-1]
	if w.size()+int64(len(o.out)+len(b)) > math.MaxInt32 { // positions in an index are 31 bits
		if err := o.flush(); err != nil {
			return err
		}
		if err := o.begin(b.BaseOffset()); err != nil {
			return err
		}
	}
	o.out = append(o.out, b...)
	return nil
}

func (o *cleanOutput) flush() error {
	if len(o.out) == 0 {
		return nil
	}
	w := o.writers[len(o.writers)-1]
	n := int64(len(o.out))
	err := w.append(o.out)
	o.out = o.out[:0]
	if err != nil {
		return err
	}
	o.c.counters.BytesWritten.Add(n)
	if o.unsynced += n; o.unsynced >= syncStep {
		o.unsynced = 0
		if err := w.file.Datasync(); err != nil {
			return &syncError{err}
		}
	}
	return o.throttleIO(n)
}

// finish completes the output segments. Each gets the aborted transactions whose markers it contains.
func (o *cleanOutput) finish() error {
	if err := o.flush(); err != nil {
		return err
	}
	for i, w := range o.writers {
		for _, t := range o.aborted {
			if t.LastOffset >= w.seg.base && (i+1 == len(o.writers) ||
				t.LastOffset < o.writers[i+1].seg.base) {
				w.addAborted(t)
			}
		}
		if err := w.finish(); err != nil {
			return err
		}
	}
	return nil
}

func (o *cleanOutput) abort() {
	for _, w := range o.writers {
		w.abort()
	}
}
