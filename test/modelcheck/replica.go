package main

import (
	"errors"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// replica is a node with the types that the shipped protocol works on. It is opened from a state, and
// saved into it. What it does around the protocol's decisions is what replica.Partition and
// replication do.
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

	// what leader and state point to
	progress [brokers]isr.Progress
	others   [brokers]*isr.Progress
	proposed [brokers]metadata.BrokerID
}

// now is the time of every step. A replica that lags had everything at the zero time, if ever.
var now = time.Unix(1_000_000, 0)

// open returns a replica of a state.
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
		Settled: p.Settled(), InSync: isr.InSync{
			Agreed: p.ISR, Eligible: p.ELR, Asked: n.asked, Doubtful: n.doubtful, Proposed: r.proposed[:0],
		},
	}
	r.leads = m.leads(s, id)
	r.leader = isr.Leader{Epoch: p.LeaderEpoch, Start: record.Offset(n.start), Others: r.others[:0]}
	for i := range uint8(brokers) {
		if n.proposed.has(i) {
			r.state.InSync.Proposed = append(r.state.InSync.Proposed, brokerID(i))
		}
		if o := n.others[i]; o.known {
			r.progress[i] = *isr.NewProgress(brokerID(i), now)
			if o.late {
				r.progress[i].CaughtUp = time.Time{}
			}
			if o.end >= 0 {
				r.progress[i].LogStart = 0
			}
			r.progress[i].End, r.progress[i].BrokerEpoch = record.Offset(o.end), orNone(o.epoch)
			r.leader.Others = append(r.leader.Others, &r.progress[i])
		}
	}
	return r
}

// leads tells whether a broker runs and believes to be the leader.
func (m *model) leads(s *state, id uint8) bool {
	n := &s.nodes[id]
	return n.process == running && m.versions.all[n.version].leader == id
}

// save writes the replica back into its state.
func (r *replica) save() {
	n := r.node
	r.disk.save(n)
	n.proposed, n.asked, n.doubtful = 0, r.state.InSync.Asked, r.state.InSync.Doubtful
	if !r.leads {
		n.start, n.asked, n.doubtful, n.ask = 0, false, false, ask{}
		if !r.m.without.newProgress {
			n.others = [brokers]other{}
		}
		if !r.m.without.partitionEpochs { // it is refused anyway
			n.lost = ask{}
		}
		return
	}
	n.start = uint8(r.leader.Start)
	n.proposed = setOf(r.state.InSync.Proposed)
	n.others = [brokers]other{}
	for _, o := range r.leader.Others {
		n.others[o.ID-1] = other{
			known: true, late: o.CaughtUp.IsZero(), end: int8(o.End), epoch: uint8(max(o.BrokerEpoch, 0)),
		}
	}
}

// alive tells what this node's metadata says of another broker, as replica.Replicas does.
func (r *replica) alive(id metadata.BrokerID, epoch int64) bool {
	b := r.image.brokers[id-1]
	without := &r.m.without
	return (int64(b.epoch) == epoch || without.brokerEpochs) && (!b.fenced || without.fencing) && !b.leaving
}

// adopt turns the replica to a newer version of the metadata.
func (r *replica) adopt(version uint16) {
	r.node.version = version
	r.image = r.m.versions.all[version]
	if _, turned := r.state.Adopt(r.image.partition); turned {
		r.turn()
	}
	if r.leads {
		r.advance()
	}
}

// turn begins another role.
func (r *replica) turn() {
	before := r.leader.Others
	r.leads = r.state.Leader == brokerID(r.id)
	r.leader = isr.Leader{Epoch: r.state.Epoch}
	if !r.m.without.fencedAnswers { // it would be dropped
		r.node.answer = answer{}
	}
	if r.m.without.truncation && !r.leads {
		r.truncate(r.hw)
	}
	if !r.leads {
		return
	}
	r.leader.Begin(&r.state, &r.disk, now)
	if r.m.without.newProgress && len(before) > 0 {
		r.leader.Others = before
	}
}

// advance moves the high watermark.
func (r *replica) advance() {
	l, minISR := r.leader, config.MinISR(0, r.state.Settled)
	state := r.state
	if r.m.without.minISR {
		minISR = 0
	}
	if r.m.without.maximalISR {
		state.InSync.Proposed, l.Others = nil, nil
		for _, o := range r.leader.Others {
			if state.InSync.Counts(o.ID) {
				l.Others = append(l.Others, o)
			}
		}
	}
	before := r.hw
	if l.Advance(&state, &r.disk, r.end, minISR, &r.rules) {
		r.m.checkPlaces(r, before)
	}
}

// report is what the replica's next fetch says.
func (r *replica) report() isr.Report {
	return isr.Report{
		Follower: brokerID(r.id), BrokerEpoch: int64(r.m.newest(r.s).brokers[r.id].epoch),
		Epoch: r.state.Epoch, At: isr.PositionOf(&r.disk),
	}
}

// hear is a leader's part in a fetch. It returns false if there is nothing to answer.
func (r *replica) hear(from isr.Report) (a answer, answered bool) {
	if !r.leads || r.state.Admit(from) != nil {
		return answer{}, false
	}
	a = answer{epoch: uint8(from.Epoch), at: uint8(from.At.Offset), diverging: -1}
	_, diverging, err := r.leader.Hear(&r.disk, from, now)
	switch {
	case errors.Is(err, protocol.ErrOffsetOutOfRange) && from.At.Offset > r.end:
		a.diverging = int8(r.end)
	case err != nil:
		r.m.fail("broker %d refuses a follower for ever: %v", r.id+1, err)
		return answer{}, false
	case diverging != nil:
		a.diverging, a.partEpoch = int8(diverging.End), uint8(max(diverging.Epoch, 0))
	}
	if a.diverging >= 0 {
		a.hw = uint8(r.hw)
		return a, true
	}
	r.advance()
	for o := from.At.Offset; o < r.end; o++ {
		a.records[a.count] = r.records[o]
		a.count++
	}
	a.hw = uint8(r.hw)
	return a, a.count > 0 || min(r.hw, from.At.Offset) > from.At.HighWatermark
}

// take is a follower's part: it takes over what its leader answered.
func (r *replica) take(a answer) {
	if !r.m.without.fencedAnswers && r.state.Fence(record.LeaderEpoch(a.epoch)) != nil {
		return
	}
	switch isr.StepAfter(0, -1, record.Offset(a.diverging)) {
	case isr.Truncate:
		r.part(a)
	case isr.TakeOver:
		if record.Offset(a.at) != r.end {
			return // as commitlog.Log refuses a gap
		}
		for _, id := range a.records[:a.count] {
			r.append(id, record.LeaderEpoch(r.s.wrote[id-1]))
		}
		isr.Follow(&r.disk, record.Offset(a.hw))
	}
}

// part cuts what the leader hasn't.
func (r *replica) part(a answer) {
	if r.m.without.divergenceFirst {
		isr.Follow(&r.disk, record.Offset(a.hw))
		r.m.checkShown(r.s, r.id, r.records, uint8(r.hw))
	}
	epoch := record.LeaderEpoch(a.partEpoch)
	if epoch == 0 {
		epoch = record.NoLeaderEpoch
	}
	to := isr.Parting(&r.disk, isr.EpochEnd{Epoch: epoch, End: record.Offset(a.diverging)})
	before, was := r.node.epochs, r.end
	if !r.m.without.epochTruncation || to < r.end {
		r.truncate(to)
	}
	r.disk.save(r.node)
	if r.end == was && r.node.epochs == before && record.LeaderEpoch(a.epoch) == r.state.Epoch {
		r.m.fail("broker %d cuts nothing off, and will be told to again and again", r.id+1)
	}
}

// propose returns the request for another ISR, if the leader wants one. lagging are the followers that
// were without something for too long.
func (r *replica) propose(lagging set) (a ask, wanted bool) {
	for _, o := range r.leader.Others {
		if lagging.has(uint8(o.ID) - 1) {
			o.CaughtUp = time.Time{}
		}
	}
	l, log := r.leader, isr.Log(&r.disk)
	// A state doesn't hold when a follower was answered. So any that is out of sync may have caught up a moment ago.
	l.Others = nil
	for _, o := range r.leader.Others {
		other := *o
		if !slices.Contains(r.state.InSync.Agreed, o.ID) {
			other.CaughtUp = now
		}
		l.Others = append(l.Others, &other)
	}
	if r.m.without.epochStart {
		l.Start = 0
	}
	if r.m.without.highWatermark {
		log = unknowing{log}
	}
	p, wanted := l.Propose(&r.state, log, &r.rules)
	if !wanted {
		return ask{}, false
	}
	a = ask{
		isr: setOf(p.ISR), leaderEpoch: uint8(p.Epoch), partitionEpoch: uint8(p.PartitionEpoch),
	}
	for i, id := range p.ISR {
		a.epochs[id-1] = uint8(max(p.BrokerEpochs[i], 0))
	}
	return a, true
}

// answered tells the leader what became of a proposal.
func (r *replica) answered(a ask, o isr.Outcome) {
	if r.leader.Answered(&r.state, &isr.Proposal{
		Epoch: record.LeaderEpoch(a.leaderEpoch), PartitionEpoch: int32(a.partitionEpoch),
	}, o) {
		r.advance()
	}
}

// unknowing is a log that knows of nothing committed.
type unknowing struct{ isr.Log }

func (unknowing) HighWatermark() record.Offset { return 0 }
