package group

import (
	"maps"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Before a topic is deleted, the backup saves its group offsets (decision 0082). A transaction must not commit a later offset, or an
// exactly-once application would process records twice after an undo. The controller therefore closes the topic first. That is soft state.

// closeTopics makes the transactional commits of offsets in some topics fail for a time, as if the topics were already deleted.
func (m *StateMachine) closeTopics(topics []protocol.UUID, d time.Duration) {
	maps.DeleteFunc(m.closedUntil, func(id protocol.UUID, _ time.Time) bool { return !m.isClosed(id) })
	for _, id := range topics {
		if m.closedUntil == nil {
			m.closedUntil = make(map[protocol.UUID]time.Time)
		}
		m.closedUntil[id] = time.Now().Add(d)
	}
}

func (m *StateMachine) isClosed(topic protocol.UUID) bool {
	until, wasClosed := m.closedUntil[topic]
	return wasClosed && time.Now().Before(until)
}

// listPendingClosed returns the closed topic of each offset that an open transaction has for a group.
func (m *StateMachine) listPendingClosed(group string) (topics []protocol.UUID) {
	for producer := range m.offsets.producers[group] {
		for _, o := range m.offsets.pending[producer][group] {
			if m.isClosed(o.topicID) {
				topics = append(topics, o.topicID)
			}
		}
	}
	return topics
}
