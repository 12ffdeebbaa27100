package commitlog

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// producerLoader rebuilds a log's producer state from the newest usable snapshot and the batches after it. It
// updates the log only when done. No appends run concurrently, because the log is being opened or truncated.
type producerLoader struct {
	log   *Log
	state producerState

	wrap     func(vfs.File) vfs.File        // applied to the files that replay scans; may be nil
	onMarker func(b record.Batch, m marker) // called with the header of each replayed marker; may be nil
}

// load rebuilds the producer state at the log end offset, ignoring snapshots above limit. If txns is set, it also
// rebuilds the transaction indexes of unsynced segments.
func (p *producerLoader) load(limit record.Offset, txns bool) error {
	l := p.log
	// A missing segment cannot be replayed, and must not keep the log offline.
	l.mu.Lock()
	start := l.segments[0].base
	for i, s := range l.segments {
		if s.missing {
			start = l.segmentEndLocked(i)
		}
	}
	l.mu.Unlock()
	from, err := p.loadSnapshot(start, limit)
	if err != nil {
		return err
	}
	segments := l.segmentsSnapshot()
	first := max(segments.floor(from), 0)
	for i, s := range segments[first:] {
		onAborted := func(AbortedTxn) {}
		if txns && !s.synced { // the index of a synced segment is complete
			if err := p.truncateTxnIndex(s, from); err != nil {
				return err
			}
			onAborted = func(t AbortedTxn) { s.txns.entries = append(s.txns.entries, t) }
		}
		until := l.End()
		if first+i+1 < len(segments) {
			until = segments[first+i+1].base
		}
		if err := p.replay(s, from, until, onAborted); err != nil {
			return err
		}
	}
	p.state.end = l.End()
	p.state.onHighWatermark(l.HighWatermark())
	l.mu.Lock()
	defer l.mu.Unlock()
	l.producers = p.state
	return nil
}

func (l *Log) segmentsSnapshot() segmentList {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.segments
}

// loadSnapshot loads the newest intact snapshot in [start, limit], and returns the offset from which to replay batches.
func (p *producerLoader) loadSnapshot(start, limit record.Offset) (record.Offset, error) {
	l := p.log
	l.mu.Lock()
	snapshots := l.snapshots
	logPath := l.path
	l.mu.Unlock()
	expired := l.env.producerCutoffMs()
	for i := len(snapshots) - 1; i >= 0 && snapshots[i] >= start; i-- {
		if snapshots[i] > limit {
			continue
		}
		b, err := readIndexFile(l.env.fs, filepath.Join(logPath, offsetFile(snapshots[i],
			snapshotSuffix)))
		if err != nil {
			return 0, err
		}
		if err = p.state.loadSnapshot(b, snapshots[i], expired); err == nil {
			return snapshots[i], nil
		}
		l.env.opt.Logger.Warn("removing corrupt producer snapshot", "topic", l.tp.Topic, "partition", l.tp.Partition,
			"offset", int64(snapshots[i]), "error", err)
		if err := p.removeSnapshot(logPath, snapshots[i]); err != nil {
			return 0, err
		}
	}
	p.state.reset(start)
	return start, nil
}

func (p *producerLoader) removeSnapshot(logPath string, at record.Offset) error {
	l := p.log
	l.mu.Lock()
	l.snapshots = l.snapshots.without(at)
	l.mu.Unlock()
	return l.env.removeSnapshots(logPath, snapshotList{at})
}

// truncateTxnIndex drops the transaction index entries that replay will add again.
func (p *producerLoader) truncateTxnIndex(s *segment, from record.Offset) error {
	l := p.log
	s.txns = txnList{onDisk: s.txns.onDisk, verifiedFrom: unverified}
	if err := l.env.loadTxnIndex(&s.txns, s, l.path); err != nil {
		return err
	}
	s.txns.truncate(from)
	s.txns.corrupt = false // a crash can tear the last entry
	return nil
}

// replay applies the headers of a segment's batches in [from, until) to the state, and calls aborted for each
// aborted transaction.
func (p *producerLoader) replay(s *segment, from, until record.Offset,
	aborted func(AbortedTxn),
) error {
	l := p.log
	l.mu.Lock()
	v := newViewLocked(l, s)
	v.next = until
	if s.loaded && s.index.dropped == 0 {
		v.entries = append([]offsetEntry{}, s.index.entries...)
	}
	l.mu.Unlock()
	if v.size == 0 || from >= until {
		return nil
	}
	h, err := l.env.fds.reader(l.env.fs, s, v.logPath)
	if err != nil {
		return err
	}
	defer h.Unpin()
	file := h.file
	if p.wrap != nil {
		file = p.wrap(file)
	}
	sc := newScan(file, v.size)
	defer sc.close()
	var b record.Batch
	var n, pos int64
	err = v.withIndex(func() (err error) {
		b, n, pos, err = v.find(&sc, from)
		return err
	})
	for err == nil && b != nil && b.BaseOffset() < until {
		var m marker
		if m, err = p.state.replay(h, b, pos, n, aborted); err != nil {
			return err
		}
		if m.isMarker && p.onMarker != nil {
			p.onMarker(b, m)
		}
		p.state.end = b.NextOffset()
		pos += n
		b, n, err = sc.header(pos)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	err = v.corruptError(pos, err)
	v.recordCorruption(err)
	return err
}

// maxControlBatch is the size of the largest control batch accepted. A marker has 78 bytes.
const maxControlBatch = 64 << 10

// replay applies the batch with header b, and returns its marker, which is zero for other batches.
func (s *producerState) replay(h *handle, b record.Batch, pos, size int64,
	aborted func(AbortedTxn),
) (marker, error) {
	if !b.HasProducerID() {
		return marker{}, nil
	}
	var m marker
	if b.IsControl() && b.Count() > 0 {
		if size > maxControlBatch {
			return marker{}, fmt.Errorf("%w: oversized control batch of %d bytes at offset %d",
				protocol.ErrCorruptMessage, size, b.BaseOffset())
		}
		buf := make([]byte, size)
		if _, err := h.file.ReadAt(buf, pos); err != nil {
			return marker{}, err
		}
		b = record.Batch(buf)
		var err error
		if m, err = readMarker(b); err != nil {
			return marker{}, err
		}
	}
	if done, stable, ok := s.update(b, m); ok && done.aborted {
		aborted(AbortedTxn{done.id, done.first, done.last, stable})
	}
	return m, nil
}
