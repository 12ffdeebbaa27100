package balance

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	mb        = 1_000_000
	rateLimit = 10 * mb
	tick      = 2 * time.Second
)

// bandwidthModel runs moves as the brokers would. Each broker divides its bandwidth equally among the copies that it
// sends, and likewise among those that it receives. Retention keeps each partition at its size.
type bandwidthModel struct {
	t         *testing.T
	cluster   *Cluster
	scheduler Scheduler
	now       time.Time
	limit     int64
	// The scheduler does not know these bottlenecks. Rates are in bytes per second.
	network  float64
	slowDisk map[int32]float64
	broken   map[[2]int32]bool // by source and destination
	unusable map[int32]bool    // partitions that cannot be read

	moves   map[int32]*modelMove // by partition
	reverts int
}

type modelMove struct {
	from     []int32
	lag      map[int32]float64 // of each new replica, in bytes
	rates    map[int32]float64
	explicit bool
}

// newBandwidthModel returns a model of one topic whose first brokers are being decommissioned.
func newBandwidthModel(t *testing.T, brokers, leaving, partitions, replicas int) *bandwidthModel {
	c := newCluster(make([]string, brokers)...)
	c.Rebalance = false
	c.BalanceLeaders = false
	c.addTopic("t", partitions, replicas, max(leaving, replicas)).fill(100*mb, week)
	for i := range leaving {
		c.Brokers[i].State = Decommissioning
	}
	m := &bandwidthModel{
		t: t, cluster: c, now: time.Unix(0, 0), limit: rateLimit, network: math.Inf(1), slowDisk: map[int32]float64{},
		broken: map[[2]int32]bool{}, unusable: map[int32]bool{}, moves: map[int32]*modelMove{},
	}
	c.Scheduler = &m.scheduler
	return m
}

func (m *bandwidthModel) partitions() []Partition { return m.cluster.Topics[0].Partitions }

// computeRate returns the rate of a copy that shares its source and its destination with so many others.
func (m *bandwidthModel) computeRate(partition, to int32, sending, receiving int) float64 {
	if m.broken[[2]int32{m.partitions()[partition].Leader, to}] || m.unusable[partition] {
		return 0
	}
	send := min(float64(m.limit), m.network)
	receive := send
	if rate, found := m.slowDisk[to]; found {
		receive = min(receive, rate)
	}
	return min(send/float64(sending), receive/float64(receiving))
}

// copyRecords advances the time by one tick, and finishes the moves whose new replicas have caught up.
func (m *bandwidthModel) copyRecords() {
	m.now = m.now.Add(tick)
	sending := map[int32]int{}
	receiving := map[int32]int{}
	for id, move := range m.moves {
		for to, lag := range move.lag {
			if lag > 0 {
				sending[m.partitions()[id].Leader]++
				receiving[to]++
			}
		}
	}
	for id, move := range m.moves {
		p := &m.partitions()[id]
		done := true
		for to, lag := range move.lag {
			if lag > 0 {
				move.rates[to] = m.computeRate(id, to, sending[p.Leader], receiving[to])
				move.lag[to] = min(lag+(p.WriteRate-move.rates[to])*tick.Seconds(), float64(p.Bytes))
				done = done && move.lag[to] <= 0
			}
		}
		if done {
			delete(m.moves, id)
			p.Moving = false
			p.ISR = p.Replicas
			if !slices.Contains(p.Replicas, p.Leader) {
				p.Leader = p.Replicas[0]
			}
		}
	}
}

func (m *bandwidthModel) listRunning() (running []Move) {
	for id, p := range m.partitions() {
		move := m.moves[int32(id)]
		if move == nil {
			continue
		}
		out := Move{
			Topic: "t", Partition: int32(id), From: move.from, To: p.Replicas, Running: true, Source: p.Leader,
			WriteRate: p.WriteRate, Explicit: move.explicit,
		}
		for _, to := range p.Replicas {
			if move.lag[to] > 0 {
				out.Bytes += int64(move.lag[to])
				out.Copies = append(out.Copies, Copy{Broker: to, Rate: move.rates[to]})
			}
		}
		running = append(running, out)
	}
	return running
}

// reassign changes the target of a partition, as AlterPartitionReassignments does.
func (m *bandwidthModel) reassign(id int32, target []int32) {
	p := &m.partitions()[id]
	move := m.moves[id]
	if move == nil {
		move = &modelMove{from: p.Replicas, rates: map[int32]float64{}}
	}
	if len(slices.Compact(slices.Sorted(slices.Values(target)))) != len(move.from) {
		m.t.Fatalf("partition %d changes from %v to %v", id, move.from, target)
	}
	lags := map[int32]float64{}
	for _, to := range target {
		if lag, found := move.lag[to]; found {
			lags[to] = lag
		} else if !slices.Contains(move.from, to) {
			lags[to] = float64(p.Bytes)
		}
	}
	for to, lag := range move.lag {
		if lag <= 0 && !slices.Contains(target, to) {
			m.t.Fatalf("partition %d drops its in-sync replica on broker %d", id, to)
		}
	}
	move.lag = lags
	m.moves[id] = move
	p.Replicas = target
	p.Moving = true
}

// run performs rounds until only explicit moves are left, and returns the last plan.
func (m *bandwidthModel) run() Plan {
	for end := m.now.Add(3 * time.Hour); m.now.Before(end); m.copyRecords() {
		running := m.listRunning()
		m.scheduler.Observe(m.now, m.limit, running)
		plan := Decide(m.cluster)
		if len(plan.Moves) == 0 && !slices.ContainsFunc(running, func(move Move) bool { return !move.Explicit }) {
			return plan
		}
		starts, reverts := m.scheduler.Schedule(plan.Moves, false)
		m.reverts += len(reverts)
		for _, move := range slices.Concat(starts, reverts) {
			if old := m.moves[move.Partition]; old != nil && old.explicit {
				m.t.Fatalf("%+v changes an explicit move", move)
			}
			m.reassign(move.Partition, move.To)
		}
	}
	m.t.Fatalf("the moves neither finish nor are blocked: %+v", m.listRunning())
	return Plan{}
}

// checkResult checks that a replica stays on a decommissioned broker only if it could not be copied even on its own,
// and that the plan then blames the rate limit if and only if that is the cause.
func (m *bandwidthModel) checkResult(plan Plan) {
	for id, p := range m.partitions() {
		if !slices.ContainsFunc(p.Replicas, func(b int32) bool { return m.cluster.Brokers[b-1].State == Decommissioning }) {
			continue
		}
		for _, b := range m.cluster.Brokers {
			if b.State == Available && !slices.Contains(p.Replicas, b.ID) && m.computeRate(int32(id), b.ID, 1, 1) > 1.05*p.WriteRate {
				m.t.Errorf("partition %d could move to broker %d: %+v", id, b.ID, plan.Blocked)
			}
		}
		i := slices.IndexFunc(plan.Blocked, func(b Blocked) bool { return int(b.Partition) == id })
		if i < 0 {
			m.t.Fatalf("partition %d is neither moved nor blocked", id)
		}
		if cause := plan.Blocked[i].Cause; strings.Contains(cause, "reassignment.throttled.rate") != (p.WriteRate >= float64(m.limit)) {
			m.t.Errorf("partition %d is written at %.0f B/s, but the cause is %q", id, p.WriteRate, cause)
		}
	}
}

func randomBandwidthModel(t *testing.T, r *rand.Rand) *bandwidthModel {
	leaving := 1 + r.IntN(2)
	replicas := 1 + r.IntN(3)
	m := newBandwidthModel(t, leaving+replicas+r.IntN(3), leaving, 1+r.IntN(12), replicas)
	for i := range m.partitions() {
		m.partitions()[i].Bytes = int64(1+r.IntN(200)) * mb
		m.partitions()[i].WriteRate = []float64{0, 0, 0.01, 0.15, 0.35, 0.6, 0.85}[r.IntN(7)] * rateLimit
	}
	return m
}

// If the rate limit is the only bottleneck and no partition exceeds it, every move must finish at the first attempt.
func TestMovesFitIntoTheRateLimit(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := randomBandwidthModel(t, rand.New(rand.NewPCG(seed, 5)))
			if plan := m.run(); len(plan.Blocked) > 0 || m.reverts > 0 {
				t.Errorf("got %d reverts and %+v, want neither", m.reverts, plan.Blocked)
			}
		})
	}
}

func TestStalledMovesFinishOrNameTheCause(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 6))
			m := randomBandwidthModel(t, r)
			anyBroker := func() int32 { return 1 + r.Int32N(int32(len(m.cluster.Brokers))) }
			for range 1 + r.IntN(3) {
				partition := r.IntN(len(m.partitions()))
				switch r.IntN(5) {
				case 0:
					m.network = 0.25 * rateLimit
				case 1:
					m.slowDisk[anyBroker()] = []float64{0, 0.05, 0.5}[r.IntN(3)] * rateLimit
				case 2:
					m.broken[[2]int32{1, anyBroker()}] = true
				case 3:
					m.partitions()[partition].WriteRate = 1.5 * rateLimit
				case 4:
					m.unusable[int32(partition)] = true
				}
			}
			if len(m.unusable) > 1 { // they look like a broken link, until the next attempt starts with the others
				m.run()
				m.now = m.now.Add(retryDelay)
			}
			m.checkResult(m.run())
		})
	}
}

// Many idle partitions must not each take a turn on a link that is broken.
func TestBrokenLinkIsAvoided(t *testing.T) {
	m := newBandwidthModel(t, 3, 1, 60, 1)
	m.cluster.Topics[0].fill(mb, week)
	m.broken[[2]int32{1, 2}] = true
	m.checkResult(m.run())
	if took := m.now.Sub(time.Unix(0, 0)); took > 6*time.Minute {
		t.Errorf("took %v", took)
	}
}

func TestBlockedMoveResumesWhenItsCauseIsGone(t *testing.T) {
	for name, fix := range map[string]func(*bandwidthModel){
		"higher limit": func(m *bandwidthModel) { m.limit *= 4 },
		"fewer writes": func(m *bandwidthModel) { m.partitions()[0].WriteRate = 0 },
	} {
		m := newBandwidthModel(t, 3, 1, 1, 1)
		m.partitions()[0].WriteRate = 2 * rateLimit
		if plan := m.run(); len(plan.Blocked) != 1 || m.reverts != 1 {
			t.Fatalf("got %+v after %d reverts, want it blocked after one", plan, m.reverts)
		}
		fix(m)
		if plan := m.run(); len(plan.Blocked) > 0 {
			t.Errorf("%s: got %+v", name, plan.Blocked)
		}
	}
}

func TestStalledExplicitMoveIsReportedAndHoldsNothingUp(t *testing.T) {
	m := newBandwidthModel(t, 2, 1, 3, 1)
	m.partitions()[0].WriteRate = 2 * rateLimit
	m.reassign(0, []int32{2})
	m.moves[0].explicit = true
	m.checkResult(m.run())
	running := m.listRunning()
	m.scheduler.Observe(m.now, m.limit, running)
	if len(running) != 1 || !strings.Contains(running[0].Problem, "written at 20.0 MB/s") {
		t.Errorf("got %+v, want the explicit move with its write rate", running)
	}
}

// A move that has copied for an hour is not reverted because of a peak of ten minutes.
func TestLongMoveOutlastsPeakOfWrites(t *testing.T) {
	m := newBandwidthModel(t, 2, 1, 1, 1)
	m.partitions()[0].Bytes = 100 * gb
	m.reassign(0, []int32{2})
	for end := m.now.Add(70 * time.Minute); m.now.Before(end); m.copyRecords() {
		if end.Sub(m.now) < 10*time.Minute {
			m.partitions()[0].WriteRate = 2 * rateLimit
		}
		m.scheduler.Observe(m.now, m.limit, m.listRunning())
		if _, reverts := m.scheduler.Schedule(nil, false); len(reverts) > 0 {
			t.Fatalf("reverted %v before the end", end.Sub(m.now))
		}
	}
}

func TestWaitingMoveIsReverted(t *testing.T) {
	for _, test := range []struct {
		copy Copy
		want time.Duration
	}{{Copy{Broker: 2, NoSpace: true}, time.Minute}, {Copy{Broker: 2, Down: true}, 10 * time.Minute}} {
		var s Scheduler
		for waited := time.Duration(0); waited <= test.want; waited += 10 * time.Second {
			s.Observe(time.Unix(0, 0).Add(waited), rateLimit, []Move{{
				Topic: "t", From: []int32{1}, To: []int32{2}, Source: 1, Copies: []Copy{test.copy}, Waiting: true, Problem: "any",
			}})
			if _, reverts := s.Schedule(nil, false); len(reverts) > 0 != (waited == test.want) {
				t.Errorf("%+v: got %+v after %v", test.copy, reverts, waited)
			}
		}
	}
}
