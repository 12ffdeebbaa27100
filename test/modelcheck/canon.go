package main

import "math/bits"

// epochSet is a bit set of the epochs of one kind in a state.
type epochSet uint64

func (e *epochSet) add(epoch uint8) { *e |= 1 << epoch }

// dense reports whether the set has no gaps between 1 and its maximum. Bit 0 means no epoch.
func (e epochSet) dense() bool { return e>>1&(e>>1+1) == 0 }

// rank returns the number of epochs in the set up to the given one, or 0 for no epoch.
func (e epochSet) rank(epoch uint8) uint8 {
	return uint8(bits.OnesCount64(uint64(e >> 1 & (1<<epoch - 1))))
}

// epochsInUse holds all epochs that occur in a state.
type epochsInUse struct {
	leaderEpochs    epochSet
	partitionEpochs epochSet
	brokerEpochs    [brokers]epochSet
}

// canonicalize normalizes a state so that equivalent states compare equal. Epochs are only compared, so they are
// renumbered without gaps. Records are renumbered in log order, and unreferenced ones are dropped.
func (m *model) canonicalize(s *state) {
	for id := range uint8(brokers) {
		n := &s.nodes[id]
		switch {
		case n.process != running:
			n.version = 0
		case !m.leads(s, id):
			if m.isIdleFollower(s, id) {
				n.version = s.newest
			}
			n.version = m.versions.seenBy(n.version, id)
		}
	}
	for id := range uint8(brokers) {
		if m.leads(s, id) && m.isAbandonedLeader(s, id) {
			r := m.open(s, id)
			r.applyMetadata(s.newest)
			r.save()
			s.nodes[id].version = m.versions.seenBy(s.newest, id)
		}
	}
	s.renumberRecords()
	var used epochsInUse
	m.collect(s, &used)
	dense := used.leaderEpochs.dense() && used.partitionEpochs.dense()
	for _, e := range used.brokerEpochs {
		dense = dense && e.dense()
	}
	if !dense && !m.tracing {
		m.renumberEpochs(s, &used)
	}
}

// isIdleFollower reports whether a follower can do nothing until it applies the newest metadata, in which it does
// not lead either, because no broker leads its epoch any more. Applying the metadata immediately then loses no
// behaviors.
func (m *model) isIdleFollower(s *state, id uint8) bool {
	own, newest := m.versions.all[s.nodes[id].version], m.newest(s)
	if newest.leader == id || s.nodes[id].response.epoch != 0 || m.disabled.truncation {
		return false
	}
	return own.leaderEpoch == newest.leaderEpoch || own.leader == brokers || !m.leads(s, own.leader) ||
		m.versions.all[s.nodes[own.leader].version].leaderEpoch != own.leaderEpoch
}

// isAbandonedLeader reports whether a replaced leader can do nothing until it applies the newest metadata: it has no
// followers, cannot confirm its leadership and awaits no response. Without a lease it could still append records
// that are never committed, but it could also have done so before it was replaced.
func (m *model) isAbandonedLeader(s *state, id uint8) bool {
	n, newest := &s.nodes[id], m.newest(s)
	epoch := m.versions.all[n.version].leaderEpoch
	if m.durable && n.flushed < n.end { // a flush may still advance its high watermark
		return false
	}
	if newest.leader == id || newest.leaderEpoch == epoch || n.pending.isr != 0 || n.lost.isr != 0 ||
		s.remaining.remaining(records) > 0 && m.leased(s, id) || m.disabled != (rules{}) || m.confirms(s, id, 0) {
		return false
	}
	for other := range s.nodes {
		if peer := &s.nodes[other]; uint8(other) != id && peer.process == running &&
			m.versions.all[peer.version].leaderEpoch == epoch {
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
		visit(&s.nodes[id].response.records)
		visit(&s.nodes[id].volumes.detached.log)
	}
	wrote := s.recordEpochs
	s.recordEpochs = [maxRecords]uint8{}
	for i, epoch := range wrote {
		if n := to[i+1]; n != 0 {
			s.recordEpochs[n-1] = epoch
		}
	}
}

// collect adds the epochs of a state to used.
func (m *model) collect(s *state, used *epochsInUse) {
	for _, e := range s.recordEpochs {
		used.leaderEpochs.add(e)
	}
	for id := range s.nodes {
		s.nodes[id].collect(used)
	}
	for _, n := range s.versions() {
		v := m.versions.all[n]
		used.leaderEpochs.add(v.leaderEpoch)
		used.partitionEpochs.add(v.partitionEpoch)
		for id, b := range v.brokers {
			used.brokerEpochs[id].add(b.epoch)
		}
	}
}

func (n *node) collect(used *epochsInUse) {
	for _, e := range n.epochs {
		used.leaderEpochs.add(e >> 2)
	}
	for _, e := range n.volumes.detached.epochs {
		used.leaderEpochs.add(e >> 2)
	}
	if n.response.epoch != 0 {
		used.leaderEpochs.add(n.response.epoch)
		used.leaderEpochs.add(n.response.divergingEpoch)
	}
	for _, a := range [...]*proposal{&n.pending, &n.lost} {
		if a.isr == 0 {
			continue
		}
		used.leaderEpochs.add(a.leaderEpoch)
		used.partitionEpochs.add(a.partitionEpoch)
		for id, e := range a.epochs {
			used.brokerEpochs[id].add(e)
		}
	}
	for id := range n.followers {
		used.brokerEpochs[id].add(n.followers[id].epoch)
	}
}

// versions returns the metadata versions of the controller and the brokers.
func (s *state) versions() [brokers + 1]uint16 {
	return [...]uint16{s.newest, s.nodes[0].version, s.nodes[1].version, s.nodes[2].version}
}

func (m *model) renumberEpochs(s *state, used *epochsInUse) {
	for i, e := range s.recordEpochs {
		s.recordEpochs[i] = used.leaderEpochs.rank(e)
	}
	s.newest = m.renumberVersion(s.newest, used)
	for id := range s.nodes {
		n := &s.nodes[id]
		n.version = m.renumberVersion(n.version, used)
		n.renumberEpochs(used)
	}
}

func (n *node) renumberEpochs(used *epochsInUse) {
	for i, e := range n.epochs {
		n.epochs[i] = used.leaderEpochs.rank(e>>2)<<2 | e&3
	}
	for i, e := range n.volumes.detached.epochs {
		n.volumes.detached.epochs[i] = used.leaderEpochs.rank(e>>2)<<2 | e&3
	}
	n.response.epoch = used.leaderEpochs.rank(n.response.epoch)
	n.response.divergingEpoch = used.leaderEpochs.rank(n.response.divergingEpoch)
	for _, a := range [...]*proposal{&n.pending, &n.lost} {
		a.leaderEpoch = used.leaderEpochs.rank(a.leaderEpoch)
		a.partitionEpoch = used.partitionEpochs.rank(a.partitionEpoch)
		for id, e := range a.epochs {
			a.epochs[id] = used.brokerEpochs[id].rank(e)
		}
	}
	for id := range n.followers {
		n.followers[id].epoch = used.brokerEpochs[id].rank(n.followers[id].epoch)
	}
}

func (m *model) renumberVersion(n uint16, used *epochsInUse) uint16 {
	v := m.versions.all[n].version
	v.leaderEpoch = used.leaderEpochs.rank(v.leaderEpoch)
	v.partitionEpoch = used.partitionEpochs.rank(v.partitionEpoch)
	for id := range v.brokers {
		v.brokers[id].epoch = used.brokerEpochs[id].rank(v.brokers[id].epoch)
	}
	return m.versions.number(v)
}
