package controller

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// placer spreads replicas over the brokers, each topic by itself, so that none of its partitions share
// a broker before they must. Among brokers with as much of the topic, the one that was given least of
// the cluster comes first: a new broker gets its share. Leaders and followers alternate racks.
type placer struct {
	brokers []*spot // usable ones, in an order that alternates racks, and then full and fenced ones
	usable  int     // how many come first
	first   int     // where ties begin
	turn    int     // partitions placed so far
	spaces  *spaces // of the brokers
}

// spot is a broker that replicas can be placed on.
type spot struct {
	id    metadata.BrokerID
	rack  string
	all   metadata.Load // of the cluster
	topic metadata.Load // of the topic that is being placed
	heirs map[*spot]int // who is next to lead what it leads of the topic, and how often
}

func newPlacer(img *metadata.Image, r *rand.Rand, s *spaces) *placer {
	p := &placer{spaces: s}
	var full, fenced []*spot
	for b := range img.Brokers() {
		at := &spot{id: b.ID, all: img.Load(b.ID)}
		if b.Rack != nil {
			at.rack = *b.Rack
		}
		switch {
		case isCordoned(b):
		case b.Fenced || b.InControlledShutdown:
			fenced = append(fenced, at)
		case s.isFull(b):
			full = append(full, at)
		default:
			p.brokers = append(p.brokers, at)
		}
	}
	if len(p.brokers) == 0 {
		p.brokers, full = full, nil
	}
	p.usable = len(p.brokers)
	p.brokers = slices.Concat(alternateRacks(p.brokers), full, fenced)
	if p.usable > 0 {
		p.first = r.IntN(p.usable)
	}
	return p
}

// isCordoned tells whether no log dir of a broker may get new replicas.
func isCordoned(b *metadata.Broker) bool {
	return hasNoDirBut(b, b.Cordoned)
}

// hasNoDirBut tells whether all log dirs of a broker are among some.
func hasNoDirBut(b *metadata.Broker, dirs []protocol.UUID) bool {
	return len(b.Dirs) > 0 && !slices.ContainsFunc(b.Dirs, func(dir protocol.UUID) bool {
		return !slices.Contains(dirs, dir)
	})
}

// alternateRacks orders brokers by racks that take turns.
func alternateRacks(brokers []*spot) []*spot {
	place := make(map[*spot]int) // within its rack
	racks := make(map[string]int)
	for _, b := range brokers {
		place[b] = racks[b.rack]
		racks[b.rack]++
	}
	slices.SortStableFunc(brokers, func(a, b *spot) int {
		return cmp.Or(cmp.Compare(place[a], place[b]), strings.Compare(a.rack, b.rack))
	})
	return brokers
}

// replicas places one partition.
func (p *placer) replicas(n int) []metadata.BrokerID {
	lead := p.leader()
	chosen := []*spot{p.brokers[lead]}
	for len(chosen) < min(n, p.usable) {
		chosen = append(chosen, p.follower(lead, chosen))
	}
	// full and fenced brokers get replicas only where others don't suffice
	for i := p.usable; len(chosen) < n; i++ {
		chosen = append(chosen, p.brokers[i])
	}
	if n > 1 {
		chosen[0].heirs[chosen[1]]++
	}
	p.turn++
	out := make([]metadata.BrokerID, n)
	for i, b := range chosen {
		out[i] = b.id
		b.all = b.all.With(i)
		b.topic = b.topic.With(i)
	}
	return out
}

// more returns the replicas of a partition of the topic, and others up to n where there are brokers.
func (p *placer) more(replicas []metadata.BrokerID, n int) []metadata.BrokerID {
	var chosen []*spot
	lead := 0
	for _, id := range replicas {
		if at := slices.IndexFunc(p.brokers, func(s *spot) bool { return s.id == id }); at >= 0 {
			chosen = append(chosen, p.brokers[at])
			if id == replicas[0] && at < p.usable {
				lead = at
			}
		}
	}
	out := slices.Clone(replicas)
	for range min(n, p.usable) - len(replicas) {
		b := p.follower(lead, chosen)
		if slices.Contains(chosen, b) {
			break // the others are all taken
		}
		b.all, b.topic = b.all.With(len(out)), b.topic.With(len(out))
		chosen, out = append(chosen, b), append(out, b.id)
	}
	p.turn++
	return out
}

// leader chooses where a partition's preferred leader is.
func (p *placer) leader() (at int) {
	racks := make(map[string]int)
	for _, b := range p.brokers[:p.usable] {
		racks[b.rack] += b.topic.Leaders
	}
	return p.best(func(i int) [5]int {
		b := p.brokers[i]
		return [5]int{
			b.topic.Leaders, racks[b.rack], b.all.Leaders, b.all.Replicas,
			p.distance(p.first+p.turn, i, p.usable),
		}
	})
}

// follower chooses where the next replica is, of a partition that has some. Racks that have none of
// it come first. Then the leader's heirs take turns, so that the partitions of a broker that fails
// fall to all the others; and so do ties, which begin a step further from the leader in each round.
func (p *placer) follower(lead int, chosen []*spot) *spot {
	racks := make(map[string]int)
	for _, b := range chosen {
		racks[b.rack]++
	}
	shift := p.turn / p.usable
	var heirs map[*spot]int
	if len(chosen) == 1 { // else the heir is found
		heirs = chosen[0].heirs
	}
	return p.brokers[p.best(func(i int) [5]int {
		b := p.brokers[i]
		if slices.Contains(chosen, b) {
			return [5]int{math.MaxInt}
		}
		step := p.distance(lead, i, p.usable) - 1 // from 0, the leader aside
		return [5]int{
			racks[b.rack], heirs[b], b.topic.Replicas, b.all.Replicas,
			p.distance(shift, step, p.usable-1),
		}
	})]
}

// best is the usable broker with the lowest cost, whose first number counts most.
func (p *placer) best(cost func(i int) [5]int) (at int) {
	lowest := cost(0)
	for i := 1; i < p.usable; i++ {
		if c := cost(i); slices.Compare(c[:], lowest[:]) < 0 {
			at, lowest = i, c
		}
	}
	return at
}

// distance is how far it is from one place to another in a ring of n.
func (p *placer) distance(from, to, n int) int { return ((to-from)%n + n) % n }

// assign returns the replicas of each partition of a new topic.
func assign(img *metadata.Image, t *protocol.CreateTopicsRequestCreatableTopic,
	broker config.Lookup, place *placer,
) ([][]metadata.BrokerID, error) {
	if len(t.Assignments) > 0 {
		return manual(img, t)
	}
	n, rf := int(t.NumPartitions), int(t.ReplicationFactor)
	switch {
	case n == -1:
		n = config.NumPartitions.In(broker)
	case n <= 0:
		return nil, protocol.Refuse(protocol.ErrInvalidPartitions,
			"Number of partitions was set to an invalid non-positive value.")
	}
	switch {
	case rf == -1:
		rf = config.ReplicationFactor(broker, img.BrokerCount())
	case rf <= 0:
		return nil, protocol.Refuse(protocol.ErrInvalidReplicationFactor,
			"Replication factor must be larger than 0, or -1 to use the default value.")
	}
	replicas, err := place.partitions(n, rf, nil)
	if text, ok := protocol.TextOf(err); ok { // Kafka says so of new topics only
		err = protocol.Refuse(protocol.ErrInvalidReplicationFactor, fmt.Sprintf("Unable to replicate the partition %d time(s): %s", rf, text))
	}
	return replicas, err
}

// begin counts what the brokers have of a topic.
func (p *placer) begin(partitions []*metadata.Partition) {
	for _, b := range p.brokers {
		b.topic, b.heirs = metadata.Load{}, make(map[*spot]int)
		for _, q := range partitions {
			if at := slices.Index(q.Replicas, b.id); at >= 0 {
				b.topic = b.topic.With(at)
			}
		}
	}
}

// partitions places n partitions of rf replicas, beside those that the topic has.
func (p *placer) partitions(n, rf int, existing []*metadata.Partition) ([][]metadata.BrokerID, error) {
	if p.usable == 0 {
		return nil, protocol.Refuse(protocol.ErrInvalidReplicationFactor,
			"All brokers are currently fenced, or have all their log directories cordoned.")
	}
	if rf > len(p.brokers) {
		return nil, protocol.Refuse(protocol.ErrInvalidReplicationFactor,
			fmt.Sprintf("The target replication factor of %d cannot be reached because only %d broker(s) are registered "+
				"or some brokers have all their log directories cordoned.", rf, len(p.brokers)))
	}
	p.begin(existing)
	out := make([][]metadata.BrokerID, n)
	for i := range out {
		out[i] = p.replicas(rf)
	}
	return out, nil
}

// manual checks the replicas that a request gives for each partition.
func manual(img *metadata.Image,
	t *protocol.CreateTopicsRequestCreatableTopic,
) ([][]metadata.BrokerID, error) {
	switch {
	case t.ReplicationFactor != -1:
		return nil, protocol.Refuse(protocol.ErrInvalidRequest,
			"A manual partition assignment was specified, but replication factor was not set to -1.")
	case t.NumPartitions != -1:
		return nil, protocol.Refuse(protocol.ErrInvalidRequest,
			"A manual partition assignment was specified, but numPartitions was not set to -1.")
	}
	out := make([][]metadata.BrokerID, len(t.Assignments))
	for i := range t.Assignments {
		a := &t.Assignments[i]
		if a.PartitionIndex < 0 || int(a.PartitionIndex) >= len(out) {
			return nil, protocol.Refuse(protocol.ErrInvalidReplicaAssignment,
				"partitions should be a consecutive 0-based integer sequence")
		}
		if out[a.PartitionIndex] != nil {
			return nil, protocol.Refuse(protocol.ErrInvalidReplicaAssignment,
				fmt.Sprintf("Found multiple manual partition assignments for partition %d",
					a.PartitionIndex))
		}
		replicas, err := checkReplicas(img, a.BrokerIds)
		if err != nil {
			return nil, err
		}
		if err := oneAlive(img, a.PartitionIndex, replicas); err != nil {
			return nil, err
		}
		out[a.PartitionIndex] = replicas
		if i > 0 && len(a.BrokerIds) != len(t.Assignments[0].BrokerIds) {
			return nil, unequal(len(a.BrokerIds), len(t.Assignments[0].BrokerIds))
		}
	}
	return out, nil
}

func unequal(n, others int) error {
	return protocol.Refuse(protocol.ErrInvalidReplicaAssignment,
		fmt.Sprintf("The manual partition assignment includes a partition with %d replica(s), "+
			"but this is not consistent with previous partitions, which have %d replica(s).", n,
			others))
}

// checkReplicas checks a list of replicas that somebody made by hand.
func checkReplicas(img *metadata.Image, ids []int32) ([]metadata.BrokerID, error) {
	if len(ids) == 0 {
		return nil, protocol.Refuse(protocol.ErrInvalidReplicaAssignment,
			"The manual partition assignment includes an empty replica list.")
	}
	out := make([]metadata.BrokerID, 0, len(ids))
	for _, id := range ids {
		b := metadata.BrokerID(id)
		if slices.Contains(out, b) {
			return nil, protocol.Refuse(protocol.ErrInvalidReplicaAssignment,
				fmt.Sprintf("The manual partition assignment includes the broker %d more than once.", id))
		}
		known := img.Broker(b)
		if known == nil {
			return nil, protocol.Refuse(protocol.ErrInvalidReplicaAssignment,
				fmt.Sprintf("The manual partition assignment includes broker %d, but no such broker is registered.", id))
		}
		if isCordoned(known) {
			return nil, protocol.Refuse(protocol.ErrInvalidReplicaAssignment,
				fmt.Sprintf("The manual partition assignment includes broker %d, but all its log directories are cordoned.", id))
		}
		out = append(out, b)
	}
	return out, nil
}

// oneAlive refuses replicas of which none could lead.
func oneAlive(img *metadata.Image, partition int32, replicas []metadata.BrokerID) error {
	if slices.ContainsFunc(replicas, func(b metadata.BrokerID) bool { return alive(img, b) }) {
		return nil
	}
	return protocol.Refuse(protocol.ErrInvalidReplicaAssignment, fmt.Sprintf(
		"All brokers specified in the manual partition assignment for partition %d are fenced or in controlled shutdown.", partition))
}
