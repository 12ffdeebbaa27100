package main

import (
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// The steps of a broker. Each returns false where it can't happen, and may have changed the state then.

// leased reports whether a broker holds the controller's lease, which ends before the broker is fenced
// (controller.Session). A leader accepts records with or without it.
func (m *model) leased(s *state, id uint8) bool {
	return s.nodes[id].process == running && !m.versions.all[s.nodes[id].version].brokers[id].fenced &&
		!m.newest(s).brokers[id].fenced
}

func produce(m *model, s *state, id, _ uint8) bool {
	if !m.leads(s, id) || s.nodes[id].end == maxRecords {
		return false
	}
	next := uint8(0)
	for next < maxRecords && s.wrote[next] != 0 {
		next++
	}
	if next == maxRecords || !s.left.spend(records) {
		return false
	}
	r := m.open(s, id)
	s.wrote[next] = uint8(r.leader.Epoch)
	from := r.end
	r.append(next+1, r.leader.Epoch)
	r.leader.Grow(from, now)
	r.advance()
	r.save()
	return true
}

func fetch(m *model, s *state, id, _ uint8) bool {
	a, ok := m.fetch(s, id)
	if ok && a.epoch != 0 {
		m.take(s, id, a)
	}
	return ok
}

func fetchSlowly(m *model, s *state, id, _ uint8) bool {
	if s.left.of(delays) == 0 || s.nodes[id].answer.epoch != 0 {
		return false
	}
	a, ok := m.fetch(s, id)
	s.nodes[id].answer = a
	return ok && a.epoch != 0 && s.left.spend(delays)
}

// fetch has a follower fetch, and returns the answer if there is something to say. It doesn't fetch again
// while an answer is on its way, unless that is of an older epoch.
func (m *model) fetch(s *state, id uint8) (a answer, ok bool) {
	own := m.versions.all[s.nodes[id].version]
	if s.nodes[id].process != running || own.leader == brokers || own.leader == id ||
		!m.leads(s, own.leader) || s.nodes[id].answer.epoch == own.leaderEpoch {
		return answer{}, false
	}
	report := m.open(s, id).report()
	leader := m.open(s, own.leader)
	a, answered := leader.hear(report)
	leader.save()
	if !answered {
		a = answer{}
	}
	return a, true
}

// deliver has a follower take over the answer that is on its way.
func deliver(m *model, s *state, id, _ uint8) bool {
	a := s.nodes[id].answer
	if a.epoch == 0 {
		return false
	}
	s.nodes[id].answer = answer{}
	m.take(s, id, a)
	return true
}

func (m *model) take(s *state, id uint8, a answer) {
	if r := m.open(s, id); !r.leads {
		r.take(a)
		r.save()
	}
}

func apply(m *model, s *state, id, _ uint8) bool {
	if s.nodes[id].process != running || s.nodes[id].version == s.newest {
		return false
	}
	r := m.open(s, id)
	r.adopt(s.newest)
	r.save()
	return true
}

func propose(m *model, s *state, id, _ uint8) bool { return m.propose(s, id, 0) }

func shrink(m *model, s *state, id, lagging uint8) bool {
	return s.left.of(shrinks) > 0 && m.propose(s, id, 1<<(lagging-1)) && s.left.spend(shrinks)
}

func (m *model) propose(s *state, id uint8, lagging set) bool {
	if !m.leads(s, id) || s.nodes[id].asked {
		return false
	}
	r := m.open(s, id)
	a, wanted := r.propose(lagging)
	if !wanted {
		return false
	}
	r.save()
	s.nodes[id].ask = a
	return true
}

// decide has the controller decide on a proposal. The answer comes at once: until it does the leader
// counts whoever it proposed, which does no harm.
func decide(m *model, s *state, id, _ uint8) bool {
	a := s.nodes[id].ask
	if a.isr == 0 {
		return false
	}
	err := m.alter(s, id, a)
	s.nodes[id].ask = ask{}
	r := m.open(s, id)
	r.answered(a, isr.OutcomeOf(err))
	r.save()
	return true
}

func decideLost(m *model, s *state, id, _ uint8) bool {
	a := s.nodes[id].lost
	if a.isr == 0 {
		return false
	}
	s.nodes[id].lost = ask{}
	_ = m.alter(s, id, a)
	return true
}

// alter has the controller decide on a proposal.
func (m *model) alter(s *state, id uint8, a ask) error {
	q := question{kind: alter, from: id, ask: a}
	switch {
	case m.without.partitionEpochs:
		q.kind = alterAnyEpoch
	case m.without.fencing:
		q.kind = alterFenced
	}
	if m.without.brokerEpochs {
		for i := range q.ask.epochs {
			if q.ask.epochs[i] != 0 {
				q.ask.epochs[i] = m.newest(s).brokers[i].epoch
			}
		}
	}
	if code := m.ask(s, q).code; code != 0 {
		return code
	}
	return nil
}

func giveUp(m *model, s *state, id, _ uint8) bool {
	a := s.nodes[id].ask
	if a.isr == 0 || s.nodes[id].lost.isr != 0 || !s.left.spend(unknown) {
		return false
	}
	outcome := isr.Unknown
	if m.without.doubt {
		outcome = isr.Refused
	}
	r := m.open(s, id)
	r.answered(a, outcome)
	r.save()
	s.nodes[id].ask, s.nodes[id].lost = ask{}, a
	return true
}

// crash ends a process, after which its disk has so many records, and the newest checkpoints.
func crash(m *model, s *state, id, left uint8) bool { return m.crash(s, id, left, true) }

// crashBare does so without checkpoints: the high watermark isn't known, and the leader epochs are learnt
// from the records.
func crashBare(m *model, s *state, id, left uint8) bool { return m.crash(s, id, left, false) }

func (m *model) crash(s *state, id, left uint8, checkpoints bool) bool {
	n := &s.nodes[id]
	if n.process != running || left > n.end || !s.left.spend(crashes) {
		return false
	}
	r := m.open(s, id)
	r.truncate(record.Offset(left))
	if !checkpoints {
		r.hw = 0
		r.epochs.Entries = r.epochs.Entries[:0]
	}
	for o := range r.end {
		r.epochs.Learn(record.LeaderEpoch(s.wrote[r.records[o]-1]), o, o)
	}
	*n = node{process: crashed}
	r.disk.save(n)
	return true
}

func beginStop(m *model, s *state, id, _ uint8) bool {
	return m.leased(s, id) && !m.newest(s).brokers[id].leaving && s.left.spend(stops) &&
		m.ask(s, question{kind: leave, from: id}).code == 0
}

func stop(m *model, s *state, id, _ uint8) bool {
	n := &s.nodes[id]
	if n.process != running || !m.newest(s).brokers[id].leaving {
		return false
	}
	r := m.open(s, id)
	*n = node{process: stopped}
	r.disk.save(n)
	return true
}

// start starts a broker that is down. It acts by the first version of the metadata that has its new
// registration.
func start(m *model, s *state, id, _ uint8) bool {
	n := &s.nodes[id]
	if n.process == running {
		return false
	}
	q := question{kind: register, from: id}
	if n.process == stopped || m.without.uncleanRestart {
		q.kind = registerClean
	}
	if m.ask(s, q).code != 0 {
		return false
	}
	n.process, n.version = running, s.newest
	return true
}
