package sim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/test/tier"
)

// restoreFixture is a cluster of three with a backup that has 5 records. The running cluster has 5 more, which differ
// from those that the tests write after a restore.
type restoreFixture struct {
	partitionFixture
	backups []dirSnapshot
}

func withBackup(t *testing.T, test func(*testing.T, *restoreFixture)) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := newPartitionFixture(t, 3, config.Map{"auto.balance.enable": "false"}, 5)
		f := &restoreFixture{partitionFixture: d}
		f.backups = f.backUp()
		f.produce(100, 105)
		test(t, f)
	})
}

// backUp stops the first three machines, copies their volumes and starts them again.
func (f *restoreFixture) backUp() (backups []dirSnapshot) {
	for _, m := range f.c.Machines[:3] {
		m.Stop()
		backups = append(backups, m.snapshot("/data"))
	}
	f.start(f.c.Machines[:3]...)
	f.awaitFullISR()
	return backups
}

// restore kills a machine and does what `jocko offline-backup restore` does.
func (f *restoreFixture) restore(m *Machine, backups []dirSnapshot) {
	f.t.Helper()
	m.Kill()
	m.mount("/data", backups[m.Number-1])
	for _, dir := range []string{"/data", "/data/__raft"} {
		if err := commitlog.MarkRestored(m.disk, dir); err != nil {
			f.t.Fatal(err)
		}
	}
}

// restoreAndStart restores machines from the first backup and starts them, with a new client as the guide requires.
func (f *restoreFixture) restoreAndStart(machines ...*Machine) {
	f.t.Helper()
	for _, m := range machines {
		f.restore(m, f.backups)
	}
	f.client.Close()
	f.c.epochs.forget()
	f.start(machines...)
	f.client = f.c.Client(machines)
	f.t.Cleanup(f.client.Close)
}

// start starts machines and waits until they serve.
func (f *restoreFixture) start(machines ...*Machine) {
	f.t.Helper()
	for _, m := range machines {
		m.Start()
	}
	for _, m := range machines {
		select {
		case <-m.Ready():
		case <-time.After(time.Minute):
			f.t.Fatalf("machine %d did not start\n%s", m.Number, f.c.Log())
		}
	}
}

// addMachine starts a fourth machine, which may exit with an error.
func (c *Cluster) addMachine() *Machine {
	m := c.NewMachine(4)
	m.Configs = config.Map{"node.id": "4"}
	m.MayFail = true
	c.Machines = append(c.Machines, m)
	m.Start()
	c.awaitServing(c.t)
	return m
}

// checkExits checks that a machine's node, which is started if necessary, exits with an error that contains text.
func (m *Machine) checkExits(text string) {
	m.c.t.Helper()
	m.MayFail = true
	if !m.Up() {
		m.Start()
	}
	select {
	case <-m.process.node.Done():
	case <-time.After(time.Minute):
		m.c.t.Fatalf("machine %d did not exit\n%s", m.Number, m.c.Log())
	}
	if err := m.process.node.Wait(); err == nil || !strings.Contains(err.Error(), text) {
		m.c.t.Fatalf("machine %d: got error %v, want %q\n%s", m.Number, err, text, m.c.Log())
	}
	m.Kill()
}

// checkRestoredHistory checks that all replicas have the backup's records followed by new ones.
func (f *restoreFixture) checkRestoredHistory() {
	f.t.Helper()
	f.awaitFullISR()
	f.produce(5, 8)
	f.consume(8)
	f.checkLogsIdentical(f.c.Machines[:3])
}

// TestRestoreRejectsLaterNode leaves a node running that joined after the backup.
func TestRestoreRejectsLaterNode(t *testing.T) {
	t.Parallel()
	withBackup(t, func(t *testing.T, f *restoreFixture) {
		later := f.c.addMachine()
		f.restoreAndStart(f.c.Machines[:3]...)
		later.checkExits("the cluster was restored from a backup, and this node was not")
		later.checkExits("the cluster was restored from a backup, and this node was not")
		later.Wipe()
		f.start(later)
		later.Stop()
		f.start(later)
		f.checkRestoredHistory()
	})
}

// TestRestoreRejectsForgottenNode restores only a majority. The third node is not accepted without its metadata log
// either, but it is once it has been restored.
func TestRestoreRejectsForgottenNode(t *testing.T) {
	tier.Integration(t)
	withBackup(t, func(t *testing.T, f *restoreFixture) {
		forgotten := f.c.Machines[2]
		for _, m := range f.c.Machines {
			m.Kill()
		}
		f.restoreAndStart(f.c.Machines[:2]...)
		forgotten.checkExits("Restore this node's backup from the same set")
		if _, err := node.QuarantineMetadata(forgotten.disk, "/data", "/data/__raft", false, true); err != nil {
			t.Fatal(err)
		}
		forgotten.checkExits("/data belongs to another generation")
		f.checkStored(100, 105, forgotten)
		f.restore(forgotten, f.backups)
		f.start(forgotten)
		f.checkRestoredHistory()
	})
}

// TestRestoredNodeCannotJoinRunningCluster restores one node, in the first generation and in a restored one.
func TestRestoredNodeCannotJoinRunningCluster(t *testing.T) {
	tier.Integration(t)
	withBackup(t, func(t *testing.T, f *restoreFixture) {
		m := f.c.Machines[0]
		for range 2 {
			f.restore(m, f.backups)
			m.checkExits("its cluster is running and is not part of that restore")
			f.restoreAndStart(f.c.Machines...)
		}
		f.checkRestoredHistory()
	})
}

// TestSameBackupRestoredTwice leaves a node of the first restore running during the second.
func TestSameBackupRestoredTwice(t *testing.T) {
	tier.Integration(t)
	withBackup(t, func(t *testing.T, f *restoreFixture) {
		stray := f.c.Machines[2]
		stray.MayFail = true
		f.restoreAndStart(f.c.Machines...)
		f.produce(200, 205)
		f.restoreAndStart(f.c.Machines[:2]...)
		stray.checkExits("separated by a restore")
		stray.Wipe()
		f.start(stray)
		f.checkRestoredHistory()
	})
}

// TestRestoreRejectsLaterBackup restores one node from a later backup than the running majority.
func TestRestoreRejectsLaterBackup(t *testing.T) {
	tier.Integration(t)
	withBackup(t, func(t *testing.T, f *restoreFixture) {
		m := f.c.Machines[2]
		f.restore(m, f.backUp())
		f.restoreAndStart(f.c.Machines[:2]...)
		m.checkExits("is not part of that restore")
	})
}

// TestRestoredNodeCompletesQuorum starts the last restored node when the new generation has no leader without it.
func TestRestoredNodeCompletesQuorum(t *testing.T) {
	tier.Integration(t)
	withBackup(t, func(t *testing.T, f *restoreFixture) {
		last := f.c.Machines[2]
		f.restore(last, f.backups)
		f.restoreAndStart(f.c.Machines[:2]...)
		f.c.Machines[0].Kill()
		time.Sleep(10 * time.Second)
		f.start(last)
		f.start(f.c.Machines[0])
		f.checkRestoredHistory()
	})
}

// TestLateRestoreAfterEmptyStarts restores the last node after it has run with empty directories. That resumes the
// partition which only it has. Once its backup has run in the new generation, it cannot be restored again.
func TestLateRestoreAfterEmptyStarts(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		d, late := newFixtureWithReplicas(t, 3, 1, config.Map{"auto.balance.enable": "false"}, 5)
		f := &restoreFixture{partitionFixture: d}
		for _, m := range f.c.Machines {
			m.Stop()
			f.backups = append(f.backups, m.snapshot("/data"))
		}
		startEmpty := func() {
			late.Kill()
			late.Wipe()
			f.start(late)
			time.Sleep(20 * time.Second)
			late.Stop()
			f.start(late)
		}
		others := []*Machine{f.c.Machines[late.Number%3], f.c.Machines[(late.Number+1)%3]}
		f.restoreAndStart(others...)
		startEmpty()
		startEmpty()
		f.restore(late, f.backups)
		f.start(late)
		f.produce(5, 8)
		f.consume(8)
		f.c.expectHold("restored from an offline backup")
		f.c.mustCommand(endRetentionHold)
		f.c.awaitHealthy(t)

		startEmpty()
		f.restore(late, f.backups)
		late.checkExits("is not part of that restore")
	})
}

// TestRecoverFromOneBackup combines a restore with `jocko cluster recover`, because the other backups are lost.
func TestRecoverFromOneBackup(t *testing.T) {
	tier.Integration(t)
	withBackup(t, func(t *testing.T, f *restoreFixture) {
		for _, m := range f.c.Machines {
			m.Kill()
		}
		survivor := f.c.Machines[1]
		f.restore(survivor, f.backups)
		if _, err := node.Recover(survivor.disk, "/data/__raft", true); err != nil {
			t.Fatal(err)
		}
		f.backups[1] = survivor.snapshot("/data")
		f.restoreAndStart(survivor)
		for _, m := range []*Machine{f.c.Machines[0], f.c.Machines[2]} {
			m.checkExits("this node was not")
			m.Wipe()
			f.start(m)
		}
		f.elect(kadm.ElectLiveReplica)
		f.checkRestoredHistory()
	})
}
