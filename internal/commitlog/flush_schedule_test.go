package commitlog

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// receive appends a batch as a follower that is then lag offsets behind the leader's high watermark.
func (f *journalFixture) receive(l *Log, size int, lag record.Offset) {
	f.Helper()
	b := record.Batch(batch(1, size, 1))
	b.SetBaseOffset(l.End())
	b.SetLeaderEpoch(0)
	_, err := l.AppendFetched(b, b.NextOffset()+lag)
	must(f.T, err)
	synctest.Wait()
}

func TestCatchUpSharesSyncs(t *testing.T) {
	const step = 2 * maxJournaledBytes
	synctest.Test(t, func(t *testing.T) {
		f := startJournaling(t, journalOptions(1<<30, "/a"))
		l := f.create("t")
		var syncs atomic.Int64
		f.setHook(func(op vfs.Op) error {
			if op.Kind == vfs.OpDatasync && !isJournal(op) {
				syncs.Add(1)
			}
			return nil
		})
		for range MaxCatchUpUnsynced / step {
			f.receive(l, step, 100)
			if unsynced := l.UnsyncedBytes(); unsynced >= MaxCatchUpUnsynced/2 {
				t.Fatalf("%d bytes are unsynced, and no flush has begun", unsynced)
			}
		}
		if syncs.Load() != 2 {
			t.Errorf("%d bytes took %d syncs, want 2", MaxCatchUpUnsynced, syncs.Load())
		}
	})
}

func TestDeferredSyncIsNotForgotten(t *testing.T) {
	const large = 2 * maxJournaledBytes
	for name, next := range map[string]func(*journalFixture, *Log){
		"a large append reaches the high watermark": func(f *journalFixture, l *Log) { f.receive(l, large, 0) },
		"a small append reaches the high watermark": func(f *journalFixture, l *Log) { f.receive(l, 10, 0) },
		"a small append stays behind":               func(f *journalFixture, l *Log) { f.receive(l, 10, 100) },
		"the replica appends as the leader":         func(f *journalFixture, l *Log) { mustAppend(f, l, batch(1, 10, 1)) },
		"the replica gets a new role":               func(_ *journalFixture, l *Log) { l.SetConfig(l.Config()) },
		"nothing follows":                           func(*journalFixture, *Log) { time.Sleep(maxCatchUpFlushDelay) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := startJournaling(t, journalOptions(1<<30, "/a"))
				l := f.create("t")
				f.receive(l, large, 100)
				if l.FlushedOffset() == l.End() {
					t.Fatal("the sync was not deferred")
				}
				next(f, l)
				synctest.Wait()
				if l.FlushedOffset() != l.End() {
					t.Errorf("flushed %d of %d", l.FlushedOffset(), l.End())
				}
				f.checkAfterPowerLoss(l)
			})
		})
	}
}
