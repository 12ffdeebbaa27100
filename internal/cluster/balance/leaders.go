package balance

import (
	"cmp"
	"slices"
)

// leaderGraph has an edge from one broker to another for each partition that prefers the first as its leader and has
// a replica on the second.
type leaderGraph struct {
	brokers []*broker    // the available ones
	size    int          // number of all brokers
	edges   []candidates // indexed by from*size + to
}

// balanceLeaders reorders replica lists until the counts of preferred leaders differ by at most one. Two brokers that
// share no partition exchange leaderships through a chain of others.
func (p *planner) balanceLeaders() {
	if len(p.findSkewed(leaderCount, skewThreshold)) == 0 {
		return
	}
	g := &leaderGraph{brokers: p.available, size: len(p.brokers), edges: make([]candidates, len(p.brokers)*len(p.brokers))}
	// The obstacles so far concern replica moves, and have been reported.
	for _, b := range p.brokers {
		b.obstacles = 0
	}
	for _, q := range p.partitions {
		o := q.findObstacle()
		for _, b := range q.replicas {
			b.obstacles |= o
		}
		if o == 0 {
			g.addEdges(q)
		}
	}
	// Each path lowers its first broker's count, raises its last one's and leaves the others unchanged. The two differ
	// by at least 2, so the counts converge.
	for sources := slices.Clone(p.available); len(sources) > 0; {
		from := slices.MaxFunc(sources, func(a, b *broker) int { return cmp.Compare(a.leaders, b.leaders) })
		path := g.findPath(from)
		if path == nil {
			sources = slices.DeleteFunc(sources, func(b *broker) bool { return b == from })
		}
		for i := len(path) - 1; i > 0; i-- { // from the end, so that no step uses up the partition of another
			p.transferLeader(g, path[i-1], path[i])
		}
	}
}

// addEdges adds the edges from q's preferred leader. Those from its previous one become stale, and searches drop them.
func (g *leaderGraph) addEdges(q *partition) {
	for _, b := range q.replicas[1:] {
		g.edge(q.replicas[0], b).add(q)
	}
}

func (g *leaderGraph) edge(from, to *broker) *candidates { return &g.edges[from.index*g.size+to.index] }

// isConnected reports whether a partition that prefers from has a replica on to.
func (g *leaderGraph) isConnected(from, to *broker) bool {
	c := g.edge(from, to)
	for len(c.list) > 0 && c.list[len(c.list)-1].replicas[0] != from {
		c.list = c.list[:len(c.list)-1]
	}
	return len(c.list) > 0
}

// findPath returns a path from a broker to the reachable broker with the fewest leaders, or nil unless that has at
// least two fewer. The search is breadth-first, so the path changes as few leaders as possible.
func (g *leaderGraph) findPath(from *broker) (path []*broker) {
	fewest := slices.MinFunc(g.brokers, func(a, b *broker) int { return cmp.Compare(a.leaders, b.leaders) }).leaders
	previous := make([]*broker, g.size)
	best := from
	previous[from.index] = from
	for queue := []*broker{from}; len(queue) > 0 && best.leaders > fewest; queue = queue[1:] {
		for _, b := range g.brokers {
			if previous[b.index] == nil && g.isConnected(queue[0], b) {
				previous[b.index] = queue[0]
				queue = append(queue, b)
				if b.leaders < best.leaders {
					best = b
				}
			}
		}
	}
	if from.leaders-best.leaders < 2 {
		return nil
	}
	for b := best; b != from; b = previous[b.index] {
		path = append(path, b)
	}
	path = append(path, from)
	slices.Reverse(path)
	return path
}

// transferLeader moves one preferred leadership between two connected brokers.
func (p *planner) transferLeader(g *leaderGraph, from, to *broker) {
	q := p.pickPartition(g.edge(from, to),
		func(q *partition) bool { return q.replicas[0] == from }, func(*partition) bool { return true },
		func(t *topic) int32 { return t.countsOn(from).leaders - t.countsOn(to).leaders })
	replicas := slices.Clone(q.replicas)
	replicas[0], replicas[slices.Index(q.replicas, to)] = to, from
	p.setReplicas(q, replicas, ReasonLeaderCount)
	g.addEdges(q)
}
