package node

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
)

// redirectClients wakes the consumers of stalled log directories and disconnects the clients whose
// requests are blocked on one, until ctx ends. They then refresh their metadata and find the new
// leaders, instead of waiting for their request timeout.
// stalls receives a value for each detected stall.
//
// Requests that arrive after the detection are rejected, so two sweeps cover all blocked ones.
func redirectClients(ctx context.Context, n *Node, stalls <-chan struct{}) error {
	age := config.LogDirStallTimeoutMs.In(n.static) / 2
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-stalls:
			again = time.After(age)
			if replicas := n.activeReplicas.Load(); replicas != nil {
				replicas.WakeStalled()
			}
		case <-again:
		}
		if closed := n.server.CloseBlocked(age); closed > 0 {
			n.env.Logger.Warn("closed connections with requests pending during a disk stall", "connections", closed)
		}
	}
}

// hasWorkingDir reports whether a log directory is neither offline nor stalled.
func hasWorkingDir(dirs *commitlog.Dirs) bool {
	return slices.ContainsFunc(dirs.Statuses(), func(d commitlog.DirStatus) bool { return d.Err == nil && d.Health.Stall() == 0 })
}
