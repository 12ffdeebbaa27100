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
	result, all := m.listPositions(ctx, img)
	m.readShareState(ctx, all.shared, coordinatorTimeout)
	queryOf := func(p groupOffset) Query {
		if withAges {
			return Query{Topic: p.Topic, Partition: p.Partition, AgeOffset: p.Committed}
		}
		return Query{Topic: p.Topic, Partition: p.Partition, AgeOffset: Unknown}
	}
	// The high watermarks are read after the offsets, so the lag is never too low.
	ends := m.requestEndTable(ctx, img, func(yield func(Query) bool) {
		all.each(func(p groupOffset) bool { return yield(queryOf(p)) })
	})
	for range all.each {
		result.Count++
	}
	result.Partitions = func(yield func(metrics.Lag) bool) {
		all.each(func(p groupOffset) bool { return yield(p.measure(ends.find(queryOf(p)))) })
	}
	return result
}

// positions holds the offsets of all groups of this broker.
type positions struct {
	img    *metadata.Image
	shards []group.Positions
	shared []share.Entry
}

// A groupOffset is a lag whose Records and AgeMs are not known yet.
type groupOffset struct {
	metrics.Lag
	// completed counts the records after a share group's start offset whose delivery is complete. They are no lag (KIP-1226).
	completed int32
}

// each yields the positions in the partitions that exist, group by group.
func (all *positions) each(yield func(groupOffset) bool) {
	for _, shard := range all.shards {
		for _, g := range shard.Groups {
			for _, p := range g.Positions {
				if !yield(groupOffset{Lag: metrics.Lag{Group: g.ID, Topic: p.Topic.Name, Partition: p.Partition, Committed: p.Offset}}) {
					return
				}
			}
		}
	}
	for _, e := range all.shared {
		topic := all.img.TopicByID(e.TopicID)
		if topic == nil || !partitionExists(topic, e.Partition) {
			continue
		}
		l := metrics.Lag{Group: e.Group, Topic: topic.Name, Partition: e.Partition, Committed: e.StartOffset}
		if e.Err != nil || e.StartOffset < 0 { // the group's first fetch from the partition sets the start offset
			l.Committed = Unknown
		}
		if !yield(groupOffset{l, max(e.DeliveryCompleteCount, 0)}) {
			return
		}
	}
}

func (p groupOffset) measure(end End) metrics.Lag {
	l := p.Lag
	l.Records, l.AgeMs = Unknown, Unknown
	if end.Err != nil || l.Committed == Unknown {
		return l
	}
	l.Records, l.AgeMs = max(end.Offset-l.Committed-int64(p.completed), 0), end.AgeMs
	if l.Records == 0 {
		l.AgeMs = 0
	}
	return l
}

// listPositions returns a result without partitions, and the positions without the state of the share groups.
func (m *Meter) listPositions(ctx context.Context, img *metadata.Image) (result metrics.Lags, all *positions) {
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()
	all = &positions{img: img, shards: m.Groups.ListPositions(ctx, img)}
	for _, shard := range all.shards {
		result.Offsets += shard.Offsets
		if shard.Err != nil {
			result.UnknownShards = append(result.UnknownShards, shard.Shard)
		}
		for _, key := range shard.Shared {
			all.shared = append(all.shared, share.Entry{Key: key})
		}
	}
	if topic := img.Topic(group.Topic); topic != nil {
		for _, p := range topic.Partitions {
			if p.Leader == metadata.NoLeader { // no broker reports these groups
				result.UnknownShards = append(result.UnknownShards, p.ID)
			}
		}
	}
	return result, all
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
