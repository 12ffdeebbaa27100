package commitlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// SetStart moves the log start offset up, as DeleteRecords and a follower of one do: what lies
// below is not read any more, and segments that lie below it entirely are removed with the next
// pass of retention. An offset at or below the start changes nothing; one above the high watermark
// is OFFSET_OUT_OF_RANGE.
func (l *Log) SetStart(o record.Offset) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkLocked(); err != nil {
		return err
	}
	if o > l.HighWatermark() {
		return fmt.Errorf("%w: new start offset %d is above the high watermark %d",
			protocol.ErrOffsetOutOfRange, o, l.HighWatermark())
	}
	if o <= l.Start() {
		return nil
	}
	l.start.Store(int64(o))
	l.epochs.TruncateStart(o)
	l.dir.checkpointer.changed(logStarts)
	return nil
}

// FlushStart returns once the log start offset is on disk: after a crash it isn't below the one
// that SetStart has set. One write serves all logs of the directory whose start has moved.
func (l *Log) FlushStart() error {
	if l.leaving() != nil {
		l.flushMu.Lock() // until the move is on disk
		left := l.leaving()
		l.flushMu.Unlock()
		if left != nil {
			return fmt.Errorf("%w: the move of %s isn't on disk", protocol.ErrKafkaStorageError,
				l.tp)
		}
	}
	dir := l.logDir()
	err := dir.checkpointer.flushStarts()
	if !vfs.IsNoSpace(err) {
		return err
	}
	// The checkpoint needs a free block, which the deleted records provide.
	if _, err := l.Retain(); err != nil {
		return err
	}
	dir.emptyTrash(context.Background())
	return dir.checkpointer.flushStarts()
}

// FlushedStart returns an offset below which no record shows again after a crash. It follows the log start offset
// by itself, with the next checkpoint.
func (l *Log) FlushedStart() record.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.dir.checkpointer; c.saved.Load() < c.moved.Load() {
		return min(max(record.Offset(l.startSaved.Load()), l.segments[0].base), l.Start())
	}
	return l.Start()
}

// Retain removes what the configuration doesn't want kept: segments below the log start offset,
// then, with cleanup.policy=delete, the oldest of what exceeds retention.bytes, then of what is
// older than retention.ms. Only whole segments below the high watermark go. It returns how many
// went: none of a log that no topic has claimed.
func (l *Log) Retain() (int, error) {
	if !l.claimed.Load() {
		return 0, nil
	}
	r := removal{l}
	n, err := r.removeDue()
	if errors.Is(err, errDeleted) {
		return n, nil // the log was deleted after the caller listed it
	}
	return n, err
}

// removeDue removes segments by each rule of retention in turn.
func (r *removal) removeDue() (int, error) {
	n, err := r.removeWhile(r.belowStart())
	if err != nil || !r.log.Config().Delete {
		return n, err
	}
	for _, expired := range []expiry{r.exceeding(), r.outdated()} {
		m, err := r.removeWhile(expired)
		n += m
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// removal removes the oldest segments of a log. What is to go is decided and taken out of the
// list with Log.mu and Log.flushMu held; files are renamed with flushMu alone.
type removal struct{ log *Log }

// expiry tells whether a segment may go; next is where the one behind it begins. It is asked from
// the oldest on.
type expiry func(s *segment, next record.Offset) bool

func (r *removal) belowStart() expiry {
	start := r.log.Start()
	return func(_ *segment, next record.Offset) bool { return next <= start }
}

// exceeding: a segment goes only if what remains still is at least retention.bytes.
func (r *removal) exceeding() expiry {
	l := r.log
	limit := l.Config().RetentionBytes
	excess := l.Size() - limit
	return func(s *segment, _ record.Offset) bool {
		if limit < 0 || excess-s.size < 0 {
			return false
		}
		excess -= s.size
		return true
	}
}

func (r *removal) outdated() expiry {
	l := r.log
	age := l.Config().RetentionAge
	now := l.env.nowMs()
	return func(s *segment, _ record.Offset) bool {
		return age >= 0 && now-s.largestTimestamp() > age.Milliseconds()
	}
}

// removeWhile removes segments from the oldest on as long as they are expired: each is judged with
// the offset where the next one begins. The active segment goes last, after a new one was begun,
// and never if it is empty.
func (r *removal) removeWhile(expired expiry) (int, error) {
	l := r.log
	times := timeLookup{l}
	for _, s := range l.segmentsSnapshot() {
		if _, err := times.largest(s); err != nil {
			return 0, l.readError(err)
		}
	}
	l.flushMu.Lock()
	n, after, err := r.removeFlushLocked(expired)
	l.flushMu.Unlock()
	after()
	l.mu.Lock()
	retained := l.watch.owner.Retained
	l.mu.Unlock()
	if n > 0 && retained != nil {
		retained()
	}
	return n, err
}

// removeFlushLocked is removeWhile with flushMu held. after is to be called without a lock.
func (r *removal) removeFlushLocked(expired expiry) (n int, after func(), err error) {
	l := r.log
	after = func() {}
	l.mu.Lock()
	if err = l.checkLocked(); err == nil {
		n = r.countExpiredLocked(expired)
	}
	if n > 0 && n == len(l.segments) {
		tail{l}.rollLocked(l.End())
	}
	active := l.segments.active()
	nameless := n > 0 && !active.onDisk
	if nameless {
		err = tail{l}.createFileLocked(active)
	}
	// What tells how the log goes on, the name of its new first segment and the producers' state
	// there, must be on disk before the old segments go.
	unsaved := nameless && err == nil || n > 0 && err == nil && !l.segments[n].synced &&
		(n == len(l.segments)-1 || l.segments[n].snapshot != nil)
	l.mu.Unlock()
	if unsaved {
		save := save{log: l}
		after, err = save.allFlushLocked()
	}
	if n > 0 && vfs.IsNoSpace(err) && l.Err() == nil {
		n, err = r.prepareWithoutSpace(n)
	}
	if err == nil {
		err = r.dropSegments(n)
	}
	if err != nil {
		return 0, after, l.logDir().ioError("remove segments of "+l.tp.String(), err)
	}
	return n, after, nil
}

// prepareWithoutSpace prepares the removal of up to n segments when nothing can be written, and
// returns how many may be removed. It makes only the new first segment's directory entry durable.
// The producer snapshot follows with the next flush; a crash before that forgets producers whose
// records were all removed.
func (r *removal) prepareWithoutSpace(n int) (int, error) {
	l := r.log
	l.mu.Lock()
	for n > 0 && !l.segments[n].onDisk {
		n--
	}
	folder := l.folder
	l.dir.flusher.request(l, flushAll)
	l.mu.Unlock()
	return n, l.env.fs.SyncDir(folder)
}

func (r *removal) countExpiredLocked(expired expiry) int {
	l := r.log
	hw := l.HighWatermark()
	for i, s := range l.segments {
		next := l.End()
		if i+1 < len(l.segments) {
			next = l.segments[i+1].base
		} else if s.size == 0 {
			return i
		}
		if next > hw || !expired(s, next) {
			return i
		}
	}
	return len(l.segments)
}

// dropSegments takes the n oldest segments out of the log. Their files are renamed and go after
// file.delete.delay.ms.
func (r *removal) dropSegments(n int) error {
	l := r.log
	if n == 0 {
		return nil
	}
	l.mu.Lock()
	gone := l.segments[:n]
	l.setSegmentsLocked(slices.Clone(l.segments[n:]))
	first := l.segments[0].base
	if first > l.Start() {
		l.start.Store(int64(first))
		l.epochs.TruncateStart(first)
		l.dir.checkpointer.changed(logStarts)
	}
	if int64(first) > l.recoveryPoint.Load() {
		l.recoveryPoint.Store(int64(first))
	}
	l.unsynced.contents = true
	folder, delay, trash := l.folder, l.cfg.FileDeleteDelay, &l.dir.trash
	l.mu.Unlock()
	l.env.counters.DeletedSegments.Add(int64(n))
	for _, s := range gone {
		if err := r.retireSegment(s, folder, trash, delay); err != nil {
			return err
		}
	}
	return nil
}

// retireSegment renames a segment's files and leaves them to the trash.
func (r *removal) retireSegment(s *segment, folder string, trash *trash,
	delay time.Duration,
) error {
	l := r.log
	l.mu.Lock()
	l.snapshots = l.snapshots.without(s.base)
	l.mu.Unlock()
	suffixes := append(slices.Clone(segmentSuffixes), snapshotSuffix)
	return l.env.retireFiles(s, folder, suffixes, trash, delay)
}
