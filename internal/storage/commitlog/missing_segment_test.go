package commitlog

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// oldest is the path of a log's first segment, without the suffix.
const oldest = "/data/orders-0/00000000000000000000"

// writeSegmentedLog fills a log with several segments and shuts down.
func writeSegmentedLog(t *testing.T, clean bool) (*vfs.Mem, DirsOptions) {
	fs, opt := vfs.NewMem(), testOptions("/data")
	opt.Config.SegmentBytes = 4000
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "orders", opt.Config)
	for i := range 40 {
		mustAppend(t, l, batch(1, 300, int64(1_700_000_000_000+i)))
	}
	l.UpdateHighWatermark(l.End())
	err := l.Flush()
	if err == nil && clean {
		err = d.Close()
	} else if err == nil {
		err = l.dir.checkpointer.writeNow(allCheckpoints)
	}
	if err != nil {
		t.Fatal(err)
	}
	return fs, opt
}

// deleteOldFiles deletes the files of the segments below an offset of the log of writeSegmentedLog, and all other files
// of that age. It spares those without the suffix.
func deleteOldFiles(t *testing.T, fs *vfs.Mem, below record.Offset, suffix string) {
	entries, err := fs.ReadDir("/data/orders-0")
	must(t, err)
	for _, e := range entries {
		base, kind, _ := parseOffsetFile(e.Name)
		if entry, ok := parseManifestEntry(e.Name); ok {
			base = entry.base
		}
		isOld := base < below || base == below && kind == snapshotSuffix
		if isOld && strings.HasSuffix(e.Name, suffix) && e.Name != metadataFile {
			must(t, fs.Remove("/data/orders-0/"+e.Name))
		}
	}
	must(t, fs.SyncDir("/data/orders-0"))
}

// TestMissingPrefixIsRepaired deletes three segments, and fails the power at each step of their detection and repair.
func TestMissingPrefixIsRepaired(t *testing.T) {
	tp := TP{Topic: "orders", Partition: 0}
	for _, state := range []string{"stopped", "killed", "running"} {
		for _, suffix := range []string{"", logSuffix} {
			t.Run(state+suffix, func(t *testing.T) {
				intact, opt := writeSegmentedLog(t, state != "killed")
				peer := openDirs(t, intact.Crash(vfs.Written, 0), opt)
				repair := func(d *Dirs) {
					l := d.Get(tp)
					must(t, l.Err())
					_, err := d.Repair(t.Context(), l, []Source{sourceOf(t, peer)})
					must(t, errors.Join(err, l.Corruption()))
					if l.Start() != 0 || len(l.Segments()) != 4 || !slices.Equal(readAll(t, l), readAll(t, peer.Get(tp))) {
						t.Fatalf("the log differs from its source: it starts at %d and has %v", l.Start(), l.Segments())
					}
				}
				fs := intact.Crash(vfs.Written, 0)
				var d *Dirs
				if state == "running" {
					d = openDirs(t, fs, opt)
					readAll(t, d.Get(tp)) // its files are open
				}
				deleteOldFiles(t, fs, 30, suffix)
				begun := fs.Ops()
				if d == nil {
					d = openDirs(t, fs, opt)
				}
				repair(d)
				for op := begun; op <= fs.Ops(); op++ {
					repair(openDirs(t, fs.CrashAt(op, vfs.Written, 0), opt))
					repair(openDirs(t, fs.CrashAt(op, vfs.Synced, 0), opt))
				}
			})
		}
	}
}

// TestPrefixIsAbandoned has a source that lacks a shorter prefix.
func TestPrefixIsAbandoned(t *testing.T) {
	tp := TP{Topic: "orders", Partition: 0}
	intact, opt := writeSegmentedLog(t, true)
	fs, other := intact.Crash(vfs.Written, 0), intact.Crash(vfs.Written, 0)
	deleteOldFiles(t, fs, 30, "")
	deleteOldFiles(t, other, 10, "")
	d := openDirs(t, fs, opt)
	l := d.Get(tp)
	report, err := d.Repair(t.Context(), l, []Source{sourceOf(t, openDirs(t, other, opt))})
	if err != nil || report.MissingPrefix != (OffsetRange{0, 10}) || l.Start() != 0 {
		t.Fatalf("got %+v, log start offset %d and error %v", report, l.Start(), err)
	}
	if lost, _ := l.AbandonPrefix(20); lost != (OffsetRange{}) {
		t.Fatalf("gave up %v, which includes intact records", lost)
	}
	_, err = l.AbandonPrefix(10)
	must(t, err)
	for _, l := range []*Log{l, openDirs(t, fs.Crash(vfs.Synced, 0), opt).Get(tp)} {
		readAll(t, l)
		if l.Start() != 10 || l.Corruption() != nil {
			t.Errorf("got log start offset %d and corruption %v", l.Start(), l.Corruption())
		}
	}
}

// TestMissingPrefixStartsInsideBatch restores a batch that begins below the log start offset.
func TestMissingPrefixStartsInsideBatch(t *testing.T) {
	fs, opt := vfs.NewMem(), testOptions("/data")
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "orders", opt.Config)
	for range 2 {
		must(t, l.Roll())
		appendCommitted(t, l, batch(10, 30, 1_700_000_000_000))
	}
	must(t, errors.Join(l.SetStart(5), d.Close()))
	peer := openDirs(t, fs.Crash(vfs.Written, 0), opt)
	deleteOldFiles(t, fs, 10, "")
	d = openDirs(t, fs, opt)
	l = d.Get(l.tp)
	_, err := d.Repair(t.Context(), l, []Source{sourceOf(t, peer)})
	must(t, errors.Join(err, l.Corruption()))
	if l.Start() != 5 || !slices.Equal(readAll(t, l), readAll(t, peer.Get(l.tp))) {
		t.Errorf("the log differs from its source: it starts at %d and has %v", l.Start(), l.Segments())
	}
}

// TestLeftoversOfEarlierCopy copies a log over a copy from before its segments were compacted and merged.
func TestLeftoversOfEarlierCopy(t *testing.T) {
	fs, opt := vfs.NewMem(), testOptions("/data")
	cfg := compactConfig()
	cfg.SegmentBytes = 2000
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "orders", cfg)
	for i := range 60 {
		appendCommitted(t, l, keyedBatch(record.None, i, 1, 3, 200))
	}
	must(t, errors.Join(l.Roll(), l.Flush()))
	earlier := fs.Crash(vfs.Written, 0)
	cfg.SegmentBytes = 1 << 20
	l.SetConfig(cfg)
	must(t, d.CleanNow(t.Context(), l))
	want := readAll(t, l)
	must(t, d.Close())
	entries, err := earlier.ReadDir(l.path)
	must(t, err)
	for _, e := range entries {
		name := l.path + "/" + e.Name
		if _, err := fs.Stat(name); err != nil {
			b, err := vfs.ReadFile(earlier, name)
			must(t, errors.Join(err, vfs.WriteAtomic(fs, name, b)))
		}
	}
	l = openDirs(t, fs, opt).Get(l.tp)
	if !slices.Equal(readAll(t, l), want) || l.Corruption() != nil {
		t.Errorf("got segments %v and corruption %v", l.Segments(), l.Corruption())
	}
}

// writeForeignCheckpoint writes the recovery point of the log of writeSegmentedLog as Kafka or an older version would.
func writeForeignCheckpoint(fs *vfs.Mem) error {
	return vfs.WriteAtomic(fs, "/data/"+recoveryPointFile, []byte("0\n1\norders 0 40\n"))
}

// removeSegments removes all files of the first n segments of the log of writeSegmentedLog.
func removeSegments(fs *vfs.Mem, n int) (err error) {
	for i := range n {
		for _, suffix := range []string{logSuffix, indexSuffix, timeIndexSuffix} {
			err = errors.Join(err, fs.Remove("/data/orders-0/"+offsetFile(record.Offset(10*i), suffix)))
		}
	}
	return err
}

// TestShrunkFirstSegmentIsRepaired removes data that leaves no other trace: retention and compaction could have removed it.
func TestShrunkFirstSegmentIsRepaired(t *testing.T) {
	tp := TP{Topic: "orders", Partition: 0}
	for name, change := range map[string]func(*vfs.Mem) error{
		"all files removed":    func(fs *vfs.Mem) error { return removeSegments(fs, 1) },
		"two segments removed": func(fs *vfs.Mem) error { return removeSegments(fs, 2) },
		"truncated after a batch": func(fs *vfs.Mem) error {
			b, err := vfs.ReadFile(fs, oldest+logSuffix)
			return errors.Join(err, vfs.WriteAtomic(fs, oldest+logSuffix, b[:len(b)/10]))
		},
	} {
		t.Run(name, func(t *testing.T) {
			intact, opt := writeSegmentedLog(t, true)
			fs := intact.Crash(vfs.Written, 0)
			must(t, change(fs))
			must(t, openDirs(t, fs, opt).Close()) // the loss must outlast a clean restart and a crash
			openDirs(t, fs, opt)
			fs = fs.Crash(vfs.Written, 0)
			d := openDirs(t, fs, opt)
			l := d.Get(tp)
			if l.Start() != 0 || !errors.Is(l.Corruption(), errMissingBatches) {
				t.Fatalf("got log start offset %d and corruption %v", l.Start(), l.Corruption())
			}
			if _, err := l.Read(nil, 5, 1<<20, l.End(), true); !errors.Is(err, protocol.ErrCorruptMessage) {
				t.Errorf("a read of a missing offset got %v", err)
			}
			peer := openDirs(t, intact.Crash(vfs.Written, 0), opt)
			_, err := d.Repair(t.Context(), l, []Source{sourceOf(t, peer)})
			must(t, errors.Join(err, l.Corruption()))
			if !slices.Equal(readAll(t, l), readAll(t, peer.Get(tp))) {
				t.Error("the repaired log differs from its source")
			}
			must(t, d.Close())
			must(t, openDirs(t, fs, opt).Get(tp).Corruption())
		})
	}
}

// An older version deletes and compacts segments without updating the manifest.
func TestManifestAfterOlderVersion(t *testing.T) {
	fs, opt := writeSegmentedLog(t, true)
	must(t, errors.Join(removeSegments(fs, 3), writeForeignCheckpoint(fs)))
	for restart := range 4 {
		d := openDirs(t, fs, opt)
		l := d.Get(TP{Topic: "orders", Partition: 0})
		if _, _, err := l.ReadBytes(nil, 30, 1, l.End(), true); l.Start() != 30 || l.Corruption() != nil || err != nil {
			t.Fatalf("restart %d: got log start offset %d and read error %v", restart, l.Start(), err)
		}
		if restart%2 == 1 {
			must(t, d.Close())
		}
		fs = fs.Crash(vfs.Written, 0)
	}
}

func TestMissingSegmentsExpire(t *testing.T) {
	fs, opt := writeSegmentedLog(t, true)
	must(t, removeSegments(fs, 2))
	later := opt.Now().Add(opt.Config.RetentionAge + time.Hour)
	opt.Now = func() time.Time { return later }
	l := openDirs(t, fs, opt).Get(TP{Topic: "orders", Partition: 0})
	l.claimed.Store(true)
	_, err := l.EnforceRetention()
	must(t, errors.Join(err, l.Corruption()))
	if l.Start() != l.End() {
		t.Errorf("offsets %d to %d have not expired", l.Start(), l.End())
	}
}

// TestInterruptedSegmentDeletion kills the process at each step of a deletion, and again at each step of the startup
// that completes it. Neither may be reported as corruption.
func TestInterruptedSegmentDeletion(t *testing.T) {
	for _, kafka := range []bool{false, true} {
		t.Run(fmt.Sprintf("kafka=%v", kafka), func(t *testing.T) {
			base, opt := writeSegmentedLog(t, true)
			fs := base.Crash(vfs.Written, 0)
			if kafka { // it removes the file when it starts
				must(t, fs.Remove("/data/"+cleanShutdownFile))
				must(t, writeForeignCheckpoint(fs))
			}
			begun := fs.Ops()
			if kafka {
				for _, suffix := range []string{logSuffix, indexSuffix, timeIndexSuffix} {
					if err := fs.Rename(oldest+suffix, oldest+suffix+deletedSuffix); err != nil {
						t.Fatal(err)
					}
				}
			} else {
				l := openDirs(t, fs, opt).Get(TP{Topic: "orders", Partition: 0})
				l.SetConfig(opt.Config)
				begun = fs.Ops()
				err := l.SetStart(l.Segments()[1].Base)
				if n, retained := l.EnforceRetention(); err != nil || retained != nil || n != 1 {
					t.Fatal(n, err, retained)
				}
			}
			for op := begun; op <= fs.Ops(); op++ {
				killed := fs.CrashAt(op, vfs.Written, 0)
				start := killed.Ops()
				end := opensAfterDeletion(t, killed, opt, op)
				for again := start; again <= end; again++ {
					opensAfterDeletion(t, killed.CrashAt(again, vfs.Written, 0), opt, op, again)
				}
			}
		})
	}
}

// opensAfterDeletion checks that the log opens intact at its first or second segment. It returns the file system's
// operation count.
func opensAfterDeletion(t *testing.T, fs *vfs.Mem, opt DirsOptions, killed ...int) int {
	t.Helper()
	l := openDirs(t, fs, opt).Get(TP{Topic: "orders", Partition: 0})
	if err := errors.Join(l.Err(), l.Corruption()); err != nil {
		t.Fatalf("killed after %d: %v", killed, err)
	}
	if bases := []record.Offset{0, 10}; !slices.Contains(bases, l.Start()) || l.End() != 40 {
		t.Fatalf("killed after %d: got offsets %d to %d, want 0 or 10 to 40", killed, l.Start(), l.End())
	}
	readAll(t, l)
	return fs.Ops()
}

// TestMissingMiddleSegmentIsDetected removes all files of a middle segment.
func TestMissingMiddleSegmentIsDetected(t *testing.T) {
	for _, tt := range []struct {
		name          string
		clean         bool
		afterShutdown func(*vfs.Mem) error
		known         bool
	}{
		{"stopped", true, nil, true},
		{"killed", false, nil, true},
		{"Kafka ran since", true, func(fs *vfs.Mem) error {
			return writeForeignCheckpoint(fs)
		}, false},
		{"corrupt checkpoint", true, func(fs *vfs.Mem) error {
			b, err := vfs.ReadFile(fs, "/data/"+recoveryPointFile)
			b[len(b)-2] ^= 1
			return errors.Join(err, vfs.WriteAtomic(fs, "/data/"+recoveryPointFile, b))
		}, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			fs, opt := writeSegmentedLog(t, tt.clean)
			fs = fs.Crash(vfs.Written, 0)
			for _, suffix := range []string{logSuffix, indexSuffix, timeIndexSuffix, snapshotSuffix} {
				err := fs.Remove("/data/orders-0/" + offsetFile(10, suffix))
				if err != nil && !errors.Is(err, iofs.ErrNotExist) {
					t.Fatal(err)
				}
			}
			if tt.afterShutdown != nil {
				if err := tt.afterShutdown(fs); err != nil {
					t.Fatal(err)
				}
			}
			l := openDirs(t, fs, opt).Get(TP{Topic: "orders", Partition: 0})
			if err := l.Corruption(); (err != nil) != tt.known || l.Err() != nil {
				t.Errorf("corruption: %v, log error: %v", err, l.Err())
			}
			for _, from := range []record.Offset{0, 10, 20} {
				f, err := l.Read(nil, from, 1<<20, l.End(), true)
				f.Records.Unpin()
				if isGap := tt.known && from == 10; errors.Is(err, protocol.ErrCorruptMessage) != isGap || !isGap && f.Bytes == 0 {
					t.Errorf("read at %d: %d bytes, error %v", from, f.Bytes, err)
				}
			}
		})
	}
}

// TestCompactionGapsAreNotCorruption checks that segments merged by compaction are not reported as missing.
func TestCompactionGapsAreNotCorruption(t *testing.T) {
	fs, opt := vfs.NewVolatile(), testOptions("/data")
	cfg := compactConfig()
	cfg.SegmentBytes = 2000
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "orders", cfg)
	rolled, left := 0, 0
	for range 3 {
		for i := range 60 {
			appendCommitted(t, l, keyedBatch(record.None, i, 1, 3, 200))
		}
		rolled += len(l.Segments()) - left
		if err := errors.Join(l.Roll(), l.Flush(), d.CleanNow(t.Context(), l)); err != nil {
			t.Fatal(err)
		}
		left = len(l.Segments())
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		d = openDirs(t, fs, opt)
		if l = d.Get(TP{Topic: "orders", Partition: 0}); l.Corruption() != nil {
			t.Fatal(l.Corruption())
		}
		l.SetConfig(cfg)
	}
	if left > rolled/2 {
		t.Errorf("rolled %d segments and %d remain, want at most half", rolled, left)
	}
}

// TestSegmentDeletedWhileRunningIsRepaired removes a file that the log has not opened since startup.
func TestSegmentDeletedWhileRunningIsRepaired(t *testing.T) {
	tp := TP{Topic: "orders", Partition: 0}
	intact, opt := writeSegmentedLog(t, true)
	fs := intact.Crash(vfs.Written, 0)
	d := openDirs(t, fs, opt)
	l := d.Get(tp)
	must(t, fs.Remove("/data/orders-0/"+offsetFile(10, logSuffix)))
	if _, err := l.Read(nil, 15, 1<<20, l.End(), true); err == nil || !slices.Contains(d.TakeCorruptLogs(), l) {
		t.Fatalf("a read of a missing offset got %v, and the log has the corruption %v", err, l.Corruption())
	}
	peer := openDirs(t, intact.Crash(vfs.Written, 0), opt)
	_, err := d.Repair(t.Context(), l, []Source{sourceOf(t, peer)})
	must(t, errors.Join(err, l.Corruption()))
	if !slices.Equal(readAll(t, l), readAll(t, peer.Get(tp))) {
		t.Error("the repaired log differs from its source")
	}
}

// TestTruncatedSegmentKeepsItsRetention truncates a segment that is newer than the backfilled one after it.
func TestTruncatedSegmentKeepsItsRetention(t *testing.T) {
	fs, opt := vfs.NewMem(), testOptions("/data")
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "orders", opt.Config)
	now := opt.Now().UnixMilli()
	for _, timestamp := range []int64{now, now - 2*opt.Config.RetentionAge.Milliseconds()} {
		mustAppend(t, l, batch(1, 300, timestamp))
		mustAppend(t, l, batch(1, 300, timestamp))
		l.UpdateHighWatermark(l.End())
		must(t, errors.Join(l.Roll(), l.Flush()))
	}
	must(t, d.Close())
	b, err := vfs.ReadFile(fs, oldest+logSuffix)
	must(t, errors.Join(err, vfs.WriteAtomic(fs, oldest+logSuffix, b[:len(b)/2])))
	l = openDirs(t, fs, opt).Get(TP{Topic: "orders", Partition: 0})
	l.claimed.Store(true)
	_, err = l.EnforceRetention()
	if err != nil || l.Start() != 0 || l.Corruption() == nil {
		t.Errorf("got log start offset %d, corruption %v and error %v", l.Start(), l.Corruption(), err)
	}
}

// TestActiveSegmentDeletedWhileRunning deletes all segments, with and without the last one being open for writing.
func TestActiveSegmentDeletedWhileRunning(t *testing.T) {
	tp := TP{Topic: "orders", Partition: 0}
	for _, isOpen := range []bool{false, true} {
		fs, opt := writeSegmentedLog(t, true)
		d := openDirs(t, fs, opt)
		l := d.Get(tp)
		if isOpen {
			appendCommitted(t, l, batch(1, 10, 1_700_000_000_000))
		}
		peer := openDirs(t, fs.Crash(vfs.Written, 0), opt)
		deleteOldFiles(t, fs, l.End(), "")
		_, err := d.Repair(t.Context(), l, []Source{sourceOf(t, peer)})
		must(t, errors.Join(err, l.Corruption()))
		for _, l := range []*Log{l, peer.Get(tp)} {
			appendCommitted(t, l, batch(1, 10, 1_700_000_000_000))
		}
		must(t, d.Close())
		l = openDirs(t, fs, opt).Get(tp)
		if len(readAll(t, l)) != len(readAll(t, peer.Get(tp))) || l.Corruption() != nil {
			t.Errorf("open=%v: got segments %v and corruption %v", isOpen, l.Segments(), l.Corruption())
		}
	}
}
