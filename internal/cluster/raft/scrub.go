package raft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"syscall"
	"time"

	hraft "github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// A running node has a complete copy of its metadata in memory, so it repairs its files without its peers: it takes a
// snapshot, which makes the corrupt files redundant, and replaces them. Otherwise the corruption would stop the node at
// its next start.

// Scrub verifies the log, the snapshots and the vote on the device, at no more than bytesPerSecond, and repairs them. It
// returns the corruption that it found, or nil.
//
// err is set if the files could not be verified or repaired: ctx has ended, Raft is not running, the disk is full, or the
// log has entries that are not yet applied. Scrub can then be repeated.
func (n *Node) Scrub(ctx context.Context, bytesPerSecond int64) (corruption, err error) {
	n.mu.Lock()
	inst := n.instance
	n.mu.Unlock()
	if inst == nil {
		return nil, n.unavailableReason()
	}
	s := scrubber{storage: inst.storage, ctx: ctx, bytesPerSecond: bytesPerSecond}
	err = errors.Join(s.scrubVotes(), s.scrubLog(), s.scrubSnapshots())
	if err == nil && (s.corruptLog || len(s.corruptSnapshots) > 0) {
		err = s.repair(inst.raft)
	}
	return s.corruption, err
}

// scrubber is one pass over a storage.
type scrubber struct {
	*storage
	ctx            context.Context
	bytesPerSecond int64
	buffer         vfs.DirectBuffer

	corruption       error // the first that was found
	corruptLog       bool
	corruptSnapshots []*hraft.SnapshotMeta
}

// isCorruption reports whether an error from reading a file shows that its contents are lost.
func isCorruption(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, syscall.EIO) || errors.Is(err, fs.ErrNotExist)
}

// directFS reads files from the device instead of the page cache.
type directFS struct {
	vfs.FS
	buffer *vfs.DirectBuffer
}

func (d directFS) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return d.buffer.Wrap(f), nil
}

func (s *scrubber) device() vfs.FS { return directFS{s.fs, &s.buffer} }

// throttle sleeps long enough to pay for n bytes.
func (s *scrubber) throttle(n int64) error {
	select {
	case <-s.ctx.Done():
		return s.ctx.Err()
	case <-time.After(time.Duration(float64(n) / float64(s.bytesPerSecond) * float64(time.Second))):
		return nil
	}
}

// scrubVotes writes the vote again unless the file has its latest version. A start would use the older one.
func (s *scrubber) scrubVotes() error {
	v := s.votes
	v.writeLock <- struct{}{}
	defer func() { <-v.writeLock }()
	name := s.path(votesFile)
	b, err := vfs.ReadFile(s.device(), name)
	if errors.Is(err, fs.ErrNotExist) { // the open file has no name, so writing it would not help
		s.corruption = err
		return err
	}
	if err != nil && !isCorruption(err) {
		return err
	}
	stored, err := decodeVotes(b, name)
	if err == nil && stored.sequence == v.sequence || v.dirty { // half of a vote must not be written
		return nil
	}
	s.corruption = fmt.Errorf("%w: latest slot of %s", ErrCorrupt, name)
	return v.write()
}

// scrubLog verifies the list of segments and each segment.
func (s *scrubber) scrubLog() error {
	state, err := loadSegments(s.device(), s.path(segmentsFile))
	if err == nil && len(state.Segments) == 0 {
		err = fmt.Errorf("%w: %s is missing", ErrCorrupt, s.path(segmentsFile))
	}
	for i := 0; i < len(state.Segments) && err == nil; i++ {
		info := &state.Segments[i]
		if err = s.verifySegment(info); err != nil {
			err = s.confirmSegment(info.ID)
		}
		if err == nil {
			err = s.throttle(int64(info.SizeLimit))
		}
	}
	if !isCorruption(err) {
		return err
	}
	s.corruption = cmp.Or(s.corruption, err)
	s.corruptLog = true
	return nil
}

// confirmSegment verifies a segment again while the log cannot change, unless it has been removed.
func (s *scrubber) confirmSegment(id uint64) error {
	s.logs.writer <- struct{}{}
	defer func() { <-s.logs.writer }()
	state, err := loadSegments(s.fs, s.path(segmentsFile))
	i := slices.IndexFunc(state.Segments, func(info types.SegmentInfo) bool { return info.ID == id })
	if i < 0 {
		return err
	}
	return s.verifySegment(&state.Segments[i])
}

// verifySegment returns an error unless a segment has all of its entries.
func (s *scrubber) verifySegment(info *types.SegmentInfo) error {
	isSealed := !info.SealTime.IsZero()
	want := info.MaxIndex
	if !isSealed {
		var err error
		if want, err = s.logs.LastIndex(); err != nil || want < info.BaseIndex {
			return err
		}
	}
	name := s.path(segment.FileName(*info))
	b, err := vfs.ReadFile(s.device(), name)
	if err != nil {
		return err
	}
	end, last, index, err := checkTail(b, info.BaseIndex)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", name, err)
	case last < want || isSealed && index == 0:
		return fmt.Errorf("%w: %s: no valid append at position %d", ErrCorrupt, name, end)
	}
	return nil
}

func (s *scrubber) scrubSnapshots() error {
	metas, err := s.snaps.List()
	if err != nil {
		return err
	}
	for _, meta := range metas {
		_, r, err := openSnapshot(s.device(), s.path(meta.ID+snapshotSuffix))
		if err == nil {
			_, err = io.Copy(io.Discard, r)
			r.Close()
		}
		switch {
		case !s.snaps.has(meta): // newer ones have replaced it
		case isCorruption(err):
			s.corruption = cmp.Or(s.corruption, err)
			s.corruptSnapshots = append(s.corruptSnapshots, meta)
		case err != nil:
			return err
		}
		if err := s.throttle(meta.Size); err != nil {
			return err
		}
	}
	return nil
}

// maxRepairAttempts is how often a repair takes a snapshot to catch up with a log that is being appended to.
const maxRepairAttempts = 5

// errLogAhead means that the log has entries that no snapshot covers.
var errLogAhead = errors.New("the metadata log has entries that are not yet applied")

// repair replaces the corrupt files.
func (s *scrubber) repair(r *hraft.Raft) error {
	err := errLogAhead
	for attempt := 0; attempt < maxRepairAttempts && errors.Is(err, errLogAhead); attempt++ {
		// If nothing was applied since the start, the newest snapshot may suffice.
		if err := r.Snapshot().Error(); err != nil && !errors.Is(err, hraft.ErrNothingNewToSnapshot) {
			return err
		}
		metas, _ := s.snaps.List()
		if len(metas) == 0 || slices.Contains(s.corruptSnapshots, metas[0]) {
			return errLogAhead
		}
		// Older snapshots are corrupt, or are about to lose the entries that follow them.
		if err := s.snaps.removeBefore(metas[0]); err != nil || !s.corruptLog {
			return err
		}
		err = s.logs.rewrite(metas[0].Index)
	}
	return err
}

// has reports whether the store still has a snapshot, and has not written it again.
func (st *snapshotStore) has(meta *hraft.SnapshotMeta) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return slices.Contains(st.metas, meta)
}

// removeBefore durably removes the snapshots that are older than keep.
func (st *snapshotStore) removeBefore(keep *hraft.SnapshotMeta) error {
	st.mu.Lock()
	defer st.mu.Unlock()
	for n := len(st.metas); n > 0 && compareSnapshots(st.metas[n-1], keep) > 0; n-- {
		if err := vfs.RemoveIfExists(st.s.fs, st.s.path(st.metas[n-1].ID+snapshotSuffix)); err != nil {
			return err
		}
		st.metas = st.metas[:n-1]
	}
	return st.s.failSync(st.s.fs.SyncDir(st.s.dir))
}

// rewrittenEntries is the number of recent entries that a rewrite keeps. A leader may send them again if it has missed
// their acknowledgement, and Raft rejects entries that it cannot compare with the log.
const rewrittenEntries = 4 * maxAppendEntries

// rewrite replaces all segments with one that has the last intact entries. A crash in between leaves an empty log, so it
// returns errLogAhead unless a durable snapshot at the given index covers all entries.
func (ls *logStore) rewrite(snapshotIndex uint64) error {
	ls.writer <- struct{}{}
	defer func() { <-ls.writer }()
	first, firstErr := ls.FirstIndex()
	last, lastErr := ls.LastIndex()
	if err := errors.Join(ls.s.fatalErr(), firstErr, lastErr); err != nil || last == 0 {
		return err
	}
	if last > snapshotIndex {
		return errLogAhead
	}
	var kept []*hraft.Log
	for index := last; index >= first && len(kept) < rewrittenEntries; index-- {
		l := new(hraft.Log)
		if _, err := ls.read(index, l); err != nil {
			break
		}
		kept = append(kept, l)
	}
	slices.Reverse(kept)
	for _, l := range kept {
		l.Extensions = appendTrailer(l, trailer{first: kept[0].Index, commit: last})
	}
	ls.preloaded.Store(nil)
	if err := ls.wal.DeleteRange(first, last); err != nil || len(kept) == 0 {
		return ls.s.fail(err)
	}
	return ls.s.fail(ls.wal.StoreLogs(kept))
}
