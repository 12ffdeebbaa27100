package commitlog

import "github.com/travisjeffery/jocko/internal/record"

// AbortedTxns returns the aborted transactions that overlap [from, to), in marker order.
func (l *Log) AbortedTxns(from, to record.Offset) ([]AbortedTxn, error) {
	for {
		changes := l.generation.Load()
		a := abortedLookup{l}
		txns, err := a.find(from, to)
		if l.generation.Load() == changes {
			return txns, err
		}
		// Segments were removed or replaced during the lookup, so the result may be stale. Retry.
	}
}

// abortedLookup searches the transaction indexes of a log. It holds Log.mu to inspect a segment but not to read its
// file, so Log.AbortedTxns retries if the segments change.
type abortedLookup struct{ log *Log }

func (a *abortedLookup) find(from, to record.Offset) ([]AbortedTxn, error) {
	l := a.log
	l.mu.Lock()
	segments, logPath := l.segments, l.path
	l.mu.Unlock()
	var out []AbortedTxn
	for _, s := range segments[max(segments.floor(from), 0):] {
		l.mu.Lock()
		txns, loaded := s.txns.entries, s.loaded
		l.mu.Unlock()
		if !loaded {
			var err error
			if txns, err = a.readSealedIndex(s, logPath); err != nil {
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

// readSealedIndex reads a sealed segment's transaction index. A corrupt index is rebuilt from the transaction
// markers.
func (a *abortedLookup) readSealedIndex(s *segment, logPath string) ([]AbortedTxn, error) {
	l := a.log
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
