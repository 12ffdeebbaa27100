package jockotest_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/jockotest"
)

// TestClusterReassignment reassigns a partition from its only broker to the other two, and then to all three.
// Finally it removes a killed broker, which redirects clients to the others after it restarts.
func TestClusterReassignment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3)
		fresh := kgo.MetadataMinAge(10 * time.Millisecond)
		cl := client(t, c.Brokers[0], fresh)
		adm := kadm.NewClient(cl)
		if _, err := adm.CreateTopic(testContext(t), 1, 1, nil, "t"); err != nil {
			t.Fatal(err)
		}
		written := 0
		write := func() {
			t.Helper()
			for range 20 {
				if err := cl.ProduceSync(testContext(t), record("v")).FirstErr(); err != nil {
					t.Fatal(err)
				}
				written++
			}
		}
		write()
		topics, err := adm.ListTopics(testContext(t), "t")
		if err != nil {
			t.Fatal(err)
		}
		first := topics["t"].Partitions[0].Leader
		second, third := first%3+1, (first+1)%3+1

		reassign(t, adm, second, third)
		expectReplicaLogs(t, adm, second, third)
		write()
		readAll(t, c.Brokers[first-1], "t", written)

		reassign(t, adm, third, first, second)
		expectReplicaLogs(t, adm, first, second, third)
		write()

		c.Brokers[first-1].Kill()
		// It may have been the controller. A request that is forwarded before the others notice has an unknown outcome.
		synctest.Wait()
		adm = kadm.NewClient(client(t, c.Brokers[second-1], fresh))
		reassign(t, adm, second, third)
		c.Brokers[first-1].Start()
		readAll(t, c.Brokers[first-1], "t", written)
	})
}

// reassign changes the partition's replicas and waits for the reassignment to complete.
func reassign(t *testing.T, adm *kadm.Client, replicas ...int32) {
	t.Helper()
	var to kadm.AlterPartitionAssignmentsReq
	to.Assign("t", 0, replicas)
	var partitions kadm.TopicsSet
	partitions.Add("t", 0)
	resp, err := adm.AlterPartitionAssignments(testContext(t), to)
	if err == nil {
		err = resp.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(settleTime)
	ongoing, err := adm.ListPartitionReassignments(testContext(t), partitions)
	if err != nil || len(ongoing) > 0 {
		t.Fatalf("got reassignments %v and error %v, want none", ongoing, err)
	}
	topics, err := adm.ListTopics(testContext(t), "t")
	if got := topics["t"].Partitions[0].Replicas; err != nil || !slices.Equal(got, replicas) {
		t.Fatalf("got replicas %v and error %v, want %v", got, err, replicas)
	}
}

// expectReplicaLogs checks that exactly the given brokers have a log of the partition.
func expectReplicaLogs(t *testing.T, adm *kadm.Client, want ...int32) {
	t.Helper()
	dirs, err := adm.DescribeAllLogDirs(testContext(t), nil)
	if err != nil || len(dirs) != 3 {
		t.Fatalf("got the log dirs of %d brokers and error %v, want 3", len(dirs), err)
	}
	var got []int32
	for id, brokerDirs := range dirs {
		brokerDirs.EachPartition(func(p kadm.DescribedLogDirPartition) {
			if p.Topic == "t" {
				got = append(got, id)
			}
		})
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Fatalf("brokers %v have a log, want %v", got, want)
	}
}
