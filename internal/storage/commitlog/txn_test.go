package commitlog

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// txnBatch returns a transactional batch of n records.
func txnBatch(id record.ProducerID, sequence int32, n int, timestamp int64) []byte {
	b := record.NewBuilder(record.None, 0)
	b.SetProducer(id, 0, sequence, true)
	for i := range n {
		b.Append(timestamp+int64(i), nil, make([]byte, 50))
	}
	return b.Build()
}

// endTxn appends the marker that ends a producer's transaction, and returns its offset.
func endTxn(t *testing.T, l *Log, id record.ProducerID, kind record.ControlType,
	timestamp int64,
) record.Offset {
	t.Helper()
	m := record.Marker{Type: kind, ProducerID: id, Timestamp: timestamp}
	a, err := l.AppendLeader(m.Batch(), 0, AppendOptions{Origin: OriginCoordinator})
	if err != nil {
		t.Fatal(err)
	}
	return a.First
}

// TestOpenTransactionsDontExpire checks that a producer with an open transaction outlives producer.id.expiration.ms,
// holds back the last stable offset, and can end its transaction, including after a restart or crash.
func TestOpenTransactionsDontExpire(t *testing.T) {
	for _, restart := range []string{"none", "clean", "crash"} {
		for kind, aborts := range map[record.ControlType]int{record.Abort: 1, record.Commit: 0} {
			t.Run(fmt.Sprint(restart, "/", kind), func(t *testing.T) {
				idleTransaction(t, restart, kind, aborts)
			})
		}
	}
}

func idleTransaction(t *testing.T, restart string, kind record.ControlType, aborts int) {
	fs, opt := vfs.NewMem(), testOptions("/data")
	now := opt.Now()
	opt.Now, opt.ProducerExpiry = func() time.Time { return now }, time.Hour
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "t", opt.Config)
	mustAppend(t, l, batch(3, 10, now.UnixMilli()))
	mustAppend(t, l, txnBatch(1, 0, 2, now.UnixMilli())) // idle during its transaction
	mustAppend(t, l, txnBatch(2, 0, 2, now.UnixMilli())) // idle after its transaction
	endTxn(t, l, 2, record.Commit, now.UnixMilli())
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	now = now.Add(2 * time.Hour)
	switch restart {
	case "clean":
		l.UpdateHighWatermark(l.End())
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		d = openDirs(t, fs, opt)
	case "crash":
		if err := d.dirs[0].checkpointer.writeNow(allCheckpoints); err != nil {
			t.Fatal(err)
		}
		d = openDirs(t, fs.Crash(vfs.Synced, 0), opt)
	}
	l = d.Get(l.TP())
	l.SetConfig(opt.Config) // its topic claims it
	d.dirs[0].expireProducers(t.Context())
	l.UpdateHighWatermark(l.End())
	if p := l.Producers(); len(p) != 1 || p[0].ID != 1 || p[0].TxnStart != 3 ||
		p[0].LastSequence != 1 {
		t.Fatalf("got producers %v, want only the one with an open transaction", p)
	}
	if first, open := l.FirstUnstable(); !open || first != 3 {
		t.Errorf("got first unstable offset %d (%v), want 3", first, open)
	}
	if a, err := l.AppendLeader(txnBatch(1, 0, 2, now.UnixMilli()), 0,
		AppendOptions{}); err != nil || !a.Duplicate || a.First != 3 {
		t.Errorf("retried batch: got %+v, %v, want a duplicate at offset 3", a, err)
	}
	mustAppend(t, l, txnBatch(1, 2, 1, now.UnixMilli())) // its transaction continues
	marker := endTxn(t, l, 1, kind, now.UnixMilli())
	l.UpdateHighWatermark(l.End())
	if _, open := l.FirstUnstable(); open {
		t.Error("completed transaction is still unstable")
	}
	got, err := l.AbortedTxns(0, l.End())
	want := []AbortedTxn{{1, 3, marker, marker + 1}}
	if err != nil || !slices.Equal(got, want[:aborts]) && len(got)+aborts > 0 {
		t.Errorf("aborted transactions %v (%v)", got, err)
	}
	now = now.Add(2 * time.Hour)
	d.dirs[0].expireProducers(t.Context())
	if p := l.Producers(); len(p) != 0 {
		t.Errorf("producers %v did not expire after their transactions ended", p)
	}
}

// TestAbortedBoundaries compares AbortedTxns with a reference for every offset range of a multi-segment log with
// many transactions, some long-running. It checks from memory, from the index files, and after a crash.
func TestAbortedBoundaries(t *testing.T) {
	for seed := range uint64(4) {
		fs, opt := vfs.NewMem(), testOptions("/data")
		opt.Config.SegmentBytes = 1500
		d := openDirs(t, fs, opt)
		l := createLog(t, d, "t", opt.Config)
		want := appendRandomTxns(t, l, seed)
		checkAborted(t, l, want)
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
		checkAborted(t, l, want)
		crashed := openDirs(t, fs.Crash(vfs.Synced, 0), opt)
		checkAborted(t, crashed.Get(l.TP()), want)
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		d = openDirs(t, fs, opt)
		checkAborted(t, d.Get(l.TP()), want)
	}
}

// appendRandomTxns appends interleaved transactions, most of which abort, and returns the expected state.
func appendRandomTxns(t *testing.T, l *Log, seed uint64) *referenceState {
	t.Helper()
	rnd := rand.New(rand.NewPCG(seed, 3))
	want, sequences := newReferenceState(nil), map[record.ProducerID]int32{}
	for l.End() < 90 {
		id := record.ProducerID(rnd.IntN(4))
		buf, appendOptions := txnBatch(id, sequences[id], 1+rnd.IntN(2), 1), AppendOptions{}
		if want.producers[id].TxnStart >= 0 && sequences[id] > 0 && rnd.IntN(3) == 0 {
			m := record.Marker{Type: record.Abort, ProducerID: id}
			if rnd.IntN(4) == 0 {
				m.Type = record.Commit
			}
			buf, appendOptions.Origin = m.Batch(), OriginCoordinator
		}
		if _, err := l.AppendLeader(buf, 0, appendOptions); err != nil {
			t.Fatal(err)
		}
		if b := record.Batch(buf); !b.IsControl() {
			sequences[id] += b.Count()
		}
		want.add(buf)
	}
	if len(want.aborted) < 5 || len(l.Segments()) < 4 {
		t.Fatalf("got %d aborted transactions in %d segments, want at least 5 in 4", len(want.aborted), len(l.Segments()))
	}
	return want
}

func checkAborted(t *testing.T, l *Log, want *referenceState) {
	t.Helper()
	for from := record.Offset(0); from < l.End(); from++ {
		for to := from + 1; to <= l.End(); to++ {
			got, err := l.AbortedTxns(from, to)
			if w := want.abortedIn(from, to); err != nil || !slices.Equal(got, w) &&
				len(got)+len(w) > 0 {
				t.Fatalf("aborted transactions in [%d, %d): got %v (%v), want %v", from, to, got, err, w)
			}
		}
	}
}

// TestDurableTransaction checks that in durable mode a marker is flushed like any batch. After a power failure the
// transaction is aborted and stable, and its producer is known.
func TestDurableTransaction(t *testing.T) {
	for kind, aborts := range map[record.ControlType]int{record.Abort: 1, record.Commit: 0} {
		synctest.Test(t, func(t *testing.T) {
			mem, opt := vfs.NewMem(), testOptions("/data")
			opt.Config.FlushMessages = 1
			d := openDirs(t, mem, opt)
			stop := runDirs(t, d)
			defer stop()
			l := createLog(t, d, "t", opt.Config)
			var want []modelBatch
			write := func(buf []byte, opt AppendOptions) {
				a, err := l.AppendLeader(buf, 0, opt)
				if err != nil {
					t.Fatal(err)
				}
				want = append(want, modelBatch{buf, a.First, a.Last + 1})
				synctest.Wait()
				if l.FlushedOffset() != l.End() {
					t.Fatalf("got flushed offset %d, want log end offset %d", l.FlushedOffset(), l.End())
				}
				crashed := openDirs(t, mem.Crash(vfs.Synced, 0), sameOptions(d))
				defer crashed.unlock()
				after := crashed.Get(l.TP())
				after.UpdateHighWatermark(after.End())
				m := model{batches: want, end: l.End(), durable: l.End()}
				if err := m.checkPrefix(after, batchesOf(t, after)); err != nil ||
					after.End() != l.End() {
					t.Fatalf("after power loss: got log end offset %d, want %d: %v", after.End(),
						l.End(), err)
				}
			}
			write(batch(2, 10, 5), AppendOptions{})
			write(txnBatch(1, 0, 2, 6), AppendOptions{})
			write(txnBatch(1, 2, 2, 7), AppendOptions{})
			write(record.Marker{Type: kind, ProducerID: 1, Timestamp: 8}.Batch(),
				AppendOptions{Origin: OriginCoordinator})
			if n := len(newReferenceState(want).aborted); n != aborts {
				t.Fatalf("%d aborted transactions", n)
			}
			write(txnBatch(1, 4, 1, 9), AppendOptions{})
		})
	}
}

// sameOptions returns the options that d was opened with.
func sameOptions(d *Dirs) DirsOptions { return *d.env.opt }
