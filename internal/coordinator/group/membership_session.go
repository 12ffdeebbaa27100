package group

import (
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
)

// Per-member timer kinds of consumer, share and streams groups.
const (
	memberSessionTimer   = "member session"
	memberRebalanceTimer = "member rebalance"
)

// memberKey identifies a member of a group.
type memberKey struct{ group, member string }

// session tracks when a member is fenced for missing heartbeats. A heartbeat only moves the deadline, which the
// timer checks when it fires.
type session struct {
	deadline time.Time
	firesAt  time.Time
}

func (m *StateMachine) sessionTimeout(g epochGroup) time.Duration {
	return g.epochs().typ.sessionTimeout.In(m.options.groupConfig(g.id()))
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
	m.sh.After(coordinator.TimerKey{Kind: memberSessionTimer, ID: key.group, Sub: key.member},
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
	g, ok := m.groups[key.group].(epochGroup)
	if !ok || g.baseMember(key.member) == nil {
		return nil, nil
	}
	records, err := g.fence(m, key.member)
	if err == nil {
		m.options.Metrics.HeartbeatsExpired.Add(1)
	}
	if err != nil { // retry later
		m.touch(key.group, key.member, m.sessionTimeout(g))
	}
	return records, err
}

// scheduleRevocationTimeout fences a member that does not revoke its partitions within its rebalance timeout. It
// cancels the timer if there is nothing to revoke.
func (m *StateMachine) scheduleRevocationTimeout(group string, mb *baseMember) {
	key := coordinator.TimerKey{Kind: memberRebalanceTimer, ID: group, Sub: mb.id}
	if mb.state != unrevokedPartitions {
		m.sh.Cancel(key)
		return
	}
	m.sh.After(key, time.Duration(mb.rebalanceTimeoutMs)*time.Millisecond,
		func() ([]coordinator.Record, error) {
			g, ok := m.groups[group].(epochGroup)
			if !ok {
				return nil, nil
			}
			if current := g.baseMember(mb.id); current == nil || current.epoch != mb.epoch {
				return nil, nil
			}
			records, err := g.fence(m, mb.id)
			if err != nil { // retry later
				m.scheduleRevocationTimeout(group, g.baseMember(mb.id))
			}
			return records, err
		})
}

// endSession cancels the timers of a removed member.
func (m *StateMachine) endSession(group, member string) {
	key := memberKey{group, member}
	if m.sessions[key] != nil {
		delete(m.sessions, key)
		m.sh.Cancel(coordinator.TimerKey{Kind: memberSessionTimer, ID: group, Sub: member})
	}
	for _, kind := range [...]string{memberRebalanceTimer, consumerJoinTimer, consumerSyncTimer} {
		m.sh.Cancel(coordinator.TimerKey{Kind: kind, ID: group, Sub: member})
	}
}

// onEpochGroupsLoaded starts a new session for every member.
func (m *StateMachine) onEpochGroupsLoaded() {
	for id, g := range m.groups {
		g, ok := g.(epochGroup)
		if !ok {
			continue
		}
		m.updateGroupMetrics(g, counted{g.state(), g.size()})
		if loaded, isShare := g.(*shareGroup); isShare {
			loaded.awaitsHeartbeat = true
		}
		for mb := range g.baseMembers() {
			timeout := m.sessionTimeout(g)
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
