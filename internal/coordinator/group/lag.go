package group

import (
	"context"
	"slices"
	"sync"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// CommittedOffset is an offset that a group has committed.
type CommittedOffset struct {
	Group, Topic string
	Partition    int32
	Offset       int64
}

// Committed yields the committed offsets of all groups coordinated by this broker, shard by shard, until ctx ends.
// Shards that are not loaded are skipped.
func (c *Coordinator) Committed(ctx context.Context) func(yield func(CommittedOffset) bool) {
	return func(yield func(CommittedOffset) bool) {
		for _, sh := range c.Shards() {
			offsets, err := coordinator.Read(ctx, sh, func() []CommittedOffset {
				return sh.StateMachine().(*StateMachine).committed()
			})
			if err != nil {
				continue
			}
			for _, o := range offsets {
				if !yield(o) {
					return
				}
			}
		}
	}
}

// Positions holds what the groups of one partition of Topic consume.
type Positions struct {
	Shard   int32            // the partition of Topic
	Groups  []GroupPositions // the classic, consumer and streams groups
	Offsets int              // the committed offsets, including those that Groups omits
	Shared  []share.Key      // the initialized partitions of share groups, whose offsets the share coordinators hold
	Err     error            // see coordinator.Read; the lists are then empty
}

// GroupPositions holds a group's offsets in the partitions that exist, except for topics that its members have left.
type GroupPositions struct {
	ID        string
	Positions []Position
}

// A Position is a committed offset. It is small, because each scrape copies all of them.
type Position struct {
	Topic     *metadata.Topic
	Partition int32
	Offset    int64
}

// ListPositions returns the positions in each shard of this broker, in the topics of img. It reads the shards concurrently, so that
// one whose writes do not commit delays no other.
func (c *Coordinator) ListPositions(ctx context.Context, img *metadata.Image) []Positions {
	shards := c.Shards()
	all := make([]Positions, len(shards))
	var wg sync.WaitGroup
	for i, sh := range shards {
		wg.Go(func() {
			found, err := coordinator.Read(ctx, sh, func() Positions {
				return sh.StateMachine().(*StateMachine).listPositions(img)
			})
			if err != nil {
				found = Positions{Err: err}
			}
			found.Shard = sh.Index
			all[i] = found
		})
	}
	wg.Wait()
	return all
}

func (m *StateMachine) committed() []CommittedOffset {
	img := m.options.Store.Image()
	out := make([]CommittedOffset, 0, m.offsets.count)
	for group, offsets := range m.offsets.byGroup {
		for p, o := range offsets {
			if !isHidden(img, p, &o) {
				out = append(out, CommittedOffset{group, p.Topic, p.Partition, o.offset})
			}
		}
	}
	return out
}

func (m *StateMachine) listPositions(img *metadata.Image) Positions {
	current := m.options.Store.Image()
	found := Positions{Groups: make([]GroupPositions, 0, len(m.offsets.byGroup)), Shared: m.listShareKeys()}
	all := make([]Position, 0, m.offsets.count)
	for group, offsets := range m.offsets.byGroup {
		g := m.groups[group]
		knowsTopics := g != nil && g.state() == "Stable" && g.checkOffsetDelete() == nil
		first := len(all)
		for p, o := range offsets {
			if isHidden(current, p, &o) {
				continue
			}
			found.Offsets++
			topic := img.Topic(p.Topic)
			exists := topic != nil && p.Partition >= 0 && int(p.Partition) < len(topic.Partitions)
			isAbandoned := knowsTopics && !g.subscribed(p.Topic)
			if exists && o.offset >= 0 && !isAbandoned {
				all = append(all, Position{topic, p.Partition, o.offset})
			}
		}
		found.Groups = append(found.Groups, GroupPositions{group, all[first:]})
	}
	return found
}

func (m *StateMachine) listShareKeys() (keys []share.Key) {
	for id, g := range m.groups {
		g, isShareGroup := g.(*shareGroup)
		if !isShareGroup {
			continue
		}
		for topic, partitions := range g.partitions.initialized {
			keys = slices.Grow(keys, len(partitions))
			for _, index := range partitions {
				keys = append(keys, share.Key{Group: id, TopicID: topic, Partition: index})
			}
		}
	}
	return keys
}

// Summary is a group with its number of members and its committed offsets.
type Summary = protocol.ListGroupOffsetsResponseGroup

// ListGroupOffsets returns the groups in each shard of this broker. It reads the shards concurrently, and omits those that
// are not loaded or cannot be read before ctx ends. The caller must read the start offsets of share groups from the share coordinators.
func (c *Coordinator) ListGroupOffsets(ctx context.Context, req *protocol.ListGroupOffsetsRequest) *protocol.ListGroupOffsetsResponse {
	resp := new(protocol.ListGroupOffsetsResponse)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, sh := range c.Shards() {
		wg.Go(func() {
			groups, err := coordinator.Read(ctx, sh, func() []Summary {
				return sh.StateMachine().(*StateMachine).summarize(req)
			})
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			resp.Shards = append(resp.Shards, protocol.ListGroupOffsetsResponseShard{Partition: sh.Index, Groups: groups})
		})
	}
	wg.Wait()
	return resp
}

func (m *StateMachine) summarize(req *protocol.ListGroupOffsetsRequest) []Summary {
	img := m.options.Store.Image()
	groups := make([]Summary, 0, len(m.groups))
	for id, g := range m.groups {
		summary := Summary{GroupId: id, Members: int32(g.memberCount()), PendingTopics: m.listPendingDeleted(img, id)}
		for p, o := range m.offsets.byGroup[id] {
			if !req.IncludeDetails && isHidden(img, p, &o) {
				continue
			}
			listed := protocol.ListGroupOffsetsResponseOffset{Topic: p.Topic, Partition: p.Partition, CommittedOffset: o.offset}
			if req.IncludeDetails {
				listed.Metadata = o.metadata
				listed.TopicId = o.topicID
			}
			summary.Offsets = append(summary.Offsets, listed)
		}
		if g, isShareGroup := g.(*shareGroup); isShareGroup && req.IncludeShareState {
			summary.SharePartitions = g.listPartitions()
		}
		groups = append(groups, summary)
	}
	return groups
}

// listPartitions returns the partitions that have state, without their start offsets.
func (g *shareGroup) listPartitions() (listed []protocol.ListGroupOffsetsResponseSharePartition) {
	for topic, partitions := range g.partitions.initialized {
		for _, index := range partitions {
			listed = append(listed, protocol.ListGroupOffsetsResponseSharePartition{TopicId: topic, Partition: index})
		}
	}
	return listed
}
