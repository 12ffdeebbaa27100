package commitlog

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestTruncateWithConcurrentAppends appends, like a deposed leader, before each step of a truncation. The append
// must be rejected, truncated or fully present. It must never be partial or share offsets with other data.
func TestTruncateWithConcurrentAppends(t *testing.T) {
	truncations := map[string]func(l *Log, offsets []record.Offset) error{
		"within a segment": func(l *Log, o []record.Offset) error {
			return l.Truncate(o[len(o)-2])
		},
		"within a batch": func(l *Log, o []record.Offset) error {
			return l.Truncate(o[len(o)-2] + 1)
		},
		"across segments": func(l *Log, o []record.Offset) error {
			return l.Truncate(o[len(o)/3])
		},
		"to the log start": func(l *Log, _ []record.Offset) error { return l.Truncate(0) },
		"fully, below":     func(l *Log, _ []record.Offset) error { return l.TruncateFully(1) },
		"fully, at the end": func(l *Log, _ []record.Offset) error {
			return l.TruncateFully(l.End())
		},
	}
	for name, truncate := range truncations {
		for _, opName := range []string{"leader", "follower", "roll"} {
			t.Run(name+"/"+opName, func(t *testing.T) {
				rejected, n := 0, 0
				for ; truncateWithConcurrentOp(t, truncate, opName, n, &rejected); n++ {
				}
				if n < 3 || rejected == 0 {
					t.Errorf("%d operations, %d appends rejected", n, rejected)
				}
			})
		}
	}
}

// truncateWithConcurrentOp runs an operation before the nth step of a truncation. It reports whether there was such
// a step.
func truncateWithConcurrentOp(t *testing.T, truncate func(*Log, []record.Offset) error, opName string, n int,
	rejected *int,
) bool {
	remaining := -1
	var l *Log
	var err error
	fs, opt := vfs.NewMem(), testOptions("/data")
	opt.Config.SegmentBytes = 1000
	d := openDirs(t, vfs.NewFault(fs, func(vfs.Op) error {
		if remaining < 0 || !l.mu.TryLock() { // nothing runs concurrently with a step that holds the lock
			return nil
		}
		l.mu.Unlock()
		if remaining--; remaining == -1 {
			err = runConcurrentOp(l, opName)
		}
		return nil
	}), opt)
	l = createLog(t, d, "t", opt.Config)
	var offsets []record.Offset
	for i := range 12 {
		buf := batch(2, 50, int64(i))
		if i%2 == 0 {
			buf = txnBatch(1, int32(i), 2, int64(i))
		}
		offsets = append(offsets, mustAppend(t, l, buf).First)
	}
	readAll(t, l) // some of the data may be in flight to clients
	remaining = n
	if err := truncate(l, offsets); err != nil {
		t.Fatal(err)
	}
	happened := remaining < 0
	remaining = -1
	switch {
	case errors.Is(err, protocol.ErrNotLeaderOrFollower):
		*rejected++
	case err != nil:
		t.Errorf("append during a truncation: %v", err)
	}
	checkTruncatedLog(t, d, l, fs)
	return happened
}

func runConcurrentOp(l *Log, how string) (err error) {
	switch buf := batch(3, 40, 99); how {
	case "leader":
		_, err = l.AppendLeader(buf, 1, AppendOptions{})
	case "follower":
		record.Batch(buf).SetBaseOffset(l.End())
		record.Batch(buf).SetLeaderEpoch(1)
		_, err = l.AppendFollower(buf)
	default:
		err = l.Roll()
	}
	return err
}

// checkTruncatedLog checks that the log has complete, contiguous batches with matching producer state, accepts
// appends, and is unchanged after a power failure.
func checkTruncatedLog(t *testing.T, d *Dirs, l *Log, fs *vfs.Mem) {
	t.Helper()
	if _, err := l.AppendLeader(batch(1, 10, 100), 2, AppendOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	got := batchesOf(t, l)
	next := l.Start()
	for _, b := range got {
		if b.base != next {
			t.Fatalf("got batch at offset %d, want %d", b.base, next)
		}
		next = b.next
	}
	if next != l.End() {
		t.Fatalf("batches end at offset %d, want log end offset %d", next, l.End())
	}
	m := model{batches: got, start: l.Start(), end: l.End(), durable: l.End()}
	if err := m.checkDerivedState(l); err != nil {
		t.Fatal(err)
	}
	crashed := openDirs(t, fs.Crash(vfs.Synced, 0), sameOptions(d))
	defer crashed.unlock()
	after := crashed.Get(l.TP())
	if err := after.Err(); err != nil || after.End() != l.End() ||
		!bytes.Equal(readAll(t, after), readAll(t, l)) {
		t.Fatalf("log differs after power loss: got end offset %d, want %d: %v", after.End(), l.End(), err)
	}
}

// TestTruncateMinimizesIO checks that a truncation syncs no records, and that a no-op truncation touches no file.
// See truncation.truncateWithin for what is synced.
func TestTruncateMinimizesIO(t *testing.T) {
	tests := map[string]struct {
		before string // see epochSteps
		to     record.Offset
		writes bool
	}{
		"at the end":                  {"follow 3, follow 4", 2, false},
		"above the end":               {"follow 3, follow 4, lead 5", 100, false},
		"at the end of an idle epoch": {"follow 3, lead 4", 1, false},
		"within the log":              {"follow 3, follow 3, data, follow 4, follow 5", 3, true},
		"below the flushed offset":    {"follow 3, follow 3, data, follow 4, data, follow 5", 1, true},
		"across segments":             {"follow 3, follow 3, roll, follow 4, roll, follow 5", 1, true},
	}
	reads := []vfs.OpKind{vfs.OpOpen, vfs.OpReadAt, vfs.OpSize, vfs.OpClose, vfs.OpStat}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var ops []vfs.Op
			fs, opt := vfs.NewMem(), testOptions("/data")
			d := openDirs(t, vfs.NewFault(fs, func(op vfs.Op) error {
				ops = append(ops, op)
				return nil
			}), opt)
			l := createLog(t, d, "t", opt.Config)
			epochSteps(t, l, test.before)
			ops = nil
			if err := l.Truncate(test.to); err != nil {
				t.Fatal(err)
			}
			for _, op := range ops {
				if slices.Contains(reads, op.Kind) {
					continue
				}
				synced := op.Kind == vfs.OpSync || op.Kind == vfs.OpDatasync
				if synced && strings.HasSuffix(op.Path, logSuffix) {
					t.Errorf("unexpected sync of a segment file: %v", op)
				}
				if !test.writes {
					t.Errorf("unexpected write: %v", op)
				}
			}
		})
	}
}

// TestTruncateLowersCheckpoints truncates committed and deleted records, as after an unclean election. After a crash,
// the records that have replaced them must count as neither.
func TestTruncateLowersCheckpoints(t *testing.T) {
	fs, opt := vfs.NewMem(), testOptions("/data")
	opt.Config.RetentionAge = Unlimited
	l := createLog(t, openDirs(t, fs, opt), "t", opt.Config)
	mustAppend(t, l, batch(2, 50, 5))
	mustAppend(t, l, batch(4, 50, 6))
	l.UpdateHighWatermark(l.End())
	must(t, l.SetStart(3))
	must(t, l.logDir().checkpointer.writeNow(allCheckpoints))

	must(t, l.Truncate(4)) // removes the whole second batch
	mustAppend(t, l, batch(5, 50, 7))
	l = openDirs(t, fs.Crash(vfs.Written, 0), opt).Get(l.tp)
	if l.Start() != 2 || l.HighWatermark() != 2 || l.End() != 7 {
		t.Errorf("got start offset %d, high watermark %d and end offset %d, want 2, 2 and 7",
			l.Start(), l.HighWatermark(), l.End())
	}
}

// TestTruncateKeepsProducers checks that a truncation writes a producer snapshot, like a roll, so that a later
// truncation keeps the producers whose records retention has removed.
func TestTruncateKeepsProducers(t *testing.T) {
	fs, opt := vfs.NewMem(), testOptions("/data")
	opt.Config.RetentionAge = -1
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "t", opt.Config)
	mustAppend(t, l, txnBatch(7, 0, 2, 5))
	mustAppend(t, l, batch(2, 50, 6))
	all := batchesOf(t, l)
	mustAppend(t, l, batch(2, 50, 7))
	if err := l.Truncate(4); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		mustAppend(t, l, batch(2, 50, 8))
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	l.UpdateHighWatermark(l.End())
	if err := l.SetStart(4); err != nil {
		t.Fatal(err)
	}
	if n, err := l.EnforceRetention(); n != 1 || err != nil {
		t.Fatalf("removed %d segments (error %v), want 1", n, err)
	}
	if err := l.Truncate(6); err != nil {
		t.Fatal(err)
	}
	if want := newReferenceState(all).list(); !slices.Equal(l.Producers(), want) {
		t.Errorf("producers %v, not %v", l.Producers(), want)
	}
}
