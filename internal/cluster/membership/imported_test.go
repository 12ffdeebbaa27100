package membership

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/serf"
)

func TestCompareImports(t *testing.T) {
	self := serf.Node{ID: 2, Cluster: "c", Import: "5", Expect: 2}
	for name, c := range map[string]struct {
		other serf.Node
		found int
		lost  bool
	}{
		"older":               {serf.Node{ID: 1, Cluster: "c", Import: "4", Expect: 2}, 2, false},
		"newer":               {serf.Node{ID: 3, Cluster: "c", Import: "6", Expect: 2}, 2, true},
		"equal with lower ID": {serf.Node{ID: 1, Cluster: "c", Import: "5", Expect: 2}, 2, true},
		"equal with higher":   {serf.Node{ID: 3, Cluster: "c", Import: "5", Expect: 2}, 2, false},
		"member":              {serf.Node{ID: 3, Cluster: "c"}, 2, true},
		"empty node":          {serf.Node{ID: 3}, 1, false},
		"only a broker":       {serf.Node{ID: 3, Cluster: "c", Import: "6"}, 1, false},
		"other cluster":       {serf.Node{ID: 3, Cluster: "d", Import: "6", Expect: 2}, 1, false},
	} {
		// A node appears twice if it was imported again with a new directory.
		if found, lost := compareImports(self, []serf.Node{self, c.other, c.other}); found != c.found || lost != c.lost {
			t.Errorf("%s: got %d nodes and lost=%v, want %d and %v", name, found, lost, c.found, c.lost)
		}
	}
}
