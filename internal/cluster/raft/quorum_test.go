package raft

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/ports"
)

// TestLeaderWithFullDiskRejoins checks that a leader with a full disk steps down and later rejoins over a new
// transport, because Raft closed the old one.
func TestLeaderWithFullDiskRejoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, func(m *member) { m.opt.SegmentBytes = 64 << 10 })
		q.start()
		first := q.leader()
		q.propose(first, "before", q.members...)
		first.disk.SetCapacity(1 << 20)
		fill, err := first.disk.Create("/data/fill")
		ok(t, err)
		_, err = fill.WriteAt(make([]byte, 2<<20), 0)
		if !vfs.IsNoSpace(err) {
			t.Fatalf("filling the disk: got %v, want ENOSPC", err)
		}
		for err = nil; err == nil; { // until the reserved space of the segment is used up
			_, err = first.node.Propose(t.Context(),
				[]metadata.Record{setting("pad", string(make([]byte, 5000)))})
		}
		if e, is := errors.AsType[protocol.Error](err); !is || !e.Retriable() {
			t.Fatalf("proposal on a full disk: got %v, want a retriable error", err)
		}
		second := q.leader(first)
		q.propose(second, "without it", second)
		ok(t, fill.Close())
		ok(t, first.disk.Remove("/data/fill"))
		q.catchUp(first)
		q.propose(second, "with it", q.members...)
		if n := q.net.opened[first.addr]; n != 2 {
			t.Errorf("opened %d connections, want 2", n)
		}
		ok(t, second.node.TransferLeadership(t.Context()))
		q.propose(q.leader(second), "at last", q.members...)
	})
}

// TestLeaderWithHungWriteIsReplaced hangs a write on the leader. Raft's heartbeats continue, so the others would
// otherwise follow it forever.
func TestLeaderWithHungWriteIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, hold := newQuorum(t, 3, nil), make(map[*member]chan struct{})
		for _, m := range q.members {
			m.opt.Timing.StallTimeout = 2 * time.Second
			m.opt.FS = vfs.NewFault(m.disk, func(op vfs.Op) error {
				if op.Kind == vfs.OpDatasync {
					q.mu.Lock()
					wait := hold[m]
					q.mu.Unlock()
					if wait != nil {
						<-wait
					}
				}
				return nil
			})
		}
		q.start()
		first := q.leader()
		q.propose(first, "before", q.members...)
		_, term := first.node.Leading()

		release := make(chan struct{})
		q.mu.Lock()
		hold[first] = release
		q.mu.Unlock()
		began := time.Now()
		_, err := first.node.Propose(t.Context(), []metadata.Record{setting("k", "lost?")})
		if !errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("stalled proposal: got %v, want ErrOutcomeUnknown", err)
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("it returned after %v", took)
		}
		if first.node.IsLeader() {
			t.Error("server with a stalled disk is still the leader")
		}
		second := q.leader(first)
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("failover took %v, want at most 5s", took)
		}
		if _, now := second.node.Leading(); now <= term {
			t.Errorf("got term %d, want > %d", now, term)
		}
		q.propose(second, "concurrent", q.followers(first)...)
		if err := first.node.Barrier(t.Context()); !errors.Is(err, ErrNotLeader) {
			t.Errorf("Barrier on the stalled server: got %v, want ErrNotLeader", err)
		}

		q.mu.Lock()
		delete(hold, first)
		q.mu.Unlock()
		close(release)
		q.catchUp(first)
		q.propose(second, "after", q.members...)
		for _, m := range q.members {
			if got := q.history[m.id]; slices.Contains(got, "lost?") {
				t.Errorf("server %d published %v", m.id, got)
			}
		}
	})
}

// TestLeaderWithHungApplyIsReplaced hangs the application of a committed entry on the leader only. The leader
// returns as a follower.
func TestLeaderWithHungApplyIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, release := newQuorum(t, 3, nil), make(chan struct{})
		for _, m := range q.members {
			m.open().Subscribe(func(_, next *metadata.Image, _ *metadata.Delta) {
				if settings(next)["k"] == "hang" && m.node.IsLeader() {
					<-release
				}
			})
			ok(t, m.node.Start())
		}
		first := q.leader()
		_, err := first.node.Propose(t.Context(), []metadata.Record{setting("k", "hang")})
		if !errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("stalled proposal: got %v, want ErrOutcomeUnknown", err)
		}
		second := q.leader(first)
		q.propose(second, "concurrent", q.followers(first)...)
		close(release)
		q.propose(second, "after", q.members...)
	})
}

// TestSoleVoterKeepsLeadingWhileStalled checks that a sole voter waits for a hung disk, because no other server
// could lead.
func TestSoleVoterKeepsLeadingWhileStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hang chan struct{}
		q := newQuorum(t, 1, func(m *member) {
			m.opt.FS = vfs.NewFault(m.disk, func(op vfs.Op) error {
				if hang != nil && op.Kind == vfs.OpDatasync {
					<-hang
				}
				return nil
			})
		})
		q.start()
		n := q.leader().node
		hang = make(chan struct{})
		done := make(chan error, 1)
		go func() {
			_, err := n.Propose(t.Context(), []metadata.Record{setting("k", "v")})
			done <- err
		}()
		time.Sleep(time.Hour)
		synctest.Wait()
		if !n.IsLeader() {
			t.Error("node lost leadership")
		}
		close(hang)
		ok(t, <-done)
	})
}

// TestAppendsAreBoundedByBytes lets a follower lag by many large entries and checks the size of the appends.
func TestAppendsAreBoundedByBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, func(m *member) { m.opt.AppendBytes = 10_000 })
		q.start()
		leader := q.leader()
		away := q.followers(leader)[0]
		q.net.isolate(away.addr)
		for i := range 40 {
			size := 3000
			if i == 20 {
				size = 30_000 // more than the bound by itself
			}
			_, err := leader.node.Propose(t.Context(), []metadata.Record{
				setting(strconv.Itoa(i), string(make([]byte, size))),
			})
			ok(t, err)
		}
		q.net.mu.Lock()
		q.net.largest = 0
		q.net.mu.Unlock()
		q.net.setDrop(nil)
		q.propose(q.leader(away), "end", q.members...)
		if got := len(settings(away.node.Image())); got != 41 {
			t.Errorf("got %d settings after catching up, want 41", got)
		}
		if q.net.largest < 30_000 || q.net.largest > 31_000 {
			t.Errorf("largest send: got %d bytes, want 30,000 to 31,000", q.net.largest)
		}
	})
}

// TestStatusOfFollowers checks the leader's view of follower progress and last contact.
func TestStatusOfFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		q.propose(leader, "v", q.members...)
		away := q.followers(leader)[0]
		time.Sleep(time.Second)
		q.net.isolate(away.addr)
		isolated := time.Now()
		q.propose(leader, "w", leader)
		time.Sleep(10 * time.Second)
		s := leader.node.Status()
		if s.LeaderID != leader.id || len(s.Voters) != 3 {
			t.Fatalf("%+v", s)
		}
		for _, v := range s.Voters {
			switch since := time.Since(v.CaughtUp); {
			case v.NodeID == leader.id:
				if v.LastIndex != int64(s.LastIndex) {
					t.Errorf("the leader: %+v", v)
				}
			case v.NodeID == away.id:
				if v.LastIndex >= int64(s.LastIndex) || v.LastIndex < 1 || v.CaughtUp.After(isolated) ||
					v.Contact.After(isolated) || since > 11*time.Second {
					t.Errorf("partitioned follower: %+v", v)
				}
			case v.LastIndex != int64(s.LastIndex) || since > time.Second:
				t.Errorf("the other: %+v", v)
			}
		}
		for _, v := range away.node.Status().Voters {
			if v.NodeID != away.id && v.LastIndex != -1 {
				t.Errorf("follower reports the progress of others: %+v", v)
			}
		}
	})
}

// TestLaggingFollowerProgress tracks a follower that responds but is not caught up.
func TestLaggingFollowerProgress(t *testing.T) {
	l := &link{
		lastIndex: func() (uint64, error) { return 100, nil },
		peers:     make(map[hraft.ServerID]*peer),
	}
	entry := new(hraft.Log)
	five := []*hraft.Log{entry, entry, entry, entry, entry}
	for _, step := range []struct {
		args     hraft.AppendEntriesRequest
		success  bool
		match    uint64
		caughtUp bool
	}{
		{hraft.AppendEntriesRequest{}, true, 0, false}, // a heartbeat
		{hraft.AppendEntriesRequest{PrevLogEntry: 90}, false, 0, false},
		{hraft.AppendEntriesRequest{PrevLogEntry: 10, Entries: five}, true, 15, false},
		{hraft.AppendEntriesRequest{}, true, 15, false},
		{hraft.AppendEntriesRequest{PrevLogEntry: 100}, true, 100, true},
	} {
		l.recordResponse("s", "there", &step.args, &hraft.AppendEntriesResponse{Success: step.success},
			time.Now())
		p := l.follower("s")
		if p.match != step.match || p.caughtUp.IsZero() == step.caughtUp || p.lastContact.IsZero() {
			t.Errorf("%+v, %v: %+v", step.args, step.success, p)
		}
	}
	l.resetPeers()
	if p := l.follower("s"); p.match != 0 || !p.lastContact.IsZero() {
		t.Errorf("follower progress was not reset in a new term: %+v", p)
	}
}

// A follower that is always one append behind the leader's log keeps up.
func TestDistantFollowerIsCaughtUp(t *testing.T) {
	last := uint64(10)
	l := &link{lastIndex: func() (uint64, error) { return last, nil }, peers: make(map[hraft.ServerID]*peer)}
	var previous time.Time
	for range 5 {
		sent := time.Now()
		args := hraft.AppendEntriesRequest{PrevLogEntry: last - 1, Entries: []*hraft.Log{{}}}
		last++
		l.recordResponse("s", "there", &args, &hraft.AppendEntriesResponse{Success: true}, sent)
		if got := l.follower("s").caughtUp; got.Before(previous) {
			t.Fatalf("caught up at %v, want at least %v", got, previous)
		}
		previous = sent
	}
}

// TestPipeline checks that redundant appends are dropped and that Close stops the response reader.
func TestPipeline(t *testing.T) {
	sent := 0
	l := &link{
		Transport: countingTransport{sent: &sent}, maxBytes: 1, lastIndex: func() (uint64, error) { return 7, nil },
		peers: make(map[hraft.ServerID]*peer),
	}
	p, err := l.AppendEntriesPipeline("s", "there")
	ok(t, err)
	send := func(commit uint64, want int) {
		t.Helper()
		if _, err := p.AppendEntries(&hraft.AppendEntriesRequest{
			PrevLogEntry: 7, LeaderCommitIndex: commit,
		}, new(hraft.AppendEntriesResponse)); err != nil || sent != want {
			t.Errorf("%d appends were sent, want %d: %v", sent, want, err)
		}
		for len(p.Consumer()) > 0 {
			<-p.Consumer()
		}
	}
	send(6, 1)
	send(6, 1)
	send(7, 2)
	l.peers["s"].lastFailure = time.Now() // it may have restarted
	l.peers["s"].lastContact = time.Now()
	send(7, 3)
	ok(t, p.Close())
	if last := <-p.Consumer(); last.Response().Success {
		t.Error("the last response is not a rejection")
	}
}

// countingTransport counts appends and accepts them.
type countingTransport struct {
	Transport
	sent *int
}

func (c countingTransport) AppendEntries(_ hraft.ServerID, _ hraft.ServerAddress,
	_ *hraft.AppendEntriesRequest, resp *hraft.AppendEntriesResponse,
) error {
	*c.sent++
	resp.Success = true
	return nil
}

// TestMembershipChanges adds servers, promotes them, and removes the leader.
func TestMembershipChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 1, nil)
		q.start()
		first := q.leader()
		q.propose(first, "standalone")
		for id := range metadata.BrokerID(3) {
			m := q.newMember(id + 2)
			m.opt.Voters = []Voter{first.voter()}
			m.start()
			ok(t, first.node.AddNonvoter(t.Context(), m.voter()))
			q.catchUp(m)
			if got := settings(m.node.Image())["k"]; got != "standalone" {
				t.Errorf("server %d caught up with value %q, want \"standalone\"", m.id, got)
			}
			ok(t, first.node.AddVoter(t.Context(), m.voter()))
		}
		q.propose(first, "four", q.members...)
		if s := q.members[3].node.Status(); len(s.Voters) != 4 || len(s.Observers) != 0 {
			t.Errorf("%+v", s)
		}
		ok(t, first.node.RemoveServer(t.Context(), first.dir))
		second := q.leader(first)
		if s := second.node.Status(); len(s.Voters) != 3 {
			t.Errorf("status after removing the leader: got %+v, want 3 voters", s)
		}
		first.stop()
		q.propose(second, "three", q.followers(first)...)
		if err := second.node.RemoveServer(t.Context(), first.dir); err == nil {
			t.Error("removing an unknown server succeeded, want an error")
		}
	})
}

// TestVoterChangeNeedsLiveMajority requests changes just after a voter and an observer have become unreachable.
func TestVoterChangeNeedsLiveMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		live, silent := q.followers(leader)[0], q.followers(leader)[1]
		observer := q.newMember(4)
		observer.opt.Voters = []Voter{leader.voter()}
		observer.start()
		ok(t, leader.node.AddNonvoter(t.Context(), observer.voter()))
		q.catchUp(observer)
		time.Sleep(time.Millisecond) // a response must be older than the request
		silent.stop()
		observer.stop()
		for name, err := range map[string]error{
			"promotion": leader.node.AddVoter(t.Context(), observer.voter()),
			"demotion":  leader.node.DemoteVoter(t.Context(), live.dir),
			"removal":   leader.node.RemoveServer(t.Context(), live.dir),
		} {
			if !errors.Is(err, ErrNoMajority) {
				t.Errorf("%s: got %v, want ErrNoMajority", name, err)
			}
		}
		ok(t, leader.node.DemoteVoter(t.Context(), silent.dir))
		q.propose(leader, "v", live)
	})
}

// TestLostDiskRejoinsAsNewServer checks that a voter with a new directory ID is a new server. With its old ID it
// could vote twice in a term.
func TestLostDiskRejoinsAsNewServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		leader := q.leader()
		q.propose(leader, "v", q.members...)
		lost := q.followers(leader)[0]
		lost.stop()
		gone := lost.dir
		lost.disk = memory(t)
		lost.dir = protocol.UUID{byte(lost.id), 2}
		lost.opt.FS, lost.opt.DirectoryID = lost.disk, lost.dir
		lost.opt.Voters = []Voter{q.members[0].voter(), q.members[1].voter(), q.members[2].voter()}
		ok(t, leader.node.RemoveServer(t.Context(), gone))
		lost.start()
		ok(t, leader.node.AddNonvoter(t.Context(), lost.voter()))
		q.catchUp(lost)
		ok(t, leader.node.AddVoter(t.Context(), lost.voter()))
		q.propose(leader, "w", q.members...)
		for _, v := range leader.node.Status().Voters {
			if v.DirectoryID == gone {
				t.Errorf("lost directory is still a voter: %+v", v)
			}
		}
	})
}

// TestLostMessages proposes while the network drops messages of every kind in either direction. Every image must
// have all acknowledged entries, and all servers must publish the same history.
func TestLostMessages(t *testing.T) {
	seeds := 12
	if testing.Short() {
		seeds = 3
	}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { loseMessages(t, seed) })
		})
	}
}

func loseMessages(t *testing.T, seed uint64) {
	q := newQuorum(t, 3, func(m *member) { m.opt.SegmentBytes = 2000 })
	q.start()
	q.leader()
	r := rand.New(rand.NewPCG(seed, 1)) // used under the network's lock
	share := 3 + 2*int(seed)            // percent of the messages
	isolated := hraft.ServerAddress("")
	q.net.setDrop(func(from, to hraft.ServerAddress) bool {
		if r.IntN(2000) == 0 {
			isolated = []hraft.ServerAddress{"", "server-1", "server-2", "server-3"}[r.IntN(4)]
		}
		return r.IntN(100) < share || from == isolated
	})
	var acked []string
	for i := range 30 {
		value := fmt.Sprint("v", i)
		for _, m := range q.members {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			if m.node.Barrier(ctx) == nil {
				if _, err := m.node.Propose(ctx, []metadata.Record{
					setting("k", value), setting(value, "there"),
				}); err == nil {
					acked = append(acked, value)
				}
			}
			cancel()
		}
		time.Sleep(time.Second)
	}
	t.Logf("%d proposals were acknowledged", len(acked))
	q.net.setDrop(nil)
	q.propose(q.leader(), "end", q.members...)
	for _, m := range q.members {
		all := settings(m.node.Image())
		for _, value := range acked {
			if all[value] != "there" {
				t.Errorf("%s was acknowledged but is missing from the image of server %d", value, m.id)
			}
		}
	}
	if len(acked) == 0 {
		t.Error("no proposal was acknowledged")
	}
	for _, m := range q.members {
		if a, b := q.history[1], q.history[m.id]; !slices.Equal(a, b) {
			t.Errorf("histories differ: server 1 published %v, server %d published %v", a, m.id, b)
		}
	}
}

// TestUncommittedSuffixIsTruncated isolates a leader, which keeps appending entries that are never committed. It
// simulates a power failure at each disk operation while that suffix is replaced.
func TestUncommittedSuffixIsTruncated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, func(m *member) { m.opt.SegmentBytes = 1500 })
		q.start()
		first := q.leader()
		q.propose(first, "common", q.members...)
		q.net.isolate(first.addr)
		for i := range 5 {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			_, err := first.node.Propose(ctx,
				[]metadata.Record{setting("k", fmt.Sprint("lost", i, strings.Repeat("x", 400)))})
			cancel()
			if !errors.Is(err, ErrOutcomeUnknown) && !errors.Is(err, ErrNotLeader) {
				t.Fatalf("proposal on a partitioned leader: %v", err)
			}
		}
		second := q.leader(first)
		for i := range 8 {
			q.propose(second, fmt.Sprint("kept", i))
		}
		begin := first.disk.Ops()
		q.net.setDrop(nil)
		q.propose(second, "end", q.members...)
		first.stop()
		disk := first.disk
		states := 0
		end := disk.Ops()
		for op := begin; op <= end; op++ {
			for _, p := range vfs.Policies() {
				for seed := range uint64(2) {
					first.disk = disk.CrashAt(op, p, seed)
					first.opt.FS = first.disk
					q.mu.Lock()
					q.history[first.id] = nil
					q.mu.Unlock()
					first.start()
					q.catchUp(first)
					if got := settings(first.node.Image())["k"]; got != "end" {
						t.Errorf("operation %d, %s: %q", op, p, got)
					}
					for _, v := range q.history[first.id] {
						if strings.HasPrefix(v, "lost") {
							t.Errorf("operation %d, %s: published %s", op, p, v)
						}
					}
					first.stop()
					states++
				}
			}
		}
		t.Logf("%d operations, %d states", end-begin, states)
		if states < 100 {
			t.Error("invalid test setup: too few disk operations")
		}
	})
}

// TestSnapshotInstallOnRunningServer uses a follower that has an uncommitted suffix and is behind the start of the
// leader's log.
func TestSnapshotInstallOnRunningServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, func(m *member) {
			m.opt.SegmentBytes, m.opt.TrailingEntries, m.opt.SnapshotEntries = 1500, 2, 1<<40
		})
		q.start()
		away := q.leader()
		q.propose(away, "common", q.members...)
		q.net.isolate(away.addr)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		away.node.Propose(ctx, []metadata.Record{setting("k", "lost")})
		cancel()
		leader := q.leader(away)
		synctest.Wait() // its first request to away is retried until the partition heals, so it must precede the entries
		for i := range 50 {
			q.propose(leader, fmt.Sprint("v", i))
		}
		for _, m := range q.followers(away) {
			ok(t, m.node.instance.raft.Snapshot().Error())
		}
		q.propose(leader, "w")
		first, err := leader.node.instance.storage.logs.FirstIndex()
		ok(t, err)
		if last, err := away.node.instance.storage.logs.LastIndex(); err != nil || first <= last {
			t.Fatalf("log starts at %d and the follower is at %d, so no snapshot is needed; error %v",
				first, last, err)
		}
		q.net.setDrop(nil)
		q.propose(leader, "end", q.members...)
		if got := q.history[away.id]; !slices.Contains(got, "v49") || slices.Contains(got, "v10") ||
			slices.Contains(got, "lost") {
			t.Errorf("published: %v", got)
		}
		away.stop()
		away.start()
		q.catchUp(away)
		if d := metadata.Diff(leader.node.Image(), away.node.Image()); !d.Empty() {
			t.Errorf("after a restart: %+v", d)
		}
	})
}

// TestCrashWhileInstallingSnapshot restarts a follower from every state that its disk had while the follower installed the
// leader's snapshot. The follower must catch up from each of those states.
func TestCrashWhileInstallingSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, func(m *member) {
			m.opt.SegmentBytes, m.opt.TrailingEntries, m.opt.SnapshotEntries = 1500, 2, 1<<40
		})
		q.start()
		leader := q.leader()
		q.propose(leader, "common", q.members...)
		follower := q.followers(leader)[0]
		follower.stop()
		for i := range 50 {
			q.propose(leader, fmt.Sprint("v", i))
		}
		ok(t, leader.node.instance.raft.Snapshot().Error())
		time.Sleep(time.Minute) // lets the leader give up the request that it prepared before its snapshot
		firstOp := follower.disk.Ops()
		follower.start()
		q.catchUp(follower)
		if slices.Contains(q.history[follower.id], "v30") {
			t.Fatal("the follower caught up without a snapshot")
		}
		follower.stop()

		for op := firstOp; op <= follower.disk.Ops(); op++ {
			for _, policy := range vfs.Policies() {
				follower.opt.FS = follower.disk.CrashAt(op, policy, 0)
				follower.start()
				index, err := leader.node.Propose(t.Context(), []metadata.Record{setting("k", "end")})
				ok(t, err)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				err = follower.node.opt.Store.WaitApplied(ctx, index)
				cancel()
				follower.stop()
				if err != nil {
					t.Fatalf("after a crash at operation %d with policy %s, the follower did not catch up: %v", op, policy, err)
				}
			}
		}
	})
}

// TestOverTCP runs the servers over real sockets and restarts one of them.
func TestOverTCP(t *testing.T) {
	q := newQuorum(t, 3, func(m *member) {
		m.addr = hraft.ServerAddress(ports.FreeAddr(t))
		m.opt.Transport = func() (Transport, error) {
			return hraft.NewTCPTransportWithLogger(string(m.addr), nil, 3, 10*time.Second,
				newLogger(quiet))
		}
	})
	var voters []Voter
	for _, m := range q.members {
		voters = append(voters, m.voter())
	}
	for _, m := range q.members {
		m.opt.Voters = voters
	}
	q.start()
	leader := q.leader()
	q.propose(leader, "one", q.members...)
	away := q.followers(leader)[0]
	away.stop()
	q.propose(leader, "two")
	away.start()
	q.catchUp(away)
	if got := settings(away.node.Image())["k"]; got != "two" {
		t.Errorf("caught up with %q", got)
	}
	ok(t, leader.node.TransferLeadership(t.Context()))
	q.propose(q.leader(leader), "three", q.members...)
}

// TestLegacyServerID checks that a log with a server ID of the form "<node>-<directory>" keeps it.
func TestLegacyServerID(t *testing.T) {
	m := memory(t)
	o := options(m, testDir)
	n, err := Open(o)
	ok(t, err)
	old := hraft.ServerID("1-" + o.DirectoryID.String())
	ok(t, n.storage.bootstrap(hraft.Configuration{Servers: []hraft.Server{
		{Suffrage: hraft.Voter, ID: old, Address: hraft.ServerAddress(old)},
	}}))
	ok(t, n.Close())
	for i := range 3 {
		n := start(t, o)
		set(t, n, "k", fmt.Sprint(i))
		if got := n.Status().Voters; len(got) != 1 || got[0].DirectoryID != o.DirectoryID ||
			got[0].NodeID != 1 {
			t.Errorf("%+v", got)
		}
		ok(t, n.instance.raft.Snapshot().Error())
		ok(t, n.Close())
		found, err := Inspect(m, testDir)
		ok(t, err)
		if found.Directory != o.DirectoryID || settings(found.Image)["k"] != fmt.Sprint(i) {
			t.Errorf("%+v", found)
		}
	}
	o.DirectoryID = protocol.UUID{9}
	if n, err = Open(o); err == nil {
		err = n.Start()
		n.Close()
	}
	if err == nil {
		t.Error("started with a different directory ID")
	}
}

// TestServerIDs parses both forms of server ID and rejects invalid ones.
func TestServerIDs(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		u := protocol.RandomUUID(r)
		if node, got, err := parseServerID(ServerID(u)); err != nil || got != u || node != -1 {
			t.Fatalf("%s: %d, %s, %v", ServerID(u), node, got, err)
		}
		node, got, err := parseServerID("42-" + u.String())
		if err != nil || got != u || node != 42 {
			t.Fatalf("42-%s: %d, %s, %v", u, node, got, err)
		}
	}
	for _, id := range []string{"", "1", "1-", "x-" + protocol.UUID{1}.String(), "1-short"} {
		if _, u, err := parseServerID(id); err == nil {
			t.Errorf("%q is %s", id, u)
		}
	}
}
