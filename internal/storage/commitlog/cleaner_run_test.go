package commitlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// keyedBatch returns a batch of n records with consecutive keys from first, modulo keys, and values of size bytes.
func keyedBatch(c record.Codec, first, n, keys, size int) []byte {
	b := record.NewBuilder(c, 0)
	for i := range n {
		k := (first + i) % keys
		b.Append(int64(first+i), fmt.Appendf(nil, "key-%07d", k),
			bytes.Repeat([]byte{byte('a' + (first+i)%26)}, size))
	}
	return b.Build()
}

func compactConfig() LogConfig {
	c := DefaultLogConfig()
	c.Delete, c.Compact = false, true
	return c
}

func appendCommitted(t testing.TB, l *Log, buf []byte) {
	t.Helper()
	mustAppend(t, l, buf)
	l.UpdateHighWatermark(l.End())
}

// TestCleanerUncleanable checks that a corrupt log is reported once, counted and skipped, while other logs are
// compacted.
func TestCleanerUncleanable(t *testing.T) {
	fs := vfs.NewMem()
	opt := testOptions("/data")
	d := openDirs(t, fs, opt)
	bad, good := createLog(t, d, "bad", compactConfig()), createLog(t, d, "good", compactConfig())
	for _, l := range []*Log{bad, good} {
		for i := range 4 {
			appendCommitted(t, l, keyedBatch(record.None, i, 2, 2, 100))
		}
		if err := errors.Join(l.Roll(), l.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	f, err := fs.OpenWrite(bad.segments[0].file(bad.path, logSuffix))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{0xff}, bad.segments[0].size/2); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		for l := d.cleaner.next(); l != nil; l = d.cleaner.next() {
			_ = d.cleaner.clean(t.Context(), l)
			d.cleaner.release(l)
		}
	}
	c := d.CleanerCounters()
	if !errors.Is(d.Uncleanable(bad), protocol.ErrCorruptMessage) || c.Uncleanable.Load() != 1 ||
		c.Failures.Load() != 1 {
		t.Errorf("corrupt log: unexpected state: uncleanable %v, %d uncleanable logs, %d failures", d.Uncleanable(bad), c.Uncleanable.Load(),
			c.Failures.Load())
	}
	if d.Uncleanable(good) != nil || c.Passes.Load() != 1 || bad.Err() != nil ||
		bad.logDir().Err() != nil {
		t.Errorf("other logs were affected: uncleanable %v, %d passes, log error %v, directory error %v", d.Uncleanable(good),
			c.Passes.Load(), bad.Err(), bad.logDir().Err())
	}
	if err := d.Delete(bad); err != nil {
		t.Fatal(err)
	}
	if d.cleaner.next() != nil || c.Uncleanable.Load() != 0 {
		t.Errorf("got %d uncleanable logs after deletion, want none and nothing to clean", c.Uncleanable.Load())
	}
}

func TestCleanerResumesAfterRateIsRaised(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opt := testOptions("/data")
		opt.Cleaner = DefaultCleanerOptions()
		opt.Cleaner.MaxBytesPerSecond = 0.001
		d := openDirs(t, vfs.NewMem(), opt)
		l := createLog(t, d, "slow", compactConfig())
		for i := range 1000 {
			appendCommitted(t, l, keyedBatch(record.None, i, 1, 10, 1000))
		}
		if err := l.Roll(); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = d.Run(ctx) })
		time.Sleep(time.Minute)
		opt.Cleaner.MaxBytesPerSecond = 1e6
		d.SetCleaner(opt.Cleaner)
		time.Sleep(time.Minute)
		stop()
		running.Wait()
		if l.Size() > 20_000 {
			t.Errorf("got log size %d, want at most 20,000", l.Size())
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// TestCleanerRun checks that the background cleaner compacts sufficiently dirty logs, dirtiest first, within its
// rate limit.
func TestCleanerRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opt := testOptions("/data")
		opt.Cleaner = DefaultCleanerOptions()
		opt.Cleaner.MaxBytesPerSecond = 100_000
		d := openDirs(t, vfs.NewMem(), opt)
		l := createLog(t, d, "slow", compactConfig())
		little := createLog(t, d, "little", compactConfig())
		for i := range 1000 {
			appendCommitted(t, l, keyedBatch(record.None, i, 1, 10, 1000))
		}
		appendCommitted(t, little, keyedBatch(record.None, 0, 10, 10, 10))
		if err := errors.Join(l.Roll(), little.Roll()); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = d.Run(ctx) })
		time.Sleep(15 * time.Second)
		synctest.Wait()
		if n := d.CleanerCounters().BytesRead.Load(); n < 1_000_000 || n > 1_600_000 {
			t.Errorf("read %d bytes in 15 s, want 1,000,000 to 1,600,000", n)
		}
		if l.Size() < 1_000_000 {
			t.Error("cleaner was not throttled: compacted 2 MB in 15 s with a 100 KB/s limit")
		}
		time.Sleep(30 * time.Second)
		synctest.Wait()
		if l.Size() > 20_000 {
			t.Errorf("got log size %d, want at most 20,000", l.Size())
		}
		stop()
		running.Wait()
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

func TestCleanerPicksDirtiestLog(t *testing.T) {
	d := openDirs(t, vfs.NewMem(), testOptions("/data"))
	cfg := compactConfig()
	cfg.MinCleanableRatio = 0.3
	for i, cleaned := range []record.Offset{7, 2, 5} {
		l := createLog(t, d, fmt.Sprintf("t%d", i), cfg)
		for n := range 10 {
			appendCommitted(t, l, keyedBatch(record.None, n, 1, 10, 100))
			if err := l.Roll(); err != nil {
				t.Fatal(err)
			}
		}
		l.cleanedTo.Store(int64(cleaned))
	}
	other := createLog(t, d, "deleted", DefaultLogConfig())
	appendCommitted(t, other, keyedBatch(record.None, 0, 1, 1, 100))
	if err := other.Roll(); err != nil {
		t.Fatal(err)
	}
	var order []string
	for l := d.cleaner.next(); l != nil; l = d.cleaner.next() {
		order = append(order, l.tp.Topic)
	}
	if got := fmt.Sprint(order); got != "[t1 t2]" { // t0 isn't dirty enough
		t.Errorf("got compaction order %s, want [t1 t2]", got)
	}
	if n := d.CleanerCounters().MaxDirty.Load(); n != 30 {
		t.Errorf("highest remaining dirty ratio is %d%%", n)
	}
}

// TestCleanerPinned checks that a pinned range is unaffected by the compaction of its segment.
func TestCleanerPinned(t *testing.T) {
	for name, fs := range map[string]vfs.FS{"mem": vfs.NewMem(), "os": vfs.OSWithSpareSpace()} {
		t.Run(name, func(t *testing.T) {
			d := openDirs(t, fs, testOptions(t.TempDir()))
			l := createLog(t, d, "pinned", compactConfig())
			for i := range 50 {
				appendCommitted(t, l, keyedBatch(record.None, i, 3, 5, 300))
			}
			if err := l.Roll(); err != nil {
				t.Fatal(err)
			}
			want := readAll(t, l)
			f, err := l.Read(nil, 0, 1<<20, l.End(), true)
			if err != nil || len(f.Records) != 1 {
				t.Fatal(err)
			}
			if err := d.CleanNow(t.Context(), l); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, f.Records[0].Len)
			if _, err := f.Records[0].File.ReadAt(got, f.Records[0].Pos); err != nil ||
				!bytes.Equal(got, want) {
				t.Errorf("the pinned range changed, %v", err)
			}
			f.Records[0].Pin.Unpin()
			if now := readAll(t, l); len(now) >= len(want)/5 {
				t.Errorf("%d of %d bytes remain, want less than a fifth", len(now), len(want))
			}
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			if n := d.OpenFiles(); n != 0 {
				t.Errorf("got %d open files after close, want 0", n)
			}
		})
	}
}

// TestCleanerLargeBatch compacts a log with one batch larger than the cleaner's buffers.
func TestCleanerLargeBatch(t *testing.T) {
	for _, codec := range []record.Codec{record.None, record.Zstd} {
		opt := testOptions("/data")
		opt.Cleaner = DefaultCleanerOptions()
		opt.Cleaner.IOBytes = 1
		d := openDirs(t, vfs.NewMem(), opt)
		l := createLog(t, d, "large", compactConfig())
		appendCommitted(t, l, keyedBatch(codec, 0, 10, 100, 100))
		appendCommitted(t, l, keyedBatch(codec, 0, 40, 100, 10_000))
		appendCommitted(t, l, keyedBatch(codec, 30, 5, 100, 100))
		if err := l.Roll(); err != nil {
			t.Fatal(err)
		}
		want, _ := committedState(t, l)
		if err := d.CleanNow(t.Context(), l); err != nil {
			t.Fatal(err)
		}
		got, all := committedState(t, l)
		if !maps.Equal(got, want) || len(all) != 40 {
			t.Errorf("%v: %d keys in %d records, want %d", codec, len(got), len(all), len(want))
		}
	}
}

// TestCleanerWithConcurrentOperations repeatedly compacts a log during appends, rolls, retention, flushes and reads.
// The appender stays within a few hundred appends of the cleaner, so that both make progress under any scheduling.
func TestCleanerWithConcurrentOperations(t *testing.T) {
	opt, fs := testOptions("/data"), vfs.NewVolatile()
	cfg := compactConfig()
	cfg.SegmentBytes, cfg.IndexInterval, cfg.FileDeleteDelay = 20_000, 500, 0
	opt.ConfigFor = func(TP) LogConfig { return cfg }
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "busy", cfg)
	done := make(chan struct{})
	var others sync.WaitGroup
	until := func(do func()) {
		others.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					do()
				}
			}
		})
	}
	passes := &d.CleanerCounters().Passes
	passed := timing.NewSignal()
	var overlapping atomic.Int64 // passes during which something was appended
	until(func() {
		end, before := l.End(), passes.Load()
		if err := d.CleanNow(t.Context(), l); err != nil && !errors.Is(err, errSegmentsChanged) {
			t.Errorf("compaction: %v", err)
		}
		if l.End() > end && passes.Load() > before {
			overlapping.Add(1)
		}
		passed.Notify()
	})
	until(func() { readConsistent(t, l) })
	until(func() {
		if _, _, err := l.OffsetForTimestamp(int64(l.End()) / 2); err != nil {
			t.Errorf("OffsetForTimestamp: %v", err)
		}
		if _, err := l.AbortedTxns(l.Start(), l.End()); err != nil {
			t.Errorf("aborted transactions: %v", err)
		}
		if err := l.Flush(); err != nil {
			t.Errorf("flush: %v", err)
		}
		if _, err := l.EnforceRetention(); err != nil {
			t.Errorf("retention: %v", err)
		}
	})
	last := map[int]int{}
	rounds := 0
	for ; (rounds < 2000 || overlapping.Load() < 10) && !t.Failed(); rounds++ {
		i := rounds
		if i%200 == 199 {
			<-passed
		}
		appendCommitted(t, l, keyedBatch(record.None, i, 1, 97, 100))
		last[i%97] = i
		if i%5000 == 499 {
			if err := l.SetStart(l.End() - 400); err != nil {
				t.Error(err)
			}
		}
	}
	close(done)
	others.Wait()
	if err := errors.Join(l.Roll(), d.CleanNow(t.Context(), l), l.Err(), d.Close()); err != nil {
		t.Fatal(err)
	}
	d = openDirs(t, fs, opt)
	l = d.Get(TP{Topic: "busy", Partition: 0})
	_, all := committedState(t, l)
	for _, i := range last {
		if _, ok := all[record.Offset(i)]; !ok {
			t.Errorf("record %d is missing", i)
		}
	}
	if d.Close() != nil || l.End() != record.Offset(rounds) {
		t.Errorf("close failed or log end offset %d is wrong", l.End())
	}
}

// readConsistent reads a log from its start and checks that the batches are in order.
func readConsistent(t *testing.T, l *Log) {
	next := record.Offset(0)
	for o := l.Start(); o < l.HighWatermark(); {
		// Compaction may remove everything below a high watermark that was read earlier.
		b, after, err := l.ReadBytes(nil, o, 5000, math.MaxInt64, true)
		if errors.Is(err, protocol.ErrOffsetOutOfRange) && o < l.Start() {
			return
		}
		if err != nil || after <= o {
			t.Errorf("read at %d returned next offset %d: %v", o, after, err)
			return
		}
		for len(b) > 0 {
			batch, rest, err := record.Next(b)
			if err != nil || batch.CheckCRC() != nil || batch.BaseOffset() < next {
				t.Errorf("read at %d: invalid batch at offset %v, want at least %d: %v", o, batch.BaseOffset(), next, err)
				return
			}
			next, b = batch.NextOffset(), rest
		}
		o = after
	}
}

func TestOffsetMap(t *testing.T) {
	m := newOffsetMap(100*offsetSlotSize, 0.9, math.MaxInt32)
	for i := range 90 {
		if !m.put(fmt.Append(nil, i), record.Offset(i)) {
			t.Fatalf("offset map is full after only %d keys", i)
		}
	}
	if m.put([]byte("more"), 1) {
		t.Error("offset map with capacity 90 accepted a 91st key")
	}
	if !m.put([]byte("7"), 1000) || m.get([]byte("7")) != 1000 || m.get([]byte("8")) != 8 ||
		m.get([]byte("none")) != -1 {
		t.Error("wrong offsets")
	}
	if small := newOffsetMap(1<<30, 0.9, 10); len(small.slots) > minOffsetSlots ||
		small.limit < 10 {
		t.Errorf("offset map for 10 keys: unexpected size of %d slots, limit %d", len(small.slots), small.limit)
	}
}
