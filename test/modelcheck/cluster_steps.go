package main

// The steps of the controller. Each returns false where it can't happen.

func fenceGone(m *model, s *state, id, _ uint8) bool {
	return s.nodes[id].process != running && !m.newest(s).brokers[id].fenced &&
		m.ask(s, question{kind: fence, from: id}).code == 0
}

func fenceLiving(m *model, s *state, id, _ uint8) bool {
	return s.nodes[id].process == running && !m.newest(s).brokers[id].fenced && s.left.spend(fences) &&
		m.ask(s, question{kind: fence, from: id}).code == 0
}

// letIn unfences a broker, which has applied the metadata up to its fencing.
func letIn(m *model, s *state, id, _ uint8) bool {
	n := &s.nodes[id]
	return n.process == running && m.newest(s).brokers[id].fenced && !m.newest(s).brokers[id].leaving &&
		m.versions.all[n.version].brokers[id].fenced && m.ask(s, question{kind: unfence, from: id}).code == 0
}

func electOne(m *model, s *state, _, _ uint8) bool {
	if m.newest(s).leader != brokers {
		return false
	}
	before := s.newest
	m.ask(s, question{kind: elect})
	if m.without.cleanElection && s.newest == before {
		m.ask(s, question{kind: electUnclean})
	}
	return s.newest != before
}

func electPreferredOne(m *model, s *state, _, _ uint8) bool {
	before := s.newest
	if !s.left.spend(elections) {
		return false
	}
	m.ask(s, question{kind: electPreferred})
	return s.newest != before
}
