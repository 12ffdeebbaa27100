package node

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/timing"
)

const (
	// damageEvery is how often this broker looks whether damage was met in a log.
	damageEvery = time.Second
	// damageRetry is how many looks later it looks again at logs that are still damaged.
	damageRetry = 5
)

// replaceDamaged tells the controller which replicas are damaged or lost here, so that others lead, until ctx
// ends. Package replica then begins them anew. A damaged replica that nobody else could stand in for stays,
// and serves what is whole in it. One that is lost leaves the partition without a leader then.
func (n *Node) replaceDamaged(ctx context.Context) error {
	met := int64(-1) // damaged logs, when it looked last
	retry := 0       // looks until it looks at all partitions again; 0: none has a fault
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(timing.In(damageEvery)):
		}
		now, level := n.dirs.Counters().DamagedLogs.Load(), slog.LevelWarn
		if now == met {
			if retry = max(retry-1, 0); retry != 1 {
				continue
			}
			level = slog.LevelDebug
		}
		met, retry = now, 0
		tell, faulty := faults(n.store, n.replicas)
		if faulty {
			retry = damageRetry
		}
		if len(tell) > 0 {
			err := n.decisions.AssignReplicasToDirs(ctx, tell)
			n.env.Logger.Log(ctx, level, "damaged replicas are to be replaced", "partitions", len(tell),
				"error", err)
		}
	}
}

// faults returns what the controller doesn't know of damaged and lost replicas, and whether there are any.
func faults(store *metadata.Store, replicas *replica.Replicas) (tell []controller.Placement, any bool) {
	image := store.Image()
	replicas.All(func(p *replica.Partition) bool {
		if p.Health().Stall() != 0 {
			any = true // check again later
			return true
		}
		t, fault := image.TopicByID(p.TopicID), p.Fault()
		if t == nil || int(p.Index) >= len(t.Partitions) {
			return true
		}
		dir, news := faultyDir(t.Partitions[p.Index], store.Self(), p, fault)
		if news {
			tell = append(tell, controller.Placement{Topic: p.TopicID, Partition: p.Index, Dir: dir})
		}
		any = any || news || fault != replica.Sound
		return true
	})
	return tell, any
}

// faultyDir returns the log dir that a replica is in, if its fault, or the end of one, is news to the metadata.
func faultyDir(mp *metadata.Partition, self metadata.BrokerID, p *replica.Partition,
	fault replica.Fault,
) (dir protocol.UUID, news bool) {
	known, _ := mp.DirOf(self)
	switch {
	case fault == replica.Damaged:
		return controller.DamagedDir, len(mp.ISR) > 1 && slices.Contains(mp.ISR, self)
	case fault == replica.Lost:
		return metadata.LostDir, len(mp.Replicas) > 1 && known != metadata.LostDir
	case known != metadata.LostDir:
		return dir, false
	}
	log := p.Log() // it was copied from another replica
	if log == nil || log.Err() != nil {
		return dir, false
	}
	return log.DirID(), true
}
