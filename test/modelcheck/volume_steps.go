package main

// Steps that replace a broker's log directory. Each returns false if it is not enabled.
//
// A directory that was rolled back to a snapshot gets a new ID before its broker registers, so it is also just another
// volume with an outdated log.

// swapVolume restarts a broker on its other volume. The detached one keeps every record.
func swapVolume(m *model, s *state, id, _ uint8) bool {
	if !s.remaining.spend(swaps) {
		return false
	}
	n := &s.nodes[id]
	next := n.volumes.detached
	*n = node{
		process: crashed, // a clean shutdown marker on the other volume is from an earlier broker epoch
		log:     next.log, end: next.end, hw: next.hw, epochs: next.epochs,
		volumes: volumes{
			attached: 1 - n.volumes.attached,
			noLog:    !next.exists,
			detached: detachedLog{exists: !n.volumes.noLog, log: n.log, end: n.end, hw: n.hw, epochs: n.epochs},
		},
	}
	m.flushLog(n)
	return start(m, s, id, 0)
}

// createLog creates an empty log on a new volume, under the conditions of Replicas.canStartEmpty.
func createLog(m *model, s *state, id, _ uint8) bool {
	n, newest := &s.nodes[id], m.newest(s)
	if n.process != running || !n.volumes.noLog || newest.isr == 0 || (newest.isr | newest.elr).has(id) {
		return false
	}
	n.volumes.noLog = false
	return true
}

// reportVolume tells the controller which volume holds the log, or that there is no log. It does so in every state, so
// the controller alone must keep an outdated log from being elected.
func reportVolume(m *model, s *state, id, _ uint8) bool {
	n, before := &s.nodes[id], s.newest
	q := controllerRequest{kind: assign, from: id, volume: n.volumes.attached}
	if n.volumes.noLog {
		q.volume = lostVolume
	}
	if n.process != running || m.newest(s).assigned[id] == q.volume {
		return false
	}
	if m.disabled.directories {
		q.kind = assignAsMove
	}
	m.callController(s, q)
	return s.newest != before
}
