package lag

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// clusterCallTimeout bounds each of the two rounds of DescribeCluster. Together they stay well below Prometheus's default
// scrape timeout of ten seconds.
const clusterCallTimeout = 3 * time.Second

// DescribeCluster returns the brokers with their addresses on a listener, and all partitions and groups (decision 0065).
// It sends one request to each coordinator and one to each leader. What they do not return in time is marked as unknown.
func (m *Meter) DescribeCluster(ctx context.Context, listener string) *metrics.Cluster {
	img := m.Store.Image().Visible()
	c := new(metrics.Cluster)
	for b := range img.DataBrokers() {
		if b.Fenced {
			continue
		}
		described := metrics.ClusterBroker{ID: int32(b.ID)}
		if l, ok := b.Listener(listener); ok {
			described.Address = net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
		}
		c.Brokers = append(c.Brokers, described)
	}
	// The high watermarks are read after the offsets, so the lag is never too low.
	shards, unknownShards := RequestGroups(ctx, img, m.Nodes, protocol.ListGroupOffsetsRequest{})
	c.UnknownShards = unknownShards
	c.Topics = m.describeTopics(ctx, img)
	topics := make(map[string]*metrics.ClusterTopic, len(c.Topics))
	for _, t := range c.Topics {
		topics[t.Name] = t
	}
	for _, groups := range shards {
		for _, g := range groups {
			c.Groups = append(c.Groups, describeGroup(g, topics))
		}
	}
	return c
}

// RequestGroups returns the groups of all coordinators by partition of __consumer_offsets, and the number of those that are missing.
func RequestGroups(ctx context.Context, img *metadata.Image, nodes rpc.Caller, req protocol.ListGroupOffsetsRequest,
) (shards map[int32][]group.Summary, unknownShards int) {
	topic := img.Topic(group.Topic)
	if topic == nil {
		return nil, 0
	}
	ctx, cancel := context.WithTimeout(ctx, clusterCallTimeout)
	defer cancel()
	leaders := make(map[metadata.BrokerID]bool)
	for _, p := range topic.Partitions {
		leaders[p.Leader] = true
	}
	delete(leaders, metadata.NoLeader)
	shards = make(map[int32][]group.Summary)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for leader := range leaders {
		wg.Go(func() {
			resp, err := nodes.Call(ctx, leader, &req)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, shard := range resp.Message.(*protocol.ListGroupOffsetsResponse).Shards {
				// During a leader change, two brokers may return the same shard.
				if partitionExists(topic, shard.Partition) && topic.Partitions[shard.Partition].Leader == leader {
					shards[shard.Partition] = shard.Groups
				}
			}
		})
	}
	wg.Wait()
	return shards, len(topic.Partitions) - len(shards)
}

// handleListGroupOffsets serves RequestGroups. A shard that is slow leaves time to return the others.
func (m *Meter) handleListGroupOffsets(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	listing, cancel := context.WithTimeout(ctx, clusterCallTimeout/2)
	defer cancel()
	req := request.(*protocol.ListGroupOffsetsRequest)
	if err := m.Store.WaitApplied(listing, uint64(req.MetadataOffset)); err != nil {
		return nil, protocol.ErrRequestTimedOut
	}
	resp := m.Groups.ListGroupOffsets(listing, req)
	m.addStartOffsets(ctx, resp)
	return resp, nil
}

// addStartOffsets completes the partitions of the share groups in a response, as far as their share coordinators respond in time.
func (m *Meter) addStartOffsets(ctx context.Context, resp *protocol.ListGroupOffsetsResponse) {
	var entries []share.Entry
	var results []*protocol.ListGroupOffsetsResponseSharePartition // by entry
	for _, shard := range resp.Shards {
		for _, g := range shard.Groups {
			for i, p := range g.SharePartitions {
				entries = append(entries, share.Entry{Key: share.Key{Group: g.GroupId, TopicID: p.TopicId, Partition: p.Partition}})
				results = append(results, &g.SharePartitions[i])
			}
		}
	}
	m.readShareState(ctx, entries, clusterCallTimeout/3)
	for i, e := range entries {
		results[i].IsRead, results[i].StartOffset = e.Err == nil, e.StartOffset
	}
}

func (m *Meter) describeTopics(ctx context.Context, img *metadata.Image) (topics []*metrics.ClusterTopic) {
	ctx, cancel := context.WithTimeout(ctx, clusterCallTimeout)
	defer cancel()
	queries := make([]Query, 0, img.PartitionCount())
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			queries = append(queries, Query{Topic: t.Name, Partition: p.ID, AgeOffset: Unknown})
		}
	}
	ends := m.RequestEnds(ctx, img, queries)
	for t := range img.Topics() {
		described := &metrics.ClusterTopic{Name: t.Name, Partitions: make([]metrics.ClusterPartition, len(t.Partitions))}
		for i, p := range t.Partitions {
			described.Partitions[i] = metrics.ClusterPartition{
				Leader: int32(p.Leader), IsPreferred: len(p.Replicas) > 0 && p.Leader == p.Replicas[0],
				Replicas: len(p.Replicas), InSync: len(p.ISR), Start: ends[i].Start, End: ends[i].Offset,
			}
		}
		ends = ends[len(t.Partitions):]
		topics = append(topics, described)
	}
	return topics
}

// describeGroup omits the offsets of partitions that are not in topics.
func describeGroup(g group.Summary, topics map[string]*metrics.ClusterTopic) metrics.ClusterGroup {
	committed := make(map[*metrics.ClusterTopic][]int64)
	for _, o := range g.Offsets {
		t := topics[o.Topic]
		if t == nil || o.Partition < 0 || int(o.Partition) >= len(t.Partitions) || o.CommittedOffset < 0 {
			continue
		}
		if committed[t] == nil {
			committed[t] = slices.Repeat([]int64{Unknown}, len(t.Partitions))
		}
		committed[t][o.Partition] = o.CommittedOffset
	}
	return metrics.ClusterGroup{ID: g.GroupId, Members: int(g.Members), Committed: committed}
}
