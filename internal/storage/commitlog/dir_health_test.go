package commitlog

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

func TestStallDetection(t *testing.T) {
	for kind, want := range map[vfs.OpKind]Stall{
		vfs.OpReadAt: StalledReads, vfs.OpWriteAt: StalledWrites, vfs.OpDatasync: StalledSyncs,
	} {
		synctest.Test(t, func(t *testing.T) {
			var hung atomic.Bool
			resumed := make(chan struct{})
			opt := testOptions("/a", "/ab")
			opt.Probe = true
			d := openDirs(t, vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
				if hung.Load() && (op.Kind == kind || op.Kind == vfs.OpSync && want == StalledSyncs) && strings.HasPrefix(op.Path, "/ab/") {
					<-resumed
				}
				return nil
			}), opt)
			ctx, cancel := context.WithCancel(t.Context())
			defer synctest.Wait()
			defer cancel()
			go d.Run(ctx)
			check := func(after time.Duration, want Stall) {
				t.Helper()
				time.Sleep(after)
				if other, got := d.dirs[0].health.Stall(), d.dirs[1].health.Stall(); got != want || other != 0 {
					t.Errorf("%v: stalled %q, want %q; other directory %q", kind, got, want, other)
				}
			}
			hung.Store(true)
			go vfs.ReadFile(d.env.fs, "/ab/"+metaPropertiesFile)
			check(7500*time.Millisecond, 0)
			check(4*time.Second, want)
			check(time.Minute, want)
			close(resumed)
			check(4*time.Second, 0)
			if n := d.Counters().Stalls.Load(); n != 1 {
				t.Errorf("%v: counted %d stalls", kind, n)
			}
		})
	}
}

type markCounter struct{ atomic.Int32 }

func (c *markCounter) Mark() { c.Add(1) }

func TestIsolate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, slow, fast := &Isolator{Timeout: time.Second}, &DirHealth{hasOtherDirs: true}, &DirHealth{hasOtherDirs: true}
		sleep := func(d time.Duration) time.Duration { time.Sleep(d); return d }
		var w markCounter
		_, late, ok := Isolate(in, slow, &w, sleep, time.Minute)
		if ok || late == nil || late.Done() {
			t.Fatalf("slow call: got late %v, ok %v, want a pending call", late, ok)
		}
		if _, late, ok := Isolate(in, slow, &w, sleep, 0); ok || late != nil {
			t.Error("a call was started on a blocked directory")
		}
		if got, _, ok := Isolate(in, fast, &w, sleep, 1); !ok || got != 1 {
			t.Errorf("other directory: got %v, %v", got, ok)
		}
		got := late.Wait()
		synctest.Wait()
		if _, _, ok := Isolate(in, slow, &w, sleep, 0); !ok || got != time.Minute || w.Load() != 1 {
			t.Errorf("after unblocking: got ok %v, late result %v, %d marks, want true, 1m, 1", ok, got, w.Load())
		}
	})
}

func TestIsolateDoesNotAllocateWithOneDirectory(t *testing.T) {
	var in Isolator
	dir, first := new(DirHealth), func(a [64]int) int { return a[0] }
	if n := testing.AllocsPerRun(10, func() { Isolate(&in, dir, nil, first, [64]int{}) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
