package balance

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

const (
	// stallWindow is how long a move may go without reducing its lag before it counts as stalled.
	stallWindow = time.Minute
	// minWindowBytes extends stallWindow at a low rate limit, where a single fetch is followed by a long delay.
	minWindowBytes = 2 << 20
	// minGain is the factor by which a copy must be faster than the writes to count as progress.
	minGain = 1.02
	// maxRevertDelay caps the time that a stalled move is given for the progress that it made before.
	maxRevertDelay = 30 * time.Minute
	// downTimeout is how long a move waits for the broker of a new replica.
	downTimeout = 10 * time.Minute
	// retryDelay is how long after the last revert the stalls are held against their destinations and flows.
	retryDelay = 10 * time.Minute
)

// Copy is a new replica that is not in sync yet.
type Copy struct {
	Broker  int32
	Rate    float64 // bytes appended per second
	Down    bool
	NoSpace bool
}

// progress is the history of a running move since its source or its copies last changed.
type progress struct {
	source   int32
	brokers  []int32 // of the copies
	observed time.Time
	// waitingSince is when the move began to wait for a broker or for space, or zero.
	waitingSince time.Time

	lowestAt time.Time     // when its lag was lowest
	lost     float64       // bytes by which its lag has grown since
	gaining  bool          // at the last observation
	invested time.Duration // for which it has been gaining
	shared   bool          // it shared a flow with other moves at the last observation
	onTrial  bool          // it has not gained since it last did, and keeps its flows to itself until it does
}

// stalls is what reverted moves have shown.
type stalls struct {
	// limitIsBinding is set once a partition that is written faster than the rate limit has stalled on its own.
	limitIsBinding bool
	lastRevert     time.Time
	// bandwidths holds the rate that the copies on a flow achieved together when all of them stalled.
	bandwidths map[flow]float64
	// failures holds the destinations on which a partition stalled. Its entry remains after they have expired.
	failures map[partitionKey][]failure
	links    map[link]linkFailure
}

type link struct{ source, destination int32 }

const anySource = -1

// failure is a stall of a move that had its flows to itself.
type failure struct {
	link  // its source is anySource if the destination had no space
	cause string
}

// linkFailure is the last failure between two brokers. One partition can stall for a reason of its own, such as a
// corrupt segment, so it applies to the others only once a second one has confirmed it.
type linkFailure struct {
	failure
	partition partitionKey
	copyRate  float64
	confirmed bool
}

// Forget discards what stalls have shown, so that their moves are tried again.
func (s *Scheduler) Forget() {
	s.stalls = stalls{
		bandwidths: make(map[flow]float64), failures: make(map[partitionKey][]failure), links: make(map[link]linkFailure),
	}
}

// Observe records the moves in progress, and sets the Problem of those that have stalled. It keeps running until the
// next call. limit is reassignment.throttled.rate in bytes per second. It may be called at any frequency.
func (s *Scheduler) Observe(now time.Time, limit int64, running []Move) {
	if limit != s.limit {
		s.tracked = nil
		s.Forget()
	}
	s.now = now
	s.limit = limit
	s.running = running
	s.expireStalls()
	tracked := make(map[partitionKey]*progress, len(running))
	for i := range running {
		tracked[running[i].key()] = s.updateProgress(&running[i])
	}
	s.tracked = tracked
	all := s.countMoves(func(m *Move) bool { return !m.Waiting })
	active := s.countMoves(s.usesBandwidth)
	for i := range running {
		m := &running[i]
		p := tracked[m.key()]
		isShared := m.sharesFlow(active)
		if p.shared && !isShared && !m.Explicit { // it is judged again now that it has the bandwidth
			p.restart(now)
			p.onTrial = !p.gaining
		}
		p.shared = isShared
		if s.isStalled(m) {
			m.Problem = "the new replica is not catching up: " + s.explainStall(m, m.sharesFlow(all))
		}
	}
}

// expireStalls lets the reverted moves start again once none has been reverted for retryDelay. If each expired on its own,
// there could always be one to try again, and the operation would never report that it is blocked.
func (s *Scheduler) expireStalls() {
	if s.now.Sub(s.lastRevert) < retryDelay {
		return
	}
	clear(s.bandwidths)
	clear(s.links)
	for key := range s.failures {
		s.failures[key] = nil
	}
}

// updateProgress returns m's progress with the time since the last observation added.
//
// It follows rates instead of the difference between the replicas' sizes, which also changes when either of them
// deletes or compacts a segment.
func (s *Scheduler) updateProgress(m *Move) *progress {
	var brokers []int32
	for _, c := range m.Copies {
		brokers = append(brokers, c.Broker)
	}
	p := s.tracked[m.key()]
	if p == nil || p.source != m.Source || !slices.Equal(p.brokers, brokers) {
		p = &progress{source: m.Source, brokers: brokers, observed: s.now, lowestAt: s.now}
	}
	elapsed := s.now.Sub(p.observed)
	p.observed = s.now
	if !m.Waiting {
		p.waitingSince = time.Time{}
	} else if p.waitingSince.IsZero() {
		p.waitingSince = s.now
	}
	if m.Problem != "" || m.Unmeasured || len(m.Copies) == 0 { // this time does not count toward a stall
		p.restart(s.now)
		p.gaining = false
		p.onTrial = false
		return p
	}
	gain := m.findSlowestCopy().Rate - minGain*m.WriteRate
	p.gaining = gain > 0
	p.lost -= gain * elapsed.Seconds()
	if p.gaining {
		p.invested += elapsed
		p.onTrial = false
	}
	if p.lost < 0 {
		p.restart(s.now)
	}
	return p
}

func (p *progress) restart(now time.Time) {
	p.lowestAt = now
	p.lost = 0
}

func (m *Move) findSlowestCopy() Copy { return slices.MinFunc(m.Copies, compareCopyRates) }

func compareCopyRates(a, b Copy) int { return cmp.Compare(a.Rate, b.Rate) }

// exceedsLimit reports whether a move cannot make progress at the rate limit.
func (s *Scheduler) exceedsLimit(writeRate float64, hasOwnThrottle bool) bool {
	return !hasOwnThrottle && minGain*writeRate >= float64(s.limit)
}

func (s *Scheduler) isStalled(m *Move) bool {
	window := stallWindow
	if !s.exceedsLimit(m.WriteRate, m.HasOwnThrottle) {
		window = max(window, time.Duration(minWindowBytes/s.limit)*time.Second)
	}
	p := s.tracked[m.key()]
	return !p.gaining && s.now.Sub(p.lowestAt) >= window
}

// usesBandwidth reports whether other moves must allow for m. An explicit move that has stalled is never reverted, so
// they would wait for it indefinitely.
func (s *Scheduler) usesBandwidth(m *Move) bool { return !m.Waiting && !(m.Explicit && s.isStalled(m)) }

// isDoubtful reports whether a planned move has stalled before, or is expected to.
func (s *Scheduler) isDoubtful(m *Move) bool {
	_, hasFailed := s.failures[m.key()]
	return hasFailed || s.exceedsLimit(m.WriteRate, m.HasOwnThrottle)
}

// flowUsers is the number of moves on each flow.
type flowUsers map[flow]int

// countMoves counts the running moves that match.
func (s *Scheduler) countMoves(match func(*Move) bool) flowUsers {
	users := make(flowUsers)
	for i := range s.running {
		if m := &s.running[i]; match(m) {
			users.add(m, 1)
		}
	}
	return users
}

func (u flowUsers) add(m *Move, n int) {
	u[flow{broker: m.Source, sending: true}] += n
	for _, id := range m.NewReplicas() {
		u[flow{broker: id}] += n
	}
}

// sharesFlow reports whether one of m's flows has several users.
func (m *Move) sharesFlow(users flowUsers) bool {
	return slices.ContainsFunc(m.listFlows(), func(f flow) bool { return users[f] > 1 })
}

// competesWithItself reports whether m's new replicas may take bandwidth from each other. Those that are in sync still
// receive the partition's writes.
func (s *Scheduler) competesWithItself(m *Move) bool {
	added := len(m.NewReplicas())
	return len(m.Copies) > 1 || added > 1 && s.exceedsLimit(float64(added)*m.WriteRate, m.HasOwnThrottle)
}

// explainStall returns what was measured, and what to change.
func (s *Scheduler) explainStall(m *Move, isShared bool) string {
	if s.exceedsLimit(m.WriteRate, m.HasOwnThrottle) {
		return s.explainLimit(m.WriteRate)
	}
	slowest := m.findSlowestCopy()
	text := fmt.Sprintf("broker %d copied %s/s from broker %d while %s-%d was written at %s/s", slowest.Broker,
		config.HumanBytes(slowest.Rate), m.Source, m.Topic, m.Partition, config.HumanBytes(m.WriteRate))
	switch {
	case m.HasOwnThrottle:
		return text + "; check leader.replication.throttled.rate and follower.replication.throttled.rate, " +
			"because the topic lists throttled replicas"
	case isShared || s.competesWithItself(m):
		return text + ", and shared the bandwidth with other new replicas; raise reassignment.throttled.rate, " +
			"move fewer replicas at once, or check the network"
	}
	return text + ", which is below the rate limit; check the logs, disks and network of both brokers"
}

func (s *Scheduler) explainLimit(writeRate float64) string {
	return fmt.Sprintf("the partition is written at %s/s, and reassignment.throttled.rate is %s/s; "+
		"raise it well above the write rate", config.HumanBytes(writeRate), config.HumanBytes(s.limit))
}

// revertStalled returns the changes that drop the new replicas which wait too long or do not catch up.
//
// If another move on one of its flows makes progress, a stalled move keeps what it has copied and waits for that one to
// finish. If none does, all but the most advanced are reverted, and fewer start in their place. Only a move that stalls
// on its own counts against its destination.
func (s *Scheduler) revertStalled() (reverts []Move) {
	users := s.countMoves(s.usesBandwidth)
	progressing := s.countMoves(func(m *Move) bool { return s.usesBandwidth(m) && !s.isStalled(m) })
	rates := s.sumCopyRates()
	candidates := slices.Clone(s.running)
	slices.SortStableFunc(candidates, func(a, b Move) int { return cmp.Compare(b.Bytes, a.Bytes) })
	for i := range candidates {
		m := &candidates[i]
		p := s.tracked[m.key()]
		var dropped []Copy
		switch {
		case m.Explicit || m.Source < 0:
		case m.Waiting:
			dropped = s.abandonWaiting(m, s.now.Sub(p.waitingSince))
		case !s.isStalled(m) || s.now.Sub(p.lowestAt) < min(p.invested, maxRevertDelay):
			// The more it has copied, the longer it waits for a peak of writes to pass.
		case slices.ContainsFunc(m.listFlows(), func(f flow) bool { return progressing[f] > 0 }):
		case m.sharesFlow(users):
			dropped = m.Copies
			users.add(m, -1)
			s.recordBandwidths(m, rates)
		case s.competesWithItself(m):
			dropped = slices.SortedStableFunc(slices.Values(m.Copies), compareCopyRates)[:max(len(m.Copies)-1, 1)]
			s.recordBandwidths(m, rates)
		case !p.shared:
			dropped = m.Copies
			s.recordFailure(m)
		}
		if len(dropped) > 0 {
			reverts = append(reverts, m.buildRevert(dropped))
			s.lastRevert = s.now
		}
	}
	return reverts
}

// abandonWaiting returns the copies of m that have waited too long for their broker or for space.
func (s *Scheduler) abandonWaiting(m *Move, waited time.Duration) (dropped []Copy) {
	for _, c := range m.Copies {
		freesSpace := func(other Move) bool { return !other.Waiting && other.Removes(c.Broker) }
		switch {
		case c.Down && waited >= downTimeout: // the planner does not choose it again while it is down
			dropped = append(dropped, c)
		case c.NoSpace && waited >= stallWindow && !slices.ContainsFunc(s.running, freesSpace):
			dropped = append(dropped, c)
			cause := fmt.Sprintf("no space: the replica did not fit on broker %d; free space there, or add a broker", c.Broker)
			s.failures[m.key()] = append(s.failures[m.key()], failure{link{anySource, c.Broker}, cause})
		}
	}
	return dropped
}

// buildRevert returns the change that drops some of a running move's new replicas.
func (m *Move) buildRevert(dropped []Copy) Move {
	kept := slices.DeleteFunc(m.NewReplicas(), func(id int32) bool {
		return slices.ContainsFunc(dropped, func(c Copy) bool { return c.Broker == id })
	})
	return Move{
		Topic: m.Topic, Partition: m.Partition, From: m.To, To: m.limitTarget(kept), Reason: m.Reason, Problem: m.Problem,
	}
}

// sumCopyRates returns the rate of the copies on each flow.
func (s *Scheduler) sumCopyRates() map[flow]float64 {
	rates := make(map[flow]float64)
	for i := range s.running {
		m := &s.running[i]
		for _, c := range m.Copies {
			rates[flow{broker: m.Source, sending: true}] += c.Rate
			rates[flow{broker: c.Broker}] += c.Rate
		}
	}
	return rates
}

// recordBandwidths limits m's flows to what they achieved. Only one of them may be the bottleneck, but too low a limit
// merely runs moves one after the other.
func (s *Scheduler) recordBandwidths(m *Move, rates map[flow]float64) {
	for _, f := range m.listFlows() {
		s.bandwidths[f] = rates[f]
	}
}

// recordFailure records that m, which has one copy, has stalled on its own.
func (s *Scheduler) recordFailure(m *Move) {
	if s.exceedsLimit(m.WriteRate, m.HasOwnThrottle) {
		s.limitIsBinding = true
		return
	}
	c := m.Copies[0]
	f := failure{link: link{m.Source, c.Broker}, cause: m.Problem}
	s.failures[m.key()] = append(s.failures[m.key()], f)
	previous, found := s.links[f.link]
	s.links[f.link] = linkFailure{
		failure: f, partition: m.key(), copyRate: c.Rate,
		confirmed: found && (previous.confirmed || previous.partition != m.key()),
	}
}

// findStall returns why a new replica of q on b would stall, or "".
func (p *planner) findStall(q *partition, b *broker) string {
	s := p.Scheduler
	if s == nil {
		return ""
	}
	cause := s.findFailure(q, link{q.Leader, b.ID})
	if (cause != "" || s.limitIsBinding) && s.exceedsLimit(q.WriteRate, q.topic.HasOwnThrottle) {
		return s.explainLimit(q.WriteRate)
	}
	return cause
}

// findFailure returns the cause of an earlier stall that applies to a copy of q, or "".
func (s *Scheduler) findFailure(q *partition, l link) string {
	for _, f := range s.failures[partitionKey{q.topic.Name, q.id}] {
		if f.link == l || f.link == (link{anySource, l.destination}) {
			return f.cause
		}
	}
	if f := s.links[l]; f.confirmed && minGain*q.WriteRate >= f.copyRate {
		return f.cause
	}
	return ""
}
