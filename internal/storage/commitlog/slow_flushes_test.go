package commitlog

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

func TestSlowFlushDetection(t *testing.T) {
	for name, c := range map[string]struct {
		segmentTime, blockTime time.Duration // of a sync
		isCached, wantSlow     bool
		hasSlowFollowers       bool
		burst                  int // bytes that are written first
	}{
		"frozen disk":                    {segmentTime: 20 * time.Second, blockTime: 20 * time.Second, wantSlow: true},
		"slow disk":                      {segmentTime: 2 * time.Second, blockTime: 2 * time.Second, wantSlow: true},
		"slow disk behind a burst":       {segmentTime: 2 * time.Second, blockTime: 2 * time.Second, burst: 24 << 20},
		"slow disk with slow followers":  {segmentTime: 2 * time.Second, blockTime: 2 * time.Second, hasSlowFollowers: true},
		"busy disk":                      {segmentTime: 700 * time.Millisecond, blockTime: 700 * time.Millisecond},
		"large flush on a healthy disk":  {segmentTime: 10 * time.Second, blockTime: 5 * time.Millisecond},
		"slow disk that nobody waits on": {segmentTime: 2 * time.Second, blockTime: 2 * time.Second, isCached: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var notifications atomic.Int64
				opt := journalOptions(0, "/a")
				opt.Config.WriteThrough, opt.Config.FlushMessages = !c.isCached, 2
				opt.Probe, opt.OnSlowFlushes = true, func() { notifications.Add(1) }
				opt.HasSlowFollowers = func(*DirHealth, time.Duration) bool { return c.hasSlowFollowers }
				f := startJournaling(t, opt)
				l := f.create("t")
				f.setHook(func(op vfs.Op) error {
					if op.Kind == vfs.OpDatasync && strings.HasSuffix(op.Path, logSuffix) {
						time.Sleep(c.segmentTime)
					} else if op.Kind == vfs.OpDatasync {
						time.Sleep(c.blockTime)
					}
					return nil
				})
				mustAppend(t, l, batch(2, 10+c.burst/2, 1))
				time.Sleep(1600 * time.Millisecond)
				for range 100 { // It stays slow although nothing more is written.
					if got := l.Health().HasSlowFlushes(); got != c.wantSlow {
						t.Fatalf("got slow flushes %v, want %v", got, c.wantSlow)
					}
					time.Sleep(300 * time.Millisecond)
				}
				f.setHook(func(vfs.Op) error { return nil })
				time.Sleep(c.blockTime + 3*time.Second)
				if l.Health().HasSlowFlushes() || (notifications.Load() == 1) != c.wantSlow {
					t.Errorf("got %d notifications, and slow flushes %v after the recovery", notifications.Load(), l.Health().HasSlowFlushes())
				}
			})
		})
	}
}

func TestRecentCommitWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h DirHealth
		for range 100 {
			h.RecordCommitWait(AsLeader, time.Now().Add(-5*time.Millisecond), 4*time.Millisecond)
			time.Sleep(time.Second)
		}
		all, recent := h.CommitWaits(AsLeader)
		if all != (CommitWaits{100, 500 * time.Millisecond, 400 * time.Millisecond}) || recent.Count != 40 {
			t.Errorf("got %+v, of which %+v are recent", all, recent)
		}
		time.Sleep(2 * recentWaitsPeriod)
		if _, recent := h.CommitWaits(AsLeader); recent != (CommitWaits{}) {
			t.Errorf("got the recent waits %+v after an idle minute", recent)
		}
	})
}

// A trickle of writes keeps a slow disk flushing all the time, but leaves nearly all of its throughput to other work.
func TestFlushesDoNotPauseBackgroundWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startJournaling(t, journalOptions(0, "/a"))
		l, job := f.create("t"), f.dirs.Pacer().NewJob()
		f.setHook(func(op vfs.Op) error {
			if op.Kind == vfs.OpDatasync {
				time.Sleep(20 * time.Millisecond)
			}
			return nil
		})
		f.write(l, 'a', 10)
		if pause := job.Charge(10 * time.Millisecond); pause != 0 {
			t.Errorf("background work paused for %v", pause)
		}
	})
}
