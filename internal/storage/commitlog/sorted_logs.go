package commitlog

import (
	"slices"
	"sync"
)

// sortedLogs maintains the values of a map[TP]*Log in order. It merges changes into the previous list, because
// sorting 100,000 logs again after each topic creation would be much slower. The zero value is an empty list.
type sortedLogs struct {
	mu      sync.Mutex // a leaf lock
	logs    []*Log     // replaced, never modified
	changed []TP       // keys that were set or deleted since logs was built
	version int        // number of times that logs was built
}

// markChanged records that the map's entry for tp is being set or deleted. The map's lock must be held.
func (s *sortedLogs) markChanged(tp TP) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed = append(s.changed, tp)
}

// list returns the logs of m sorted by topic and partition, and a number that changes whenever they do. The list is
// shared and must not be modified. The map's lock must be held, at least for reading.
func (s *sortedLogs) list(m map[TP]*Log) (logs []*Log, version int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.changed) == 0 {
		return s.logs, s.version
	}
	slices.SortFunc(s.changed, TP.Compare)
	logs = make([]*Log, 0, len(m))
	rest := s.logs
	for _, tp := range slices.Compact(s.changed) {
		i, found := searchLogs(rest, tp)
		logs = append(logs, rest[:i]...)
		rest = rest[i:]
		if found {
			rest = rest[1:]
		}
		if l := m[tp]; l != nil {
			logs = append(logs, l)
		}
	}
	s.logs = append(logs, rest...)
	s.changed = nil
	s.version++
	return s.logs, s.version
}

// searchLogs is slices.BinarySearch for a result of sortedLogs.list.
func searchLogs(logs []*Log, tp TP) (int, bool) {
	return slices.BinarySearchFunc(logs, tp, func(l *Log, tp TP) int { return l.tp.Compare(tp) })
}
