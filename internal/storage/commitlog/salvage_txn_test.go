package commitlog

import (
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// writeSpanningTxns returns a closed log with the segments 0, 4 and 6. Producer 7 aborts offsets 0-1 with a marker at 5,
// and then commits another transaction. Producer 8 commits a transaction that is open during all of the second segment.
func writeSpanningTxns(t *testing.T) *repairFixture {
	f := &repairFixture{fs: vfs.NewMem(), opt: testOptions("/d")}
	d := openDirs(t, f.fs, f.opt)
	l := createLog(t, d, "t", f.opt.Config)
	end := func(id record.ProducerID, outcome record.ControlType) {
		marker := record.Marker{Type: outcome, ProducerID: id, Timestamp: 1000}
		_, err := l.AppendLeader(marker.Batch(), 0, AppendOptions{Origin: OriginCoordinator})
		must(t, err)
		l.UpdateHighWatermark(l.End())
	}
	mustAppend(t, l, txnBatch(7, 0, 2, 1000))
	mustAppend(t, l, txnBatch(8, 0, 2, 1000))
	must(t, errors.Join(l.Roll(), l.Flush()))
	mustAppend(t, l, batch(1, 40, 1000))
	end(7, record.Abort)
	must(t, errors.Join(l.Roll(), l.Flush()))
	mustAppend(t, l, txnBatch(7, 2, 2, 1000))
	end(7, record.Commit)
	end(8, record.Commit)
	must(t, d.Close())
	return f
}

// TestSalvageDoesNotCommitAbortedTxn loses an abort marker, with and without the index entry that records it.
func TestSalvageDoesNotCommitAbortedTxn(t *testing.T) {
	file := func(suffix string) string { return "/d/t-0/" + offsetFile(4, suffix) }
	remove := func(suffixes ...string) func(*repairFixture) {
		return func(f *repairFixture) {
			for _, suffix := range suffixes {
				must(t, f.fs.Remove(file(suffix)))
			}
		}
	}
	flipLast := func(b []byte) []byte {
		b[len(b)-1] ^= 1
		return b
	}
	unknown := []UnknownTxn{{ProducerID: 7, From: 0, To: 2, Aborted: true}}
	for name, tt := range map[string]struct {
		change func(*repairFixture)
		want   []UnknownTxn
	}{
		"missing segment":               {remove(logSuffix), nil},
		"missing segment and its index": {remove(logSuffix, txnIndexSuffix), unknown},
		"all files missing":             {remove(logSuffix, txnIndexSuffix, indexSuffix, timeIndexSuffix), unknown},
		"corrupt marker":                {func(f *repairFixture) { f.rewrite(t, file(logSuffix), flipLast) }, nil},
		"corrupt marker and missing index": {func(f *repairFixture) {
			f.rewrite(t, file(logSuffix), flipLast)
			remove(txnIndexSuffix)(f)
		}, unknown},
		"corrupt marker and index": {func(f *repairFixture) {
			f.rewrite(t, file(logSuffix), flipLast)
			f.rewrite(t, file(txnIndexSuffix), func(b []byte) []byte { return b[:10] })
		}, unknown},
	} {
		t.Run(name, func(t *testing.T) {
			f := writeSpanningTxns(t)
			tt.change(f)
			d := openDirs(t, f.fs, f.opt)
			plan, err := d.PlanSalvage(t.Context(), d.Get(repairTP))
			if err != nil || !slices.Equal(plan.UnknownTxns, tt.want) {
				t.Errorf("got plan %+v and error %v, want unknown transactions %+v", plan, err, tt.want)
			}
			l, _, err := d.Salvage(t.Context(), d.Get(repairTP), math.MaxInt64)
			must(t, err)
			checkOnlyFirstTxnAborted(t, l)
			if n := d.Counters().RebuiltIndexes.Load(); n > 0 && name == "all files missing" {
				t.Errorf("the index that the salvage wrote was rebuilt")
			}
			must(t, d.Close())
			checkOnlyFirstTxnAborted(t, openDirs(t, f.fs, f.opt).Get(repairTP))
		})
	}
}

// checkOnlyFirstTxnAborted checks that the index and the markers abort offset 0 of producer 7, and nothing else.
func checkOnlyFirstTxnAborted(t *testing.T, l *Log) {
	t.Helper()
	aborted, err := l.AbortedTxns(0, l.End())
	if err != nil || len(aborted) != 1 || aborted[0].ProducerID != 7 || aborted[0].FirstOffset != 0 {
		t.Fatalf("got aborted transactions %+v and error %v", aborted, err)
	}
	for _, b := range splitBatches(t, readAll(t, l)) {
		m, isMarker, _ := record.ReadMarker(b)
		if isAbort := isMarker && m.Type == record.Abort; isAbort != (b.BaseOffset() == aborted[0].LastOffset) {
			t.Errorf("batch at offset %d: abort marker = %v", b.BaseOffset(), isAbort)
		}
	}
}

// TestSalvageOfUnflushedAbort corrupts a batch that no index or snapshot describes yet. Only a marker affects transactions.
func TestSalvageOfUnflushedAbort(t *testing.T) {
	for corrupt, want := range map[int][]UnknownTxn{1: nil, 2: {{ProducerID: 7, From: 0, To: 2, Aborted: true}}} {
		f := &repairFixture{fs: vfs.NewMem(), opt: testOptions("/d")}
		l := createLog(t, openDirs(t, f.fs, f.opt), "t", f.opt.Config)
		mustAppend(t, l, txnBatch(7, 0, 2, 1000))
		mustAppend(t, l, batch(1, 40, 1000))
		for i, outcome := range []record.ControlType{record.Abort, record.Commit} {
			marker := record.Marker{Type: outcome, ProducerID: 7, Timestamp: 1000}
			_, err := l.AppendLeader(marker.Batch(), 0, AppendOptions{Origin: OriginCoordinator})
			must(t, err)
			mustAppend(t, l, txnBatch(7, int32(2+2*i), 2, 1000))
		}
		l.UpdateHighWatermark(l.End())
		must(t, l.dir.checkpointer.writeNow(allCheckpoints))
		end := 0
		for _, b := range splitBatches(t, readAll(t, l))[:corrupt+1] {
			end += len(b)
		}
		f.fs = f.fs.Crash(vfs.Written, 0)
		f.rewrite(t, "/d/t-0/"+offsetFile(0, logSuffix), func(b []byte) []byte {
			b[end-1] ^= 1
			return b
		})
		d := openDirs(t, f.fs, f.opt)
		l, report, err := d.Salvage(t.Context(), d.Get(repairTP), 1)
		if err != nil || report.LostOffsets() != 1 || !slices.Equal(report.UnknownTxns, want) {
			t.Fatalf("got report %+v and error %v, want unknown transactions %+v", report, err, want)
		}
		checkOnlyFirstTxnAborted(t, l)
	}
}
