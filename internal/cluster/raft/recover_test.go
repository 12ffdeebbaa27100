package raft

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func markRecovered(img *metadata.Image, _ metadata.BrokerID) ([]metadata.Record, error) {
	return []metadata.Record{setting("then", settings(img)["k"]+", and went on")}, nil
}

// register adds a node record for every server.
func (q *quorum) register(leader *member) {
	for _, m := range q.members {
		_, err := leader.node.Propose(q.t.Context(), []metadata.Record{&protocol.NodeRecord{NodeId: int32(m.id), DirectoryId: m.dir}})
		ok(q.t, err)
	}
}

// TestRecover recovers the last of three voters.
func TestRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		q.register(leader)
		q.propose(leader, "before", q.members...)
		last := leader.node.Status()
		survivor := q.followers(leader)[0]
		if _, err := Recover(survivor.disk, testDir, quiet, markRecovered); err == nil {
			t.Fatal("Recover of a running server succeeded, want an error")
		}
		for _, m := range q.members {
			m.stop()
		}

		readOnly := vfs.NewFault(survivor.disk, func(op vfs.Op) error {
			if op.Kind == vfs.OpOpenWrite || op.Kind == vfs.OpCreate {
				t.Errorf("the dry run writes: %v", op)
			}
			return nil
		})
		_, err := Recover(readOnly, testDir, quiet, nil)
		ok(t, err)
		for _, decide := range []RecoveryFunc{nil, markRecovered} {
			found, err := Recover(survivor.disk, testDir, quiet, decide)
			ok(t, err)
			slices.Sort(found.Voters)
			if !slices.Equal(found.Voters, []string{"server-1", "server-2", "server-3"}) ||
				found.LastIndex != last.LastIndex || found.LastTerm != last.Term {
				t.Errorf("got %+v, want the leader's last index and term from %+v", found, last)
			}
		}
		survivor.start()
		if q.leader() != survivor {
			t.Fatal("leadership transfer from a stale leader")
		}
		if got := settings(survivor.node.Image()); got["k"] != "before" || got["then"] != "before, and went on" {
			t.Errorf("unexpected settings after recovery: %q", got)
		}
		q.propose(survivor, "after", survivor)

		// An empty server takes the place of one that is lost.
		fresh := q.newMember(4)
		fresh.opt.AwaitBootstrap = true
		fresh.start()
		ok(t, survivor.node.AddNonvoter(t.Context(), fresh.voter()))
		ok(t, survivor.node.AddVoter(t.Context(), fresh.voter()))
		q.propose(survivor, "with another", survivor, fresh)
	})
}

// TestEvictedVotersReturn restarts the evicted voters, which form a majority among themselves. The recovered server
// must ignore them, and readmit one whose log was wiped.
func TestEvictedVotersReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		q.register(leader)
		q.propose(leader, "before", q.members...)
		survivor, lost := q.followers(leader)[0], []*member{leader, q.followers(leader)[1]}
		for _, m := range q.members {
			m.stop()
		}
		_, err := Recover(survivor.disk, testDir, quiet, markRecovered)
		ok(t, err)
		survivor.start()
		q.propose(q.leader(), "after", survivor)
		for _, m := range lost {
			m.start()
		}
		old := q.leader(survivor)
		for range 20 {
			q.propose(old, "theirs", lost...)
			time.Sleep(time.Minute)
		}
		q.propose(survivor, "after all", survivor)
		select {
		case err := <-survivor.node.Done():
			t.Errorf("node stopped unexpectedly: %v", err)
		default:
		}

		// A server without a conflicting log can become a voter again.
		back := lost[0]
		back.stop()
		back.disk = memory(t)
		back.opt.FS, back.opt.AwaitBootstrap = back.disk, true
		back.start()
		ok(t, survivor.node.AddNonvoter(t.Context(), back.voter()))
		ok(t, survivor.node.AddVoter(t.Context(), back.voter()))
		q.propose(survivor, "with it", survivor, back)
		ok(t, survivor.node.TransferLeadership(t.Context()))
		q.propose(q.leader(survivor, lost[1]), "and led by it", survivor, back)
	})
}
