package node

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
)

// consumerConfig makes members of the consumer protocol heartbeat often.
var consumerConfig = config.Map{
	"offsets.topic.num.partitions":             "3",
	"group.consumer.min.heartbeat.interval.ms": "50", "group.consumer.heartbeat.interval.ms": "50",
	"group.consumer.assignment.interval.ms": "50", "group.initial.rebalance.delay.ms": "0",
}

// runWithConsumerTopic is runWithTopic for the consumer protocol.
func runWithConsumerTopic(t *testing.T, env Env) (*runningNode, *kgo.Client) {
	t.Helper()
	n := run(t, env, consumerConfig)
	cl := client(t, n)
	if _, err := kadm.NewClient(cl).CreateTopic(testContext(t), 6, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	return n, cl
}

func serverSide(opts ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())}, opts...)
}

// Two consumer protocol members share a topic while one joins and leaves. Each record is consumed once.
func TestConsumerGroups(t *testing.T) {
	env := Env{FS: vfs.NewVolatile()}
	n, cl := runWithConsumerTopic(t, env)
	a := joinGroup(t, n, serverSide()...)
	a.awaitPartitions(6)
	expectRecords(t, produceToEachPartition(t, cl, 0), a)
	b := joinGroup(t, n, serverSide()...)
	b.awaitPartitions(3)
	a.awaitPartitions(3)
	expectRecords(t, produceToEachPartition(t, cl, 1), a, b)
	groups, err := kadm.NewClient(cl).DescribeConsumerGroups(testContext(t), "g")
	if g := groups["g"]; err != nil || g.Err != nil || g.State != "Stable" || len(g.Members) != 2 {
		t.Errorf("%+v, %v", g, err)
	}
	b.stop()
	a.awaitPartitions(6)
	expectRecords(t, produceToEachPartition(t, cl, 2), a)
	a.stop()
}

// The broker resolves a regular expression subscription.
func TestConsumerRegex(t *testing.T) {
	n, cl := runWithConsumerTopic(t, Env{})
	a := joinGroup(t, n, serverSide(kgo.ConsumeRegex(), kgo.ConsumeTopics("^(t|nothing.*)$"),
		kgo.MetadataMinAge(100*time.Millisecond))...)
	a.awaitPartitions(6)
	expectRecords(t, produceToEachPartition(t, cl, 0), a)
	a.stop()
}

// A consumer protocol member joins a classic group and leaves again. The partitions stay assigned throughout, and
// each record is consumed once.
func TestGroupMigration(t *testing.T) {
	for name, balancer := range map[string]kgo.GroupBalancer{
		"range":              kgo.RangeBalancer(),
		"cooperative-sticky": kgo.CooperativeStickyBalancer(),
	} {
		t.Run(name, func(t *testing.T) {
			n, cl := runWithConsumerTopic(t, Env{})
			a := joinGroup(t, n, kgo.Balancers(balancer))
			a.awaitPartitions(6)
			expectRecords(t, produceToEachPartition(t, cl, 0), a)
			b := joinGroup(t, n, serverSide()...)
			b.awaitPartitions(3)
			a.awaitPartitions(3)
			expectRecords(t, produceToEachPartition(t, cl, 1), a, b)
			if k := groupType(t, cl); k != "consumer" {
				t.Errorf("group type is %s", k)
			}
			b.stop()
			a.awaitPartitions(6)
			expectRecords(t, produceToEachPartition(t, cl, 2), a)
			if k := groupType(t, cl); k != "classic" {
				t.Errorf("group type is %s", k)
			}
			a.stop()
		})
	}
}

// groupType returns the type of group "g".
func groupType(t *testing.T, cl *kgo.Client) string {
	t.Helper()
	rq := kmsg.NewPtrListGroupsRequest()
	resp, err := rq.RequestWith(testContext(t), cl)
	if err != nil || len(resp.Groups) != 1 {
		t.Fatalf("%+v, %v", resp, err)
	}
	return resp.Groups[0].GroupType
}
