package group

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// FetchRequest is a request for a group's committed offsets.
type FetchRequest struct {
	Group  string
	Member *string // nil if the request has no member ID
	Epoch  int32   // member epoch, or -1
	// Partitions lists the requested partitions; nil means all.
	Partitions []FetchPartition
	// Stable returns UNSTABLE_OFFSET_COMMIT for offsets that an open transaction may overwrite (KIP-447).
	Stable bool
}

// FetchPartition identifies a requested partition.
type FetchPartition struct {
	Topic     string
	TopicID   protocol.UUID // current ID of Topic, or zero
	Partition int32
}

// FetchedOffset is a committed offset.
type FetchedOffset struct {
	Topic       string
	Partition   int32
	Offset      int64 // -1: none is committed
	LeaderEpoch int32 // -1: none
	Metadata    string
	Err         error
}

// FetchOffsets returns committed offsets in request order or, if all were requested, sorted by topic and partition.
// An unknown group has no offsets.
//
// If the request names a member of a consumer or streams group, it can fail with UNKNOWN_MEMBER_ID, or with
// STALE_MEMBER_EPOCH (ILLEGAL_GENERATION for a member that uses the classic protocol). Any other error is from
// coordinator.Do.
func (c *Coordinator) FetchOffsets(ctx context.Context, r *FetchRequest) ([]FetchedOffset, error) {
	return view(ctx, c, r.Group, func(m *StateMachine) ([]FetchedOffset, error) {
		return m.fetchOffsets(r)
	})
}

func (m *StateMachine) fetchOffsets(r *FetchRequest) ([]FetchedOffset, error) {
	g := m.groups[r.Group]
	if g != nil {
		err := g.checkFetch(r.Member, r.Epoch)
		if errors.Is(err, protocol.ErrGroupIdNotFound) {
			g, err = nil, nil
		}
		if err != nil {
			return nil, err
		}
	}
	if r.Partitions == nil {
		return m.fetchAll(g, r), nil
	}
	out := make([]FetchedOffset, len(r.Partitions))
	for i, p := range r.Partitions {
		out[i] = m.fetchOffset(g, r, p)
	}
	return out, nil
}

func (m *StateMachine) fetchOffset(g group, r *FetchRequest, p FetchPartition) FetchedOffset {
	out := FetchedOffset{Topic: p.Topic, Partition: p.Partition, Offset: -1, LeaderEpoch: -1}
	key := protocol.TopicPartition{Topic: p.Topic, Partition: p.Partition}
	if r.Stable && m.offsets.hasPending(r.Group, key) {
		out.Err = protocol.ErrUnstableOffsetCommit
		return out
	}
	o, ok := m.offsets.byGroup[r.Group][key]
	if !ok || isStaleTopicID(o.topicID, p.TopicID) {
		o, ok = m.findUnmoved(r.Group, p)
	}
	if g == nil || !ok || isHidden(m.options.Store.Image(), key, &o) {
		return out
	}
	out.Offset, out.LeaderEpoch, out.Metadata = o.offset, o.leaderEpoch, o.metadata
	if o.leaderEpoch == copiedEpoch {
		out.LeaderEpoch = -1
	}
	return out
}

// isStaleTopicID reports whether an offset was committed for an earlier topic with the same name.
func isStaleTopicID(committed, current protocol.UUID) bool {
	return committed != protocol.UUID{} && current != protocol.UUID{} && committed != current
}

func (m *StateMachine) fetchAll(g group, r *FetchRequest) []FetchedOffset {
	out := []FetchedOffset{}
	if g == nil {
		return out
	}
	image := m.options.Store.Image()
	for p, o := range m.offsets.byGroup[r.Group] {
		var id protocol.UUID
		if t := image.Topic(p.Topic); t != nil {
			id = t.ID
		}
		if isStaleTopicID(o.topicID, id) || isHidden(image, p, &o) || metadata.IsHiddenName(p.Topic) {
			continue
		}
		out = append(out, m.fetchOffset(g, r, FetchPartition{Topic: p.Topic, Partition: p.Partition}))
	}
	slices.SortFunc(out, func(a, b FetchedOffset) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}
