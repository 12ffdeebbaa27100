package raft

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	hraft "github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// TestLargeEntriesAreCompactedBySize writes far fewer entries than TrailingEntries, while one follower is down.
func TestLargeEntriesAreCompactedBySize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const entry, threshold = 20 << 10, 100 << 10
		q := newQuorum(t, 3, func(m *member) {
			m.opt.SegmentBytes, m.opt.SnapshotBytes, m.opt.TrailingEntries = 32<<10, threshold, 1024
		})
		q.start()
		leader := q.leader()
		down := q.followers(leader)[0]
		down.stop()
		running := append(q.followers(leader), leader)
		for i := range 60 {
			q.propose(leader, strings.Repeat("x", entry)+fmt.Sprint(i), running...)
			synctest.Wait()
		}
		for _, m := range running {
			s, err := m.node.DiskStats()
			ok(t, err)
			if s.LogBytes < threshold || s.LogBytes > 4*threshold {
				t.Errorf("server %d has %d KiB of log", m.id, s.LogBytes>>10)
			}
		}
		down.start()
		q.propose(leader, "end", q.members...)
		for _, m := range q.members {
			if corruption, err := m.node.Scrub(t.Context(), 1<<30); corruption != nil || err != nil {
				t.Errorf("scrubbing server %d: corruption %v, error %v", m.id, corruption, err)
			}
		}
		want := leader.node.Image()
		leader.stop()
		found, err := Inspect(leader.disk, testDir)
		ok(t, err)
		if found.Corruption != nil || !metadata.Diff(want, found.Image).Empty() {
			t.Errorf("the stopped leader's files do not have its image; corruption %v", found.Corruption)
		}
	})
}

func TestCompactionKeepsEntryBeforeLastAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options(memory(t), testDir)
		o.SegmentBytes, o.SnapshotBytes, o.TrailingEntries = 4<<10, 1<<10, 1024
		n := start(t, o)
		for range 5 {
			set(t, n, "k", strings.Repeat("x", 20<<10))
		}
		set(t, n, "k", "") // the snapshot becomes smaller than a segment
		ok(t, n.instance.raft.Snapshot().Error())
		synctest.Wait()
		first, err := n.instance.storage.logs.FirstIndex()
		ok(t, err)
		// Raft never offers the last entry. The segment of the one before it remains, and so does one more.
		if kept := n.Applied() - first + 1; kept != 3 {
			t.Errorf("%d entries were kept, want 3", kept)
		}
	})
}

func TestSealedSegmentReleasesItsWriter(t *testing.T) {
	s, err := openStorage(storageOptions{fs: memory(t), dir: testDir, log: quiet, segmentBytes: 4096, snapshotBytes: 1 << 20})
	ok(t, err)
	defer s.close()
	ok(t, s.bootstrap(hraft.Configuration{}))
	for id, size := range []int{10, 8192} { // only the second append seals its segment
		w, err := newSegmentFiler(s).Create(types.SegmentInfo{ID: uint64(100 + id), BaseIndex: 7, MinIndex: 7, SizeLimit: 4096})
		ok(t, err)
		ok(t, w.Append([]types.LogEntry{{Index: 7, Data: make([]byte, size)}}))
		if size < 4096 {
			_, err = w.ForceSeal()
			ok(t, err)
		}
		if _, isWriter := w.(*segmentWriter).delegate().(*segment.Writer); isWriter {
			t.Errorf("entry of %d bytes: the writer was kept", size)
		}
		entry, err := w.GetLog(7)
		ok(t, err)
		if _, err := w.GetLog(8); len(entry.Bs) != size || w.LastIndex() != 7 || err != types.ErrNotFound {
			t.Errorf("read %d of %d bytes, last index %d; reading the next entry: %v", len(entry.Bs), size, w.LastIndex(), err)
		}
		ok(t, w.Close())
	}
}
