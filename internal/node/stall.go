package node

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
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
		n.closeBlockedConnections(age)
	}
}

func (n *Node) closeBlockedConnections(age time.Duration) {
	if closed := n.server.CloseBlocked(age); closed > 0 {
		n.env.Logger.Warn("closed connections with requests pending during a disk stall", "connections", closed)
	}
}

// overtakenRequestAge is how long a request may wait on a broker that cannot learn of its lost leaderships.
const overtakenRequestAge = 250 * time.Millisecond

// closeOvertakenConnections implements controller.SessionOptions.OnOvertaken. No role change will end the requests that wait.
func (n *Node) closeOvertakenConnections() { n.closeBlockedConnections(overtakenRequestAge) }

// reportSlowFlushes tells the controller at once, because producers wait until it has acted.
func (n *Node) reportSlowFlushes() {
	if n.peers == nil {
		return
	}
	if s := n.peers.session.Load(); s != nil {
		s.SendHeartbeatNow()
	}
}

// hasSlowFollowers implements commitlog.DirsOptions.HasSlowFollowers.
func (n *Node) hasSlowFollowers(dir *commitlog.DirHealth, patience time.Duration) bool {
	replicas := n.activeReplicas.Load()
	return replicas != nil && replicas.HasSlowFollowers(dir, patience)
}

// hasSlowFlushes reports whether any log directory has slow flushes.
func (n *Node) hasSlowFlushes() bool {
	return slices.ContainsFunc(n.dirs.Statuses(), func(d commitlog.DirStatus) bool { return d.Health.HasSlowFlushes() })
}

// hasWorkingDir reports whether a log directory is neither offline nor stalled.
func hasWorkingDir(dirs *commitlog.Dirs) bool {
	return slices.ContainsFunc(dirs.Statuses(), func(d commitlog.DirStatus) bool { return d.Err == nil && d.Health.Stall() == 0 })
}
