package commitlog

import (
	"errors"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestConcurrent runs an appender, readers, retention, flushes and a move concurrently. Readers must never see a
// corrupt or misplaced batch. Run it with -race.
func TestConcurrent(t *testing.T) {
	opt := testOptions(t.TempDir(), t.TempDir())
	opt.Config.SegmentBytes, opt.Config.IndexInterval, opt.Config.RetentionBytes = 50_000, 1000,
		200_000
	opt.MaxOpenFiles, opt.IndexCacheBytes = 3, -1
	d := openDirs(t, vfs.OSWithSpareSpace(), opt)
	stop := runDirs(t, d)
	l := createLog(t, d, "t", opt.Config)
	done := make(chan struct{})
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() { followLog(t, l, done) })
	}
	wg.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
			}
			if _, err := l.EnforceRetention(); err != nil {
				t.Error(err)
			}
			if err := l.Flush(); err != nil {
				t.Error(err)
			}
			if err := d.Move(l, opt.Paths[i%2]); err != nil {
				t.Error(err)
			}
			_, _, _, _ = l.Producers(), l.Segments(), d.List(), l.Size()
		}
	})
	buf := batch(3, 300, 1)
	for range 4000 {
		mustAppend(t, l, buf)
		l.UpdateHighWatermark(l.End())
	}
	close(done)
	wg.Wait()
	stop()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d = openDirs(t, vfs.OSWithSpareSpace(), opt)
	if l2 := d.Get(l.TP()); l2.End() != l.End() || l2.Err() != nil {
		t.Fatalf("after restart: got log end offset %d, want %d: %v", l2.End(), l.End(), l2.Err())
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestConcurrentTruncationIsNotCorruption checks that a read that races with a truncation does not mark the log
// corrupt, which would cause it to be discarded and replicated again.
func TestConcurrentTruncationIsNotCorruption(t *testing.T) {
	opt := testOptions("/data")
	opt.Config.SegmentBytes, opt.Config.IndexInterval = 50_000, 1000
	opt.MaxOpenFiles, opt.IndexCacheBytes = 3, -1
	d := openDirs(t, vfs.NewMem(), opt)
	l := createLog(t, d, "t", opt.Config)
	done := make(chan struct{})
	var readers sync.WaitGroup
	defer readers.Wait()
	defer close(done)
	for range 3 {
		readers.Go(func() {
			for next := l.Start(); ; {
				select {
				case <-done:
					return
				default:
				}
				_, after, err := l.ReadBytes(nil, next, 20_000, l.End(), true)
				if next = after; err != nil || next >= l.End() {
					next = max(l.End()-150, l.Start())
				}
			}
		})
	}
	buf := batch(3, 300, 1)
	for n := range 1500 {
		mustAppend(t, l, buf)
		if n%3 == 2 {
			if err := l.Truncate(max(l.End()-record.Offset(3*(n%5)), 0)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := l.Corruption(); err != nil {
		t.Error(err)
	}
}

// followLog reads a log as a consumer until done is closed.
func followLog(t *testing.T, l *Log, done chan struct{}) {
	next := l.Start()
	var b []byte
	for {
		select {
		case <-done:
			return
		default:
		}
		var err error
		from := next
		b, next, err = l.ReadBytes(b[:0], from, 20_000, l.End(), true)
		if errors.Is(err, protocol.ErrOffsetOutOfRange) {
			next = l.Start()
			continue
		}
		if err != nil {
			t.Errorf("read at %d: %v", from, err)
			return
		}
		for rest := b; len(rest) > 0; {
			one, tail, err := record.Next(rest)
			if err != nil || one.CheckCRC() != nil || one.BaseOffset() > from {
				t.Errorf("read at %d returned an invalid batch: %v", from, err)
				return
			}
			from, rest = one.NextOffset(), tail
		}
	}
}
