package commitlog

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// createLogs creates n partitions of one topic, each with a batch of the given size, or empty if it is 0.
func createLogs(t *testing.T, d *Dirs, n, size int, cfg LogConfig) {
	t.Helper()
	for i := range int32(n) {
		l, err := d.Create(TP{Topic: "many", Partition: i}, protocol.UUID{1}, cfg)
		if err != nil {
			t.Fatal(err)
		}
		if size > 0 {
			appendCommitted(t, l, batch(1, size, 1_700_000_000_000))
		}
	}
}

// resolveCountingFS counts Resolve, which vfs.NewFault does not intercept. It costs a system call per path element.
type resolveCountingFS struct {
	vfs.FS
	count *atomic.Int64
}

func (f resolveCountingFS) Resolve(name string) (string, error) {
	f.count.Add(1)
	return f.FS.Resolve(name)
}

func TestFileOperationsPerLoadedLog(t *testing.T) {
	for _, test := range []struct {
		size  int
		clean bool
		limit int64
	}{{0, true, 5}, {100, true, 21}, {100, false, 12}} {
		const logs = 20
		fs, opt := vfs.NewVolatile(), testOptions("/data")
		d := openDirs(t, fs, opt)
		createLogs(t, d, logs, test.size, opt.Config)
		if !test.clean {
			d.unlock()
		} else if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		var ops atomic.Int64
		openDirs(t, resolveCountingFS{vfs.NewFault(fs, func(op vfs.Op) error {
			if strings.Contains(op.Path, "many-") {
				ops.Add(1)
			}
			return nil
		}), &ops}, opt)
		if got := ops.Load(); got > test.limit*logs {
			t.Errorf("%+v: %d operations for %d logs", test, got, logs)
		}
	}
}

// The periodic tasks of an idle directory neither access the disk nor allocate for each log.
func TestIdleTasksDoNoWorkPerLog(t *testing.T) {
	const logs = 500
	var ops atomic.Int64
	opt := testOptions("/data")
	d := openDirs(t, vfs.NewFault(vfs.NewVolatile(), func(vfs.Op) error { ops.Add(1); return nil }), opt)
	createLogs(t, d, logs, 100, opt.Config)
	dir := d.dirs[0]
	for name, task := range map[string]func(){
		"checkpoints": func() { _ = dir.checkpointer.writeNow(allCheckpoints) },
		"retention":   func() { dir.enforceRetention(t.Context()) },
		"producers":   func() { dir.expireProducers(t.Context()) },
		"cleaner":     func() { d.cleaner.next() },
	} {
		task()
		task() // the buffers have their final size
		ops.Store(0)
		const runs = 100 // averages out other goroutines' allocations
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range runs {
			task()
		}
		runtime.ReadMemStats(&after)
		if bytes := (after.TotalAlloc - before.TotalAlloc) / runs; bytes > 4*logs || ops.Load() > 0 {
			t.Errorf("%s: %d bytes allocated per run, %d file operations; want none", name, bytes, ops.Load())
		}
	}
}

// Small logs are loaded with more concurrency than num.recovery.threads.per.data.dir, and large ones are not.
func TestLoadConcurrency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, opt := vfs.NewVolatile(), testOptions("/data")
		d := openDirs(t, fs, opt)
		createLogs(t, d, manyLogs, 0, opt.Config)
		for i := range 5 {
			mustAppend(t, createLog(t, d, fmt.Sprint("large", i), opt.Config), batch(1, 2*smallRecoveryBytes, 1))
		}
		d.unlock()
		release := make(chan struct{})
		var small, large atomic.Int64
		blocking := vfs.NewFault(fs, func(op vfs.Op) error {
			switch {
			case op.Kind == vfs.OpReadDir && strings.Contains(op.Path, "many-"):
				small.Add(1)
				<-release
			case op.Kind == vfs.OpReadAt && strings.HasSuffix(op.Path, logSuffix):
				large.Add(1)
				<-release
			}
			return nil
		})
		go func() {
			if _, err := OpenDirs(blocking, opt); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		if small.Load() != loadWorkers-5 || large.Load() != 2 {
			t.Errorf("%d small and %d large logs are being read, want %d and 2", small.Load(), large.Load(), loadWorkers-5)
		}
		close(release)
		synctest.Wait()
	})
}

func TestCleanerScanSelectsSeveralOfManyLogs(t *testing.T) {
	opt := testOptions("/data")
	d := openDirs(t, vfs.NewVolatile(), opt)
	createLogs(t, d, logsPerCandidate, 0, opt.Config)
	for _, topic := range []string{"a", "b"} {
		l := createLog(t, d, topic, compactConfig())
		appendCommitted(t, l, keyedBatch(record.None, 0, 2, 2, 100))
		if err := errors.Join(l.Roll(), l.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	first := d.cleaner.next()
	d.CleanerCounters().LastScan.Store(0)
	if second := d.cleaner.next(); first == nil || second == nil || first == second {
		t.Errorf("selected logs %p and %p, want two different ones", first, second)
	}
	if d.CleanerCounters().LastScan.Load() != 0 {
		t.Error("the second log took another scan")
	}
}

// Items that are added after a directory was dropped belong to a new directory of the same name.
func TestTrashDropsOnlyEarlierItemsOfDirectory(t *testing.T) {
	var removed []string
	fs := vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error { removed = append(removed, op.Path); return nil })
	trash := &newLogDir(&env{opt: new(DirsOptions)}, "/data").trash
	trash.add("/data/t-1/old", 0, 0)
	trash.add("/data/t-10/other", 0, time.Minute)
	trash.dropUnder("/data/t-1")
	trash.add("/data/t-1/new", 0, time.Hour)
	trash.removeDue(t.Context(), fs, slog.New(slog.DiscardHandler), time.Now().Add(2*time.Hour))
	if got, want := strings.Join(removed, " "), "/data/t-10/other /data/t-1/new"; got != want || len(trash.groups) > 0 {
		t.Errorf("removed %s, want %s; %d groups remain", got, want, len(trash.groups))
	}
}

func TestSortedLogsFollowsMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var sorted sortedLogs
	m := make(map[TP]*Log)
	for range 500 {
		before, version := sorted.list(m)
		kept := slices.Clone(before)
		for range random.IntN(6) {
			tp := TP{Topic: fmt.Sprint("t", random.IntN(3)), Partition: random.Int32N(12)}
			if random.IntN(2) == 0 {
				delete(m, tp)
			} else {
				m[tp] = &Log{tp: tp}
			}
			sorted.markChanged(tp)
		}
		want := slices.SortedFunc(maps.Values(m), func(a, b *Log) int { return a.tp.Compare(b.tp) })
		got, next := sorted.list(m)
		if !slices.Equal(got, want) || !slices.Equal(before, kept) || next == version && !slices.Equal(got, before) {
			t.Fatalf("version %d is %v, want %v; version %d was %v and is now %v", next, got, want, version, kept, before)
		}
	}
}
