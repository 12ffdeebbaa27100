package balance

import (
	"slices"
	"time"
)

const (
	// maxBatch limits the moves that one round starts.
	maxBatch = 500

	// A broker sends and receives at least minMovesPerBroker partitions at a time, and more if they take less than
	// batchDuration at the rate limit. Moves then finish steadily, and a pause takes effect soon.
	minMovesPerBroker = 2
	maxMovesPerBroker = 64 // that it receives
	batchDuration     = 10 * time.Second

	// writeShare is the part of a copy's bandwidth that its partition's writes may take if it runs beside other copies.
	// The rest reduces its lag.
	writeShare = 0.5
)

// Scheduler decides which of a plan's moves run. It starts those that fit into the brokers' bandwidth, and reverts those
// that stall. What it has learned is lost with it, which only repeats the attempts. The zero value is ready to use.
//
// A round calls Observe, then Decide with the Scheduler in Cluster, and then Schedule.
type Scheduler struct {
	limit   int64 // reassignment.throttled.rate
	now     time.Time
	running []Move
	tracked map[partitionKey]*progress
	stalls
}

type partitionKey struct {
	topic     string
	partition int32
}

func (m *Move) key() partitionKey { return partitionKey{m.Topic, m.Partition} }

// A flow is one direction of a broker's copies. Each has the rate limit to itself.
type flow struct {
	broker  int32
	sending bool
}

// listFlows returns the flows of a move, once for each new replica that uses them. A new replica counts until the move
// has finished, because the limit is charged for its writes even after it has caught up.
func (m *Move) listFlows() (flows []flow) {
	for _, id := range m.NewReplicas() {
		flows = append(flows, flow{broker: m.Source, sending: true}, flow{broker: id})
	}
	return flows
}

// flowLoad is what the moves on a flow need.
type flowLoad struct {
	copies       int
	bytes        int64
	maxWriteRate float64
	draining     bool // a move on it has stalled, and gets the bandwidth as the others finish
}

type flowLoads map[flow]flowLoad

func (loads flowLoads) add(m *Move, drains bool) {
	flows := m.listFlows()
	for _, f := range flows {
		l := loads[f]
		l.copies++
		l.bytes += m.Bytes / int64(len(flows)/2)
		l.maxWriteRate = max(l.maxWriteRate, m.WriteRate)
		l.draining = l.draining || drains
		loads[f] = l
	}
}

// Schedule returns the moves to start, and the changes that revert the stalled replicas of running moves. The From of
// such a change is the running move's To, and its Problem says why. If paused is set, only urgent moves start. A planned
// move with Waiting set does not start.
//
// A move that is started may have fewer new replicas than planned. The next plan contains the rest.
func (s *Scheduler) Schedule(planned []Move, paused bool) (starts, reverts []Move) {
	reverts = s.revertStalled()
	reverted := make(map[partitionKey]bool)
	for i := range reverts {
		reverted[reverts[i].key()] = true
	}
	loads := make(flowLoads)
	active := make(map[partitionKey]*Move)
	for i := range s.running {
		m := &s.running[i]
		if !m.Waiting {
			active[m.key()] = m
		}
		if s.usesBandwidth(m) {
			loads.add(m, s.isStalled(m) || s.tracked[m.key()].onTrial)
		}
	}
	claimed := make(map[int32]bool)
	// A move that is likely to stall comes last, so that it does not keep the others waiting.
	for _, doubtful := range []bool{false, true} {
		for _, m := range planned {
			switch {
			case len(starts) == maxBatch:
				return starts, reverts
			case paused && !m.Urgent, m.Waiting, reverted[m.key()], s.isDoubtful(&m) != doubtful:
			case active[m.key()] != nil && !slices.ContainsFunc(active[m.key()].NewReplicas(), m.Removes):
				// It would add to the copies of a running move, which may have been reduced on purpose.
			case m.Reason == ReasonLeaderCount && (len(active) > 0 || planned[0].Reason != m.Reason):
				// The leader counts depend on where the replicas end up.
			case m.Sequential && !claimDestinations(&m, loads, claimed):
			case s.admit(&m, loads):
				starts = append(starts, m)
			}
		}
	}
	return starts, reverts
}

// claimDestinations reports whether it is a sequential move's turn: its new brokers receive no other copy, and no earlier
// move has claimed them. It claims them in any case, so that a smaller replica does not overtake one that has to wait.
func claimDestinations(m *Move, loads flowLoads, claimed map[int32]bool) bool {
	isNext := true
	for _, id := range m.NewReplicas() {
		isNext = isNext && !claimed[id] && loads[flow{broker: id}].copies == 0
		claimed[id] = true
	}
	return isNext
}

// admit adds m to loads if its flows have the bandwidth. It first reduces m to one new replica if its source cannot
// supply all of them at once.
//
// An idle flow admits any move. Write rates vary, so only an attempt shows that a move cannot finish.
func (s *Scheduler) admit(m *Move, loads flowLoads) bool {
	added := m.NewReplicas()
	source := flow{broker: m.Source, sending: true}
	if len(added) > 1 && !s.keepsUp(source, len(added), m.WriteRate) {
		m.To = m.limitTarget(added[:1])
		m.Bytes /= int64(len(added))
		added = added[:1]
	}
	for _, f := range m.listFlows() {
		l := loads[f]
		copies := 1
		if f.sending {
			copies = len(added)
		}
		hasFullBatch := l.copies >= minMovesPerBroker && float64(l.bytes) >= float64(s.limit)*batchDuration.Seconds()
		switch {
		case l.copies == 0:
		case l.draining, !f.sending && l.copies >= maxMovesPerBroker:
			return false
		case hasFullBatch && !(m.Urgent && f.sending): // redundancy must not wait for the source's other moves
			return false
		case !s.keepsUp(f, l.copies+copies, max(l.maxWriteRate, m.WriteRate)):
			return false
		}
	}
	loads.add(m, false)
	return true
}

// keepsUp reports whether an equal share of a flow among the given number of copies suffices for a write rate.
func (s *Scheduler) keepsUp(f flow, copies int, writeRate float64) bool {
	bandwidth := float64(s.limit)
	if measured, found := s.bandwidths[f]; found {
		bandwidth = min(bandwidth, measured)
	}
	return float64(copies)*writeRate <= writeShare*bandwidth
}

// limitTarget returns m.To with only the given new replicas. For each of the others, a replica that m removes stays, so
// the partition never has fewer replicas than both before and after m.
func (m *Move) limitTarget(added []int32) (target []int32) {
	if len(added) == 0 {
		return m.From
	}
	removed := slices.DeleteFunc(slices.Clone(m.From), func(id int32) bool { return slices.Contains(m.To, id) })
	// The planner puts a new replica in the place of the one that it replaces, so the two lists pair up in order.
	for _, id := range m.To {
		if slices.Contains(m.From, id) {
			target = append(target, id)
			continue
		}
		if slices.Contains(added, id) {
			target = append(target, id)
		} else if len(removed) > 0 {
			target = append(target, removed[0])
		}
		removed = removed[min(1, len(removed)):]
	}
	return target
}
