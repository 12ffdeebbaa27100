package group

import "github.com/travisjeffery/jocko/internal/metrics"

// Kinds returns every combination of group type and state.
func Kinds() []metrics.GroupKind {
	var out []metrics.GroupKind
	for _, s := range []classicState{
		classicEmpty, classicPreparing, classicCompleting, classicStable,
	} {
		out = append(out, metrics.GroupKind{Type: string(classicKind), State: string(s)})
	}
	for _, s := range []string{
		consumerEmpty, consumerAssigning, consumerReconciling, consumerStable,
	} {
		out = append(out, metrics.GroupKind{Type: string(consumerKind), State: s})
	}
	return out
}
