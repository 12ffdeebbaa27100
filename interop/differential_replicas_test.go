//go:build differential

package interop

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// The brokers of TestDifferentialClusters, by their role in the partitions that a scenario creates.
const (
	leaderID int32 = iota + 1
	followerID
	nonReplicaID
)

// TestDifferentialClusters runs the same scenarios against three brokers of Apache Kafka and three of the broker under
// test. It compares the responses of leaders, followers and brokers without a replica, fetch sessions after errors, and
// the effects of configs.
func TestDifferentialClusters(t *testing.T) {
	d := &differential{t: t, found: map[string]*difference{}, accepted: acceptedBetweenClusters}
	clusters := [][]*brokers.Broker{startThreeRacks(t, brokers.Kafka), startThreeRacks(t, kind())}
	d.theirs = newSide("kafka", clusters[0][0])
	d.ours = newSide("ours", clusters[1][0])
	d.apis = d.theirs.fetchAPIVersions(t)
	defer d.report()
	for _, sc := range slices.Concat(replicaScenarios, sessionScenarios, configScenarios) {
		if !strings.Contains(sc.name, *differentialOnly) {
			continue
		}
		var recordings [2][]step
		var both sync.WaitGroup
		for i, all := range clusters {
			both.Go(func() {
				p := &clusterRunner{t: t, all: all, runner: &runner{
					s: newSide(sc.name, all[0]), apis: d.apis, name: sc.name, topic: sc.name, aliases: newIDAliases(),
				}}
				defer p.close()
				sc.run(p)
				recordings[i] = p.steps
			})
		}
		both.Wait()
		d.compareSteps(sc.name, recordings[0], recordings[1])
	}
}

// compareSteps compares two recordings of a scenario whose requests do not depend on the responses.
func (d *differential) compareSteps(name string, theirs, ours []step) {
	d.sent += len(theirs)
	for i, st := range theirs {
		label := fmt.Sprintf("%s, step %d: %s v%d", name, i, kmsg.NameForKey(st.req.Key()), st.req.GetVersion())
		if *differentialTrace {
			d.t.Logf("%s: %.500s\n  Kafka: %v\n  ours:  %v", label, requestText(st.req), st.got, ours[i].got)
		}
		d.compare(plannedRequest{key: st.req.Key(), version: st.req.GetVersion()}, label, st.req, st.got, ours[i].got)
	}
}

// startThreeRacks starts a cluster with one broker per rack, and returns the brokers in the order of their IDs.
func startThreeRacks(t *testing.T, kind brokers.Kind) []*brokers.Broker {
	t.Helper()
	config := map[string]string{
		"auto.create.topics.enable": "false",
		"auto.balance.enable":       "false",
		"replica.fetch.backoff.ms":  "50",
		"replica.fetch.wait.max.ms": "50",
		"replica.selector.class":    "org.apache.kafka.common.replica.RackAwareReplicaSelector",
	}
	maps.Copy(config, comparedBrokerConfigs)
	all, err := brokers.StartCluster(t.Context(), kind, 3, brokers.Options{
		Dir: t.TempDir(), Heap: "384m", Config: config,
		PerNode: func(id int, opt *brokers.Options) {
			opt.Config["node.id"] = strconv.Itoa(id)
			opt.Config["broker.rack"] = rackOf(int32(id))
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range all {
		t.Cleanup(b.Kill)
	}
	return all
}

func rackOf(broker int32) string { return fmt.Sprint("rack-", broker) }

type clusterScenario struct {
	name string
	run  func(p *clusterRunner)
}

// clusterRunner runs a scenario on partition 0 of its own topic. It is connected to the leader at first.
type clusterRunner struct {
	*runner
	t   *testing.T
	all []*brokers.Broker
}

func (p *clusterRunner) connectTo(broker int32) {
	if p.conn != nil {
		p.disconnect()
	}
	p.s.broker = p.all[broker-1]
}

// setUp repeats a request to a broker until ready accepts the response, and fails the test if it never does. The
// responses are not compared.
func setUp[A kmsg.Response](p *clusterRunner, broker int32, req kmsg.Request, ready func(A) bool) {
	ctx, cancel := context.WithTimeout(p.t.Context(), 30*time.Second)
	defer cancel()
	err := wire.Retry(ctx, p.all[broker-1].Addr, func(c *wire.Conn) (bool, error) {
		resp, err := c.Do(req)
		if err == nil && !ready(resp.(A)) {
			err = fmt.Errorf("got %+v", resp)
		}
		return err != nil, err
	})
	if err != nil {
		p.t.Errorf("%s: %s to broker %d of %s: %v", p.topic, kmsg.NameForKey(req.Key()), broker, p.all[0].Kind, err)
	}
}

// createPartition creates the topic with configs of the form key=value, and waits until all brokers have their roles.
func (p *clusterRunner) createPartition(configs ...string) {
	topic := kmsg.CreateTopicsRequestTopic{
		Topic: p.topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{leaderID, followerID}}},
	}
	for _, setting := range configs {
		name, value, _ := strings.Cut(setting, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	req := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 10_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	setUp(p, leaderID, req, func(r *kmsg.CreateTopicsResponse) bool {
		p.s.ids[p.topic] = r.Topics[0].TopicID
		p.s.names[r.Topics[0].TopicID] = p.topic
		return r.Topics[0].ErrorCode == 0
	})
	p.awaitFetchCode(leaderID, 0)
	p.awaitFetchCode(followerID, 0)
	p.awaitFetchCode(nonReplicaID, kerr.NotLeaderForPartition.Code)
}

func (p *clusterRunner) awaitFetchCode(broker int32, code int16) {
	setUp(p, broker, p.fetchAt(12, 0), func(r *kmsg.FetchResponse) bool {
		return r.Topics[0].Partitions[0].ErrorCode == code
	})
}

// awaitOffsets waits until the leader and the follower have a log start offset and a high watermark.
func (p *clusterRunner) awaitOffsets(start, end int64) {
	for _, broker := range []int32{leaderID, followerID} {
		setUp(p, broker, p.fetchAt(12, end), func(r *kmsg.FetchResponse) bool {
			return r.Topics[0].Partitions[0].LogStartOffset == start && r.Topics[0].Partitions[0].HighWatermark == end
		})
	}
}

// reassign changes the partition's replicas, and waits until the controller has completed the change.
func (p *clusterRunner) reassign(replicas ...int32) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: p.topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}},
	}
	p.send(req)
	setUp(p, leaderID, kmsg.NewPtrListPartitionReassignmentsRequest(), func(r *kmsg.ListPartitionReassignmentsResponse) bool {
		return r.ErrorCode == 0 && len(r.Topics) == 0
	})
}

// swapLeader makes the follower the leader, and waits until all brokers know that.
func (p *clusterRunner) swapLeader() {
	p.reassign(followerID, leaderID)
	req := kmsg.NewPtrElectLeadersRequest()
	req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: p.topic, Partitions: []int32{0}}}
	p.send(req)
	stale := p.fetchAt(16, 0)
	stale.Topics[0].Partitions[0].CurrentLeaderEpoch = 0
	for broker := leaderID; broker <= nonReplicaID; broker++ {
		setUp(p, broker, stale, func(r *kmsg.FetchResponse) bool {
			return r.Topics[0].Partitions[0].CurrentLeader.LeaderID == followerID
		})
	}
}

func (p *clusterRunner) fetchAt(version int16, offset int64) *kmsg.FetchRequest {
	req := wire.FetchRequest(version, p.topic, map[int32]int64{0: offset}, 0, 1, 1<<20)
	req.Topics[0].TopicID = p.s.ids[p.topic]
	return req
}

func (p *clusterRunner) sendBatch(b *wire.Batch) {
	p.send(wire.ProduceRequest(12, -1, p.topic, 0, b.Encode()))
}

func (p *clusterRunner) sendRecord() { p.sendBatch(wire.Values(0, batchTime, []byte("value"))) }

func (p *clusterRunner) deleteRecordsBefore(offset int64) {
	p.send(&kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: p.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}},
	}})
}

var replicaScenarios = []clusterScenario{
	{"reads", func(p *clusterRunner) {
		p.createTwoEpochs()
		for broker := leaderID; broker <= nonReplicaID; broker++ {
			p.connectTo(broker)
			for epoch := int32(-1); epoch <= 2; epoch++ {
				p.sendFetches(epoch)
				p.sendOffsetLookups(epoch)
			}
			p.send(&kmsg.DescribeProducersRequest{
				Topics: []kmsg.DescribeProducersRequestTopic{{Topic: p.topic, Partitions: []int32{0, 1}}},
			})
		}
	}},
	{"writes", func(p *clusterRunner) {
		p.createPartition()
		batch := wire.Values(0, batchTime, []byte("value")).Encode()
		for _, broker := range []int32{followerID, nonReplicaID} {
			p.connectTo(broker)
			for v := p.apis[int16(kmsg.Produce)][0]; v <= p.apis[int16(kmsg.Produce)][1]; v++ {
				for _, acks := range []int16{-1, 0, 1} { // with acks=0, the broker closes the connection
					req := wire.ProduceRequest(v, acks, p.topic, 0, batch)
					req.Topics[0].TopicID = p.s.ids[p.topic]
					p.send(req)
				}
			}
			for _, offset := range []int64{-2, -1, 0, 9} {
				p.deleteRecordsBefore(offset)
			}
			p.send(&kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{
				{Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: p.topic, Partitions: []int32{0}}}},
			}})
		}
	}},
	{"racks", func(p *clusterRunner) {
		p.createPartition()
		p.sendRecord()
		p.awaitOffsets(0, 1)
		for broker := leaderID; broker <= nonReplicaID; broker++ {
			p.connectTo(broker)
			for near := leaderID; near <= nonReplicaID; near++ {
				for offset := range int64(3) {
					req := p.fetchAt(16, offset)
					req.Rack = rackOf(near)
					p.send(req)
				}
			}
		}
	}},
}

// createTwoEpochs creates a partition with the offsets 1 in leader epoch 0 and 2 in epoch 1.
func (p *clusterRunner) createTwoEpochs() {
	p.createPartition()
	p.sendRecord()
	p.sendRecord()
	p.swapLeader()
	p.connectTo(followerID)
	p.sendBatch(wire.Values(0, batchTime+1, []byte("newest")))
	p.deleteRecordsBefore(1)
	p.awaitOffsets(1, 3)
}

// consumerIDs are the replica IDs of an ordinary consumer and of a tool that compares replicas.
var consumerIDs = []int32{-1, -2}

func (p *clusterRunner) sendFetches(epoch int32) {
	for v := p.apis[int16(kmsg.Fetch)][0]; v <= p.apis[int16(kmsg.Fetch)][1]; v++ {
		for offset := range int64(5) {
			for _, id := range consumerIDs {
				req := p.fetchAt(v, offset)
				req.ReplicaID = id
				if v >= 15 { // kmsg would encode this tagged field in earlier versions too
					req.ReplicaState.ID = id
				}
				req.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
				p.send(req)
			}
		}
	}
	for offset := range int64(5) {
		for last := range int32(3) {
			req := p.fetchAt(16, offset)
			req.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
			req.Topics[0].Partitions[0].LastFetchedEpoch = last
			p.send(req)
		}
	}
}

func (p *clusterRunner) sendOffsetLookups(epoch int32) {
	for _, id := range consumerIDs {
		for _, timestamp := range []int64{-5, -4, -3, -2, -1, 0, batchTime + 2} {
			p.send(&kmsg.ListOffsetsRequest{Version: 9, ReplicaID: id, Topics: []kmsg.ListOffsetsRequestTopic{{
				Topic:      p.topic,
				Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: epoch, Timestamp: timestamp}},
			}}})
		}
		for wanted := range int32(3) {
			p.send(&kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: id, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
				Topic:      p.topic,
				Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: epoch, LeaderEpoch: wanted}},
			}}})
		}
	}
}
