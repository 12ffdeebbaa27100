package group

// counted is the state of a consumer group last reported to the metrics. state is "" if the group is not reported.
type counted struct {
	state   string
	members int
}

// updateGroupMetrics reports a group's state and member count.
func (m *StateMachine) updateGroupMetrics(g *consumerGroup, current counted) {
	metrics := m.options.Metrics
	if prev := g.counted; prev.state != current.state {
		if prev.state != "" {
			metrics.AddGroups(string(consumerKind), prev.state, -1)
		}
		if current.state != "" {
			metrics.AddGroups(string(consumerKind), current.state, 1)
		}
	}
	metrics.AddMembers(string(consumerKind), current.members-g.counted.members)
	g.counted = current
}

func (g *consumerGroup) count() counted { return counted{g.state(), len(g.members)} }

// updateConsumerGroupMetrics updates a group's metrics after a replayed record. before is the previous group, or nil.
func (m *StateMachine) updateConsumerGroupMetrics(before *consumerGroup, id string) {
	current, _ := m.groups[id].(*consumerGroup)
	if before != nil && before != current {
		m.updateGroupMetrics(before, counted{})
	}
	if current != nil {
		m.updateGroupMetrics(current, current.count())
	}
}

// onConsumerUnloaded removes the consumer groups from the metrics.
func (m *StateMachine) onConsumerUnloaded() {
	for _, g := range m.groups {
		if g, ok := g.(*consumerGroup); ok {
			m.updateGroupMetrics(g, counted{})
		}
	}
}
