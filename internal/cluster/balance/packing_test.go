package balance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// newDrainingCluster returns a cluster whose first broker is decommissioned and has one topic of each size. The other
// brokers have the given disks. Sizes are in GB.
func newDrainingCluster(sizes []int64, brokers ...[]int64) *Cluster {
	c := newCluster("")
	c.Brokers[0].State = Decommissioning
	for i, disks := range brokers {
		b := Broker{ID: int32(i + 2)}
		for _, size := range disks {
			b.Capacity += size * gb
			b.CopyLimit += size * gb
			if len(disks) > 1 {
				b.Disks = append(b.Disks, Disk{size * gb, size * gb})
			}
		}
		c.Brokers = append(c.Brokers, b)
	}
	for i, size := range sizes {
		c.addTopic(fmt.Sprint(i), 1, 1, 1).fill(size*gb, week)
	}
	return c
}

func TestReplicasThatFitAreMoved(t *testing.T) {
	for name, test := range map[string]struct {
		sizes   []int64
		brokers [][]int64
	}{
		"two disks":       {[]int64{18, 18, 37}, [][]int64{{50, 50}}},
		"two brokers":     {[]int64{18, 18, 37}, [][]int64{{50}, {50}}},
		"unequal brokers": {[]int64{25, 25, 37}, [][]int64{{51}, {38}}},
	} {
		for variant, prepare := range map[string]func(*Cluster){
			"decommissioned": func(*Cluster) {},
			"dead":           func(c *Cluster) { c.Brokers[0].State = Dead },
			"reversed":       func(c *Cluster) { slices.Reverse(c.Topics) },
			"with consent": func(c *Cluster) { // which a dry run assumes
				for i := range c.Brokers {
					c.Brokers[i].ShortenRetention, c.Brokers[i].DeletesEarly = true, true
				}
			},
		} {
			c := newDrainingCluster(test.sizes, test.brokers...)
			c.Rebalance, c.BalanceLeaders = false, false
			prepare(c)
			if plan := Decide(c); len(plan.Moves) != len(test.sizes) || len(plan.Blocked)+len(plan.Losses) > 0 {
				t.Errorf("%s, %s: got %+v, want all replicas moved without a loss", name, variant, plan)
			}
		}
	}
}

func TestLackOfSpaceMentionsPlannedMoves(t *testing.T) {
	plan := Decide(newDrainingCluster([]int64{30, 30, 30}, []int64{50, 50}))
	want := "more than 20.0 GB available in one log directory, counting the running and planned moves"
	if cause := plan.findCause(ReasonDecommission, 1); !strings.Contains(cause, want) {
		t.Errorf("got %q, want %q", cause, want)
	}
}

// The broker would put concurrent copies on different disks. Its report does not yet include a copy that has just started.
func TestTightBrokerReceivesLargestReplicaFirst(t *testing.T) {
	for diskSize, want := range map[int64][]string{50: {"2"}, 100: {"0", "1", "2"}} {
		c := newDrainingCluster([]int64{18, 18, 37}, []int64{diskSize, diskSize})
		var s Scheduler
		var running []Move
		var started []string
		for range 2 {
			s.Observe(time.Now(), 100*gb, running)
			starts, _ := s.Schedule(Decide(c).Moves, false)
			for _, m := range starts {
				p := &c.topic(m.Topic).Partitions[0]
				p.Replicas, p.Moving = m.To, true
				running = append(running, m)
				started = append(started, m.Topic)
			}
		}
		if !slices.Equal(started, want) {
			t.Errorf("disks of %d GB: started %v, want %v", diskSize, started, want)
		}
	}
}
