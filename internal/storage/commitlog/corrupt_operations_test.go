package commitlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// The log of a lossFixture has four segments of four offsets, each of which is a batch and has itself as its timestamp,
// relative to lossEpochMs. A transaction starts in the first segment and is aborted in the second, whose last batch is lost.
const (
	lossEpochMs = 1_700_000_000_000
	lossSegment = "/a/t-0/00000000000000000004"
	lossTxn     = record.Offset(1)
	lossMarker  = record.Offset(5)
	lossOffset  = record.Offset(7)
)

// lossFixture is a log in /a that has lost lossOffset, and an intact replica.
type lossFixture struct {
	fs         *vfs.Mem
	opt        DirsOptions
	dirs, peer *Dirs
	log        *Log
}

func newLossFixture(t *testing.T, compact bool) *lossFixture {
	f := &lossFixture{fs: vfs.NewMem(), opt: testOptions("/a", "/b")}
	f.opt.Config.Compact = compact
	f.opt.ConfigFor = func(TP) LogConfig { return f.opt.Config }
	f.dirs = openDirs(t, f.fs, f.opt)
	f.log = createLog(t, f.dirs, "t", f.opt.Config)
	for o := range record.Offset(16) {
		if o > 0 && o%4 == 0 {
			must(t, f.log.Roll())
		}
		if o == lossMarker {
			endTxn(t, f.log, 1, record.Abort, lossEpochMs+int64(o))
			continue
		}
		b := record.NewBuilder(record.None, 0)
		if o == lossTxn {
			b.SetProducer(1, 0, 0, true)
		}
		b.Append(lossEpochMs+int64(o), []byte{byte(o)}, make([]byte, 20))
		mustAppend(t, f.log, b.Build())
	}
	f.log.UpdateHighWatermark(f.log.End())
	must(t, errors.Join(f.log.Flush(), f.log.dir.checkpointer.writeNow(allCheckpoints)))
	f.peer = openDirs(t, f.fs.Crash(vfs.Written, 0), f.opt)
	return f
}

// restart kills the broker, and starts it after calling whileDown.
func (f *lossFixture) restart(t *testing.T, whileDown func(*testing.T, *vfs.Mem)) {
	f.fs = f.fs.Crash(vfs.Written, 0)
	if whileDown != nil {
		whileDown(t, f.fs)
	}
	f.dirs = openDirs(t, f.fs, f.opt)
	f.log = f.dirs.Logs()[0]
}

// runFor runs the background tasks.
func (f *lossFixture) runFor(t *testing.T, d time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	must(t, f.dirs.Run(ctx))
}

func lastBatchPosition(t *testing.T, fsys *vfs.Mem) (pos, size int64) {
	b, err := vfs.ReadFile(fsys, lossSegment+logSuffix)
	must(t, err)
	batches := splitBatches(t, b)
	size = int64(len(batches[len(batches)-1]))
	return int64(len(b)) - size, size
}

var losses = []struct {
	name string
	do   func(*testing.T, *vfs.Mem)
}{
	{"corrupt batch", func(t *testing.T, fsys *vfs.Mem) {
		pos, size := lastBatchPosition(t, fsys)
		flipByte(t, fsys, lossSegment+logSuffix, pos+size-1)
	}},
	{"truncated segment", func(t *testing.T, fsys *vfs.Mem) {
		pos, _ := lastBatchPosition(t, fsys)
		file, err := fsys.OpenWrite(lossSegment + logSuffix)
		must(t, err)
		must(t, errors.Join(file.Truncate(pos), file.Close()))
	}},
	{"missing segment", func(t *testing.T, fsys *vfs.Mem) {
		for _, suffix := range append(slices.Clone(segmentSuffixes), snapshotSuffix) {
			if err := fsys.Remove(lossSegment + suffix); !errors.Is(err, fs.ErrNotExist) {
				must(t, err)
			}
		}
	}},
}

// lossOperations check their own results. An error that they ignore is checked by its effect on the log.
var lossOperations = []struct {
	name string
	do   func(*testing.T, *lossFixture)
}{
	{"read", func(t *testing.T, f *lossFixture) { f.checkReadStops(t) }},
	{"timestamp lookup", func(t *testing.T, f *lossFixture) {
		if found, _, err := f.log.OffsetForTimestamp(lossEpochMs + int64(lossOffset)); !errors.Is(err, protocol.ErrCorruptMessage) {
			t.Errorf("got %+v and error %v", found, err)
		}
	}},
	{"epoch lookup", func(t *testing.T, f *lossFixture) {
		if epoch, end := f.log.EpochEnd(f.log.EpochFor(lossOffset)); epoch != 0 || end != 16 {
			t.Errorf("epoch %d ends at %d", epoch, end)
		}
	}},
	{"aborted transactions", func(t *testing.T, f *lossFixture) {
		if aborted, err := f.log.AbortedTxns(0, 4); len(aborted) != 1 && !errors.Is(err, protocol.ErrCorruptMessage) {
			t.Errorf("got %v and error %v", aborted, err)
		}
	}},
	{"producer state", func(t *testing.T, f *lossFixture) {
		if first, open := f.log.FirstUnstable(); open || len(f.log.Producers()) != 1 {
			t.Errorf("got producers %+v and first unstable offset %d", f.log.Producers(), first)
		}
	}},
	{"compaction", func(t *testing.T, f *lossFixture) {
		if err := f.dirs.CleanNow(t.Context(), f.log); !errors.Is(err, protocol.ErrCorruptMessage) {
			t.Errorf("got %v", err)
		}
	}},
	{"move", func(t *testing.T, f *lossFixture) {
		must(t, f.dirs.Move(f.log, "/b"))
		f.runFor(t, 3*moveRetryBackoff)
		if f.log.Dir() != "/a" {
			t.Errorf("the log has moved to %s", f.log.Dir())
		}
	}},
	{"retention", func(t *testing.T, f *lossFixture) {
		cfg := f.opt.Config
		cfg.RetentionAge = 0 // the clock is at lossEpochMs
		f.log.SetConfig(cfg)
		if n, err := f.log.EnforceRetention(); n != 0 || err != nil {
			t.Errorf("%d segments were removed, error %v", n, err)
		}
	}},
	{"truncation at the end", func(t *testing.T, f *lossFixture) {
		must(t, errors.Join(f.log.Truncate(14), f.peer.Logs()[0].Truncate(14)))
	}},
	{"scrub", func(t *testing.T, f *lossFixture) {
		f.dirs.SetCleaner(CleanerOptions{Threads: 1})
		f.dirs.SetScrub(ScrubOptions{Interval: time.Second, BytesPerSecond: 1 << 30})
		f.runFor(t, 2*time.Second)
		if f.log.Corruption() == nil {
			t.Error("no corruption was found")
		}
	}},
	{"repair without a source", func(t *testing.T, f *lossFixture) {
		if _, report := scanAndRepair(t, f.dirs); len(report.Missing) != 1 || report.Missing[0].To != lossOffset+1 {
			t.Errorf("got %+v", report)
		}
	}},
	{"quarantine comparison", func(t *testing.T, f *lossFixture) {
		q := ExtentQuery{TP: f.log.tp, TopicID: f.log.TopicID()}
		unique, err := f.peer.FindUniqueOffsets(t.Context(), "/a", "t-0", q, []Source{sourceOf(t, f.dirs)})
		if err != nil || len(unique) != 1 || unique[0].To != lossOffset+1 {
			t.Errorf("got %v and error %v", unique, err)
		}
	}},
	{"clean shutdown", func(t *testing.T, f *lossFixture) { must(t, f.dirs.Close()) }},
	{"restart on a full disk", func(t *testing.T, f *lossFixture) {
		f.restart(t, func(_ *testing.T, fsys *vfs.Mem) { fsys.SetCapacity(1) })
		_ = f.dirs.Close() // it cannot write its checkpoints
		f.fs.SetCapacity(0)
	}},
}

// checkReadStops checks that a reader from the start gets every batch before the lost segment, and none after the loss.
func (f *lossFixture) checkReadStops(t *testing.T) {
	t.Helper()
	served, err := readUntilError(f.log)
	if !errors.Is(err, protocol.ErrCorruptMessage) || len(served) < 4 || len(served) > int(lossOffset) {
		t.Fatalf("%d batches were served, error %v", len(served), err)
	}
}

func (f *lossFixture) checkRepair(t *testing.T) {
	f.log, _ = scanAndRepair(t, f.dirs, sourceOf(t, f.peer))
	if _, err := f.fs.Stat(lossSegment + txnIndexSuffix); err != nil {
		t.Fatalf("the repair did not restore the transaction index: %v", err)
	}
	for range 2 {
		must(t, f.log.Corruption())
		if !bytes.Equal(readAll(t, f.log), readAll(t, f.peer.Logs()[0])) {
			t.Fatal("the repaired log differs from its source")
		}
		if aborted, err := f.log.AbortedTxns(0, 4); err != nil || len(aborted) != 1 {
			t.Fatalf("got aborted transactions %v and error %v", aborted, err)
		}
		f.restart(t, nil)
	}
}

func (f *lossFixture) checkSalvage(t *testing.T) {
	_, report, err := f.dirs.Salvage(t.Context(), f.log, 4)
	if err != nil || len(report.Losses) != 1 || report.Losses[0].To != lossOffset+1 {
		t.Fatalf("got %+v and error %v", report, err)
	}
	f.restart(t, nil)
	readAll(t, f.log)
	must(t, f.log.Corruption())
}

// TestOperationsOnCorruptLog crosses each operation on a log with each kind of loss. No operation may skip the loss or
// erase its evidence: after it and a crash, reads still stop there, and a repair or a salvage still finds it.
func TestOperationsOnCorruptLog(t *testing.T) {
	cell := 0
	for _, op := range lossOperations {
		for _, loss := range losses {
			for _, compact := range []bool{false, true} {
				for _, remedy := range []string{"repair", "salvage"} {
					cell++
					t.Run(fmt.Sprintf("%s/%s/compact=%v/%s", op.name, loss.name, compact, remedy), func(t *testing.T) {
						tier.Sample(t, cell, 5)
						synctest.Test(t, func(t *testing.T) {
							f := newLossFixture(t, compact)
							f.restart(t, loss.do)
							op.do(t, f)
							f.restart(t, nil)
							f.checkReadStops(t)
							if remedy == "repair" {
								f.checkRepair(t)
							} else {
								f.checkSalvage(t)
							}
						})
					})
				}
			}
		}
	}
}

// TestCrashDuringRemedyOfLoss crashes at each step of a repair or a salvage. The loss must then be either remedied or
// still reported.
func TestCrashDuringRemedyOfLoss(t *testing.T) {
	tier.Integration(t)
	for _, loss := range losses[1:] {
		for _, salvage := range []bool{false, true} {
			f := newLossFixture(t, true)
			f.restart(t, loss.do)
			must(t, f.fs.SyncDir("/a/t-0"))
			begun := f.fs.Ops()
			if salvage {
				_, _, err := f.dirs.Salvage(t.Context(), f.log, 4)
				must(t, err)
			} else {
				scanAndRepair(t, f.dirs, sourceOf(t, f.peer))
			}
			for op := begun; op <= f.fs.Ops(); op++ {
				for _, crashed := range []*vfs.Mem{f.fs.CrashAt(op, vfs.Written, 0), f.fs.CrashAt(op, vfs.Synced, 0)} {
					l := openDirs(t, crashed, f.opt).Logs()[0]
					must(t, l.Err())
					served, err := readUntilError(l)
					if (err == nil) != (l.Corruption() == nil) {
						t.Fatalf("%s, operation %d: got read error %v and corruption %v", loss.name, op, err, l.Corruption())
					}
					if err == nil {
						checkOffsets(t, l, served)
					}
				}
			}
		}
	}
}
