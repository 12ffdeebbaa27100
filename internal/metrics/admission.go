package metrics

import "sync"

// Admission counts rejected connections by listener and reason. The zero value is ready to use.
type Admission struct {
	mu       sync.Mutex
	rejected map[rejectionLabels]uint64
}

type rejectionLabels struct{ listener, reason string }

// CountRejection counts a rejected connection. Neither argument may come from a peer.
func (a *Admission) CountRejection(listener, reason string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.rejected == nil {
		a.rejected = make(map[rejectionLabels]uint64)
	}
	a.rejected[rejectionLabels{listener, reason}]++
}

func (a *Admission) collect(emit Emit) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for labels, n := range a.rejected {
		emit(AdmissionRejections, float64(n), labels.listener, labels.reason)
	}
}
