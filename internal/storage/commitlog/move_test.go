package commitlog

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestMove moves a log to another directory while it is appended to and read.
func TestMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		opt := testOptions("/a", "/b")
		opt.Config.SegmentBytes = 50_000
		d := openDirs(t, fs, opt)
		l := createLog(t, d, "t", opt.Config)
		var want []byte
		add := func() {
			b := batch(3, 200, 7)
			mustAppend(t, l, b)
			want = append(want, b...)
		}
		for range 300 {
			add()
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			if err := d.Run(ctx); err != nil {
				t.Error(err)
			}
		}()
		if l.Dir() != "/a" {
			t.Fatalf("got log directory %s, want /a", l.Dir())
		}
		if err := d.Move(l, "/b"); err != nil {
			t.Fatal(err)
		}
		for range 100 {
			add()
		}
		synctest.Wait()
		if l.Dir() != "/b" {
			t.Fatalf("got log directory %s after the move, want /b", l.Dir())
		}
		add()
		if !bytes.Equal(readAll(t, l), want) {
			t.Fatal("moved log has different contents")
		}
		cancel()
		<-done
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		d = openDirs(t, fs, opt)
		l = d.Get(TP{Topic: "t", Partition: 0})
		if l == nil || l.Dir() != "/b" || !bytes.Equal(readAll(t, l), want) {
			t.Fatal("moved log differs after a restart")
		}
	})
}

// moveFixture creates two directories, with a log of ten batches in /a.
func moveFixture(t *testing.T) (*vfs.Mem, DirsOptions, *Dirs, *Log) {
	t.Helper()
	fs, opt := vfs.NewMem(), testOptions("/a", "/b")
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "t", opt.Config)
	for i := range 10 {
		mustAppend(t, l, batch(1, 100, int64(i)))
	}
	if l.Dir() != "/a" {
		t.Fatalf("got log directory %s, want /a", l.Dir())
	}
	return fs, opt, d, l
}

// listPartitionDirs lists the partition directories of both log directories, without their random parts.
func listPartitionDirs(t *testing.T, fs vfs.FS) string {
	t.Helper()
	var out []string
	for _, dir := range []string{"/a", "/b"} {
		entries, err := fs.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			if e.IsDir {
				tp, kind, _ := parsePartitionDir(e.Name)
				out = append(out, dir+"/"+tp.String()+dirSuffixes[kind])
			}
		}
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

// TestMoveOfADeletedLog checks that deleting a log with a pending or canceled move also deletes its future log.
func TestMoveOfADeletedLog(t *testing.T) {
	fs, _, d, l := moveFixture(t)
	if err := d.Move(l, "/b"); err != nil {
		t.Fatal(err)
	}
	if got := listPartitionDirs(t, fs); got != "/a/t-0 /b/t-0-future" {
		t.Fatalf("pending move: got %s, want /a/t-0 /b/t-0-future", got)
	}
	if err := d.Delete(l); err != nil {
		t.Fatal(err)
	}
	if got := listPartitionDirs(t, fs); got != "/a/t-0-delete /b/t-0-delete" {
		t.Errorf("after deletion: got %s, want /a/t-0-delete /b/t-0-delete", got)
	}
	if m := d.nextMove(); m != nil {
		t.Error("move is still pending after deletion")
	}
}

// The flusher and DescribeLogDirs may use a future log after the switchover, with only its own lock.
func TestFutureLogSharesNoSegmentAfterMove(t *testing.T) {
	_, _, d, l := moveFixture(t)
	must(t, d.Move(l, "/b"))
	m := d.nextMove()
	must(t, m.run(t.Context()))
	m.to.flusher.serve(m.future, flushData|flushAll|flushBehind)
	before := m.future.Size()
	mustAppend(t, l, batch(1, 100, 10))
	if got := m.future.Size(); got != before {
		t.Errorf("an append to the moved log changed the size of its future log from %d to %d", before, got)
	}
}

// TestMoveCanceledAfterCatchUp cancels a move that has copied everything, and checks that the log stays in place.
func TestMoveCanceledAfterCatchUp(t *testing.T) {
	fs, _, d, l := moveFixture(t)
	if err := d.Move(l, "/b"); err != nil {
		t.Fatal(err)
	}
	m := d.nextMove()
	if err := m.resetIfStale(); err != nil {
		t.Fatal(err)
	}
	all := readAll(t, l)
	if _, err := m.future.AppendFollower(all); err != nil {
		t.Fatal(err)
	}
	if err := d.Move(l, "/a"); err != nil {
		t.Fatal(err)
	}
	if done, err := m.swapFlushLocked(); done || err == nil {
		t.Errorf("canceled move was completed: %v, %v", done, err)
	}
	d.dirs[1].trash.removeDue(t.Context(), fs, d.opt.Logger, time.Now().Add(time.Hour))
	m.abort() // as runMoves does after a failure
	if got := listPartitionDirs(t, fs); got != "/a/t-0" || !bytes.Equal(readAll(t, l), all) ||
		d.dirs[1].Err() != nil {
		t.Errorf("after canceling the move: unexpected directories %s or error %v", got, d.dirs[1].Err())
	}
}

// TestMoveCanceledDuringSwitchover checks that the log keeps the new files and its directory stays online.
func TestMoveCanceledDuringSwitchover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, _, d, l := moveFixture(t)
		if err := d.Move(l, "/b"); err != nil {
			t.Fatal(err)
		}
		m := d.nextMove()
		if err := m.resetIfStale(); err != nil {
			t.Fatal(err)
		}
		m.future.flushMu.Lock() // as swapFlushLocked does
		go m.abort()
		synctest.Wait()
		l.mu.Lock()
		err := m.copyTailLocked()
		m.future.mu.Lock()
		m.swapLocked()
		m.future.mu.Unlock()
		l.mu.Unlock()
		m.future.flushMu.Unlock()
		synctest.Wait()
		if got := listPartitionDirs(t, fs); err != nil || got != "/a/t-0 /b/t-0-future" || l.Dir() != "/b" ||
			d.dirs[1].Err() != nil {
			t.Errorf("%s, %v, %v", got, err, d.dirs[1].Err())
		}
	})
}

// TestMoveRejectsExistingDirectory checks that a move fails, and the destination stays online, if it holds a
// partition of the same name from another topic.
// A log this small is copied entirely while it is locked.
func TestMoveWithMissingIndex(t *testing.T) {
	f := newLossFixture(t, false)
	f.restart(t, func(t *testing.T, fsys *vfs.Mem) { must(t, fsys.Remove(lossSegment+indexSuffix)) })
	must(t, moveTo(f.dirs, f.log, "/b"))
	if f.log.Dir() != "/b" || !bytes.Equal(readAll(t, f.log), readAll(t, f.peer.Logs()[0])) {
		t.Errorf("the log is in %s, or its contents have changed", f.log.Dir())
	}
}

func TestMoveRejectsExistingDirectory(t *testing.T) {
	fs, _, d, l := moveFixture(t)
	put(t, fs, "/b/t-0/00000000000000000000.log", "mine")
	if err := d.Move(l, "/b"); err == nil {
		t.Error("move was accepted")
	}
	if got := listPartitionDirs(t, fs); got != "/a/t-0 /b/t-0" || d.dirs[1].Err() != nil {
		t.Errorf("%s, %v", got, d.dirs[1].Err())
	}
}

// TestMoveWithFullDestination fills the destination after the switchover. The log continues there, and the source is
// removed once the flush succeeds.
func TestMoveWithFullDestination(t *testing.T) {
	mem := vfs.NewMem()
	full := false
	var d *Dirs
	fs := vfs.NewFault(mem, func(op vfs.Op) error {
		if full && strings.HasPrefix(op.Path, "/b/t-0") && len(d.dirs[1].futures()) == 0 &&
			(op.Kind == vfs.OpCreate || op.Kind == vfs.OpOpenWrite) {
			return syscall.ENOSPC
		}
		return nil
	})
	d = openDirs(t, fs, testOptions("/a", "/b"))
	l := createLog(t, d, "t", DefaultLogConfig())
	mustAppend(t, l, batch(3, 100, 1))
	want := readAll(t, l)
	if err := d.Move(l, "/b"); err != nil {
		t.Fatal(err)
	}
	m := d.nextMove()
	if err := m.resetIfStale(); err != nil {
		t.Fatal(err)
	}
	if _, err := m.future.AppendFollower(bytes.Clone(want)); err != nil {
		t.Fatal(err)
	}
	full = true
	if err := m.run(t.Context()); err == nil {
		t.Fatal("move succeeded on a full disk, want an error")
	}
	if got := listPartitionDirs(t, fs); got != "/a/t-0 /b/t-0-future" || d.nextMove() != m {
		t.Fatalf("full disk: got %s, want /a/t-0 /b/t-0-future and the move pending", got)
	}
	for name, truncateErr := range map[string]error{"partially": l.Truncate(1), "fully": l.TruncateFully(1)} {
		if !errors.Is(truncateErr, protocol.ErrKafkaStorageError) {
			t.Errorf("%s: truncated while the source still holds the removed records: %v", name, truncateErr)
		}
	}
	if o := l.FlushedOffset(); o != 0 {
		t.Errorf("%d counts as flushed, but a crash would restore the source, which lacks it", o)
	}
	if err := d.Move(l, "/a"); err == nil {
		t.Error("reverse move accepted before the previous one is durable")
	}
	if d.nextMove() != m {
		t.Error("move is no longer pending")
	}
	if err := l.FlushStart(); err == nil {
		t.Error("log start offset reported durable before the move is")
	}
	full = false
	if err := m.run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := listPartitionDirs(t, fs); got != "/a/t-0-delete /b/t-0" || !bytes.Equal(readAll(t, l), want) ||
		d.nextMove() != nil {
		t.Errorf("afterwards: %s", got)
	}
}

// TestOrphanedFutureLogIsKept checks that a future log without a readable current log is kept, because it may be the
// only copy.
func TestOrphanedFutureLogIsKept(t *testing.T) {
	mem, opt, d, l := moveFixture(t)
	if err := d.Move(l, "/b"); err != nil {
		t.Fatal(err)
	}
	d.unlock()
	offline := vfs.NewFault(mem, func(op vfs.Op) error {
		if op.Kind == vfs.OpReadDir && op.Path == "/a" {
			return errors.New("no disk")
		}
		return nil
	})
	d = openDirs(t, offline, opt)
	d.unlock()
	if got := listPartitionDirs(t, mem); got != "/a/t-0 /b/t-0-future" {
		t.Errorf("source disk missing: got %s, want /a/t-0 /b/t-0-future", got)
	}
	d = openDirs(t, mem, opt)
	if d.nextMove() == nil {
		t.Error("move did not resume after the disk returned")
	}
	d.unlock()
	if err := mem.RemoveAll("/a/t-0"); err != nil {
		t.Fatal(err)
	}
	d = openDirs(t, mem, opt)
	if got := listPartitionDirs(t, mem); got != "/b/t-0-future" {
		t.Errorf("source log missing: got %s, want /b/t-0-future", got)
	}
	if _, err := d.Create(TP{Topic: "t", Partition: 0}, protocol.UUID{9}, opt.Config); err != nil {
		t.Fatal(err)
	}
	d.unlock()
	openDirs(t, mem, opt)
	if got := listPartitionDirs(t, mem); got != "/a/t-0 /b/t-0-stray" {
		t.Errorf("topic recreated with the same name: got %s, want /a/t-0 /b/t-0-stray", got)
	}
}

// TestDuplicateLogsWithDifferentTopicIDs simulates a disk that was offline while its topic was recreated. The log
// with the current topic ID is used, regardless of length.
func TestDuplicateLogsWithDifferentTopicIDs(t *testing.T) {
	for _, swapped := range []bool{false, true} {
		fs, opt := vfs.NewMem(), testOptions("/a", "/b")
		ids := []protocol.UUID{{1}, {2}}
		if swapped {
			slices.Reverse(ids)
		}
		for i, dir := range opt.Paths {
			o := testOptions(dir)
			d := openDirs(t, fs, o)
			l, err := d.Create(TP{Topic: "t", Partition: 0}, ids[i], o.Config)
			if err != nil {
				t.Fatal(err)
			}
			for range 1 + 5*int(ids[i][0]) {
				mustAppend(t, l, batch(1, 100, 1))
			}
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 { // a restart changes nothing
			d := openDirs(t, fs, opt)
			if got := listPartitionDirs(t, fs); got != "/a/t-0 /b/t-0" {
				t.Fatalf("after a start: %s", got)
			}
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
		}
		d := openDirs(t, fs, opt)
		for d.Get(TP{Topic: "t", Partition: 0}).TopicID() != (protocol.UUID{1}) {
			if err := d.Quarantine(d.Get(TP{Topic: "t", Partition: 0})); err != nil {
				t.Fatal(err)
			}
		}
		if l := d.Get(TP{Topic: "t", Partition: 0}); l.End() != 6 || l.Err() != nil {
			t.Errorf("got log end offset %d, want 6 and the log online", l.End())
		}
	}
}

// TestMoveStartsWithinABatch moves a log whose start offset is inside its first batch, as
// DeleteRecords leaves it.
func TestMoveStartsWithinABatch(t *testing.T) {
	fs := vfs.NewMem()
	opt := testOptions("/a", "/b")
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "t", opt.Config)
	for range 3 {
		appendCommitted(t, l, batch(3, 200, 7))
	}
	if err := l.SetStart(4); err != nil {
		t.Fatal(err)
	}
	want, _, err := l.ReadBytes(nil, 4, 1<<20, l.End(), true)
	if err != nil {
		t.Fatal(err)
	}
	if err := moveTo(d, l, "/b"); err != nil {
		t.Fatal(err)
	}
	check := func() {
		t.Helper()
		got, next, err := l.ReadBytes(nil, 4, 1<<20, l.End(), true)
		if err != nil || !bytes.Equal(got, want) || next != 9 || l.Start() != 4 || l.End() != 9 ||
			l.Dir() != "/b" {
			t.Fatalf("%d bytes up to %d (%v), log %d to %d in %s; want %d bytes", len(got), next,
				err, l.Start(), l.End(), l.Dir(), len(want))
		}
	}
	check()
	if err := errors.Join(l.FlushStart(), d.Close()); err != nil {
		t.Fatal(err)
	}
	d = openDirs(t, fs, opt)
	l = d.Get(TP{Topic: "t", Partition: 0})
	check()
}

// TestFollowerStartsWithinABatch checks that an empty follower accepts the batch that contains its leader's log
// start offset, and that a non-empty one rejects a batch that starts below its end.
func TestFollowerStartsWithinABatch(t *testing.T) {
	d := openDirs(t, vfs.NewMem(), testOptions("/a"))
	l := createLog(t, d, "t", DefaultLogConfig())
	if err := l.TruncateFully(12); err != nil {
		t.Fatal(err)
	}
	b := record.Batch(batch(5, 10, 7))
	b.SetBaseOffset(10)
	if _, err := l.AppendFollower(b); err != nil {
		t.Fatal(err)
	}
	if l.Start() != 12 || l.End() != 15 || l.FlushedOffset() > 10 || l.RecoveryPoint() > 10 {
		t.Errorf("got offsets %d to %d, flushed offset %d, recovery point %d, want 12 to 15 and both at most 10", l.Start(), l.End(),
			l.FlushedOffset(), l.RecoveryPoint())
	}
	b.SetBaseOffset(14)
	if _, err := l.AppendFollower(b); !errors.Is(err, protocol.ErrCorruptMessage) {
		t.Errorf("batch overlapping the log end: got %v, want CORRUPT_MESSAGE", err)
	}
	if err := l.TruncateFully(20); err != nil {
		t.Fatal(err)
	}
	b.SetBaseOffset(10)
	if _, err := l.AppendFollower(b); !errors.Is(err, protocol.ErrCorruptMessage) {
		t.Errorf("batch ending below an empty log's end offset: got %v, want CORRUPT_MESSAGE", err)
	}
}
