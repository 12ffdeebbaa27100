package commitlog

import (
	"fmt"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// concurrentOps are the operations that may run between any two steps of a flush.
var concurrentOps = map[string]func(*workload){
	"append": func(w *workload) { w.append() },
	"follow": func(w *workload) { w.appendFollower() },
	"roll":   func(w *workload) { w.append(); w.ok(w.log.Roll()); w.append() },
	"epoch": func(w *workload) {
		w.epoch++
		w.log.AssignEpochStart(w.epoch, w.log.End())
		w.append()
	},
}

var flushes = map[string]func(*Log) error{
	"data": (*Log).flushData,
	"all":  (*Log).Flush,
	"after a roll": func(l *Log) error {
		if err := l.Roll(); err != nil {
			return err
		}
		return l.flushData()
	},
}

// TestFlushedOffsetIsDurable writes to a log at each step of a flush and then simulates a power failure. Everything
// reported as durable, by the flushed offset, the recovery point or to a waiter, must survive. An fsync does not
// cover writes made after it started.
func TestFlushedOffsetIsDurable(t *testing.T) {
	for flush, do := range flushes {
		for opName, concurrentOp := range concurrentOps {
			t.Run(flush+"/"+opName, func(t *testing.T) {
				n := 0
				for flushWithConcurrentOp(t, 1, do, concurrentOp, n) && flushWithConcurrentOp(t, 2, do, concurrentOp, n) {
					n++
				}
				if n < 2 {
					t.Errorf("flush performed %d operations, want at least 2", n)
				}
			})
		}
	}
}

// flushWithConcurrentOp runs an operation before the nth step of a flush, or after an fsync. It reports whether
// there was such a step.
func flushWithConcurrentOp(t *testing.T, seed uint64, flush func(*Log) error, concurrentOp func(*workload),
	n int,
) bool {
	remaining := -1 // steps until the operation runs
	var w *workload
	moment := func() {
		if remaining < 0 || !w.log.mu.TryLock() { // nothing runs concurrently with a step that holds the lock
			return
		}
		w.log.mu.Unlock()
		if remaining--; remaining == -1 {
			concurrentOp(w)
		}
	}
	w = workloadOn(t, seed, func(fs vfs.FS) vfs.FS {
		return vfs.NewFault(fs, func(op vfs.Op) error {
			if op.Kind != vfs.OpReadAt && op.Kind != vfs.OpSize {
				moment()
			}
			return nil
		})
	}, func(time.Duration) { moment() })
	w.log.SetOwner(Owner{Flushed: func(o record.Offset) { w.checkSurvives(o) }})
	for range 8 {
		w.append()
	}
	w.ok(w.log.Flush())
	for range 2 + seed%2*6 { // within one segment, and across several
		w.append()
	}
	remaining = n
	w.ok(flush(w.log))
	happened := remaining < 0
	remaining = -1
	w.checkSurvives(w.log.FlushedOffset())
	w.ok(w.log.dir.checkpointer.writeNow(allCheckpoints))
	w.checkSurvives(w.log.RecoveryPoint())
	w.ok(w.log.flushData()) // the concurrent write must not count as already flushed
	w.checkSurvives(w.log.End())
	w.ok(w.log.Flush())
	w.ok(w.log.dir.checkpointer.writeNow(allCheckpoints))
	w.checkSurvives(w.log.End())
	return happened
}

// checkSurvives simulates a power failure and checks that the recovered log reaches o and matches what was written.
func (w *workload) checkSurvives(o record.Offset) {
	w.t.Helper()
	d := openDirs(w.t, w.fs.Crash(vfs.Synced, 0), w.opt)
	defer d.unlock()
	l := d.Get(w.log.TP())
	if l == nil {
		w.t.Fatalf("log is missing; %d was reported durable", o)
	}
	if err := l.Err(); err != nil {
		w.t.Fatalf("log is offline; %d was reported durable: %v", o, err)
	}
	if l.End() < o {
		w.t.Fatalf("log ends at %d; %d was reported durable", l.End(), o)
	}
	w.m.start, w.m.end = w.log.Start(), w.log.End()
	l.UpdateHighWatermark(l.End())
	if err := w.m.checkPrefix(l, batchesOf(w.t, l)); err != nil {
		w.t.Fatal(fmt.Errorf("after the power loss: %w", err))
	}
}
