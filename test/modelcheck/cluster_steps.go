package main

// Controller steps. Each returns false if it is not enabled.

func fenceDead(m *model, s *state, id, _ uint8) bool {
	return s.nodes[id].process != running && !m.newest(s).brokers[id].fenced &&
		m.callController(s, controllerRequest{kind: fence, from: id}).code == 0
}

func fenceLive(m *model, s *state, id, _ uint8) bool {
	return s.nodes[id].process == running && !m.newest(s).brokers[id].fenced && s.remaining.spend(fences) &&
		m.callController(s, controllerRequest{kind: fence, from: id}).code == 0
}

// unfenceBroker unfences a broker that has applied the metadata up to its fencing.
func unfenceBroker(m *model, s *state, id, _ uint8) bool {
	n := &s.nodes[id]
	return n.process == running && m.newest(s).brokers[id].fenced && !m.newest(s).brokers[id].shuttingDown &&
		m.versions.all[n.version].brokers[id].fenced && m.callController(s, controllerRequest{kind: unfence, from: id}).code == 0
}

func electLeader(m *model, s *state, _, _ uint8) bool {
	if m.newest(s).leader != brokers {
		return false
	}
	before := s.newest
	m.callController(s, controllerRequest{kind: elect})
	if s.newest == before && m.canCompareLogs(s) {
		m.callController(s, controllerRequest{kind: electLongest, from: m.findLongestLog(s)})
	}
	if m.disabled.cleanElection && s.newest == before {
		m.callController(s, controllerRequest{kind: electUnclean})
	}
	return s.newest != before
}

// reportStall has the controller move the leadership off a broker whose disk has stalled, and remove the broker from
// the ISR. The stall itself needs no step, because no history has to include a flush.
func reportStall(m *model, s *state, id, _ uint8) bool {
	before := s.newest
	if s.nodes[id].process != running || !s.remaining.spend(stalls) {
		return false
	}
	m.callController(s, controllerRequest{kind: excludeStalled, from: id})
	return s.newest != before
}

func electPreferredLeader(m *model, s *state, _, _ uint8) bool {
	before := s.newest
	if !s.remaining.spend(elections) {
		return false
	}
	m.callController(s, controllerRequest{kind: electPreferred})
	return s.newest != before
}
