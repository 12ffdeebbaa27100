package raft

import (
	"io"
	"log/slog"
	"testing"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// A follower can take a snapshot while it installs one from the leader, with the same or a higher index.
func TestConcurrentSnapshots(t *testing.T) {
	for _, installed := range []uint64{5, 6} {
		s, err := openStorage(storageOptions{fs: vfs.OS(), dir: t.TempDir(), log: slog.New(slog.DiscardHandler), segmentBytes: 1 << 20})
		ok(t, err)
		defer s.close()
		own, err := s.snaps.Create(1, 5, 1, hraft.Configuration{}, 1, nil)
		ok(t, err)
		received, err := s.snaps.Create(1, installed, 1, hraft.Configuration{}, 1, nil)
		ok(t, err)
		for _, sink := range []hraft.SnapshotSink{received, own} {
			_, err := io.WriteString(sink, "image")
			ok(t, err)
			ok(t, sink.Close())
		}
		metas, err := s.snaps.List()
		ok(t, err)
		if metas[0].Index != installed {
			t.Errorf("the first snapshot has index %d, want %d", metas[0].Index, installed)
		}
		_, r, err := s.snaps.Open(metas[0].ID)
		ok(t, err)
		defer r.Close()
		if image, err := io.ReadAll(r); string(image) != "image" || err != nil {
			t.Errorf("read %q, %v", image, err)
		}
	}
}

// An operator may delete an old snapshot to free space, shortly before the node would.
func TestCleanupIgnoresMissingFiles(t *testing.T) {
	fsys := vfs.NewMem()
	ok(t, fsys.MkdirAll("/raft"))
	s, err := openStorage(storageOptions{fs: fsys, dir: "/raft", log: slog.New(slog.DiscardHandler), segmentBytes: 1 << 20})
	ok(t, err)
	defer s.close()
	create := func(index uint64) hraft.SnapshotSink {
		sink, err := s.snaps.Create(1, index, 1, hraft.Configuration{}, 1, nil)
		ok(t, err)
		return sink
	}

	oldest := create(1)
	ok(t, oldest.Close())
	ok(t, fsys.Remove(s.path(oldest.ID()+snapshotSuffix)))
	for i := range uint64(retainSnapshots) {
		ok(t, create(2+i).Close())
	}

	canceled := create(10)
	ok(t, fsys.Remove(canceled.(*snapshotSink).tmp))
	ok(t, canceled.Cancel())

	segments := &segmentFS{s: s}
	ok(t, segments.Delete(s.dir, "missing.wal"))
	ok(t, s.fatalErr())

	// A missing directory is a lost disk, and not a completed cleanup.
	ok(t, fsys.RemoveAll(s.dir))
	if segments.Delete(s.dir, "missing.wal") == nil || s.fatalErr() == nil {
		t.Error("the loss of the directory was ignored")
	}
}
