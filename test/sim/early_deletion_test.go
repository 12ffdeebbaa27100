package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/storage/retention"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// newProducer returns an uncompressed client that can abandon a rejected record.
func (s *diskScenario) newProducer(opts ...kgo.Opt) *kgo.Client {
	return s.Client(s.Machines, append(opts, kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

// flood writes up to the given number of records of 100 kB with one key, and returns how many were acknowledged before
// one was rejected for 15 seconds.
func (s *diskScenario) flood(producer *kgo.Client, topic string, records int) (acknowledged int) {
	for ; acknowledged < records; acknowledged++ {
		result := make(chan error, 1)
		r := &kgo.Record{Topic: topic, Key: []byte("key"), Value: make([]byte, 100_000)}
		producer.Produce(s.t.Context(), r, func(_ *kgo.Record, err error) { result <- err })
		select {
		case err := <-result:
			chaos.Must(s.t, err)
		case <-time.After(15 * time.Second):
			return acknowledged
		}
		time.Sleep(20 * time.Millisecond)
	}
	return acknowledged
}

// floodOnce is flood with a producer of its own.
func (s *diskScenario) floodOnce(topic string, records int) int {
	producer := s.newProducer()
	defer producer.Close()
	return s.flood(producer, topic, records)
}

func (s *diskScenario) createWith(topic string, partitions int32, configs map[string]*string) {
	_, err := s.admin.CreateTopic(s.t.Context(), partitions, 3, configs, topic)
	chaos.Must(s.t, err)
}

func (s *diskScenario) commitOffset(topic string, offset int64) {
	s.t.Helper()
	chaos.Must(s.t, s.admin.CommitAllOffsets(s.t.Context(), "group",
		kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: -1}}}))
}

// sizeOn returns the bytes of a topic's partition 0 on a broker.
func (s *diskScenario) sizeOn(broker int32, topic string) int64 {
	dirs, err := s.admin.DescribeBrokerLogDirs(s.t.Context(), broker, nil)
	chaos.Must(s.t, err)
	chaos.Must(s.t, dirs.Error())
	found, _ := dirs.LookupPartition(topic, 0)
	return found.Size
}

// expectReadable consumes the given number of committed records from offset 0.
func (s *diskScenario) expectReadable(topic string, records int) {
	s.t.Helper()
	consumer := s.Client(s.Machines, kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for next := int64(0); next < int64(records); {
		fetches := consumer.PollFetches(ctx)
		chaos.Must(s.t, fetches.Err())
		for _, r := range fetches.Records() {
			if r.Offset != next {
				s.t.Fatalf("%s: got offset %d, want %d", topic, r.Offset, next)
			}
			next++
		}
	}
}

// TestFullDiskWithoutEarlyDeletion fills disks with the default configuration. No record is lost, everything but
// producing keeps working, and producing resumes once there is space.
func TestFullDiskWithoutEarlyDeletion(t *testing.T) {
	tier.Integration(t)
	for name, test := range map[string]struct {
		sizes      [3]int64
		otherMiB   int64 // used by other files on each disk
		wantISR    []int32
		isRejected bool
	}{
		"all disks":          {sizes: [3]int64{24, 24, 24}, wantISR: []int32{1, 2, 3}, isRejected: true},
		"a follower's disk":  {sizes: [3]int64{64, 64, 20}, wantISR: []int32{1, 2}},
		"mostly other files": {sizes: [3]int64{120, 120, 120}, otherMiB: 104, wantISR: []int32{1, 2, 3}, isRejected: true},
	} {
		t.Run(name, func(t *testing.T) {
			runDiskScenarioWith(t, test.sizes, nil, func(s *diskScenario) {
				t, ctx := s.t, s.t.Context()
				for i, m := range s.Machines {
					chaos.FillDisk(t, m.disk, (test.sizes[i]-test.otherMiB)<<20)
				}
				for _, topic := range []string{"orders", "payments", "scratch"} {
					s.create(topic, 1, 2, 3)
				}
				// The cleaner leaves this topic alone until its config changes.
				s.createWith("state", 1, map[string]*string{"cleanup.policy": new("compact"), "min.compaction.lag.ms": new("86400000")})
				s.floodOnce("state", 20)
				s.floodOnce("scratch", 5)
				s.commitOffset("orders", 0)
				txn := s.newProducer(kgo.TransactionalID("txn"), kgo.TransactionTimeout(10*time.Minute))
				defer txn.Close()
				chaos.Must(t, txn.BeginTransaction())
				s.flood(txn, "payments", 1)

				const records = 300
				written := s.floodOnce("orders", records)
				if status := s.status(3); !status.Rejecting || status.Throttle == 0 || (written < records) != test.isRejected {
					t.Fatalf("got status %+v after %d records\n%s", status, written, s.Log())
				}
				s.expect("orders", 0, test.wantISR...)
				s.expectReadable("orders", written)
				s.commitOffset("orders", 1)
				chaos.Must(t, txn.EndTransaction(ctx, kgo.TryCommit))
				s.expectReadable("payments", 1)
				_, err := s.admin.DeleteTopic(ctx, "scratch")
				chaos.Must(t, err)
				_, err = s.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "min.compaction.lag.ms", Value: new("0")}}, "state")
				chaos.Must(t, err)
				time.Sleep(time.Minute)
				if size := s.sizeOn(3, "state"); size > 500_000 {
					t.Errorf("the compacted topic still has %d bytes\n%s", size, s.Log())
				}

				written += s.floodOnce("orders", 50) // uses the space that has been freed
				start := int64(written - 10)
				deleted, err := s.admin.DeleteRecords(ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: start}}})
				chaos.Must(t, err)
				chaos.Must(t, deleted.Error())
				s.expect("orders", start, 1, 2, 3)
				s.produce("orders", 20)
				s.expect("payments", 0, 1, 2, 3)
			})
		})
	}
}

// TestEarlyDeletionNeedsAllReplicas enables early deletion on only some brokers. A partition is shortened only if all
// its brokers have enabled it, even while the one that has not is down.
func TestEarlyDeletionNeedsAllReplicas(t *testing.T) {
	tier.Integration(t)
	runDiskScenarioWith(t, [3]int64{16, 64, 64}, []int{1, 2}, func(s *diskScenario) {
		s.create("both", 1, 2)
		s.produce("both", 200)
		if start := s.awaitISR("both", 1, 2); start == 0 {
			s.t.Error("a partition whose brokers have enabled early deletion was not shortened")
		}
		_, err := s.admin.DeleteTopic(s.t.Context(), "both")
		chaos.Must(s.t, err)
		s.create("orders", 1, 2, 3)
		s.produce("orders", 100)
		s.Machines[2].Stop()
		s.floodOnce("orders", 100)
		s.start(s.Machines[2], 64)
		s.expect("orders", 0, 2, 3)
		if status := s.status(1); status.Cause != retention.DisabledOnReplica {
			s.t.Errorf("got status %+v", status)
		}
	})
}

// TestTenantCannotDisplaceOthers floods a cluster through many topics, each way of keeping them from being shortened
// in turn. A topic within its fair share keeps all its records.
func TestTenantCannotDisplaceOthers(t *testing.T) {
	tier.Integration(t)
	for name, test := range map[string]struct {
		configs       map[string]*string
		transactional bool
		isExempt      bool
	}{
		"infinite retention": {configs: map[string]*string{"retention.ms": new("-1")}, isExempt: true},
		"minimum retention":  {configs: map[string]*string{"retention.min.ms": new("86400000")}, isExempt: true},
		"compaction": {
			configs:  map[string]*string{"cleanup.policy": new("compact"), "min.compaction.lag.ms": new("86400000")},
			isExempt: true,
		},
		"open transaction": {transactional: true, isExempt: true},
		"small topics":     {},
	} {
		t.Run(name, func(t *testing.T) {
			runDiskScenario(t, [3]int64{32, 32, 32}, func(s *diskScenario) {
				s.create("orders", 1, 2, 3)
				s.produce("orders", 100)
				var opts []kgo.Opt
				if test.transactional {
					opts = append(opts, kgo.TransactionalID("txn"), kgo.TransactionTimeout(15*time.Minute))
				}
				tenant := s.newProducer(opts...)
				defer tenant.Close()
				if test.transactional {
					chaos.Must(s.t, tenant.BeginTransaction())
				}
				for n := range 20 {
					topic := fmt.Sprint("tenant-", n)
					s.createWith(topic, 1, test.configs)
					if s.flood(tenant, topic, 15) < 15 {
						break
					}
					if test.isExempt {
						s.produce("orders", 1)
					}
				}
				if status := s.status(1); status.RejectingExempt != test.isExempt {
					s.t.Errorf("got status %+v", status)
				}
				// A transaction exempts a topic only once it has rolled a segment, so many can use up the remaining space.
				if test.isExempt && !test.transactional {
					s.produce("orders", 2)
				}
				s.expect("orders", 0, 1, 2, 3)
			})
		})
	}
}
