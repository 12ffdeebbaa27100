package metrics

import "sync"

// Groups holds the group coordinator's metrics. The zero value is ready to use.
type Groups struct {
	Rebalances         Histogram // classic groups: time from the start of a rebalance to the assignment
	ConsumerRebalances Counter   // consumer groups: group epoch bumps
	ShareRebalances    Counter   // share groups: group epoch bumps
	StreamsRebalances  Counter   // streams groups: group epoch bumps
	HeartbeatsExpired  Counter   // members whose session timed out

	mu      sync.Mutex
	groups  map[GroupKind]int
	members map[string]int // by type
}

// GroupKind is the combination of type and state by which groups are counted.
type GroupKind struct{ Type, State string }

// AddGroups adds n, which may be negative, to the number of groups of a type ("classic") in a state ("Stable").
func (g *Groups) AddGroups(kind, state string, n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.groups == nil {
		g.groups = make(map[GroupKind]int)
	}
	g.groups[GroupKind{kind, state}] += n
}

// AddMembers adds n, which may be negative, to the number of members in groups of a type.
func (g *Groups) AddMembers(kind string, n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.members == nil {
		g.members = make(map[string]int)
	}
	g.members[kind] += n
}

// GroupCoordinator exposes the group coordinator's metrics. The given kinds are exposed even if they have no groups.
func (m *Metrics) GroupCoordinator(g *Groups, kinds ...GroupKind) {
	for _, k := range kinds {
		g.AddGroups(k.Type, k.State, 0)
		g.AddMembers(k.Type, 0)
	}
	m.Histogram(GroupRebalance, &g.Rebalances)
	m.Value(ConsumerRebalances, g.ConsumerRebalances.value)
	m.Value(ShareRebalances, g.ShareRebalances.value)
	m.Value(StreamsRebalances, g.StreamsRebalances.value)
	m.Value(HeartbeatsExpired, g.HeartbeatsExpired.value)
	m.Collect(g.collect)
}

func (g *Groups) collect(emit Emit) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for k, n := range g.groups {
		emit(GroupCount, float64(n), k.Type, k.State)
	}
	for kind, n := range g.members {
		emit(GroupMembers, float64(n), kind)
	}
}
