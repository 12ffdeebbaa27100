package main

import (
	"fmt"
	"math/bits"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

func (s set) len() int { return bits.OnesCount8(uint8(s)) }

// fail notes the invariant that a step breaks. The first one counts.
func (m *model) fail(format string, args ...any) {
	if m.bad == "" {
		m.bad = fmt.Sprintf(format, args...)
	}
}

// judge notes what is committed, and which invariant a state breaks.
func (m *model) judge(s *state) {
	for id := range uint8(brokers) {
		n := &s.nodes[id]
		m.checkShown(s, id, n.log, n.hw)
		for o := range n.hw {
			s.committed[o] = n.log[o]
		}
	}
	newest := m.newest(s)
	for id := range uint8(brokers) {
		n := &s.nodes[id]
		if n.process != running {
			continue
		}
		if (newest.isr | newest.elr).has(id) {
			m.checkWhole(s, id)
		}
		if m.leads(s, id) && m.versions.all[n.version].leaderEpoch == newest.leaderEpoch {
			m.checkEnd(s, id)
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
		fetched := s.nodes[id].others[other].known && s.nodes[id].others[other].end >= 0
		if followers.has(other) || m.without.rounds && fetched {
			l.Others = append(l.Others, &isr.Progress{ID: brokerID(other), Round: l.Round})
		}
	}
	if m.without.proposedConfirm {
		state.InSync.Proposed = nil
	}
	if m.without.eligibleConfirm {
		state.InSync.Eligible = nil
	}
	return l.ConfirmedRound(&state, false) == l.Round
}

// checkShown checks that what was committed at an offset stays what is there, on every broker.
func (m *model) checkShown(s *state, id uint8, log [maxRecords]uint8, hw uint8) {
	for o := range hw {
		if c := s.committed[o]; c != 0 && c != log[o] {
			m.fail("broker %d shows record %d at offset %d, where record %d was committed", id+1, log[o], o, c)
		}
	}
}

// checkWhole checks that who may lead has everything that is committed.
func (m *model) checkWhole(s *state, id uint8) {
	for o, r := range s.committed {
		if r != 0 && s.nodes[id].log[o] != r {
			m.fail("broker %d may lead, and lacks record %d, which was committed at offset %d", id+1, r, o)
		}
	}
}

// checkEnd checks that a leader which tells clients the end of the log tells no lower one than any before
// it: it does so once its high watermark has reached the start of its epoch (KIP-207).
func (m *model) checkEnd(s *state, id uint8) {
	n := &s.nodes[id]
	if n.hw >= n.start && n.hw < maxRecords && s.committed[n.hw] != 0 {
		m.fail("broker %d tells clients that the log ends at %d, which was committed before", id+1, n.hw)
	}
}

// checkPlaces checks that what a leader commits was fetched by as many replicas as min.insync.replicas asks
// for, itself included.
func (m *model) checkPlaces(r *replica, from record.Offset) {
	for o := from; o < r.hw; o++ {
		places := 1
		for _, other := range r.leader.Others {
			if other.End > o {
				places++
			}
		}
		if places < config.MinISR(0, r.state.Settled) {
			m.fail("broker %d commits record %d, which no other broker has fetched", r.id+1, r.records[o])
		}
	}
}

// describe is a state in words, one line for the controller and one for each broker.
func (m *model) describe(s *state) string {
	var b strings.Builder
	v := m.newest(s)
	fmt.Fprintf(&b, "      controller: leader %d in epoch %d, in sync %v, eligible %v, partition epoch %d",
		leaderID(v.leader), v.leaderEpoch, idsOf(v.isr), idsOf(v.elr), v.partitionEpoch)
	for id, of := range v.brokers {
		if of.fenced {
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
	if r.leads {
		out += fmt.Sprintf("; in sync %v", r.state.InSync.Agreed)
		if len(r.state.InSync.Proposed) > 0 {
			out += fmt.Sprintf(", maybe %v", r.state.InSync.Proposed)
		}
		for _, o := range r.leader.Others {
			out += fmt.Sprintf(", %d at %d", o.ID, o.End)
		}
	}
	return out + "\n"
}
