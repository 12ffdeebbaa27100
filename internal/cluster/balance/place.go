package balance

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
)

const (
	causeOffline = "the partition has no leader to copy from"
	// afterOtherMoves qualifies an amount of available space, which may be less than the disks show now.
	afterOtherMoves = ", counting the running and planned moves"
)

// assignRequested plans the replica list that an operator requested for q, if the new replicas fit.
func (p *planner) assignRequested(q *partition) {
	replicas := p.lookupBrokers(q.Requested)
	for _, b := range replicas {
		if !q.isOn(b) && !b.canHost(q, q.topic.ShortenRetention) {
			p.recordBlocked(q, b, ReasonAssignment, fmt.Sprintf("it needs %s, but broker %d has %s",
				config.HumanBytes(q.Bytes), b.ID, b.describeAvailable(q.topic.ShortenRetention)))
			return
		}
	}
	p.setReplicas(q, replicas, ReasonAssignment)
}

// drainReplicas replaces q's replicas on the brokers in the given state. It also redirects a move in progress, which
// would never finish on a dead broker.
//
// Replacing a replica outside the ISR is urgent: the partition already lacks redundancy, and the cluster stays degraded
// until that replica is gone.
func (p *planner) drainReplicas(q *partition, state BrokerState) {
	for _, from := range q.replicas {
		if from.State != state {
			continue
		}
		reason, shorten := ReasonDecommission, from.ShortenRetention
		if state == Dead {
			reason, shorten = ReasonDeadBroker, p.ShortenRetention
		}
		to, cause := p.chooseBroker(q, from, shorten)
		if to == nil {
			p.recordBlocked(q, from, reason, cause)
			continue
		}
		p.replaceReplica(q, from, to, reason)
		q.urgent = q.urgent || !slices.Contains(q.ISR, from.ID)
	}
}

// addReplicas adds replicas until q has n, and reports whether it added any.
func (p *planner) addReplicas(q *partition, n int, shorten bool) (grown bool) {
	for len(q.replicas) < n {
		to, cause := p.chooseBroker(q, nil, shorten)
		if to == nil {
			p.recordBlocked(q, nil, ReasonReplicationFactor, cause)
			break
		}
		p.setReplicas(q, append(slices.Clone(q.replicas), to), ReasonReplicationFactor)
		grown = true
	}
	return grown
}

// removeReplicas removes replicas until q has n. It keeps those that are in sync, staying, on different racks and
// leading, in this order.
func (p *planner) removeReplicas(q *partition, n int) {
	if len(q.replicas) > n && q.Leader < 0 {
		p.recordBlocked(q, nil, ReasonReplicationFactor, "the partition has no leader")
		return
	}
	for len(q.replicas) > n {
		drop := slices.MinFunc(q.replicas, func(a, b *broker) int {
			return cmp.Or(
				compareBool(slices.Contains(q.ISR, a.ID), slices.Contains(q.ISR, b.ID)),
				compareBool(a.State != Decommissioning, b.State != Decommissioning),
				cmp.Compare(q.countInRack(b.Rack, nil), q.countInRack(a.Rack, nil)),
				compareBool(a.ID == q.Leader, b.ID == q.Leader),
				cmp.Compare(b.replicas, a.replicas))
		})
		p.setReplicas(q, slices.DeleteFunc(slices.Clone(q.replicas), func(b *broker) bool { return b == drop }),
			ReasonReplicationFactor)
		q.urgent = q.urgent || !slices.Contains(q.ISR, drop.ID)
	}
}

// spreadOverRacks moves replicas out of shared racks until q spans as many of the available racks as it can.
func (p *planner) spreadOverRacks(q *partition, racks int) {
	for q.lacksRacks(racks) {
		from := slices.MaxFunc(q.replicas, func(a, b *broker) int {
			return cmp.Or(cmp.Compare(q.countInRack(a.Rack, nil), q.countInRack(b.Rack, nil)),
				cmp.Compare(a.replicas, b.replicas))
		})
		to, cause := p.chooseBroker(q, from, p.ShortenRetention)
		if to != nil && q.countInRack(to.Rack, nil) > 0 {
			to = nil
			cause = "no broker in another rack has " + config.HumanBytes(q.Bytes) + " available" + afterOtherMoves
		}
		if to == nil {
			p.recordBlocked(q, from, ReasonRacks, cause)
			return
		}
		p.replaceReplica(q, from, to, ReasonRacks)
	}
}

// chooseBroker returns the best broker for a new replica of q, or nil and the cause. leaving, if not nil, is the
// replica that it replaces. shorten allows brokers that would have to delete records early.
func (p *planner) chooseBroker(q *partition, leaving *broker, shorten bool) (best *broker, cause string) {
	if q.Leader < 0 {
		return nil, causeOffline
	}
	var stalling *broker // the best one among those where the copy would stall
	for _, b := range p.available {
		if best != nil && !p.isBetterOn(q, b, best, leaving) || q.isOn(b) || !b.canHost(q, shorten) {
			continue
		}
		if p.findStall(q, b) == "" {
			best = b
		} else if stalling == nil || p.isBetterOn(q, b, stalling, leaving) {
			stalling = b
		}
	}
	p.detectCrowding(q, best)
	switch {
	case stalling != nil && (best == nil || q.losesRack(best, stalling, leaving)):
		return nil, p.findStall(q, stalling)
	case best != nil:
		return best, ""
	}
	var largest *broker
	for _, b := range p.available {
		if !q.isOn(b) && (largest == nil || b.availableBytes(shorten) > largest.availableBytes(shorten)) {
			largest = b
		}
	}
	if largest == nil {
		return nil, fmt.Sprintf("too few brokers: each of the %d available brokers already has or will get a replica (a "+
			"broker is unavailable if it is down, cordoned, decommissioned or in maintenance)", len(p.available))
	}
	return nil, fmt.Sprintf("no space: it needs %s, but no other broker has more than %s",
		config.HumanBytes(q.Bytes), largest.describeAvailable(shorten)+afterOtherMoves)
}

// losesRack reports whether moving an in-sync replica to substitute instead of preferred concentrates q in a rack. A stall
// may be temporary, so it is no reason to do that.
func (q *partition) losesRack(substitute, preferred, leaving *broker) bool {
	return leaving != nil && slices.Contains(q.ISR, leaving.ID) &&
		q.countInRack(substitute.Rack, leaving) > q.countInRack(preferred.Rack, leaving)
}

// isBetterOn reports whether a is a better broker than b for a new replica of q. The criteria are, in this order: fewer
// replicas of q in its rack (KIP-36), space without early deletion, lower disk pressure, fewer replicas of the topic,
// and fewer replicas overall. Pressures below 1 count as equal, because they cost no retention. With bestFit, less
// available space precedes the pressure.
func (p *planner) isBetterOn(q *partition, a, b, leaving *broker) bool {
	if a.Rack != b.Rack {
		if x, y := q.countInRack(a.Rack, leaving), q.countInRack(b.Rack, leaving); x != y {
			return x < y
		}
	}
	if a.fits(q) != b.fits(q) {
		return a.fits(q)
	}
	if p.packing == bestFit && a.fits(q) {
		if x, y := a.availableBytes(false), b.availableBytes(false); x != y {
			return x < y
		}
	}
	if q.load > 0 && (a.load+q.load > a.Capacity || b.load+q.load > b.Capacity) {
		if x, y := max(a.pressure(q.load), 1), max(b.pressure(q.load), 1); x != y {
			return x < y
		}
	}
	if x, y := q.topic.countsOn(a).replicas, q.topic.countsOn(b).replicas; x != y {
		return x < y
	}
	return a.replicas < b.replicas
}

// countInRack counts q's replicas in a rack, except the one on the given broker, which may be nil.
func (q *partition) countInRack(rack string, except *broker) (n int) {
	for _, b := range q.replicas {
		if b.Rack == rack && b != except {
			n++
		}
	}
	return n
}

// countRacks counts the distinct racks of brokers. If no broker has a rack, they count as one.
func countRacks(brokers []*broker) (n int) {
	for i, b := range brokers {
		if !slices.ContainsFunc(brokers[:i], func(other *broker) bool { return other.Rack == b.Rack }) {
			n++
		}
	}
	return n
}
