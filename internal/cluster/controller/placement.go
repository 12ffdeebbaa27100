package controller

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// placer assigns replicas to brokers, spreading each topic as evenly as possible. Among brokers with equal shares of
// the topic it prefers the one with the lowest cluster-wide load, so that a new broker fills up. Leaders and
// followers alternate racks.
type placer struct {
	brokers []*candidate // usable brokers in rack-alternating order, then full or in maintenance, then fenced
	usable  int          // number of usable brokers
	start   int          // start index for breaking ties
	placed  int          // partitions placed so far
	spaces  *diskStates  // disk state of the brokers
}

// candidate is a broker on which replicas can be placed.
type candidate struct {
	id         metadata.BrokerID
	rack       string
	all        metadata.Load      // cluster-wide
	topic      metadata.Load      // of the topic being placed
	successors map[*candidate]int // how often each broker is the second replica of partitions this one leads
}

func newPlacer(img *metadata.Image, r *rand.Rand, s *diskStates) *placer {
	p := &placer{spaces: s}
	var full, fenced []*candidate
	hasRacks := slices.ContainsFunc(slices.Collect(img.DataBrokers()), func(b *metadata.Broker) bool { return b.Rack != nil })
	for b := range img.DataBrokers() {
		c := &candidate{id: b.ID, all: img.Load(b.ID)}
		if b.Rack != nil {
			c.rack = *b.Rack
		} else if hasRacks {
			c.rack = balance.PlaceholderRack(int32(b.ID))
		}
		switch {
		case isCordoned(b), img.BrokerIntent(b.ID).Decommission:
		case b.Fenced || b.InControlledShutdown:
			fenced = append(fenced, c)
		case s.isFull(b), inMaintenance(img, b.ID):
			full = append(full, c)
		default:
			p.brokers = append(p.brokers, c)
		}
	}
	if len(p.brokers) == 0 {
		p.brokers = full
		full = nil
	}
	p.usable = len(p.brokers)
	p.brokers = slices.Concat(alternateRacks(p.brokers), full, fenced)
	if p.usable > 0 {
		p.start = r.IntN(p.usable)
	}
	return p
}

// isCordoned reports whether all of a broker's log directories are cordoned.
func isCordoned(b *metadata.Broker) bool {
	return allDirsIn(b, b.Cordoned)
}

// allDirsIn reports whether b has log directories and all of them are in dirs.
func allDirsIn(b *metadata.Broker, dirs []protocol.UUID) bool {
	return len(b.Dirs) > 0 && !slices.ContainsFunc(b.Dirs, func(dir protocol.UUID) bool {
		return !slices.Contains(dirs, dir)
	})
}

// alternateRacks sorts brokers round-robin by rack.
func alternateRacks(brokers []*candidate) []*candidate {
	place := make(map[*candidate]int) // within its rack
	racks := make(map[string]int)
	for _, b := range brokers {
		place[b] = racks[b.rack]
		racks[b.rack]++
	}
	slices.SortStableFunc(brokers, func(a, b *candidate) int {
		return cmp.Or(cmp.Compare(place[a], place[b]), strings.Compare(a.rack, b.rack))
	})
	return brokers
}

// placePartition returns n replicas for one partition.
func (p *placer) placePartition(n int) []metadata.BrokerID {
	leaderIndex := p.chooseLeader()
	chosen := []*candidate{p.brokers[leaderIndex]}
	for len(chosen) < min(n, p.usable) {
		chosen = append(chosen, p.chooseFollower(leaderIndex, chosen))
	}
	// Full and fenced brokers get replicas only if there are too few others.
	for i := p.usable; len(chosen) < n; i++ {
		chosen = append(chosen, p.brokers[i])
	}
	if n > 1 {
		chosen[0].successors[chosen[1]]++
	}
	p.placed++
	out := make([]metadata.BrokerID, n)
	for i, b := range chosen {
		out[i] = b.id
		b.all = b.all.With(i)
		b.topic = b.topic.With(i)
	}
	return out
}

// chooseLeader returns the index of the next partition's preferred leader.
func (p *placer) chooseLeader() (at int) {
	racks := make(map[string]int)
	for _, b := range p.brokers[:p.usable] {
		racks[b.rack] += b.topic.Leaders
	}
	return p.lowestCost(func(i int) [5]int {
		b := p.brokers[i]
		return [5]int{
			b.topic.Leaders, racks[b.rack], b.all.Leaders, b.all.Replicas,
			p.distance(p.start+p.placed, i, p.usable),
		}
	})
}

// chooseFollower picks a partition's next replica. It prefers racks without a replica, then rotates the leader's
// successors so that a failed broker's leaderships spread over all the others. Ties start one step further from the
// leader in each round.
func (p *placer) chooseFollower(leaderIndex int, chosen []*candidate) *candidate {
	racks := make(map[string]int)
	for _, b := range chosen {
		racks[b.rack]++
	}
	shift := p.placed / p.usable
	var successors map[*candidate]int
	if len(chosen) == 1 { // only the second replica is the successor
		successors = chosen[0].successors
	}
	return p.brokers[p.lowestCost(func(i int) [5]int {
		b := p.brokers[i]
		if slices.Contains(chosen, b) {
			return [5]int{math.MaxInt}
		}
		step := p.distance(leaderIndex, i, p.usable) - 1 // zero-based, skipping the leader
		return [5]int{
			racks[b.rack], successors[b], b.topic.Replicas, b.all.Replicas,
			p.distance(shift, step, p.usable-1),
		}
	})]
}

// lowestCost returns the index of the usable broker with the lexicographically lowest cost.
func (p *placer) lowestCost(cost func(i int) [5]int) (at int) {
	lowest := cost(0)
	for i := 1; i < p.usable; i++ {
		if c := cost(i); slices.Compare(c[:], lowest[:]) < 0 {
			at, lowest = i, c
		}
	}
	return at
}

// distance returns the forward distance between two positions in a ring of size n.
func (p *placer) distance(from, to, n int) int { return ((to-from)%n + n) % n }

// assign returns the replicas of each partition of a new topic.
func assign(img *metadata.Image, t *protocol.CreateTopicsRequestCreatableTopic,
	broker config.Lookup, place *placer,
) ([][]metadata.BrokerID, error) {
	if len(t.Assignments) > 0 {
		return manualAssignment(img, t)
	}
	n, rf := int(t.NumPartitions), int(t.ReplicationFactor)
	switch {
	case n == -1:
		n = config.NumPartitions.In(broker)
	case n <= 0:
		return nil, protocol.Reject(protocol.ErrInvalidPartitions,
			"Number of partitions was set to an invalid non-positive value.")
	}
	switch {
	case rf == -1:
		rf = config.ReplicationFactor(broker, img.RemainingBrokerCount())
	case rf <= 0:
		return nil, protocol.Reject(protocol.ErrInvalidReplicationFactor,
			"Replication factor must be larger than 0, or -1 to use the default value.")
	}
	replicas, err := place.placePartitions(n, rf, nil)
	if text, ok := protocol.TextOf(err); ok { // Kafka adds this prefix only for new topics
		err = protocol.Reject(protocol.ErrInvalidReplicationFactor, fmt.Sprintf("Unable to replicate the partition %d time(s): %s", rf, text))
	}
	return replicas, err
}

// loadTopic initializes the per-topic load from a topic's existing partitions.
func (p *placer) loadTopic(partitions []*metadata.Partition) {
	for _, b := range p.brokers {
		b.topic = metadata.Load{}
		b.successors = make(map[*candidate]int)
		for _, q := range partitions {
			if at := slices.Index(q.Replicas, b.id); at >= 0 {
				b.topic = b.topic.With(at)
			}
		}
	}
}

// placePartitions places n new partitions with rf replicas each, taking the existing ones into account.
func (p *placer) placePartitions(n, rf int, existing []*metadata.Partition) ([][]metadata.BrokerID, error) {
	if p.usable == 0 {
		return nil, protocol.Reject(protocol.ErrInvalidReplicationFactor,
			"All brokers are currently fenced, or have all their log directories cordoned.")
	}
	if rf > len(p.brokers) {
		return nil, protocol.Reject(protocol.ErrInvalidReplicationFactor,
			fmt.Sprintf("The target replication factor of %d cannot be reached because only %d broker(s) are registered "+
				"or some brokers have all their log directories cordoned.", rf, len(p.brokers)))
	}
	p.loadTopic(existing)
	out := make([][]metadata.BrokerID, n)
	for i := range out {
		out[i] = p.placePartition(rf)
	}
	return out, nil
}

// manualAssignment validates and returns a request's manual replica assignment.
func manualAssignment(img *metadata.Image,
	t *protocol.CreateTopicsRequestCreatableTopic,
) ([][]metadata.BrokerID, error) {
	switch {
	case t.ReplicationFactor != -1:
		return nil, protocol.Reject(protocol.ErrInvalidRequest,
			"A manual partition assignment was specified, but replication factor was not set to -1.")
	case t.NumPartitions != -1:
		return nil, protocol.Reject(protocol.ErrInvalidRequest,
			"A manual partition assignment was specified, but numPartitions was not set to -1.")
	}
	out := make([][]metadata.BrokerID, len(t.Assignments))
	for i := range t.Assignments {
		a := &t.Assignments[i]
		if a.PartitionIndex < 0 || int(a.PartitionIndex) >= len(out) {
			return nil, protocol.Reject(protocol.ErrInvalidReplicaAssignment,
				"partitions should be a consecutive 0-based integer sequence")
		}
		if out[a.PartitionIndex] != nil {
			return nil, protocol.Reject(protocol.ErrInvalidReplicaAssignment,
				fmt.Sprintf("Found multiple manual partition assignments for partition %d",
					a.PartitionIndex))
		}
		replicas, err := checkReplicas(img, a.BrokerIds, nil)
		if err != nil {
			return nil, err
		}
		if err := checkAnyAlive(img, a.PartitionIndex, replicas); err != nil {
			return nil, err
		}
		out[a.PartitionIndex] = replicas
		if i > 0 && len(a.BrokerIds) != len(t.Assignments[0].BrokerIds) {
			return nil, replicaCountError(len(a.BrokerIds), len(t.Assignments[0].BrokerIds))
		}
	}
	return out, nil
}

func replicaCountError(n, others int) error {
	return protocol.Reject(protocol.ErrInvalidReplicaAssignment,
		fmt.Sprintf("The manual partition assignment includes a partition with %d replica(s), "+
			"but this is not consistent with previous partitions, which have %d replica(s).", n,
			others))
}

// checkReplicas validates a manually assigned replica list. current is the list that it replaces, or nil.
func checkReplicas(img *metadata.Image, ids []int32, current []metadata.BrokerID) ([]metadata.BrokerID, error) {
	if len(ids) == 0 {
		return nil, protocol.Reject(protocol.ErrInvalidReplicaAssignment,
			"The manual partition assignment includes an empty replica list.")
	}
	out := make([]metadata.BrokerID, 0, len(ids))
	for _, id := range ids {
		b := metadata.BrokerID(id)
		if slices.Contains(out, b) {
			return nil, protocol.Reject(protocol.ErrInvalidReplicaAssignment,
				fmt.Sprintf("The manual partition assignment includes the broker %d more than once.", id))
		}
		known := img.Broker(b)
		if known == nil || img.IsDedicatedController(b) {
			return nil, protocol.Reject(protocol.ErrInvalidReplicaAssignment,
				fmt.Sprintf("The manual partition assignment includes broker %d, but no such broker is registered.", id))
		}
		if isCordoned(known) {
			return nil, protocol.Reject(protocol.ErrInvalidReplicaAssignment,
				fmt.Sprintf("The manual partition assignment includes broker %d, but all its log directories are cordoned.", id))
		}
		if img.BrokerIntent(b).Decommission && !slices.Contains(current, b) {
			return nil, protocol.Reject(protocol.ErrInvalidReplicaAssignment,
				fmt.Sprintf("The manual partition assignment includes broker %d, but it is being decommissioned.", id))
		}
		out = append(out, b)
	}
	return out, nil
}

// checkAnyAlive rejects a replica list in which no broker could lead.
func checkAnyAlive(img *metadata.Image, partition int32, replicas []metadata.BrokerID) error {
	if slices.ContainsFunc(replicas, func(b metadata.BrokerID) bool { return alive(img, b) }) {
		return nil
	}
	return protocol.Reject(protocol.ErrInvalidReplicaAssignment, fmt.Sprintf(
		"All brokers specified in the manual partition assignment for partition %d are fenced or in controlled shutdown.", partition))
}
