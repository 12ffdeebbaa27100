package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// replica returns the machine of the partition's replica i.
func (d partitionFixture) replica(i int) *Machine { return d.c.Machines[d.partition().Replicas[i]-1] }

func (d partitionFixture) admin() client.Client {
	return client.Wrap(d.client)
}

func (d partitionFixture) reassign(replicas ...int32) {
	d.t.Helper()
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("corrupt", 0, replicas)
	if _, err := d.admin().AlterPartitionAssignments(context.Background(), move); err != nil {
		d.t.Fatal(err)
	}
}

// corruptRecord changes a byte of record n in place.
func (m *Machine) corruptRecord(t *testing.T, n int) {
	t.Helper()
	segments := m.segments(t)
	for _, name := range slices.Sorted(maps.Keys(segments)) {
		if at := bytes.Index([]byte(segments[name]), fmt.Appendf(nil, "%06d  ", n)); at >= 0 {
			f, err := m.disk.OpenWrite(name)
			if err == nil {
				_, err = f.WriteAt([]byte{'!'}, int64(at+100))
			}
			if err != nil || errors.Join(f.Sync(), f.Close()) != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("machine %d does not have record %d", m.Number, n)
}

func (d partitionFixture) checkNothingQuarantined() {
	d.t.Helper()
	for _, m := range d.c.Machines {
		entries, _ := m.disk.ReadDir("/data")
		for _, e := range entries {
			if strings.HasSuffix(e.Name, "-stray") {
				d.t.Errorf("machine %d has quarantined %s\n%s", m.Number, e.Name, d.c.Log())
			}
		}
	}
}

var scrubOften = config.Map{"log.scrub.interval.ms": "20000"}

// TestReplicasRepairEachOther corrupts all replicas, and each record in all but one of them. One broker is down at
// first, so the others must wait for it, and reject a salvage meanwhile.
func TestReplicasRepairEachOther(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		d, first := newPartitionFixture(t, 3, scrubOften, 120)
		want := first.log(t)
		replicas := []*Machine{first, d.replica(1), d.replica(2)}
		replicas[2].Stop()
		for i, n := range []int{5, 60, 119} {
			replicas[i].corruptRecord(t, n)
			replicas[(i+1)%3].corruptRecord(t, n)
		}
		time.Sleep(time.Minute)
		for _, force := range []bool{false, true} {
			plan, err := client.PlanSalvage(t.Context(), d.admin(), int32(first.Number), "corrupt", 0, force)
			if force != (err == nil) || force && plan.LostOffsets != 1 {
				t.Fatalf("force=%v: got plan %+v and error %v", force, plan, err)
			}
		}
		replicas[2].Start()
		time.Sleep(time.Minute)
		for _, m := range replicas {
			if m.log(t) != want {
				t.Fatalf("the replica on machine %d was not repaired\n%s", m.Number, d.c.Log())
			}
		}
		d.awaitFullISR()
		d.consume(120)
		d.checkNothingQuarantined()
	})
}

// TestSalvageOfAllReplicas loses a record in every replica. The operator accepts that loss, and no other.
func TestSalvageOfAllReplicas(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		d, _ := newPartitionFixture(t, 3, scrubOften, 20)
		for i := range 3 {
			d.replica(i).corruptRecord(t, 19)
			d.replica(i).corruptRecord(t, i)
		}
		time.Sleep(time.Minute)
		adm, ctx := d.admin(), t.Context()
		for _, id := range d.partition().Replicas {
			corrupt, _, err := client.DescribeRepairs(ctx, adm, id)
			if err != nil || len(corrupt) != 1 || !strings.Contains(corrupt[0].RepairDetail, "offsets 19 are unreadable, and no other") {
				t.Fatalf("broker %d: got %+v and error %v\n%s", id, corrupt, err, d.c.Log())
			}
			plan, err := client.PlanSalvage(ctx, adm, id, "corrupt", 0, false)
			if err == nil {
				plan, err = client.ExecuteSalvage(ctx, adm, plan)
			}
			if err != nil || plan.LostOffsets != 1 {
				t.Fatalf("broker %d: got %+v and error %v", id, plan, err)
			}
		}
		d.consume(19)
		d.checkLogsIdentical(d.c.Machines)
	})
}

// TestTruncatedReplicaFollowsSalvage truncates a segment of one replica, and corrupts one of the removed records in the
// other. After the salvage of that record, both must have all the rest.
func TestTruncatedReplicaFollowsSalvage(t *testing.T) {
	tier.Integration(t)
	for truncated, name := range []string{"leader", "follower"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, _ := newFixtureWithReplicas(t, 3, 2, config.Map{"min.insync.replicas": "1", "log.scrub.interval.ms": "20000"}, 120)
				short, salvaged := d.replica(truncated), d.replica(1-truncated)
				salvaged.corruptRecord(t, 30)
				f, err := short.disk.OpenWrite(testLogDir + "/00000000000000000000.log")
				chaos.Must(t, err)
				chaos.Must(t, errors.Join(f.Truncate(200_000), f.Sync(), f.Close()))
				time.Sleep(time.Minute)
				// A rebuild would stall at the corrupt record, and leave new records with one copy.
				d.checkNothingQuarantined()

				plan, err := client.PlanSalvage(t.Context(), d.admin(), int32(salvaged.Number), "corrupt", 0, false)
				chaos.Must(t, err)
				plan, err = client.ExecuteSalvage(t.Context(), d.admin(), plan)
				if err != nil || plan.LostOffsets != 1 {
					t.Fatalf("got %+v and error %v", plan, err)
				}
				time.Sleep(time.Minute)
				if isr := d.partition().ISR; len(isr) != 2 || short.log(t) != salvaged.log(t) {
					t.Fatalf("the truncated replica was not restored; the ISR is %v\n%s", isr, d.c.Log())
				}
			})
		})
	}
}

// TestQuarantinedCopyIsUsedAndKept leaves the only intact copy of a record in the quarantined directory of a broker
// that is no longer a replica.
func TestQuarantinedCopyIsUsedAndKept(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		d, _ := newPartitionFixture(t, 3, config.Map{}, 20)
		replicas := d.partition().Replicas
		former := d.replica(2)
		former.Stop()
		time.Sleep(time.Minute) // the client drops its idle connections
		d.reassign(replicas[:2]...)
		time.Sleep(5 * time.Second)
		former.Start()
		time.Sleep(20 * time.Second)
		adm, ctx := d.admin(), t.Context()
		_, dirs, err := client.DescribeRepairs(ctx, adm, int32(former.Number))
		if err != nil || len(dirs) != 1 {
			t.Fatalf("got %v and error %v\n%s", dirs, err, d.c.Log())
		}
		d.replica(0).corruptRecord(t, 7)
		d.replica(1).corruptRecord(t, 7)
		// A repair that overtook the comparison would make the removal safe.
		var mayRepair atomic.Bool
		for i := range 2 {
			d.replica(i).setDiskHook(func(op vfs.Op) error {
				if (op.Kind == vfs.OpOpenWrite || op.Kind == vfs.OpCreate) && strings.Contains(op.Path, "/corrupt-0/") && !mayRepair.Load() {
					return syscall.ENOSPC
				}
				return nil
			})
		}
		// The comparison finds the corruption, so even a forced removal must not proceed without having listed it.
		if err := client.RemoveQuarantined(ctx, adm, &dirs[0], true, nil); err == nil || !strings.Contains(err.Error(), "offsets 7") {
			t.Fatalf("removal of the only copy: %v\n%s", err, d.c.Log())
		}
		mayRepair.Store(true)
		d.consume(20)
		time.Sleep(10 * time.Second)
		if err := client.RemoveQuarantined(ctx, adm, &dirs[0], false, nil); err != nil {
			t.Fatalf("removal after the repair: %v\n%s", err, d.c.Log())
		}
		d.checkNothingQuarantined()
	})
}

// TestRemovedReplicaRepairsTheRest lowers the replication factor to a replica whose corruption is still undetected.
func TestRemovedReplicaRepairsTheRest(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		d, first := newPartitionFixture(t, 3, config.Map{"min.insync.replicas": "1"}, 20)
		want := first.log(t)
		time.Sleep(time.Minute)
		first.corruptRecord(t, 7)
		d.reassign(int32(first.Number))
		time.Sleep(time.Minute)
		if first.log(t) != want {
			t.Fatalf("the remaining replica was not repaired\n%s", d.c.Log())
		}
		d.checkNothingQuarantined()
	})
}

// TestMoveKeepsSalvagedRecords salvages the leader while its follower is down, and then replaces that follower.
func TestMoveKeepsSalvagedRecords(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		d, first := newFixtureWithReplicas(t, 3, 2, config.Map{"min.insync.replicas": "1"}, 20)
		ctx, follower := t.Context(), d.replica(1)
		follower.Stop()
		first.corruptRecord(t, 7)
		time.Sleep(time.Minute)
		plan, err := client.PlanSalvage(ctx, d.admin(), int32(first.Number), "corrupt", 0, true)
		chaos.Must(t, err)
		_, err = client.ExecuteSalvage(ctx, d.admin(), plan)
		chaos.Must(t, err)
		follower.Start()
		time.Sleep(time.Minute)
		spare := slices.IndexFunc(d.c.Machines, func(m *Machine) bool { return m != first && m != follower })
		d.reassign(int32(first.Number), int32(d.c.Machines[spare].Number))
		time.Sleep(5 * time.Minute)
		_, dirs, err := client.DescribeRepairs(ctx, d.admin(), int32(follower.Number))
		if err != nil || len(dirs) != 1 {
			t.Fatalf("got quarantined directories %v and error %v\n%s", dirs, err, d.c.Log())
		}
		unique, err := client.PlanRemoval(ctx, d.admin(), &dirs[0], true)
		if err != nil || len(unique) != 1 || unique[0].From != plan.Losses[0].From {
			t.Fatalf("got unique offsets %v and error %v, want %v", unique, err, plan.Losses)
		}
		// A replica that has no such records is deleted.
		d.reassign(int32(first.Number), int32(follower.Number))
		time.Sleep(time.Minute)
		_, dirs, err = client.DescribeRepairs(ctx, d.admin(), int32(d.c.Machines[spare].Number))
		if err != nil || len(dirs) != 0 {
			t.Fatalf("got quarantined directories %v and error %v\n%s", dirs, err, d.c.Log())
		}
	})
}

// TestRemovedReplicaIsDeletedAfterRestart restarts a broker while it compares a replica that a move has removed.
func TestRemovedReplicaIsDeletedAfterRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, first := newFixtureWithReplicas(t, 3, 2, config.Map{"min.insync.replicas": "1"}, 20)
		follower := d.replica(1)
		countQuarantined := func() int {
			_, dirs, err := client.DescribeRepairs(t.Context(), d.admin(), int32(follower.Number))
			chaos.Must(t, err)
			return len(dirs)
		}
		follower.setDiskHook(func(op vfs.Op) error {
			if op.Kind == vfs.OpOpen && strings.Contains(op.Path, "-stray/") {
				return syscall.EIO
			}
			return nil
		})
		d.reassign(int32(first.Number))
		time.Sleep(10 * time.Second)
		if countQuarantined() != 1 {
			t.Fatalf("the replica was not kept\n%s", d.c.Log())
		}
		follower.Stop()
		follower.setDiskHook(func(vfs.Op) error { return nil })
		follower.Start()
		time.Sleep(time.Minute)
		if countQuarantined() != 0 {
			t.Errorf("the replica was not deleted\n%s", d.c.Log())
		}
	})
}

// TestStaleCopyOutlivesSalvage leaves the only intact copy of a record with a follower that has missed the purge of a
// tombstone. The repair cannot use that copy, and the follower's rebuild must not delete it.
func TestStaleCopyOutlivesSalvage(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		d, first := newFixtureWithReplicas(t, 3, 2, config.Map{
			"min.insync.replicas": "1", "log.scrub.interval.ms": "20000", "log.cleanup.policy": "compact",
			"log.roll.ms": "1000", "log.cleaner.delete.retention.ms": "1000", "log.cleaner.min.cleanable.ratio": "0",
			"log.cleaner.backoff.ms": "1000",
		}, 0)
		ctx := t.Context()
		produce := func(key string, value []byte) {
			chaos.Must(t, d.client.ProduceSync(ctx, &kgo.Record{Topic: "corrupt", Key: []byte(key), Value: value}).FirstErr())
			time.Sleep(10 * time.Second)
		}
		// Compaction rewrites this batch, so the follower's copy does not fit in its place.
		batching := d.c.Client(d.c.Machines, kgo.ProducerLinger(time.Second), kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer batching.Close()
		chaos.Must(t, batching.ProduceSync(ctx,
			&kgo.Record{Topic: "corrupt", Key: []byte("kept"), Value: fmt.Appendf(nil, "%06d%20000d", 0, 0)},
			&kgo.Record{Topic: "corrupt", Key: []byte("deleted"), Value: []byte("value")}).FirstErr())
		follower := d.replica(1)
		follower.Stop()
		produce("deleted", nil)
		for range 5 {
			produce("other", []byte("value"))
		}
		first.corruptRecord(t, 0)
		time.Sleep(time.Minute)
		follower.Start()
		time.Sleep(time.Minute)
		plan, err := client.PlanSalvage(ctx, d.admin(), int32(first.Number), "corrupt", 0, true)
		chaos.Must(t, err)
		_, err = client.ExecuteSalvage(ctx, d.admin(), plan)
		chaos.Must(t, err)
		time.Sleep(5 * time.Minute)
		_, dirs, err := client.DescribeRepairs(ctx, d.admin(), int32(follower.Number))
		if err != nil || len(dirs) != 1 || len(d.partition().ISR) != 2 {
			t.Fatalf("got quarantined directories %v, error %v and ISR %v\n%s", dirs, err, d.partition().ISR, d.c.Log())
		}
		if err := client.RemoveQuarantined(ctx, d.admin(), &dirs[0], false, nil); err == nil {
			t.Fatal("the only copy was removed without force")
		}
	})
}

// A salvage makes a leader begin again in the same leader epoch. The followers of an idle partition must stay in sync.
func TestSalvageKeepsIdleFollowersInSync(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		d, first := newPartitionFixture(t, 3, config.Map{}, 3)
		time.Sleep(10 * time.Second)
		plan, err := client.PlanSalvage(t.Context(), d.admin(), int32(first.Number), "corrupt", 0, false)
		chaos.Must(t, err)
		_, err = client.ExecuteSalvage(t.Context(), d.admin(), plan)
		chaos.Must(t, err)
		time.Sleep(time.Minute)
		if isr := d.partition().ISR; len(isr) != 3 {
			t.Fatalf("got ISR %v\n%s", isr, d.c.Log())
		}
	})
}

// TestMetadataLogIsScrubbed corrupts the metadata log of every running node, all of which must start again.
func TestMetadataLogIsScrubbed(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		d, _ := newPartitionFixture(t, 3, scrubOften, 3)
		for _, m := range d.c.Machines {
			f, err := m.disk.OpenWrite(m.pickFile(t, rand.New(rand.NewPCG(0, 0)), "__raft/*.wal"))
			if err == nil {
				_, err = f.WriteAt([]byte("corrupt"), 1000)
			}
			if err != nil || errors.Join(f.Sync(), f.Close()) != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		for _, m := range d.c.Machines {
			m.Kill()
		}
		for _, m := range d.c.Machines {
			m.Start()
		}
		d.c.awaitServing(t)
		d.produce(3, 5)
		d.consume(5)
	})
}

// TestOnlyISRMemberIsRepaired removes a segment of the only complete replica, which replicas outside the ISR have.
func TestOnlyISRMemberIsRepaired(t *testing.T) {
	tier.Integration(t)
	for _, stopMode := range stopModes {
		synctest.Test(t, func(t *testing.T) {
			d, first := newPartitionFixture(t, 5, config.Map{"min.insync.replicas": "1"}, 100)
			others := []*Machine{d.replica(1), d.replica(2)}
			for _, m := range others {
				m.Kill()
			}
			d.produce(100, 110)
			time.Sleep(10 * time.Second) // checkpoints are written
			first.lose(t, stopMode.end, func(disk *vfs.Mem, segments []string) error { return disk.Remove(segments[0]) })
			first.Start()
			time.Sleep(20 * time.Second)
			for _, m := range others {
				m.Start()
			}
			d.c.awaitServing(t)
			d.awaitFullISR()
			d.consume(110)
			d.checkNothingQuarantined()
		})
	}
}

// newDivergedFixture returns a partition whose other replicas have the committed offsets 0-19, and its stopped former
// leader, which alone has 60 further records. The first of these is in a sealed segment, at position divergesAt.
func newDivergedFixture(t *testing.T, configs config.Map) (d partitionFixture, former *Machine, divergesAt int64) {
	t.Helper()
	configs = maps.Clone(configs)
	configs["min.insync.replicas"] = "2"
	d, former = newPartitionFixture(t, 5, configs, 20)
	divergesAt = int64(len(former.log(t)))
	others := []*Machine{d.replica(1), d.replica(2)}
	for _, m := range others {
		m.Stop()
	}
	leaderOnly := d
	leaderOnly.client = d.c.Client([]*Machine{former}, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	leaderOnly.produce(1000, 1060)
	leaderOnly.client.Close()
	former.Stop()
	for _, m := range others {
		m.Start()
	}
	time.Sleep(time.Minute)
	d.elect(kadm.ElectLiveReplica)
	time.Sleep(20 * time.Second)
	return d, former, divergesAt
}

// TestFollowerThatCannotTruncateIsRebuilt destroys the header of a follower's first diverging batch, which no other
// copy has. The follower must join the ISR without an election, whatever the leader has at that offset.
func TestFollowerThatCannotTruncateIsRebuilt(t *testing.T) {
	tier.Integration(t)
	for _, tt := range []struct {
		name      string
		leaderEnd int
		otherDown bool
	}{
		{"the leader has other records", 25, false},
		{"the leader has no records", 20, false},
		{"a replica is down", 20, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, former, divergesAt := newDivergedFixture(t, config.Map{})
				d.produce(20, tt.leaderEnd)
				leader := d.c.Machines[d.partition().Leader-1]
				for _, m := range []*Machine{d.replica(1), d.replica(2)} {
					if tt.otherDown && m != leader {
						m.Stop()
					}
				}
				f, err := former.disk.OpenWrite(testLogDir + "/00000000000000000000.log")
				if err == nil {
					_, err = f.WriteAt(make([]byte, record.HeaderSize), divergesAt)
				}
				if err != nil || errors.Join(f.Sync(), f.Close()) != nil {
					t.Fatal(err)
				}
				former.Start()
				time.Sleep(time.Minute)
				if !slices.Contains(d.partition().ISR, int32(former.Number)) || former.log(t) != leader.log(t) {
					t.Fatalf("the follower was not rebuilt; the ISR is %v\n%s", d.partition().ISR, d.c.Log())
				}
				_, dirs, err := client.DescribeRepairs(t.Context(), d.admin(), int32(former.Number))
				if err != nil || len(dirs) != 1 {
					t.Fatalf("got quarantined directories %v and error %v\n%s", dirs, err, d.c.Log())
				}
			})
		})
	}
}

// TestFailedFollowerOutsideISRIsRebuilt lets a full disk interrupt the truncation of a follower that has fallen behind the
// leader's log start offset. No ISR change or election follows that would start the leader epoch that its rebuild needs.
func TestFailedFollowerOutsideISRIsRebuilt(t *testing.T) {
	tier.Integration(t)
	for _, otherDown := range []bool{false, true} {
		t.Run(fmt.Sprintf("otherDown=%v", otherDown), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, first := newPartitionFixture(t, 5, config.Map{"min.insync.replicas": "2"}, 5)
				follower := d.replica(1)
				follower.Stop()
				d.produce(5, 20)
				var start kadm.Offsets
				start.AddOffset("corrupt", 0, 10, -1)
				deleted, err := d.admin().DeleteRecords(t.Context(), start)
				chaos.Must(t, errors.Join(err, deleted.Error()))
				if otherDown {
					d.replica(2).Stop()
				}
				follower.setDiskHook(func(op vfs.Op) error {
					if op.Kind == vfs.OpCreate && op.Path == testLogDir+"/00000000000000000010.log" {
						follower.setDiskHook(func(vfs.Op) error { return nil })
						return syscall.ENOSPC
					}
					return nil
				})
				epoch := d.partition().LeaderEpoch
				follower.Start()
				time.Sleep(time.Minute)
				p := d.partition()
				if !slices.Contains(p.ISR, int32(follower.Number)) || p.Leader != int32(first.Number) || p.LeaderEpoch != epoch+1 {
					t.Fatalf("got %+v, want the follower in the ISR and the same leader in epoch %d\n%s", p, epoch+1, d.c.Log())
				}
			})
		})
	}
}

// TestDivergedCopyDoesNotHideLoss loses a record in every replica, while a quarantined directory has another record at
// its offset.
func TestDivergedCopyDoesNotHideLoss(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		d, former, _ := newDivergedFixture(t, scrubOften)
		d.produce(20, 25)
		d.reassign(d.partition().Replicas[1:]...)
		time.Sleep(5 * time.Second)
		former.Start()
		time.Sleep(20 * time.Second)
		adm, ctx := d.admin(), t.Context()
		if _, dirs, err := client.DescribeRepairs(ctx, adm, int32(former.Number)); err != nil || len(dirs) != 1 {
			t.Fatalf("got quarantined directories %v and error %v\n%s", dirs, err, d.c.Log())
		}
		d.replica(0).corruptRecord(t, 22)
		d.replica(1).corruptRecord(t, 22)
		time.Sleep(time.Minute)
		leader := d.partition().Leader
		corrupt, _, err := client.DescribeRepairs(ctx, adm, leader)
		if err != nil || len(corrupt) != 1 || !strings.Contains(corrupt[0].RepairDetail, "22 are unreadable, and no other") {
			t.Errorf("got %+v and error %v", corrupt, err)
		}
		if plan, err := client.PlanSalvage(ctx, adm, leader, "corrupt", 0, false); err != nil || plan.LostOffsets != 1 {
			t.Errorf("got plan %+v and error %v", plan, err)
		}
	})
}

// flakyFS can corrupt the reads of one file through the handles that are already open, which clients use. A scan
// opens the file again, and so finds it intact.
type flakyFS struct {
	vfs.FS
	path  string
	flaky atomic.Bool
	opens atomic.Int64 // since flaky was set
}

func (fs *flakyFS) Open(name string) (vfs.File, error) {
	f, err := fs.FS.Open(name)
	if err != nil || name != fs.path {
		return f, err
	}
	if fs.flaky.Load() {
		fs.opens.Add(1)
		return f, nil
	}
	return flakyFile{f, fs}, nil
}

type flakyFile struct {
	vfs.File
	fs *flakyFS
}

func (f flakyFile) ReadAt(b []byte, off int64) (int, error) {
	const flipped = 1000 // a position in the first record
	n, err := f.File.ReadAt(b, off)
	if f.fs.flaky.Load() && off <= flipped && flipped < off+int64(n) {
		b[flipped-off] ^= 1
	}
	return n, err
}

// TestUnconfirmedCorruptionBacksOff has every read report corruption that no scan finds. The scans must not follow the
// rate of the reads, even if another segment does have a hole.
func TestUnconfirmedCorruptionBacksOff(t *testing.T) {
	tier.Integration(t)
	for _, otherHole := range []bool{false, true} {
		t.Run(fmt.Sprintf("otherHole=%v", otherHole), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, m := newFixtureWithReplicas(t, 3, 2, config.Map{}, 120)
				fs := &flakyFS{path: testLogDir + "/00000000000000000000.log"}
				d.c.configureEnv = func(_ *nodeProcess, env *node.Env) {
					fs.FS = env.FS
					env.FS = fs
				}
				m.Stop()
				m.Start()
				time.Sleep(30 * time.Second)
				d.elect(kadm.ElectPreferredReplica)
				d.replica(1).Stop() // so that the hole remains
				if otherHole {
					m.corruptRecord(t, 70)
				}
				time.Sleep(30 * time.Second)
				d.fetch(m, 120)
				time.Sleep(15 * time.Second) // the verification expires
				fs.flaky.Store(true)
				for range 100 {
					d.fetch(m, 1)
					time.Sleep(20 * time.Millisecond)
				}
				if n := fs.opens.Load(); n == 0 || n > 20 {
					t.Fatalf("100 reads caused %d scans of the segment, want 1 to 20", n)
				}
			})
		})
	}
}

// moveDir does what `jocko partition move-dir --to` does, for at most a minute.
func (d partitionFixture) moveDir(m *Machine, to string) error {
	d.t.Helper()
	adm, ctx, id := d.admin(), d.t.Context(), int32(m.Number)
	moves := []client.LogDirMove{{Topic: "corrupt", To: to}}
	if err := client.StartLogDirMoves(ctx, adm, id, moves); err != nil {
		d.t.Fatal(err)
	}
	for range 60 {
		time.Sleep(time.Second)
		dirs, err := client.DescribeLogDirs(ctx, adm, []int32{id}, nil)
		if err != nil {
			d.t.Fatal(err)
		}
		pending, _, failed := client.LogDirMoveProgress(dirs, moves)
		if len(failed) > 0 {
			time.Sleep(time.Second) // the broker assigns the replica back after it has removed the future log
			return client.ExplainFailedLogDirMoves(ctx, adm, id, failed)
		}
		if pending == 0 {
			return nil
		}
	}
	d.t.Fatalf("the move did not end\n%s", d.c.Log())
	return nil
}

// TestMoveOfCorruptReplica moves a replica with undetected corruption to another log directory. That succeeds if it
// can be repaired. Otherwise it fails with the cause, leaves the replica assigned to its directory, and succeeds after
// a salvage. A short log is copied only during the switchover.
func TestMoveOfCorruptReplica(t *testing.T) {
	tier.Integration(t)
	for _, tt := range []struct{ replicas, records, corrupt int }{{1, 10, 9}, {1, 200, 20}, {3, 10, 9}, {3, 200, 20}} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				configs := config.Map{"log.dirs": "/data,/more", "auto.balance.enable": "false"}
				d, m := newFixtureWithReplicas(t, 3, int16(tt.replicas), configs, tt.records)
				if err := d.moveDir(m, "/data"); err != nil {
					t.Fatal(err)
				}
				assignedDir := func() protocol.UUID {
					dir, _ := m.process.node.Image().Topic("corrupt").Partitions[0].DirOf(metadata.BrokerID(m.Number))
					return dir
				}
				source := assignedDir()
				m.corruptRecord(t, tt.corrupt)
				err := d.moveDir(m, "/more")
				if tt.replicas > 1 {
					if err != nil {
						t.Fatalf("%v\n%s", err, d.c.Log())
					}
					d.consume(tt.records)
					return
				}
				if err == nil || !strings.Contains(err.Error(), "the replica is corrupt") || assignedDir() != source {
					t.Fatalf("got error %v and directory %v, want corruption and %v\n%s", err, assignedDir(), source, d.c.Log())
				}
				plan, err := client.PlanSalvage(t.Context(), d.admin(), int32(m.Number), "corrupt", 0, false)
				if err == nil {
					_, err = client.ExecuteSalvage(t.Context(), d.admin(), plan)
				}
				if err == nil {
					err = d.moveDir(m, "/more")
				}
				if err != nil {
					t.Fatalf("%v\n%s", err, d.c.Log())
				}
			})
		})
	}
}
