package jockotest_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/jockotest"
)

// All brokers return the same view of the cluster, including a stopped broker. Clients are sent only to live
// brokers.
func TestClusterDescribesItself(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3, jockotest.Config("offsets.topic.num.partitions", "6"))
		createSpreadTopic(t, c)
		countCoordinators(t, client(t, c.Brokers[0])) // creates the offsets topic before a broker stops
		c.Brokers[2].Stop()
		time.Sleep(settleTime)
		expectLeaders(t, c.Brokers[0], 4)
		expectLeaders(t, c.Brokers[1], 4)
		for _, b := range c.Brokers[:2] {
			cl := client(t, b)
			rq := kmsg.NewPtrDescribeClusterRequest()
			for _, fenced := range []bool{false, true} {
				rq.IncludeFencedBrokers = fenced
				want := "map[1:false 2:false]"
				if fenced {
					want = "map[1:false 2:false 3:true]"
				}
				resp, err := rq.RequestWith(testContext(t), cl)
				if err != nil {
					t.Fatal(err)
				}
				states := make(map[int32]bool)
				for _, b := range resp.Brokers {
					states[b.NodeID] = b.IsFenced
				}
				if fmt.Sprint(states) != want {
					t.Fatalf("fenced state of the brokers is %v, want %s", states, want)
				}
			}
			meta, err := kadm.NewClient(cl).Metadata(testContext(t), "t")
			if err != nil {
				t.Fatal(err)
			}
			if ids := meta.Brokers.NodeIDs(); !slices.Equal(ids, []int32{1, 2}) || meta.Controller == 3 {
				t.Errorf("brokers %v, controller %d", ids, meta.Controller)
			}
			offline := 0
			for _, p := range meta.Topics["t"].Partitions {
				if p.Replicas[0] == 3 {
					offline++
					if !errors.Is(p.Err, kerr.LeaderNotAvailable) || p.Leader != -1 ||
						!slices.Equal(p.OfflineReplicas, []int32{3}) {
						t.Errorf("%+v", p)
					}
				}
			}
			if offline != 2 {
				t.Errorf("got %d offline partitions for the stopped broker, want 2", offline)
			}
			if byBroker := countCoordinators(t, cl); byBroker[3] > 0 || byBroker[1] == 0 || byBroker[2] == 0 {
				t.Errorf("got coordinators by broker %v, want only brokers 1 and 2, both used", byBroker)
			}
		}
	})
}

// countCoordinators looks up many groups and counts their coordinators by broker. Failures count as -1.
func countCoordinators(t *testing.T, cl *kgo.Client) map[int32]int {
	t.Helper()
	byBroker := make(map[int32]int)
	rq := kmsg.NewPtrFindCoordinatorRequest()
	for i := range 50 {
		rq.CoordinatorKeys = append(rq.CoordinatorKeys, fmt.Sprint("g", i))
	}
	// Use a seed broker, because the client itself would retry until there is a coordinator.
	resp, err := cl.SeedBrokers()[0].Request(testContext(t), rq)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range resp.(*kmsg.FindCoordinatorResponse).Coordinators {
		if c.ErrorCode != 0 {
			byBroker[-1]++
		} else {
			byBroker[c.NodeID]++
		}
	}
	return byBroker
}

// A config set through one broker takes effect on all brokers, or on the one it targets.
func TestClusterConfigs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3)
		adm := kadm.NewClient(client(t, c.Brokers[0]))
		set := func(value string, brokers ...int32) {
			t.Helper()
			resp, err := adm.AlterBrokerConfigs(testContext(t), []kadm.AlterConfig{{
				Name: "message.max.bytes", Value: &value,
			}}, brokers...)
			if err != nil || resp[0].Err != nil {
				t.Fatal(err, resp)
			}
		}
		set("2000000")
		set("3000000", 2)
		time.Sleep(time.Second) // followers learn of a commit with the next Raft heartbeat
		configs, err := adm.DescribeBrokerConfigs(testContext(t), 1, 2, 3)
		if err != nil {
			t.Fatal(err)
		}
		values := make(map[string]string)
		for _, r := range configs {
			if r.Err != nil {
				t.Fatal(r.Err)
			}
			for _, kv := range r.Configs {
				if kv.Key == "message.max.bytes" {
					values[r.Name] = kv.MaybeValue()
				}
			}
		}
		if got, want := fmt.Sprint(values), "map[1:2000000 2:3000000 3:2000000]"; got != want {
			t.Errorf("got values %s, want %s", got, want)
		}
	})
}

// Each broker reports its own partitions.
func TestClusterLogDirs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3)
		createSpreadTopic(t, c)
		dirs, err := kadm.NewClient(client(t, c.Brokers[1])).DescribeAllLogDirs(testContext(t), nil)
		if err != nil {
			t.Fatal(err)
		}
		for id := int32(1); id <= 3; id++ {
			n := 0
			dirs[id].EachPartition(func(kadm.DescribedLogDirPartition) { n++ })
			if n != 2 {
				t.Errorf("broker %d has %d partitions, want 2", id, n)
			}
		}
	})
}

// A request to a non-leader returns the leader and its address.
func TestClusterLeaderHints(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3)
		createSpreadTopic(t, c)
		cl := client(t, c.Brokers[0])
		topics, err := kadm.NewClient(cl).ListTopics(testContext(t), "t")
		if err != nil {
			t.Fatal(err)
		}
		p := topics["t"].Partitions[0]
		wrong := p.Leader%3 + 1
		fetch := kmsg.NewPtrFetchRequest()
		topic := kmsg.NewFetchRequestTopic()
		topic.Topic, topic.TopicID = "t", topics["t"].ID
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.PartitionMaxBytes = 1000
		topic.Partitions = append(topic.Partitions, partition)
		fetch.Topics, fetch.MaxBytes, fetch.SessionEpoch = append(fetch.Topics, topic), 1000, -1
		resp, err := cl.Broker(int(wrong)).Request(testContext(t), fetch)
		if err != nil {
			t.Fatal(err)
		}
		f := resp.(*kmsg.FetchResponse)
		got := f.Topics[0].Partitions[0]
		if kerr.ErrorForCode(got.ErrorCode) != kerr.NotLeaderForPartition ||
			got.CurrentLeader.LeaderID != p.Leader || len(f.Brokers) != 1 ||
			fmt.Sprintf("%s:%d", f.Brokers[0].Host, f.Brokers[0].Port) != c.Addrs()[p.Leader-1] {
			t.Errorf("%+v", f)
		}
	})
}

// Groups work whichever broker coordinates them and whichever hold their data.
func TestClusterGroups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3)
		createSpreadTopic(t, c)
		for i := range 6 {
			group := fmt.Sprint("group-", i)
			cl := client(t, c.Brokers[i%3], kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"),
				kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit())
			for got := 0; got < 6; {
				fs := cl.PollFetches(testContext(t))
				if err := fs.Err(); err != nil {
					t.Fatal(err)
				}
				got += fs.NumRecords()
			}
			if err := cl.CommitUncommittedOffsets(testContext(t)); err != nil {
				t.Fatal(err)
			}
		}
		adm := kadm.NewClient(client(t, c.Brokers[2]))
		groups, err := adm.ListGroups(testContext(t))
		if err != nil || len(groups) != 6 {
			t.Fatal(err, groups)
		}
		coordinators := make(map[int32]bool)
		for _, g := range groups {
			coordinators[g.Coordinator] = true
		}
		if len(coordinators) < 2 {
			t.Errorf("all groups are coordinated by the same broker: %v", coordinators)
		}
		lags, err := adm.Lag(testContext(t), groups.Groups()...)
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range lags {
			if l.Error() != nil || l.Lag.Total() != 0 || len(l.Lag["t"]) != 6 {
				t.Errorf("%+v", l)
			}
		}
	})
}

// TestClusterTransactions moves records from one topic to another, exactly once, with the coordinators,
// the records and the offsets on three brokers.
func TestClusterTransactions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3)
		createSpreadTopic(t, c)
		adm := kadm.NewClient(client(t, c.Brokers[0]))
		if _, err := adm.CreateTopic(testContext(t), 6, 1, nil, "out"); err != nil {
			t.Fatal(err)
		}
		for i := range 4 {
			session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(c.Addrs()[i%3]), kgo.Dialer(c.Dial),
				kgo.TransactionalID(fmt.Sprint("tx-", i)), kgo.ConsumerGroup(fmt.Sprint("mover-", i)),
				kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
				kgo.FetchIsolationLevel(kgo.ReadCommitted()),
				kgo.RecordPartitioner(kgo.ManualPartitioner()))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(session.Close)
			for moved := 0; moved < 6; {
				fs := session.PollFetches(testContext(t))
				if err := fs.Err(); err != nil {
					t.Fatal(err)
				}
				if err := session.Begin(); err != nil {
					t.Fatal(err)
				}
				for r := range fs.RecordsAll() {
					session.Produce(testContext(t), &kgo.Record{
						Topic: "out", Partition: r.Partition, Value: r.Value,
					}, nil)
				}
				committed, err := session.End(testContext(t), kgo.TryCommit)
				if err != nil || !committed {
					t.Fatal(committed, err)
				}
				moved += fs.NumRecords()
			}
		}
		listed, err := adm.ListTransactions(testContext(t), nil, nil)
		if err != nil || len(listed) != 4 {
			t.Fatal(err, listed)
		}
		described, err := adm.DescribeTransactions(testContext(t), listed.TransactionalIDs()...)
		if err != nil || len(described) != 4 {
			t.Error(err, described)
		}
		producers, err := adm.DescribeProducers(testContext(t), kadm.TopicsSet{"out": {0: {}, 1: {}, 2: {}}})
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range producers["out"].Partitions {
			if p.Err != nil || len(p.ActiveProducers) != 4 {
				t.Errorf("%+v", p)
			}
		}
		readAll(t, c.Brokers[1], "out", 24)
	})
}
