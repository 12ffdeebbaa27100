package raft

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	hraft "github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// logStore is Raft's log store. It wraps raft-wal and adds a trailer to each entry, which distinguishes corruption
// from a torn write and persists the commit index.
type logStore struct {
	s   *storage
	wal *wal.WAL

	committed    uint64        // known to be committed when the storage was opened
	staged       atomic.Uint64 // known to be committed now
	unsaved      atomic.Int64  // bytes appended since the last snapshot
	applied      func() uint64 // index of the last entry in the image
	limit        int64         // snapshot threshold for unsaved
	needSnapshot chan struct{} // signals that unsaved exceeded limit; capacity 1

	trailingEntries uint64 // Options.TrailingEntries

	preloaded atomic.Pointer[preloadedLog]

	// writer serializes appends and deletions; capacity 1. raft-wal does so too, but with a mutex that it holds
	// across fsyncs, which would stop virtual time on a slow simulated disk.
	writer chan struct{}

	// close waits for readers. raft-wal panics if it is closed during a read, and Raft's shutdown does not wait for the
	// goroutine that reads the log for metrics. Waiting for an RWMutex would stop virtual time.
	mu      sync.Mutex
	closed  bool
	readers sync.WaitGroup
}

// preloadedLog caches the entries after the last snapshot during startup, when they are read three times: by the
// node, by Raft to find its configuration, and by Raft to apply them. raft-wal reads 64 KiB per entry.
type preloadedLog struct {
	first   uint64
	entries []hraft.Log
}

// maxPreloadBytes limits preloadedLog. Later entries are read individually.
const maxPreloadBytes = 64 << 20

func (e *preloadedLog) last() uint64 { return e.first + uint64(len(e.entries)) - 1 }

var errStopPreload = errors.New("preload limit reached")

// preload caches the entries from index first. It ignores errors, because GetLog falls back to the WAL.
func (ls *logStore) preload(first uint64) {
	state, err := loadSegments(ls.s.fs, ls.s.path(segmentsFile))
	if err != nil {
		return
	}
	e := &preloadedLog{first: first}
	var size int
	for i := range state.Segments {
		info := &state.Segments[i]
		if !info.SealTime.IsZero() && info.MaxIndex < first {
			continue
		}
		err := eachEntry(ls.s.fs, ls.s.dir, info, func(l *hraft.Log) error {
			if l.Index < first {
				return nil
			}
			if size += len(l.Data); size > maxPreloadBytes || l.Index != e.last()+1 {
				return errStopPreload
			}
			e.entries = append(e.entries, *l)
			return nil
		})
		if err != nil {
			break
		}
	}
	ls.preloaded.Store(e)
	ls.unsaved.Store(int64(size)) // earlier runs count, or a node that restarts often would never take a snapshot
}

func (ls *logStore) getPreloaded(index uint64, l *hraft.Log) bool {
	e := ls.preloaded.Load()
	if e == nil || index < e.first || index > e.last() {
		return false
	}
	*l = e.entries[index-e.first]
	return true
}

func openLogStore(s *storage, w *wal.WAL, o storageOptions) (*logStore, error) {
	ls := &logStore{
		s: s, wal: w, limit: o.snapshotBytes, trailingEntries: o.trailingEntries,
		needSnapshot: make(chan struct{}, 1), applied: func() uint64 { return 0 }, writer: make(chan struct{}, 1),
	}
	last, err := ls.LastIndex()
	if err != nil || last == 0 {
		return ls, err
	}
	t, err := ls.read(last, new(hraft.Log))
	if err != nil {
		return nil, err
	}
	ls.committed = min(t.commit, last)
	ls.staged.Store(ls.committed)
	return ls, nil
}

// beginRead adds a reader, or returns wal.ErrClosed.
func (ls *logStore) beginRead() error {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.closed {
		return wal.ErrClosed
	}
	ls.readers.Add(1)
	return nil
}

func (ls *logStore) FirstIndex() (uint64, error) {
	if err := ls.beginRead(); err != nil {
		return 0, err
	}
	defer ls.readers.Done()
	return ls.wal.FirstIndex()
}

func (ls *logStore) LastIndex() (uint64, error) {
	if err := ls.beginRead(); err != nil {
		return 0, err
	}
	defer ls.readers.Done()
	return ls.wal.LastIndex()
}

func (ls *logStore) IsMonotonic() bool { return true }

// GetLog reads an entry. It returns hraft.ErrLogNotFound if the entry is missing. A corrupt entry stops the node.
func (ls *logStore) GetLog(index uint64, l *hraft.Log) error {
	if ls.getPreloaded(index, l) {
		return nil
	}
	_, err := ls.read(index, l)
	if err == nil || errors.Is(err, wal.ErrNotFound) || errors.Is(err, wal.ErrClosed) {
		return err
	}
	ls.s.fail(err)
	ls.s.exitRaftGoroutine()
	return err
}

func (ls *logStore) read(index uint64, l *hraft.Log) (t trailer, err error) {
	if err := ls.beginRead(); err != nil {
		return t, err
	}
	defer ls.readers.Done()
	defer func() {
		if recover() != nil { // raft-wal does not validate lengths
			err = fmt.Errorf("%w: cannot decode entry %d", ErrCorrupt, index)
		}
	}()
	if err := ls.wal.GetLog(index, l); err != nil {
		return t, err
	}
	if l.Index != index {
		return t, fmt.Errorf("%w: found entry %d, expected %d", ErrCorrupt, l.Index, index)
	}
	return stripTrailer(l)
}

func (ls *logStore) StoreLog(l *hraft.Log) error { return ls.StoreLogs([]*hraft.Log{l}) }

// StoreLogs appends entries durably.
func (ls *logStore) StoreLogs(logs []*hraft.Log) error {
	if err := ls.s.fatalErr(); err != nil {
		return err
	}
	t := trailer{first: logs[0].Index, commit: ls.staged.Load()}
	copies := make([]*hraft.Log, len(logs))
	var size int
	for i, l := range logs {
		c := *l // Raft keeps reading the original
		c.Extensions = appendTrailer(l, t)
		copies[i] = &c
		size += len(l.Data) + len(c.Extensions)
	}
	if ls.unsaved.Add(int64(size)) > ls.limit {
		ls.unsaved.Store(0)
		select {
		case ls.needSnapshot <- struct{}{}:
		default:
		}
	}
	ls.s.writing.begin()
	defer ls.s.writing.end()
	ls.writer <- struct{}{}
	defer func() { <-ls.writer }()
	if err := ls.s.fail(ls.wal.StoreLogs(copies)); err != nil {
		return err
	}
	return ls.s.votes.markInitialized()
}

// ErrAppliedConflict is returned when the leader's log conflicts with entries that this server has already applied.
// Raft rules this out unless a majority lost durable writes. The image cannot be rolled back, and truncating the log
// would leave it permanently diverged, so the node stops.
var ErrAppliedConflict = errors.New("the cluster's metadata log conflicts with entries already applied on this node: " +
	"this node or a majority of the others may have been restored from an older backup. " +
	"If `jocko cluster recover` was run on another node by mistake, quarantine that node's metadata instead of this one's")

// DeleteRange removes entries from the beginning or the end. A range that does not reach the end is a compaction, of
// which it keeps the trailing entries.
func (ls *logStore) DeleteRange(first, last uint64) error {
	if err := ls.s.fatalErr(); err != nil {
		return err
	}
	begin, err := ls.FirstIndex()
	if err != nil {
		return err
	}
	if applied := ls.applied(); first > begin && first <= applied {
		return ls.s.fail(fmt.Errorf("entries %d to %d: %w", first, min(last, applied), ErrAppliedConflict))
	}
	end, err := ls.LastIndex()
	if err != nil {
		return err
	}
	if first <= begin && last < end {
		last = ls.compactionEnd(last, end)
	}
	if last < first {
		return nil
	}
	ls.preloaded.Store(nil)
	ls.writer <- struct{}{}
	defer func() { <-ls.writer }()
	return ls.s.fail(ls.wal.DeleteRange(first, last))
}

// StageCommitIndex records the commit index, which the next append persists.
func (ls *logStore) StageCommitIndex(index uint64) error {
	ls.staged.Store(max(index, ls.staged.Load())) // Raft begins at 0
	if e := ls.preloaded.Load(); e != nil && index >= e.last() {
		ls.preloaded.Store(nil) // Raft stages only what it has processed, so the cache is no longer needed
	}
	return nil
}

// GetCommitIndex always returns 0, because the node applies the committed entries itself before Raft starts. Raft
// would skip the configuration entries among them, and deadlock if there were more than its queue holds.
func (ls *logStore) GetCommitIndex() (uint64, error) { return 0, nil }

func (ls *logStore) close() error {
	ls.mu.Lock()
	ls.closed = true
	ls.mu.Unlock()
	ls.readers.Wait()
	return ls.wal.Close()
}
