package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// move is a log that is being copied into another directory (AlterReplicaLogDirs). The copy, in a
// -future folder, follows the log like a replica; when it has caught up, the metadata assigns the
// replica to the new directory, and the log goes on in the copy's files. The Log that callers hold
// stays the same.
//
// At every moment one folder holds all that was promised, whichever of the two directories' renames
// a power cut leaves:
//
//  1. the copy is flushed, and the log start offset is written down in the new directory;
//  2. DirsOptions.Assign returns when the metadata assigns the replica to the new directory;
//  3. the log goes on in the copy, whose folder is a -future still; nothing that comes now counts
//     as flushed;
//  4. the log is flushed into it, names included, and the folder gets the partition's name, which
//     is synced: what is flushed counts from now on;
//  5. the old folder is renamed to be deleted, and the old directory is synced.
//
// After a crash before 4 the old folder goes on, and the copy is made anew. One between 4 and 5
// leaves twins: the new one has everything, and is the one that the metadata assigns (see Settle).
// Truncations wait until 5, so it is the longer one too. So does FlushStart, and the old
// directory's checkpoint keeps the log start offset until then.
type move struct {
	failures int // of run; accessed only by runMoves

	dirs   *Dirs
	log    *Log
	future *Log // nil: there is nothing to copy, the log is assigned to where it is again
	to     *logDir
	cuts   int64 // of the log, when the copy was begun
	// guarded by Dirs.mu: the metadata may assign the replica to the new directory
	asked bool
	// the metadata does
	assigned bool
}

// leftFolder is where a moved log was: between steps 3 and 5.
type leftFolder struct {
	dir    *logDir
	folder string
}

const (
	// moveChunk is what is copied at a time.
	moveChunk = 1 << 20
	// moveTail is how much may be missing when the log is locked to copy the rest.
	moveTail = 1 << 20
	// moveRetry is how long a copy that met an error waits.
	moveRetry = 10 * time.Second
)

// Move begins to copy a log into the directory at path, and returns at once: Dirs.Run does it. A
// move to the directory where the log is ends one that is under way.
func (d *Dirs) Move(l *Log, path string) error {
	i := slices.IndexFunc(d.dirs, func(dir *logDir) bool {
		return filepath.Clean(dir.path) == filepath.Clean(path)
	})
	if i < 0 {
		return fmt.Errorf("%w: %s is no log directory", protocol.ErrLogDirNotFound, path)
	}
	to := d.dirs[i]
	if err := to.Err(); err != nil {
		return err
	}
	if err := l.Err(); err != nil {
		return err
	}
	if done, err := d.replaceMove(l, to); done || err != nil {
		return err
	}
	m, err := d.newMove(l, to)
	if err != nil {
		return err
	}
	d.mu.Lock()
	d.moves[l.tp] = m
	d.mu.Unlock()
	signal(d.moveWake)
	return nil
}

// replaceMove ends a move of the log that is under way, unless it goes to the same directory. done
// means that there is nothing to copy.
func (d *Dirs) replaceMove(l *Log, to *logDir) (done bool, err error) {
	asked := false
	d.mu.Lock()
	old := d.moves[l.tp]
	switch {
	case old != nil && old.to == to:
		done = true
	case old != nil && l.leaving() != nil:
		err = fmt.Errorf("%w: the last move of %s is being put on disk",
			protocol.ErrKafkaStorageError, l.tp)
	default:
		asked = old != nil && old.asked
		delete(d.moves, l.tp)
	}
	d.mu.Unlock()
	if done || err != nil {
		return done, err
	}
	if old != nil {
		old.abandon()
	}
	if l.logDir() != to {
		return false, nil
	}
	if old != nil && asked {
		d.mu.Lock()
		d.moves[l.tp] = &move{dirs: d, log: l, to: to}
		d.mu.Unlock()
		signal(d.moveWake)
	}
	return true, nil
}

// leaving is the old folder of a log that goes on in a new one, while the old one still has the
// partition's name.
func (l *Log) leaving() *leftFolder {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.left
}

// newMove makes the folder of the copy, in place of one that a former run has left.
func (d *Dirs) newMove(l *Log, to *logDir) (*move, error) {
	if _, err := d.env.fs.Stat(filepath.Join(to.path, l.tp.String())); err == nil {
		return nil, fmt.Errorf("%w: %s holds another folder of that name",
			protocol.ErrKafkaStorageError, to.path)
	}
	to.mu.Lock()
	left := to.future[l.tp]
	to.mu.Unlock()
	if left != nil {
		(&move{dirs: d, future: left, to: to}).abandon()
	}
	path, err := to.newFolder(l.tp, folderFuture)
	if err != nil {
		return nil, to.ioError("create the copy of "+l.tp.String(), err)
	}
	f := newLog(d.env, to, l.tp, path, l.Config())
	folder := logFolder{f}
	if err := folder.create(l.TopicID()); err != nil {
		return nil, to.ioError("create the copy of "+l.tp.String(), err)
	}
	to.mu.Lock()
	to.future[l.tp] = f
	to.mu.Unlock()
	return &move{dirs: d, log: l, future: f, to: to, cuts: -1}, nil
}

// resumeMoves takes up the copies that the last run has left. They are made anew: the log may have
// lost records that they have. A copy whose log isn't there or can't be read stays: it may be all
// there is.
func (d *Dirs) resumeMoves() {
	for _, to := range d.dirs {
		for _, f := range to.futures() {
			m := &move{dirs: d, log: d.logs[f.tp], future: f, to: to, cuts: -1}
			switch {
			case m.log == nil || m.log.err != nil:
				d.opt.Logger.Warn("a copy has no log that can be read: it is left alone",
					"partition", f.tp.String(), "folder", f.folder)
			case m.log.topicID != f.topicID && f.err == nil:
				m.end(folderStray)
			case m.log.dir == to || f.err != nil:
				m.abandon()
			default:
				d.moves[f.tp] = m
			}
		}
	}
}

// abandon removes the copy, unless the log has taken it over or it was removed already.
func (m *move) abandon() { m.end(folderDeleted) }

// end holds the copy's flushMu from before it looks whether the copy is still one: the log may be
// about to take it over.
func (m *move) end(kind folderKind) {
	if m.future == nil {
		return
	}
	m.future.flushMu.Lock()
	defer m.future.flushMu.Unlock()
	m.to.mu.Lock()
	there := m.to.future[m.future.tp] == m.future
	if there {
		delete(m.to.future, m.future.tp)
	}
	m.to.mu.Unlock()
	if !there {
		return
	}
	copied := logFolder{m.future}
	if err := copied.renameFlushLocked(kind); err != nil {
		m.to.env.opt.Logger.Warn("an unfinished copy stays", "folder", m.future.folder, "error",
			err)
	}
}

// runMoves copies one log after the other until ctx ends.
func (d *Dirs) runMoves(ctx context.Context) {
	for ctx.Err() == nil {
		m := d.nextMove()
		if m == nil {
			select {
			case <-ctx.Done():
			case <-d.moveWake:
			}
			continue
		}
		err := m.run(ctx)
		if err == nil || ctx.Err() != nil {
			continue
		}
		d.opt.Logger.Warn("copying a partition to another log directory failed", "partition",
			m.log.tp.String(), "to", m.to.path, "error", err)
		if m.log.Err() != nil || m.to.Err() != nil {
			d.dropMove(m)
			continue
		}
		m.failures++
		retry := time.NewTimer(moveRetry)
		select {
		case <-ctx.Done():
		case <-retry.C:
		}
		retry.Stop()
	}
}

func (d *Dirs) nextMove() *move {
	d.mu.Lock()
	defer d.mu.Unlock()
	for tp, m := range d.moves {
		// done, or deleted
		done := m.log.logDir() == m.to && m.log.leaving() == nil && (m.future != nil || m.assigned)
		if done || d.logs[tp] != m.log {
			delete(d.moves, tp)
			continue
		}
	}
	if len(d.moves) == 0 {
		return nil
	}
	// A move that does not fit must not block the others, which may free the space it needs.
	return slices.MinFunc(slices.Collect(maps.Values(d.moves)), func(a, b *move) int {
		return cmp.Or(cmp.Compare(a.failures, b.failures), a.log.tp.compare(b.log.tp))
	})
}

func (d *Dirs) dropMove(m *move) {
	d.mu.Lock()
	if d.moves[m.log.tp] == m {
		delete(d.moves, m.log.tp)
	}
	d.mu.Unlock()
	m.abandon()
}

// run copies until the log has changed over. A move that was ended meanwhile finds its copy
// deleted.
func (m *move) run(ctx context.Context) error {
	var buf []byte
	for ctx.Err() == nil {
		if m.log.leaving() != nil {
			return m.leave()
		}
		if m.future == nil {
			return m.assign(ctx)
		}
		if err := m.follow(); err != nil {
			return err
		}
		from := m.future.End()
		switch near := m.missing() <= moveTail; {
		case !near && !m.fits():
			return errDoesNotFit
		case near && !m.assigned:
			if err := m.assign(ctx); err != nil {
				return err
			}
			continue // it took its time
		case near:
			if done, err := m.changeOver(); done || err != nil {
				return err
			}
		}
		var err error
		buf, _, err = m.log.ReadBytes(buf[:0], from, moveChunk, m.log.End(), true)
		if errors.Is(err, protocol.ErrOffsetOutOfRange) {
			continue
		}
		if err == nil && len(buf) > 0 {
			_, err = m.future.AppendFollower(buf)
			m.dirs.rest(ctx, len(buf))
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// fits reports whether the rest of the copy fits in the destination without shortening retention.
func (m *move) fits() bool {
	return m.log.space.LiveBytes()-m.future.Size() <= m.to.space.copyBudget.Load()
}

// rest waits as long as copied bytes take by the throttle of moves.
func (d *Dirs) rest(ctx context.Context, copied int) {
	d.Moves.Take(copied)
	for wait := d.Moves.Rest(); wait > 0 && sleep(ctx, wait) == nil; {
		wait = d.Moves.Rest()
	}
}

// assign returns when the metadata assigns the replica to the directory that the move goes to. A
// move that was ended asks for nothing.
func (m *move) assign(ctx context.Context) error {
	d := m.dirs
	d.mu.Lock()
	under := d.moves[m.log.tp] == m
	m.asked = m.asked || under
	d.mu.Unlock()
	if !under {
		return errMoveEnded
	}
	if ask := d.opt.Assign; ask != nil {
		if err := ask(ctx, m.log.tp, m.log.TopicID(), m.to.id); err != nil {
			return err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	m.assigned = true
	return nil
}

var errMoveEnded = errors.New("the move was ended")

// follow begins the copy anew where the log was truncated or the copy's end is no longer in it.
func (m *move) follow() error {
	cuts, start := m.log.cuts.Load(), m.log.Start()
	if end := m.future.End(); m.cuts == cuts && end >= start && end <= m.log.End() {
		return nil
	}
	m.cuts = cuts
	return m.future.TruncateFully(start)
}

// missing is how many bytes the copy lacks, rounded up to whole segments below the last.
func (m *move) missing() int64 {
	l, o := m.log, m.future.End()
	l.mu.Lock()
	defer l.mu.Unlock()
	if o >= l.End() {
		return 0
	}
	n := int64(0)
	for _, s := range l.segments[max(l.segments.floor(o), 0):] {
		n += s.size
	}
	if s := l.segments.active(); o >= s.base {
		if e, ok := floorOffset(s.index.entries, s.clampRelative(o)); ok {
			n -= int64(e.pos())
		}
	}
	return n
}

// changeOver lets the log go on in the copy's files. Appends wait while the last records are copied
// and a folder is renamed. done is false where the copy has to be made anew.
func (m *move) changeOver() (done bool, err error) {
	if err := m.saveCopy(); err != nil {
		return false, err
	}
	l := m.log
	l.flushMu.Lock()
	after := func() {}
	if done, err = m.exchangeFlushLocked(); done && err == nil {
		after, err = m.leaveFlushLocked()
	}
	l.flushMu.Unlock()
	after()
	return done, err
}

// saveCopy puts the copy on disk, and in its directory's checkpoint the log start offset: what was
// deleted stays deleted.
func (m *move) saveCopy() error {
	start := m.log.Start()
	f := m.future
	f.mu.Lock()
	f.start.Store(int64(start))
	f.mu.Unlock()
	if err := f.Flush(); err != nil {
		return err
	}
	return m.to.checkpointer.writeNow(logStarts)
}

// exchangeFlushLocked gives the log the copy's files: the log's flushMu is held.
func (m *move) exchangeFlushLocked() (done bool, err error) {
	l, f, from := m.log, m.future, m.log.logDir()
	f.flushMu.Lock()
	defer f.flushMu.Unlock()
	if err := saveCompactionFlushLocked(f, Compaction(l)); err != nil {
		return false, m.to.ioError("write "+compactionFile, err)
	}
	// no recovery point of the new files may get into the old directory's checkpoint
	from.checkpointer.mu.Lock()
	defer from.checkpointer.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkLocked(); err != nil {
		return false, err
	}
	if l.cuts.Load() != m.cuts || f.Start() != l.Start() || f.End() < l.Start() ||
		f.End() > l.End() {
		return false, nil
	}
	if err := m.copyTailLocked(); err != nil {
		return false, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.checkLocked(); err != nil { // it was abandoned
		return false, err
	}
	m.exchangeLocked()
	return true, nil
}

// copyTailLocked copies what was appended since the copy's end.
func (m *move) copyTailLocked() error {
	l := m.log
	for i := max(l.segments.floor(m.future.End()), 0); i < len(l.segments) &&
		m.future.End() < l.End(); i++ {
		v := l.viewLocked(i, m.future.End())
		if v.size == 0 {
			continue
		}
		// a damaged index was met, and mended, while the rest was copied
		if err := v.loadEntries(); err != nil {
			return err
		}
		if err := m.copySegmentTail(&v); err != nil {
			return err
		}
	}
	return nil
}

func (m *move) copySegmentTail(v *view) error {
	l := m.log
	h, err := l.env.fds.reader(l.env.fs, v.seg, v.folder)
	if err != nil {
		return err
	}
	defer h.Unpin()
	sc := newScan(h.file, v.size)
	defer sc.close()
	b, _, pos, err := v.find(&sc, m.future.End())
	if err != nil || b == nil {
		return err
	}
	tail := make([]byte, v.size-pos)
	if _, err := h.file.ReadAt(tail, pos); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	_, err = m.future.AppendFollower(tail)
	return err
}

// exchangeLocked lets the log go on in the copy: Log.mu is held, of both.
func (m *move) exchangeLocked() {
	l, f, from, gone := m.log, m.future, m.log.dir, m.log.segments
	l.left = &leftFolder{from, l.folder}
	l.dir, l.folder, l.snapshots = m.to, f.folder, f.snapshots
	l.home.Store(m.to)
	l.setSegmentsLocked(f.segments)
	l.dirty = f.dirty
	l.epochs.Unsure()
	l.unsynced = newNames{folder: true, contents: true, final: true}
	l.recoveryPoint.Store(f.recoveryPoint.Load())
	// what the copy alone has on disk doesn't count before the copy does
	l.flushed.Store(min(l.flushed.Load(), f.flushed.Load()))
	f.err = errDeleted
	m.to.mu.Lock()
	delete(m.to.future, l.tp)
	m.to.mu.Unlock()
	m.to.addLog(l)
	for _, s := range gone {
		l.env.fds.drop(s)
		l.env.indexes.drop(s)
	}
}

// leave is leaveFlushLocked for a second try: the first one met a full disk.
func (m *move) leave() error {
	m.log.flushMu.Lock()
	after, err := m.leaveFlushLocked()
	m.log.flushMu.Unlock()
	after()
	return err
}

// leaveFlushLocked flushes the moved log and gives up its old folder: the log's flushMu is held.
// What goes wrong in the old directory takes that one offline.
func (m *move) leaveFlushLocked() (after func(), err error) {
	l := m.log
	save := save{log: l}
	if after, err = save.allFlushLocked(); err != nil {
		return after, err
	}
	left := l.leaving()
	if left == nil { // it was deleted meanwhile
		return after, nil
	}
	logFolder{l}.leaveFlushLocked(folderDeleted)
	l.changes.Add(1)
	l.env.opt.Logger.Info("partition moved to another log directory", "partition", l.tp.String(),
		"from", left.dir.path, "to", m.to.path)
	return after, nil
}

// futures lists the copies under way into the directory.
func (d *logDir) futures() []*Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make([]*Log, 0, len(d.future))
	for _, l := range d.future {
		out = append(out, l)
	}
	sortLogs(out)
	return out
}
