package raft

import (
	"errors"
	"sync"
	"testing"

	hraft "github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// TestCloseDuringReads reads as the goroutine for Raft's metrics does, which can outlive Raft's shutdown.
func TestCloseDuringReads(t *testing.T) {
	reads := map[string]func(*logStore) error{
		"FirstIndex": func(ls *logStore) error { _, err := ls.FirstIndex(); return err },
		"LastIndex":  func(ls *logStore) error { _, err := ls.LastIndex(); return err },
		"GetLog":     func(ls *logStore) error { return ls.GetLog(1, new(hraft.Log)) },
	}
	for name, read := range reads {
		for range 300 {
			s, err := openStorage(storageOptions{fs: memory(t), dir: testDir, log: quiet, segmentBytes: 4096, snapshotBytes: 1 << 20})
			ok(t, err)
			ok(t, s.bootstrap(hraft.Configuration{}))
			started := make(chan struct{})
			var reader sync.WaitGroup
			reader.Go(func() {
				err := read(s.logs)
				close(started)
				for err == nil {
					err = read(s.logs)
				}
				if !errors.Is(err, wal.ErrClosed) {
					t.Errorf("%s: got %v, want %v", name, err, wal.ErrClosed)
				}
			})
			<-started
			ok(t, s.close())
			reader.Wait()
		}
	}
}

// TestDiscardSupersededLog puts different snapshots beside a log of the entries 1 to 5, which are all from term 1.
func TestDiscardSupersededLog(t *testing.T) {
	for name, c := range map[string]struct{ snapshotIndex, snapshotTerm, wantLastIndex uint64 }{
		"the snapshot ends within the log":         {3, 1, 5},
		"the snapshot ends with the log":           {5, 1, 5},
		"the snapshot ends after the log":          {6, 1, 0},
		"the snapshot's last entry has a new term": {3, 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := openStorage(storageOptions{fs: memory(t), dir: testDir, log: quiet, segmentBytes: 4096, snapshotBytes: 1 << 20})
			ok(t, err)
			defer s.close()
			for index := range uint64(5) {
				ok(t, s.logs.StoreLog(&hraft.Log{Index: index + 1, Term: 1, Type: hraft.LogNoop}))
			}
			sink, err := s.snaps.Create(hraft.SnapshotVersionMax, c.snapshotIndex, c.snapshotTerm, hraft.Configuration{}, 1, nil)
			ok(t, err)
			ok(t, sink.Close())

			ok(t, s.discardSupersededLog())
			if last, err := s.logs.LastIndex(); err != nil || last != c.wantLastIndex {
				t.Fatalf("the log ends at %d, want %d; error %v", last, c.wantLastIndex, err)
			}
			ok(t, s.logs.StoreLog(&hraft.Log{Index: max(c.snapshotIndex, c.wantLastIndex) + 1, Term: 2, Type: hraft.LogNoop}))
		})
	}
}
