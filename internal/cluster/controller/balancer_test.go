package controller

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestInternalTopicRFIsRaised starts with an offsets topic created on a single broker. Its new replicas must spread
// evenly over the added brokers, and user topics must not change.
func TestInternalTopicRFIsRaised(t *testing.T) {
	single := imageWithRacks(t, "")
	var records []metadata.Record
	for i, name := range []string{"__consumer_offsets", "orders"} {
		id := protocol.UUID{byte(i + 1)}
		records = append(records, &protocol.TopicRecord{Name: name, TopicId: id})
		for p := range int32(10) {
			records = append(records, newPartition(single, id, p, []metadata.BrokerID{1}))
		}
	}
	for _, c := range []struct {
		brokers, factor string
		want            int
	}{{"1", "3", 1}, {"2", "3", 2}, {"5", "3", 3}, {"5", "1", 1}} {
		img := imageWithRacks(t, make([]string, int(c.brokers[0]-'0'))...)
		img = mustApply(t, img, records)
		cfg := config.Map{"offsets.topic.replication.factor": c.factor}
		changes, _ := startMoves(img, cfg, balance.Decide(describeCluster(img, cfg, nil, &diskUsage{}, nil)).Moves)
		if len(changes) > 0 {
			img = mustApply(t, img, changes)
		}
		has := map[metadata.BrokerID]int{}
		for _, p := range img.Topic("__consumer_offsets").Partitions {
			for _, b := range p.Replicas {
				has[b]++
			}
			if len(p.Replicas) != c.want || p.Replicas[0] != 1 || p.Leader != 1 {
				t.Errorf("%s brokers, replication factor %s: partition %d has unexpected replicas %v or leader %d", c.brokers, c.factor, p.ID, p.Replicas, p.Leader)
			}
		}
		delete(has, 1)
		if counts := slices.Sorted(maps.Values(has)); len(counts) > 0 && counts[len(counts)-1]-counts[0] > 1 {
			t.Errorf("%s brokers: replicas are unbalanced across the other brokers: %v", c.brokers, has)
		}
		if needsReplicas(img, cfg, nil, hasInternalFactor) {
			t.Errorf("%s brokers, replication factor %s: some topics still have too few replicas", c.brokers, c.factor)
		}
		if n := len(img.Topic("orders").Partitions[0].Replicas); n != 1 {
			t.Errorf("user topic has %d replicas, want 1", n)
		}
	}
}

// TestControllerRaisesInternalTopicRFPromptly checks that an idle controller reacts without a request.
func TestControllerRaisesInternalTopicRFPromptly(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		for _, name := range []string{"__consumer_offsets", "__transaction_state"} {
			time.Sleep(time.Minute)
			s.topic(name, []int32{1})
			took := s.waitFor(func() bool {
				p := s.nodes[1].store.Image().Topic(name).Partitions[0]
				return len(p.Replicas) == 3 && len(p.Adding) == 2
			})
			if took > 2*minCheckInterval {
				t.Errorf("%s took %v to gain replicas, want at most two check intervals", name, took)
			}
		}
	})
}

func TestAutomaticGoalsWaitForUnfinishedChanges(t *testing.T) {
	register := func(id int32, level int16) metadata.Record {
		return &protocol.RegisterBrokerRecord{BrokerId: id, Features: []protocol.RegisterBrokerRecordBrokerFeature{
			{Name: JockoVersion, MaxSupportedVersion: level},
		}}
	}
	b := newBalancer(nil)
	img := metadata.Empty()
	expect := func(want string, observedAgo time.Duration, records ...metadata.Record) {
		t.Helper()
		img = mustApply(t, img, records)
		b.observeBrokers(img, time.Now().Add(-observedAgo))
		got := b.findUnfinishedChange(img, config.Map{})
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	member := func(id byte) metadata.Record {
		return (&metadata.Node{ID: metadata.BrokerID(id), Directory: protocol.UUID{id}}).Record()
	}
	expect("node 2 is a member", 0, member(1), member(2), register(1, mirrorLevel))
	expect("broker 2 runs an older version", 0, register(2, baseLevel))
	expect("", 0, register(2, mirrorLevel))
	expect("", time.Hour, member(3)) // it may never come up
}

// A revert is decided before it is submitted, and must not drop a replica that has caught up in between.
func TestRevertSkipsReplicaThatCaughtUp(t *testing.T) {
	id := protocol.UUID{1}
	revert := []balance.Move{{Topic: "t", From: []int32{2}, To: []int32{1}}}
	for name, p := range map[string]protocol.PartitionRecord{
		"stalled":  {Replicas: []int32{2, 1}, AddingReplicas: []int32{2}, RemovingReplicas: []int32{1}, Isr: []int32{1}, Leader: 1},
		"in sync":  {Replicas: []int32{2, 1}, AddingReplicas: []int32{2}, RemovingReplicas: []int32{1}, Isr: []int32{1, 2}, Leader: 1},
		"finished": {Replicas: []int32{2}, Isr: []int32{2}, Leader: 2},
	} {
		p.TopicId = id
		img := mustApply(t, imageWithRacks(t, "", ""), []metadata.Record{&protocol.TopicRecord{Name: "t", TopicId: id}, &p})
		if records, _ := revertMoves(img, config.Map{}, revert); (len(records) == 1) != (name == "stalled") {
			t.Errorf("%s: got %d records", name, len(records))
		}
	}
}
