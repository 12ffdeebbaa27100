package raft

import (
	"io"
	"log/slog"
	"testing"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/vfs"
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
