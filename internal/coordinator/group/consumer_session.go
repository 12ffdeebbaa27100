package group

import (
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
)

// Per-member timer kinds of consumer groups.
const (
	consumerSessionTimer   = "consumer session"
	consumerRebalanceTimer = "consumer rebalance"
)

// memberKey identifies a member of a group.
type memberKey struct{ group, member string }

// session tracks when a member is fenced for missing heartbeats. A heartbeat only moves the deadline, which the
// timer checks when it fires.
type session struct {
	deadline time.Time
	firesAt  time.Time
}

// updateSoftState updates timers and other soft state once the heartbeat can no longer be rejected. before is the
// member prior to reconciliation.
func (h *heartbeat) updateSoftState(before *consumerMember) {
	h.g.checkedImage = h.img
	if h.upgraded != nil {
		h.m.retireClassic(h.upgraded)
	}
	h.m.touch(h.g.groupID, h.updated.id, h.m.sessionTimeout(h.g.groupID))
	if h.updated != before {
		h.m.scheduleRevocationTimeout(h.g.groupID, h.updated)
	}
	h.m.resolveRegexes(h)
}

func (m *StateMachine) sessionTimeout(group string) time.Duration {
	return config.GroupConsumerSessionTimeoutMs.In(m.options.groupConfig(group))
}

// touch renews a member's session.
func (m *StateMachine) touch(group, member string, timeout time.Duration) {
	key := memberKey{group, member}
	s := m.sessions[key]
	if s == nil {
		s = &session{}
		m.sessions[key] = s
	}
	s.deadline = time.Now().Add(timeout)
	if s.firesAt.IsZero() || s.firesAt.After(s.deadline) {
		m.armSession(key, s, timeout)
	}
}

func (m *StateMachine) armSession(key memberKey, s *session, d time.Duration) {
	s.firesAt = time.Now().Add(d)
	m.sh.After(coordinator.TimerKey{Kind: consumerSessionTimer, ID: key.group, Sub: key.member},
		d, func() ([]coordinator.Record, error) {
			if remaining := time.Until(s.deadline); remaining > 0 {
				m.armSession(key, s, remaining)
				return nil, nil
			}
			return m.expire(key)
		})
}

// expire fences a member whose session timed out.
func (m *StateMachine) expire(key memberKey) ([]coordinator.Record, error) {
	delete(m.sessions, key)
	g, ok := m.groups[key.group].(*consumerGroup)
	if !ok || g.members[key.member] == nil {
		return nil, nil
	}
	records, err := m.fence(g, g.members[key.member])
	if err == nil {
		m.options.Metrics.HeartbeatsExpired.Add(1)
	}
	if err != nil { // retry later
		m.touch(key.group, key.member, m.sessionTimeout(key.group))
	}
	return records, err
}

// scheduleRevocationTimeout fences a member that does not revoke its partitions within its rebalance timeout. It
// cancels the timer if there is nothing to revoke.
func (m *StateMachine) scheduleRevocationTimeout(group string, mb *consumerMember) {
	key := coordinator.TimerKey{Kind: consumerRebalanceTimer, ID: group, Sub: mb.id}
	if mb.state != unrevokedPartitions {
		m.sh.Cancel(key)
		return
	}
	m.sh.After(key, time.Duration(mb.rebalanceTimeoutMs)*time.Millisecond,
		func() ([]coordinator.Record, error) {
			g, ok := m.groups[group].(*consumerGroup)
			if !ok {
				return nil, nil
			}
			if current := g.members[mb.id]; current == nil || current.epoch != mb.epoch {
				return nil, nil
			}
			records, err := m.fence(g, g.members[mb.id])
			if err != nil { // retry later
				m.scheduleRevocationTimeout(group, g.members[mb.id])
			}
			return records, err
		})
}

// endSession cancels the timers of a removed member.
func (m *StateMachine) endSession(group, member string) {
	key := memberKey{group, member}
	if m.sessions[key] != nil {
		delete(m.sessions, key)
		m.sh.Cancel(coordinator.TimerKey{Kind: consumerSessionTimer, ID: group, Sub: member})
	}
	for _, kind := range [...]string{consumerRebalanceTimer, consumerJoinTimer, consumerSyncTimer} {
		m.sh.Cancel(coordinator.TimerKey{Kind: kind, ID: group, Sub: member})
	}
}

// onConsumerLoaded starts a new session for every member.
func (m *StateMachine) onConsumerLoaded() {
	for id, g := range m.groups {
		g, ok := g.(*consumerGroup)
		if !ok {
			continue
		}
		m.updateGroupMetrics(g, g.count())
		for _, mb := range g.members {
			timeout := m.sessionTimeout(id)
			if mb.classic != nil {
				timeout = time.Duration(mb.classic.SessionTimeoutMs) * time.Millisecond
			}
			m.touch(id, mb.id, timeout)
			if mb.state == unrevokedPartitions {
				m.scheduleRevocationTimeout(id, mb)
			}
		}
	}
}
