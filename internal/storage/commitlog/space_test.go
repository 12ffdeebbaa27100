package commitlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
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

// TestDiskFull repeatedly fills and frees the disk, so that appends, rolls, flushes and checkpoints hit ENOSPC at
// every byte. Every error must be retriable, reads must continue, and no restart may be needed.
func TestDiskFull(t *testing.T) {
	for _, reserve := range []int64{0, 20_000} {
		fs := vfs.NewVolatile()
		fs.SetCapacity(200_000)
		opt := testOptions("/data")
		opt.Config.SegmentBytes, opt.Config.IndexInterval, opt.Config.FileDeleteDelay = 20_000, 500,
			0
		opt.Reserve = func(int64) int64 { return reserve }
		d := openDirs(t, fs, opt)
		l := createLog(t, d, "t", opt.Config)
		var want []byte // all that was acknowledged
		full := 0
		for i := range 200 {
			full += fillDisk(t, d, l, &want, 100+i*13)
			if got := readAll(t, l); !bytes.HasSuffix(want, got) || len(got) == 0 {
				t.Fatalf("cycle %d: the %d bytes read are not a suffix of the %d written", i, len(got),
					len(want))
			}
			l.UpdateHighWatermark(l.End())
			if err := l.SetStart(l.Start() + (l.End()-l.Start())*2/3); err != nil {
				t.Fatal(err)
			}
			if _, err := l.EnforceRetention(); err != nil && !errors.Is(err, protocol.ErrKafkaStorageError) {
				t.Fatal(err)
			}
			for _, dir := range d.dirs {
				dir.trash.removeDue(t.Context(), fs, opt.Logger, d.env.now().AddDate(100, 0, 0))
				dir.polledAt.Store(0)
			}
			if err := d.dirs[0].Err(); err != nil {
				t.Fatalf("cycle %d: %v", i, err)
			}
		}
		if full < 200 {
			t.Errorf("disk filled up %d times, want at least 200", full)
		}
		fillDisk(t, d, l, &want, 100) // retention may have removed all records
		fs.SetCapacity(0)
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		d = openDirs(t, fs, opt)
		if got := readAll(t, d.Get(TP{Topic: "t", Partition: 0})); !bytes.HasSuffix(want, got) || len(got) == 0 {
			t.Fatalf("after restart: the %d bytes read are not a suffix of the %d written", len(got),
				len(want))
		}
	}
}

// TestAppendsDetectFullDisk checks that appends alone enforce the reserve, without the periodic check in Dirs.Run.
func TestAppendsDetectFullDisk(t *testing.T) {
	const reserve = 400_000
	for _, capacity := range []int64{0, 3_000_000} {
		fs := vfs.NewVolatile()
		fs.SetCapacity(4_000_000)
		opt := testOptions("/data")
		opt.Capacity, opt.Reserve = capacity, func(int64) int64 { return reserve }
		d := openDirs(t, fs, opt)
		l := createLog(t, d, "t", opt.Config)
		d.dirs[0].pollSpace()
		var err error
		for err == nil {
			_, err = l.AppendLeader(batch(1, 10_000, 0), 0, AppendOptions{})
		}
		_, free, _ := fs.Usage("/")
		if capacity > 0 {
			free = capacity - l.Size()
		}
		if !errors.Is(err, protocol.ErrKafkaStorageError) || free > reserve || free < reserve-80_000 {
			t.Errorf("capacity %d: got %v with %d bytes free, want KAFKA_STORAGE_ERROR just below the reserve of %d", capacity, err, free, reserve)
		}
		d.dirs[0].polledAt.Store(0) // the next check runs with the log's lock held
		if _, err := l.AppendLeader(batch(1, 10_000, 0), 0, AppendOptions{}); !errors.Is(err, protocol.ErrKafkaStorageError) {
			t.Errorf("capacity %d: %v, but no space was freed", capacity, err)
		}
		// an offset commit or a transaction marker
		if _, err := l.AppendLeader(batch(1, 100, 0), 0, AppendOptions{Origin: OriginCoordinator}); err != nil {
			t.Errorf("capacity %d: coordinator append rejected: %v", capacity, err)
		}
	}
}

// TestOverheadIncludesDenseIndexes checks that a topic cannot pass off its indexes as other files.
func TestOverheadIncludesDenseIndexes(t *testing.T) {
	const batches = 5000
	opt := testOptions("/data")
	opt.Config.SegmentBytes = 1 << 30
	opt.Config.IndexInterval = 0
	l := createLog(t, openDirs(t, vfs.NewVolatile(), opt), "t", opt.Config)
	for n := range int64(batches) {
		if _, err := l.AppendLeader(batch(1, 1, n), 0, AppendOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(l.Roll(), l.Flush()); err != nil {
		t.Fatal(err)
	}
	if got := l.Space().Measure().Overhead; got < batches*(offsetEntrySize+timeEntrySize) {
		t.Errorf("got an overhead of %d bytes for %d entries in each index", got, batches)
	}
}

// fillDisk appends until the disk is full and returns the number of rejections.
func fillDisk(t *testing.T, d *Dirs, l *Log, want *[]byte, size int) (full int) {
	t.Helper()
	for n := 0; full < 3; n++ {
		buf := batch(1, size, int64(n))
		_, err := l.AppendLeader(buf, 0, AppendOptions{})
		if err == nil {
			*want = append(*want, buf...)
		} else if !errors.Is(err, protocol.ErrKafkaStorageError) {
			t.Fatalf("append to a full disk: %v", err)
		} else {
			full++
			d.dirs[0].polledAt.Store(0) // recheck free space immediately
		}
		if n%7 == 6 {
			if err := l.Flush(); err != nil && !errors.Is(err, protocol.ErrKafkaStorageError) {
				t.Fatalf("flush on a full disk: %v", err)
			}
		}
		if n%11 == 10 {
			if err := l.dir.checkpointer.writeNow(allCheckpoints); err != nil &&
				!errors.Is(err, protocol.ErrKafkaStorageError) {
				t.Fatalf("checkpoint on a full disk: %v", err)
			}
		}
		if err := d.dirs[0].Err(); err != nil {
			t.Fatalf("a full disk took the directory offline: %v", err)
		}
	}
	return full
}

// TestCreatePicksDirectoryWithSpace checks that new partitions go to a directory with free space, even if another is
// found to be full only during creation.
func TestCreatePicksDirectoryWithSpace(t *testing.T) {
	mem := vfs.NewMem()
	full := map[string]bool{}
	fs := vfs.NewFault(mem, func(op vfs.Op) error {
		if full[filepath.Dir(op.Path)] && op.Kind == vfs.OpMkdirAll {
			return syscall.ENOSPC
		}
		return nil
	})
	d := openDirs(t, fs, testOptions("/a", "/b", "/c"))
	create := func(topic, want string) {
		t.Helper()
		l, err := d.Create(TP{Topic: topic, Partition: 0}, protocol.UUID{1}, DefaultLogConfig())
		if want == "" {
			if !errors.Is(err, protocol.ErrKafkaStorageError) {
				t.Errorf("%s is made: %v", topic, err)
			}
		} else if err != nil || l.Dir() != want {
			t.Errorf("%s: %v, not in %s", topic, err, want)
		}
	}
	create("t0", "/a")
	create("t1", "/b")
	d.dirs[2].setFull(true) // known to be full, so tried last despite having the fewest logs
	create("t2", "/a")
	full["/b"] = true // discovered during creation
	create("t3", "/a")
	if !d.dirs[1].full.Load() || d.dirs[1].Err() != nil {
		t.Error("directory is not marked full, or is offline")
	}
	full["/a"], full["/c"] = true, true
	create("t4", "")
	full["/c"] = false
	create("t4", "/c")
	d.dirs[2].markOffline(errors.New("broken"))
	full["/a"] = false
	create("t5", "/a")
	if _, err := mem.Stat("/a/t4-0"); err == nil {
		t.Error("failed creation left a directory")
	}
}

// TestFlushStartIsCoalesced checks that consecutive FlushStart calls on many logs write the checkpoint once.
func TestFlushStartIsCoalesced(t *testing.T) {
	fs, opt := vfs.NewMem(), testOptions("/a")
	d := openDirs(t, fs, opt)
	var logs []*Log
	for i := range 5 {
		l := createLog(t, d, fmt.Sprint("t", i), opt.Config)
		mustAppend(t, l, batch(5, 100, 1))
		l.UpdateHighWatermark(5)
		if err := l.SetStart(3); err != nil {
			t.Fatal(err)
		}
		logs = append(logs, l)
	}
	if err := logs[0].FlushStart(); err != nil {
		t.Fatal(err)
	}
	logs[4].mu.Lock() // a second checkpoint write would block here
	done := make(chan error, 1)
	go func() { done <- errors.Join(logs[1].FlushStart(), logs[2].FlushStart()) }()
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Error("each FlushStart scans all logs")
	}
	logs[4].mu.Unlock()
	if err := errors.Join(logs[1].SetStart(4), logs[1].FlushStart()); err != nil {
		t.Fatal(err)
	}
	d = openDirs(t, fs.Crash(vfs.Synced, 0), opt)
	for i, l := range logs {
		if b, err := vfs.ReadFile(d.env.fs, "/a/"+logStartFile); err != nil ||
			!strings.Contains(string(b), fmt.Sprintf("t%d 0 %d\n", i, l.Start())) {
			t.Errorf("unexpected checkpoint contents %q, error %v", b, err)
		}
	}
}

// TestLogsCacheIsInvalidated checks that the cached result of Dirs.Logs reflects every change.
func TestLogsCacheIsInvalidated(t *testing.T) {
	d := openDirs(t, vfs.NewMem(), testOptions("/a"))
	var logs []*Log
	check := func(names ...string) {
		t.Helper()
		var got []string
		for _, l := range d.Logs() {
			got = append(got, l.TP().Topic)
		}
		if !slices.Equal(got, names) {
			t.Errorf("got listing %v, want %v", got, names)
		}
	}
	for _, name := range []string{"b", "c", "a"} {
		logs = append(logs, createLog(t, d, name, DefaultLogConfig()))
		d.Logs()[0] = nil // each caller gets its own copy
	}
	check("a", "b", "c")
	if err := d.Delete(logs[0]); err != nil {
		t.Fatal(err)
	}
	check("a", "c")
}

func TestUrgentRemovalFreesConfiguredCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opt := testOptions("/data")
		opt.Capacity = 1 << 20
		opt.Reserve = func(int64) int64 { return 256 << 10 }
		d := openDirs(t, vfs.NewVolatile(), opt)
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go d.Run(ctx)
		kept, deleted := createLog(t, d, "kept", opt.Config), createLog(t, d, "deleted", opt.Config)
		mustAppend(t, deleted, batch(1, 600<<10, 0))
		if err := d.Delete(deleted); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, kept, batch(1, 200<<10, 0)) // the reserve is reached only if the deleted log counts
		synctest.Wait()
		mustAppend(t, kept, batch(1, 1, 0))
	})
}

func TestOverheadEstimateSurvivesRestart(t *testing.T) {
	disk, opt := vfs.NewVolatile(), testOptions("/data")
	d := openDirs(t, disk, opt)
	l := createLog(t, d, "orders", opt.Config)
	for id := range record.ProducerID(100) {
		mustAppend(t, l, txnBatch(id, 0, 1, 0))
		if id < 5 {
			if err := l.Roll(); err != nil {
				t.Fatal(err)
			}
		}
	}
	before := l.estimateDiskBytes()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d = openDirs(t, disk, opt)
	defer d.Close()
	if after := d.Get(l.TP()).estimateDiskBytes(); after != before {
		t.Errorf("the estimate was %d bytes, and is %d after a restart", before, after)
	}
}

// TestFlushStartFreesScarceSpace covers a disk with room for nothing, for only the checkpoint, and for much more.
func TestFlushStartFreesScarceSpace(t *testing.T) {
	for spare, wantFreed := range map[int64]bool{0: true, 4 * blockSize: true, 10 << 20: false} {
		fs, opt := vfs.NewVolatile(), testOptions("/data")
		opt.Config.SegmentBytes = 100_000
		l := createLog(t, openDirs(t, fs, opt), "t", opt.Config)
		for range 50 {
			mustAppend(t, l, batch(10, 4000, 1))
		}
		l.UpdateHighWatermark(l.End())
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
		total, free, _ := fs.Usage("/data")
		fs.SetCapacity(total - free + spare)
		if err := errors.Join(l.SetStart(l.End()), l.FlushStart()); err != nil {
			t.Fatal(err)
		}
		_, free, _ = fs.Usage("/data")
		if freed := free - spare; freed > 1<<20 != wantFreed {
			t.Errorf("%d spare bytes: freed %d bytes; want the segments removed: %t", spare, freed, wantFreed)
		}
	}
}

// TestPreallocation checks that only a topic with preallocate=true takes more space than its records.
func TestPreallocation(t *testing.T) {
	const segmentMiB, writtenMiB = 16, 5
	for preallocate, wantMiB := range map[bool]int64{false: writtenMiB, true: segmentMiB} {
		mem := vfs.NewMem()
		d := openDirs(t, mem, testOptions("/data"))
		cfg := d.opt.Config
		cfg.SegmentBytes = segmentMiB << 20
		cfg.Preallocate = preallocate
		l := createLog(t, d, "t", cfg)
		for range 2 * writtenMiB {
			mustAppend(t, l, batch(1, 512<<10, 0))
		}
		total, free, err := mem.Usage("/data")
		if err := errors.Join(err, d.Close()); err != nil {
			t.Fatal(err)
		}
		if got := (total - free) >> 20; got != wantMiB {
			t.Errorf("preallocate=%v: %d MiB in use, want %d", preallocate, got, wantMiB)
		}
	}
}

// speculatingFS claims to preallocate space for files that grow. The test makes those preallocations.
type speculatingFS struct{ vfs.FS }

func (speculatingFS) Speculates(string) bool { return true }

// TestSealingFreesSpeculativePreallocation checks that a sealed segment keeps none of the space that XFS has reserved for appends.
func TestSealingFreesSpeculativePreallocation(t *testing.T) {
	const writtenMiB, reservedMiB = 1, 8
	mem := vfs.NewMem()
	d := openDirs(t, speculatingFS{mem}, testOptions("/data"))
	defer d.Close()
	cfg := d.opt.Config
	cfg.SegmentBytes = 16 << 20
	l := createLog(t, d, "t", cfg)
	for range 2 * writtenMiB {
		mustAppend(t, l, batch(1, 512<<10, 0))
	}
	f, err := mem.OpenWrite(l.segments.active().file(l.path, logSuffix))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Preallocate(0, reservedMiB<<20), f.Close(), l.Roll(), l.Flush()); err != nil {
		t.Fatal(err)
	}
	total, free, err := mem.Usage("/data")
	if got := (total - free) >> 20; err != nil || got != writtenMiB {
		t.Errorf("%d MiB in use, want %d: %v", got, writtenMiB, err)
	}
}
