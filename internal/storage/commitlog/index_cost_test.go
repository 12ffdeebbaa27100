package commitlog

import (
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// countReads returns a file system that counts the bytes that are read from the files with a suffix.
func countReads(fs vfs.FS, suffix string) (vfs.FS, *atomic.Int64) {
	bytes := new(atomic.Int64)
	return vfs.NewFault(fs, func(op vfs.Op) error {
		if op.Kind == vfs.OpReadAt && filepath.Ext(op.Path) == suffix {
			bytes.Add(op.Len)
		}
		return nil
	}), bytes
}

const indexedBatches = 1000

// newIndexedLog returns a flushed log in which each batch has index entries, and the timestamp ten times its offset plus ten.
func newIndexedLog(t *testing.T, fs vfs.FS, isSealed bool) *Log {
	opt := testOptions("/data")
	opt.IndexCacheBytes = -1
	opt.Config.SegmentBytes, opt.Config.IndexInterval = 1<<30, 0
	l := createLog(t, openDirs(t, fs, opt), "t", opt.Config)
	for i := range int64(indexedBatches) {
		mustAppend(t, l, batch(1, 10, 10*i+10))
	}
	if isSealed {
		must(t, l.Roll())
	}
	must(t, l.Flush())
	return l
}

func expectOffsetAt(t *testing.T, l *Log, timestamp int64, want record.Offset) {
	t.Helper()
	if found, ok, err := l.OffsetForTimestamp(timestamp); !ok || err != nil || found.Offset != want {
		t.Fatalf("timestamp %d: got %+v, %v, %v; want offset %d", timestamp, found, ok, err, want)
	}
}

func TestLookupByTimeReadsFewEntries(t *testing.T) {
	for _, isSealed := range []bool{false, true} {
		fs, read := countReads(vfs.NewMem(), timeIndexSuffix)
		l := newIndexedLog(t, fs, isSealed)
		read.Store(0)
		expectOffsetAt(t, l, 0, 0)
		if read.Load() > 0 {
			t.Errorf("sealed=%v: finding the oldest record read %d bytes of the index", isSealed, read.Load())
		}
		expectOffsetAt(t, l, 15, 1) // The first use validates the index.
		for offset := record.Offset(0); offset < indexedBatches; offset += 37 {
			read.Store(0)
			expectOffsetAt(t, l, 10*int64(offset)+5, offset)
			if read.Load() == 0 || read.Load() > 11*timeEntrySize {
				t.Fatalf("sealed=%v: finding offset %d read %d bytes of the index", isSealed, offset, read.Load())
			}
		}
	}
}

func TestTimeIndexThatChangesAfterValidationIsRebuilt(t *testing.T) {
	for name, damage := range map[string]func(fs vfs.FS, file string){
		"removed": func(fs vfs.FS, file string) { must(t, fs.Remove(file)) },
		"emptied": func(fs vfs.FS, file string) { must(t, vfs.WriteAtomic(fs, file, nil)) },
		"wrong": func(fs vfs.FS, file string) {
			must(t, vfs.WriteAtomic(fs, file, encodeTimeEntries(nil, []timeEntry{{timestamp: 20, rel: 900}})))
		},
	} {
		fs := vfs.NewMem()
		l := newIndexedLog(t, fs, true)
		expectOffsetAt(t, l, 15, 1)
		damage(fs, l.segments[0].file(l.path, timeIndexSuffix))
		expectOffsetAt(t, l, 5005, 500)
		if l.env.counters.RebuiltIndexes.Load() != 1 {
			t.Errorf("%s: %d indexes were rebuilt", name, l.env.counters.RebuiltIndexes.Load())
		}
	}
}

func TestTxnIndexIsReadOnce(t *testing.T) {
	f := newTxnFixture(t)
	f.stop(t)
	fs, read := countReads(f.fs, txnIndexSuffix)
	l := openDirs(t, fs, f.opt).Get(f.log.TP())
	f.checkReads(t, l, "while the indexes are verified")
	f.checkReads(t, l, "while they are cached")
	read.Store(0)
	f.checkReads(t, l, "from the cache")
	if read.Load() > 0 {
		t.Errorf("a further pass read %d bytes of transaction indexes", read.Load())
	}
}
