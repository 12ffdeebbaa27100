package raft

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// TestKafka12460 restores two of three servers from older disks, so that they commit entries that conflict with what
// the third has applied. The third must stop without applying them.
func TestKafka12460(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		q.propose(leader, "common", q.members...)
		restored, third := q.members[:2], q.members[2]
		for _, m := range restored {
			m.disk = m.disk.Crash(vfs.Written, 1)
		}
		for i := range 5 {
			q.propose(leader, fmt.Sprint("committed ", i), q.members...)
		}
		for _, m := range q.members {
			m.stop()
		}
		for _, m := range restored {
			m.opt.FS = m.disk
			m.start()
		}
		next := q.leader()
		for i := range 8 {
			q.propose(next, fmt.Sprint("other ", i), restored...)
		}
		before := slices.Clone(q.history[third.id])
		third.start()
		select {
		case err := <-third.node.Done():
			if !errors.Is(err, ErrAppliedConflict) {
				t.Errorf("node stopped with %v, want ErrAppliedConflict", err)
			}
		case <-time.After(time.Minute):
			t.Error("the server did not stop")
		}
		if got := q.history[third.id]; !slices.Equal(got, before) {
			t.Errorf("node published %q, then unexpectedly %q", before, got[len(before):])
		}
	})
}

// TestUnmatchedSuffixIsNotCommitted gives a partitioned leader uncommitted entries. The next leader matches only the
// entries before them, but sends a higher commit index.
func TestUnmatchedSuffixIsNotCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		first := q.leader()
		q.propose(first, "common", q.members...)
		common := first.node.Applied()
		_, term := first.node.Leading()
		const next = hraft.ServerAddress("next leader")
		q.net.setDrop(func(from, to hraft.ServerAddress) bool {
			return (from == first.addr || to == first.addr) && from != next && to != next
		})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if _, err := first.node.Propose(ctx, []metadata.Record{setting("k", "lost")}); err == nil {
			t.Fatal("a partitioned leader committed an entry")
		}
		w := &memTransport{nw: q.net, addr: next, closed: make(chan struct{})}
		var resp hraft.AppendEntriesResponse
		ok(t, w.AppendEntries("", first.addr, &hraft.AppendEntriesRequest{
			RPCHeader: hraft.RPCHeader{ProtocolVersion: 3, ID: []byte("next"), Addr: []byte(next)},
			Term:      term + 5, PrevLogEntry: common, PrevLogTerm: term, LeaderCommitIndex: common + 100,
		}, &resp))
		synctest.Wait()
		if got := settings(first.node.Image())["k"]; !resp.Success || got != "common" {
			t.Errorf("got success %t, applied value %q; want true, \"common\"", resp.Success, got)
		}
	})
}

// TestKafka15489 checks that a partitioned leader steps down by itself instead of leading alongside its successor.
func TestKafka15489(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		first := q.leader()
		q.net.isolate(first.addr)
		time.Sleep(time.Second) // its lease is shorter
		if first.node.IsLeader() {
			t.Error("node is leader without a majority")
		}
	})
}
