package commitlog

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// replicated returns a one-record batch as stored by a leader.
func replicated(at record.Offset, epoch record.LeaderEpoch) []byte {
	b := batch(1, 50, int64(at))
	record.Batch(b).SetBaseOffset(at)
	record.Batch(b).SetLeaderEpoch(epoch)
	return b
}

// epochSteps applies a sequence of steps to a replica:
//
//	follow e    appends a batch from the leader of epoch e
//	lead e      becomes leader in epoch e without writing
//	truncate n  truncates n offsets from the end, or at an offset above it
//	epochs      flushes the leader epochs
//	data        flushes the records
//	roll        starts a new segment
func epochSteps(t *testing.T, l *Log, steps string) {
	t.Helper()
	for step := range strings.SplitSeq(steps, ", ") {
		var what string
		var n int64
		_, _ = fmt.Sscanf(step, "%s %d", &what, &n)
		var err error
		switch what {
		case "follow":
			_, err = l.AppendFollower(replicated(l.End(), record.LeaderEpoch(n)))
		case "lead":
			l.AssignEpochStart(record.LeaderEpoch(n), l.End())
		case "truncate":
			err = l.Truncate(l.End() - record.Offset(n))
		case "epochs":
			err = saveEpochs(l)
		case "roll":
			err = l.Roll()
		case "data":
			err = l.flushData()
		default:
			t.Fatalf("unknown step %q", step)
		}
		if err != nil {
			t.Fatalf("%s: %v", step, err)
		}
	}
}

// saveEpochs flushes only the leader epochs.
func saveEpochs(l *Log) error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	l.mu.Lock()
	l.epochs.MarkDirty() // this write bypasses the log
	l.mu.Unlock()
	s := flushOp{log: l, logPath: l.path}
	return errors.Join(s.replace(epochFile, encodeEpochs(l.epochs.Entries)), s.syncEntries(unsyncedEntries{contents: true}))
}

// TestEpochs checks that a replica's leader epochs always match its batches, and that the latest is that of the last
// batch or of a leader that has not written yet. This must also hold after any power failure.
func TestEpochs(t *testing.T) {
	tests := []struct {
		steps  string
		latest record.LeaderEpoch // after the steps
		starts map[record.LeaderEpoch]record.Offset
	}{
		{"follow 4, follow 4, follow 5", 5, map[record.LeaderEpoch]record.Offset{4: 0, 5: 2}},
		{"follow 4, lead 5", 5, map[record.LeaderEpoch]record.Offset{4: 0, 5: 1}},
		{"follow 4, lead 5, truncate 0", 4, map[record.LeaderEpoch]record.Offset{4: 0}},
		{"follow 4, lead 5, truncate -7", 5, map[record.LeaderEpoch]record.Offset{4: 0, 5: 1}},
		// It led without writing, then follows a leader with more records from the previous epoch.
		{"follow 4, follow 4, lead 5, follow 4", 4, map[record.LeaderEpoch]record.Offset{4: 0}},
		{"follow 4, lead 5, truncate 0, follow 4", 4, map[record.LeaderEpoch]record.Offset{4: 0}},
		{
			"follow 4, lead 7, epochs, truncate 0, follow 6, data", 6,
			map[record.LeaderEpoch]record.Offset{4: 0, 6: 1},
		},
		{
			"follow 4, lead 7, epochs, follow 6, data", 6,
			map[record.LeaderEpoch]record.Offset{4: 0, 6: 1},
		},
		{
			"follow 2, follow 3, data, lead 7, epochs, follow 3, data", 3,
			map[record.LeaderEpoch]record.Offset{2: 0, 3: 1},
		},
		{
			"follow 2, follow 5, follow 5, epochs, data, truncate 2, follow 3, data, follow 4", 4,
			map[record.LeaderEpoch]record.Offset{2: 0, 3: 1, 4: 2},
		},
	}
	for _, test := range tests {
		t.Run(test.steps, func(t *testing.T) {
			fs, opt := vfs.NewMem(), testOptions("/data")
			d := openDirs(t, fs, opt)
			l := createLog(t, d, "t", opt.Config)
			epochSteps(t, l, test.steps)
			if l.LatestEpoch() != test.latest {
				t.Errorf("got latest epoch %d, want %d", l.LatestEpoch(), test.latest)
			}
			for e := range record.LeaderEpoch(10) {
				start, ok := l.EpochStart(e)
				if want, known := test.starts[e]; ok != known || ok && start != want {
					t.Errorf("epoch %d: got start offset %d (%v), want %d (%v)", e, start, ok, want, known)
				}
			}
			held := batchesOf(t, l)
			if err := checkEpochs(l, held); err != nil {
				t.Error(err)
			}
			for _, p := range vfs.Policies() {
				for seed := range uint64(4) {
					after := openDirs(t, fs.Crash(p, seed), opt).Get(l.TP())
					if after == nil {
						continue // nothing was durable
					}
					got := batchesOf(t, after)
					if !slices.EqualFunc(got, held[:min(len(got), len(held))], sameBatch) {
						t.Fatalf("%v, %d: %d batches do not match the %d written", p, seed,
							len(got), len(held))
					}
					if err := checkEpochs(after, got); err != nil {
						t.Fatalf("after power loss (%v, seed %d): %v", p, seed, err)
					}
				}
			}
		})
	}
}

func sameBatch(a, b modelBatch) bool { return string(a.bytes) == string(b.bytes) }
