package main

import (
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Broker steps. Each returns false if it is not enabled, in which case it may have modified the state.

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
	for next < maxRecords && s.recordEpochs[next] != 0 {
		next++
	}
	if next == maxRecords || !s.remaining.spend(records) {
		return false
	}
	r := m.open(s, id)
	s.recordEpochs[next] = uint8(r.leader.Epoch)
	from := r.end
	r.append(next+1, r.leader.Epoch)
	r.leader.RecordAppend(from, now)
	r.advanceHighWatermark()
	r.save()
	return true
}

func fetch(m *model, s *state, id, _ uint8) bool {
	a, ok := m.fetch(s, id)
	if ok && a.epoch != 0 {
		m.handleResponse(s, id, a)
	}
	return ok
}

func fetchDelayed(m *model, s *state, id, _ uint8) bool {
	if s.remaining.remaining(delays) == 0 || s.nodes[id].response.epoch != 0 {
		return false
	}
	a, ok := m.fetch(s, id)
	s.nodes[id].response = a
	return ok && a.epoch != 0 && s.remaining.spend(delays)
}

// fetch sends a follower's fetch and returns the response, if any. A follower does not fetch while a response from
// the current epoch is in flight.
func (m *model) fetch(s *state, id uint8) (a fetchResponse, ok bool) {
	own := m.versions.all[s.nodes[id].version]
	if s.nodes[id].process != running || s.nodes[id].volumes.noLog || own.leader == brokers || own.leader == id ||
		!m.leads(s, own.leader) || s.nodes[id].response.epoch == own.leaderEpoch {
		return fetchResponse{}, false
	}
	follower := m.open(s, id)
	if !follower.isReadyToFetch(s.nodes[own.leader].hw) {
		return fetchResponse{}, false
	}
	report := follower.fetchRequest()
	leader := m.open(s, own.leader)
	a, responded := leader.serveFetch(report)
	leader.save()
	if !responded {
		a = fetchResponse{}
	}
	return a, true
}

// deliver applies a follower's in-flight response.
func deliver(m *model, s *state, id, _ uint8) bool {
	a := s.nodes[id].response
	if a.epoch == 0 {
		return false
	}
	s.nodes[id].response = fetchResponse{}
	m.handleResponse(s, id, a)
	return true
}

func (m *model) handleResponse(s *state, id uint8, a fetchResponse) {
	if r := m.open(s, id); !r.leads {
		r.handleResponse(a)
		r.save()
	}
}

func apply(m *model, s *state, id, _ uint8) bool {
	if s.nodes[id].process != running || s.nodes[id].version == s.newest {
		return false
	}
	r := m.open(s, id)
	r.applyMetadata(s.newest)
	r.save()
	return true
}

func propose(m *model, s *state, id, _ uint8) bool { return m.propose(s, id, 0) }

func shrink(m *model, s *state, id, lagging uint8) bool {
	return s.remaining.remaining(shrinks) > 0 && m.propose(s, id, 1<<(lagging-1)) && s.remaining.spend(shrinks)
}

func (m *model) propose(s *state, id uint8, lagging set) bool {
	if !m.leads(s, id) || s.nodes[id].inFlight {
		return false
	}
	r := m.open(s, id)
	a, needed := r.propose(lagging)
	if !needed {
		return false
	}
	r.save()
	s.nodes[id].pending = a
	return true
}

// decide has the controller decide a proposal. The response arrives immediately; a delay would only keep the
// proposed replicas in the maximal ISR, which is safe.
func decide(m *model, s *state, id, _ uint8) bool {
	a := s.nodes[id].pending
	if a.isr == 0 {
		return false
	}
	err := m.alter(s, id, a)
	s.nodes[id].pending = proposal{}
	r := m.open(s, id)
	r.recordOutcome(a, isr.OutcomeOf(err))
	r.save()
	return true
}

func decideLost(m *model, s *state, id, _ uint8) bool {
	a := s.nodes[id].lost
	if a.isr == 0 {
		return false
	}
	s.nodes[id].lost = proposal{}
	_ = m.alter(s, id, a)
	return true
}

// alter has the controller decide on a proposal.
func (m *model) alter(s *state, id uint8, a proposal) error {
	q := controllerRequest{kind: alter, from: id, proposal: a}
	switch {
	case m.disabled.partitionEpochs:
		q.kind = alterAnyEpoch
	case m.disabled.fencing:
		q.kind = alterFenced
	}
	if m.disabled.brokerEpochs {
		for i := range q.proposal.epochs {
			if q.proposal.epochs[i] != 0 {
				q.proposal.epochs[i] = m.newest(s).brokers[i].epoch
			}
		}
	}
	if code := m.callController(s, q).code; code != 0 {
		return code
	}
	return nil
}

func timeOutProposal(m *model, s *state, id, _ uint8) bool {
	a := s.nodes[id].pending
	if a.isr == 0 || s.nodes[id].lost.isr != 0 || !s.remaining.spend(unknown) {
		return false
	}
	outcome := isr.Unknown
	if m.disabled.unknownOutcome {
		outcome = isr.Rejected
	}
	r := m.open(s, id)
	r.recordOutcome(a, outcome)
	r.save()
	s.nodes[id].pending, s.nodes[id].lost = proposal{}, a
	return true
}

// crash kills a process, leaving the given number of records and the latest checkpoints on disk.
func crash(m *model, s *state, id, surviving uint8) bool {
	return s.remaining.spend(crashes) && m.crash(s, id, surviving, true)
}

// crashWithoutCheckpoints also loses the checkpoints: the high watermark is reset and leader epochs are rebuilt from
// the records.
func crashWithoutCheckpoints(m *model, s *state, id, surviving uint8) bool {
	return s.remaining.spend(crashes) && m.crash(s, id, surviving, false)
}

// crash kills a running process. It returns false unless the surviving records include all that were flushed.
func (m *model) crash(s *state, id, surviving uint8, checkpoints bool) bool {
	n := &s.nodes[id]
	if n.process != running || surviving < n.flushed || surviving > n.end {
		return false
	}
	r := m.open(s, id)
	r.truncate(record.Offset(surviving))
	if !checkpoints {
		r.hw = 0
		r.epochs.Entries = r.epochs.Entries[:0]
	}
	for o := range r.end {
		r.epochs.Reconcile(record.LeaderEpoch(s.recordEpochs[r.records[o]-1]), o, o)
	}
	*n = node{process: crashed, volumes: n.volumes}
	r.disk.save(n)
	m.flushLog(n) // Replicas.prepareRecoveredLog does so before the broker serves
	return true
}

func beginStop(m *model, s *state, id, _ uint8) bool {
	return m.leased(s, id) && !m.newest(s).brokers[id].shuttingDown && s.remaining.spend(stops) &&
		m.callController(s, controllerRequest{kind: shutDown, from: id}).code == 0
}

func stop(m *model, s *state, id, _ uint8) bool {
	n := &s.nodes[id]
	if n.process != running || !m.newest(s).brokers[id].shuttingDown {
		return false
	}
	r := m.open(s, id)
	*n = node{process: stopped, volumes: n.volumes}
	r.disk.save(n)
	m.flushLog(n)
	return true
}

// start starts a broker that is down, at the first metadata version with its new registration.
func start(m *model, s *state, id, _ uint8) bool {
	n := &s.nodes[id]
	if n.process == running {
		return false
	}
	q := controllerRequest{kind: register, from: id, volume: n.volumes.attached}
	if n.process == stopped || m.disabled.uncleanRestart {
		q.kind = registerClean
	}
	if m.callController(s, q).code != 0 {
		return false
	}
	n.process, n.version = running, s.newest
	return true
}
