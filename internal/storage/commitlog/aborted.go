package commitlog

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Transaction index lookups hold Log.mu to inspect a segment but not to read its file, so they retry if the segments
// change.

// AbortedTxns returns the aborted transactions that overlap [from, to), in marker order. The first use of an index from
// an earlier run scans its segment; see txnVerifier. It returns a storage error if a read fails, or CORRUPT_MESSAGE if
// both an index and the batches that would rebuild it are corrupt.
func (l *Log) AbortedTxns(from, to record.Offset) ([]AbortedTxn, error) {
	return l.lookUpAborted(from, to, true)
}

// AbortedTxnsOfRead is AbortedTxns for a range that a read has just returned. If that had no transactional batches, the
// result cannot affect a consumer, so no segment is scanned. It fails like AbortedTxns.
func (l *Log) AbortedTxnsOfRead(from, to record.Offset) ([]AbortedTxn, error) {
	return l.lookUpAborted(from, to, l.MayHaveTransactions(from, to))
}

// MayHaveTransactions reports false if a range that a read has just returned has neither transactional batches nor markers. It does
// not access any file.
func (l *Log) MayHaveTransactions(from, to record.Offset) bool {
	segments := l.segmentsSnapshot()
	if from < segments[0].base { // The segment was removed after the read.
		return true
	}
	read := segments[segments.floor(from) : segments.floor(max(from, to-1))+1]
	return slices.ContainsFunc(read, func(s *segment) bool { return s.transactional.Load() })
}

func (l *Log) lookUpAborted(from, to record.Offset, verify bool) ([]AbortedTxn, error) {
	for {
		changes := l.generation.Load()
		txns, err := l.findAbortedTxns(from, to, verify)
		if l.generation.Load() == changes {
			return txns, err
		}
		// Segments were removed or replaced during the lookup, so the result may be stale. Retry.
	}
}

func (l *Log) findAbortedTxns(from, to record.Offset, verify bool) ([]AbortedTxn, error) {
	segments := l.segmentsSnapshot()
	var out []AbortedTxn
	for _, s := range segments[max(segments.floor(from), 0):] {
		index, err := l.readCachedTxns(s)
		if err == nil && verify && index.verifiedFrom > max(from, s.base) {
			index, err = l.verifyTxnIndexOnce(s)
		}
		if err != nil {
			return nil, l.readError(err)
		}
		var done bool
		out, done = collectAborted(out, index.entries, from, to)
		if done || index.stableAtEnd >= to {
			break
		}
	}
	return out, nil
}

// storedTxns is a copy of a segment's txnList, with the entries of its file if they are not in memory.
type storedTxns struct {
	txnList
	fromFile bool
}

// readStoredTxns returns a segment's transaction index without comparing it with the batches.
func (l *Log) readStoredTxns(s *segment) (storedTxns, error) {
	index, logPath := l.copyTxnList(s)
	if !index.fromFile {
		return index, nil
	}
	err := l.env.loadTxnIndex(&index.txnList, s, logPath)
	return index, err
}

// readCachedTxns is like readStoredTxns, but reads an intact file only if the index cache lacks its entries.
func (l *Log) readCachedTxns(s *segment) (storedTxns, error) {
	index, logPath := l.copyTxnList(s)
	if !index.fromFile || !index.onDisk {
		return index, nil
	}
	version := index.fileVersion()
	if entries, isCached := l.env.indexes.getTxns(s, version); isCached {
		index.entries = entries
		return index, nil
	}
	err := l.env.loadTxnIndex(&index.txnList, s, logPath)
	if err == nil && !index.corrupt {
		l.env.indexes.putTxns(s, version, index.entries)
	}
	return index, err
}

// copyTxnList returns a segment's txnList without the entries of its file, and the directory of that file.
func (l *Log) copyTxnList(s *segment) (index storedTxns, logPath string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return storedTxns{txnList: s.txns, fromFile: !s.loaded && !s.txns.unsaved}, l.path
}
