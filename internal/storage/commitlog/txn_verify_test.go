package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// txnFixture is a flushed log with aborted transactions in sealed segments and in the active one.
type txnFixture struct {
	fs      *vfs.Mem
	opt     DirsOptions
	dirs    *Dirs
	log     *Log
	want    *referenceState
	indexes map[string][]byte // the intact transaction indexes, by path
}

func newTxnFixture(t *testing.T) *txnFixture {
	t.Helper()
	f := &txnFixture{fs: vfs.NewMem(), opt: testOptions("/data"), indexes: map[string][]byte{}}
	f.opt.Config.SegmentBytes = 1500
	f.dirs = openDirs(t, f.fs, f.opt)
	f.log = createLog(t, f.dirs, "t", f.opt.Config)
	f.want = appendRandomTxns(t, f.log, 1)
	for id := record.ProducerID(10); len(f.log.segments.active().txns.entries) == 0; id++ {
		f.abortTxn(t, f.log, id)
	}
	f.log.UpdateHighWatermark(f.log.End())
	if err := errors.Join(f.log.Flush(), f.log.dir.checkpointer.writeNow(allCheckpoints)); err != nil {
		t.Fatal(err)
	}
	for _, s := range f.log.segments {
		name := s.file(f.log.path, txnIndexSuffix)
		if b, err := vfs.ReadFile(f.fs, name); err == nil {
			f.indexes[name] = b
		}
	}
	return f
}

func (f *txnFixture) abortTxn(t *testing.T, l *Log, id record.ProducerID) {
	t.Helper()
	for _, buf := range [][]byte{txnBatch(id, 0, 1, 1), record.Marker{Type: record.Abort, ProducerID: id}.Batch()} {
		if _, err := l.AppendLeader(buf, 0, AppendOptions{Origin: OriginCoordinator}); err != nil {
			t.Fatal(err)
		}
		f.want.add(buf)
	}
}

func (f *txnFixture) stop(t *testing.T) {
	t.Helper()
	if err := f.dirs.Close(); err != nil {
		t.Fatal(err)
	}
}

// checkReads reads each batch as a read_committed consumer does, and compares the aborted transactions.
func (f *txnFixture) checkReads(t *testing.T, l *Log, what string) {
	t.Helper()
	for from := l.Start(); from < l.End(); {
		_, next, err := l.ReadBytes(nil, from, 1, l.End(), true)
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		got, err := l.AbortedTxnsOfRead(from, next)
		want := slices.DeleteFunc(f.want.abortedIn(from, next), func(a AbortedTxn) bool { return a.LastOffset >= l.End() })
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s: aborted transactions in [%d, %d): got %v (%v), want %v", what, from, next, got, err, want)
		}
		from = next
	}
}

func (f *txnFixture) checkFiles(t *testing.T, fs vfs.FS, what string) {
	t.Helper()
	for name, want := range f.indexes {
		if got, err := vfs.ReadFile(fs, name); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%s: %s is %x (%v), want %x", what, name, got, err, want)
		}
	}
}

func (f *txnFixture) removeIndexes(t *testing.T) {
	t.Helper()
	for name := range f.indexes {
		if err := f.fs.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
}

// TestCorruptTxnIndex removes, shortens or changes each transaction index while the broker is down. Reads must get the
// right transactions, and the file must be restored.
func TestCorruptTxnIndex(t *testing.T) {
	f := newTxnFixture(t)
	crashed := f.fs.Crash(vfs.Written, 0)
	f.stop(t)
	for stop, base := range map[string]*vfs.Mem{"crash": crashed, "clean shutdown": f.fs} {
		for name, intact := range f.indexes {
			variants := [][]byte{nil, intact[:len(intact)-txnEntrySize], intact[txnEntrySize:]}
			for bit := 0; bit < 8*len(intact); bit += tier.Size(71, 3) {
				b := bytes.Clone(intact)
				b[bit/8] ^= 1 << (bit % 8)
				variants = append(variants, b)
			}
			for _, b := range variants {
				what := fmt.Sprintf("after a %s, %s is %x", stop, name, b)
				fs := base.Crash(vfs.Written, 0)
				if b != nil {
					put(t, fs, name, string(b))
				} else if err := fs.Remove(name); err != nil {
					t.Fatal(err)
				}
				d := openDirs(t, fs, f.opt)
				f.checkReads(t, d.Get(f.log.TP()), what)
				if err := d.Close(); err != nil {
					t.Fatal(err)
				}
				f.checkFiles(t, fs, what)
			}
		}
	}
}

func TestTxnIndexChangesWhileRunning(t *testing.T) {
	f := newTxnFixture(t)
	f.checkReads(t, f.log, "intact")
	f.removeIndexes(t)
	f.checkReads(t, f.log, "removed, but cached")
	for _, s := range f.log.segments {
		f.log.env.indexes.drop(s)
	}
	f.checkReads(t, f.log, "removed")
}

// New entries must survive the rebuild of the active segment's index, and a truncation must not make a wrong one trusted.
func TestCorruptTxnIndexOfChangingLog(t *testing.T) {
	for _, change := range []string{"append", "truncate"} {
		f := newTxnFixture(t)
		f.stop(t)
		f.removeIndexes(t)
		l := openDirs(t, f.fs, f.opt).Get(f.log.TP())
		if change == "append" {
			f.abortTxn(t, l, 100)
		} else if err := l.Truncate(f.want.aborted[2].LastOffset + 1); err != nil {
			t.Fatal(err)
		}
		f.checkReads(t, l, change)
	}
}

func TestRebuiltTxnIndexOnFullDisk(t *testing.T) {
	f := newTxnFixture(t)
	f.stop(t)
	f.removeIndexes(t)
	full := vfs.NewFault(f.fs, func(op vfs.Op) error {
		if op.Kind == vfs.OpRename && strings.HasSuffix(op.To, txnIndexSuffix) {
			return syscall.ENOSPC
		}
		return nil
	})
	f.checkReads(t, openDirs(t, full, f.opt).Get(f.log.TP()), "full disk")
}

// A corrupt batch must not replace an intact index, and must not excuse a missing one.
func TestTxnIndexOfCorruptSegment(t *testing.T) {
	f := newTxnFixture(t)
	f.stop(t)
	name := slices.Min(slices.Collect(maps.Keys(f.indexes)))
	segmentName := strings.TrimSuffix(name, txnIndexSuffix) + logSuffix
	intact, err := vfs.ReadFile(f.fs, segmentName)
	if err != nil {
		t.Fatal(err)
	}
	const producerIDEnd = 50 // position of the field's last byte
	for rest := intact; len(rest) > 0; {
		fs, b := f.fs.Crash(vfs.Written, 0), bytes.Clone(intact)
		b[len(b)-len(rest)+producerIDEnd] ^= 1
		put(t, fs, segmentName, string(b))
		l := openDirs(t, fs, f.opt).Get(f.log.TP())
		if got, err := l.AbortedTxns(0, l.End()); err != nil || !slices.Equal(got, f.want.aborted) {
			t.Fatalf("got %v (%v), want %v", got, err, f.want.aborted)
		}
		f.checkFiles(t, fs, "corrupt batch")
		if _, rest, err = record.Next(rest); err != nil {
			t.Fatal(err)
		}
	}
	f.removeIndexes(t)
	put(t, f.fs, segmentName, string(intact)+"garbage")
	l := openDirs(t, f.fs, f.opt).Get(f.log.TP())
	for range 2 {
		if got, err := l.AbortedTxns(0, l.End()); !errors.Is(err, protocol.ErrCorruptMessage) {
			t.Fatalf("corrupt segment without an index: got %v (%v), want CORRUPT_MESSAGE", got, err)
		}
	}
}

func TestScrubberRebuildsTxnIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTxnFixture(t)
		f.stop(t)
		f.removeIndexes(t)
		d := openDirs(t, f.fs, f.opt)
		defer runDirs(t, d)()
		d.SetScrub(ScrubOptions{Interval: time.Minute, BytesPerSecond: 1 << 20})
		time.Sleep(90 * time.Second)
		f.checkFiles(t, f.fs, "after a pass")
	})
}

// A lookup must scan nothing for a log without transactions, for new records, or for the second time.
func TestTxnIndexScansAreRare(t *testing.T) {
	f := newTxnFixture(t)
	plain := createLog(t, f.dirs, "plain", f.opt.Config)
	for range 10 {
		mustAppend(t, plain, batch(5, 100, 1))
	}
	f.stop(t)
	var reads atomic.Int64 // OpenDirs loads the logs concurrently
	d := openDirs(t, vfs.NewFault(f.fs, func(op vfs.Op) error {
		if op.Kind == vfs.OpReadAt && strings.HasSuffix(op.Path, logSuffix) {
			reads.Add(1)
		}
		return nil
	}), f.opt)
	checkNoScan := func(l *Log, from record.Offset) {
		t.Helper()
		_, next, err := l.ReadBytes(nil, from, 1, l.End(), true)
		if err != nil {
			t.Fatal(err)
		}
		reads.Store(0)
		if _, err := l.AbortedTxnsOfRead(from, next); err != nil || reads.Load() > 0 {
			t.Errorf("%v at offset %d: %d reads of segments, error %v", l.TP(), from, reads.Load(), err)
		}
	}
	checkNoScan(d.Get(plain.TP()), 0)
	l := d.Get(f.log.TP())
	end := l.End()
	f.abortTxn(t, l, 100)
	checkNoScan(l, end)
	f.checkReads(t, l, "intact")
	checkNoScan(l, 0)
	if n := d.env.counters.RebuiltIndexes.Load(); n > 0 {
		t.Errorf("%d intact indexes were rebuilt", n)
	}
}
