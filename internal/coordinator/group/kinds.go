package group

import "github.com/travisjeffery/jocko/internal/metrics"

// Kinds returns every combination of group type and state.
func Kinds() []metrics.GroupKind {
	var out []metrics.GroupKind
	add := func(k kind, states ...string) {
		for _, s := range states {
			out = append(out, metrics.GroupKind{Type: string(k), State: s})
		}
	}
	add(classicKind, string(classicEmpty), string(classicPreparing), string(classicCompleting), string(classicStable))
	add(consumerKind, stateEmpty, stateAssigning, stateReconciling, stateStable)
	add(shareKind, stateEmpty, stateStable)
	add(streamsKind, stateEmpty, stateNotReady, stateAssigning, stateReconciling, stateStable)
	return out
}
