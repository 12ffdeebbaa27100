package main

import "fmt"

// Steps that flush a log or cut the power of all brokers. Each returns false if it is not enabled.

// flush advances a replica's flushed offset by one record. As in Partition.onFlush, a leader may then advance its high
// watermark.
func flush(m *model, s *state, id, _ uint8) bool {
	if n := &s.nodes[id]; n.process != running || n.flushed == n.end {
		return false
	}
	r := m.open(s, id)
	r.flushed++
	if r.leads {
		r.advanceHighWatermark()
	}
	r.save()
	return true
}

// flushLog flushes the whole log of a broker that is down. Outside the durable mode the model does not track flushes,
// so any record can be lost in a crash.
func (m *model) flushLog(n *node) {
	if m.durable {
		n.flushed = n.end
	}
}

// addOutageSteps adds a power failure of all brokers for each combination of surviving records. Separate crashes reach
// the same states, but a budget for three of them also allows far more histories in which the crashes do not overlap.
func (m *model) addOutageSteps() {
	const lengths = maxRecords + 1
	for i := range uint8(lengths * lengths * lengths) {
		surviving := [brokers]uint8{i % lengths, i / lengths % lengths, i / lengths / lengths}
		for _, checkpoints := range []bool{true, false} {
			description := fmt.Sprintf("all brokers lose power; their disks have %v records", surviving)
			if !checkpoints {
				description += ", and no checkpoints"
			}
			m.steps = append(m.steps, step{description: description, broker: brokers, do: func(m *model, s *state, _, _ uint8) bool {
				return m.crashAll(s, surviving, checkpoints)
			}})
		}
	}
}

// crashAll kills every running process at once. The log of a broker that is already down does not change.
func (m *model) crashAll(s *state, surviving [brokers]uint8, checkpoints bool) bool {
	if !s.remaining.spend(outages) {
		return false
	}
	for id := range uint8(brokers) {
		n := &s.nodes[id]
		isUnchanged := n.process != running && surviving[id] == n.end
		if !isUnchanged && !m.crash(s, id, surviving[id], checkpoints) {
			return false
		}
	}
	return true
}
