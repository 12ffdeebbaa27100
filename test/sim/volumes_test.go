package sim

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// volumeLayouts are the roles that the volume at /data can have. It always holds the partition.
var volumeLayouts = []struct {
	name    string
	configs config.Map
}{
	{"only directory", config.Map{}},
	{"separate metadata", config.Map{"metadata.log.dir": "/meta"}},
	{"one of two", config.Map{"log.dirs": "/data,/more", "metadata.log.dir": "/more"}},
	{"one of two with metadata", config.Map{"log.dirs": "/data,/more"}},
}

// forEachLayout runs a test with each layout and min.insync.replicas=1. Only the first is in the unit tier, if unit is
// set.
func forEachLayout(t *testing.T, unit bool, test func(*testing.T, config.Map)) {
	for i, layout := range volumeLayouts {
		t.Run(layout.name, func(t *testing.T) {
			if i > 0 || !unit {
				tier.Integration(t)
			}
			configs := config.Map{"min.insync.replicas": "1", "auto.balance.enable": "false"}
			maps.Copy(configs, layout.configs)
			synctest.Test(t, func(t *testing.T) { test(t, configs) })
		})
	}
}

// snapshot returns the current contents of dir.
func (m *Machine) snapshot(dir string) dirSnapshot { return readTree(m.c.t, m.disk, dir) }

// mount replaces dir on a stopped machine with v, which is nil for an empty directory.
func (m *Machine) mount(dir string, v dirSnapshot) {
	m.c.t.Helper()
	chaos.Must(m.c.t, m.disk.RemoveAll(dir))
	v.writeTo(m.c.t, m.disk, dir)
}

// restartOn restarts a machine with v at /data, lets the cluster settle, and returns the volume that was there.
func (m *Machine) restartOn(v dirSnapshot) dirSnapshot {
	m.c.t.Helper()
	m.Stop()
	previous := m.snapshot("/data")
	m.mount("/data", v)
	m.Start()
	select {
	case <-m.Ready():
	case <-time.After(time.Minute):
		m.c.t.Fatalf("machine %d did not start\n%s", m.Number, m.c.Log())
	}
	time.Sleep(35 * time.Second) // longer than any election waits for a directory
	return previous
}

// checkStored checks that each of the records that produce wrote is in a file of one of the machines.
func (d partitionFixture) checkStored(from, to int, machines ...*Machine) {
	d.t.Helper()
	var all strings.Builder
	for _, m := range machines {
		for dir := range strings.SplitSeq(d.c.configs["log.dirs"], ",") {
			for _, data := range m.snapshot(dir) {
				all.WriteString(data)
			}
		}
	}
	for n := from; n < to; n++ {
		if !strings.Contains(all.String(), fmt.Sprintf("%06d%20000d", n, n)) {
			d.t.Fatalf("record %d was destroyed\n%s", n, d.c.Log())
		}
	}
}

func (d partitionFixture) checkOffline() {
	d.t.Helper()
	if p := d.partition(); p.Leader != -1 {
		d.t.Fatalf("got leader %d with ISR %v, want no leader\n%s", p.Leader, p.ISR, d.c.Log())
	}
}

// followers returns the machines of the replicas other than the first.
func (d partitionFixture) followers() (machines []*Machine) {
	for _, id := range d.partition().Replicas[1:] {
		machines = append(machines, d.c.Machines[id-1])
	}
	return machines
}

// outdatings are the ways in which a machine gets a copy of its volume that misses all later records.
var outdatings = []struct {
	name    string
	outdate func(*Machine) dirSnapshot
}{
	{"replaced", func(m *Machine) dirSnapshot { return m.restartOn(nil) }},
	{"snapshot while stopped", func(m *Machine) dirSnapshot {
		m.Stop()
		defer m.Start()
		return m.snapshot("/data")
	}},
	{"snapshot while running", func(m *Machine) dirSnapshot {
		synctest.Wait()
		v := m.snapshot("/data")
		m.Stop()
		m.Start()
		return v
	}},
}

// returnOutdatedVolume makes the first replica the only candidate, and restarts it on a volume with 5 records. The
// other replicas have 10. It returns the first replica's latest volume, which has 15.
func returnOutdatedVolume(t *testing.T, configs config.Map, outdate func(*Machine) dirSnapshot) (partitionFixture, *Machine, dirSnapshot) {
	d, first := newPartitionFixture(t, 7, configs, 5)
	time.Sleep(15 * time.Second) // there are five voters
	outdated := outdate(first)
	d.c.awaitServing(t)
	d.awaitFullISR()
	d.produce(5, 10)
	followers := d.followers()
	for _, m := range followers {
		m.Stop()
	}
	d.produce(10, 15)
	time.Sleep(30 * time.Second) // the stopped voters are replaced
	latest := first.restartOn(outdated)
	for _, m := range followers {
		m.Start()
	}
	time.Sleep(35 * time.Second)
	d.checkStored(0, 10, followers...)
	return d, first, latest
}

// TestOutdatedVolumeIsNotElected checks that the partition waits for the volume that has all committed records, and
// resumes without an operator when it is back.
func TestOutdatedVolumeIsNotElected(t *testing.T) {
	for _, o := range outdatings {
		t.Run(o.name, func(t *testing.T) {
			forEachLayout(t, false, func(t *testing.T, configs config.Map) {
				d, first, latest := returnOutdatedVolume(t, configs, o.outdate)
				if _, inOtherDir := first.snapshot("/")["/more/corrupt-0/"]; !inOtherDir {
					d.checkOffline()
				}
				first.restartOn(latest)
				d.awaitFullISR()
				d.consume(15)
			})
		})
	}
}

// TestVolumeReturnsAfterUncleanElection checks that records which an election gave up are quarantined, not deleted.
func TestVolumeReturnsAfterUncleanElection(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		configs := config.Map{"min.insync.replicas": "1", "auto.balance.enable": "false"}
		d, first, latest := returnOutdatedVolume(t, configs, outdatings[0].outdate)
		d.elect(kadm.ElectLiveReplica)
		d.awaitFullISR()
		d.consume(10)
		first.restartOn(latest)
		d.awaitFullISR()
		d.checkStored(10, 15, first)
		d.produce(10, 12)
		d.checkLogsIdentical(append(d.followers(), first))
	})
}

// TestUndetectedRollbackDestroysNothing rolls a volume back to a snapshot from the broker's last run, which cannot be
// told from a power failure. The broker leads again, but the followers keep the records that it has lost.
func TestUndetectedRollbackDestroysNothing(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		configs := config.Map{"min.insync.replicas": "1", "auto.balance.enable": "false", "metadata.log.dir": "/meta"}
		d, _, _ := returnOutdatedVolume(t, configs, func(m *Machine) dirSnapshot {
			synctest.Wait()
			return m.snapshot("/data")
		})
		d.awaitFullISR()
		d.consume(5)
	})
}

// TestOnlyReplicaWaitsForItsVolume forgets the volume of a partition with one replica.
func TestOnlyReplicaWaitsForItsVolume(t *testing.T) {
	t.Parallel()
	forEachLayout(t, true, func(t *testing.T, configs config.Map) {
		d, first := newFixtureWithReplicas(t, 3, 1, configs, 5)
		original := first.restartOn(nil)
		d.checkOffline()
		first.restartOn(nil)
		d.checkOffline()
		first.restartOn(original)
		d.consume(5)
	})
}

// TestOnlyReplicaRestartsEmpty gives up the volume of a partition with one replica. When it returns instead of its
// replacement, only an operator may choose between the two logs.
func TestOnlyReplicaRestartsEmpty(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		d, first := newFixtureWithReplicas(t, 3, 1, config.Map{}, 5)
		original := first.restartOn(nil)
		d.elect(kadm.ElectLiveReplica)
		d.produce(0, 2)
		d.consume(2)
		first.restartOn(original)
		d.checkOffline()
		d.elect(kadm.ElectLiveReplica)
		d.consume(5)
		first.restartOn(first.snapshot("/data"))
		d.consume(5)
	})
}

// TestVolumeReturnsBesideItsReplacement checks that the current log is kept although the returning one is longer.
func TestVolumeReturnsBesideItsReplacement(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		d, first := newFixtureWithReplicas(t, 3, 1, config.Map{"log.dirs": "/data,/more", "metadata.log.dir": "/meta"}, 0)
		d.produce(100, 105)
		original := first.restartOn(nil)
		d.elect(kadm.ElectLiveReplica)
		d.produce(0, 2)
		time.Sleep(2 * time.Second)
		d.c.configs["log.dirs"] += ",/returned"
		first.Stop()
		first.mount("/returned", original)
		first.Start()
		d.produce(2, 4)
		d.consume(4)
		d.checkStored(100, 105, first)
	})
}
