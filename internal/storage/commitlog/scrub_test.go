package commitlog

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// startScrubber opens the directories and runs the scrubber of the first one. stop shuts them down cleanly.
func startScrubber(t *testing.T, fsys vfs.FS, opt DirsOptions, scrub ScrubOptions) (d *Dirs, stop func()) {
	opt.Now = time.Now
	d = openDirs(t, fsys, opt)
	d.SetScrub(scrub)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { (&scrubber{dirs: d, dir: d.dirs[0]}).run(ctx) })
	return d, func() {
		cancel()
		wg.Wait()
		must(t, d.Close())
	}
}

var dailyScrub = ScrubOptions{Interval: 24 * time.Hour, BytesPerSecond: 1 << 20}

// TestScrubFindsCorruption corrupts a log that was verified before, and that no client reads afterwards.
func TestScrubFindsCorruption(t *testing.T) {
	for name := range newRepairFixture(t).corruptions() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newRepairFixture(t)
				d, stop := startScrubber(t, f.fs, f.opt, dailyScrub)
				defer stop()
				l := d.Get(repairTP)
				readAll(t, l)
				time.Sleep(time.Hour)
				if c := d.Counters(); l.Corruption() != nil || c.ScrubPasses.Load() != 1 || c.ScrubbedBytes.Load() != l.Size() {
					t.Fatalf("%d passes read %d of %d bytes and found %v", c.ScrubPasses.Load(), c.ScrubbedBytes.Load(), l.Size(), l.Corruption())
				}
				f.corruptions()[name](t)
				time.Sleep(24 * time.Hour)
				if !errors.Is(l.Corruption(), protocol.ErrCorruptMessage) || d.Online() != 1 {
					t.Fatalf("corruption = %v", l.Corruption())
				}
			})
		})
	}
}

// TestScrubbedCorruptionIsRemembered checks that clients no longer get the corrupt bytes, and that a restart does not
// hide the corruption until the next pass.
func TestScrubbedCorruptionIsRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newRepairFixture(t)
		d, stop := startScrubber(t, f.fs, f.opt, dailyScrub)
		l := d.Get(repairTP)
		readAll(t, l)
		f.flip(t, 3, 70, 1)
		time.Sleep(time.Hour)
		if _, _, err := l.ReadBytes(nil, f.batches[3].BaseOffset(), 1<<20, l.End(), true); !errors.Is(err, protocol.ErrCorruptMessage) {
			t.Errorf("read of the corrupt batch: %v", err)
		}
		stop()
		d, stop = startScrubber(t, f.fs, f.opt, dailyScrub)
		defer stop()
		time.Sleep(time.Minute)
		if d.Get(repairTP).Corruption() == nil {
			t.Error("the corruption was forgotten")
		}
	})
}

func TestScrubOfUnreadableSector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newRepairFixture(t)
		d, stop := startScrubber(t, vfs.NewFault(f.fs, func(op vfs.Op) error {
			if op.Kind == vfs.OpReadAt && op.Path == f.files[1] {
				return syscall.EIO
			}
			return nil
		}), f.opt, dailyScrub)
		defer stop()
		time.Sleep(time.Hour)
		if d.Get(repairTP).Corruption() == nil || d.Online() != 1 {
			t.Errorf("corruption = %v with %d directories online", d.Get(repairTP).Corruption(), d.Online())
		}
	})
}

// fillLog writes a log of 1 MiB segments.
func fillLog(t *testing.T, fsys vfs.FS, opt DirsOptions, mebibytes int) (bytes int64) {
	cfg := opt.Config
	cfg.SegmentBytes = 1 << 20
	d := openDirs(t, fsys, opt)
	l := createLog(t, d, "t", cfg)
	for range mebibytes * 16 {
		mustAppend(t, l, batch(1, 65000, 1))
	}
	bytes = l.Size()
	must(t, d.Close())
	return bytes
}

func TestScrubRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, opt := vfs.NewMem(), testOptions("/d")
		size := fillLog(t, mem, opt, 4)
		d, stop := startScrubber(t, mem, opt, dailyScrub)
		defer stop()
		time.Sleep(scrubStartDelay)
		began := time.Now()
		for d.Counters().ScrubPasses.Load() == 0 {
			time.Sleep(time.Millisecond)
		}
		if took := time.Since(began); took.Seconds() < float64(size)/float64(dailyScrub.BytesPerSecond) {
			t.Errorf("a pass over %d bytes took %v", size, took)
		}
	})
}

// TestScrubSurvivesRestarts restarts the broker more often than a pass takes.
func TestScrubSurvivesRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, opt := vfs.NewMem(), testOptions("/d")
		fillLog(t, mem, opt, 8)
		var passes int64
		for range 8 {
			d, stop := startScrubber(t, mem, opt, ScrubOptions{Interval: 24 * time.Hour, BytesPerSecond: 16 << 10})
			time.Sleep(scrubStartDelay + 3*time.Minute)
			stop()
			passes += d.Counters().ScrubPasses.Load()
		}
		if passes != 1 {
			t.Errorf("%d passes were completed, want 1", passes)
		}
	})
}

// TestIdleScrubber checks that the scrubber of an empty directory does no I/O, and runs once per interval.
func TestIdleScrubber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ops atomic.Int64
		d, stop := startScrubber(t, vfs.NewFault(vfs.NewMem(), func(vfs.Op) error {
			ops.Add(1)
			return nil
		}), testOptions("/d"), dailyScrub)
		defer stop()
		synctest.Wait()
		ops.Store(0)
		time.Sleep(47 * time.Hour)
		d.SetScrub(ScrubOptions{})
		time.Sleep(48 * time.Hour)
		if passes := d.Counters().ScrubPasses.Load(); ops.Load() != 0 || passes != 2 {
			t.Errorf("%d file operations and %d passes, want 0 and 2", ops.Load(), passes)
		}
	})
}

// TestScrubOfChangingLog appends, compacts, truncates and deletes records during the scrubber's reads. None of that
// may block or be mistaken for corruption.
func TestScrubOfChangingLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opt := testOptions("/d")
		cfg := opt.Config
		cfg.Compact, cfg.SegmentBytes = true, 400<<10
		var scrubbing atomic.Bool
		d, stop := startScrubber(t, vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
			if op.Kind == vfs.OpReadAt && scrubbing.Load() && strings.HasSuffix(op.Path, logSuffix) {
				time.Sleep(time.Second) // the log changes while the read is in flight
			}
			return nil
		}), opt, ScrubOptions{Interval: time.Second, BytesPerSecond: 1 << 20})
		defer stop()
		l := createLog(t, d, "t", cfg)
		for i := range 300 {
			b := record.NewBuilder(record.None, 0)
			b.Append(1, []byte{byte(i * i % 17)}, make([]byte, 50<<10))
			began := time.Now()
			mustAppend(t, l, b.Build())
			switch {
			case i%7 == 6:
				must(t, l.Truncate(l.End()-1))
			case i%23 == 22:
				l.UpdateHighWatermark(l.End() - 1)
				must(t, errors.Join(l.Flush(), d.CleanNow(t.Context(), l)))
			}
			if time.Since(began) > 0 {
				t.Fatalf("step %d waited for the scrubber", i)
			}
			scrubbing.Store(true)
			time.Sleep(700*time.Millisecond + time.Nanosecond)
			synctest.Wait()
			scrubbing.Store(false)
		}
		if l.Corruption() != nil || d.Counters().ScrubPasses.Load() < 3 {
			t.Errorf("%d passes found %v", d.Counters().ScrubPasses.Load(), l.Corruption())
		}
	})
}
