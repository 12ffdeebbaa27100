package sim

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// removals are changes to a partition's directory that make the whole log unusable.
var removals = []struct {
	name string
	lose func(*vfs.Mem, []string) error
}{
	{"no directory", func(disk *vfs.Mem, _ []string) error { return disk.RemoveAll(testLogDir) }},
	// In loseOnlyInSync, these have flushed records that the other replicas lack, so no repair succeeds.
	{"no last segments", func(disk *vfs.Mem, segments []string) error {
		return errors.Join(disk.Remove(segments[len(segments)-2]), disk.Remove(segments[len(segments)-1]))
	}},
	{"another topic's id", func(disk *vfs.Mem, _ []string) error {
		return vfs.WriteAtomic(disk, testLogDir+"/partition.metadata", []byte("version: 0\ntopic_id: 4EwWRZuyTByTyNtwtwJLoA\n"))
	}},
}

// stopModes are the ways a process stops.
var stopModes = []struct {
	name string
	end  func(*Machine)
}{{"stopped", (*Machine).Stop}, {"killed", (*Machine).Kill}}

// TestLostReplica removes the preferred leader's log while it is down. The other replicas were in sync, so nothing
// is lost.
func TestLostReplica(t *testing.T) {
	t.Parallel()
	for i, loss := range removals {
		for j, stopMode := range stopModes {
			t.Run(loss.name+", "+stopMode.name, func(t *testing.T) {
				tier.Sample(t, i+j, len(stopModes))
				synctest.Test(t, func(t *testing.T) {
					d, first := newPartitionFixture(t, 3, config.Map{}, 100)
					time.Sleep(10 * time.Second) // checkpoints are written
					first.lose(t, stopMode.end, loss.lose)
					first.Start()
					d.awaitFullISR()
					d.elect(kadm.ElectPreferredReplica)
					d.produce(100, 110)
					d.consume(110)
					d.checkLogsIdentical(d.c.Machines)
				})
			})
		}
	}
}

// TestOnlyISRMemberLosesLog removes the log of the only ISR member while it is down. It must not lead with an empty
// log, which would make the others truncate theirs. An operator can elect one of them instead.
func TestOnlyISRMemberLosesLog(t *testing.T) {
	t.Parallel()
	for i, loss := range removals {
		for j, stopMode := range stopModes {
			t.Run(loss.name+", "+stopMode.name, func(t *testing.T) {
				tier.Sample(t, i+j, len(stopModes))
				synctest.Test(t, func(t *testing.T) {
					loseOnlyInSync(t, "/data,/more", func(_ partitionFixture, m *Machine) { m.lose(t, stopMode.end, loss.lose) })
				})
			})
		}
	}
}

// TestLogDirFails is like TestOnlyISRMemberLosesLog, but the partition's log directory fails and the broker restarts
// without it.
func TestLogDirFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		loseOnlyInSync(t, "/more", func(d partitionFixture, m *Machine) {
			if err := m.disk.RemoveAll(testLogDir); err != nil {
				t.Fatal(err)
			}
			for range 2 { // force a segment roll
				d.client.ProduceSync(t.Context(), &kgo.Record{Topic: "corrupt", Value: make([]byte, 900_000)})
			}
			for end := time.Now().Add(time.Minute); d.partition().Leader >= 0; time.Sleep(time.Second) {
				if time.Now().After(end) {
					t.Fatalf("timed out waiting for the log directory to fail\n%s", d.c.Log())
				}
			}
			m.Kill()
		})
	})
}

// loseOnlyInSync makes the only ISR member lose its log and restarts it with only the log directories in dirs.
func loseOnlyInSync(t *testing.T, dirs string, lose func(partitionFixture, *Machine)) {
	d, first := newPartitionFixture(t, 5, config.Map{"min.insync.replicas": "1", "log.dirs": "/data,/more", "metadata.log.dir": "/more"}, 100)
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
	c.awaitServing(t)
	time.Sleep(10 * time.Second)
	if p := d.partition(); p.Leader != -1 {
		t.Errorf("got leader %d with ISR %v, want no leader\n%s", p.Leader, p.ISR, c.Log())
	}
	d.elect(kadm.ElectLiveReplica)
	d.awaitFullISR()
	d.consume(100)
	d.elect(kadm.ElectPreferredReplica)
	d.produce(100, 120)
	d.consume(120)
	machines := make([]*Machine, len(replicas))
	for i, id := range replicas {
		machines[i] = c.Machines[id-1]
	}
	if dirs != all {
		machines = machines[1:] // the first replica is now in another directory
	}
	d.checkLogsIdentical(machines)
}

// TestAllReplicasAreLost removes the partition's directory on all machines. The partition stays offline until an
// operator requests an unclean election, and then starts empty.
func TestAllReplicasAreLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, _ := newPartitionFixture(t, 3, config.Map{}, 10)
		c := d.c
		for _, m := range c.Machines {
			m.lose(t, (*Machine).Stop, removals[0].lose)
		}
		for _, m := range c.Machines {
			m.Start()
		}
		c.awaitServing(t)
		time.Sleep(20 * time.Second)
		if p := d.partition(); p.Leader != -1 {
			t.Errorf("got leader %d with ISR %v, want no leader\n%s", p.Leader, p.ISR, c.Log())
		}
		d.elect(kadm.ElectLiveReplica)
		d.awaitFullISR()
		d.produce(0, 20)
		d.consume(20)
		d.checkLogsIdentical(c.Machines)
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

// checkLogsIdentical stops the machines and compares their logs.
func (d partitionFixture) checkLogsIdentical(machines []*Machine) {
	d.t.Helper()
	time.Sleep(30 * time.Second)
	d.awaitFullISR()
	for _, m := range machines {
		m.Stop()
	}
	want := machines[1].log(d.t)
	for _, m := range machines {
		if m.log(d.t) != want {
			d.t.Errorf("log of machine %d differs from that of machine %d\n%s", m.Number, machines[1].Number, d.c.Log())
		}
	}
}

// TestProducersDoNotWaitForFailedFollowerLogDir fails the log directory of a follower that was caught up and keeps
// fetching.
func TestProducersDoNotWaitForFailedFollowerLogDir(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, _ := newPartitionFixture(t, 3, config.Map{"log.dirs": "/data,/more", "metadata.log.dir": "/more"}, 10)
		c := d.c
		time.Sleep(5 * time.Second)
		follower := c.Machines[d.partition().Replicas[1]-1]
		if err := follower.disk.RemoveAll(testLogDir); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for range 3 { // its next segment can't be made
			if err := d.client.ProduceSync(t.Context(), &kgo.Record{Topic: "corrupt", Value: make([]byte, 900_000)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		d.produce(10, 20)
		if took := time.Since(began); took > 6*time.Second {
			t.Errorf("producers took %v\n%s", took, c.Log())
		}
		if isr := d.partition().ISR; len(isr) != 2 {
			t.Errorf("got ISR %v, want 2 replicas", isr)
		}
	})
}

// TestSoleReplicaLosesLog removes the directory of a partition's only replica in a cluster. The partition stays offline,
// also after another restart, until an operator accepts the loss.
func TestSoleReplicaLosesLog(t *testing.T) {
	t.Parallel()
	for _, stopMode := range stopModes {
		t.Run(stopMode.name, func(t *testing.T) {
			tier.Integration(t)
			synctest.Test(t, func(t *testing.T) {
				d, only := newFixtureWithReplicas(t, 3, 1, config.Map{"min.insync.replicas": "1"}, 10)
				time.Sleep(time.Second)
				only.lose(t, stopMode.end, removals[0].lose)
				for range 2 {
					only.Start()
					d.c.awaitServing(t)
					time.Sleep(10 * time.Second)
					if p := d.partition(); p.Leader != -1 {
						t.Fatalf("got leader %d, want none\n%s", p.Leader, d.c.Log())
					}
					stopMode.end(only)
				}
				only.Start()
				d.c.awaitServing(t)
				time.Sleep(5 * time.Second)
				d.elect(kadm.ElectLiveReplica)
				d.produce(0, 20)
				d.consume(20)
			})
		})
	}
}

// TestOnlyISRMemberLosesMiddleSegment removes a segment of which the other replicas have only the first records. They must
// keep those, and one recovery gives up the rest.
func TestOnlyISRMemberLosesMiddleSegment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, first := newPartitionFixture(t, 5, config.Map{"min.insync.replicas": "1"}, 100)
		others := []*Machine{d.replica(1), d.replica(2)}
		for _, m := range others {
			m.Kill()
		}
		d.produce(100, 110)
		first.lose(t, (*Machine).Stop, func(disk *vfs.Mem, segments []string) error { return disk.Remove(segments[len(segments)-2]) })
		for _, m := range append(others, first) {
			m.Start()
		}
		time.Sleep(30 * time.Second)
		partitions, err := client.ListPartitions(t.Context(), d.admin(), "corrupt")
		chaos.Must(t, err)
		recovery, err := client.PlanRecovery(t.Context(), d.admin(), partitions, client.RecoveryOptions{})
		chaos.Must(t, err)
		recovery.Execute(t.Context(), d.admin())
		chaos.Must(t, recovery.Err())
		if losses := recovery.Partitions[0].Replicas[0].Losses; len(losses) != 1 || losses[0].From != 100 {
			t.Errorf("got the losses %+v, want one from offset 100", losses)
		}
		d.awaitFullISR()
		d.checkLogsIdentical(append(others, first))
	})
}
