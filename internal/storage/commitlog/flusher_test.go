package commitlog

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// runDirs runs the background work until the test ends.
func runDirs(t *testing.T, d *Dirs) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := d.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	return func() { cancel(); <-done }
}

// TestLeadershipWritesNothing checks that a leadership change writes no files, because a broker may gain or lose
// thousands of partitions at once.
func TestLeadershipWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		fs := vfs.NewFault(vfs.NewMem(), func(vfs.Op) error {
			calls.Add(1)
			return nil
		})
		d := openDirs(t, fs, testOptions("/data"))
		defer runDirs(t, d)()
		l := createLog(t, d, "t", d.opt.Config)
		mustAppend(t, l, batch(1, 10, 0))
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(1050 * time.Millisecond) // until the recovery point is checkpointed, between ticks
		before := calls.Load()
		l.AssignEpochStart(7, l.End())
		synctest.Wait()
		if err := l.Truncate(l.End()); err != nil { // the next leader does not have epoch 7
			t.Fatal(err)
		}
		synctest.Wait()
		if n := calls.Load() - before; n != 0 {
			t.Errorf("leader epoch with no records made %d file system calls, want 0", n)
		}
		l.AssignEpochStart(8, l.End())
		before = calls.Load()
		if err := l.Flush(); err != nil { // as in a clean shutdown
			t.Fatal(err)
		}
		if n := calls.Load() - before; n != 0 {
			t.Errorf("flush after a leader epoch with no records made %d file system calls, want 0", n)
		}
	})
}

// TestGroupFlush checks that with flush.messages=1, appends are flushed immediately, share fsyncs, and wake their
// waiters.
func TestGroupFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		var syncs atomic.Int64
		fs := vfs.NewFault(mem, func(op vfs.Op) error {
			if op.Kind == vfs.OpDatasync {
				syncs.Add(1)
				time.Sleep(time.Millisecond)
			}
			return nil
		})
		d := openDirs(t, fs, testOptions("/data"))
		stop := runDirs(t, d)
		cfg := d.opt.Config
		cfg.FlushMessages = 1
		l := createLog(t, d, "t", cfg)
		var notified atomic.Int64
		l.SetOwner(Owner{Flushed: func(o record.Offset) { notified.Store(int64(o)) }})
		for i := range 200 {
			mustAppend(t, l, batch(1, 10, int64(i)))
			if i%50 == 0 {
				time.Sleep(100 * time.Microsecond)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := l.WaitFlushed(ctx, l.End()); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if l.FlushedOffset() != 200 || notified.Load() != 200 {
			t.Errorf("flushed to %d, owner notified of %d", l.FlushedOffset(), notified.Load())
		}
		if n := syncs.Load(); n > 20 {
			t.Errorf("got %d syncs for 200 consecutive appends, want at most 20", n)
		}
		stop()
		crashed := openDirs(t, mem.Crash(vfs.Synced, 0), testOptions("/data"))
		if end := crashed.Get(l.TP()).End(); end != 200 {
			t.Errorf("got log end offset %d after power loss, want 200", end)
		}
	})
}

// TestFlushConcurrency checks that awaited flushes run together and pass a backlog of background flushes, and that
// both kinds keep to their limits.
func TestFlushConcurrency(t *testing.T) {
	const syncTime, backlog = time.Second, 5 * maxBackgroundFlushes
	synctest.Test(t, func(t *testing.T) {
		var syncing atomic.Int64
		fs := vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
			if op.Kind == vfs.OpDatasync {
				syncing.Add(1)
				defer syncing.Add(-1)
				time.Sleep(syncTime)
			}
			return nil
		})
		d := openDirs(t, fs, testOptions("/data"))
		defer runDirs(t, d)()
		periodic, durable := d.opt.Config, d.opt.Config
		periodic.FlushMessages, durable.FlushMessages = 2, 1
		var background, awaited []*Log
		for i := range backlog {
			background = append(background, createLog(t, d, fmt.Sprint("background", i), periodic))
		}
		for i := range maxAwaitedFlushes {
			awaited = append(awaited, createLog(t, d, fmt.Sprint("awaited", i), durable))
		}
		checkSyncing := func(when string, want int64) {
			t.Helper()
			synctest.Wait()
			if got := syncing.Load(); got != want {
				t.Errorf("%s: got %d concurrent fsyncs, want %d", when, got, want)
			}
		}

		for _, l := range background {
			mustAppend(t, l, batch(2, 10, 1))
		}
		checkSyncing("with only background flushes", maxBackgroundFlushes)

		lastInBacklog := background[backlog-1]
		lastInBacklog.SetConfig(durable)
		for _, l := range awaited {
			mustAppend(t, l, batch(1, 10, 1))
		}
		checkSyncing("with one awaited flush too many", maxBackgroundFlushes+maxAwaitedFlushes)

		time.Sleep(syncTime)
		synctest.Wait()
		if lastInBacklog.FlushedOffset() != lastInBacklog.End() {
			t.Error("an awaited flush waited behind the background flushes of other logs")
		}
		time.Sleep(backlog * syncTime)
		for _, l := range append(background, awaited...) {
			if l.FlushedOffset() != l.End() {
				t.Errorf("%v was never flushed", l.TP())
			}
		}
	})
}

// TestFlushAge checks that no record stays unflushed for longer than flush.ms.
func TestFlushAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openDirs(t, vfs.NewMem(), testOptions("/data"))
		stop := runDirs(t, d)
		defer stop()
		cfg := d.opt.Config
		cfg.FlushAge = time.Second
		l := createLog(t, d, "t", cfg)
		for range 3 {
			end := l.End()
			mustAppend(t, l, batch(1, 10, 1))
			time.Sleep(900 * time.Millisecond)
			mustAppend(t, l, batch(1, 10, 1))
			synctest.Wait()
			if l.FlushedOffset() > end {
				t.Errorf("flushed to offset %d too early", l.FlushedOffset())
			}
			time.Sleep(101 * time.Millisecond)
			synctest.Wait()
			if l.FlushedOffset() != end+2 {
				t.Errorf("got flushed offset %d, want %d", l.FlushedOffset(), end+2)
			}
		}
	})
}

// TestFailedSync checks that the first failed fsync takes the directory offline and fails all waiters.
func TestFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		fs := vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
			if op.Kind == vfs.OpDatasync && broken.Load() {
				return syscall.EIO
			}
			return nil
		})
		opt := testOptions("/a", "/b")
		var offline atomic.Value
		opt.OnOffline = func(path string, _ error) { offline.Store(path) }
		d := openDirs(t, fs, opt)
		stop := runDirs(t, d)
		defer stop()
		l, other := createLog(t, d, "t", d.opt.Config), createLog(t, d, "u", d.opt.Config)
		mustAppend(t, l, batch(1, 10, 1))
		mustAppend(t, other, batch(1, 10, 1))
		broken.Store(true)
		if err := l.WaitFlushed(t.Context(), 1); !errors.Is(err, protocol.ErrKafkaStorageError) {
			t.Errorf("WaitFlushed with a failing sync: got %v, want KAFKA_STORAGE_ERROR", err)
		}
		broken.Store(false)
		if err := l.Flush(); err == nil {
			t.Error("Flush succeeded after a failed sync, want an error")
		}
		if _, err := l.AppendLeader(batch(1, 10, 1), 0, AppendOptions{}); !errors.Is(err,
			protocol.ErrKafkaStorageError) {
			t.Errorf("append to an offline directory: got %v, want KAFKA_STORAGE_ERROR", err)
		}
		if b, _, err := l.ReadBytes(nil, 0, 1000, 1, true); err != nil || len(b) == 0 {
			t.Errorf("read from an offline directory: %v", err)
		}
		mustAppend(t, other, batch(1, 10, 1))
		synctest.Wait()
		if offline.Load() != l.Dir() {
			t.Errorf("OnOffline was called with %v", offline.Load())
		}
	})
}

// TestBackgroundFlush checks that appends alone advance the recovery point, which bounds recovery time.
func TestBackgroundFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		d := openDirs(t, fs, testOptions("/data"))
		stop := runDirs(t, d)
		l := createLog(t, d, "t", d.opt.Config)
		big := batch(1, 1<<20-200, 1)
		for range 80 {
			mustAppend(t, l, big)
			synctest.Wait()
		}
		if left := l.End() - l.RecoveryPoint(); left > 40 {
			t.Errorf("got %d MiB above the recovery point, want at most 40", left)
		}
		time.Sleep(minCheckpointInterval)
		synctest.Wait()
		stop()
		crashed := openDirs(t, fs.Crash(vfs.Synced, 0), testOptions("/data"))
		if got := crashed.Get(l.TP()); got.End() < l.RecoveryPoint() ||
			got.RecoveryPoint() != l.RecoveryPoint() {
			t.Errorf("after crash: got end offset %d, recovery point %d, want recovery point %d", got.End(),
				got.RecoveryPoint(), l.RecoveryPoint())
		}
	})
}

// TestOpenFiles checks that all logs are usable while the number of open .log files stays within the limit.
func TestOpenFiles(t *testing.T) {
	opt := testOptions(t.TempDir())
	opt.MaxOpenFiles = 8
	d := openDirs(t, vfs.OSWithSpareSpace(), opt)
	var logs []*Log
	for i := range 40 {
		logs = append(logs, createLog(t, d, fmt.Sprint("t", i), opt.Config))
	}
	for round := range 5 {
		for i, l := range logs {
			mustAppend(t, l, batch(1, 100, int64(i)))
			if b, _, err := l.ReadBytes(nil, record.Offset(round), 1000, l.End(),
				true); err != nil || len(b) == 0 {
				t.Fatalf("read %d bytes: %v", len(b), err)
			}
			if n := d.OpenFiles(); n > opt.MaxOpenFiles {
				t.Fatalf("got %d open files, want at most MaxOpenFiles", n)
			}
		}
	}
	f, err := logs[0].Read(nil, 0, 1000, logs[0].End(), true)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Delete(logs[0]); err != nil { // the range stays valid
		t.Fatal(err)
	}
	b := make([]byte, f.Bytes)
	if _, err := f.Records[0].File.ReadAt(b, f.Records[0].Pos); err != nil {
		t.Fatal(err)
	}
	f.Records[0].Pin.Unpin()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if n := d.OpenFiles(); n != 0 {
		t.Fatalf("got %d open files after close, want 0", n)
	}
}

// TestAllocations checks that the hot paths do not allocate.
func TestAllocations(t *testing.T) {
	d := openDirs(t, vfs.OSWithSpareSpace(), testOptions(t.TempDir()))
	l := createLog(t, d, "t", d.opt.Config)
	plain := batch(4, 1000, 1)
	for range 2000 { // grow the indexes in advance
		mustAppend(t, l, plain)
	}
	if n := testing.AllocsPerRun(200, func() {
		if _, err := l.AppendLeader(plain, 0, AppendOptions{}); err != nil {
			t.Fatal(err)
		}
	}); n > 0 {
		t.Errorf("got %v allocations per append, want 0", n)
	}
	ranges := make(protocol.Records, 0, 4)
	o := record.Offset(0)
	if n := testing.AllocsPerRun(200, func() {
		f, err := l.Read(ranges, o, 16<<10, l.End(), true)
		if err != nil {
			t.Fatal(err)
		}
		f.Records[0].Pin.Unpin()
		o = f.Next % 4000
	}); n > 0 {
		t.Errorf("got %v allocations per read, want 0", n)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestLogStartOffsetIsCheckpointedPromptly checks that a follower's log start offset becomes durable without a
// waiter, so that a crash shortly afterwards does not restore deleted records.
func TestLogStartOffsetIsCheckpointedPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, opt := vfs.NewMem(), testOptions("/data")
		d := openDirs(t, fs, opt)
		stop := runDirs(t, d)
		defer stop()
		l := createLog(t, d, "t", opt.Config)
		mustAppend(t, l, batch(9, 10, 1))
		l.UpdateHighWatermark(9)
		for start := record.Offset(3); start < 6; start++ {
			if err := errors.Join(l.Flush(), l.SetStart(start)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * minCheckpointInterval)
			again := openDirs(t, fs.Crash(vfs.Synced, 0), opt)
			if got := again.Get(l.tp).Start(); got != start {
				t.Errorf("after crash: got log start offset %d, want %d", got, start)
			}
		}
	})
}
