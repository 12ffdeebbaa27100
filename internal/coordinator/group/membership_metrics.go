package group

// counted is the state of an epochGroup last reported to the metrics. state is "" if the group is not reported.
type counted struct {
	state   string
	members int
}

// updateGroupMetrics reports a group's state and member count.
func (m *StateMachine) updateGroupMetrics(g epochGroup, current counted) {
	metrics, kind, prev := m.options.Metrics, string(g.kind()), g.epochs().counted
	if prev.state != current.state {
		if prev.state != "" {
			metrics.AddGroups(kind, prev.state, -1)
		}
		if current.state != "" {
			metrics.AddGroups(kind, current.state, 1)
		}
	}
	metrics.AddMembers(kind, current.members-prev.members)
	g.epochs().counted = current
}

// countRebalance counts a group epoch bump.
func (m *StateMachine) countRebalance(k kind) {
	switch metrics := m.options.Metrics; k {
	case shareKind:
		metrics.ShareRebalances.Add(1)
	case streamsKind:
		metrics.StreamsRebalances.Add(1)
	default:
		metrics.ConsumerRebalances.Add(1)
	}
}

// onEpochGroupsUnloaded removes the consumer, share and streams groups from the metrics.
func (m *StateMachine) onEpochGroupsUnloaded() {
	for _, g := range m.groups {
		if g, ok := g.(epochGroup); ok {
			m.updateGroupMetrics(g, counted{})
		}
	}
}
