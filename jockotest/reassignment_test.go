package jockotest_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestClusterReassignment reassigns a partition from its only broker to the other two, and then to all three.
// Finally it removes a killed broker, which redirects clients to the others after it restarts.
func TestClusterReassignment(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := jockotest.StartCluster(t, 3)
	fresh := kgo.MetadataMinAge(10 * time.Millisecond)
	cl := client(t, c.Addrs()[0], fresh)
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
	awaitReplicaLogs(t, adm, second, third)
	write()
	readAll(t, c.Addrs()[first-1], "t", written)

	reassign(t, adm, third, first, second)
	awaitReplicaLogs(t, adm, first, second, third)
	write()

	c.Brokers[first-1].Kill()
	adm = kadm.NewClient(client(t, c.Addrs()[second-1], fresh))
	reassign(t, adm, second, third)
	c.Brokers[first-1].Start()
	readAll(t, c.Addrs()[first-1], "t", written)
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
	for ctx := testContext(t); ; time.Sleep(10 * time.Millisecond) {
		ongoing, err := adm.ListPartitionReassignments(ctx, partitions)
		if err != nil {
			t.Fatal(err)
		}
		topics, err := adm.ListTopics(ctx, "t")
		if err != nil {
			t.Fatal(err)
		}
		if len(ongoing) == 0 && slices.Equal(topics["t"].Partitions[0].Replicas, replicas) {
			return
		}
	}
}

// awaitReplicaLogs waits until exactly the given brokers have a log of the partition.
func awaitReplicaLogs(t *testing.T, adm *kadm.Client, want ...int32) {
	t.Helper()
	slices.Sort(want)
	var have []int32
	for ctx := testContext(t); ; time.Sleep(10 * time.Millisecond) {
		dirs, err := adm.DescribeAllLogDirs(ctx, nil)
		if ctx.Err() != nil {
			t.Fatalf("%v have it, want %v: %v", have, want, err)
		}
		have = have[:0]
		for id, brokerDirs := range dirs {
			brokerDirs.EachPartition(func(p kadm.DescribedLogDirPartition) {
				if p.Topic == "t" {
					have = append(have, id)
				}
			})
		}
		slices.Sort(have)
		if err == nil && len(dirs) == 3 && slices.Equal(have, want) {
			return
		}
	}
}
