package archive

import (
	"cmp"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/record"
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

// A TransactionTracker derives Index.Aborted and Index.Open from the batches of an object.
type TransactionTracker struct {
	// open is indexed by producer ID, because a producer has one transaction at a time.
	open    map[int64]Transaction
	aborted []Transaction
}

// NewTransactionTracker returns a tracker for an object at whose first offset the given transactions are open.
func NewTransactionTracker(open []Transaction) *TransactionTracker {
	t := &TransactionTracker{open: make(map[int64]Transaction)}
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
	if !isMarker || !isOpen { // A marker ends nothing if its transaction has written no record to this partition.
		return err
	}
	delete(t.open, id)
	if marker.Type == record.Abort {
		txn.Last = int64(b.BaseOffset())
		t.aborted = append(t.aborted, txn)
	}
	return nil
}

// Results returns the transactions that the batches have aborted, in the order of their markers, and those that are still open, in the
// order of their first offsets.
func (t *TransactionTracker) Results() (aborted, open []Transaction) {
	return t.aborted, slices.SortedFunc(maps.Values(t.open), func(a, b Transaction) int { return cmp.Compare(a.First, b.First) })
}
