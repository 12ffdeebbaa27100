package broker

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/quota"
	"github.com/travisjeffery/jocko/internal/server"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// testBroker is broker 1 of a cluster described by metadata records, with a connection to it.
type testBroker struct {
	t    *testing.T
	b    *Broker
	conn net.Conn

	broken   atomic.Bool // makes disk writes fail
	outdated atomic.Bool // the answer of Options.Outdated
}

func newTestBroker(t *testing.T, records ...metadata.Record) *testBroker {
	logger := slog.New(slog.DiscardHandler)
	store := metadata.NewStore()
	store.SetSelf(1)
	img, delta, err := metadata.Empty().Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	store.Load(img, 1)
	o := &testBroker{t: t}
	dirs, err := commitlog.OpenDirs(
		vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
			if o.broken.Load() && op.Kind == vfs.OpWriteAt {
				return syscall.EIO
			}
			return nil
		}), commitlog.DirsOptions{Paths: []string{"/d"}, NodeID: 1, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dirs.Close() })
	cfg := func(*metadata.Image) *config.Broker { return config.NewBroker(nil) }
	m := metrics.New(metrics.Options{
		APIName: func(int16) string { return "" }, ErrorName: func(int16) string { return "" },
	})
	replicas := replica.New(replica.Options{
		Store: store, Dirs: dirs, Broker: cfg, Metrics: m, Logger: logger,
	})
	replicas.Apply(nil, img, delta)
	_ = replicas.FinishStartup(t.Context())
	transport := rpc.NewLocal(store)
	active := func() metadata.BrokerID { return 1 }
	o.b = New(Options{
		Quotas: quota.NewManager(time.Second, time.Second),
		Store:  store, Config: cfg, Controller: controller.NewClient(transport, store, active, nil),
		Replicas: replicas, Dirs: dirs, Metrics: m, Logger: logger, Now: time.Now, Outdated: o.outdated.Load,
		Clock: timing.NewExpiryClock(time.Now, time.Time{}), Clients: clients.NewTable(),
	})
	o.serve(m, logger)
	return o
}

func (o *testBroker) serve(m *metrics.Metrics, logger *slog.Logger) {
	s, err := server.Listen(server.Options{
		Listen:  net.Listen,
		Handler: o.b, Metrics: &m.Server, Log: logger,
		Listeners: []server.Listener{{Name: "PLAINTEXT", Addr: "127.0.0.1:0"}},
		Limits:    server.Limits{MaxRequestBytes: 1 << 20, MaxInFlightBytes: 1 << 20},
	})
	if err != nil {
		o.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	o.t.Cleanup(func() {
		cancel()
		<-done
	})
	if o.conn, err = net.Dial("tcp", s.Addr("PLAINTEXT").String()); err != nil {
		o.t.Fatal(err)
	}
	o.t.Cleanup(func() { o.conn.Close() })
}

// call sends a request and decodes the response.
func (o *testBroker) call(version int16, m protocol.Message, resp protocol.Message) {
	o.t.Helper()
	e := protocol.NewEncoder()
	at := e.Reserve(4)
	h := protocol.RequestHeader{Key: m.Key(), Version: version}
	h.Encode(e)
	m.Encode(e, version)
	e.PatchInt32(at, int32(e.Size()-4))
	_, err := o.conn.Write(e.Bytes())
	var size [4]byte
	if err == nil {
		_, err = io.ReadFull(o.conn, size[:])
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	if err == nil {
		_, err = io.ReadFull(o.conn, frame)
	}
	d := protocol.NewDecoder(frame)
	if err == nil {
		_, err = protocol.DecodeResponseHeader(d, m.Key(), version)
	}
	if err == nil {
		err = resp.Decode(d, version)
	}
	if err != nil {
		o.t.Fatal(err)
	}
}

func brokerRecord(id int32, fenced bool, dirs ...protocol.UUID) metadata.Record {
	b := metadata.Broker{ID: metadata.BrokerID(id), Epoch: int64(id), Fenced: fenced, Dirs: dirs}
	b.Listeners = []metadata.Listener{{Name: "PLAINTEXT", Host: "host", Port: 9000 + id}}
	rack := "rack"
	b.Rack = &rack
	return b.Record()
}

func topicRecords(name string, id byte, partitions ...protocol.PartitionRecord) []metadata.Record {
	records := []metadata.Record{&protocol.TopicRecord{Name: name, TopicId: protocol.UUID{id}}}
	for i := range partitions {
		p := &partitions[i]
		p.TopicId, p.PartitionId, p.LeaderEpoch = protocol.UUID{id}, int32(i), 7
		records = append(records, p)
	}
	return records
}

func ledBy(leader int32, replicas ...int32) protocol.PartitionRecord {
	return protocol.PartitionRecord{Leader: leader, Replicas: replicas, Isr: replicas}
}

// produce returns a request for partition 0 of topic a.
func (o *testBroker) produce() *protocol.ProduceRequest {
	p := protocol.NewProduceRequest()
	p.Acks, p.TimeoutMs = 1, 1000
	b := record.NewBuilder(record.None, 0)
	b.Append(1, nil, []byte("v"))
	p.TopicData = []protocol.ProduceRequestTopicProduceData{{
		Name: "a", TopicId: protocol.UUID{9},
		PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: b.Build()}},
	}}
	return p
}

// The error includes the leader, its epoch and its address (KIP-951).
func TestNonLeaderReturnsCurrentLeader(t *testing.T) {
	o := newTestBroker(t, slices.Concat([]metadata.Record{brokerRecord(1, false), brokerRecord(2, false)},
		topicRecords("a", 9, ledBy(2, 1, 2)))...)
	p := o.produce()
	for _, version := range []int16{10, 12, 13} {
		var resp protocol.ProduceResponse
		o.call(version, p, &resp)
		got := resp.Responses[0].PartitionResponses[0]
		if got.ErrorCode != int16(protocol.ErrNotLeaderOrFollower) ||
			got.CurrentLeader.LeaderId != 2 || got.CurrentLeader.LeaderEpoch != 7 {
			t.Errorf("Produce v%d: %v of %+v", version, protocol.Error(got.ErrorCode),
				got.CurrentLeader)
		}
		if e := resp.NodeEndpoints; len(e) != 1 || e[0].NodeId != 2 || e[0].Host != "host" ||
			e[0].Port != 9002 || *e[0].Rack != "rack" {
			t.Errorf("Produce v%d: endpoints %+v", version, e)
		}
	}
	f := protocol.NewFetchRequest()
	f.MaxBytes = 1000
	f.Topics = []protocol.FetchRequestFetchTopic{{
		TopicId: protocol.UUID{9},
		Partitions: []protocol.FetchRequestFetchPartition{
			{CurrentLeaderEpoch: 3, LastFetchedEpoch: -1, PartitionMaxBytes: 100},
		},
	}}
	var resp protocol.FetchResponse
	o.call(16, f, &resp)
	got := resp.Responses[0].Partitions[0]
	// A follower serves any consumer that has the current epoch.
	if got.ErrorCode != int16(protocol.ErrFencedLeaderEpoch) || got.CurrentLeader.LeaderId != 2 {
		t.Errorf("Fetch: %v of %+v", protocol.Error(got.ErrorCode), got.CurrentLeader)
	}
	if e := resp.NodeEndpoints; len(e) != 1 || e[0].NodeId != 2 || e[0].Port != 9002 {
		t.Errorf("Fetch: endpoints %+v", e)
	}
}

// partitionView is what clients see of a partition.
type partitionView struct {
	leader  int32
	err     error
	offline []int32
}

// Clients must not be sent to a leader that they cannot reach.
func TestUnreachableLeaderIsReportedAsNone(t *testing.T) {
	dir, lost := protocol.UUID{0xd}, protocol.UUID{0xe}
	inDir := ledBy(2, 2)
	inDir.Directories = []protocol.UUID{dir}
	inLost := ledBy(2, 2)
	inLost.Directories = []protocol.UUID{lost}
	otherListener := *brokerRecord(4, false).(*protocol.RegisterBrokerRecord)
	otherListener.EndPoints[0].Name = "OTHER"
	o := newTestBroker(t, slices.Concat(
		[]metadata.Record{
			brokerRecord(1, false), brokerRecord(2, false, dir), brokerRecord(3, true), &otherListener,
		},
		topicRecords("a", 9, ledBy(1, 1), ledBy(2, 2), ledBy(3, 3, 2), ledBy(9, 9), ledBy(-1, 3),
			inDir, inLost, ledBy(4, 4)),
	)...)
	notAvailable := error(protocol.ErrLeaderNotAvailable)
	wanted := []partitionView{
		{1, nil, nil},
		{2, nil, nil},
		{-1, notAvailable, []int32{3}},
		{-1, notAvailable, []int32{9}},
		{-1, notAvailable, []int32{3}},
		{2, nil, nil},
		{-1, notAvailable, []int32{2}},
		{-1, protocol.ErrListenerNotFound, nil},
	}
	o.expectPartitions(wanted)
	o.broken.Store(true)
	o.call(12, o.produce(), new(protocol.ProduceResponse))
	wanted[0] = partitionView{-1, notAvailable, []int32{1}}
	o.expectPartitions(wanted)
}

// expectPartitions checks all partitions in Metadata and DescribeTopicPartitions. As in Kafka, the latter has no
// error for a leaderless partition.
func (o *testBroker) expectPartitions(wanted []partitionView) {
	o.t.Helper()
	var m protocol.MetadataResponse
	o.call(12, &protocol.MetadataRequest{}, &m)
	var got, described []partitionView
	for i := range m.Topics {
		for _, p := range m.Topics[i].Partitions {
			got = append(got, partitionView{p.LeaderId, errorOf(p.ErrorCode), p.OfflineReplicas})
		}
	}
	var d protocol.DescribeTopicPartitionsResponse
	o.call(0, &protocol.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100}, &d)
	for i := range d.Topics {
		for _, p := range d.Topics[i].Partitions {
			described = append(described, partitionView{p.LeaderId, errorOf(p.ErrorCode), p.OfflineReplicas})
		}
	}
	same := func(a, b partitionView) bool {
		return a.leader == b.leader && errors.Is(a.err, b.err) && slices.Equal(a.offline, b.offline)
	}
	if !slices.EqualFunc(got, wanted, same) {
		o.t.Errorf("Metadata:\n%v, want\n%v", got, wanted)
	}
	withoutErrors := slices.Clone(wanted)
	for i := range withoutErrors {
		withoutErrors[i].err = nil
	}
	if !slices.EqualFunc(described, withoutErrors, same) {
		o.t.Errorf("DescribeTopicPartitions:\n%v, want\n%v", described, withoutErrors)
	}
}

func errorOf(code int16) error {
	if code == 0 {
		return nil
	}
	return protocol.Error(code)
}

func TestFencedCoordinatorIsNotReturned(t *testing.T) {
	o := newTestBroker(t, slices.Concat([]metadata.Record{brokerRecord(1, false), brokerRecord(3, true)},
		topicRecords("__consumer_offsets", 9, ledBy(3, 3)),
		topicRecords("__transaction_state", 8, ledBy(1, 1)))...)
	for kind, want := range []protocol.Error{protocol.ErrCoordinatorNotAvailable, 0} {
		var resp protocol.FindCoordinatorResponse
		o.call(4, &protocol.FindCoordinatorRequest{
			KeyType: int8(kind), CoordinatorKeys: []string{"k"},
		}, &resp)
		if got := protocol.Error(resp.Coordinators[0].ErrorCode); got != want {
			t.Errorf("coordinator type %d: unexpected error code %v", kind, got)
		}
	}
}

// Only NOT_COORDINATOR makes a producer look up the coordinator again. On any other retriable error it would retry
// this broker until it times out.
func TestTxnOffsetCommitReturnsNotCoordinator(t *testing.T) {
	o := newTestBroker(t, slices.Concat([]metadata.Record{brokerRecord(1, false), brokerRecord(2, false)},
		topicRecords("a", 8, ledBy(1, 1)), topicRecords("__consumer_offsets", 9, ledBy(2, 1, 2)))...)
	for version := int16(0); version <= 5; version++ {
		m := protocol.NewTxnOffsetCommitRequest()
		m.TransactionalId, m.GroupId = "t", "g"
		m.Topics = []protocol.TxnOffsetCommitRequestTopic{{
			Name: "a", Partitions: []protocol.TxnOffsetCommitRequestPartition{{}},
		}}
		var resp protocol.TxnOffsetCommitResponse
		o.call(version, m, &resp)
		if got := protocol.Error(resp.Topics[0].Partitions[0].ErrorCode); got != protocol.ErrNotCoordinator {
			t.Errorf("v%d: %v", version, got)
		}
	}
}

// The tool that finds hanging transactions queries one broker for all of its replicas.
func TestFollowersDescribeProducers(t *testing.T) {
	o := newTestBroker(t, slices.Concat([]metadata.Record{brokerRecord(1, false), brokerRecord(2, false)},
		topicRecords("a", 9, ledBy(2, 1, 2), ledBy(2, 2)))...)
	var resp protocol.DescribeProducersResponse
	o.call(0, &protocol.DescribeProducersRequest{Topics: []protocol.DescribeProducersRequestTopicRequest{{
		Name: "a", PartitionIndexes: []int32{0, 1},
	}}}, &resp)
	for i, want := range []protocol.Error{0, protocol.ErrNotLeaderOrFollower} {
		if got := protocol.Error(resp.Topics[0].Partitions[i].ErrorCode); got != want {
			t.Errorf("partition %d: %v", i, got)
		}
	}
}

// TestMetadataV0OmitsUnreachableReplicas: v0 clients expect every replica to be in the broker list.
func TestMetadataV0OmitsUnreachableReplicas(t *testing.T) {
	otherListener := *brokerRecord(4, false).(*protocol.RegisterBrokerRecord)
	otherListener.EndPoints[0].Name = "OTHER"
	o := newTestBroker(t, slices.Concat(
		[]metadata.Record{brokerRecord(1, false), brokerRecord(2, false), brokerRecord(3, true), &otherListener},
		topicRecords("a", 9, ledBy(2, 2, 1), ledBy(2, 2, 3, 4, 9), ledBy(-1, 3, 2)),
	)...)
	for version, wanted := range [][]struct {
		err      protocol.Error
		replicas []int32
	}{
		{{0, []int32{2, 1}}, {protocol.ErrReplicaNotAvailable, []int32{2}}, {protocol.ErrLeaderNotAvailable, []int32{2}}},
		{{0, []int32{2, 1}}, {0, []int32{2, 3, 4, 9}}, {protocol.ErrLeaderNotAvailable, []int32{3, 2}}},
	} {
		var m protocol.MetadataResponse
		o.call(int16(version), &protocol.MetadataRequest{Topics: []protocol.MetadataRequestTopic{{Name: new("a")}}}, &m)
		for i, want := range wanted {
			p := m.Topics[0].Partitions[i]
			if p.ErrorCode != int16(want.err) || !slices.Equal(p.ReplicaNodes, want.replicas) ||
				!slices.Equal(p.IsrNodes, want.replicas) {
				t.Errorf("v%d: got %+v, want %+v", version, p, want)
			}
		}
	}
}
