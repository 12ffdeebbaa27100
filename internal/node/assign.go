package node

import (
	"context"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// assignInterval is how often the broker checks the log dir assignments of its replicas.
const assignInterval = time.Second

// runDirAssignments reports the log dirs of new replicas until ctx ends. The controller needs them to move leadership off a failed
// log dir, and to know that the broker has lost those replicas if it restarts without that log dir.
func (n *Node) runDirAssignments(ctx context.Context) error {
	for seen, failed := uint64(0), false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(timing.UntilNextTick(assignInterval)):
		}
		index := n.store.Applied()
		// A new replica has no log dir until its log is created, which takes seconds for thousands of them.
		if index == seen {
			continue
		}
		// Replicas on a stalled disk never settle, and must not delay the others.
		settling, cancel := context.WithTimeout(ctx, config.LogDirStallTimeoutMs.In(n.static))
		settled := n.replicas.AwaitReconciled(settling) == nil
		cancel()
		err := n.reportDirAssignments(ctx)
		if err == nil && settled && n.replicas.AllLogsOpen() { // a log may be created once there is space
			seen = index
		} else if err != nil && !failed && ctx.Err() == nil {
			n.env.Logger.Warn("log directory assignment of new replicas failed; retrying", "error", err)
		}
		failed = err != nil
	}
}

// assignReplica records in the metadata that a replica is in dir. A log dir move calls it once the future log has
// caught up, and switches to that log only afterwards.
func (n *Node) assignReplica(ctx context.Context, tp commitlog.TP,
	topic, dir protocol.UUID,
) error {
	// A move that was resumed at startup can catch up before the broker has registered.
	select {
	case <-n.registered:
	case <-ctx.Done():
		return ctx.Err()
	}
	return n.controllerClient.AssignReplicasToDirs(ctx, []controller.Placement{
		{Topic: topic, Partition: tp.Partition, Dir: dir},
	})
}

// reportDirAssignments sends the controller the log dir of each replica whose assignment is missing or wrong: new replicas on a
// broker with several log dirs, replicas that an operator moved, and replicas on a disk that was lost or restored.
// It reports a sole replica whose log has vanished as lost; reportCorruptReplicas does that for the others.
func (n *Node) reportDirAssignments(ctx context.Context) error {
	image := n.store.Image()
	var misplaced []controller.Placement
	n.replicas.All(func(p *replica.Partition) bool {
		log, t := p.Log(), image.TopicByID(p.TopicID)
		if t == nil || int(p.Index) >= len(t.Partitions) {
			return true
		}
		mp := t.Partitions[p.Index]
		assigned, ok := mp.DirOf(n.store.Self())
		if !ok || image.AwaitsDir(mp, n.store.Self()) {
			return true
		}
		// Nothing here may lock the log. If its disk hangs, the controller needs this report to move the leadership.
		actual := assigned
		switch {
		case log != nil && !p.Offline():
			actual = log.DirID()
		case len(mp.Replicas) == 1 && p.Vanished():
			actual = metadata.LostDir
		}
		if actual != assigned {
			misplaced = append(misplaced, controller.Placement{Topic: p.TopicID, Partition: p.Index, Dir: actual})
		}
		return true
	})
	if len(misplaced) == 0 {
		return nil
	}
	if err := n.controllerClient.AssignReplicasToDirs(ctx, misplaced); err != nil {
		return fmt.Errorf("assign replicas to log dirs: %w", err)
	}
	return nil
}
