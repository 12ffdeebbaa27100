package node

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// corruptionCheckInterval is how often the broker checks for newly detected log corruption.
	corruptionCheckInterval = time.Second
	// corruptionRecheckTicks is the number of intervals after which corrupt logs are checked again.
	corruptionRecheckTicks = 5
)

// reportCorruptReplicas reports lost replicas, and corrupt ones that need a rebuild, to the controller until ctx ends,
// so that other replicas take over. Any other corrupt replica stays and serves its intact records during its repair.
// If the last member of the ISR is lost, the partition has no leader.
func (n *Node) reportCorruptReplicas(ctx context.Context) error {
	lastCount := int64(-1) // number of corrupt logs at the last check
	retry := 0             // ticks until the next full scan; 0 if no replica is faulty
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(timing.UntilNextTick(corruptionCheckInterval)):
		}
		now, level := n.dirs.Counters().CorruptLogs.Load(), slog.LevelWarn
		if now == lastCount {
			if retry = max(retry-1, 0); retry != 1 {
				continue
			}
			level = slog.LevelDebug
		}
		lastCount, retry = now, 0
		unreported, faulty := findFaults(n.store, n.replicas)
		if faulty {
			retry = corruptionRecheckTicks
		}
		if len(unreported) > 0 {
			err := n.controllerClient.AssignReplicasToDirs(ctx, unreported)
			n.env.Logger.Log(ctx, level, "requested replacement of corrupt replicas", "partitions", len(unreported),
				"error", err)
		}
	}
}

// findFaults returns the corrupt and lost replicas that the controller does not know of, and whether any replica is
// faulty.
func findFaults(store *metadata.Store, replicas *replica.Replicas) (unreported []controller.Placement, faulty bool) {
	image := store.Image()
	replicas.All(func(p *replica.Partition) bool {
		if p.Health().Stall() != 0 {
			faulty = true // check again later
			return true
		}
		t, fault := image.TopicByID(p.TopicID), p.Fault()
		if t == nil || int(p.Index) >= len(t.Partitions) {
			return true
		}
		if image.AwaitsDir(t.Partitions[p.Index], store.Self()) {
			faulty = true // it is reported once the partition has a leader
			return true
		}
		dir, changed := faultyDir(t.Partitions[p.Index], store.Self(), p, fault)
		if changed {
			unreported = append(unreported, controller.Placement{Topic: p.TopicID, Partition: p.Index, Dir: dir})
		}
		faulty = faulty || changed || fault != replica.FaultNone
		return true
	})
	return unreported, faulty
}

// faultyDir returns the log dir to report for a replica, and whether the metadata has yet to record its fault or its
// recovery.
func faultyDir(mp *metadata.Partition, self metadata.BrokerID, p *replica.Partition,
	fault replica.Fault,
) (dir protocol.UUID, changed bool) {
	known, _ := mp.DirOf(self)
	switch {
	case fault == replica.FaultCorrupt:
		return controller.CorruptDir, len(mp.ISR) > 1 && slices.Contains(mp.ISR, self)
	case fault == replica.FaultLost && p.AwaitsEpoch(mp): // it is outside the ISR, and cannot join it to be removed
		return controller.CorruptDir, true
	case fault == replica.FaultLost:
		return metadata.LostDir, len(mp.Replicas) > 1 && known != metadata.LostDir
	case known != metadata.LostDir:
		return dir, false
	}
	log := p.Log() // the lost replica was copied from another one
	if log == nil || log.Err() != nil {
		return dir, false
	}
	return log.DirID(), true
}
