package membership

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/serf"
)

// ElectImported decides whether this node initializes the metadata log with the metadata that it imported from Apache
// Kafka, which ends at position. Kafka's nodes stop at different positions, so the most up to date one does, or the
// lowest ID among equals. The others join it (decision 0045).
//
// It returns false as soon as it discovers a better candidate or a member of the cluster, and true once it has
// discovered Expect nodes, including this one, without either. A node that only joins (Expect is 0) neither wins nor counts.
// Positions never change, so at most one node wins.
//
// It fails only if ctx is done, with the context's cause.
func (m *Membership) ElectImported(ctx context.Context, id metadata.BrokerID, position string) (bool, error) {
	start, warnAfter := time.Now(), firstWarningDelay
	for m.Expect > 0 {
		found, lost := compareImports(serf.Node{ID: int32(id), Cluster: m.ClusterID, Import: position}, m.Gossip.Nodes())
		if lost || found >= m.Expect {
			return !lost, nil
		}
		if time.Since(start) > warnAfter {
			warnAfter *= 10
			m.Logger.Warn("waiting to join cluster", "reason", fmt.Sprintf(
				"the first start after an import requires %d imported nodes (cluster.bootstrap.expect), found %d", m.Expect, found))
		}
		if err := m.wait(ctx, maxBackoff); err != nil {
			return false, err
		}
	}
	return false, nil
}

// compareImports counts the nodes of self's cluster, including self, and reports whether one of them takes precedence.
// Dead nodes count, because they may have initialized the log.
func compareImports(self serf.Node, nodes []serf.Node) (found int, lost bool) {
	ids := map[int32]bool{self.ID: true}
	for _, n := range nodes {
		onlyJoins := n.Import != "" && n.Expect == 0
		if n.Cluster != self.Cluster || n.ID == self.ID || onlyJoins {
			continue
		}
		ids[n.ID] = true
		lost = lost || n.Import == "" || cmp.Or(cmp.Compare(n.Import, self.Import), cmp.Compare(self.ID, n.ID)) > 0
	}
	return len(ids), lost
}
