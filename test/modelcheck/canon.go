package main

import "math/bits"

// epochs collects which epochs of one kind a state has, a bit for each.
type epochSet uint64

func (e *epochSet) add(epoch uint8) { *e |= 1 << epoch }

// dense tells whether no epoch between 1 and the greatest is missing. Bit 0 stands for none.
func (e epochSet) dense() bool { return e>>1&(e>>1+1) == 0 }

// rank is how many epochs up to the given one there are: 0 for none.
func (e epochSet) rank(epoch uint8) uint8 {
	return uint8(bits.OnesCount64(uint64(e >> 1 & (1<<epoch - 1))))
}

// naming holds all that numbers stand for in a state.
type naming struct {
	leaderEpochs    epochSet
	partitionEpochs epochSet
	brokerEpochs    [brokers]epochSet
}

// settle gives a state its one form: two that differ only in what nothing depends on become equal. Epochs
// are only ever compared, so they are numbered without gaps; records are numbered in the order in which the
// logs have them, and those that are nowhere are forgotten.
func (m *model) settle(s *state) {
	for id := range uint8(brokers) {
		n := &s.nodes[id]
		switch {
		case n.process != running:
			n.version = 0
		case !m.leads(s, id):
			if m.idles(s, id) {
				n.version = s.newest
			}
			n.version = m.versions.seenBy(n.version, id)
		}
	}
	for id := range uint8(brokers) {
		if m.leads(s, id) && m.isAlone(s, id) {
			r := m.open(s, id)
			r.adopt(s.newest)
			r.save()
			s.nodes[id].version = m.versions.seenBy(s.newest, id)
		}
	}
	s.renumberRecords()
	var of naming
	m.collect(s, &of)
	dense := of.leaderEpochs.dense() && of.partitionEpochs.dense()
	for _, e := range of.brokerEpochs {
		dense = dense && e.dense()
	}
	if !dense && !m.telling {
		m.renumberEpochs(s, &of)
	}
}

// idles tells whether a follower can do nothing before it applies the newest metadata, in which it doesn't
// lead either: no broker leads in its epoch any more. It applies the metadata at once then, for whatever
// may follow if it does so later may follow now.
func (m *model) idles(s *state, id uint8) bool {
	own, newest := m.versions.all[s.nodes[id].version], m.newest(s)
	if newest.leader == id || s.nodes[id].answer.epoch != 0 || m.without.truncation {
		return false
	}
	return own.leaderEpoch == newest.leaderEpoch || own.leader == brokers || !m.leads(s, own.leader) ||
		m.versions.all[s.nodes[own.leader].version].leaderEpoch != own.leaderEpoch
}

// isAlone tells whether a leader that was replaced can do nothing before it applies the newest metadata:
// it has no followers left, cannot confirm its leadership, and waits for no response. Without a lease it
// could still append records that are never committed, but it could also have done so before it was replaced.
func (m *model) isAlone(s *state, id uint8) bool {
	n, newest := &s.nodes[id], m.newest(s)
	epoch := m.versions.all[n.version].leaderEpoch
	if newest.leader == id || newest.leaderEpoch == epoch || n.ask.isr != 0 || n.lost.isr != 0 ||
		s.left.of(records) > 0 && m.leased(s, id) || m.without != (rules{}) || m.confirms(s, id, 0) {
		return false
	}
	for other := range s.nodes {
		if of := &s.nodes[other]; uint8(other) != id && of.process == running &&
			m.versions.all[of.version].leaderEpoch == epoch {
			return false
		}
	}
	return true
}

func (s *state) renumberRecords() {
	var to [maxRecords + 1]uint8
	next := uint8(0)
	visit := func(records *[maxRecords]uint8) {
		for i, r := range records {
			if r != 0 && to[r] == 0 {
				next++
				to[r] = next
			}
			records[i] = to[r]
		}
	}
	visit(&s.committed)
	for id := range s.nodes {
		visit(&s.nodes[id].log)
		visit(&s.nodes[id].answer.records)
	}
	wrote := s.wrote
	s.wrote = [maxRecords]uint8{}
	for i, epoch := range wrote {
		if n := to[i+1]; n != 0 {
			s.wrote[n-1] = epoch
		}
	}
}

// collect notes which epochs a state has.
func (m *model) collect(s *state, of *naming) {
	for _, e := range s.wrote {
		of.leaderEpochs.add(e)
	}
	for id := range s.nodes {
		s.nodes[id].collect(of)
	}
	for _, n := range s.versions() {
		v := m.versions.all[n]
		of.leaderEpochs.add(v.leaderEpoch)
		of.partitionEpochs.add(v.partitionEpoch)
		for id, b := range v.brokers {
			of.brokerEpochs[id].add(b.epoch)
		}
	}
}

func (n *node) collect(of *naming) {
	for _, e := range n.epochs {
		of.leaderEpochs.add(e >> 2)
	}
	if n.answer.epoch != 0 {
		of.leaderEpochs.add(n.answer.epoch)
		of.leaderEpochs.add(n.answer.partEpoch)
	}
	for _, a := range [...]*ask{&n.ask, &n.lost} {
		if a.isr == 0 {
			continue
		}
		of.leaderEpochs.add(a.leaderEpoch)
		of.partitionEpochs.add(a.partitionEpoch)
		for id, e := range a.epochs {
			of.brokerEpochs[id].add(e)
		}
	}
	for id := range n.others {
		of.brokerEpochs[id].add(n.others[id].epoch)
	}
}

// versions are those of the controller and of the brokers.
func (s *state) versions() [brokers + 1]uint16 {
	return [...]uint16{s.newest, s.nodes[0].version, s.nodes[1].version, s.nodes[2].version}
}

func (m *model) renumberEpochs(s *state, of *naming) {
	for i, e := range s.wrote {
		s.wrote[i] = of.leaderEpochs.rank(e)
	}
	s.newest = m.renumberVersion(s.newest, of)
	for id := range s.nodes {
		n := &s.nodes[id]
		n.version = m.renumberVersion(n.version, of)
		n.renumberEpochs(of)
	}
}

func (n *node) renumberEpochs(of *naming) {
	for i, e := range n.epochs {
		n.epochs[i] = of.leaderEpochs.rank(e>>2)<<2 | e&3
	}
	n.answer.epoch = of.leaderEpochs.rank(n.answer.epoch)
	n.answer.partEpoch = of.leaderEpochs.rank(n.answer.partEpoch)
	for _, a := range [...]*ask{&n.ask, &n.lost} {
		a.leaderEpoch = of.leaderEpochs.rank(a.leaderEpoch)
		a.partitionEpoch = of.partitionEpochs.rank(a.partitionEpoch)
		for id, e := range a.epochs {
			a.epochs[id] = of.brokerEpochs[id].rank(e)
		}
	}
	for id := range n.others {
		n.others[id].epoch = of.brokerEpochs[id].rank(n.others[id].epoch)
	}
}

func (m *model) renumberVersion(n uint16, of *naming) uint16 {
	v := m.versions.all[n].version
	v.leaderEpoch = of.leaderEpochs.rank(v.leaderEpoch)
	v.partitionEpoch = of.partitionEpochs.rank(v.partitionEpoch)
	for id := range v.brokers {
		v.brokers[id].epoch = of.brokerEpochs[id].rank(v.brokers[id].epoch)
	}
	return m.versions.number(v)
}
