package commitlog

import "github.com/travisjeffery/jocko/internal/record"

// Transaction index lookups hold Log.mu to inspect a segment but not to read its file, so Log.AbortedTxns retries
// if the segments change.

// AbortedTxns returns the aborted transactions that overlap [from, to), in marker order. It may have to read or rebuild
// a transaction index. It returns a storage error if that fails, or CORRUPT_MESSAGE if the rebuild finds an invalid
// batch.
func (l *Log) AbortedTxns(from, to record.Offset) ([]AbortedTxn, error) {
	for {
		changes := l.generation.Load()
		txns, err := l.findAbortedTxns(from, to)
		if l.generation.Load() == changes {
			return txns, err
		}
		// Segments were removed or replaced during the lookup, so the result may be stale. Retry.
	}
}

func (l *Log) findAbortedTxns(from, to record.Offset) ([]AbortedTxn, error) {
	l.mu.Lock()
	segments := l.segments
	logPath := l.path
	l.mu.Unlock()
	var out []AbortedTxn
	for _, s := range segments[max(segments.floor(from), 0):] {
		l.mu.Lock()
		txns, loaded := s.txns.entries, s.loaded
		l.mu.Unlock()
		if !loaded {
			var err error
			if txns, err = l.readSealedTxnIndex(s, logPath); err != nil {
				return nil, l.readError(err)
			}
		}
		var done bool
		if out, done = collectAborted(out, txns, from, to); done {
			break
		}
	}
	return out, nil
}

// readSealedTxnIndex reads a sealed segment's transaction index. A corrupt index is rebuilt from the transaction
// markers.
func (l *Log) readSealedTxnIndex(s *segment, logPath string) ([]AbortedTxn, error) {
	l.mu.Lock()
	exists := s.txns.onDisk
	l.mu.Unlock()
	if !exists {
		return nil, nil
	}
	txns, intact, err := l.env.readTxnIndex(s, logPath)
	if err != nil || intact {
		return txns, err
	}
	p := producerLoader{log: l}
	return p.rebuildTxnIndex(s)
}
