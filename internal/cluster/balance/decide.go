package balance

import (
	"cmp"
	"slices"
	"strings"
)

// maxRounds bounds the repetition of the automatic goals. One goal can unblock another, but every move lowers the disk
// pressure or leaves it unchanged and balances the counts, so a few rounds suffice.
const maxRounds = 16

// scope is a set of restrictions on the automatic goals.
type scope int

const (
	allMoves scope = 0
	// noShiftedLoad and noNewLoad exclude the partitions with a significant load: from the goals for disks and replica
	// counts, and from those that restore redundancy.
	noShiftedLoad scope = 1
	noNewLoad     scope = 2
	noDataMoves   scope = 4 // only leaders move; follows the combination of the two above
)

// Decide returns the moves that meet the cluster's goals. The result is deterministic. If the automatic goals would
// shorten retention without consent, it plans the part that does not and reports the rest as blocked.
func Decide(c *Cluster) Plan {
	var shortened []Loss
	packing := choosePacking(c)
	// Each attempt starts from scratch with a narrower scope. Counting up tries noShiftedLoad, noNewLoad, both, and
	// finally noDataMoves.
	for s := allMoves; ; s++ {
		p := newPlanner(c, s, packing)
		initial := p.forecastLifetimes()
		p.meetRequestedGoals()
		requested := p.forecastLifetimes()
		p.meetAutomaticGoals()
		final := p.forecastLifetimes()
		// Only the automatic goals are judged here. The controller obtains consent for a requested one before it
		// starts.
		if losses := p.findLosses(requested, final, lossTolerance); len(losses) > 0 && !c.ShortenRetention {
			if s == allMoves {
				shortened = losses
			}
			continue // noDataMoves has no losses
		}
		plan := Plan{Moves: p.listMoves(), Blocked: p.blocked}
		// A replica that does not fit deletes records at once, so even a loss within the tolerance is reported.
		if slices.ContainsFunc(p.brokers, func(b *broker) bool { return b.overflows }) {
			plan.Losses = p.findLosses(initial, final, 0)
			plan.DeletedBytes = p.sumExcess()
		} else {
			plan.Losses = p.findLosses(initial, final, lossTolerance)
		}
		if shortened != nil {
			plan.Blocked = append(plan.Blocked, Blocked{
				Partition: -1, Broker: -1, Reason: ReasonRebalance,
				Cause: "the remaining moves would shorten retention: " + describeLosses(shortened),
			})
		}
		return plan
	}
}

// planner holds the cluster as it will be after the moves planned so far.
type planner struct {
	*Cluster
	scope      scope
	packing    packing
	brokers    []*broker // the Available ones are also in available
	available  []*broker
	byID       map[int32]*broker
	topics     []*topic
	partitions []*partition // in the order in which they are placed
	blocked    []Blocked
	changes    int  // number of changes to replica lists
	crowded    bool // see detectCrowding
}

// broker is a Broker with the totals of the replicas that the plan leaves on it. Sizes are in bytes.
type broker struct {
	Broker
	index   int     // in planner.brokers
	hasRack bool    // otherwise Rack may be a placeholder
	free    []int64 // Disk.Available without the planned replicas
	// initialSpace is availableBytes(false) before the first planned move.
	initialSpace int64
	counts
	bytes     int64 // current size of its replicas
	protected int64 // the part of bytes that is never deleted early
	load      int64 // sum of partition.load
	unbounded int64 // the part of load that belongs to unbounded logs
	hosted    candidates
	overflows bool     // it received a replica that did not fit
	obstacles obstacle // what prevented moves for the counts from or to it
	// diskObstacles is what prevented moves for disk usage from it.
	diskObstacles obstacle
}

// counts are the replicas on a broker, and those among them that are preferred leaders.
type counts struct{ replicas, leaders int32 }

type topic struct {
	*Topic
	partitions []partition
	counts     []counts // by broker index; nil for a topic with one partition
}

// partition is a Partition with its planned state. The embedded Partition keeps the current one.
type partition struct {
	*Partition
	topic    *topic
	id       int32
	replicas []*broker       // planned, in preference order
	demand   int64           // steady-state size of a replica without disk pressure
	load     int64           // demand with space to grow, or 0 if that is negligible; see assignLoads
	reason   Reason          // "" until the plan changes replicas
	urgent   bool            // see Move.Urgent
	disks    map[*broker]int // index in broker.free of each planned replica that has one
}

func newPlanner(c *Cluster, s scope, packing packing) *planner {
	p := &planner{Cluster: c, scope: s, packing: packing, byID: make(map[int32]*broker)}
	for _, b := range c.Brokers {
		p.addBroker(b)
	}
	for i := range c.Topics {
		p.addTopic(&c.Topics[i])
	}
	p.separateUnknownRacks()
	// Moves prefer the partitions that come first. Spreading user topics matters most, and one partition cannot be
	// spread.
	slices.SortStableFunc(p.topics, func(a, b *topic) int {
		return cmp.Or(compareBool(len(a.partitions) == 1, len(b.partitions) == 1), compareBool(a.Internal, b.Internal))
	})
	for _, t := range p.topics {
		for i := range t.partitions {
			p.partitions = append(p.partitions, &t.partitions[i])
		}
	}
	// Loads depend on all partitions, and the counts are sized by the brokers, which addTopic may have added to.
	p.assignLoads()
	for _, t := range p.topics {
		if len(t.partitions) > 1 {
			t.counts = make([]counts, len(p.brokers))
		}
	}
	for _, q := range p.partitions {
		q.addToTotals(1)
		for _, b := range q.replicas {
			b.hosted.add(q)
		}
	}
	for _, b := range p.available {
		b.initialSpace = b.availableBytes(false)
	}
	if packing != evenSpread {
		slices.SortStableFunc(p.partitions, func(a, b *partition) int { return cmp.Compare(b.Bytes, a.Bytes) })
	}
	return p
}

func (p *planner) addBroker(in Broker) *broker {
	b := &broker{Broker: in, index: len(p.brokers), hasRack: in.Rack != ""}
	for _, d := range in.Disks {
		b.free = append(b.free, d.Available)
	}
	p.brokers = append(p.brokers, b)
	p.byID[b.ID] = b
	if b.State == Available {
		p.available = append(p.available, b)
	}
	return b
}

func (p *planner) addTopic(in *Topic) {
	t := &topic{Topic: in, partitions: make([]partition, len(in.Partitions))}
	for i := range in.Partitions {
		q := &in.Partitions[i]
		t.partitions[i] = partition{
			Partition: q, topic: t, id: int32(i), replicas: p.lookupBrokers(q.Replicas), demand: in.estimateDemand(q),
		}
		p.lookupBrokers(q.Requested) // adds unknown brokers before the counts are sized
	}
	p.topics = append(p.topics, t)
}

// lookupBrokers returns the brokers with the given IDs, and adds the unknown ones.
func (p *planner) lookupBrokers(ids []int32) []*broker {
	out := make([]*broker, len(ids))
	for i, id := range ids {
		if out[i] = p.byID[id]; out[i] == nil {
			out[i] = p.addBroker(Broker{ID: id, State: Unavailable})
		}
	}
	return out
}

// addToTotals adds the partition n times to the totals of its brokers. n is -1 to subtract it.
func (q *partition) addToTotals(n int32) {
	for i, b := range q.replicas {
		b.counts.add(i, n)
		if q.topic.counts != nil {
			q.topic.counts[b.index].add(i, n)
		}
		b.bytes += int64(n) * q.Bytes
		b.load += int64(n) * q.load
		b.unbounded += int64(n) * q.unboundedLoad()
		if q.topic.isProtected() {
			b.protected += int64(n) * q.Bytes
		}
	}
}

func (c *counts) add(position int, n int32) {
	c.replicas += n
	if position == 0 {
		c.leaders += n
	}
}

// countsOn returns how many of a topic's partitions are on b. They are 0 for a topic that cannot be spread.
func (t *topic) countsOn(b *broker) counts {
	if t.counts == nil {
		return counts{}
	}
	return t.counts[b.index]
}

// setReplicas plans a new replica list for q. Every change goes through it, so the brokers' totals always match the
// plan. It keeps replicas and does not modify the old list, which a caller may be iterating over.
func (p *planner) setReplicas(q *partition, replicas []*broker, reason Reason) {
	for _, b := range replicas {
		if !q.isOn(b) {
			b.hosted.add(q)
			b.overflows = b.overflows || !b.fits(q)
			b.reserveDisk(q)
		}
	}
	for b := range q.disks {
		if !slices.Contains(replicas, b) {
			b.releaseDisk(q)
		}
	}
	q.addToTotals(-1)
	q.replicas = replicas
	q.addToTotals(1)
	if q.reason == "" || priority(reason) < priority(q.reason) {
		q.reason = reason
	}
	p.changes++
}

// replaceReplica plans to move q's replica from one broker to another.
func (p *planner) replaceReplica(q *partition, from, to *broker, reason Reason) {
	replicas := slices.Clone(q.replicas)
	replicas[slices.Index(replicas, from)] = to
	p.setReplicas(q, replicas, reason)
}

func (q *partition) isOn(b *broker) bool { return slices.Contains(q.replicas, b) }

// recordBlocked records that a goal cannot be met for q. b may be nil.
func (p *planner) recordBlocked(q *partition, b *broker, reason Reason, cause string) {
	blocked := Blocked{Topic: q.topic.Name, Partition: q.id, Broker: -1, Reason: reason, Cause: cause}
	if b != nil {
		blocked.Broker = b.ID
	}
	p.blocked = append(p.blocked, blocked)
}

// meetRequestedGoals plans the moves that operators requested, and the replication of internal topics. Explicit
// assignments come first, because they have no choice of brokers and the other goals could use up their space.
func (p *planner) meetRequestedGoals() {
	for _, q := range p.partitions {
		if q.Requested != nil {
			p.assignRequested(q)
		}
	}
	for _, q := range p.partitions {
		if n := q.topic.ReplicationFactor; n > 0 && !q.Moving {
			p.removeReplicas(q, n) // first, so that no replica is copied only to be removed
		}
		p.drainReplicas(q, Decommissioning)
		switch t := q.topic; {
		case q.Moving:
		case t.ReplicationFactor > 0:
			p.addReplicas(q, t.ReplicationFactor, t.ShortenRetention)
		case t.Internal && p.addReplicas(q, min(t.DefaultReplicationFactor, len(p.available)), false):
			q.urgent = true
		}
	}
}

// meetAutomaticGoals repeats the goals that move data until they change nothing, so that the next plan is empty.
// Leaders are balanced last, because their counts depend on where the replicas are.
func (p *planner) meetAutomaticGoals() {
	blocked := len(p.blocked)
	for round, before := 0, -1; p.changes != before && round < maxRounds && p.scope != noDataMoves; round++ {
		before = p.changes
		p.blocked = p.blocked[:blocked] // this round may unblock a goal, and reports the others again
		p.restoreRedundancy()
		if p.Rebalance {
			p.balanceReplicas()
			p.balanceDiskUsage()
		}
	}
	if p.Rebalance && p.scope != noDataMoves {
		p.reportDiskUsage()
		p.reportSkew(ReasonReplicaCount, "replicas", replicaCount)
	}
	if p.BalanceLeaders {
		p.balanceLeaders()
		p.reportSkew(ReasonLeaderCount, "preferred leaders", leaderCount)
	}
}

// restoreRedundancy meets the goals for dead brokers, the default replication factor and racks.
func (p *planner) restoreRedundancy() {
	racks := countRacks(p.available)
	spreads := p.Rebalance && p.checkRacks()
	for _, q := range p.partitions {
		if p.scope&noNewLoad != 0 && q.load > 0 {
			if i := slices.IndexFunc(q.replicas, func(b *broker) bool { return b.State == Dead }); i >= 0 {
				p.recordBlocked(q, q.replicas[i], ReasonDeadBroker,
					"it would shorten retention; to accept that, decommission the broker")
			}
			continue
		}
		p.drainReplicas(q, Dead)
		if q.Pinned || q.Moving {
			continue
		}
		if t := q.topic; t.ReplicationFactor == 0 && !t.Internal && (p.Rebalance || t.AlwaysGrows) {
			p.addReplicas(q, min(t.DefaultReplicationFactor, len(p.available)), p.ShortenRetention)
		}
		if spreads {
			p.spreadOverRacks(q, racks)
		}
	}
}

// reasons lists the reasons that the planner gives, in order of priority.
var reasons = []Reason{
	ReasonAssignment, ReasonDecommission, ReasonReplicationFactor, ReasonDeadBroker, ReasonRacks, ReasonDiskUsage,
	ReasonReplicaCount, ReasonLeaderCount,
}

func priority(r Reason) int { return slices.Index(reasons, r) }

// listMoves returns the net changes in order of priority. A replica that the plan moved several times is copied only
// once.
func (p *planner) listMoves() (moves []Move) {
	tight := p.findTightBrokers()
	for _, q := range p.partitions {
		if q.reason == "" {
			continue
		}
		m := Move{
			Topic: q.topic.Name, Partition: q.id, From: q.Replicas, Reason: q.reason, Urgent: q.urgent,
			Source: q.Leader, WriteRate: q.WriteRate, HasOwnThrottle: q.topic.HasOwnThrottle,
		}
		for _, b := range q.replicas {
			m.To = append(m.To, b.ID)
			if !slices.Contains(m.From, b.ID) {
				m.Bytes += q.Bytes
				m.Sequential = m.Sequential || tight[b] && q.Bytes > 0
			}
		}
		if slices.Equal(m.From, m.To) {
			continue
		}
		current := p.lookupBrokers(m.From)
		racksKnown := !slices.ContainsFunc(current, func(b *broker) bool { return !b.hasRack })
		m.FewerRacks = racksKnown && countRacks(q.replicas) < min(countRacks(current), len(m.To))
		moves = append(moves, m)
	}
	slices.SortFunc(moves, func(a, b Move) int {
		return cmp.Or(compareBool(b.Urgent, a.Urgent), cmp.Compare(priority(a.Reason), priority(b.Reason)),
			compareSequential(&a, &b), strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return moves
}

// NewReplicas returns the brokers that the move copies the partition to.
func (m *Move) NewReplicas() []int32 {
	return slices.DeleteFunc(slices.Clone(m.To), func(id int32) bool { return slices.Contains(m.From, id) })
}

// Removes reports whether the move removes a broker's replica.
func (m *Move) Removes(broker int32) bool {
	return slices.Contains(m.From, broker) && !slices.Contains(m.To, broker)
}

// compareBool orders false before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
