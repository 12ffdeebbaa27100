package balance

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// While brokers change their rack one at a time, nothing may move. After the last one, partitions must span the racks.
func TestRollingChangeOfRacks(t *testing.T) {
	for _, before := range []string{"", "a"} {
		c := newCluster(before, before, before, before, before, before)
		c.RecentlyChanged = before != "" // a missing rack is never taken as final
		topic := c.addTopic("t", 36, 2, 6)
		for i := range 6 { // these will share a rack
			ids := []int32{int32(i + 1), int32((i+3)%6 + 1)}
			topic.Partitions[i] = Partition{Replicas: ids, ISR: ids, Leader: ids[0]}
		}
		for i, rack := range []string{"b", "c", "d", "b", "c", "d"} {
			plan := Decide(c)
			if len(plan.Moves) > 0 || i > 0 && !strings.Contains(fmt.Sprint(plan.Blocked), "rack") {
				t.Fatalf("from %q, after %d brokers: got %+v, want no moves and the cause", before, i, plan)
			}
			c.Brokers[i].Rack = rack
		}
		c.apply(t, Decide(c))
		for _, p := range c.Topics[0].Partitions {
			if c.countRacksOf(p.Replicas) != 2 {
				t.Errorf("from %q: replicas %v share a rack", before, p.Replicas)
			}
		}
	}
}

func TestDecommissioningDoesNotCrowdTheOnlyRack(t *testing.T) {
	c := newCluster("", "", "", "", "a")
	c.Rebalance = false
	c.addTopic("t", 40, 2, 5)
	c.Brokers[0].State = Decommissioning
	c.apply(t, Decide(c))
	if replicas, _ := c.count("t"); replicas[5] > 22 {
		t.Errorf("got replicas %v, want about 20 each", replicas)
	}
}

func TestDisksWaitForRollingChangeOfLogDirectories(t *testing.T) {
	c := newCluster("", "")
	c.setDisks(100 * gb)
	c.addTopic("t", 16, 1, 2).fill(10*gb, time.Hour)
	c.Brokers[1].setDisk(400 * gb)
	c.Brokers[1].Disks = []Disk{{100 * gb, 20 * gb}, {300 * gb, 300 * gb}}
	c.ShortenRetention = true
	if plan := Decide(c); len(plan.Moves) == 0 {
		t.Fatal("the larger broker receives nothing in a settled cluster")
	}
	c.RecentlyChanged = true
	c.checkSettled(t)
}

// Three disks with 10 GB each hold three replicas of 6 GB, not five, and none of 11 GB.
func TestReplicaMustFitOnOneDisk(t *testing.T) {
	for size, want := range map[int64]int{6 * gb: 3, 11 * gb: 0} {
		c := newCluster("", "")
		c.addTopic("t", 5, 1, 1).fill(size, week)
		c.Brokers[0].State = Decommissioning
		c.Brokers[1].setDisk(30 * gb)
		c.Brokers[1].Disks = []Disk{{10 * gb, 10 * gb}, {10 * gb, 10 * gb}, {10 * gb, 10 * gb}}
		plan := Decide(c)
		if len(plan.Moves) != want || !strings.Contains(fmt.Sprint(plan.Blocked), "in one log directory") {
			t.Errorf("%d bytes: got %+v, want %d moves", size, plan, want)
		}
	}
}
