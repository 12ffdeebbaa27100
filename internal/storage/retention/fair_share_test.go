package retention

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

// The model's disk has no other files, so its limit and fair share are constants.
const (
	modelTotal   = 1000 * mb
	modelLimit   = 850 * mb
	modelShare   = modelLimit / 2
	modelSegment = modelLimit / 64 // the largest
	modelWrite   = 2 * mb          // the largest

	modelActiveSteps = 50 // for which a topic counts as being written to
)

// modelTopic is a topic with a ledger of what happened to it.
type modelTopic struct {
	logs     []int
	inTxn    bool // all its records are in an open transaction
	written  int64
	lost     int64
	rejected bool
	lastStep int64 // of its latest write attempt
}

// modelDisk is a naive broker: it appends, rolls and deletes as the plans say, and keeps a ledger. Its checks use only
// that ledger and the documented rules.
type modelDisk struct {
	seed    uint64
	r       *rand.Rand
	state   *State
	topics  []*modelTopic
	active  []int64 // size of each log's active segment
	outcome Outcome
}

func newModelDisk(seed uint64) *modelDisk {
	disk := Disk{Total: modelTotal, Reserve: 50 * mb, Ceiling: 85, FairShare: 50, Demand: true}
	return &modelDisk{seed: seed, r: rand.New(rand.NewPCG(seed, 6)), state: &State{Disks: []Disk{disk}}}
}

func (m *modelDisk) addTopic(policy Topic, partitions int) int {
	policy.Limit = Unlimited
	t := &modelTopic{}
	for range partitions {
		t.logs = append(t.logs, len(m.state.Logs))
		m.state.Logs = append(m.state.Logs, Log{Topic: len(m.topics)})
		m.active = append(m.active, 0)
	}
	m.state.Topics = append(m.state.Topics, policy)
	m.topics = append(m.topics, t)
	return len(m.topics) - 1
}

func (m *modelDisk) size(topics ...int) (bytes int64) {
	for _, i := range topics {
		bytes += m.topics[i].written - m.topics[i].lost
	}
	return bytes
}

// write tries to append up to limit bytes to a topic, and then applies a plan. It reports whether the write succeeded.
func (m *modelDisk) write(topic int, limit int64) bool {
	s, t := m.state, m.topics[topic]
	d := &s.Disks[0]
	s.Now++
	bytes := 1 + m.r.Int64N(limit)
	accepted := !m.outcome.RejectsTopic(topic) && s.DiskSizes()[0]+bytes <= d.Total-d.Reserve
	if accepted {
		m.append(t, bytes)
	} else {
		t.rejected = true
		bytes = 0
	}
	t.lastStep = s.Now
	d.Writers = make(map[int]Writer, len(m.topics))
	for i, other := range m.topics {
		w := Writer{Active: s.Now-other.lastStep < modelActiveSteps, Debt: m.outcome.Debts[i]}
		if i == topic {
			w.Growth = bytes
		}
		d.Writers[i] = w
	}
	plan := Decide(s)
	for _, del := range plan.Deletions {
		l := &s.Logs[del.Log]
		for _, seg := range l.Closed[:del.Segments] {
			l.Bytes -= seg.Bytes
			m.topics[l.Topic].lost += seg.Bytes
		}
		l.Closed = l.Closed[del.Segments:]
	}
	m.outcome = plan.Disks[0]
	return accepted
}

func (m *modelDisk) append(t *modelTopic, bytes int64) {
	s := m.state
	i := t.logs[m.r.IntN(len(t.logs))]
	l := &s.Logs[i]
	if m.active[i] > 0 && m.active[i]+bytes > s.Disks[0].SegmentBytes(0, len(s.Logs), l.Bytes) {
		if t.inTxn {
			l.TxnBytes += m.active[i]
		} else {
			l.Closed = append(l.Closed, Segment{Bytes: m.active[i], Newest: s.Now})
		}
		m.active[i] = 0
	}
	m.active[i] += bytes
	l.Bytes += bytes
	t.written += bytes
}

// fill writes to a topic until it has received the given number of bytes.
func (m *modelDisk) fill(topic int, bytes int64) {
	for m.topics[topic].written < bytes && m.write(topic, modelWrite) {
	}
}

// exemptions are the ways in which a tenant can keep a topic from being shortened. Each adds such a topic.
var exemptions = map[string]func(*modelDisk) int{
	"infinite retention": func(m *modelDisk) int { return m.addTopic(Topic{Protection: InfiniteRetention}, 1) },
	"compaction":         func(m *modelDisk) int { return m.addTopic(Topic{Protection: Compacted, Kept: true}, 2) },
	"minimum age":        func(m *modelDisk) int { return m.addTopic(Topic{MinAge: 1 << 40}, 1) },
	"minimum size":       func(m *modelDisk) int { return m.addTopic(Topic{MinBytes: 1 << 40}, 1) },
	"open transaction": func(m *modelDisk) int {
		i := m.addTopic(Topic{}, 1)
		m.topics[i].inTxn = true
		return i
	},
	"replica without early deletion": func(m *modelDisk) int {
		i := m.addTopic(Topic{}, 1)
		m.state.Logs[m.topics[i].logs[0]].Vetoed = true
		return i
	},
}

// attack spreads the disk's size over 40, 5 or 1 topics from add, and calls between after each accepted write.
func (m *modelDisk) attack(add func(*modelDisk) int, between func()) {
	topics := []int64{40, 5, 1}[m.seed%3]
	for range topics {
		topic := add(m)
		for range modelTotal / topics / (modelWrite / 2) {
			if !m.write(topic, modelWrite) {
				break
			}
			between()
		}
	}
}

func forEachSeed(t *testing.T, f func(m *modelDisk) error) {
	t.Helper()
	for seed := range tier.Size[uint64](1, 9) {
		if err := f(newModelDisk(seed)); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// TestExemptTopicsDisplaceNothing lets exempt topics flood the disk beside topics that fit in the fair share and keep
// writing. Those lose nothing and are not rejected.
func TestExemptTopicsDisplaceNothing(t *testing.T) {
	for name, add := range exemptions {
		forEachSeed(t, func(m *modelDisk) error {
			victims := []int{m.addTopic(Topic{}, 1), m.addTopic(Topic{}, 3)}
			m.fill(victims[0], 250*mb)
			m.fill(victims[1], m.r.Int64N(150*mb))
			m.attack(add, func() {
				if m.r.IntN(10) == 0 {
					m.write(victims[m.r.IntN(2)], 100<<10)
				}
			})
			for _, v := range victims {
				// A transaction exempts a topic only once it has rolled a segment, so many can use up the remaining space.
				if t := m.topics[v]; t.lost > 0 || t.rejected && name != "open transaction" {
					return fmt.Errorf("%s: the victim's ledger is %+v", name, *t)
				}
			}
			if !m.outcome.RejectsExempt() || !m.outcome.Cause.Kind.IsExemption() {
				return fmt.Errorf("%s: got outcome %+v", name, m.outcome)
			}
			return nil
		})
	}
}

// TestExemptTopicsShrinkNothing has topics that exceed the fair share only together, and one that exceeds it alone.
// Beside an exempt flood, the former keep their size while they write, and the latter keeps its share.
func TestExemptTopicsShrinkNothing(t *testing.T) {
	for name, add := range exemptions {
		victimSizes := [][]int64{{250 * mb, 250 * mb, 200 * mb}, {700 * mb}}
		for _, sizes := range victimSizes[:tier.Size(1, len(victimSizes))] {
			forEachSeed(t, func(m *modelDisk) error {
				var victims []int
				var want int64
				for _, size := range sizes {
					victims = append(victims, m.addTopic(Topic{}, 2))
					m.fill(victims[len(victims)-1], size)
					want += min(size, modelShare)
				}
				writeVictim := func() { m.write(victims[m.r.IntN(len(victims))], modelWrite) }
				m.attack(add, writeVictim)
				for range 1500 { // the tenant takes any space that the victims give up
					writeVictim()
					m.write(len(m.topics)-1, modelWrite)
				}
				if got := m.size(victims...); got < want-2*modelSegment {
					return fmt.Errorf("%s: topics of %v bytes were left with %d, want %d", name, sizes, got, want)
				}
				return nil
			})
		}
	}
}

// TestOnlyOwnWritesShortenTopicWithinShare floods the disk through topics that claim no exemption, but are many or have
// many partitions. An idle topic loses nothing, and another no more than its own writes explain.
func TestOnlyOwnWritesShortenTopicWithinShare(t *testing.T) {
	for _, partitions := range []int{1, 10} {
		forEachSeed(t, func(m *modelDisk) error {
			idle, slow := m.addTopic(Topic{}, 2), m.addTopic(Topic{}, 1)
			m.fill(idle, 300*mb)
			m.fill(slow, 200*mb)
			before := m.topics[slow].written
			m.attack(func(m *modelDisk) int { return m.addTopic(Topic{}, partitions) }, func() { m.write(slow, 50<<10) })
			allowed := (m.topics[slow].written-before)*11/10 + modelSegment
			if m.topics[idle].lost > 0 || m.topics[slow].lost > allowed {
				return fmt.Errorf("the idle topic lost %d bytes, and the slow one %d of the %d allowed",
					m.topics[idle].lost, m.topics[slow].lost, allowed)
			}
			return nil
		})
	}
}

// TestWritersShareFullDisk adds topics to a disk that is at its limit, beside a protected topic. While all keep
// writing, none is rejected, and the newcomers gain space.
func TestWritersShareFullDisk(t *testing.T) {
	forEachSeed(t, func(m *modelDisk) error {
		m.fill(m.addTopic(Topic{Protection: Compacted, Kept: true}, 1), m.r.Int64N(200*mb))
		var writers []int
		for range 3 + m.r.IntN(10) {
			writers = append(writers, m.addTopic(Topic{}, 1+m.r.IntN(4)))
		}
		for step := range 9000 {
			if step == 2000 || step == 3000 {
				writers = append(writers, m.addTopic(Topic{}, 3))
			}
			if !m.write(writers[m.r.IntN(len(writers))], modelWrite) || m.outcome.Throttle > 0 {
				return fmt.Errorf("step %d: got outcome %+v", step, m.outcome)
			}
		}
		newest, mean := m.size(writers[len(writers)-1]), m.size(writers...)/int64(len(writers))
		if newest < mean/2 {
			return fmt.Errorf("the newest topic has %d bytes, and the mean is %d", newest, mean)
		}
		return nil
	})
}
