package main

import (
	"fmt"
	"math/bits"
	"strings"

	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

func (s set) len() int { return bits.OnesCount8(uint8(s)) }

// fail records the first invariant violation of a step.
func (m *model) fail(format string, args ...any) {
	if m.violation == "" {
		m.violation = fmt.Sprintf(format, args...)
	}
}

// checkInvariants updates the committed records and checks all invariants of a state.
func (m *model) checkInvariants(s *state) {
	for id := range uint8(brokers) {
		n := &s.nodes[id]
		m.checkCommittedUnchanged(s, id, n.log, n.hw)
		for o := range n.hw {
			s.committed[o] = n.log[o]
		}
	}
	m.checkCommittedStored(s)
	newest := m.newest(s)
	for id := range uint8(brokers) {
		n := &s.nodes[id]
		if n.process != running {
			continue
		}
		if (newest.isr | newest.elr).has(id) && newest.assigned[id] == n.volumes.attached {
			m.checkHasCommitted(s, id)
		}
		if m.leads(s, id) && m.versions.all[n.version].leaderEpoch == newest.leaderEpoch {
			m.checkMonotonicEnd(s, id)
		} else if m.leads(s, id) {
			m.checkReplaced(s, id)
		}
	}
}

// checkReplaced checks that a leader whose successor has been elected cannot confirm its leadership. The
// check starts in this state, and every broker that is still in the leader's epoch acknowledges it, except
// for the successor, which may apply the metadata first.
func (m *model) checkReplaced(s *state, id uint8) {
	epoch, successor := m.versions.all[s.nodes[id].version].leaderEpoch, m.newest(s).leader
	replaced := successor != id && successor != brokers
	var followers set
	for other := range uint8(brokers) {
		n := &s.nodes[other]
		if other == id || n.process != running {
			continue
		}
		switch own := m.versions.all[n.version].leaderEpoch; {
		case own <= epoch && other != successor:
			followers |= 1 << other
		case own > epoch && m.leads(s, other):
			replaced = true
		}
	}
	if replaced && m.confirms(s, id, followers) {
		m.fail("broker %d confirms its leadership after another leader was elected", id+1)
	}
}

// confirms reports whether a leader's next round is confirmed if only the given followers acknowledge it.
func (m *model) confirms(s *state, id uint8, followers set) bool {
	r := m.open(s, id)
	l, state := isr.Leader{Round: 1}, r.state
	for other := range uint8(brokers) {
		fetched := s.nodes[id].followers[other].known && s.nodes[id].followers[other].end >= 0
		if followers.has(other) || m.disabled.rounds && fetched {
			l.Followers = append(l.Followers, &isr.Progress{ID: brokerID(other), Round: l.Round})
		}
	}
	if m.disabled.proposedConfirm {
		state.ISRState.Proposed = nil
	}
	if m.disabled.eligibleConfirm {
		state.ISRState.ELR = nil
	}
	return l.ConfirmedRound(&state, false) == l.Round
}

// checkCommittedUnchanged checks that a broker exposes the committed record at each offset below hw.
func (m *model) checkCommittedUnchanged(s *state, id uint8, log [maxRecords]uint8, hw uint8) {
	for o := range hw {
		if c := s.committed[o]; c != 0 && c != log[o] {
			m.fail("broker %d exposes record %d at offset %d, where record %d was committed", id+1, log[o], o, c)
		}
	}
}

// checkCommittedStored checks that each committed record is in some log, even if no replica is electable.
func (m *model) checkCommittedStored(s *state) {
	for o, r := range s.committed {
		isStored := r == 0
		for id := range s.nodes {
			n := &s.nodes[id]
			isStored = isStored || n.log[o] == r || n.volumes.detached.log[o] == r
		}
		if !isStored {
			m.fail("no broker has record %d, committed at offset %d", r, o)
		}
	}
}

// checkHasCommitted checks that an electable replica has all committed records.
func (m *model) checkHasCommitted(s *state, id uint8) {
	for o, r := range s.committed {
		if r != 0 && s.nodes[id].log[o] != r {
			m.fail("broker %d is electable but lacks record %d, committed at offset %d", id+1, r, o)
		}
	}
}

// checkMonotonicEnd checks that the latest offset reported to clients never decreases. A leader reports it once its
// high watermark reaches the epoch start offset (KIP-207).
func (m *model) checkMonotonicEnd(s *state, id uint8) {
	n := &s.nodes[id]
	if n.hw >= n.start && n.hw < maxRecords && s.committed[n.hw] != 0 {
		m.fail("broker %d reports latest offset %d, below an already committed record", id+1, n.hw)
	}
}

// checkReplicaCount checks that newly committed records are on at least min.insync.replicas replicas, including the
// leader.
func (m *model) checkReplicaCount(r *replica, from record.Offset) {
	for o := from; o < r.hw; o++ {
		copies := 1
		for _, other := range r.leader.Followers {
			if other.End > o {
				copies++
			}
		}
		if copies < m.versions.minISR {
			m.fail("broker %d commits record %d, which no other broker has fetched", r.id+1, r.records[o])
		}
	}
}

// describe formats a state with one line for the controller and one per broker.
func (m *model) describe(s *state) string {
	var b strings.Builder
	v := m.newest(s)
	fmt.Fprintf(&b, "      controller: leader %d in epoch %d, ISR %v, ELR %v, partition epoch %d",
		leaderID(v.leader), v.leaderEpoch, idsOf(v.isr), idsOf(v.elr), v.partitionEpoch)
	if v.lastELR != 0 {
		fmt.Fprintf(&b, ", last known ELR %v", idsOf(v.lastELR))
	}
	for id, broker := range v.brokers {
		if broker.fenced {
			fmt.Fprintf(&b, ", %d fenced", id+1)
		}
	}
	b.WriteByte('\n')
	for id := range uint8(brokers) {
		b.WriteString(m.describeNode(s, id))
	}
	return b.String()
}

func (m *model) describeNode(s *state, id uint8) string {
	n := &s.nodes[id]
	r := m.open(s, id)
	role := fmt.Sprintf("follows %d in epoch %d", r.state.Leader, r.state.Epoch)
	switch {
	case n.process != running:
		role = "is down"
	case r.leads:
		role = fmt.Sprintf("leads in epoch %d, which begins at %d", r.state.Epoch, r.leader.Start)
	case r.image.leader == brokers:
		role = "knows no leader"
	}
	out := fmt.Sprintf("      broker %d %s: records %v, high watermark %d, epochs", id+1, role, n.log[:n.end],
		n.hw)
	for _, e := range r.epochs.Entries {
		out += fmt.Sprintf(" %d@%d", e.Epoch, e.Start)
	}
	if m.durable {
		out += fmt.Sprintf("; flushed to %d", n.flushed)
	}
	if assigned := m.newest(s).assigned[id]; assigned != 0 || n.volumes.attached != 0 {
		out += fmt.Sprintf("; on volume %d, assigned to %s", n.volumes.attached, [...]string{"0", "1", "none"}[assigned])
	}
	if r.leads {
		out += fmt.Sprintf("; ISR %v", r.state.ISRState.ISR)
		if len(r.state.ISRState.Proposed) > 0 {
			out += fmt.Sprintf(", proposed %v", r.state.ISRState.Proposed)
		}
		for _, o := range r.leader.Followers {
			out += fmt.Sprintf(", %d at %d", o.ID, o.End)
		}
	}
	return out + "\n"
}
