package raft

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// faultyFS is a disk on which operation number at fails, once.
type faultyFS struct {
	vfs.FS
	count atomic.Int64
	at    int64
	err   error
	hit   atomic.Pointer[vfs.Op]
}

func newFaultyFS(m *vfs.Mem, at int64, err error) *faultyFS {
	f := &faultyFS{at: at, err: err}
	f.FS = vfs.NewFault(m, func(op vfs.Op) error {
		if vfs.IsTooManyFiles(f.err) && !opens[op.Kind] || f.count.Add(1) != f.at {
			return nil
		}
		f.hit.Store(&op)
		if op.Kind == vfs.OpWriteAt {
			return &vfs.Partial{N: int(op.Len / 2), Err: f.err}
		}
		return f.err
	})
	return f
}

// opens are the operations that need a file descriptor.
var opens = map[vfs.OpKind]bool{
	vfs.OpCreate: true, vfs.OpOpen: true, vfs.OpOpenWrite: true, vfs.OpReadDir: true, vfs.OpSyncDir: true,
	vfs.OpLock: true,
}

// runWithFault makes 12 proposals and a snapshot on a disk that fails once, and returns the acknowledged proposals.
// After a full disk it retries without a restart; other failures must stop the node.
func runWithFault(t *testing.T, f *faultyFS) (acked []int) {
	n, err := Open(smallOptions(f))
	if err != nil {
		return nil
	}
	defer n.Close()
	if err := n.Start(); err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := n.WaitReady(ctx); err != nil {
		if !expectStopped(t, n, f) {
			t.Fatalf("not ready: %v", err)
		}
		return nil
	}
	for i := range 12 {
		recs := []metadata.Record{
			setting(strconv.Itoa(i), string(make([]byte, 300))),
			setting("last", strconv.Itoa(i)),
		}
		_, err := n.Propose(ctx, recs)
		for err != nil && vfs.IsNoSpace(f.err) && !errors.Is(err, ErrStorage) && ctx.Err() == nil {
			if _, retry := errors.AsType[protocol.Error](err); !retry {
				t.Fatalf("proposal failed permanently: %v", err)
			}
			time.Sleep(time.Second)
			if err = n.Barrier(ctx); err == nil {
				_, err = n.Propose(ctx, recs)
			}
		}
		if err != nil {
			if !expectStopped(t, n, f) {
				t.Fatalf("proposal %d: %v", i, err)
			}
			break
		}
		acked = append(acked, i)
		if i == 8 {
			n.mu.Lock()
			inst := n.instance
			n.mu.Unlock()
			if inst != nil {
				inst.raft.Snapshot().Error() // may fail; then the log is longer
			}
		}
	}
	return acked
}

// mayStop reports whether the injected error may stop the node. Descriptor exhaustion never does, and a full disk
// only during a sync.
func (f *faultyFS) mayStop() bool {
	op := f.hit.Load()
	return op != nil && !vfs.IsTooManyFiles(f.err) && (!vfs.IsNoSpace(f.err) || op.Kind == vfs.OpDatasync ||
		op.Kind == vfs.OpSyncDir)
}

// expectStopped reports whether the node stopped because of the injected error.
func expectStopped(t *testing.T, n *Node, f *faultyFS) bool {
	if !f.mayStop() {
		return false
	}
	select {
	case err := <-n.Done():
		if !errors.Is(err, f.err) {
			t.Fatalf("node stopped with %v, want the injected error", err)
		}
	case <-time.After(time.Minute):
		t.Fatalf("node did not stop after %v", f.hit.Load())
	}
	if _, err := n.Propose(t.Context(), nil); !errors.Is(err, ErrStorage) {
		t.Fatalf("proposal to a stopped node: got %v, want ErrStorage", err)
	}
	return true
}

// TestFailureOfEveryOperation fails each disk operation once with an I/O error, a full disk, and descriptor
// exhaustion, which only causes a delay. Acknowledged proposals must survive a subsequent power failure.
func TestFailureOfEveryOperation(t *testing.T) {
	for _, failure := range []error{syscall.EIO, syscall.ENOSPC, syscall.EMFILE} {
		for at := int64(1); ; at++ {
			var done bool
			t.Run(fmt.Sprintf("%v/%d", failure, at), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					m := memory(t)
					f := newFaultyFS(m, at, failure)
					acked := runWithFault(t, f)
					done = f.hit.Load() == nil
					if (done || vfs.IsTooManyFiles(failure)) && len(acked) != 12 {
						t.Fatalf("without a persistent failure: got %d acknowledged proposals, want 12", len(acked))
					}
					n := start(t, smallOptions(m.Crash(vfs.Synced, 0)))
					got := settings(n.Image())
					for _, i := range acked {
						if _, found := got[strconv.Itoa(i)]; !found {
							t.Fatalf("after a fault in %v: proposal %d was lost (acknowledged: %v)", f.hit.Load(), i, acked)
						}
					}
					ok(t, n.Close())
				})
			})
			if done || t.Failed() {
				t.Logf("%v: %d operations", failure, at)
				break
			}
		}
	}
}

// A read that fails once during startup must not make a server forget its identity or its vote.
func TestFailedReadKeepsVotes(t *testing.T) {
	m := memory(t)
	n := start(t, smallOptions(m))
	ok(t, n.Close())
	server := protocol.UUID{1}
	stored, err := openVotes(&storage{fs: m}, filepath.Join(testDir, votesFile))
	ok(t, err)
	ok(t, errors.Join(stored.Set([]byte(serverKey), server[:]), stored.close()))
	for at := int64(1); ; at++ {
		disk := m.Crash(vfs.Written, 0)
		f := newFaultyFS(disk, at, syscall.EIO)
		if found, err := Inspect(f, testDir); err == nil && found.Server != server {
			t.Fatalf("after a fault in %v: Inspect found server %v", f.hit.Load(), found.Server)
		}
		if n, err := Open(smallOptions(f)); err == nil {
			_ = n.Close() // the fault may hit it
		}
		if found, err := Inspect(disk, testDir); err != nil || found.Server != server {
			t.Fatalf("after a fault in %v: the disk has server %v, error %v", f.hit.Load(), found.Server, err)
		}
		if f.hit.Load() == nil {
			return
		}
	}
}

// TestFullDisk fills the disk under a running node: proposals fail retriably, the image is served,
// and proposals succeed again when there is space, without a restart.
func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memory(t)
		o := options(m, testDir)
		o.SegmentBytes = 64 << 10
		n := start(t, o)
		defer n.Close()
		m.SetCapacity(1 << 20)
		next := 0
		for range 3 {
			fill, err := m.Create("/data/fill")
			ok(t, err)
			if _, err := fill.WriteAt(make([]byte, 2<<20), 0); !vfs.IsNoSpace(err) {
				t.Fatalf("filling the disk: got %v, want ENOSPC", err)
			}
			for ; ; next++ { // until the reserved space of the segment is used up
				_, err = n.Propose(t.Context(),
					[]metadata.Record{
						setting("last", strconv.Itoa(next)),
						setting("pad", string(make([]byte, 5000))),
					})
				if err != nil {
					break
				}
			}
			if e, retriable := errors.AsType[protocol.Error](err); !retriable || !e.Retriable() {
				t.Fatalf("proposal on a full disk: got %v, want a retriable error", err)
			}
			time.Sleep(time.Minute)
			if _, err := n.Propose(t.Context(), nil); !errors.Is(err, ErrNoSpace) {
				t.Fatalf("a minute later: %v", err)
			}
			if got := settings(n.Image())["last"]; got != strconv.Itoa(next-1) {
				t.Fatalf("last proposal in the image: got %s, want %d", got, next-1)
			}
			ok(t, fill.Close())
			ok(t, m.Remove("/data/fill"))
			ok(t, n.WaitReady(t.Context()))
			set(t, n, "space", "again")
		}
		want := n.Image()
		ok(t, n.Close())
		if d := metadata.Diff(want, start(t, o).Image()); !d.Empty() {
			t.Fatalf("after a restart: %+v", d)
		}
	})
}

// TestNothingIsWrittenAfterAFailure checks that a failed sync is final, because a retry would prove nothing.
func TestNothingIsWrittenAfterAFailure(t *testing.T) {
	m := memory(t)
	failing := false
	fsys := vfs.NewFault(m, func(op vfs.Op) error {
		if failing && op.Kind == vfs.OpDatasync {
			failing = false
			return syscall.EIO
		}
		return nil
	})
	s, err := openStorage(storageOptions{
		fs: fsys, dir: testDir, log: quiet, segmentBytes: 4096,
		snapshotBytes: 1 << 20,
	})
	ok(t, err)
	defer s.close()
	ok(t, s.bootstrap(hraft.Configuration{}))
	failing = true
	if err := s.logs.StoreLog(&hraft.Log{Index: 2, Term: 1}); !errors.Is(err, syscall.EIO) {
		t.Fatalf("append: %v", err)
	}
	ops := m.Ops()
	errs := map[string]error{
		"append":   s.logs.StoreLog(&hraft.Log{Index: 2, Term: 1}),
		"truncate": s.logs.DeleteRange(1, 1),
		"vote":     s.votes.SetUint64([]byte(termKey), 9),
	}
	_, errs["snapshot"] = s.snaps.Create(1, 1, 1, hraft.Configuration{}, 1, nil)
	for what, err := range errs {
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("%s after a failed sync: got %v, want EIO", what, err)
		}
	}
	if m.Ops() != ops {
		t.Errorf("got %d disk operations after a failed sync, want 0", m.Ops()-ops)
	}
}

// TestVotesSurviveCrash checks that a stored term or vote survives a power failure at any later point.
func TestVotesSurviveCrash(t *testing.T) {
	m := memory(t)
	s, err := openStorage(storageOptions{fs: m, dir: testDir, log: quiet, segmentBytes: 4096})
	ok(t, err)
	type vote struct {
		term uint64
		cand string
		ops  int
	}
	history := []vote{{ops: m.Ops()}}
	for term := uint64(1); term < 8; term++ {
		cand := fmt.Sprint("candidate-", term/3)
		ok(t, s.votes.SetUint64([]byte(termKey), term))
		ok(t, s.votes.SetUint64([]byte(voteTermKey), term))
		ok(t, s.votes.Set([]byte("LastVoteCand"), []byte(cand)))
		history = append(history, vote{term, cand, m.Ops()})
	}
	ok(t, s.close())
	for op := history[0].ops; op <= m.Ops(); op++ {
		known := 0
		for known+1 < len(history) && history[known+1].ops <= op {
			known++
		}
		for _, p := range vfs.Policies() {
			for seed := range uint64(5) {
				s, err := openStorage(storageOptions{
					fs: m.CrashAt(op, p, seed), dir: testDir,
					log: quiet, segmentBytes: 4096,
				})
				ok(t, err)
				term, _ := s.votes.GetUint64([]byte(voteTermKey))
				cand, _ := s.votes.Get([]byte("LastVoteCand"))
				if h := history[known]; term < h.term ||
					(term == h.term && string(cand) != h.cand) {
					t.Fatalf("op %d %s: got vote for %q in term %d, want %q in term %d", op, p, cand,
						term, h.cand, h.term)
				}
				ok(t, s.close())
			}
		}
	}
}
