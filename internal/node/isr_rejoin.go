package node

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// isrRejoin tracks the replicas of this broker that have not been in the ISR since the broker started or was last
// fenced. Readiness depends on them, so that a rolling update does not stop the next broker too early. A replica
// that falls behind later does not affect readiness: otherwise overload could remove every broker from a load
// balancer at once. See decision 0031.
type isrRejoin struct {
	// pending is nil while the broker is fenced, when all replicas outside the ISR are pending. The slice
	// is immutable.
	pending atomic.Pointer[[]protocol.TopicIDPartition]
}

// apply updates the pending replicas for a new image.
func (r *isrRejoin) apply(img *metadata.Image, self metadata.BrokerID) {
	if b := img.Broker(self); b == nil || b.Fenced {
		r.pending.Store(nil)
	} else {
		r.pending.Store(new(r.remaining(img, self)))
	}
}

// remaining returns the pending replicas that exist in img and are still outside the ISR.
func (r *isrRejoin) remaining(img *metadata.Image, self metadata.BrokerID) []protocol.TopicIDPartition {
	var keys []protocol.TopicIDPartition
	add := func(t *metadata.Topic, p *metadata.Partition) {
		// The target of a reassignment adds to the replicas that the partition already has.
		if p.HasReplica(self) && !slices.Contains(p.ISR, self) && !slices.Contains(p.Adding, self) {
			keys = append(keys, protocol.TopicIDPartition{TopicID: t.ID, Partition: p.ID})
		}
	}
	pending := r.pending.Load()
	if pending == nil {
		for t := range img.Topics() {
			for _, p := range t.Partitions {
				add(t, p)
			}
		}
		return keys
	}
	for _, k := range *pending {
		if t := img.TopicByID(k.TopicID); t != nil && int(k.Partition) < len(t.Partitions) {
			add(t, t.Partitions[k.Partition])
		}
	}
	return keys
}

// check returns an error if stopping another broker could take a partition below min.insync.replicas
// because its replica on this broker is pending. Partitions without a leader are skipped: they are
// already unavailable, and their replicas cannot catch up.
func (r *isrRejoin) check(img *metadata.Image, self metadata.BrokerID, cfg config.Lookup) error {
	count, example := 0, ""
	for _, k := range r.remaining(img, self) {
		t := img.TopicByID(k.TopicID)
		p := t.Partitions[k.Partition]
		own := img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name})
		minISR := config.MinISR(config.ConfiguredMinISR(config.Inherited{Overrides: own, Broker: cfg}), p.EstablishedReplicas())
		if p.Leader == metadata.NoLeader || len(p.ISR) > minISR {
			continue
		}
		count++
		if count == 1 {
			example = fmt.Sprintf("%s-%d", t.Name, p.ID)
		}
	}
	if count == 0 {
		return nil
	}
	return fmt.Errorf("waiting for replicas to rejoin the ISR of %d partition(s) at or below min.insync.replicas, "+
		"including %s", count, example)
}
