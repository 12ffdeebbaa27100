package raft

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

var quiet = slog.New(slog.NewTextHandler(io.Discard, nil))

const testDir = "/data/__raft"

func options(fsys vfs.FS, dir string) Options {
	return Options{FS: fsys, Dir: dir, NodeOf: nodeOf, DirectoryID: protocol.UUID{1}, Log: quiet}
}

func memory(t testing.TB) *vfs.Mem {
	m := vfs.NewMem()
	ok(t, m.MkdirAll(filepath.Dir(testDir)))
	ok(t, m.SyncDir("/"))
	return m
}

func ok(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t testing.TB, o Options) *Node {
	t.Helper()
	n, err := Open(o)
	ok(t, err)
	t.Cleanup(func() { n.Close() })
	ok(t, n.Start())
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	ok(t, n.WaitReady(ctx))
	return n
}

// setting returns a record that sets a config, so that an image shows which records were applied.
func setting(name, value string) metadata.Record {
	return &protocol.ConfigRecord{ResourceType: metadata.BrokerResource, Name: name, Value: &value}
}

func settings(img *metadata.Image) map[string]string {
	return img.Config(metadata.Resource{Type: metadata.BrokerResource})
}

func set(t testing.TB, n *Node, name, value string) {
	t.Helper()
	_, err := n.Propose(t.Context(), []metadata.Record{setting(name, value)})
	ok(t, err)
}

func TestProposalIsAppliedAndSurvivesRestart(t *testing.T) {
	m := memory(t)
	n := start(t, options(m, testDir))
	for i := range 10 {
		index, err := n.Propose(t.Context(), []metadata.Record{
			setting(fmt.Sprint(i), "v"),
			setting("last", fmt.Sprint(i)),
		})
		ok(t, err)
		if got := settings(n.Image())["last"]; got != fmt.Sprint(i) || n.Applied() != index {
			t.Fatalf("after proposal %d: got value %q at applied index %d, want index %d", i, got, n.Applied(),
				index)
		}
	}
	ok(t, n.Close())
	if _, err := n.Propose(t.Context(), nil); !errors.Is(err, ErrClosed) {
		t.Fatalf("Propose after Close: got %v, want ErrClosed", err)
	}
	again := start(t, options(m, testDir))
	if got := settings(again.Image()); len(got) != 11 || got["last"] != "9" {
		t.Fatalf("settings after restart: got %v, want 11 with last=9", got)
	}
}

func TestPublishersSeeEveryImageInOrder(t *testing.T) {
	n, err := Open(options(memory(t), testDir))
	ok(t, err)
	defer n.Close()
	var mu sync.Mutex
	last, seen := n.Image(), 0
	n.Subscribe(func(prev, next *metadata.Image, d *metadata.Delta) {
		mu.Lock()
		defer mu.Unlock()
		if prev != last || len(d.ChangedConfigs) != 1 {
			t.Errorf("image %d does not follow its predecessor or has an unexpected delta %+v", seen, d)
		}
		last = next
		seen++
	})
	type change struct {
		leader bool
		term   uint64
	}
	changes := make(chan change, 8)
	n.OnLeadership(func(leader bool, term uint64) { changes <- change{leader, term} })
	ok(t, n.Start())
	ok(t, n.WaitReady(t.Context()))
	for i := range 20 {
		set(t, n, "k", fmt.Sprint(i))
	}
	mu.Lock()
	if seen != 20 || last != n.Image() {
		t.Fatalf("published %d images, want 20 ending with the current one", seen)
	}
	mu.Unlock()
	term := n.Term()
	ok(t, n.Close())
	if up, down := <-changes, <-changes; up != (change{true, term}) ||
		down != (change{false, term}) {
		t.Fatalf("unexpected leadership changes %v, %v in term %d", up, down, term)
	}
}

// TestStaleTermIsDiscarded checks that records generated in an earlier term have no effect in a later one.
func TestStaleTermIsDiscarded(t *testing.T) {
	m := memory(t)
	n := start(t, options(m, testDir))
	_, old := n.Leading()
	set(t, n, "k", "old")
	ok(t, n.Close())

	n = start(t, options(m, testDir))
	if _, term := n.Leading(); term <= old {
		t.Fatalf("got term %d, want > %d", term, old)
	}
	before := n.Image()
	if _, err := n.ProposeIn(t.Context(), old,
		[]metadata.Record{setting("k", "stale")}); !errors.Is(err, ErrStaleTerm) {
		t.Fatalf("proposal in term %d: got %v, want ErrStaleTerm", old, err)
	}
	if n.Image() != before {
		t.Fatal("discarded entry produced a new image")
	}
	set(t, n, "other", "new")
	ok(t, n.Close())
	n = start(t, options(m, testDir))
	if got := settings(n.Image()); got["k"] != "old" || got["other"] != "new" {
		t.Fatalf("after a replay: %v", got)
	}
}

func TestProposeErrors(t *testing.T) {
	o := options(memory(t), testDir)
	o.MaxEntryBytes = 1000
	n, err := Open(o)
	ok(t, err)
	if _, err := n.Propose(t.Context(), nil); !errors.Is(err, ErrNotLeader) ||
		protocol.CodeOf(err) != int16(protocol.ErrNotController) {
		t.Fatalf("Propose before Start: got %v, want NOT_CONTROLLER", err)
	}
	ok(t, n.Start())
	defer n.Close()
	ok(t, n.WaitReady(t.Context()))
	if _, err := n.Propose(t.Context(),
		[]metadata.Record{setting("k", string(make([]byte, 2000)))}); !errors.Is(err, ErrTooLarge) {
		t.Fatalf("a large entry: %v", err)
	}
	before := n.Image()
	if _, err := n.Propose(t.Context(), []metadata.Record{
		setting("a", "b"),
		&protocol.RemoveTopicRecord{TopicId: protocol.UUID{9}},
	}); err == nil {
		t.Fatal("record inconsistent with the image was accepted")
	}
	if n.Image() != before {
		t.Fatal("a rejected entry changed the image")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = n.Propose(ctx, []metadata.Record{setting("a", "b")}) // which may be committed first
	if err != nil && (!errors.Is(err, ErrOutcomeUnknown) || !errors.Is(err, context.Canceled)) {
		t.Fatalf("a cancelled proposal: %v", err)
	}
}

func TestDirectoryOfAnotherServerIsRejected(t *testing.T) {
	m := memory(t)
	ok(t, start(t, options(m, testDir)).Close())
	o := options(m, testDir)
	o.DirectoryID = protocol.UUID{2}
	n, err := Open(o)
	ok(t, err)
	defer n.Close()
	if err := n.Start(); err == nil {
		t.Fatal("Start on another server's directory succeeded, want an error")
	}
	n, err = Open(options(m, testDir))
	ok(t, err)
	if _, err := Open(options(m, testDir)); !errors.Is(err, vfs.ErrLocked) {
		t.Fatalf("second Open of a directory: got %v, want ErrLocked", err)
	}
	ok(t, n.Close())
}

func TestSnapshotsCompactTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memory(t)
		o := options(m, testDir)
		o.SegmentBytes, o.SnapshotBytes, o.TrailingEntries, o.SnapshotEntries = 16<<10, 20<<10, 5, 1
		n := start(t, o)
		value := string(make([]byte, 1000))
		for i := range 200 {
			set(t, n, fmt.Sprint(i%30), value+fmt.Sprint(i))
			synctest.Wait() // snapshots are taken in the background, and requests for them coalesce
		}
		ok(t, n.instance.raft.Snapshot().Error())
		first, err := n.instance.storage.logs.FirstIndex()
		ok(t, err)
		if first < 100 {
			t.Fatalf("log starts at %d after %d entries, want at least 100", first, n.Applied())
		}
		set(t, n, "after", "snapshot")
		want := n.Image()
		ok(t, n.Close())

		snapshots := 0
		entries, err := m.ReadDir(testDir)
		ok(t, err)
		for _, e := range entries {
			if filepath.Ext(e.Name) == snapshotSuffix {
				snapshots++
			}
		}
		if snapshots != retainSnapshots {
			t.Fatalf("got %d snapshots, want retainSnapshots: %v", snapshots, entries)
		}
		n = start(t, o)
		if d := metadata.Diff(want, n.Image()); !d.Empty() {
			t.Fatalf("the image differs after a restart from a snapshot: %+v", d)
		}
	})
}

// TestProducerIDsAreNeverReused tracks every allocated block across restarts and snapshots that replace the whole
// log.
func TestProducerIDsAreNeverReused(t *testing.T) {
	m := memory(t)
	o := options(m, testDir)
	o.TrailingEntries = 1
	allocated := make(map[int64]int)
	for run := range 6 {
		n := start(t, o)
		for block := range 5 {
			first := n.Image().NextProducerID()
			for id := first; id < first+1000; id += 100 {
				if other, again := allocated[id]; again {
					t.Fatalf("run %d, block %d: producer id %d was already allocated in run %d", run, block,
						id, other)
				}
				allocated[id] = run
			}
			_, err := n.Propose(t.Context(),
				[]metadata.Record{&protocol.ProducerIdsRecord{
					BrokerId: 1, BrokerEpoch: 1,
					NextProducerId: first + 1000,
				}})
			ok(t, err)
			if block == 4-run%2 {
				set(t, n, "life", fmt.Sprint(run)) // the last entry, which stays in the log
				ok(t, n.instance.raft.Snapshot().Error())
			}
		}
		ok(t, n.Close())
	}
	if len(allocated) != 300 {
		t.Errorf("%d ids", len(allocated))
	}
}

func TestStatus(t *testing.T) {
	n := start(t, options(memory(t), testDir))
	set(t, n, "k", "v")
	s := n.Status()
	if s.LeaderID != 1 || s.Term == 0 || s.CommitIndex != s.LastIndex || s.Applied == 0 ||
		len(s.Voters) != 1 || len(s.Observers) != 0 {
		t.Fatalf("%+v", s)
	}
	if v := s.Voters[0]; v.NodeID != 1 || v.DirectoryID != (protocol.UUID{1}) ||
		v.LastIndex != int64(s.LastIndex) {
		t.Fatalf("voter %+v", v)
	}
}

func TestDump(t *testing.T) {
	m := memory(t)
	o := options(m, testDir)
	o.SegmentBytes, o.TrailingEntries = 8<<10, 1
	n := start(t, o)
	_, term := n.Leading()
	for i := range 100 {
		set(t, n, fmt.Sprint(i), string(make([]byte, 200)))
		if i == 50 {
			ok(t, n.instance.raft.Snapshot().Error())
		}
	}
	if _, err := n.ProposeIn(t.Context(), term-1,
		[]metadata.Record{setting("stale", "x")}); err == nil {
		t.Fatal("stale entry accepted")
	}
	dump := func() {
		image, last := metadata.Empty(), uint64(0)
		err := Dump(m, testDir, func(index, term uint64, recs []metadata.Record) error {
			next, _, err := image.Apply(recs)
			if err == nil {
				image = next
			}
			if index < last {
				t.Errorf("index %d after %d", index, last)
			}
			last = index
			return err
		})
		ok(t, err)
		if d := metadata.Diff(image, n.Image()); !d.Empty() || last < n.Applied() {
			t.Fatalf("dump differs from the image by %+v; last index: got %d, want at least %d", d, last, n.Applied())
		}
	}
	dump()
	ok(t, n.Close())
	ops := m.Ops()
	dump()
	if m.Ops() != ops {
		t.Fatal("dump wrote")
	}
}

// TestThreeNodesAgree checks that a new leader's term rejects records from the old one.
func TestThreeNodesAgree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuorum(t, 3, nil)
		q.start()
		first := q.leader()
		_, term := first.node.Leading()
		q.propose(first, "one", q.members...)
		ok(t, first.node.TransferLeadership(t.Context()))
		second := q.leader(first)
		stale := []metadata.Record{setting("k", "x")}
		if _, err := first.node.Propose(t.Context(), stale); !errors.Is(err, ErrNotLeader) {
			t.Fatalf("old leader: %v", err)
		}
		if _, err := second.node.ProposeIn(t.Context(), term, stale); !errors.Is(err, ErrStaleTerm) {
			t.Fatalf("old decision: %v", err)
		}
		q.propose(second, "two", q.members...)
		ok(t, second.node.instance.raft.LeadershipTransferToServer(first.node.id, first.addr).Error())
		for !first.node.IsLeader() {
			<-q.events
		}
		if _, err := first.node.Propose(t.Context(), stale); !errors.Is(err, ErrStaleTerm) {
			t.Fatalf("proposal after a barrier in an earlier term: got %v, want ErrStaleTerm", err)
		}
		for _, m := range q.members {
			if got := q.history[m.id]; !slices.Equal(got, []string{"one", "two"}) {
				t.Errorf("server %d published %v", m.id, got)
			}
		}
	})
}

// TestAppliedAfterRestart checks that Raft's internal entries do not advance Applied at startup. Another node
// waiting for that index would have nothing to apply.
func TestAppliedAfterRestart(t *testing.T) {
	m := memory(t)
	n := start(t, options(m, testDir))
	set(t, n, "k", "v")
	applied := n.Applied()
	ok(t, n.Close())
	n = start(t, options(m, testDir)) // begins a term
	ok(t, n.Barrier(t.Context()))     // persists the previous commit index
	ok(t, n.Close())
	n, err := Open(options(m, testDir))
	ok(t, err)
	defer n.Close()
	if n.Applied() != applied {
		t.Errorf("applied index changed from %d to %d after reopening", applied, n.Applied())
	}
}

// TestCloseCompletesCommittedProposals closes a node with unapplied committed entries, which Raft would drop without
// responding.
func TestCloseCompletesCommittedProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, err := Open(options(memory(t), testDir))
		ok(t, err)
		n.Subscribe(func(_, _ *metadata.Image, _ *metadata.Delta) { time.Sleep(10 * time.Millisecond) })
		ok(t, n.Start())
		ok(t, n.WaitReady(t.Context()))
		var wg sync.WaitGroup
		for i := range 10 {
			wg.Go(func() {
				if _, err := n.Propose(t.Context(), []metadata.Record{setting(fmt.Sprint(i), "v")}); err != nil {
					t.Errorf("proposal %d: %v", i, err)
				}
			})
			synctest.Wait()
		}
		ok(t, n.Close())
		wg.Wait()
	})
}

// TestSnapshotThresholdSpansRestarts uses runs that are each too short to trigger a snapshot. Without one, every
// start would take longer.
func TestSnapshotThresholdSpansRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options(memory(t), testDir)
		o.SnapshotBytes = 20 << 10
		for run := range 3 {
			n := start(t, o)
			set(t, n, fmt.Sprint(run), string(make([]byte, 8<<10)))
			synctest.Wait()
			s, err := n.DiskStats()
			ok(t, err)
			if taken := s.SnapshotIndex > 0; taken != (run == 2) {
				t.Errorf("run %d: snapshot taken = %t, want true only in run 2", run, taken)
			}
			ok(t, n.Close())
		}
	})
}
