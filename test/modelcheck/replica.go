package main

import (
	"errors"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// replica is a node expanded into the types of the production protocol. It is loaded from a state and saved back.
// Its glue code mirrors replica.Partition and package replication.
type replica struct {
	m     *model
	s     *state
	id    uint8
	node  *node
	image *image

	disk
	state  isr.State
	leader isr.Leader
	leads  bool
	rules  isr.Rules

	// backing storage for leader and state
	progress [brokers]isr.Progress
	others   [brokers]*isr.Progress
	proposed [brokers]metadata.BrokerID
}

// now is the time of every step. A lagging replica was last caught up at the zero time.
var now = time.Unix(1_000_000, 0)

// open loads a broker's replica from a state.
func (m *model) open(s *state, id uint8) *replica {
	r := &m.replicas[id]
	n := &s.nodes[id]
	if r.m == nil {
		r.rules = isr.Rules{MaxLag: time.Minute, Alive: r.alive, Now: func() time.Time { return now }}
	}
	r.m, r.s, r.id, r.node = m, s, id, n
	r.disk.load(n)
	r.image = m.versions.all[n.version]
	p := r.image.partition
	r.state = isr.State{
		Leader: p.Leader, Epoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, Replicas: p.Replicas,
		Settled: p.EstablishedReplicas(), ISRState: isr.ISRState{
			ISR: p.ISR, ELR: p.ELR, InFlight: n.inFlight, Uncertain: n.uncertain, Proposed: r.proposed[:0],
		},
	}
	r.leads = m.leads(s, id)
	r.leader = isr.Leader{Epoch: p.LeaderEpoch, Start: record.Offset(n.start), Followers: r.others[:0]}
	for i := range uint8(brokers) {
		if n.proposed.has(i) {
			r.state.ISRState.Proposed = append(r.state.ISRState.Proposed, brokerID(i))
		}
		if o := n.followers[i]; o.known {
			r.progress[i] = *isr.NewProgress(brokerID(i), now)
			if o.lagging {
				r.progress[i].LastCaughtUp = time.Time{}
			}
			if o.end >= 0 {
				r.progress[i].LogStart = 0
			}
			r.progress[i].End, r.progress[i].BrokerEpoch = record.Offset(o.end), orNone(o.epoch)
			r.leader.Followers = append(r.leader.Followers, &r.progress[i])
		}
	}
	return r
}

// leads reports whether a broker is running and considers itself the leader.
func (m *model) leads(s *state, id uint8) bool {
	n := &s.nodes[id]
	return n.process == running && m.versions.all[n.version].leader == id
}

// save writes the replica back into its state.
func (r *replica) save() {
	n := r.node
	r.disk.save(n)
	n.proposed, n.inFlight, n.uncertain = 0, r.state.ISRState.InFlight, r.state.ISRState.Uncertain
	if !r.leads {
		n.start, n.inFlight, n.uncertain, n.pending = 0, false, false, proposal{}
		if !r.m.disabled.newProgress {
			n.followers = [brokers]followerState{}
		}
		if !r.m.disabled.partitionEpochs { // it would be rejected anyway
			n.lost = proposal{}
		}
		return
	}
	n.start = uint8(r.leader.Start)
	n.proposed = setOf(r.state.ISRState.Proposed)
	n.followers = [brokers]followerState{}
	for _, o := range r.leader.Followers {
		n.followers[o.ID-1] = followerState{
			known: true, lagging: o.LastCaughtUp.IsZero(), end: int8(o.End), epoch: uint8(max(o.BrokerEpoch, 0)),
		}
	}
}

// alive reports whether a broker is ISR-eligible according to this node's metadata, as in package replica.
func (r *replica) alive(id metadata.BrokerID, epoch int64) bool {
	b := r.image.brokers[id-1]
	disabled := &r.m.disabled
	if b.volume != r.image.assigned[id-1] {
		return false
	}
	return (int64(b.epoch) == epoch || disabled.brokerEpochs) && (!b.fenced || disabled.fencing) && !b.shuttingDown
}

// applyMetadata moves the replica to a newer metadata version.
func (r *replica) applyMetadata(version uint16) {
	r.node.version = version
	r.image = r.m.versions.all[version]
	if _, roleChanged := r.state.ApplyMetadata(r.image.partition); roleChanged {
		r.changeRole()
	}
	if r.leads {
		r.advanceHighWatermark()
	}
}

// changeRole starts a new role.
func (r *replica) changeRole() {
	before := r.leader.Followers
	r.leads = r.state.Leader == brokerID(r.id)
	r.leader = isr.Leader{Epoch: r.state.Epoch}
	if !r.m.disabled.fencedResponses { // it would be dropped
		r.node.response = fetchResponse{}
	}
	if r.m.disabled.truncation && !r.leads {
		r.truncate(r.hw)
	}
	if !r.leads {
		return
	}
	r.leader.Begin(&r.state, &r.disk, now)
	if r.m.disabled.newProgress && len(before) > 0 {
		r.leader.Followers = before
	}
}

// advanceHighWatermark advances the leader's high watermark.
func (r *replica) advanceHighWatermark() {
	l, minISR := r.leader, r.m.versions.minISR
	state := r.state
	if r.m.disabled.minISR {
		minISR = 0
	}
	if r.m.disabled.maximalISR {
		state.ISRState.Proposed, l.Followers = nil, nil
		for _, o := range r.leader.Followers {
			if state.ISRState.InMaximalISR(o.ID) {
				l.Followers = append(l.Followers, o)
			}
		}
	}
	end := r.acknowledgedEnd()
	if r.m.disabled.leaderFlush {
		end = r.end
	}
	before := r.hw
	if l.AdvanceHighWatermark(&state, &r.disk, end, minISR, &r.rules) {
		r.m.checkReplicaCount(r, before)
	}
}

// acknowledgedEnd returns the end offset that the replica acknowledges, as Partition.acknowledgedEndLocked does.
func (r *replica) acknowledgedEnd() record.Offset {
	if r.m.durable {
		return r.flushed
	}
	return r.end
}

// isReadyToFetch reports whether the follower may send its position, which acknowledges every record below it, as
// Partition.NextFetch does. leaderHighWatermark is at least the one that the leader has last sent.
func (r *replica) isReadyToFetch(leaderHighWatermark uint8) bool {
	return r.acknowledgedEnd() == r.end || r.end < record.Offset(leaderHighWatermark) || r.m.disabled.followerFlush
}

// fetchRequest returns the replica's next fetch.
func (r *replica) fetchRequest() isr.FollowerFetch {
	return isr.FollowerFetch{
		Follower: brokerID(r.id), BrokerEpoch: int64(r.m.newest(r.s).brokers[r.id].epoch),
		Epoch: r.state.Epoch, Position: isr.PositionOf(&r.disk),
	}
}

// serveFetch handles a fetch on the leader. It returns false if there is nothing to send.
func (r *replica) serveFetch(from isr.FollowerFetch) (a fetchResponse, responded bool) {
	if !r.leads || r.state.ValidateFollower(from) != nil {
		return fetchResponse{}, false
	}
	a = fetchResponse{epoch: uint8(from.Epoch), at: uint8(from.Position.Offset), diverging: -1}
	_, diverging, err := r.leader.UpdateFollowerState(&r.disk, from, now)
	switch {
	case errors.Is(err, protocol.ErrOffsetOutOfRange) && from.Position.Offset > r.end:
		a.diverging = int8(r.end)
	case err != nil:
		r.m.fail("broker %d rejects a follower permanently: %v", r.id+1, err)
		return fetchResponse{}, false
	case diverging != nil:
		a.diverging, a.divergingEpoch = int8(diverging.End), uint8(max(diverging.Epoch, 0))
	}
	if a.diverging >= 0 {
		a.hw = uint8(r.hw)
		return a, true
	}
	r.advanceHighWatermark()
	for o := from.Position.Offset; o < r.end; o++ {
		a.records[a.count] = r.records[o]
		a.count++
	}
	a.hw = uint8(r.hw)
	return a, a.count > 0 || min(r.hw, from.Position.Offset) > from.Position.HighWatermark
}

// handleResponse applies a fetch response on the follower.
func (r *replica) handleResponse(a fetchResponse) {
	if !r.m.disabled.fencedResponses && r.state.CheckEpoch(record.LeaderEpoch(a.epoch)) != nil {
		return
	}
	switch isr.NextStep(0, -1, record.Offset(a.diverging)) {
	case isr.StepTruncate:
		r.truncateDiverging(a)
	case isr.StepAppend:
		if record.Offset(a.at) != r.end {
			return // commitlog.Log rejects gaps
		}
		for _, id := range a.records[:a.count] {
			r.append(id, record.LeaderEpoch(r.s.recordEpochs[id-1]))
		}
		isr.UpdateFollowerHighWatermark(&r.disk, record.Offset(a.hw))
	}
}

// truncateDiverging truncates the log at the diverging epoch.
func (r *replica) truncateDiverging(a fetchResponse) {
	if r.m.disabled.divergenceFirst {
		isr.UpdateFollowerHighWatermark(&r.disk, record.Offset(a.hw))
		r.m.checkCommittedUnchanged(r.s, r.id, r.records, uint8(r.hw))
	}
	epoch := record.LeaderEpoch(a.divergingEpoch)
	if epoch == 0 {
		epoch = record.NoLeaderEpoch
	}
	to := isr.TruncationOffset(&r.disk, isr.EpochEnd{Epoch: epoch, End: record.Offset(a.diverging)})
	before, prevEnd := r.node.epochs, r.end
	if !r.m.disabled.epochTruncation || to < r.end {
		r.truncate(to)
	}
	r.disk.save(r.node)
	if r.end == prevEnd && r.node.epochs == before && record.LeaderEpoch(a.epoch) == r.state.Epoch {
		r.m.fail("broker %d truncates nothing and will diverge forever", r.id+1)
	}
}

// propose returns the leader's AlterPartition request, if it needs one. lagging holds the followers that exceeded
// the maximum lag.
func (r *replica) propose(lagging set) (a proposal, needed bool) {
	for _, o := range r.leader.Followers {
		if lagging.has(uint8(o.ID) - 1) {
			o.LastCaughtUp = time.Time{}
		}
	}
	l, log := r.leader, isr.Log(&r.disk)
	// A state does not record response times, so assume that any follower outside the ISR has just caught up.
	l.Followers = nil
	for _, o := range r.leader.Followers {
		other := *o
		if !slices.Contains(r.state.ISRState.ISR, o.ID) {
			other.LastCaughtUp = now
		}
		l.Followers = append(l.Followers, &other)
	}
	if r.m.disabled.epochStart {
		l.Start = 0
	}
	if r.m.disabled.highWatermark {
		log = zeroHighWatermarkLog{log}
	}
	p, needed := l.Propose(&r.state, log, &r.rules)
	if !needed {
		return proposal{}, false
	}
	a = proposal{
		isr: setOf(p.ISR), leaderEpoch: uint8(p.Epoch), partitionEpoch: uint8(p.PartitionEpoch),
	}
	for i, id := range p.ISR {
		a.epochs[id-1] = uint8(max(p.BrokerEpochs[i], 0))
	}
	return a, true
}

// recordOutcome reports a proposal's outcome to the leader.
func (r *replica) recordOutcome(a proposal, o isr.Outcome) {
	if r.leader.RecordOutcome(&r.state, &isr.Proposal{
		Epoch: record.LeaderEpoch(a.leaderEpoch), PartitionEpoch: int32(a.partitionEpoch),
	}, o) {
		r.advanceHighWatermark()
	}
}

// zeroHighWatermarkLog is a log whose high watermark is always 0.
type zeroHighWatermarkLog struct{ isr.Log }

func (zeroHighWatermarkLog) HighWatermark() record.Offset { return 0 }
