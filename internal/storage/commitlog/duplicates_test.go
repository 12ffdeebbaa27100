package commitlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/tier"
)

// assignAnything accepts every assignment immediately.
func assignAnything(context.Context, TP, protocol.UUID, protocol.UUID) error { return nil }

// duplicateLogs creates two logs of one partition: five batches in /b, where the replica continued and was
// truncated, and ten in /a, whose disk was offline.
func duplicateLogs(t *testing.T) (*vfs.Mem, DirsOptions, map[string]protocol.UUID) {
	t.Helper()
	fs, ids := vfs.NewMem(), map[string]protocol.UUID{}
	for dir, n := range map[string]int{"/a": 10, "/b": 5} {
		d := openDirs(t, fs, testOptions(dir))
		l := createLog(t, d, "t", DefaultLogConfig())
		for range n {
			mustAppend(t, l, batch(1, 100, int64(n)))
		}
		ids[dir] = l.DirID()
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return fs, testOptions("/a", "/b"), ids
}

// TestResolveDuplicates checks that the log in the assigned directory is kept regardless of length, or the longer
// one if there is no reliable assignment. The other is quarantined, never deleted.
func TestResolveDuplicates(t *testing.T) {
	longer, shorter := "/a/t-0 /b/t-0-stray", "/a/t-0-stray /b/t-0"
	tests := map[string]struct {
		assigned string // a directory, or the last byte of an id
		believed bool
		corrupt  string // the directory with an unreadable log
		want     string
		end      int
	}{
		"shorter log assigned": {assigned: "/b", believed: true, want: shorter, end: 5},
		"longer log assigned":  {assigned: "/a", believed: true, want: longer, end: 10},
		"unassigned":           {assigned: "\x00", believed: true, want: longer, end: 10},
		"lost":                 {assigned: "\x01", believed: true, want: longer, end: 10},
		"assigned elsewhere":   {assigned: "\xff", believed: true, want: longer, end: 10},
		"no Assign callback":   {assigned: "/b", want: longer, end: 10},
		"longer log unreadable": {
			assigned: "\x00", believed: true, corrupt: "/a", want: shorter, end: 5,
		},
		"assigned log unreadable": {
			assigned: "/b", believed: true, corrupt: "/b", want: shorter, end: -1,
		},
		"unassigned log unreadable": {
			assigned: "/b", believed: true, corrupt: "/a", want: shorter, end: 5,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			fs, opt, ids := duplicateLogs(t)
			if test.corrupt != "" {
				put(t, fs, test.corrupt+"/"+recoveryPointFile, "0\n1\nt 0 100\n")
			}
			if test.believed {
				opt.Assign = assignAnything
			}
			id, isDir := ids[test.assigned]
			if !isDir {
				id = protocol.UUID{}
				id[15] = test.assigned[0]
			}
			d := openDirs(t, fs, opt)
			if got := listPartitionDirs(t, fs); got != "/a/t-0 /b/t-0" {
				t.Fatalf("before resolution: %s", got)
			}
			l, err := d.ResolveDuplicates(TP{Topic: "t", Partition: 0}, id)
			if err != nil || l != d.Get(TP{Topic: "t", Partition: 0}) {
				t.Fatal(l, err)
			}
			if readable := l.Err() == nil; readable != (test.end >= 0) ||
				readable && int(l.End()) != test.end {
				t.Errorf("unexpected log: directory %s, end offset %d, error %v", l.Dir(), l.End(), l.Err())
			}
			if got := listPartitionDirs(t, fs); got != test.want {
				t.Errorf("afterwards: %s", got)
			}
			if again, err := d.ResolveDuplicates(TP{Topic: "t", Partition: 0}, id); again != l || err != nil {
				t.Errorf("second call: %v, %v", again, err)
			}
			d.unlock()
			d = openDirs(t, fs.Crash(vfs.Synced, 0), opt)
			if after := d.Get(TP{Topic: "t", Partition: 0}); after == nil || after.Dir() != l.Dir() {
				t.Errorf("after power loss: got log %v, want it in the same directory", after)
			}
		})
	}
}

// TestResolveDuplicatesNoOp checks that a partition without duplicates, and unclaimed duplicates, are left
// unchanged.
func TestResolveDuplicatesNoOp(t *testing.T) {
	fs, opt, ids := duplicateLogs(t)
	d := openDirs(t, fs, opt)
	if l, err := d.ResolveDuplicates(TP{Topic: "other", Partition: 0}, ids["/a"]); l != nil || err != nil {
		t.Errorf("%v, %v", l, err)
	}
	for range 2 {
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		d = openDirs(t, fs, opt)
		if got := listPartitionDirs(t, fs); got != "/a/t-0 /b/t-0" || d.Get(TP{Topic: "t", Partition: 0}).End() != 10 {
			t.Errorf("got directories %s, log end offset %d, want /a/t-0 /b/t-0 and 10", got, d.Get(TP{Topic: "t", Partition: 0}).End())
		}
	}
}

// TestMoveWaitsForItsAssignment checks that a move requests the assignment once it has caught up, and that the log
// stays in place while the request is pending or rejected.
func TestMoveWaitsForItsAssignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, opt := vfs.NewMem(), testOptions("/a", "/b")
		var requests []protocol.UUID
		responses := make(chan error)
		opt.Assign = func(ctx context.Context, tp TP, topic, dir protocol.UUID) error {
			if tp != (TP{Topic: "t", Partition: 0}) || topic == (protocol.UUID{}) {
				t.Errorf("unexpected assignment request %v, %v", tp, topic)
			}
			requests = append(requests, dir)
			select {
			case err := <-responses:
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		d := openDirs(t, fs, opt)
		l := createLog(t, d, "t", opt.Config)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- d.Run(ctx) }()
		var want []byte
		add := func() {
			b := batch(1, 100, 7)
			mustAppend(t, l, b)
			want = append(want, b...)
		}
		add()
		if err := d.Move(l, "/b"); err != nil {
			t.Fatal(err)
		}
		for i, reply := range []error{errors.New("no leader"), errors.New("no leader"), nil} {
			synctest.Wait()
			add()
			responses <- reply // the request is retried after the backoff
			if reply != nil {
				synctest.Wait()
				add()
				if l.Dir() != "/a" || listPartitionDirs(t, fs) != "/a/t-0 /b/t-0-future" {
					t.Fatalf("rejected %d times: log is in %s (%s)",
						i+1, l.Dir(), listPartitionDirs(t, fs))
				}
			}
		}
		synctest.Wait()
		add()
		to := d.List()[1].ID
		if l.Dir() != "/b" || !slices.Equal(requests, []protocol.UUID{to, to, to}) {
			t.Errorf("log is in %s, requests %v", l.Dir(), requests)
		}
		if !bytes.Equal(readAll(t, l), want) {
			t.Error("moved log has different contents")
		}
		cancel()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		d.unlock()
	})
}

// TestMoveCanceledDuringAssignment checks that canceling a move after its assignment request assigns the replica
// back to its current directory.
func TestMoveCanceledDuringAssignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, opt := vfs.NewMem(), testOptions("/a", "/b")
		var requests []protocol.UUID
		first := make(chan struct{})
		opt.Assign = func(_ context.Context, _ TP, _, dir protocol.UUID) error {
			if requests = append(requests, dir); len(requests) == 1 {
				<-first
			}
			return nil
		}
		d := openDirs(t, fs, opt)
		l := createLog(t, d, "t", opt.Config)
		mustAppend(t, l, batch(1, 100, 7))
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- d.Run(ctx) }()
		if err := d.Move(l, "/b"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if err := d.Move(l, "/a"); err != nil {
			t.Fatal(err)
		}
		close(first)
		time.Sleep(2 * moveRetryBackoff) // let the worker notice the cancellation
		synctest.Wait()
		ids := []protocol.UUID{d.List()[1].ID, d.List()[0].ID}
		if l.Dir() != "/a" || !slices.Equal(requests, ids) {
			t.Errorf("log is in %s, requests %v, want %v", l.Dir(), requests, ids)
		}
		cancel()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if d.nextMove() != nil {
			t.Error("a move is still pending")
		}
		d.unlock()
	})
}

// TestMoveCrashResolvedByAssignment simulates a power failure after each operation of a move, and resolves
// duplicates with the assignment at that time. All durability guarantees must hold.
func TestMoveCrashResolvedByAssignment(t *testing.T) {
	for seed := range tier.Size[uint64](1, 3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			fs, opt, m := vfs.NewMem(), testOptions("/a", "/b"), &moveLedger{}
			opt.Config.SegmentBytes, opt.Config.IndexInterval = 4000, 300
			if seed%2 == 0 {
				opt.Config.FlushMessages = 1
			}
			type assignment struct {
				ops int
				dir protocol.UUID
			}
			assignments := []assignment{{}}
			opt.Assign = func(_ context.Context, _ TP, _, dir protocol.UUID) error {
				assignments = append(assignments, assignment{fs.Ops(), dir})
				return nil
			}
			from := moveWorkload(t, fs, opt, seed, m)
			if len(assignments) != 3 {
				t.Fatalf("%d assignments", len(assignments)-1)
			}
			settled := 0
			for op := from; op <= fs.Ops(); op++ {
				var then protocol.UUID
				for _, a := range assignments {
					if a.ops <= op {
						then = a.dir
					}
				}
				for i, p := range vfs.Policies() {
					if (op+i)%3 != 0 && !*allStates {
						continue
					}
					crashed := fs.CrashAt(op, p, seed)
					d := openDirs(t, crashed, opt)
					before := listPartitionDirs(t, crashed)
					l, err := d.ResolveDuplicates(TP{Topic: "moved", Partition: 0}, then)
					if before == "/a/moved-0 /b/moved-0" {
						settled++
						if l.DirID() != then {
							t.Fatalf("assigned to directory %v, but the log is in %s", then, l.Dir())
						}
					}
					if err == nil {
						err = m.check(l, m.guaranteed(op))
					}
					if err != nil {
						t.Fatalf("crash after operation %d of %d to %d, %v, %s: %v",
							op, from, fs.Ops(), p, before, err)
					}
					d.unlock()
				}
			}
			if settled == 0 {
				t.Error("no crash produced duplicate logs")
			}
		})
	}
}
