package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/chaos"
)

// damagedFiles are the files that a partition depends on: all in its folder, and what the log dir says of it.
var damagedFiles = []string{
	"damaged-0/*.log", "damaged-0/*.index", "damaged-0/*.timeindex", "damaged-0/*.snapshot", "damaged-0/leader-epoch-checkpoint",
	"damaged-0/partition.metadata", "recovery-point-offset-checkpoint", "replication-offset-checkpoint", "log-start-offset-checkpoint",
}

// roles are what the broker is to the partition whose file is damaged.
var roles = []struct {
	name string
	cell func(*testing.T, *rand.Rand, string, chaos.Damage)
}{
	{"leader", func(t *testing.T, r *rand.Rand, file string, how chaos.Damage) { damageOne(t, r, file, how, 0) }},
	{"follower", func(t *testing.T, r *rand.Rand, file string, how chaos.Damage) { damageOne(t, r, file, how, 1) }},
	{"only one in sync", damageOnlyInSync},
}

// TestClusterDamageCampaign damages a file of one of three brokers while that is down, each file in each way (R20). The
// short form draws a few.
func TestClusterDamageCampaign(t *testing.T) {
	cells := rand.New(rand.NewPCG(*chaos.SeedFlag, 20)).Perm(len(roles) * len(damagedFiles) * len(chaos.Damages))
	for _, n := range cells[:min(len(cells), max(*chaos.StatesFlag, 6))] {
		role, rest := roles[n%len(roles)], n/len(roles)
		file, how := damagedFiles[rest%len(damagedFiles)], chaos.Damages[rest/len(damagedFiles)]
		t.Run(fmt.Sprintf("%s, %s, %s", role.name, path.Base(file), how.Name), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { role.cell(t, rand.New(rand.NewPCG(uint64(n), *chaos.SeedFlag)), file, how) })
		})
	}
}

// damageOne damages a file of a replica, which then leads. Consumers get every record, and no other, and in the end all
// replicas are alike.
func damageOne(t *testing.T, r *rand.Rand, file string, how chaos.Damage, replica int) {
	d, first := newDamaged(t, 3, config.Map{}, 120)
	time.Sleep(10 * time.Second) // checkpoints are written
	m := d.c.Machines[d.partition().Replicas[replica]-1]
	endings[r.IntN(len(endings))].end(m)
	m.startDamaged(t, r, file, how)
	d.inSync()
	if m != first {
		first.Kill()
		time.Sleep(5 * time.Second)
	}
	d.elect(kadm.ElectPreferredReplica)
	time.Sleep(time.Second)
	d.fetch(m, 120)
	d.produce(120, 130)
	d.consume(130)
	if m != first {
		first.Start()
	}
	d.alike(d.c.Machines)
}

// damageOnlyInSync damages a file of the only replica that has everything. Either all is served, or consumers are
// told that something is wrong: the log doesn't end sooner than it did.
func damageOnlyInSync(t *testing.T, r *rand.Rand, file string, how chaos.Damage) {
	d, first := newDamaged(t, 5, config.Map{"min.insync.replicas": "1"}, 100)
	others := d.partition().Replicas[1:]
	for _, id := range others {
		d.c.Machines[id-1].Kill()
	}
	d.produce(100, 120)
	time.Sleep(10 * time.Second) // checkpoints are written
	first.Stop()
	first.startDamaged(t, r, file, how)
	for _, id := range others {
		d.c.Machines[id-1].Start()
	}
	d.c.serves(t)
	time.Sleep(20 * time.Second)
	read := d.readSome(120)
	ends, err := kadm.NewClient(d.client).ListEndOffsets(context.Background(), "damaged")
	if end, _ := ends.Lookup("damaged", 0); read < 120 && err == nil && end.Err == nil && end.Offset < 120 {
		t.Errorf("%d records of 120 are served, and the log ends at %d as if there hadn't been more\n%s", read, end.Offset, d.c.Log())
	}
}

// readSome reads up to n records for a while, and returns how many there were.
func (d damaged) readSome(n int) (read int) {
	d.t.Helper()
	client := d.c.Client(d.c.Machines, kgo.ConsumeTopics("damaged"), kgo.FetchMaxWait(time.Second),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for read < n && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if want := fmt.Sprintf("%06d%20000d", read, read); string(r.Value) != want {
				d.t.Fatalf("record %d is another one: %.20q at %d\n%s", read, r.Value, r.Offset, d.c.Log())
			}
			read++
		})
	}
	return read
}

// pick returns one of the files of a kind, on a machine that is down.
func (m *Machine) pick(t *testing.T, r *rand.Rand, kind string) string {
	t.Helper()
	dir, base := path.Split("/data/" + kind)
	entries, err := m.disk.ReadDir(strings.TrimSuffix(dir, "/"))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		if is, _ := path.Match(base, e.Name); is {
			names = append(names, dir+e.Name)
		}
	}
	if len(names) == 0 {
		t.Skip("there is no such file")
	}
	return names[r.IntN(len(names))]
}

// startDamaged damages a file of a machine that is down, and starts a node. If that refuses to start, a person removes the
// file. One that can't be read can after a while, as on another disk.
func (m *Machine) startDamaged(t *testing.T, r *rand.Rand, kind string, how chaos.Damage) {
	t.Helper()
	name := m.pick(t, r, kind)
	m.c.Note("machine %d: %s has %s", m.Number, name, how.Name)
	if how.Do == nil {
		m.disturb(func(op vfs.Op) error {
			if op.Kind == vfs.OpReadAt && op.Path == name {
				return syscall.EIO
			}
			return nil
		})
	} else {
		b, err := vfs.ReadFile(m.disk, name)
		if err != nil {
			t.Fatal(err)
		}
		if b = how.Do(b, r); b == nil {
			err = m.disk.Remove(name)
		} else {
			err = vfs.WriteAtomic(m.disk, name, b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	m.MayRefuse = true
	m.Start()
	m.MayRefuse = false
	time.Sleep(10 * time.Second)
	select {
	case <-m.run.ended:
		if how.Do != nil {
			if err := m.disk.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
	default:
		if how.Do != nil {
			return
		}
	}
	m.Kill()
	m.Start()
}
