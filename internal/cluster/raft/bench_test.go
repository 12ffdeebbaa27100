package raft

import (
	"path/filepath"
	"strconv"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// BenchmarkFirstStart measures the time from an empty directory to a ready leader, on a real disk.
func BenchmarkFirstStart(b *testing.B) {
	dir := b.TempDir()
	for i := 0; b.Loop(); i++ {
		n := start(b, options(vfs.OS(), filepath.Join(dir, strconv.Itoa(i))))
		b.StopTimer()
		ok(b, n.Close())
		b.StartTimer()
	}
}

// BenchmarkRestart measures the time from a closed directory with 1,000 entries to a ready leader.
func BenchmarkRestart(b *testing.B) {
	o := options(vfs.OS(), filepath.Join(b.TempDir(), "raft"))
	n := start(b, o)
	for i := range 1000 {
		topic := &protocol.TopicRecord{Name: strconv.Itoa(i), TopicId: protocol.UUID{
			byte(i),
			byte(i >> 8), 1,
		}}
		_, err := n.Propose(b.Context(), []metadata.Record{topic})
		ok(b, err)
	}
	ok(b, n.Close())
	for b.Loop() {
		n := start(b, o)
		b.StopTimer()
		ok(b, n.Close())
		b.StartTimer()
	}
}

// BenchmarkPropose measures sequential proposals, each with its own fsync.
func BenchmarkPropose(b *testing.B) {
	n := start(b, options(vfs.OS(), filepath.Join(b.TempDir(), "raft")))
	recs := []metadata.Record{setting("k", "v")}
	for b.Loop() {
		_, err := n.Propose(b.Context(), recs)
		ok(b, err)
	}
}
