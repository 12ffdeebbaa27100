package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// keepForever makes the topic compacted, or its retention unlimited.
func (t *Topic) keepForever(compacted bool) {
	if compacted {
		t.Policy = retention.Topic{Kept: true, Protection: retention.Compacted}
		return
	}
	t.MaxAge, t.Policy.Protection = -1, retention.InfiniteRetention
}

// newClusterWithDisks returns a cluster without early deletion whose brokers have the given capacities in GB.
func newClusterWithDisks(capacities ...int64) *Cluster {
	c := newCluster(make([]string, len(capacities))...)
	for i, capacity := range capacities {
		c.Brokers[i].Capacity, c.Brokers[i].CopyLimit = capacity*gb, capacity*gb
	}
	return c
}

// measureFill returns the fraction of a broker's capacity that its replicas use.
func (c *Cluster) measureFill(id int32) float64 {
	var bytes int64
	for _, t := range c.Topics {
		for _, p := range t.Partitions {
			if slices.Contains(p.Replicas, id) {
				bytes += p.Bytes
			}
		}
	}
	return float64(bytes) / float64(c.Brokers[id-1].Capacity)
}

// findCause returns why a goal is blocked for a broker, or "".
func (p *Plan) findCause(reason Reason, broker int32) string {
	for _, b := range p.Blocked {
		if b.Reason == reason && b.Broker == broker {
			return b.Cause
		}
	}
	return ""
}

func TestCountsLeaveSpaceForUnboundedLogs(t *testing.T) {
	for name, addTopics := range map[string]func(*Cluster){
		"equal partitions": func(c *Cluster) { c.addTopic("t", 12, 1, 3).fill(12*gb, week) },
		"partitions far below the mean": func(c *Cluster) {
			c.addTopic("large", 3, 1, 3).fill(90_000*gb, week)
			c.addTopic("small", 201, 1, 3).fill(gb, week)
		},
	} {
		c := newClusterWithDisks(1e6, 1e6, 1e6, 50)
		addTopics(c)
		for i := range c.Topics {
			c.Topics[i].keepForever(false)
		}
		plan := Decide(c)
		c.apply(t, plan)
		if fill := c.measureFill(4); fill < 0.4 || fill > 0.5 {
			t.Errorf("%s: the new broker is %.0f%% full, want up to half", name, 100*fill)
		}
		if cause := plan.findCause(ReasonReplicaCount, 4); !strings.Contains(cause, "too little free space") {
			t.Errorf("%s: got the cause %q", name, cause)
		}
	}
}

func TestUnboundedLogsMoveOffFullDisk(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		for _, perBroker := range []int{1, 3, 20} {
			c := newClusterWithDisks(50, 1000, 1000)
			topic := c.addTopic("t", 3*perBroker, 1, 3)
			topic.keepForever(compacted)
			topic.fill(34*gb/int64(perBroker), week)
			c.checkSettled(t)
			topic.fill(36*gb/int64(perBroker), week)
			plan := Decide(c)
			c.apply(t, plan)
			if len(plan.Moves) != 1 || plan.Moves[0].Reason != ReasonDiskUsage || c.measureFill(1) >= 0.7 {
				t.Errorf("compacted %t, %d per broker: got %+v, want one move for disk usage", compacted, perBroker, plan)
			}
			c.checkSettled(t)
		}
	}
}

// Compaction makes logs shrink and grow again.
func TestUnboundedLogsDoNotOscillate(t *testing.T) {
	c := newClusterWithDisks(1000, 1000, 50)
	topic := c.addTopic("t", 150, 1, 2)
	topic.keepForever(true)
	topic.fill(gb, week)
	c.apply(t, Decide(c))
	for _, size := range []int64{gb * 13 / 10, gb} {
		topic.fill(size, week)
		c.checkSettled(t)
	}
}

func TestDiskThatCannotBeRelievedNamesTheCause(t *testing.T) {
	for want, prepare := range map[string]func(*Cluster, []Partition){
		"are pinned":     func(_ *Cluster, p []Partition) { p[0].Pinned = true },
		"have no leader": func(_ *Cluster, p []Partition) { p[0].Leader = -1 },
		"already have":   func(_ *Cluster, p []Partition) { p[0].Replicas = []int32{1, 2} },
		"much less":      func(_ *Cluster, p []Partition) { p[1].Bytes = 800 * gb },
		"too little":     func(_ *Cluster, p []Partition) { p[1].Bytes = 680 * gb },
		"do not fit":     func(c *Cluster, _ []Partition) { c.Brokers[1].Disks = []Disk{{40 * gb, 40 * gb}} },
		"number of disks": func(c *Cluster, _ []Partition) {
			c.RecentlyChanged = true
			c.Brokers[1].Disks = []Disk{{500 * gb, 450 * gb}, {500 * gb, 500 * gb}}
		},
	} {
		c := newClusterWithDisks(50, 1000)
		topic := c.addTopic("t", 2, 1, 2)
		topic.keepForever(false)
		topic.fill(45*gb, week)
		prepare(c, topic.Partitions)
		plan := Decide(c)
		if cause := plan.findCause(ReasonDiskUsage, 1); !strings.Contains(cause, want) || !strings.Contains(cause, "90%") {
			t.Errorf("got %+v, want %q", plan, want)
		}
	}
	if plan := Decide(fullCluster()); len(plan.Blocked) > 0 {
		t.Errorf("got %+v for brokers that delete early, want nothing", plan.Blocked)
	}
}

// TestRandomClustersWithGrowingLogs lets unbounded logs grow on unequal disks, and applies a plan after each step.
func TestRandomClustersWithGrowingLogs(t *testing.T) {
	for seed := range uint64(150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 4))
			c := newClusterWithDisks(1000, 1000, 100+r.Int64N(900), 20+r.Int64N(100), 20+r.Int64N(100))
			for i := range 1 + r.IntN(4) {
				topic := c.addTopic(fmt.Sprint(i), 1+r.IntN(12), 1+r.IntN(3), 3)
				topic.fill(1+r.Int64N(5*gb), week)
				topic.keepForever(r.IntN(2) == 0)
			}
			for range 10 {
				plan := Decide(c)
				c.apply(t, plan)
				c.checkSettled(t)
				c.checkDisks(t, &plan)
				for _, topic := range c.Topics {
					for i := range topic.Partitions {
						topic.Partitions[i].Bytes += r.Int64N(2 * gb)
					}
				}
			}
		})
	}
}

// checkDisks checks an applied plan for unbounded logs: a broker is 70 % full only if it is reported and none of its
// replicas could go to a broker that would stay half empty.
func (c *Cluster) checkDisks(t *testing.T, plan *Plan) {
	t.Helper()
	for _, from := range c.Brokers {
		isFull := c.measureFill(from.ID) > 0.7
		if isFull != (plan.findCause(ReasonDiskUsage, from.ID) != "") {
			t.Fatalf("broker %d is %.0f%% full, and blocked are %+v", from.ID, 100*c.measureFill(from.ID), plan.Blocked)
		}
		if !isFull {
			continue
		}
		for _, to := range c.Brokers {
			space := (0.5 - c.measureFill(to.ID)) * float64(to.Capacity)
			canMove := func(p Partition) bool {
				return slices.Contains(p.Replicas, from.ID) && !slices.Contains(p.Replicas, to.ID) &&
					p.Bytes > gb && float64(p.Bytes) < space
			}
			if slices.ContainsFunc(c.Topics, func(t Topic) bool { return slices.ContainsFunc(t.Partitions, canMove) }) {
				t.Fatalf("broker %d stays full, although broker %d has space", from.ID, to.ID)
			}
		}
	}
}
