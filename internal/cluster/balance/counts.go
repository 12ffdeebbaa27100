package balance

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

const (
	// skewThreshold is the deviation from the mean count, as a fraction, at which counts are balanced. It keeps small
	// changes, such as a new topic, from causing moves.
	skewThreshold = 0.05
	// pressureRatio is how much higher one broker's disk pressure must be than another's to move replicas between them.
	pressureRatio = 1.25
	// minFill is the fraction of its capacity that a broker must use before disk pressure, which is a projection, moves
	// replicas off it.
	minFill = 0.7
	// maxCountFill is the fraction of its capacity up to which moves for the counts fill a broker with unbounded logs,
	// unless their source is fuller. The gap to minFill is hysteresis: without it, every move for disk usage would free the
	// space for a move back.
	maxCountFill = 0.5
	// sampleBudget, divided by the number of partitions, limits each search for a move that also spreads its topic.
	sampleBudget = 500_000
)

// obstacle is a set of causes that prevent a move.
type obstacle uint16

const (
	pinned       obstacle = 1 << iota // assigned explicitly
	offline                           // no leader to copy from
	racks                             // the move would concentrate the replicas in a rack
	noSpace                           // the replica does not fit at its current size
	diskPressure                      // it fits now, but its growth would shorten retention
	stalled                           // the copy would not catch up
	noHeadroom                        // it fits now, but the destination would be too full
	negligible                        // the replica is too small to relieve a disk
	moving                            // a reassignment is in progress
)

// String completes the sentence "the partitions that could move ...". The texts are in the order of the bits. moving
// has none, because it is temporary and never reported.
func (o obstacle) String() string {
	var causes []string
	for i, text := range []string{
		"are pinned", "have no leader", "would span fewer racks", "do not fit on the disks", "would shorten retention",
		"are written faster than they can be copied or have stalled before",
		"would leave too little free space on their new broker", "are too small to make a difference",
	} {
		if o&(1<<i) != 0 {
			causes = append(causes, text)
		}
	}
	return strings.Join(causes, " or ")
}

// findObstacle returns what prevents the automatic goals from changing q, or 0.
func (q *partition) findObstacle() obstacle {
	switch {
	case q.Moving:
		return moving
	case q.Pinned || q.Requested != nil:
		return pinned
	case q.Leader < 0:
		return offline
	}
	return 0
}

// candidates is a list of partitions that is searched round-robin, so that a search does not start with the entries
// that the last one rejected. A move only adds entries. Stale ones are dropped when a search finds them, which saves a
// scan per move.
type candidates struct {
	list []*partition
	next int
}

func (c *candidates) add(q *partition) { c.list = append(c.list, q) }

// pickPartition returns a partition that is valid and accepted, or nil. It takes the first one whose topic's count on
// the source exceeds that on the destination by at least 2, as reported by spread, or else the best of a sample.
//
// A difference of 2 is the smallest at which the move also spreads the topic more evenly. valid reports whether an
// entry still belongs in c, and accept whether it suits this search.
func (p *planner) pickPartition(c *candidates, valid, accept func(*partition) bool, spread func(*topic) int32,
) (best *partition) {
	samples := 0
	maxSamples := max(sampleBudget/len(p.partitions), 4)
	bestSpread := int32(math.MinInt32)
	for visited := 0; visited < len(c.list) && samples < maxSamples && bestSpread < 2; visited++ {
		c.next %= len(c.list)
		q := c.list[c.next]
		if !valid(q) {
			c.list[c.next] = c.list[0] // the entries after it keep their order
			c.list = c.list[1:]
			visited = -1 // that entry may not have been visited
			continue
		}
		c.next++
		if !accept(q) {
			continue
		}
		if q.topic.counts == nil { // one partition cannot be spread, so its move never skews a topic
			return q
		}
		samples++
		if s := spread(q.topic); s > bestSpread {
			best, bestSpread = q, s
		}
	}
	return best
}

func replicaCount(b *broker) int32 { return b.replicas }
func leaderCount(b *broker) int32  { return b.leaders }

// meanCount returns the mean count of the available brokers.
func (p *planner) meanCount(count func(*broker) int32) (mean float64) {
	for _, b := range p.available {
		mean += float64(count(b))
	}
	return mean / float64(len(p.available))
}

// findSkewed returns the available brokers whose count deviates from the mean by more than the given fraction and by at
// least one.
func (p *planner) findSkewed(count func(*broker) int32, fraction float64) []*broker {
	mean := p.meanCount(count)
	return slices.DeleteFunc(slices.Clone(p.available), func(b *broker) bool {
		deviation := math.Abs(float64(count(b)) - mean)
		return deviation < 1 || deviation <= fraction*mean
	})
}

// reportSkew records the brokers whose count stays more than 10 % from the mean, unless moves in progress explain it.
// That is twice the threshold for balancing, so counts just above that are not reported as blocked.
func (p *planner) reportSkew(reason Reason, noun string, count func(*broker) int32) {
	for _, b := range p.findSkewed(count, 2*skewThreshold) {
		if b.obstacles&moving != 0 {
			continue
		}
		cause := "no partition can move"
		if b.obstacles != 0 {
			cause = "the partitions that could move " + b.obstacles.String()
		}
		p.blocked = append(p.blocked, Blocked{
			Partition: -1, Broker: b.ID, Reason: reason, Pinned: b.obstacles&pinned != 0,
			Cause: fmt.Sprintf("it has %d %s and the mean is %.0f, but %s", count(b), noun, p.meanCount(count), cause),
		})
	}
}

// balanceReplicas moves replicas until the counts differ by at most one, as far as checkCountMove allows.
func (p *planner) balanceReplicas() {
	if len(p.findSkewed(replicaCount, skewThreshold)) == 0 {
		return
	}
	p.shiftReplicas(ReasonReplicaCount, func(b *broker) float64 { return float64(b.replicas) },
		func(from, to *broker) bool { return from.replicas-to.replicas >= 2 }, checkCountMove)
}

// checkCountMove returns what the disks have against moving q's replica for the counts, or 0. The move must not undo
// those of balanceDiskUsage, nor call for one as soon as the destination's unbounded logs grow.
func checkCountMove(q *partition, from, to *broker) obstacle {
	if q.load == 0 {
		return 0
	}
	if q.topic.isUnbounded() && to.pressure(q.load) > 1 {
		return noHeadroom
	}
	if from.overload(-q.load)+to.overload(q.load) > from.overload(0)+to.overload(0) {
		return diskPressure
	}
	hasUnbounded := to.unbounded > 0 || q.topic.isUnbounded()
	if hasUnbounded && to.pressureWithHeadroom(q, 1) > max(1, from.pressureWithHeadroom(q, -1)) {
		return noHeadroom
	}
	return 0
}

// balanceDiskUsage moves replicas off the brokers that need relief.
func (p *planner) balanceDiskUsage() {
	for _, b := range p.available {
		b.diskObstacles = 0 // earlier rounds saw other placements
	}
	mayGainDisks := p.mayGainDisks()
	p.shiftReplicas(ReasonDiskUsage, func(b *broker) float64 { return b.pressure(0) },
		func(from, to *broker) bool {
			return from.needsRelief() && to.canRelieve(from) && (from.Full || !mayGainDisks)
		}, checkDiskMove)
}

// mayGainDisks reports whether log directories may be changing. Only a broker that rejects writes then loses replicas,
// because the others may be next.
func (p *planner) mayGainDisks() bool {
	return p.RecentlyChanged &&
		slices.ContainsFunc(p.available, func(b *broker) bool { return len(b.Disks) != len(p.available[0].Disks) })
}

// checkDiskMove returns what the disks have against moving q's replica to relieve from, or 0.
//
// So that the move does not call for the reverse one, the destination must end up under no more pressure than the source.
// A replica that takes most of its source never meets that condition, so it may also go to a broker that stays free of
// pressure and well below what the source has now.
func checkDiskMove(q *partition, from, to *broker) obstacle {
	if q.load == 0 {
		return negligible
	}
	limit := max(from.pressure(-q.load), min(1, from.pressure(0)/pressureRatio))
	if to.Capacity == 0 || to.pressure(q.load) > limit {
		return noHeadroom
	}
	// The source's pressure may come from logs that early deletion can shorten, which is no reason to fill another disk
	// with logs that it cannot.
	if q.topic.isUnbounded() && to.fractionOf(to.unbounded+q.load) > max(1, from.fractionOf(from.unbounded-q.load)) {
		return noHeadroom
	}
	return 0
}

// reportDiskUsage records the brokers that still need relief and will reject writes without it, unless moves in
// progress explain it. A broker that stays at its ceiling by deleting early works as configured.
func (p *planner) reportDiskUsage() {
	if len(p.available) < 2 {
		return
	}
	for _, b := range p.available {
		canDelete := b.DeletesEarly && !b.Full && b.fractionOf(b.protected) < minFill
		if !b.needsRelief() || canDelete || b.diskObstacles&moving != 0 {
			continue
		}
		var cause string
		switch {
		case !slices.ContainsFunc(p.available, func(to *broker) bool { return to.canRelieve(b) }):
			cause = "no available broker has much less to store for its size; add a broker or a disk"
		case !b.Full && p.mayGainDisks():
			cause = "the brokers differ in their number of disks and the cluster changed recently; " +
				"wait, or run `jocko cluster rebalance`"
		case b.diskObstacles&^negligible == 0:
			cause = "the brokers with less to store already have the partitions that fill it; add a broker or a disk"
		default:
			cause = "the partitions that could move " + b.diskObstacles.String()
		}
		state := fmt.Sprintf("its replicas take %.0f%% of its capacity", 100*b.fractionOf(b.bytes))
		if b.Full { // its Capacity is not that of its disks
			state = "its disks are full"
		}
		p.blocked = append(p.blocked, Blocked{
			Partition: -1, Broker: b.ID, Reason: ReasonDiskUsage, Pinned: b.diskObstacles&pinned != 0,
			Cause: state + ", but " + cause,
		})
	}
}

// shiftReplicas repeatedly moves a replica from the broker with the highest level to the one with the lowest, among the
// pairs that differ enough and have a replica for which checkDisks finds no obstacle.
//
// It terminates because each step either narrows the gap between two brokers or marks a pair as exhausted.
func (p *planner) shiftReplicas(reason Reason, level func(*broker) float64, differ func(from, to *broker) bool,
	checkDisks func(q *partition, from, to *broker) obstacle,
) {
	order := slices.Clone(p.available)
	n := len(p.brokers)
	exhausted := make([]bool, n*n) // by from*n + to: the pair has no replica that can move
	nextPair := func() (from, to *broker) {
		for i := 1; i < len(order); i++ { // an insertion sort, because a move changes the level of only two brokers
			for j := i; j > 0 && level(order[j]) < level(order[j-1]); j-- {
				order[j], order[j-1] = order[j-1], order[j]
			}
		}
		for _, from := range slices.Backward(order) {
			for i := 0; i < len(order) && differ(from, order[i]); i++ {
				if !exhausted[from.index*n+order[i].index] {
					return from, order[i]
				}
			}
		}
		return nil, nil
	}
	for from, to := nextPair(); from != nil; from, to = nextPair() {
		var obstacles obstacle
		otherBrokerMayFit := false // in the same rack
		isHosted := func(q *partition) bool { return q.isOn(from) }
		spread := func(t *topic) int32 { return t.countsOn(from).replicas - t.countsOn(to).replicas }
		canMove := func(q *partition) bool {
			o := q.checkMove(from, to.Rack)
			otherBrokerMayFit = otherBrokerMayFit || o == 0
			switch {
			case q.isOn(to):
				return false
			case o != 0:
			case !to.fits(q):
				o = noSpace
			case p.findStall(q, to) != "":
				o = stalled
			case p.scope&noShiftedLoad != 0 && q.load > 0:
				o = diskPressure
			default:
				o = checkDisks(q, from, to)
			}
			obstacles |= o
			return o == 0
		}
		if q := p.pickPartition(&from.hosted, isHosted, canMove, spread); q != nil {
			p.replaceReplica(q, from, to, reason)
			continue
		}
		// If no partition can go to this rack at all, searching again for each of its brokers would be wasted.
		for _, b := range order {
			if b == to || !otherBrokerMayFit && b.Rack == to.Rack {
				exhausted[from.index*n+b.index] = true
			}
			if !exhausted[from.index*n+b.index] || b.Rack != to.Rack || !differ(from, b) {
				continue
			}
			if reason == ReasonDiskUsage {
				from.diskObstacles |= obstacles
			} else {
				from.obstacles |= obstacles
				b.obstacles |= obstacles
			}
		}
	}
}

// checkMove returns what prevents moving q's replica from a broker to any broker in a rack, or 0. The destination rack
// must not have more of q's other replicas than the source rack, or the move would undo spreadOverRacks.
func (q *partition) checkMove(from *broker, rack string) obstacle {
	if o := q.findObstacle(); o != 0 {
		return o
	}
	if from.Rack != rack && q.countInRack(rack, from) > q.countInRack(from.Rack, from) {
		return racks
	}
	return 0
}
