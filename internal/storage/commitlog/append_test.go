package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// manyBatches returns a transactional, an idempotent and non-idempotent batches for a single append.
func manyBatches() []byte {
	idempotent := record.NewBuilder(record.None, 0)
	idempotent.SetProducer(2, 0, 0, false)
	idempotent.Append(7, nil, make([]byte, 30))
	return slices.Concat(txnBatch(1, 0, 2, 5), idempotent.Build(), batch(3, 20, 9),
		txnBatch(1, 2, 1, 8))
}

// TestPartialAppendIsRolledBack fails the write of a multi-batch append at each significant byte count. Offsets,
// producer state and data must be unchanged, even after a power failure, and a retry must succeed.
func TestPartialAppendIsRolledBack(t *testing.T) {
	size := len(manyBatches())
	var written []int
	for rest := manyBatches(); len(rest) > 0; {
		b, tail, err := record.Next(rest)
		if err != nil {
			t.Fatal(err)
		}
		at := size - len(rest)
		written, rest = append(written, at, at+30, at+record.HeaderSize, at+len(b)-1), tail
	}
	for _, n := range append(written, size) {
		for _, cause := range []error{syscall.ENOSPC, syscall.EIO} {
			t.Run(fmt.Sprintf("%d of %d/%v", n, size, cause), func(t *testing.T) {
				checkPartialAppend(t, n, cause)
			})
		}
	}
}

func checkPartialAppend(t *testing.T, n int, cause error) {
	broken := false
	mem, opt := vfs.NewMem(), testOptions("/data")
	d := openDirs(t, vfs.NewFault(mem, func(op vfs.Op) error {
		if broken && op.Kind == vfs.OpWriteAt {
			return &vfs.Partial{N: n, Err: cause}
		}
		return nil
	}), opt)
	l := createLog(t, d, "t", opt.Config)
	mustAppend(t, l, batch(2, 10, 1))
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	before := readAll(t, l)
	broken = true
	if _, err := l.AppendLeader(manyBatches(), 3, AppendOptions{}); !errors.Is(err,
		protocol.ErrKafkaStorageError) {
		t.Fatalf("append after a failed write returned %v", err)
	}
	broken = false
	checkUntouched(t, l, before)
	for _, policy := range vfs.Policies() {
		crashed := openDirs(t, mem.Crash(policy, uint64(n)), opt)
		// other policies may keep the write and lose the rollback
		if policy == vfs.Synced || policy == vfs.Written {
			checkUntouched(t, crashed.Get(l.TP()), before)
		}
		retryAppend(t, crashed, policy != vfs.Synced && policy != vfs.Written)
	}
	if errors.Is(cause, syscall.ENOSPC) {
		l.dir.polledAt.Store(0)
		retryAppend(t, d, false)
	}
}

func checkUntouched(t *testing.T, l *Log, want []byte) {
	t.Helper()
	if p := l.Producers(); l.End() != 2 || len(p) != 0 || l.LatestEpoch() != 0 {
		t.Errorf("after failed append: got end offset %d, producers %v, epoch %d, want 2, none, 0", l.End(), p,
			l.LatestEpoch())
	}
	if _, open := l.FirstUnstable(); open {
		t.Error("failed append opened a transaction")
	}
	if got := readAll(t, l); !bytes.Equal(got, want) {
		t.Errorf("log contents differ: got %d bytes, want %d", len(got), len(want))
	}
	l.mu.Lock()
	s, logDir := l.segments.active(), l.path
	l.mu.Unlock()
	if info, err := l.env.fs.Stat(s.file(logDir, logSuffix)); err != nil || info.Size != s.size {
		t.Errorf("got file size %d, want segment size %d: %v", info.Size, s.size, err)
	}
}

// retryAppend retries the failed append. Any part that survived a power failure must be complete batches.
func retryAppend(t *testing.T, d *Dirs, partly bool) {
	t.Helper()
	defer d.unlock()
	l := d.Get(TP{Topic: "t", Partition: 0})
	left := batchesOf(t, l)
	if len(left) != 1 && !partly {
		t.Fatalf("got %d remaining batches, want 1", len(left))
	}
	a, err := l.AppendLeader(manyBatches(), 3, AppendOptions{})
	// Only the first batch may be present, so the retry cannot be treated as a duplicate.
	if len(left) > 1 {
		if !errors.Is(err, protocol.ErrOutOfOrderSequenceNumber) {
			t.Errorf("%d batches survived; retry returned %+v, %v", len(left), a, err)
		}
		return
	}
	if err != nil || a.First != 2 || a.Last != 8 || a.Duplicate {
		t.Fatalf("retry: %+v, %v", a, err)
	}
	if n := newReferenceState(batchesOf(t, l)); !slices.Equal(l.Producers(), n.list()) {
		t.Errorf("producers %v, not %v", l.Producers(), n.list())
	}
}

// TestRetryOfSeveralBatches checks that a multi-batch retry is not a duplicate just because its first batch is.
func TestRetryOfSeveralBatches(t *testing.T) {
	d := openDirs(t, vfs.NewMem(), testOptions("/data"))
	l := createLog(t, d, "t", d.opt.Config)
	mustAppend(t, l, txnBatch(1, 0, 2, 5))
	a, err := l.AppendLeader(slices.Concat(txnBatch(1, 0, 2, 5), txnBatch(1, 2, 2, 5)), 0,
		AppendOptions{})
	if !errors.Is(err, protocol.ErrOutOfOrderSequenceNumber) || l.End() != 2 {
		t.Errorf("got %+v, %v; log end offset %d", a, err, l.End())
	}
}

// TestAppendFollower checks that replicated batches are either appended unchanged or rejected without effect.
func TestAppendFollower(t *testing.T) {
	at := func(o record.Offset, epoch record.LeaderEpoch, b []byte) []byte {
		record.Batch(b).SetBaseOffset(o)
		record.Batch(b).SetLeaderEpoch(epoch)
		return b
	}
	flip := func(b []byte) []byte { b[len(b)-1] ^= 1; return b }
	big := at(3, 0, batch(3, 2000, 1))
	tests := map[string]struct {
		buf     []byte
		wantErr error
		end     record.Offset
	}{
		"at the end":  {at(3, 0, batch(2, 10, 1)), nil, 5},
		"after a gap": {at(10, 2, batch(2, 10, 1)), nil, 12},
		"two with a gap": {
			append(at(3, 0, batch(2, 10, 1)), at(9, 1, batch(1, 10, 1))...),
			nil, 10,
		},
		"larger than a segment": {big, nil, 6},
		"after a large gap":     {at(1<<40, 0, batch(1, 10, 1)), nil, 1<<40 + 1},
		"two too far apart for a segment": {
			append(at(3, 0, batch(2, 10, 1)), at(5+1<<31, 1, batch(1, 10, 1))...), nil, 6 + 1<<31,
		},
		"three, far apart": {
			slices.Concat(at(3, 0, batch(1, 10, 1)), at(4+1<<31, 0, batch(1, 10, 1)),
				at(5+1<<32, 0, batch(1, 10, 1))), nil, 6 + 1<<32,
		},
		"below the end":     {at(2, 0, batch(2, 10, 1)), protocol.ErrCorruptMessage, 3},
		"duplicate offsets": {at(0, 0, batch(3, 10, 1)), protocol.ErrCorruptMessage, 3},
		"out of order": {
			append(at(5, 0, batch(2, 10, 1)), at(3, 0, batch(2, 10, 1))...),
			protocol.ErrCorruptMessage, 3,
		},
		"overlapping": {
			append(at(3, 0, batch(2, 10, 1)), at(4, 0, batch(2, 10, 1))...),
			protocol.ErrCorruptMessage, 3,
		},
		"wrong CRC": {flip(at(3, 0, batch(2, 10, 1))), protocol.ErrCorruptMessage, 3},
		"wrong CRC in second batch": {append(at(3, 0, batch(2, 10, 1)),
			flip(at(5, 0, batch(2, 10, 1)))...), protocol.ErrCorruptMessage, 3},
		"truncated batch": {at(3, 0, batch(2, 10, 1))[:70], protocol.ErrCorruptMessage, 3},
		"truncated second batch": {append(at(3, 0, batch(2, 10, 1)),
			at(5, 0, batch(2, 10, 1))[:70]...), protocol.ErrCorruptMessage, 3},
		"nothing": {nil, protocol.ErrCorruptMessage, 3},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			fs, opt := vfs.NewMem(), testOptions("/data")
			opt.Config.SegmentBytes = 1000
			d := openDirs(t, fs, opt)
			l := createLog(t, d, "t", opt.Config)
			mustAppend(t, l, batch(3, 10, 1))
			before, sent := readAll(t, l), bytes.Clone(test.buf)
			a, err := l.AppendFollower(test.buf)
			if !errors.Is(err, test.wantErr) || l.End() != test.end {
				t.Fatalf("append returned %+v, %v; got log end offset %d, want %d", a, err, l.End(), test.end)
			}
			want := slices.Concat(before, sent)
			if test.wantErr != nil {
				want = before
			}
			if got := readAll(t, l); !bytes.Equal(got, want) {
				t.Errorf("log contents differ: got %d bytes, want %d", len(got), len(want))
			}
			if err := checkEpochs(l, batchesOf(t, l)); err != nil {
				t.Error(err)
			}
			if err := l.Flush(); err != nil {
				t.Fatal(err)
			}
			after := openDirs(t, fs.Crash(vfs.Synced, 0), opt).Get(l.TP())
			if err := after.Err(); err != nil || after.End() != test.end ||
				!bytes.Equal(readAll(t, after), want) {
				t.Errorf("log differs after power loss: end offset %d, error %v", after.End(), err)
			}
		})
	}
}

// TestLogStartInsideBatch checks that a replica whose leader's log starts inside a batch names all its files by that
// batch's base offset.
func TestLogStartInsideBatch(t *testing.T) {
	fs, opt := vfs.NewMem(), testOptions("/data")
	l := createLog(t, openDirs(t, fs, opt), "t", opt.Config)
	if err := l.TruncateFully(12); err != nil {
		t.Fatal(err)
	}
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	b := batch(5, 10, 1)
	record.Batch(b).SetBaseOffset(10)
	if _, err := l.AppendFollower(b); err != nil {
		t.Fatal(err)
	}
	if start := openDirs(t, fs.Crash(vfs.Written, 0), opt).Get(l.TP()).Start(); start != 12 {
		t.Errorf("got log start offset %d after a kill, want 12", start)
	}
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	files, err := fs.ReadDir(l.path)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if name := f.Name; strings.HasPrefix(name, "0") && !strings.HasPrefix(name, "00000000000000000010.") {
			t.Errorf("unexpected file %s", name)
		}
	}
}
