package sim

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// removals are what may happen to a partition's folder so that nothing of the log can be used.
var removals = []struct {
	name string
	lose func(*vfs.Mem, []string) error
}{
	{"no folder", func(disk *vfs.Mem, _ []string) error { return disk.RemoveAll(damagedLog) }},
	{"no first segment", func(disk *vfs.Mem, segments []string) error { return disk.Remove(segments[0]) }},
	{"another topic's id", func(disk *vfs.Mem, _ []string) error {
		return vfs.WriteAtomic(disk, damagedLog+"/partition.metadata", []byte("version: 0\ntopic_id: 4EwWRZuyTByTyNtwtwJLoA\n"))
	}},
}

// endings are how a process ends.
var endings = []struct {
	name string
	end  func(*Machine)
}{{"stopped", (*Machine).Stop}, {"killed", (*Machine).Kill}}

// TestLostReplica removes what the preferred leader has while it is down. The others were in sync, so nothing
// is lost.
func TestLostReplica(t *testing.T) {
	for _, loss := range removals {
		for _, ending := range endings {
			t.Run(loss.name+", "+ending.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					d, first := newDamaged(t, 3, config.Map{}, 100)
					time.Sleep(10 * time.Second) // checkpoints are written
					first.lose(t, ending.end, loss.lose)
					first.Start()
					d.inSync()
					d.elect(kadm.ElectPreferredReplica)
					d.produce(100, 110)
					d.consume(110)
					d.alike(d.c.Machines)
				})
			})
		}
	}
}

// TestOnlyReplicaInSyncIsLost removes what the leader has while it is down, and no other replica is in sync.
// It doesn't lead with nothing, for then the others would drop what they have. A person may elect one of them.
func TestOnlyReplicaInSyncIsLost(t *testing.T) {
	for _, loss := range removals {
		for _, ending := range endings {
			t.Run(loss.name+", "+ending.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					loseOnlyInSync(t, "/data,/more", func(_ damaged, m *Machine) { m.lose(t, ending.end, loss.lose) })
				})
			})
		}
	}
}

// TestLogDirFails: so does the leader if the log dir fails that the partition is in, and the broker is started without
// it.
func TestLogDirFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loseOnlyInSync(t, "/more", func(d damaged, m *Machine) {
			if err := m.disk.RemoveAll(damagedLog); err != nil {
				t.Fatal(err)
			}
			for range 2 { // another segment is to begin
				d.client.ProduceSync(t.Context(), &kgo.Record{Topic: "damaged", Value: make([]byte, 900_000)})
			}
			for end := time.Now().Add(time.Minute); d.partition().Leader >= 0; time.Sleep(time.Second) {
				if time.Now().After(end) {
					t.Fatalf("the log dir doesn't fail\n%s", d.c.Log())
				}
			}
			m.Kill()
		})
	})
}

// loseOnlyInSync has the only replica in sync lose its log. It is started with some of its log dirs alone.
func loseOnlyInSync(t *testing.T, dirs string, lose func(damaged, *Machine)) {
	d, first := newDamaged(t, 5, config.Map{"min.insync.replicas": "1", "log.dirs": "/data,/more", "metadata.log.dir": "/more"}, 100)
	c := d.c
	replicas := d.partition().Replicas
	for _, id := range replicas[1:] {
		c.Machines[id-1].Kill()
	}
	d.produce(100, 110)
	time.Sleep(10 * time.Second) // checkpoints are written
	lose(d, first)
	all := c.configs["log.dirs"]
	c.configs["log.dirs"] = dirs
	first.Start()
	c.configs["log.dirs"] = all
	for _, id := range replicas[1:] {
		c.Machines[id-1].Start()
	}
	c.serves(t)
	time.Sleep(10 * time.Second)
	if p := d.partition(); p.Leader != -1 {
		t.Errorf("%d leads, %v are in sync\n%s", p.Leader, p.ISR, c.Log())
	}
	d.elect(kadm.ElectLiveReplica)
	d.inSync()
	d.consume(100)
	d.elect(kadm.ElectPreferredReplica)
	d.produce(100, 120)
	d.consume(120)
	machines := make([]*Machine, len(replicas))
	for i, id := range replicas {
		machines[i] = c.Machines[id-1]
	}
	if dirs != all {
		machines = machines[1:] // the first one's is elsewhere now
	}
	d.alike(machines)
}

// TestAllReplicasAreLost removes the partition's folders on all machines. Nobody can serve what was in them;
// if a person asks for a leader, the partition begins anew.
func TestAllReplicasAreLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := newDamaged(t, 3, config.Map{}, 10)
		c := d.c
		for _, m := range c.Machines {
			m.lose(t, (*Machine).Stop, removals[0].lose)
		}
		for _, m := range c.Machines {
			m.Start()
		}
		c.serves(t)
		time.Sleep(20 * time.Second)
		if p := d.partition(); p.Leader != -1 {
			t.Errorf("%d leads, %v are in sync\n%s", p.Leader, p.ISR, c.Log())
		}
		d.elect(kadm.ElectLiveReplica)
		d.inSync()
		d.produce(0, 20)
		d.consume(20)
		d.alike(c.Machines)
	})
}

// lose ends the machine's process and removes something of the partition.
func (m *Machine) lose(t *testing.T, end func(*Machine), lose func(*vfs.Mem, []string) error) {
	t.Helper()
	end(m)
	if err := lose(m.disk, slices.Sorted(maps.Keys(m.segments(t)))); err != nil {
		t.Fatal(err)
	}
}

// alike stops machines, and compares their logs.
func (d damaged) alike(machines []*Machine) {
	d.t.Helper()
	time.Sleep(30 * time.Second)
	d.inSync()
	for _, m := range machines {
		m.Stop()
	}
	want := machines[1].log(d.t)
	for _, m := range machines {
		if m.log(d.t) != want {
			d.t.Errorf("the log of machine %d isn't that of machine %d\n%s", m.Number, machines[1].Number, d.c.Log())
		}
	}
}

// TestOnlyTheFailedLogDirMatters: producers don't wait for a follower whose log dir has failed, though it still asks
// for records and had everything.
func TestOnlyTheFailedLogDirMatters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := newDamaged(t, 3, config.Map{"log.dirs": "/data,/more", "metadata.log.dir": "/more"}, 10)
		c := d.c
		time.Sleep(5 * time.Second)
		follower := c.Machines[d.partition().Replicas[1]-1]
		if err := follower.disk.RemoveAll(damagedLog); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for range 3 { // its next segment can't be made
			if err := d.client.ProduceSync(t.Context(), &kgo.Record{Topic: "damaged", Value: make([]byte, 900_000)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		d.produce(10, 20)
		if took := time.Since(began); took > 6*time.Second {
			t.Errorf("producers took %v\n%s", took, c.Log())
		}
		if isr := d.partition().ISR; len(isr) != 2 {
			t.Errorf("%v are in sync", isr)
		}
	})
}
