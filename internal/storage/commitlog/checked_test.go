package commitlog

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

func TestCheckedRangesRemove(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const size = 24
		c := checkedRanges{from: size - 6, to: size}
		var want [size]bool
		set := func(from, to int64, isChecked bool) {
			for i := from; i < to; i++ {
				want[i] = isChecked
			}
		}
		set(c.from, c.to, true)
		for range 10 {
			from := rapid.Int64Range(0, size-1).Draw(t, "from")
			to := rapid.Int64Range(from+1, size).Draw(t, "to")
			adds := rapid.Bool().Draw(t, "adds")
			if adds {
				c.add(from, to)
			} else {
				c.remove(from, to)
			}
			set(from, to, adds)
			for i := range int64(size) {
				isWithin := len(c.appendWithin(nil, i, i+1)) > 0
				if c.covers(i, i+1) != want[i] || isWithin != want[i] {
					t.Fatalf("byte %d of %+v: want checked=%v", i, c, want[i])
				}
			}
		}
	})
}

// realLog is a log on the real file system, with a clock that the test sets.
type realLog struct {
	*Log
	now         time.Time
	wasReadBack bool
}

func newRealLog(t *testing.T) *realLog {
	l := &realLog{now: time.Now()}
	opt := testOptions(t.TempDir())
	opt.Now = func() time.Time { return l.now }
	d := openDirs(t, vfs.OSWithSpareSpace(), opt)
	t.Cleanup(func() { must(t, d.Close()) })
	l.Log = createLog(t, d, "t", opt.Config)
	return l
}

func (l *realLog) file() vfs.File { return l.segments[0].handle.Load().file }

func (l *realLog) readFirst(t *testing.T) {
	_, _, err := l.ReadBytes(nil, 0, 1, l.End(), true)
	must(t, err)
}

// evictAndReadBack evicts the start of the log, and reads the first batch with 1 MiB of readahead.
func (l *realLog) evictAndReadBack(t *testing.T) {
	vfs.Evict(l.file(), 0, writebackStep)
	l.wasReadBack = !vfs.IsCached(l.file(), 0, 1<<20)
	l.readFirst(t)
	_, err := l.file().ReadAt(make([]byte, 1<<20), 0)
	must(t, err)
}

// The system may evict pages at any time, or be unable to, so the test compares with what it reports.
func TestChecksLastWhileBytesAreCached(t *testing.T) {
	overwrite := func(t *testing.T, l *realLog) {
		time.Sleep(20 * time.Millisecond) // the resolution of file times
		flipByte(t, vfs.OS(), l.file().Name(), 500_000)
	}
	for name, tt := range map[string]struct {
		change  func(*testing.T, *realLog)
		forgets bool
	}{
		"unchanged": {func(*testing.T, *realLog) {}, false},
		"rolled": {func(t *testing.T, l *realLog) {
			time.Sleep(20 * time.Millisecond)
			must(t, l.Roll())
			must(t, l.Flush())
		}, false},
		"evicted": {func(t *testing.T, l *realLog) {
			must(t, l.Flush())
			vfs.Evict(l.file(), 0, writebackStep)
		}, false},
		"evicted after a renewal, and read back": {func(t *testing.T, l *realLog) {
			must(t, l.Flush())
			l.now = l.now.Add(2 * checkLifetime)
			l.readFirst(t)
			l.evictAndReadBack(t)
		}, false},
		"evicted before a renewal, and read back": {func(t *testing.T, l *realLog) {
			must(t, l.Flush())
			l.evictAndReadBack(t)
		}, false},
		"old":         {func(_ *testing.T, l *realLog) { l.now = l.now.Add(maxCheckLifetime) }, true},
		"overwritten": {overwrite, true},
		"overwritten before an append": {func(t *testing.T, l *realLog) {
			overwrite(t, l)
			time.Sleep(writerCheckInterval)
			mustAppend(t, l.Log, batch(1, 10, 1))
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newRealLog(t)
			for l.Size() < 2*minRenewedBytes {
				mustAppend(t, l.Log, batch(1, 65_000, 1))
			}
			tt.change(t, l)
			l.now = l.now.Add(2 * checkLifetime)
			wasCached := !l.wasReadBack && vfs.IsCached(l.file(), 0, 1<<20)
			l.readFirst(t)
			switch isChecked := l.segments[0].checked.covers(0, 1<<20); {
			case isChecked && (tt.forgets || !wasCached):
				t.Error("the first records still count as verified")
			case !isChecked && !tt.forgets && wasCached && vfs.IsCached(l.file(), 0, l.Size()):
				t.Error("cached records must be verified again")
			}
		})
	}
}

// A read that starts in the cache must notice an eviction in its last bytes, whatever its size limit.
func TestReadBoundsEncloseTheRead(t *testing.T) {
	l := newRealLog(t)
	for i := range 40 {
		mustAppend(t, l.Log, batch(1, []int{10, 3000, 65_000, 65_000, 500}[i%5], 1))
	}
	s := l.segments[0]
	l.mu.Lock()
	v := l.timeIndexViewLocked(s)
	l.mu.Unlock()
	must(t, v.loadEntries())
	for from := range l.End() {
		for _, maxBytes := range []int{0, 1, 4000, 70_000, 200_000, 1 << 30} {
			r, err := v.locate(s.handle.Load(), from, l.End(), maxBytes, true)
			must(t, err)
			begin, end := v.readBounds(from, maxBytes)
			if begin > r.from || end < r.to || end > r.to+4*65_000 {
				t.Errorf("%d bytes at offset %d: got bounds [%d, %d) for the range [%d, %d)", maxBytes, from, begin, end, r.from, r.to)
			}
		}
	}
}

// Eviction shows in the checks, which must not outlast it.
func TestOnlyUnreadFollowersAreEvicted(t *testing.T) {
	for _, role := range []string{"leader", "follower", "follower with a reader"} {
		l := newRealLog(t)
		for l.Size() < 2*writebackStep {
			b := batch(1, 65_000, 1)
			if role == "leader" {
				mustAppend(t, l.Log, b)
				continue
			}
			record.Batch(b).SetBaseOffset(l.End())
			record.Batch(b).SetLeaderEpoch(0)
			_, err := l.AppendFollower(b)
			must(t, err)
		}
		if role == "follower with a reader" {
			readAll(t, l.Log)
		}
		flusher := l.logDir().flusher
		queued, kind := flusher.next(backgroundFlush)
		if kind != flushBehind {
			t.Fatalf("%s: got flush kind %d, want only writeback", role, kind)
		}
		flusher.serve(queued, kind)
		if isEvicted := !l.segments[0].checked.covers(0, 1); isEvicted != (role == "follower") {
			t.Errorf("%s: got evicted=%v", role, isEvicted)
		}
		if l.FlushedOffset() != 0 {
			t.Errorf("%s: writeback counts as a flush", role)
		}
	}
}
