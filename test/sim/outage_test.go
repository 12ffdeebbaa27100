package sim

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestAllBrokersCrash kills all brokers at once; one also loses power and its unsynced data. Two brokers must be
// enough to resume, and acknowledged records must survive in any restart order.
func TestAllBrokersCrash(t *testing.T) {
	tier.Integration(t)
	for name, back := range map[string][]int{
		"two restart":                        {0, 1},
		"two restart, one with an empty log": {0, 2},
		"empty replica restarts first":       {2, 1, 0},
		"empty replica restarts last":        {0, 1, 2},
	} {
		for _, delay := range []time.Duration{0, 3 * time.Second} {
			for _, silent := range []bool{false, true} { // a powered-off machine drops connection attempts instead of refusing them
				t.Run(fmt.Sprintf("%s, %v between two, silent=%v", name, delay, silent), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { crashAll(t, back, delay, silent) })
				})
			}
		}
	}
}

func crashAll(t *testing.T, back []int, delay time.Duration, silent bool) {
	d, _ := newPartitionFixture(t, 3, config.Map{"log.write.caching": "true"}, 0)
	c := d.c
	time.Sleep(5 * time.Second)
	d.produce(0, 20)
	c.Machines[0].Kill()
	c.Machines[1].Kill()
	c.Machines[2].LosePower()
	for i, m := range c.Machines {
		if silent && !slices.Contains(back, i) {
			c.Net.Isolate(m.IP)
		}
	}
	for _, i := range back {
		c.Machines[i].Start()
		time.Sleep(delay)
	}
	d.produce(20, 30)
	d.consume(30)
	time.Sleep(time.Second) // the client caches metadata
	if got := len(d.partition().ISR); got < len(back) {
		t.Errorf("got ISR size %d, want it to cover the restarted machines %v\n%s", got, slices.Sorted(slices.Values(back)), c.Log())
	}
}

// TestSinglePowerLossLosesNoRecords has two replicas with the latest records, one of which loses them in a power loss. The
// partition must wait for the other, whatever happens to it and however long it takes.
func TestSinglePowerLossLosesNoRecords(t *testing.T) {
	t.Parallel()
	sleep := func() { time.Sleep(5 * time.Second) }
	for name, scenario := range map[string]func(leader, follower, behind *Machine){
		"the follower was stopped": func(leader, follower, _ *Machine) {
			follower.Stop()
			leader.LosePower()
			leader.Start()
		},
		"the follower was killed twice": func(leader, follower, _ *Machine) {
			follower.Kill()
			leader.LosePower()
			sleep()
			follower.Start()
			sleep()
			follower.Kill()
			leader.Start()
		},
		"the leader led again after the follower's crash": func(leader, follower, behind *Machine) {
			leader.c.Net.Isolate(leader.IP)
			sleep()
			follower.Kill()
			follower.Start()
			sleep()
			follower.Kill()
			leader.c.Net.Rejoin(leader.IP)
			leader.c.Net.Cut(behind.IP, leader.IP)
			sleep()
			leader.LosePower()
			leader.Start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, leader := newPartitionFixture(t, 5, config.Map{"log.write.caching": "true"}, 0)
				replicas := d.partition().Replicas
				follower, behind := d.c.Machines[replicas[1]-1], d.c.Machines[replicas[2]-1]
				for _, m := range []*Machine{leader, follower} { // it still votes
					d.c.Net.Cut(behind.IP, m.IP)
				}
				d.produce(0, 1)
				d.produce(1, 20)
				scenario(leader, follower, behind)
				time.Sleep(2 * time.Minute)
				d.c.heal()
				d.awaitFullISR()
				d.consume(20)
			})
		})
	}
}

// TestOutageKeepsRecordsOfStoppedReplica stops a replica with write.caching=true, which flushes its log, and then cuts the power of the
// others. Their logs end in an earlier leader epoch afterwards, so only the replica outside the ISR has the acknowledged records.
func TestOutageKeepsRecordsOfStoppedReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, _ := newPartitionFixture(t, 3, config.Map{"log.write.caching": "true"}, 5)
		for _, m := range d.c.Machines { // Each replica flushes the records of the first epoch.
			m.Stop()
			m.Start()
			d.c.awaitServing(t)
			d.awaitFullISR()
		}
		d.produce(5, 10)
		d.c.Machines[0].Stop()
		time.Sleep(time.Second)
		for _, m := range d.c.Machines {
			m.LosePower()
		}
		d.c.startAll()
		d.c.awaitServing(t)
		d.awaitFullISR()
		d.consume(10)
	})
}

// TestStartupSurvivesControllerOutage isolates a broker while it waits to register.
func TestStartupSurvivesControllerOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, _ := newPartitionFixture(t, 3, config.Map{}, 1)
		m := d.c.Controller()
		m.Kill()
		m.Start()
		time.Sleep(700 * time.Millisecond) // its previous incarnation still holds the ID
		d.c.Net.Isolate(m.IP)
		time.Sleep(2 * time.Minute)
		d.c.heal()
		d.c.awaitServing(t)
	})
}
