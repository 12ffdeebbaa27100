package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/timing"
)

// assignEvery is how often this broker looks whether the metadata knows where its replicas are.
const assignEvery = time.Second

// assignments are the log dirs in which the metadata has this broker's replicas.
type assignments struct{ n *Node }

// keep tells the metadata where new replicas are, until ctx ends. If a log dir fails, the controller has
// others lead what is in it, and it must not take this broker for one that has the partition, if that is started
// again without the log dir.
func (a assignments) keep(ctx context.Context) error {
	n := a.n
	for seen, failed := uint64(0), false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(timing.In(assignEvery)):
		}
		index := n.store.Applied()
		// A new replica has no log dir until its log is made, which takes seconds if there are thousands.
		if index == seen {
			continue
		}
		// Replicas on a stalled disk never settle, and must not delay the others.
		settling, cancel := context.WithTimeout(ctx, config.LogDirStallTimeoutMs.In(n.static))
		settled := n.replicas.Settle(settling) == nil
		cancel()
		err := a.tell(ctx)
		if err == nil && settled {
			seen = index
		} else if err != nil && !failed && ctx.Err() == nil {
			n.env.Logger.Warn("the metadata isn't told yet where new replicas are", "error", err)
		}
		failed = err != nil
	}
}

var errNotYet = errors.New("the broker is starting")

// assignReplica has the metadata assign a replica of this broker to a log dir, for a move whose copy
// has caught up: only then does the log go on there.
func (n *Node) assignReplica(ctx context.Context, tp commitlog.TP,
	topic, dir protocol.UUID,
) error {
	if n.following.Load() == nil {
		return errNotYet
	}
	return n.decisions.AssignReplicasToDirs(ctx, []controller.Placement{
		{Topic: topic, Partition: tp.Partition, Dir: dir},
	})
}

// tell tells the metadata where the replicas are that it believes elsewhere, or nowhere:
// new ones that had several log dirs to go to, and those that a person moved. A broker that lost its disk,
// or got it back, has another log dir now.
func (a assignments) tell(ctx context.Context) error {
	n := a.n
	image := n.store.Image()
	b := image.Broker(n.store.Self())
	// Where there is only one log dir, nothing has to say that a replica is there.
	one := len(n.dirs.List()) < 2 && b != nil && len(b.Dirs) < 2
	var misplaced []controller.Placement
	n.replicas.All(func(p *replica.Partition) bool {
		log, t := p.Log(), image.TopicByID(p.TopicID)
		if log == nil || t == nil || int(p.Index) >= len(t.Partitions) {
			return true
		}
		assigned, ok := t.Partitions[p.Index].DirOf(n.store.Self())
		if !ok || assigned == log.DirID() || one && assigned == (protocol.UUID{}) {
			return true
		}
		if p.Health().Stall() == 0 && log.Err() != nil { // Err blocks during a stalled write
			return true
		}
		misplaced = append(misplaced, controller.Placement{
			Topic: p.TopicID, Partition: p.Index, Dir: log.DirID(),
		})
		return true
	})
	if len(misplaced) == 0 {
		return nil
	}
	if err := n.decisions.AssignReplicasToDirs(ctx, misplaced); err != nil {
		return fmt.Errorf("telling in which log dirs the partitions are: %w", err)
	}
	return nil
}
