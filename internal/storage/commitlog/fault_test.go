package commitlog

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// faultCalls is the number of calls of each kind that TestFaults fails, one per run. Set JOCKO_FAULT_CALLS for more.
const faultCalls = 40

// script is a fixed sequence of operations on a log whose calls may fail.
type script struct {
	t       *testing.T
	mem     *vfs.Mem
	dirs    *Dirs
	log     *Log
	written []modelBatch
	durable record.Offset
	failed  bool // a truncation failed, so its outcome is unknown
	clock   int64
}

var scriptKinds = []vfs.OpKind{
	vfs.OpCreate, vfs.OpOpen, vfs.OpOpenWrite, vfs.OpRemove, vfs.OpRename, vfs.OpMkdirAll,
	vfs.OpReadDir, vfs.OpStat,
	vfs.OpSyncDir, vfs.OpLock, vfs.OpSize, vfs.OpReadAt, vfs.OpWriteAt, vfs.OpTruncate, vfs.OpSync,
	vfs.OpDatasync,
	vfs.OpPreallocate, vfs.OpClose,
}

// TestFaults fails one file system call with each possible disk error, continues as a broker would, and checks the
// result.
func TestFaults(t *testing.T) {
	calls := faultCalls
	if n, err := strconv.Atoi(os.Getenv("JOCKO_FAULT_CALLS")); err == nil {
		calls = n
	}
	for _, kind := range scriptKinds {
		for _, cause := range []error{syscall.EIO, syscall.ENOSPC} {
			t.Run(fmt.Sprintf("%s/%v", kind, cause), func(t *testing.T) {
				for n := 1; n <= calls; n++ {
					if !runScript(t, kind, n, cause) {
						return // there are no more calls of this kind
					}
					if t.Failed() {
						t.Fatalf("failed with a fault injected at call %d", n)
					}
				}
			})
		}
	}
}

// runScript runs the script, failing the nth call of a kind. It reports whether there was such a call.
func runScript(t *testing.T, kind vfs.OpKind, n int, cause error) bool {
	mem := vfs.NewMem()
	var count atomic.Int64
	var fsync atomic.Bool
	fs := vfs.NewFault(mem, func(op vfs.Op) error {
		if op.Kind != kind || count.Add(1) != int64(n) {
			return nil
		}
		if kind == vfs.OpDatasync || kind == vfs.OpSync || kind == vfs.OpSyncDir {
			fsync.Store(true)
		}
		if kind == vfs.OpWriteAt {
			return &vfs.Partial{N: int(op.Len / 2), Err: cause}
		}
		return cause
	})
	opt := testOptions("/data")
	opt.Config.SegmentBytes, opt.Config.IndexInterval = 3000, 200
	s := &script{t: t, mem: mem}
	dirs, err := OpenDirs(fs, opt)
	if err != nil {
		return count.Load() >= int64(n)
	}
	s.dirs = dirs
	s.run(cause)
	if err := dirs.List()[0].Err; cause == syscall.ENOSPC && err != nil && !fsync.Load() &&
		kind != vfs.OpReadDir {
		t.Errorf("a full disk took the directory offline: %v", err)
	}
	dirs.unlock()
	for _, p := range []vfs.Policy{vfs.Synced, vfs.Written, vfs.Torn512} {
		s.check(mem.Crash(p, uint64(n)), opt)
	}
	return count.Load() >= int64(n)
}

func (s *script) run(cause error) {
	var err error
	if s.log, err = s.dirs.Create(TP{Topic: "crash", Partition: 0}, protocol.UUID{1}, s.dirs.opt.Config); err != nil {
		s.checkStorageError(err)
		return
	}
	for i := range 60 {
		switch {
		case i%17 == 16:
			s.try(s.log.flushData)
		case i%23 == 22:
			s.try(s.log.Flush)
		case i%29 == 28:
			s.truncate()
		case i == 40:
			s.log.UpdateHighWatermark(s.log.End())
			_ = s.log.SetStart(s.log.End() / 3)
			if _, err := s.log.EnforceRetention(); err != nil {
				s.checkStorageError(err)
			}
		case i == 45:
			s.checkStorageError(s.log.dir.checkpointer.writeNow(allCheckpoints))
		default:
			s.append()
		}
		if i%5 == 0 {
			s.read()
		}
	}
	_ = s.dirs.Close() // the next startup recovers from any failure
}

// checkStorageError checks that a disk error is reported as KAFKA_STORAGE_ERROR.
func (s *script) checkStorageError(err error) {
	if err != nil && !errors.Is(err, protocol.ErrKafkaStorageError) {
		s.t.Errorf("got %v, want KAFKA_STORAGE_ERROR", err)
	}
}

func (s *script) try(flush func() error) {
	if err := flush(); err != nil {
		s.checkStorageError(err)
		return
	}
	s.durable = s.log.End()
	if s.log.FlushedOffset() < s.durable {
		s.t.Errorf("got flushed offset %d, want at least %d", s.log.FlushedOffset(), s.durable)
	}
}

func (s *script) append() {
	s.clock++
	buf := batch(2, 100, s.clock)
	end := s.log.End()
	s.log.dir.polledAt.Store(0) // recheck free space immediately
	a, err := s.log.AppendLeader(buf, 0, AppendOptions{})
	if err != nil {
		s.checkStorageError(err)
		if s.log.End() != end {
			s.t.Errorf("failed append moved the log end offset from %d to %d", end, s.log.End())
		}
		return
	}
	s.written = append(s.written, modelBatch{buf, a.First, a.Last + 1})
}

func (s *script) truncate() {
	to := max(s.log.End()-4, s.log.HighWatermark())
	if err := s.log.Truncate(to); err != nil {
		s.checkStorageError(err)
		s.failed = true
	}
	if s.failed {
		s.durable = 0
		return
	}
	for n := len(s.written); n > 0 && s.written[n-1].next > s.log.End(); n-- {
		s.written = s.written[:n-1]
	}
	s.durable = min(s.durable, s.log.End()) // truncation flushes nothing
}

func (s *script) read() {
	b, _, err := s.log.ReadBytes(nil, s.log.Start(), 2000, s.log.End(), true)
	if err != nil {
		s.checkStorageError(err)
		return
	}
	for len(b) > 0 {
		one, rest, err := record.Next(b)
		if err != nil || one.CheckCRC() != nil {
			s.t.Errorf("read returned a corrupt batch: %v", err)
			return
		}
		b = rest
	}
}

// check reopens the log and compares it with the acknowledged records.
func (s *script) check(fs *vfs.Mem, opt DirsOptions) {
	d, err := OpenDirs(fs, opt)
	if err != nil {
		s.t.Errorf("open afterwards: %v", err)
		return
	}
	defer d.unlock()
	l := d.Get(TP{Topic: "crash", Partition: 0})
	if l == nil {
		if s.durable > 0 {
			s.t.Errorf("log is missing, but was durable up to offset %d", s.durable)
		}
		return
	}
	if l.Err() != nil {
		s.t.Errorf("log is offline afterwards: %v", l.Err())
		return
	}
	if s.failed {
		return
	}
	if l.End() < s.durable {
		s.t.Errorf("got log end offset %d, want at least the durable offset %d", l.End(), s.durable)
	}
	m := model{batches: s.written, end: l.End(), start: l.End()}
	if n := len(s.written); n > 0 {
		m.end = s.written[n-1].next
	}
	if err := m.checkPrefix(l, batchesOf(s.t, l)); err != nil {
		s.t.Errorf("log afterwards: %v", err)
	}
}
