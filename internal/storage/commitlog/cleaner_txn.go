package commitlog

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// cleanTxns tracks transactions through a log's batches in offset order. It identifies the records of aborted
// transactions and the markers of transactions with no remaining batches. All transactions below the last stable
// offset are decided.
type cleanTxns struct {
	aborted  []AbortedTxn                      // not reached yet, sorted by first offset
	aborting map[record.ProducerID]*abortedRun // reached, but not their marker
	// producers with batches of a transaction that will commit
	committed map[record.ProducerID]bool
}

type abortedRun struct {
	AbortedTxn
	seen bool // at least one of its batches is in the log
}

func newCleanTxns(aborted []AbortedTxn) *cleanTxns {
	aborted = slices.Clone(aborted)
	slices.SortFunc(aborted, func(a, b AbortedTxn) int {
		return int(min(max(a.FirstOffset-b.FirstOffset, -1), 1))
	})
	return &cleanTxns{
		aborted: aborted, aborting: map[record.ProducerID]*abortedRun{},
		committed: map[record.ProducerID]bool{},
	}
}

// advance starts tracking the aborted transactions that overlap b.
func (t *cleanTxns) advance(b record.Batch) {
	for len(t.aborted) > 0 && t.aborted[0].FirstOffset <= b.LastOffset() {
		a := t.aborted[0]
		t.aborted = t.aborted[1:]
		if a.LastOffset >= b.BaseOffset() && t.aborting[a.ProducerID] == nil {
			t.aborting[a.ProducerID] = &abortedRun{AbortedTxn: a}
		}
	}
}

// onDataBatch processes a data batch and reports whether it was aborted.
func (t *cleanTxns) onDataBatch(b record.Batch) (aborted bool) {
	t.advance(b)
	if !b.IsTransactional() {
		return false
	}
	if run := t.aborting[b.ProducerID()]; run != nil {
		run.seen = true
		return true
	}
	t.committed[b.ProducerID()] = true
	return false
}

// onControlBatch processes a control batch and reports whether its transaction has no remaining batches. If an
// aborted transaction still has a batch, it returns the entry that the transaction index must retain.
func (t *cleanTxns) onControlBatch(b record.Batch) (unneeded bool, aborted *AbortedTxn, err error) {
	t.advance(b)
	if b.Count() == 0 {
		return true, nil, nil // emptied by an earlier compaction
	}
	m, err := readMarker(b)
	if err != nil || !m.isMarker {
		return false, nil, err
	}
	id := b.ProducerID()
	if !m.aborted {
		had := t.committed[id]
		delete(t.committed, id)
		return !had, nil, nil
	}
	run := t.aborting[id]
	delete(t.aborting, id)
	if run == nil || !run.seen {
		return true, nil, nil
	}
	return false, &run.AbortedTxn, nil
}
