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
