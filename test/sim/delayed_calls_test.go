package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// coordinatorCalls are the APIs with which coordinators and partition leaders change state on other nodes.
var coordinatorCalls = []protocol.Key{
	protocol.InitializeShareGroupState, protocol.ReadShareGroupState, protocol.WriteShareGroupState,
	protocol.DeleteShareGroupState, protocol.ReadShareGroupStateSummary, protocol.WriteTxnMarkers,
	protocol.AddPartitionsToTxn, protocol.AllocateProducerIds, protocol.CreateTopics,
}

// callRecorder keeps every request of coordinatorCalls, so that a test can deliver it again at any later time.
type callRecorder struct {
	cluster *Cluster

	mu         sync.Mutex
	transports map[*nodeProcess]rpc.Caller
	requests   []recordedRequest
	withheld   []protocol.Key // these time out without being delivered
}

type recordedRequest struct {
	key  protocol.Key
	body []byte
}

func (r *callRecorder) attach(c *Cluster) {
	r.cluster = c
	r.transports = make(map[*nodeProcess]rpc.Caller)
	c.configureEnv = func(p *nodeProcess, env *node.Env) {
		env.Calls = func(transport rpc.Caller) rpc.Caller {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.transports[p] = transport
			return recordingCaller{transport, r}
		}
	}
}

type recordingCaller struct {
	transport rpc.Caller
	recorder  *callRecorder
}

func (c recordingCaller) Call(ctx context.Context, to metadata.BrokerID, m protocol.Message) (rpc.Response, error) {
	if slices.Contains(coordinatorCalls, m.Key()) && !c.recorder.record(m) {
		return rpc.Response{}, protocol.ErrRequestTimedOut
	}
	return c.transport.Call(ctx, to, m)
}

// record keeps a request and reports whether to deliver it now.
func (r *callRecorder) record(m protocol.Message) bool {
	e := protocol.NewEncoder()
	m.Encode(e, m.Key().MaxVersion())
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.ContainsFunc(r.requests, func(o recordedRequest) bool { return slices.Equal(o.body, e.Bytes()) }) {
		r.requests = append(r.requests, recordedRequest{m.Key(), slices.Clone(e.Bytes())})
	}
	return !slices.Contains(r.withheld, m.Key())
}

func (r *callRecorder) withhold(keys ...protocol.Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.withheld = keys
}

// replay delivers all requests so far to every node, as would a former sender that keeps retrying.
func (r *callRecorder) replay() {
	r.mu.Lock()
	requests := slices.Clone(r.requests)
	var transports []rpc.Caller
	for _, m := range r.cluster.Machines {
		transports = append(transports, r.transports[m.process])
	}
	r.mu.Unlock()
	t := r.cluster.t
	for _, request := range requests {
		for i, transport := range transports {
			m := request.key.NewRequest()
			chaos.Must(t, m.Decode(protocol.NewDecoder(request.body), request.key.MaxVersion()))
			_, _ = transport.Call(t.Context(), metadata.BrokerID(i+1), m) // most are rejected
		}
	}
}

// delayedFixture is a cluster whose coordinators' requests can be replayed.
type delayedFixture struct {
	shareFixture
	calls *callRecorder
	// restarted is the topic whose leader is restarted between the steps of a test, or "".
	restarted string
}

// withDelayedCalls runs test with no restarts, and with those of each topic's leader.
func withDelayedCalls(t *testing.T, topics []string, test func(*testing.T, delayedFixture)) {
	configs := config.Map{
		"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
		"transaction.state.log.num.partitions": "1", "group.share.assignment.interval.ms": "0",
	}
	for _, topic := range append([]string{""}, topics...) {
		t.Run("restart="+topic, func(t *testing.T) {
			if topic != "" {
				tier.Integration(t)
			}
			calls := new(callRecorder)
			withShareGroup(t, 1, 3, configs, func(t *testing.T, f shareFixture) {
				test(t, delayedFixture{f, calls, topic})
			}, calls.attach)
		})
	}
}

func (f delayedFixture) restartLeader() {
	if f.restarted == "" {
		return
	}
	m := f.leader(f.restarted)
	m.Stop()
	m.Start()
	f.awaitServing(f.t)
	time.Sleep(2 * time.Second)
}

// call sends a request to the leader of a topic until errorCode, which reads the response, is not retriable.
func (f delayedFixture) call(topic string, request protocol.Message, version int16, errorCode func(protocol.Message) int16) {
	f.t.Helper()
	for attempt := 0; ; attempt++ {
		response := request.Key().NewResponse()
		conn := f.connect(f.leader(topic))
		chaos.Must(f.t, conn.Call(request, version, response))
		conn.Close()
		code := protocol.Error(errorCode(response))
		if code == 0 {
			return
		}
		if !code.Retriable() || attempt == 20 {
			f.t.Fatalf("%v: %v", request.Key(), code)
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// createCoordinator creates the topic of a type of coordinator.
func (f delayedFixture) createCoordinator(keyType int8) {
	request := &protocol.FindCoordinatorRequest{KeyType: keyType, CoordinatorKeys: []string{"any"}}
	chaos.Must(f.t, f.connect(f.Machines[0]).Call(request, 4, new(protocol.FindCoordinatorResponse)))
	time.Sleep(time.Second)
}

// heartbeat sends a share group heartbeat and returns the response.
func (f delayedFixture) heartbeat(epoch int32) (out *protocol.ShareGroupHeartbeatResponse) {
	f.t.Helper()
	request := &protocol.ShareGroupHeartbeatRequest{
		GroupId: shareGroup, MemberId: "a", MemberEpoch: epoch, SubscribedTopicNames: []string{"jobs"},
	}
	f.call(offsetsLog.Topic, request, 1, func(m protocol.Message) int16 {
		out = m.(*protocol.ShareGroupHeartbeatResponse)
		return out.ErrorCode
	})
	return out
}

// consume joins the share group, expects and accepts a range of records, and leaves. All earlier requests are replayed
// after each step.
func (f delayedFixture) consume(topic protocol.UUID, first, last int) {
	f.t.Helper()
	for r := f.heartbeat(0); r.Assignment == nil || len(r.Assignment.TopicPartitions) == 0; r = f.heartbeat(r.MemberEpoch) {
		time.Sleep(time.Second)
	}
	f.restartLeader()
	f.calls.replay()
	a := f.newMember("a", f.leader("jobs"), topic)
	held := a.expect(fmt.Sprintf("[{%d %d 1}]", first, last), 0, nil)
	f.calls.replay()
	a.expect("[]", ackAccept, held)
	a.conn.Close()
	f.restartLeader()
	f.expectShareOffset(int64(last + 1))
	f.heartbeat(-1)
}

// expectShareOffset replays all requests and then checks the share group's start offset.
func (f delayedFixture) expectShareOffset(want int64) {
	f.t.Helper()
	f.calls.replay()
	request := &protocol.DescribeShareGroupOffsetsRequest{
		Groups: []protocol.DescribeShareGroupOffsetsRequestGroup{{
			GroupId: shareGroup,
			Topics: []protocol.DescribeShareGroupOffsetsRequestTopic{
				{TopicName: "jobs", Partitions: []int32{0}},
			},
		}},
	}
	var got int64
	f.call(offsetsLog.Topic, request, 0, func(m protocol.Message) int16 {
		g := m.(*protocol.DescribeShareGroupOffsetsResponse).Groups[0]
		if g.ErrorCode == 0 {
			got = g.Topics[0].Partitions[0].StartOffset
		}
		return g.ErrorCode
	})
	if got != want {
		f.t.Fatalf("the start offset is %d, want %d", got, want)
	}
}

// alterShareOffset returns the partition's error.
func (f delayedFixture) alterShareOffset(offset int64) (err error) {
	request := &protocol.AlterShareGroupOffsetsRequest{
		GroupId: shareGroup,
		Topics: []protocol.AlterShareGroupOffsetsRequestTopic{{
			TopicName:  "jobs",
			Partitions: []protocol.AlterShareGroupOffsetsRequestPartition{{StartOffset: offset}},
		}},
	}
	f.call(offsetsLog.Topic, request, 0, func(m protocol.Message) int16 {
		r := m.(*protocol.AlterShareGroupOffsetsResponse)
		if r.ErrorCode == 0 {
			err = chaos.CodeError(r.Responses[0].Partitions[0].ErrorCode)
		}
		return r.ErrorCode
	})
	return err
}

// deleteShareOffsets returns the topic's error.
func (f delayedFixture) deleteShareOffsets() (err error) {
	request := &protocol.DeleteShareGroupOffsetsRequest{
		GroupId: shareGroup,
		Topics:  []protocol.DeleteShareGroupOffsetsRequestTopic{{TopicName: "jobs"}},
	}
	f.call(offsetsLog.Topic, request, 0, func(m protocol.Message) int16 {
		r := m.(*protocol.DeleteShareGroupOffsetsResponse)
		if r.ErrorCode == 0 {
			err = chaos.CodeError(r.Responses[0].ErrorCode)
		}
		return r.ErrorCode
	})
	return err
}

func (f delayedFixture) deleteShareGroup() {
	f.call(offsetsLog.Topic, &protocol.DeleteGroupsRequest{GroupsNames: []string{shareGroup}}, 2,
		func(m protocol.Message) int16 { return m.(*protocol.DeleteGroupsResponse).Results[0].ErrorCode })
}

// Whatever happens to a share group, no earlier request may make it skip a record or receive one again.
func TestDelayedShareStateRequests(t *testing.T) {
	t.Parallel()
	withDelayedCalls(t, []string{offsetsLog.Topic, "__share_group_state", "jobs"}, func(t *testing.T, f delayedFixture) {
		f.configureGroup(config.Map{"share.auto.offset.reset": "earliest"})
		f.createCoordinator(0)
		topic := f.createTopic("jobs", 1, 3, nil)
		f.produce("jobs", 3)
		f.consume(topic, 0, 2)

		f.deleteShareGroup()
		f.expectShareOffset(-1)
		f.consume(topic, 0, 2)

		chaos.Must(t, f.alterShareOffset(1))
		f.consume(topic, 1, 2)

		chaos.Must(t, f.deleteShareOffsets())
		f.expectShareOffset(-1)
		chaos.Must(t, f.alterShareOffset(2))
		f.consume(topic, 2, 2)

		f.deleteShareGroup()
		chaos.Must(t, f.alterShareOffset(1))
		f.consume(topic, 1, 2)

		// A reset and a deletion first arrive after they have timed out and a member has joined.
		f.produce("jobs", 2)
		f.calls.withhold(protocol.InitializeShareGroupState)
		if f.alterShareOffset(5) == nil {
			t.Fatal("the reset succeeded without a request")
		}
		f.calls.withhold()
		f.consume(topic, 3, 4)

		f.calls.withhold(protocol.DeleteShareGroupState)
		if f.deleteShareOffsets() == nil {
			t.Fatal("the deletion succeeded without a request")
		}
		f.calls.withhold()
		f.consume(topic, 0, 4)
	})
}

// delayedProducer is a transactional producer of the topic "jobs" that also commits an offset of its own group.
type delayedProducer struct {
	delayedFixture
	version  int // of the transaction protocol
	id       int64
	epoch    int16
	sequence int32
}

const delayedProducerName = "producer"

func (p *delayedProducer) init() {
	name := delayedProducerName
	request := &protocol.InitProducerIdRequest{
		TransactionalId: &name, TransactionTimeoutMs: 600_000, ProducerId: -1, ProducerEpoch: -1,
	}
	p.call(transactionsLog.Topic, request, 4, func(m protocol.Message) int16 {
		r := m.(*protocol.InitProducerIdResponse)
		p.id = r.ProducerId
		p.epoch = r.ProducerEpoch
		return r.ErrorCode
	})
}

// selectVersion returns the API version for the producer's transaction version.
func (p *delayedProducer) selectVersion(v1, v2 int16) int16 {
	if p.version == 1 {
		return v1
	}
	return v2
}

// addPartitions adds the partitions explicitly, as transaction version 1 requires.
func (p *delayedProducer) addPartitions() {
	p.call(transactionsLog.Topic, &protocol.AddPartitionsToTxnRequest{
		V3AndBelowTransactionalId: delayedProducerName, V3AndBelowProducerId: p.id, V3AndBelowProducerEpoch: p.epoch,
		V3AndBelowTopics: []protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{{Name: "jobs", Partitions: []int32{0}}},
	}, 3, func(m protocol.Message) int16 {
		return m.(*protocol.AddPartitionsToTxnResponse).ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode
	})
	p.call(transactionsLog.Topic, &protocol.AddOffsetsToTxnRequest{
		TransactionalId: delayedProducerName, ProducerId: p.id, ProducerEpoch: p.epoch, GroupId: delayedProducerName,
	}, 3, func(m protocol.Message) int16 { return m.(*protocol.AddOffsetsToTxnResponse).ErrorCode })
}

// write appends a record and commits an offset in a new transaction. It returns the record's offset.
func (p *delayedProducer) write(groupOffset int64) (offset int64) {
	if p.version == 1 {
		p.addPartitions()
	}
	name := delayedProducerName
	b := record.NewBuilder(record.None, 0)
	b.SetProducer(record.ProducerID(p.id), record.ProducerEpoch(p.epoch), p.sequence, true)
	b.Append(time.Now().UnixMilli(), nil, nil)
	p.sequence++
	p.call("jobs", &protocol.ProduceRequest{
		TransactionalId: &name, Acks: -1, TimeoutMs: 5000,
		TopicData: []protocol.ProduceRequestTopicProduceData{{
			Name: "jobs", PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: b.Build()}},
		}},
	}, p.selectVersion(9, 12), func(m protocol.Message) int16 {
		r := m.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0]
		offset = r.BaseOffset
		return r.ErrorCode
	})
	commit := protocol.NewTxnOffsetCommitRequest()
	commit.TransactionalId = name
	commit.GroupId = name
	commit.ProducerId = p.id
	commit.ProducerEpoch = p.epoch
	commit.Topics = []protocol.TxnOffsetCommitRequestTopic{{
		Name: "jobs", Partitions: []protocol.TxnOffsetCommitRequestPartition{{CommittedOffset: groupOffset}},
	}}
	p.call(offsetsLog.Topic, commit, p.selectVersion(3, 5), func(m protocol.Message) int16 {
		return m.(*protocol.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	})
	return offset
}

func (p *delayedProducer) end(commit bool) {
	p.requestEnd(commit)
	time.Sleep(2 * time.Second) // for the markers
}

func (p *delayedProducer) requestEnd(commit bool) {
	p.call(transactionsLog.Topic, &protocol.EndTxnRequest{
		TransactionalId: delayedProducerName, ProducerId: p.id, ProducerEpoch: p.epoch, Committed: commit,
	}, p.selectVersion(3, 5), func(m protocol.Message) int16 {
		r := m.(*protocol.EndTxnResponse)
		if r.ErrorCode == 0 && p.version == 2 {
			p.epoch = r.ProducerEpoch
			p.sequence = 0
		}
		return r.ErrorCode
	})
}

// No request of an earlier transaction may end the one that is open. Before transaction version 2, both have the same
// producer epoch.
func TestDelayedTransactionRequests(t *testing.T) {
	t.Parallel()
	withDelayedCalls(t, []string{transactionsLog.Topic, offsetsLog.Topic, "jobs"}, func(t *testing.T, f delayedFixture) {
		f.createCoordinator(0)
		f.createCoordinator(1)
		f.createTopic("jobs", 1, 1, nil) // its only replica leads again after a restart
		want := int64(-1)
		for i := range int64(6) {
			p := &delayedProducer{delayedFixture: f, version: 1 + int(i%2)}
			p.init()
			for j, commit := range []bool{i%3 == 0, i%3 != 0} {
				groupOffset := 2*i + int64(j)
				offset := p.write(groupOffset)
				f.restartLeader()
				f.calls.replay()
				stable, err := f.connect(f.leader("jobs")).EndOffset(chaos.TP("jobs", 0), true)
				if err != nil || stable != offset {
					t.Fatalf("version %d: the last stable offset is %d, %v, want %d", p.version, stable, err, offset)
				}
				p.end(commit)
				if commit {
					want = groupOffset
				}
				got, err := f.connect(f.leader(offsetsLog.Topic)).Committed(delayedProducerName, "jobs", 1)
				if err != nil || got[0] != want {
					t.Fatalf("version %d: the group's offset is %v, %v, want %d", p.version, got, err, want)
				}
			}
		}
	})
}

// A delayed CreateTopics may create a deleted topic again, but not with its ID.
func TestDelayedTopicCreation(t *testing.T) {
	t.Parallel()
	withDelayedCalls(t, nil, func(t *testing.T, f delayedFixture) {
		id := f.createTopic("jobs", 1, 3, nil)
		deleted, err := f.admin.DeleteTopic(t.Context(), "jobs")
		chaos.Must(t, cmp.Or(err, deleted.Err))
		f.calls.replay()
		time.Sleep(time.Second)
		if f.Machines[0].process.node.Image().TopicByID(id) != nil {
			t.Error("the deleted topic's ID exists again")
		}
	})
}
