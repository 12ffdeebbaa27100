package commitlog

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// guarantee is a durability guarantee: after the given number of file operations, the records below durable and the
// log start offset survive any crash.
type guarantee struct {
	ops            int
	durable, start record.Offset
}

// moveLedger records what clients sent to a log that is being moved, and the guarantees they received.
type moveLedger struct {
	mu       sync.Mutex
	want     []byte // all batches, in order, of one record each
	at       []int  // position of each offset in want
	promises []guarantee
}

func (m *moveLedger) addGuarantee(fs *vfs.Mem, durable, start record.Offset) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.promises); n > 0 {
		durable, start = max(durable, m.promises[n-1].durable), max(start, m.promises[n-1].start)
	}
	m.promises = append(m.promises, guarantee{fs.Ops(), durable, start})
}

// guaranteed returns the guarantee in effect after ops operations.
func (m *moveLedger) guaranteed(ops int) (p guarantee) {
	for _, q := range m.promises {
		if q.ops <= ops {
			p = q
		}
	}
	return p
}

func (m *moveLedger) append(t *testing.T, l *Log, size int) {
	t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	b := batch(1, size, 7)
	mustAppend(t, l, b)
	m.at = append(m.at, len(m.want))
	m.want = append(m.want, b...)
	l.UpdateHighWatermark(l.End())
}

// check verifies that the log holds a prefix of the sent records, from its log start offset, and meets the
// guarantee.
func (m *moveLedger) check(l *Log, guaranteed guarantee) error {
	if l == nil {
		return fmt.Errorf("the partition has no log")
	}
	if l.Err() != nil {
		return l.Err()
	}
	if l.End() < guaranteed.durable || l.Start() < min(guaranteed.start, l.End()) || l.Start() > l.End() ||
		int(l.End()) > len(m.at) {
		return fmt.Errorf("log spans %d to %d; want start %d and durable offset %d",
			l.Start(), l.End(), guaranteed.start, guaranteed.durable)
	}
	upTo := len(m.want)
	if int(l.End()) < len(m.at) {
		upTo = m.at[l.End()]
	}
	var got []byte
	for o := l.Start(); o < l.End(); {
		b, next, err := l.ReadBytes(nil, o, 1<<20, l.End(), true)
		if err != nil {
			return err
		}
		got, o = append(got, b...), next
	}
	if l.End() > l.Start() && !bytes.Equal(got, m.want[m.at[l.Start()]:upTo]) {
		return fmt.Errorf("records from %d to %d differ", l.Start(), l.End())
	}
	return nil
}

// moveWorkload moves a log to another directory and back during appends, deletions and flushes, and records the
// guarantees. It returns the operation count at the start of the first move.
func moveWorkload(t *testing.T, fs *vfs.Mem, opt DirsOptions, seed uint64,
	m *moveLedger,
) (from int) {
	synctest.Test(t, func(t *testing.T) {
		rnd := rand.New(rand.NewPCG(seed, 6))
		d := openDirs(t, fs, opt)
		l := createLog(t, d, "moved", opt.Config)
		l.SetOwner(Owner{Flushed: func(o record.Offset) { m.addGuarantee(fs, o, 0) }})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- d.Run(ctx) }()
		work := func() {
			for range 5 + rnd.IntN(20) {
				m.append(t, l, 50+rnd.IntN(400))
			}
			switch rnd.IntN(3) {
			case 0:
				if err := l.Flush(); err != nil {
					t.Error(err)
				}
			case 1:
				to := l.Start() + record.Offset(rnd.Int64N(int64(l.End()-l.Start())))
				if err := l.SetStart(to); err != nil {
					t.Error(err)
				}
				if err := l.FlushStart(); err != nil {
					t.Error(err)
				}
				m.addGuarantee(fs, 0, to)
			}
		}
		for range 3 {
			work()
		}
		synctest.Wait()
		from = fs.Ops()
		for _, to := range []string{"/b", "/a"} {
			if err := d.Move(l, to); err != nil {
				t.Fatal(err)
			}
			for range 3 {
				work()
			}
			synctest.Wait()
			if l.Dir() != to {
				t.Fatalf("got log directory %s, want %s", l.Dir(), to)
			}
			left := map[string]string{"/a": "/b", "/b": "/a"}[to] + "/moved-0"
			if _, err := fs.Crash(vfs.Synced, 0).Stat(left); err == nil {
				t.Errorf("%s reappears after power loss following the move", left)
			}
			work()
		}
		cancel()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		d.unlock()
	})
	return from
}

var allStates = flag.Bool("moves.all", false,
	"try every policy after every operation of a move, instead of every third")

// TestMoveCrash simulates a power failure after each operation of a move, cycling through the policies. Renames in
// the two directories survive independently, as on two disks. All guarantees must hold, and a second recovery must
// change nothing.
func TestMoveCrash(t *testing.T) {
	tier.Integration(t)
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			fs, opt, m := vfs.NewMem(), testOptions("/a", "/b"), &moveLedger{}
			opt.Config.SegmentBytes, opt.Config.IndexInterval = 4000, 300
			if seed%2 == 0 {
				opt.Config.FlushMessages = 1 // durable mode
			}
			from := moveWorkload(t, fs, opt, seed, m)
			failed, policies := 0, vfs.Policies()
			for op := from; op <= fs.Ops() && failed < 5; op++ {
				for i := range policies {
					if !*allStates && (op+i)%3 != 0 {
						continue // covered by the next operation
					}
					p := policies[i]
					if err := checkMoveCrash(t, fs.CrashAt(op, p, seed), opt, m, m.guaranteed(op),
						op%5 == 0); err != nil {
						t.Errorf("crash after operation %d of %d to %d, %v: %v", op, from, fs.Ops(),
							p, err)
						failed++
					}
				}
			}
		})
	}
}

// checkMoveCrash recovers the crashed file system twice and checks the log. It then resumes any interrupted move.
func checkMoveCrash(t *testing.T, fs *vfs.Mem, opt DirsOptions, m *moveLedger, guaranteed guarantee,
	resume bool,
) error {
	d := openDirs(t, fs, opt)
	l := d.Get(TP{Topic: "moved", Partition: 0})
	if err := m.check(l, guaranteed); err != nil {
		return err
	}
	first, end, dir := listLogFiles(t, fs), l.End(), l.Dir()
	d.unlock() // simulate a crash
	d = openDirs(t, fs, opt)
	l = d.Get(TP{Topic: "moved", Partition: 0})
	if err := m.check(l, guaranteed); err != nil {
		return fmt.Errorf("second recovery: %w", err)
	}
	if second := listLogFiles(t, fs); second != first || l.End() != end || l.Dir() != dir {
		return fmt.Errorf("the second recovery changed\n%s: %s to %d\ninto\n%s: %s to %d", first,
			dir, end, second, l.Dir(), l.End())
	}
	d.unlock()
	// Recovery's changes may be lost, but the data it kept must not be.
	fs = fs.Crash(vfs.Synced, 0)
	d = openDirs(t, fs, opt)
	defer d.unlock()
	if err := m.check(d.Get(TP{Topic: "moved", Partition: 0}), guaranteed); err != nil {
		return fmt.Errorf("power loss after the start: %w", err)
	}
	if resume {
		return resumeMove(t, fs.Crash(vfs.Written, 0), opt, m, guaranteed)
	}
	return nil
}

// resumeMove runs the background work until an interrupted move completes.
func resumeMove(t *testing.T, fs *vfs.Mem, opt DirsOptions, m *moveLedger,
	guaranteed guarantee,
) (err error) {
	synctest.Test(t, func(t *testing.T) {
		d := openDirs(t, fs, opt)
		defer d.unlock()
		l := d.Get(TP{Topic: "moved", Partition: 0})
		guaranteed.durable = max(guaranteed.durable, l.End())
		runFor(t, d, 0)
		err = m.check(l, guaranteed)
	})
	return err
}

// listLogFiles lists all .log files.
func listLogFiles(t *testing.T, fs vfs.FS) string {
	var out bytes.Buffer
	for _, name := range sorted(files(t, fs, "/")) {
		if bytes.HasSuffix([]byte(name), []byte(logSuffix)) {
			fmt.Fprintln(&out, name)
		}
	}
	return out.String()
}

// TestMoveCrashKeepsLogStartOffset deletes records during a move and checks that no crash restores them.
func TestMoveCrashKeepsLogStartOffset(t *testing.T) {
	fs, opt, d, l := moveFixture(t)
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := d.Move(l, "/b"); err != nil {
		t.Fatal(err)
	}
	m := d.nextMove()
	if err := m.resetIfStale(); err != nil {
		t.Fatal(err)
	}
	if _, err := m.future.AppendFollower(readAll(t, l)); err != nil {
		t.Fatal(err)
	}
	l.UpdateHighWatermark(l.End())
	if err := errors.Join(l.SetStart(7), l.FlushStart()); err != nil {
		t.Fatal(err)
	}
	from := fs.Ops()
	if err := m.flushFuture(); err != nil {
		t.Fatal(err)
	}
	if done, err := m.swapFlushLocked(); !done || err != nil {
		t.Fatal(done, err)
	}
	mustAppend(t, l, batch(1, 100, 11)) // makes the destination the longer duplicate
	for i := range 2 {
		// like the periodic checkpoint
		if err := d.dirs[0].checkpointer.writeNow(allCheckpoints); err != nil {
			t.Fatal(err)
		}
		if i > 0 {
			continue
		}
		if err := m.run(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for op := from; op <= fs.Ops(); op++ {
		for _, p := range vfs.Policies() {
			for seed := range uint64(5) {
				d := openDirs(t, fs.CrashAt(op, p, seed), opt)
				if l := d.Get(TP{Topic: "t", Partition: 0}); l == nil || l.Err() != nil || l.Start() != 7 ||
					l.End() < 10 {
					t.Fatalf("crash after operation %d of %d to %d, %v, seed %d: got error %v, offsets %d to %d",
						op, from, fs.Ops(), p, seed, l.Err(), l.Start(), l.End())
				}
				d.unlock()
			}
		}
	}
}

// TestMoveDuringCheckpointKeepsLogStartOffset switches over while the destination writes its checkpoints, after it has
// listed its logs and before it lists its future logs.
func TestMoveDuringCheckpointKeepsLogStartOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pause atomic.Bool
		resume := make(chan struct{})
		mem, opt := vfs.NewMem(), testOptions("/a", "/b")
		d := openDirs(t, vfs.NewFault(mem, func(op vfs.Op) error {
			if op.To == "/b/"+recoveryPointFile && pause.CompareAndSwap(true, false) {
				<-resume
			}
			return nil
		}), opt)
		l := createLog(t, d, "t", opt.Config)
		for i := range 10 {
			mustAppend(t, l, batch(1, 100, int64(i)))
		}
		l.UpdateHighWatermark(l.End())
		if err := errors.Join(l.SetStart(7), l.FlushStart(), d.Move(l, "/b")); err != nil {
			t.Fatal(err)
		}
		m := d.nextMove()
		if err := m.future.TruncateFully(0); err != nil {
			t.Fatal(err)
		}
		m.truncations = l.truncations.Load()
		if _, err := m.future.AppendFollower(readAll(t, l)); err != nil {
			t.Fatal(err)
		}
		if err := m.flushFuture(); err != nil {
			t.Fatal(err)
		}

		clear(m.to.checkpointer.written) // makes it write every file
		pause.Store(true)
		results := make(chan error, 2)
		go func() { results <- m.to.checkpointer.writeNow(allCheckpoints) }()
		synctest.Wait()
		go func() {
			_, err := m.swapFlushLocked()
			results <- err
		}()
		synctest.Wait()
		close(resume)
		if err := errors.Join(<-results, <-results, m.finish()); err != nil {
			t.Fatal(err)
		}

		moved := openDirs(t, mem.CrashAt(mem.Ops(), vfs.Written, 0), opt).Get(l.tp)
		if moved.Dir() != "/b" || moved.Start() != 7 {
			t.Errorf("after a crash, the log is in %s and starts at %d, want /b and 7", moved.Dir(), moved.Start())
		}
	})
}

// TestMoveCrashKeepsLogStartInsideBatch checks that no crash restores deleted records if the future log's first
// batch starts below the log start offset.
func TestMoveCrashKeepsLogStartInsideBatch(t *testing.T) {
	fs, opt := vfs.NewMem(), testOptions("/a", "/b")
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "t", opt.Config)
	for range 3 {
		appendCommitted(t, l, batch(3, 200, 7))
	}
	if err := errors.Join(l.Flush(), l.SetStart(4), l.FlushStart()); err != nil {
		t.Fatal(err)
	}
	from := fs.Ops()
	if err := moveTo(d, l, "/b"); err != nil {
		t.Fatal(err)
	}
	for op := from; op <= fs.Ops(); op++ {
		for _, p := range vfs.Policies() {
			d := openDirs(t, fs.CrashAt(op, p, 1), opt)
			if l := d.Get(TP{Topic: "t", Partition: 0}); l == nil || l.Err() != nil || l.Start() != 4 ||
				l.End() != 9 {
				t.Fatalf("crash after operation %d of %d to %d, %v: unexpected log offsets %d to %d", op,
					from, fs.Ops(), p, l.Start(), l.End())
			}
			d.unlock()
		}
	}
}
