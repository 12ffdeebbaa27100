package raft

import (
	"sync/atomic"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// segmentFiler is raft-wal's filer, except that a sealed segment releases its writer. raft-wal would keep reading through
// that writer, whose buffer is as large as the largest append, until the segment is deleted.
type segmentFiler struct {
	*segment.Filer
	s *storage
}

func newSegmentFiler(s *storage) *segmentFiler {
	return &segmentFiler{Filer: segment.NewFiler(s.dir, &segmentFS{s: s}), s: s}
}

func (f *segmentFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	return f.openWriter(info, (*segment.Filer).Create)
}

func (f *segmentFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	return f.openWriter(info, (*segment.Filer).RecoverTail)
}

func (f *segmentFiler) openWriter(info types.SegmentInfo,
	open func(*segment.Filer, types.SegmentInfo) (types.SegmentWriter, error),
) (types.SegmentWriter, error) {
	w := &segmentWriter{info: info, filer: segment.NewFiler(f.s.dir, &sharedFileFS{segmentFS: segmentFS{s: f.s}})}
	active, err := open(w.filer, info)
	if err != nil {
		return nil, err
	}
	w.current.Store(&active)
	return w, nil
}

// sharedFileFS gives the reader of one segment the file of its writer, so that a read in progress survives the switch.
type sharedFileFS struct {
	segmentFS
	file types.WritableFile
}

func (g *sharedFileFS) Create(dir, name string, size uint64) (_ types.WritableFile, err error) {
	g.file, err = g.segmentFS.Create(dir, name, size)
	return g.file, err
}

func (g *sharedFileFS) OpenWriter(dir, name string) (_ types.WritableFile, err error) {
	g.file, err = g.segmentFS.OpenWriter(dir, name)
	return g.file, err
}

func (g *sharedFileFS) OpenReader(_, _ string) (types.ReadableFile, error) { return g.file, nil }

// segmentWriter delegates to raft-wal's writer until the segment is sealed, and to a sealedSegment afterwards. Reads may
// be concurrent with that switch.
type segmentWriter struct {
	info    types.SegmentInfo
	filer   *segment.Filer // on a sharedFileFS
	current atomic.Pointer[types.SegmentWriter]
}

func (w *segmentWriter) delegate() types.SegmentWriter { return *w.current.Load() }

func (w *segmentWriter) Sealed() (bool, uint64, error) { return w.delegate().Sealed() }
func (w *segmentWriter) LastIndex() uint64             { return w.delegate().LastIndex() }
func (w *segmentWriter) Close() error                  { return w.delegate().Close() }

func (w *segmentWriter) GetLog(index uint64) (*types.PooledBuffer, error) {
	return w.delegate().GetLog(index)
}

func (w *segmentWriter) Append(entries []types.LogEntry) error {
	if err := w.delegate().Append(entries); err != nil {
		return err
	}
	w.releaseIfSealed()
	return nil
}

func (w *segmentWriter) ForceSeal() (uint64, error) {
	indexStart, err := w.delegate().ForceSeal()
	if err != nil {
		return 0, err
	}
	w.releaseIfSealed()
	return indexStart, nil
}

func (w *segmentWriter) releaseIfSealed() {
	sealed, indexStart, err := w.Sealed()
	if err != nil || !sealed {
		return
	}
	info := w.info
	info.MaxIndex, info.IndexStart = w.LastIndex(), indexStart
	reader, err := w.filer.Open(info)
	if err != nil {
		return // the entries are durable and the writer can read them; the scrubber repairs an unreadable header
	}
	w.current.Store(new(types.SegmentWriter(&sealedSegment{reader, info})))
}

// sealedSegment is a reader in the place of a writer.
type sealedSegment struct {
	types.SegmentReader
	info types.SegmentInfo
}

func (s *sealedSegment) Append([]types.LogEntry) error { return types.ErrSealed }
func (s *sealedSegment) Sealed() (bool, uint64, error) { return true, s.info.IndexStart, nil }
func (s *sealedSegment) ForceSeal() (uint64, error)    { return s.info.IndexStart, nil }
func (s *sealedSegment) LastIndex() uint64             { return s.info.MaxIndex }
