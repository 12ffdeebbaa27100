package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// corruptibleFiles are the files that a partition depends on: those in its directory and the log directory's
// checkpoints.
var corruptibleFiles = []string{
	"corrupt-0/*.log", "corrupt-0/*.index", "corrupt-0/*.timeindex", "corrupt-0/*.snapshot", "corrupt-0/leader-epoch-checkpoint",
	"corrupt-0/partition.metadata", "recovery-point-offset-checkpoint", "replication-offset-checkpoint", "log-start-offset-checkpoint",
}

// roles lists the roles of the broker whose file is corrupted.
var roles = []struct {
	name string
	run  func(*testing.T, *rand.Rand, string, chaos.Corruption)
}{
	{"leader", func(t *testing.T, r *rand.Rand, file string, corruption chaos.Corruption) {
		corruptOneReplica(t, r, file, corruption, 0)
	}},
	{"follower", func(t *testing.T, r *rand.Rand, file string, corruption chaos.Corruption) {
		corruptOneReplica(t, r, file, corruption, 1)
	}},
	{"only ISR member", corruptOnlyISRMember},
}

// TestClusterCorruptionCampaign applies every kind of corruption to every kind of file on one stopped broker of three.
// The short form samples a few cases.
func TestClusterCorruptionCampaign(t *testing.T) {
	tier.Integration(t)
	cases := rand.New(rand.NewPCG(*chaos.SeedFlag, 20)).Perm(len(roles) * len(corruptibleFiles) * len(chaos.Corruptions))
	for _, n := range cases[:min(len(cases), max(*chaos.StatesFlag, 6))] {
		role, rest := roles[n%len(roles)], n/len(roles)
		file, corruption := corruptibleFiles[rest%len(corruptibleFiles)], chaos.Corruptions[rest/len(corruptibleFiles)]
		t.Run(fmt.Sprintf("%s, %s, %s", role.name, path.Base(file), corruption.Name), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { role.run(t, rand.New(rand.NewPCG(uint64(n), *chaos.SeedFlag)), file, corruption) })
		})
	}
}

// corruptOneReplica corrupts a file of one replica and then elects the preferred leader. Consumers must get exactly
// the records written, and all replicas must end up identical.
func corruptOneReplica(t *testing.T, r *rand.Rand, file string, corruption chaos.Corruption, replica int) {
	d, first := newPartitionFixture(t, 3, config.Map{}, 120)
	time.Sleep(10 * time.Second) // checkpoints are written
	m := d.c.Machines[d.partition().Replicas[replica]-1]
	stopModes[r.IntN(len(stopModes))].end(m)
	m.startCorrupted(t, r, file, corruption)
	d.c.awaitServing(t) // until then, a broker may report the ISR from before the restart
	d.awaitFullISR()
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
	d.checkLogsIdentical(d.c.Machines)
}

// corruptOnlyISRMember corrupts a file of the only complete replica. Either all records are served or consumers get
// an error: the log must not be truncated silently.
func corruptOnlyISRMember(t *testing.T, r *rand.Rand, file string, corruption chaos.Corruption) {
	d, first := newPartitionFixture(t, 5, config.Map{"min.insync.replicas": "1"}, 100)
	others := d.partition().Replicas[1:]
	for _, id := range others {
		d.c.Machines[id-1].Kill()
	}
	d.produce(100, 120)
	time.Sleep(10 * time.Second) // checkpoints are written
	first.Stop()
	first.startCorrupted(t, r, file, corruption)
	for _, id := range others {
		d.c.Machines[id-1].Start()
	}
	d.c.awaitServing(t)
	time.Sleep(20 * time.Second)
	read := d.readSome(120)
	ends, err := kadm.NewClient(d.client).ListEndOffsets(context.Background(), "corrupt")
	if end, _ := ends.Lookup("corrupt", 0); read < 120 && err == nil && end.Err == nil && end.Offset < 120 {
		t.Errorf("%d of 120 records served, and the log was silently truncated to %d\n%s", read, end.Offset, d.c.Log())
	}
}

// TestRaisedCheckpoint changes one digit of an offset checkpoint, which leaves its syntax valid, on a replica that then
// becomes the leader. All records must still be served, and the deleted ones must stay deleted.
func TestRaisedCheckpoint(t *testing.T) {
	tier.Integration(t)
	for file, offset := range map[string]string{"log-start-offset-checkpoint": "10", "recovery-point-offset-checkpoint": "120"} {
		t.Run(file, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, first := newPartitionFixture(t, 3, config.Map{"log.retention.check.interval.ms": "1000"}, 120)
				admin := kadm.NewClient(d.client)
				var before kadm.Offsets
				before.AddOffset("corrupt", 0, 10, -1)
				if resp, err := admin.DeleteRecords(t.Context(), before); err != nil || resp.Error() != nil {
					t.Fatal(err, resp.Error())
				}
				first.Stop()
				first.startCorrupted(t, rand.New(rand.NewPCG(1, 1)), file, chaos.Corruption{
					Name: "a raised offset",
					Apply: func(b []byte, _ *rand.Rand) []byte {
						at := bytes.Index(b, []byte("corrupt 0 "+offset+"\n"))
						if at < 0 {
							t.Fatalf("%s lacks offset %s: %q", file, offset, b)
						}
						b[at+len("corrupt 0 ")] = '9'
						return b
					},
				})
				d.awaitLeader(first)
				time.Sleep(10 * time.Second) // retention runs
				if got := d.readValues(kgo.ReadUncommitted()); len(got) != 110 || !strings.HasPrefix(got[0], "000010") {
					t.Errorf("got %d records, want the 110 from offset 10 on\n%s", len(got), d.c.Log())
				}
			})
		})
	}
}

// TestCorruptTxnIndexOfLeader corrupts the transaction index of a replica that then becomes the leader. A
// read_committed consumer must get exactly the committed records.
func TestCorruptTxnIndexOfLeader(t *testing.T) {
	tier.Integration(t)
	for _, corruption := range []chaos.Corruption{
		{Name: "missing", Apply: func([]byte, *rand.Rand) []byte { return nil }},
		{Name: "another producer ID", Apply: func(b []byte, _ *rand.Rand) []byte {
			b[9] ^= 1
			return b
		}},
	} {
		t.Run(corruption.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, first := newPartitionFixture(t, 3, config.Map{}, 0)
				d.produceTxn("first", kgo.TryCommit)
				d.produceTxn("aborted", kgo.TryAbort)
				d.produceTxn("second", kgo.TryCommit)
				time.Sleep(time.Second) // markers are written
				first.Stop()
				first.startCorrupted(t, rand.New(rand.NewPCG(1, 1)), "corrupt-0/*.txnindex", corruption)
				d.awaitLeader(first)
				if got, want := d.readValues(kgo.ReadCommitted()), []string{"first", "second"}; !slices.Equal(got, want) {
					t.Errorf("got %q, want %q\n%s", got, want, d.c.Log())
				}
			})
		})
	}
}

// awaitLeader elects the preferred replica, m.
func (d partitionFixture) awaitLeader(m *Machine) {
	d.t.Helper()
	d.awaitFullISR()
	d.elect(kadm.ElectPreferredReplica)
	time.Sleep(time.Second)
	if leader := d.partition().Leader; d.c.Machines[leader-1] != m {
		d.t.Fatalf("broker %d leads, want machine %d", leader, m.Number)
	}
}

// produceTxn writes one record in a transaction.
func (d partitionFixture) produceTxn(value string, end kgo.TransactionEndTry) {
	d.t.Helper()
	client := d.c.Client(d.c.Machines, kgo.TransactionalID(value))
	defer client.Close()
	ctx := d.t.Context()
	err := errors.Join(client.BeginTransaction(),
		client.ProduceSync(ctx, &kgo.Record{Topic: "corrupt", Value: []byte(value)}).FirstErr(),
		client.EndTransaction(ctx, end))
	if err != nil {
		d.t.Fatalf("transaction %s: %v", value, err)
	}
}

// readValues returns the values that a consumer gets from the log start offset on within ten seconds.
func (d partitionFixture) readValues(isolation kgo.IsolationLevel) (values []string) {
	client := d.c.Client(d.c.Machines, kgo.ConsumeTopics("corrupt"), kgo.FetchIsolationLevel(isolation),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

// readSome reads up to n records for a while, and returns how many there were.
func (d partitionFixture) readSome(n int) (read int) {
	d.t.Helper()
	client := d.c.Client(d.c.Machines, kgo.ConsumeTopics("corrupt"), kgo.FetchMaxWait(time.Second),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for read < n && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if want := fmt.Sprintf("%06d%20000d", read, read); string(r.Value) != want {
				d.t.Fatalf("record %d: unexpected value %.20q at offset %d\n%s", read, r.Value, r.Offset, d.c.Log())
			}
			read++
		})
	}
	return read
}

// pickFile returns a random file matching the pattern kind on a stopped machine.
func (m *Machine) pickFile(t *testing.T, r *rand.Rand, kind string) string {
	t.Helper()
	dir, base := path.Split("/data/" + kind)
	entries, err := m.disk.ReadDir(strings.TrimSuffix(dir, "/"))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		if ok, _ := path.Match(base, e.Name); ok {
			names = append(names, dir+e.Name)
		}
	}
	if len(names) == 0 {
		t.Skip("no file matches the pattern")
	}
	return names[r.IntN(len(names))]
}

// startCorrupted corrupts a file on a stopped machine and starts a node. If startup fails, it removes the file as an
// operator would. An unreadable file becomes readable again later, as after a disk replacement.
func (m *Machine) startCorrupted(t *testing.T, r *rand.Rand, kind string, corruption chaos.Corruption) {
	t.Helper()
	name := m.pickFile(t, r, kind)
	m.c.Note("machine %d: %s has %s", m.Number, name, corruption.Name)
	if corruption.Apply == nil {
		m.setDiskHook(func(op vfs.Op) error {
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
		if b = corruption.Apply(b, r); b == nil {
			err = m.disk.Remove(name)
		} else {
			err = vfs.WriteAtomic(m.disk, name, b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	m.MayFail = true
	m.Start()
	m.MayFail = false
	time.Sleep(10 * time.Second)
	select {
	case <-m.process.node.Done():
		if corruption.Apply != nil {
			if err := m.disk.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
	default:
		if corruption.Apply != nil {
			return
		}
	}
	m.Kill()
	m.Start()
}
