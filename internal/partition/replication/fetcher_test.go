package replication

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// fetcherFixture is broker 1 with two partitions that broker 2 leads in epoch 3. Tests pass responses directly to
// its fetcher.
type fetcherFixture struct {
	*testing.T
	*fetcher
}

func newFetcherFixture(t *testing.T) *fetcherFixture {
	return newFetcherFixtureOn(t, vfs.NewVolatile(), "1")
}

func newFetcherFixtureOn(t *testing.T, fsys vfs.FS, minISR string) *fetcherFixture {
	logger := slog.New(slog.DiscardHandler)
	dirs, err := commitlog.OpenDirs(fsys, commitlog.DirsOptions{
		Paths: []string{"/d"}, NodeID: 1, Logger: logger,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var tasks sync.WaitGroup
	tasks.Go(func() { _ = dirs.Run(ctx) })
	store := metadata.NewStore()
	store.SetSelf(1)
	replicas := replica.New(replica.Options{
		Store: store, Dirs: dirs, Broker: brokerConfig, Logger: logger, TailRing: 1 << 16,
		Metrics: metrics.New(metrics.Options{
			APIName: func(int16) string { return "" }, ErrorName: func(int16) string { return "" },
		}),
	})
	records := []metadata.Record{
		&protocol.TopicRecord{Name: "t", TopicId: protocol.UUID{1}},
		&protocol.ConfigRecord{ResourceType: int8(metadata.TopicResource), ResourceName: "t", Name: "min.insync.replicas", Value: &minISR},
	}
	for i := range int32(2) {
		records = append(records, &protocol.PartitionRecord{
			TopicId: protocol.UUID{1}, PartitionId: i, Replicas: []int32{2, 1, 3}, Isr: []int32{2, 1},
			Leader: 2, LeaderEpoch: 3,
		})
	}
	next, delta, err := metadata.Empty().Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	replicas.Apply(metadata.Empty(), next, delta)
	if err := replicas.AwaitReconciled(t.Context()); err != nil {
		t.Fatal(err)
	}
	r := New(Options{Store: store, Logger: logger, Limits: Limits{Backoff: time.Second}, Pacer: dirs.Pacer()})
	f := newFetcher(newFetcherGroup(r, 2, &tasks), isr.FetcherID{}, 1<<20)
	for i := range int32(2) {
		p, err := replicas.ByName("t", i)
		if err != nil {
			t.Fatal(err)
		}
		f.submit(assignment{p, 3})
	}
	f.applyAssignments()
	t.Cleanup(func() {
		cancel()
		tasks.Wait()
		_ = dirs.Close()
	})
	return &fetcherFixture{t, f}
}

func (s *fetcherFixture) stateOf(index int32) *fetchState {
	return s.partitions[protocol.TopicIDPartition{TopicID: protocol.UUID{1}, Partition: index}]
}

// deliver passes the fetcher a response with the given partitions.
func (s *fetcherFixture) deliver(partitions ...protocol.FetchResponsePartitionData) {
	for _, a := range partitions {
		s.stateOf(a.PartitionIndex).reported = true
	}
	resp := protocol.NewFetchResponse()
	resp.Responses = []protocol.FetchResponseFetchableTopicResponse{{
		TopicId: protocol.UUID{1}, Partitions: partitions,
	}}
	s.handleResponse(resp, nil)
	synctest.Wait()
}

// partitionData returns the leader's response for a partition in epoch 3.
func partitionData(index int32, records []byte, highWatermark int64) protocol.FetchResponsePartitionData {
	a := protocol.FetchResponsePartitionData{}
	a.Default()
	a.PartitionIndex, a.HighWatermark, a.LogStartOffset = index, highWatermark, 0
	a.CurrentLeader.LeaderEpoch = 3
	if records != nil {
		a.Records = protocol.Records{{Bytes: records}}
	}
	return a
}

func batch(n int, at record.Offset, epoch record.LeaderEpoch) []byte {
	b := record.NewBuilder(record.None, 0)
	for range n {
		b.Append(1000, nil, []byte("v"))
	}
	out := b.Build()
	out.SetBaseOffset(at)
	out.SetLeaderEpoch(epoch)
	return out
}

func (s *fetcherFixture) want(index int32, end, highWatermark record.Offset) {
	s.Helper()
	p := s.stateOf(index).partition
	if got := p.Log().End(); got != end || p.HighWatermark() != highWatermark {
		s.Errorf("partition %d ends at %d, high watermark %d, want %d and %d", index, got,
			p.HighWatermark(), end, highWatermark)
	}
}

func withFetcher(t *testing.T, test func(s *fetcherFixture)) {
	synctest.Test(t, func(t *testing.T) { test(newFetcherFixture(t)) })
}

// TestKafka14704 checks that divergence takes precedence over the high watermark in the same response, which may be
// beyond the diverging offset.
func TestKafka14704(t *testing.T) {
	withFetcher(t, func(s *fetcherFixture) {
		s.deliver(partitionData(0, append(batch(5, 0, 1), batch(5, 5, 2)...), 3))
		s.want(0, 10, 3)
		a := partitionData(0, nil, 9)
		a.DivergingEpoch = protocol.FetchResponseEpochEndOffset{Epoch: 1, EndOffset: 5}
		s.deliver(a)
		s.want(0, 5, 3)
	})
}

// TestKafka18991 checks that a response for an older epoch is discarded.
func TestKafka18991(t *testing.T) {
	withFetcher(t, func(s *fetcherFixture) {
		s.deliver(partitionData(0, batch(5, 0, 1), 5))
		a := partitionData(0, nil, 0)
		a.CurrentLeader.LeaderEpoch = 2
		a.DivergingEpoch = protocol.FetchResponseEpochEndOffset{Epoch: 0, EndOffset: 0}
		s.deliver(a)
		s.want(0, 5, 5)
	})
}

// TestKafka7414 checks that an error on one partition does not block the others, and that an out-of-range follower
// restarts at the leader's log start offset.
func TestKafka7414(t *testing.T) {
	withFetcher(t, func(s *fetcherFixture) {
		broken := batch(5, 0, 3)
		broken[len(broken)-1] ^= 1
		s.deliver(partitionData(0, broken, 5), partitionData(1, batch(5, 0, 3), 4))
		s.want(0, 0, 0)
		s.want(1, 5, 4)
		if !s.stateOf(0).busy.Load() || s.stateOf(1).busy.Load() {
			t.Error("failed partition is not backing off, or the healthy one is")
		}
		time.Sleep(time.Second)
		a := partitionData(0, nil, 0)
		a.ErrorCode, a.LogStartOffset = int16(protocol.ErrOffsetOutOfRange), 70
		s.deliver(a, partitionData(1, batch(1, 5, 3), 6))
		s.want(0, 70, 70)
		s.want(1, 6, 6)
		if s.stateOf(0).busy.Load() {
			t.Error("partition is still truncating")
		}
	})
}
