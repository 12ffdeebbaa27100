package balance

import (
	"cmp"
	"slices"
)

// packing is a heuristic for placing new replicas. With little space that is bin packing, so the planner may miss a
// placement that exists.
type packing int

const (
	evenSpread   packing = iota // topic by topic, which spreads each one best
	largestFirst                // the small replicas fill the gaps that the large ones leave
	bestFit                     // like largestFirst, but on the broker with the least space that suffices
)

// choosePacking returns the first packing with which the new replicas of the requested goals and of dead brokers do not
// crowd each other out, or evenSpread if there is none.
func choosePacking(c *Cluster) packing {
	drains := slices.ContainsFunc(c.Brokers, func(b Broker) bool { return b.State == Decommissioning || b.State == Dead })
	if !drains && !slices.ContainsFunc(c.Topics, func(t Topic) bool { return t.ReplicationFactor > 0 }) {
		return evenSpread
	}
	for _, candidate := range []packing{evenSpread, largestFirst, bestFit} {
		p := newPlanner(c, allMoves, candidate)
		p.meetRequestedGoals()
		for _, q := range p.partitions {
			p.drainReplicas(q, Dead)
		}
		if !p.crowded {
			return candidate
		}
	}
	return evenSpread
}

// detectCrowding sets p.crowded if q fits on no broker only because of the moves planned so far. best is the broker
// that was chosen for it, or nil.
func (p *planner) detectCrowding(q *partition, best *broker) {
	if p.crowded || best != nil && best.fits(q) {
		return
	}
	p.crowded = slices.ContainsFunc(p.available, func(b *broker) bool {
		return !q.isOn(b) && !b.fits(q) && !b.Full && q.Bytes <= b.initialSpace
	})
}

// findTightBrokers returns the brokers on which the order of the copies matters. A broker with several disks chooses the
// one for each new replica itself, and may spread the small ones so that no disk has space for the largest. That cannot
// happen if the space left in the end would hold the largest one on each of the other disks.
func (p *planner) findTightBrokers() map[*broker]bool {
	largest := make(map[*broker]int64) // of the running and planned copies
	for _, q := range p.partitions {
		for _, b := range q.replicas {
			if len(b.free) > 1 && (!slices.Contains(q.Replicas, b.ID) || q.Moving && !slices.Contains(q.ISR, b.ID)) {
				largest[b] = max(largest[b], q.Bytes)
			}
		}
	}
	tight := make(map[*broker]bool)
	for b, bytes := range largest {
		var free int64
		for _, n := range b.free {
			free += n
		}
		free = min(free, b.CopyLimit-b.bytes)                        // the disks may not count a copy that has just started
		tight[b] = !b.overflows && free < int64(len(b.free)-1)*bytes // one that overflows makes space as it goes
	}
	return tight
}

// compareSequential orders the sequential moves first, and those by descending size of a replica.
func compareSequential(a, b *Move) int {
	if !a.Sequential || !b.Sequential {
		return compareBool(b.Sequential, a.Sequential)
	}
	return cmp.Compare(b.Bytes/int64(len(b.NewReplicas())), a.Bytes/int64(len(a.NewReplicas())))
}
