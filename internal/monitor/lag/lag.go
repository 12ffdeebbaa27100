// Package lag measures how far the groups that this broker coordinates are behind (decision 0065).
//
// The main type is Meter. It is both the coordinator's side, which requests high watermarks and ages from the partition
// leaders, and the leader's side, which serves them. Nothing runs in the background. The invariant is that a value that
// could not be obtained in time is Unknown, never zero or an earlier value.
package lag

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Unknown replaces an offset, a number of records or an age that could not be obtained.
const Unknown = -1

const (
	// measureTimeout bounds a measurement. It is shorter than a scrape waits for its sources.
	measureTimeout = 1800 * time.Millisecond
	// coordinatorTimeout bounds the wait for the group coordinator, and then for the share coordinators. It leaves the
	// leaders time to respond about the other groups.
	coordinatorTimeout = 500 * time.Millisecond
)

// Options configures New. All fields are required.
type Options struct {
	Store      *metadata.Store
	Nodes      rpc.Caller
	Replicas   *replica.Replicas
	Groups     *group.Coordinator
	ShareState *share.Client
	Now        func() time.Time // the wall clock, which is compared with the timestamps of records
}

// A Meter measures lag for one broker. It is safe for concurrent use.
type Meter struct {
	Options
	timestamps timestampCache
	endLookups chan struct{} // semaphore; see maxEndLookups
	ageLookups chan struct{} // semaphore; see maxAgeLookups
}

// New returns a Meter. Brokers can request high watermarks from it after Register.
func New(o Options) *Meter {
	return &Meter{Options: o, endLookups: make(chan struct{}, maxEndLookups), ageLookups: make(chan struct{}, maxAgeLookups)}
}

// Register registers the handlers for the requests of RequestEnds and DescribeCluster.
func (m *Meter) Register(h rpc.Handlers) {
	h.Handle(protocol.ListOffsets, m.handleListOffsets)
	h.Handle(protocol.ListGroupOffsets, m.handleListGroupOffsets)
}

// Measure returns the lag of every group that this broker coordinates, in each existing partition in which the group has
// an offset, unless its members have left the topic.
//
// Without withAges it reads no log, and the ages of unread records are Unknown. It returns within
// measureTimeout.
func (m *Meter) Measure(ctx context.Context, withAges bool) metrics.Lags {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	img := m.Store.Image().Visible()
	result, shared := m.listCommitted(ctx, img)
	m.readShareState(ctx, shared, coordinatorTimeout)
	// A share group's lag excludes the records after its start offset whose delivery is complete (KIP-1226).
	completed := make([]int32, len(result.Partitions), len(result.Partitions)+len(shared))
	for _, e := range shared {
		topic := img.TopicByID(e.TopicID)
		if topic == nil || !partitionExists(topic, e.Partition) {
			continue
		}
		l := metrics.Lag{Group: e.Group, Topic: topic.Name, Partition: e.Partition, Committed: e.StartOffset}
		if e.Err != nil || e.StartOffset < 0 { // the group's first fetch from the partition sets the start offset
			l.Committed = Unknown
		}
		result.Partitions = append(result.Partitions, l)
		completed = append(completed, max(e.DeliveryCompleteCount, 0))
	}

	// The high watermarks are read after the offsets, so the lag is never too low.
	queries := make([]Query, len(result.Partitions))
	for i, l := range result.Partitions {
		queries[i] = Query{Topic: l.Topic, Partition: l.Partition, AgeOffset: Unknown}
		if withAges {
			queries[i].AgeOffset = l.Committed
		}
	}
	for i, end := range m.RequestEnds(ctx, img, queries) {
		l := &result.Partitions[i]
		l.Records = Unknown
		l.AgeMs = Unknown
		if end.Err != nil || l.Committed == Unknown {
			continue
		}
		l.Records = max(end.Offset-l.Committed-int64(completed[i]), 0)
		l.AgeMs = end.AgeMs
		if l.Records == 0 {
			l.AgeMs = 0
		}
	}
	return result
}

// listCommitted returns the committed offsets without their lag, and the partitions of the share groups.
func (m *Meter) listCommitted(ctx context.Context, img *metadata.Image) (result metrics.Lags, shared []share.Entry) {
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()
	shards := m.Groups.ListPositions(ctx)
	for _, shard := range shards {
		result.Offsets += len(shard.Committed)
	}
	result.Partitions = make([]metrics.Lag, 0, result.Offsets)
	for _, shard := range shards {
		if shard.Err != nil {
			result.UnknownShards = append(result.UnknownShards, shard.Shard)
		}
		for _, o := range shard.Committed {
			if topic := img.Topic(o.Topic); topic != nil && partitionExists(topic, o.Partition) && o.Offset >= 0 && !o.Abandoned {
				result.Partitions = append(result.Partitions, metrics.Lag{
					Group: o.Group, Topic: o.Topic, Partition: o.Partition, Committed: o.Offset,
				})
			}
		}
		for _, key := range shard.Shared {
			shared = append(shared, share.Entry{Key: key})
		}
	}
	if topic := img.Topic(group.Topic); topic != nil {
		for _, p := range topic.Partitions {
			if p.Leader == metadata.NoLeader { // no broker reports these groups
				result.UnknownShards = append(result.UnknownShards, p.ID)
			}
		}
	}
	return result, shared
}

func (m *Meter) readShareState(ctx context.Context, entries []share.Entry, timeout time.Duration) {
	if len(entries) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m.ShareState.ReadSummary(ctx, entries)
}

func partitionExists(t *metadata.Topic, index int32) bool {
	return index >= 0 && int(index) < len(t.Partitions)
}
