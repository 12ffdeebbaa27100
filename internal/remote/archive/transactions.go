package archive

import (
	"cmp"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// The outcome of a transaction is its marker in the chain, and nothing else. An Index only repeats what the batches say. Consumers of
// tiered storage, restores and mirrors therefore agree on every transaction, whatever the log that was uploaded knew about it.

// A Transaction is the part of a producer's transaction that is in one partition.
type Transaction struct {
	ProducerID    int64
	ProducerEpoch int16
	// First is the offset of the transaction's first record. Last is the offset of its marker, or 0 for an open transaction.
	First, Last int64
}

func compareFirst(a, b Transaction) int { return cmp.Compare(a.First, b.First) }

// A FirstMarker is the first marker that a producer has in an object. It ends the producer's transaction that was open at the object's
// first offset, if there was one.
type FirstMarker struct {
	ProducerID, Offset int64
	// TransactionFirst is Transaction.First of the transaction that the marker ends, or Offset if the object knows no such transaction.
	TransactionFirst int64
	IsAbort          bool
}

// A TransactionTracker derives the transactions and markers of an Index from the batches of an object.
type TransactionTracker struct {
	// open is indexed by producer ID, because a producer has one transaction at a time.
	open    map[int64]Transaction
	aborted []Transaction
	// firstMarkers is indexed by producer ID too.
	firstMarkers map[int64]FirstMarker
}

// NewTransactionTracker returns a tracker for an object at whose first offset the given transactions are open.
func NewTransactionTracker(open []Transaction) *TransactionTracker {
	t := &TransactionTracker{open: make(map[int64]Transaction), firstMarkers: make(map[int64]FirstMarker)}
	for _, txn := range open {
		t.open[txn.ProducerID] = txn
	}
	return t
}

// Track processes the object's next batches. It fails if a batch or a marker is malformed.
func (t *TransactionTracker) Track(batches []byte) error {
	for len(batches) > 0 {
		b, rest, err := record.Next(batches)
		if err == nil && b.IsTransactional() {
			err = t.trackBatch(b)
		}
		if err != nil {
			return err
		}
		batches = rest
	}
	return nil
}

func (t *TransactionTracker) trackBatch(b record.Batch) error {
	id := int64(b.ProducerID())
	txn, isOpen := t.open[id]
	if !b.IsControl() {
		if !isOpen {
			t.open[id] = Transaction{ProducerID: id, ProducerEpoch: int16(b.ProducerEpoch()), First: int64(b.BaseOffset())}
		}
		return nil
	}
	marker, isMarker, err := record.ReadMarker(b)
	if !isMarker {
		return err
	}
	offset, isAbort := int64(b.BaseOffset()), marker.Type == record.Abort
	if !isOpen { // The transaction has no record in this partition, or only in objects that are missing.
		txn.First = offset
	}
	if _, hasMarker := t.firstMarkers[id]; !hasMarker {
		t.firstMarkers[id] = FirstMarker{ProducerID: id, Offset: offset, TransactionFirst: txn.First, IsAbort: isAbort}
	}
	if isOpen && isAbort {
		txn.Last = offset
		t.aborted = append(t.aborted, txn)
	}
	delete(t.open, id)
	return nil
}

// Fill sets the transactions and markers of the object's index.
func (t *TransactionTracker) Fill(x *Index) {
	x.Aborted = t.aborted
	x.Open = slices.SortedFunc(maps.Values(t.open), compareFirst)
	x.FirstMarkers = slices.SortedFunc(maps.Values(t.firstMarkers), func(a, b FirstMarker) int { return cmp.Compare(a.Offset, b.Offset) })
}

// An Outcome is what an object says about a transaction that was open at the end of the previous object.
type Outcome int8

// The values of Outcome.
const (
	StillOpen Outcome = iota
	Committed
	Aborted
)

// Decide returns the outcome of a transaction that was open at the end of the previous object and, if it is Aborted, the offset of the
// marker. first is the first offset of the index's object.
func (x *Index) Decide(t Transaction, first int64) (_ Outcome, marker int64) {
	if t.First < first {
		// The marker decides, even if the object is a replacement whose writer did not know the transaction.
		isContinued := func(open Transaction) bool { return open.ProducerID == t.ProducerID && open.First < first }
		switch i := slices.IndexFunc(x.FirstMarkers, func(m FirstMarker) bool { return m.ProducerID == t.ProducerID }); {
		case i >= 0 && x.FirstMarkers[i].IsAbort:
			return Aborted, x.FirstMarkers[i].Offset
		case i >= 0:
			return Committed, 0
		case slices.ContainsFunc(x.Open, isContinued):
			return StillOpen, 0
		case x.unlisted == Aborted: // The marker was lost.
			return Aborted, first
		}
		return x.unlisted, 0
	}

	// The objects overlap after a repair, and this one has the transaction from its beginning.
	isSame := func(other Transaction) bool { return other.ProducerID == t.ProducerID && other.First == t.First }
	if i := slices.IndexFunc(x.Aborted, isSame); i >= 0 {
		return Aborted, x.Aborted[i].Last
	}
	if slices.ContainsFunc(x.Open, isSame) {
		return StillOpen, 0
	}
	return Committed, 0
}

// continues reports whether the index shows that a transaction from an earlier object was still open at this object's first offset.
func (x *Index) continues(t Transaction) bool {
	return slices.ContainsFunc(x.Open, func(open Transaction) bool { return open.ProducerID == t.ProducerID && open.First == t.First }) ||
		slices.ContainsFunc(x.FirstMarkers, func(m FirstMarker) bool { return m.ProducerID == t.ProducerID && m.TransactionFirst == t.First })
}
