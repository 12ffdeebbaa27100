package balance

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/storage/retention"
	"github.com/travisjeffery/jocko/internal/storage/retention/forecast"
)

const (
	gb   = 1_000_000_000
	week = 7 * 24 * time.Hour
)

// newCluster returns a cluster with all goals enabled and one broker per rack name, numbered from 1.
func newCluster(racks ...string) *Cluster {
	c := &Cluster{Rebalance: true, BalanceLeaders: true}
	for i, rack := range racks {
		c.Brokers = append(c.Brokers, Broker{ID: int32(i + 1), Rack: rack})
	}
	return c
}

// addTopic adds a topic whose partitions rotate over the first brokers.
func (c *Cluster) addTopic(name string, partitions, replicas, brokers int) *Topic {
	t := Topic{Name: name, Rules: retention.Rules{Percent: -1, TopicBytes: -1}, MaxAge: week, MaxBytes: -1}
	for i := range partitions {
		var ids []int32
		for j := range replicas {
			ids = append(ids, int32((len(c.Topics)+i+j)%brokers+1))
		}
		t.Partitions = append(t.Partitions, Partition{Replicas: ids, ISR: ids, Leader: ids[0]})
	}
	c.Topics = append(c.Topics, t)
	return &c.Topics[len(c.Topics)-1]
}

// fill gives each partition a size, written evenly over the given time.
func (t *Topic) fill(bytes int64, age time.Duration) {
	for i := range t.Partitions {
		t.Partitions[i].Bytes, t.Partitions[i].Rate = bytes, float64(bytes)/age.Seconds()
	}
}

func (c *Cluster) setDisks(capacity int64) {
	for i := range c.Brokers {
		c.Brokers[i].setDisk(capacity)
	}
}

func (b *Broker) setDisk(capacity int64) {
	b.Capacity, b.CopyLimit, b.Budget, b.DeletesEarly = capacity, capacity+capacity/20, capacity, true
}

// apply finishes the moves of a plan.
func (c *Cluster) apply(t testing.TB, plan Plan) {
	t.Helper()
	topics := make(map[string]*Topic)
	for i := range c.Topics {
		topics[c.Topics[i].Name] = &c.Topics[i]
	}
	for _, m := range plan.Moves {
		p := &topics[m.Topic].Partitions[m.Partition]
		if !slices.Equal(p.Replicas, m.From) || m.Reason == "" || len(slices.Compact(slices.Sorted(slices.Values(m.To)))) != len(m.To) {
			t.Fatalf("invalid move %+v for replicas %v", m, p.Replicas)
		}
		p.Replicas, p.ISR, p.Leader, p.Requested = m.To, m.To, m.To[0], nil
	}
}

// count returns the replicas and preferred leaders by broker, of one topic or, for "", of all.
func (c *Cluster) count(topic string) (replicas, leaders map[int32]int) {
	replicas, leaders = make(map[int32]int), make(map[int32]int)
	for _, t := range c.Topics {
		for _, p := range t.Partitions {
			if topic != "" && t.Name != topic {
				break
			}
			leaders[p.Replicas[0]]++
			for _, id := range p.Replicas {
				replicas[id]++
			}
		}
	}
	return replicas, leaders
}

// checkEven fails unless the available brokers' counts are within 10 %, or one, of the mean.
func (c *Cluster) checkEven(t testing.TB, topic string) {
	t.Helper()
	replicas, leaders := c.count(topic)
	available := slices.DeleteFunc(slices.Clone(c.Brokers), func(b Broker) bool { return b.State != Available })
	for name, counts := range map[string]map[int32]int{"replicas": replicas, "leaders": leaders} {
		sum := 0
		for _, b := range available {
			sum += counts[b.ID]
		}
		mean := float64(sum) / float64(len(available))
		for _, b := range available {
			if math.Abs(float64(counts[b.ID])-mean) > max(1, mean/10) {
				t.Fatalf("%s of topic %q are uneven: %v", name, topic, counts)
			}
		}
	}
}

func (c *Cluster) checkSettled(t testing.TB) {
	t.Helper()
	if plan := Decide(c); len(plan.Moves) > 0 {
		t.Fatalf("the second plan has %d moves, including %+v", len(plan.Moves), plan.Moves[0])
	}
}

func (c *Cluster) countRacksOf(ids []int32) int {
	racks := make(map[string]bool)
	for _, id := range ids {
		racks[c.Brokers[id-1].Rack] = true
	}
	return len(racks)
}

// TestGrowth checks that the partitions of a small topic are spread too, although the internal topics alone could even
// the totals.
func TestGrowth(t *testing.T) {
	c := newCluster("", "", "", "", "")
	c.addTopic("__consumer_offsets", 50, 1, 1).Internal = true
	c.addTopic("orders", 10, 1, 1)
	c.addTopic("single", 10, 1, 1)
	c.Topics[0].DefaultReplicationFactor, c.Topics[1].DefaultReplicationFactor = 3, 3
	for _, up := range []int{2, 3, 5} {
		for i := range c.Brokers {
			if i < up {
				c.Brokers[i].State = Available
			} else {
				c.Brokers[i].State = Unavailable
			}
		}
		c.apply(t, Decide(c))
		c.checkEven(t, "")
		c.checkEven(t, "orders")
		c.checkSettled(t)
		for i, want := range []int{min(up, 3), min(up, 3), 1} {
			for _, p := range c.Topics[i].Partitions {
				if len(p.Replicas) != want {
					t.Fatalf("with %d brokers, %s has replicas %v, want %d", up, c.Topics[i].Name, p.Replicas, want)
				}
			}
		}
	}
}

func TestNewBrokerGetsOnlyItsShare(t *testing.T) {
	c := newCluster("", "", "", "")
	c.addTopic("t", 60, 3, 3)
	copies := 0
	for _, m := range Decide(c).Moves {
		copies += len(m.NewReplicas())
	}
	if copies != 45 {
		t.Errorf("got %d replicas copied, want 45", copies)
	}
}

// TestRandomClustersBecomeEven uses clusters in which nothing prevents even counts.
func TestRandomClustersBecomeEven(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		racks, n := 1+2*r.IntN(2), 3*(1+r.IntN(5))
		c := newCluster(make([]string, n)...)
		for i := range c.Brokers {
			c.Brokers[i].Rack = fmt.Sprint(i % racks)
		}
		for i := range 1 + r.IntN(12) {
			c.addTopic(fmt.Sprint(i), 1+r.IntN(40), 3, 3+r.IntN(n-2))
		}
		if racks == 1 && n > 3 {
			c.Brokers[r.IntN(n)].State = Decommissioning
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c.apply(t, Decide(c))
			c.checkEven(t, "")
			c.checkSettled(t)
		})
	}
}

// randomCluster returns a cluster with unequal racks and disks, pinned and offline partitions, and brokers in all states.
func randomCluster(r *rand.Rand) *Cluster {
	n := 3 + r.IntN(8)
	c, racks := newCluster(make([]string, n)...), 1+r.IntN(4)
	c.Rebalance, c.BalanceLeaders = r.IntN(8) > 0, r.IntN(8) > 0
	for i := range c.Brokers {
		b := &c.Brokers[i]
		b.Rack = fmt.Sprint(r.IntN(racks))
		b.setDisk(int64(20+r.IntN(200)) * gb)
		if r.IntN(4) == 0 {
			b.State = BrokerState(r.IntN(4))
		}
	}
	for i := range 1 + r.IntN(8) {
		t := c.addTopic(fmt.Sprint(i), 1+r.IntN(12), 1+r.IntN(3), 3+r.IntN(n-2))
		t.fill(int64(r.IntN(3))*int64(r.IntN(2*gb)), time.Duration(1+r.IntN(7*24))*time.Hour)
		t.DefaultReplicationFactor, t.ReplicationFactor = 3*r.IntN(2), max(r.IntN(12)-7, 0)
		for j := range t.Partitions {
			p := &t.Partitions[j]
			p.Pinned, p.Moving = r.IntN(6) == 0, r.IntN(20) == 0
			if r.IntN(30) == 0 {
				p.Leader, p.ISR = -1, nil
			}
		}
	}
	for i := range c.Topics {
		if r.IntN(3) == 0 {
			c.Topics[i].keepForever(r.IntN(2) == 0)
		}
	}
	return c
}

func TestRandomClustersKeepInvariants(t *testing.T) {
	for seed := range uint64(1500) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c, original := randomCluster(rand.New(rand.NewPCG(seed, 2))), randomCluster(rand.New(rand.NewPCG(seed, 2)))
			plan := Decide(c)
			if !reflect.DeepEqual(c, original) || !reflect.DeepEqual(plan, Decide(c)) {
				t.Fatal("Decide changed its input or is not deterministic")
			}
			requested := false
			for _, m := range plan.Moves {
				c.checkMove(t, &m)
				requested = requested || m.Reason == ReasonDecommission || c.topic(m.Topic).ReplicationFactor > 0
			}
			if !requested && len(plan.Losses) > 0 {
				t.Errorf("automatic moves shorten retention: %+v", plan.Losses)
			}
			c.apply(t, plan)
			c.checkGoals(t, original, plan)
			if !slices.ContainsFunc(plan.Blocked, func(b Blocked) bool { return b.Reason == ReasonRebalance || strings.Contains(b.Cause, "space") }) {
				c.checkSettled(t) // otherwise the finished moves may have freed space
			}
		})
	}
}

func (c *Cluster) topic(name string) *Topic {
	return &c.Topics[slices.IndexFunc(c.Topics, func(t Topic) bool { return t.Name == name })]
}

func (c *Cluster) checkMove(t *testing.T, m *Move) {
	t.Helper()
	topic := c.topic(m.Topic)
	p := topic.Partitions[m.Partition]
	drains := slices.ContainsFunc(m.From, func(id int32) bool { return c.Brokers[id-1].State >= Decommissioning })
	switch {
	case slices.ContainsFunc(m.NewReplicas(), func(id int32) bool { return c.Brokers[id-1].State != Available }):
		t.Errorf("%+v adds a broker that is not available", m)
	case p.Leader < 0:
		t.Errorf("%+v moves an offline partition", m)
	case p.Moving && !drains, p.Pinned && !drains && topic.ReplicationFactor == 0:
		t.Errorf("%+v changes a partition that is pinned or moving", m)
	case len(m.To) < len(m.From) && len(m.To) != topic.ReplicationFactor:
		t.Errorf("%+v loses a replica", m)
	case len(m.To) >= len(m.From) && !drains && c.countRacksOf(m.To) < c.countRacksOf(m.From):
		t.Errorf("%+v loses a rack", m)
	}
}

// checkGoals checks that no disk overflowed, and that every requested goal is met or reported as blocked.
func (c *Cluster) checkGoals(t *testing.T, before *Cluster, plan Plan) {
	t.Helper()
	sizes := func(c *Cluster) map[int32]int64 {
		bytes := make(map[int32]int64)
		for _, topic := range c.Topics {
			for _, p := range topic.Partitions {
				for _, id := range p.Replicas {
					bytes[id] += p.Bytes
				}
			}
		}
		return bytes
	}
	for id, size := range sizes(c) {
		if size > max(c.Brokers[id-1].CopyLimit, sizes(before)[id]) {
			t.Errorf("broker %d has %d bytes, above its limit", id, size)
		}
	}
	for _, topic := range c.Topics {
		for i, p := range topic.Partitions {
			unmet := topic.ReplicationFactor > 0 && len(p.Replicas) != topic.ReplicationFactor && !p.Moving ||
				slices.ContainsFunc(p.Replicas, func(id int32) bool { return c.Brokers[id-1].State == Decommissioning })
			if unmet && !slices.ContainsFunc(plan.Blocked, func(b Blocked) bool {
				return b.Topic == topic.Name && int(b.Partition) == i && b.Cause != ""
			}) {
				t.Errorf("%s-%d has replicas %v, but is not reported as blocked", topic.Name, i, p.Replicas)
			}
		}
	}
}

func TestBlockedMoves(t *testing.T) {
	for _, test := range []struct {
		name, want string
		prepare    func(*Cluster, *Topic)
	}{
		{"brokers", "too few brokers", func(c *Cluster, _ *Topic) { c.Brokers[0].State, c.Brokers[3].State = Decommissioning, Unavailable }},
		{"space", "no space: it needs 10.0 GB", func(c *Cluster, _ *Topic) { c.Brokers[0].State = Decommissioning; c.Brokers[3].setDisk(gb) }},
		{"offline", "no leader", func(c *Cluster, t *Topic) { c.Brokers[0].State, t.Partitions[0].Leader = Decommissioning, -1 }},
		{"assignment", "broker 4 has 1.1 GB available", func(c *Cluster, t *Topic) {
			t.Partitions[0].Requested = []int32{4}
			c.Brokers[3].setDisk(gb)
		}},
		{"racks", "no broker in another rack", func(c *Cluster, _ *Topic) {
			c.Brokers = append(c.Brokers, Broker{ID: 5, Rack: "b"})
			c.Brokers[4].setDisk(gb)
		}},
		{"pinned", "are pinned", func(_ *Cluster, t *Topic) {
			for i := range t.Partitions {
				t.Partitions[i].Pinned = true
			}
		}},
		{"small disk", "do not fit", func(c *Cluster, _ *Topic) { c.Brokers[3].setDisk(gb) }},
	} {
		c := newCluster("a", "a", "a", "a")
		c.setDisks(1000 * gb)
		topic := c.addTopic("t", 6, 3, 3)
		topic.fill(10*gb, week)
		test.prepare(c, topic)
		if plan := Decide(c); len(plan.Blocked) == 0 || !strings.Contains(fmt.Sprint(plan.Blocked), test.want) {
			t.Errorf("%s: got %+v, want %q", test.name, plan.Blocked, test.want)
		}
	}
}

// fullCluster has five brokers at their ceiling, which keep two of the configured seven days.
func fullCluster() *Cluster {
	c := newCluster("", "", "", "", "")
	c.setDisks(120 * gb)
	c.addTopic("large", 20, 3, 5).fill(10*gb, 48*time.Hour)
	return c
}

func TestDecommissioningOnFullDisksNeedsConsent(t *testing.T) {
	c := fullCluster()
	c.Brokers[4].State = Decommissioning
	if plan := Decide(c); len(plan.Moves) != 0 || len(plan.Blocked) != 12 {
		t.Fatalf("without consent: got %d moves and %d blocked, want 0 and 12", len(plan.Moves), len(plan.Blocked))
	}
	c.Brokers[4].ShortenRetention = true
	plan := Decide(c)
	want := []Loss{{"large", 1, (48 * time.Hour).Milliseconds(), (48 * time.Hour * 4 / 5).Milliseconds()}}
	if len(plan.Blocked) != 0 || plan.DeletedBytes != 120*gb || describeLosses(plan.Losses) != describeLosses(want) {
		t.Errorf("with consent: got %+v and %+v, want %+v", plan.Blocked, plan.Losses, want)
	}
	c.Topics[0].Policy.Protection = retention.Compacted
	if plan := Decide(c); len(plan.Moves) != 0 {
		t.Errorf("got %d moves of a compacted topic that does not fit", len(plan.Moves))
	}
}

func TestDefaultFactorDoesNotShortenRetention(t *testing.T) {
	c := newCluster("", "", "")
	c.setDisks(100 * gb)
	c.addTopic("large", 3, 1, 3).fill(10*gb, 24*time.Hour) // 70 GB each in a week
	c.addTopic("small", 3, 1, 3).fill(1000, week)
	c.Topics[0].DefaultReplicationFactor, c.Topics[1].DefaultReplicationFactor = 3, 3
	plan := Decide(c)
	c.apply(t, plan)
	if large, small := c.Topics[0].Partitions[0].Replicas, c.Topics[1].Partitions[0].Replicas; len(large) != 1 || len(small) != 3 {
		t.Errorf("got replicas %v and %v, want only the small topic replicated", large, small)
	}
	if want := "large from 7 days to 3 days"; !strings.Contains(fmt.Sprint(plan.Blocked), want) {
		t.Errorf("got %+v, want %q", plan.Blocked, want)
	}
	c.ShortenRetention = true
	if plan := Decide(c); len(plan.Moves) != 3 || len(plan.Losses) != 1 {
		t.Errorf("with consent: got %+v", plan)
	}
}

// TestSmallBrokerDoesNotBlockReplication adds a broker that is too small for its share, and one that is not.
func TestSmallBrokerDoesNotBlockReplication(t *testing.T) {
	c := newCluster("a", "b", "c", "a")
	c.setDisks(255 * gb)
	c.Brokers[3].setDisk(25 * gb)
	topic := c.addTopic("t", 6, 2, 2)
	topic.fill(10*gb, time.Hour)
	topic.DefaultReplicationFactor = 3
	other := c.addTopic("compacted", 1, 1, 1)
	other.fill(40*gb, time.Hour)
	other.Policy = retention.Topic{Kept: true, Protection: retention.Compacted}
	other.Partitions[0].Pinned = true
	plan := Decide(c)
	c.apply(t, plan)
	if replicas, _ := c.count("t"); replicas[3] != 6 || len(plan.Losses) > 0 {
		t.Errorf("got replicas %v and losses %v, want all partitions on broker 3 and no loss", replicas, plan.Losses)
	}
}

// TestFullStandaloneNodeGrows checks that copying a full disk to two others of about the same size needs no consent.
func TestFullStandaloneNodeGrows(t *testing.T) {
	c := newCluster("", "", "")
	c.setDisks(100 * gb)
	c.Brokers[2].setDisk(98 * gb)
	c.addTopic("t", 10, 1, 1).fill(10*gb, time.Hour)
	c.Topics[0].DefaultReplicationFactor = 3
	c.apply(t, Decide(c))
	if replicas, _ := c.count(""); replicas[2] != 10 || replicas[3] != 10 {
		t.Errorf("got replicas %v, want 10 on each broker", replicas)
	}
}

// TestDisksAreBalancedByWriteRate uses equal replica counts, so that only the write rates show the imbalance.
func TestDisksAreBalancedByWriteRate(t *testing.T) {
	c := newCluster("", "")
	c.setDisks(100 * gb)
	c.addTopic("hot", 8, 1, 1).fill(12*gb, time.Hour)
	idle := c.addTopic("idle", 8, 1, 1)
	for i := range idle.Partitions {
		idle.Partitions[i] = Partition{Replicas: []int32{2}, ISR: []int32{2}, Leader: 2}
	}
	plan := Decide(c)
	c.apply(t, plan)
	if plan.Moves[0].Reason != ReasonDiskUsage {
		t.Errorf("got %+v, want a move for disk usage first", plan.Moves[0])
	}
	c.checkEven(t, "hot")
	c.checkEven(t, "")
	c.checkSettled(t)
}

// TestForecastMatchesSimulation compares the closed form with package forecast, which runs the brokers' own planner.
func TestForecastMatchesSimulation(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 3))
		c, sim := newCluster("", "", "", ""), &forecast.Cluster{}
		for i := range c.Brokers {
			disk := retention.Disk{Total: int64(100+r.IntN(200)) * gb, Ceiling: 85}
			c.Brokers[i].Capacity, c.Brokers[i].Budget, c.Brokers[i].DeletesEarly = disk.LogLimit(), disk.Total, true
			sim.Disks = append(sim.Disks, forecast.Disk{Broker: int32(i + 1), Disk: disk})
		}
		for i := range 4 {
			topic := c.addTopic(fmt.Sprint(i), 4, 2, 4)
			topic.fill(int64(1+r.IntN(1000))*gb/1000, time.Hour)
			topic.Policy.Limit = retention.Unlimited
			if r.IntN(4) == 0 {
				topic.Rules.Percent = 10
			}
			out := forecast.Topic{Name: topic.Name, Topic: topic.Policy, Rules: topic.Rules, Age: week, Bytes: -1, Segment: gb / 10}
			for _, p := range topic.Partitions {
				replicas := []forecast.Replica{{Disk: int(p.Replicas[0] - 1), Size: p.Bytes}, {Disk: int(p.Replicas[1] - 1), Size: p.Bytes}}
				out.Partitions = append(out.Partitions, forecast.Partition{Rate: p.Rate, Replicas: replicas})
			}
			sim.Topics = append(sim.Topics, out)
		}
		want := sim.Forecast()
		for i, l := range newPlanner(c, allMoves, evenSpread).forecastLifetimes() { // the topics keep their order
			if got := min(l.limited, week.Seconds()); math.Abs(got/want.Topics[i].Retention.Seconds()-1) > 0.05 {
				t.Errorf("seed %d, topic %d: got %.0f s, want %+v", seed, i, got, want.Topics[i])
			}
		}
	}
}

// BenchmarkDecide plans 100,000 partitions with three replicas on 100 brokers in three racks.
func BenchmarkDecide(b *testing.B) {
	for _, test := range []struct {
		name                       string
		partitions, replicas, used int // per topic, per partition, and the brokers that have replicas
		bytes                      int64
		decommission               int
	}{
		{"balanced", 100, 3, 100, gb / 10, 0},
		{"decommission-10", 100, 3, 100, gb / 10, 10},
		{"double", 100, 3, 50, gb / 10, 0},
		{"double-full-disks", 100, 3, 50, gb, 0},
		{"double-small-topics", 1, 3, 50, gb / 10, 0},
		{"from-one-broker", 100, 1, 1, gb / 1000, 0},
	} {
		b.Run(test.name, func(b *testing.B) {
			c := newCluster(make([]string, 100)...)
			c.setDisks(6000 * gb)
			for i := range c.Brokers {
				c.Brokers[i].Rack = fmt.Sprint(i % 3)
				if i < test.decommission {
					c.Brokers[i].State = Decommissioning
				}
			}
			for i := range 100_000 / test.partitions {
				topic := c.addTopic(fmt.Sprint(i), test.partitions, test.replicas, test.used)
				topic.fill(test.bytes, 24*time.Hour)
				topic.DefaultReplicationFactor = 3
			}
			var plan Plan
			for b.Loop() {
				plan = Decide(c)
			}
			b.ReportMetric(float64(len(plan.Moves)), "moves")
			c.apply(b, plan)
			c.checkEven(b, "")
		})
	}
}
