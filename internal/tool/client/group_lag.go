package client

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/monitor/health"
)

// GroupOffset is a group's position in a partition that it is assigned or has committed.
type GroupOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Current   *int64 `json:"current"` // committed offset, or a share group's start offset; null if none
	// End is the high watermark, or null if the leader did not return it or the topic was deleted.
	End *int64 `json:"end"`
	Lag *int64 `json:"lag"` // the offsets that the group can still read; null if Current or End is null
	// DeletedUnread counts the offsets from Current to the log start offset, which were deleted before the group read them.
	DeletedUnread int64 `json:"deleted_unread,omitempty"`
	// LagSeconds is the age of the oldest unread record: 0 without lag, and null if unknown.
	LagSeconds *float64 `json:"lag_seconds"`
	Metadata   string   `json:"metadata"`
	Member     string   `json:"member"` // assigned members, separated by commas; empty if none
	Error      string   `json:"error,omitempty"`
}

// Lag is one element of `group lag --format json`. Sums omit the partition, or both topic and partition.
type Lag struct {
	Group      string   `json:"group"`
	Topic      string   `json:"topic,omitempty"`
	Partition  *int32   `json:"partition,omitempty"`
	Current    *int64   `json:"current,omitempty"`
	End        *int64   `json:"end,omitempty"`
	LagSeconds *float64 `json:"lag_seconds"` // see MaxLagSeconds
	Lag        *int64   `json:"lag"`         // null if unknown; sums skip unknown partitions
	// DeletedUnread is the sum of GroupOffset.DeletedUnread.
	DeletedUnread int64 `json:"deleted_unread,omitempty"`
	// Partial is set if the lag of a partition is missing because its broker is unavailable. A sum is then a lower bound.
	Partial bool `json:"partial,omitempty"`
}

// AddGroupOffsets fills in each group's offsets and lag for its committed and assigned partitions. It returns an
// *Incomplete if coordinators or leaders are unavailable. It fails if a coordinator rejects the request for a group.
// Either error may match ErrTooLarge.
func AddGroupOffsets(ctx context.Context, adm Client, groups []Group) error {
	var incomplete Incomplete
	memory := adm.newBudget()
	committed, err := fetchCommittedOffsets(ctx, adm, memory, groups)
	if err := incomplete.Absorb(err); err != nil {
		return err
	}
	var partitions []health.PartitionID
	for i := range groups {
		g := &groups[i]
		fetched, isAvailable := committed[g.Group]
		if fetched.err != nil {
			return fmt.Errorf("group %s: %w", g.Group, fetched.err)
		}
		if err := memory.charge(estimateRows(fetched.value.offsets, g.Members)); err != nil {
			return fmt.Errorf("group %s: %w", g.Group, err)
		}
		g.Partial = !isAvailable
		g.Partitions = groupOffsets(fetched.value.offsets, g.Members)
		for j, p := range g.Partitions {
			partitions = append(partitions, health.PartitionID{Topic: p.Topic, Partition: p.Partition})
			if lag, ok := fetched.value.lags[p.Topic][p.Partition]; ok {
				g.Partitions[j].Lag = &lag
			}
		}
	}
	ends, err := ListLeaderOffsets(ctx, adm, partitions, At(AtLatest), 0)
	if err := incomplete.Absorb(err); err != nil {
		return err
	}
	for i := range groups {
		g := &groups[i]
		for j := range g.Partitions {
			p := &g.Partitions[j]
			p.addEnd(ends)
			_, isAvailable := ends.Lookup(p.Topic, p.Partition)
			g.Partial = g.Partial || !isAvailable
		}
	}
	if err := incomplete.Absorb(subtractDeleted(ctx, adm, groups)); err != nil {
		return err
	}
	addLagSeconds(ctx, adm, groups)
	return incomplete.Err()
}

// subtractDeleted moves the offsets below the log start offset from each Lag to DeletedUnread. It fails like ListLeaderOffsets.
// A Lag whose start offset is unavailable stays unchanged.
func subtractDeleted(ctx context.Context, adm Client, groups []Group) error {
	lagging := make(map[health.PartitionID][]*GroupOffset)
	for i := range groups {
		for j := range groups[i].Partitions {
			p := &groups[i].Partitions[j]
			if p.Current != nil && p.End != nil && *p.Current < *p.End {
				id := health.PartitionID{Topic: p.Topic, Partition: p.Partition}
				lagging[id] = append(lagging[id], p)
			}
		}
	}
	if len(lagging) == 0 {
		return nil
	}
	starts, err := ListLeaderOffsets(ctx, adm, slices.Collect(maps.Keys(lagging)), At(AtEarliest), 0)
	for id, positions := range lagging {
		start, isListed := starts.Lookup(id.Topic, id.Partition)
		for _, p := range positions {
			if isListed && start.Err == nil && *p.Current < start.Offset {
				p.DeletedUnread = start.Offset - *p.Current
				p.Lag = new(min(*p.Lag, max(*p.End-start.Offset, 0))) // a share group's lag may already be lower
			}
		}
	}
	return err
}

// estimateRows returns the bytes to charge for groupOffsets. Each row of an assigned partition repeats names that the
// member chose.
func estimateRows(committed kadm.OffsetResponses, members []GroupMember) (bytes int) {
	for _, partitions := range committed {
		bytes += len(partitions) * rowBytes
	}
	for _, m := range members {
		for _, t := range m.Assignment {
			bytes += len(t.Partitions) * (rowBytes + len(t.Topic) + len(m.Member))
		}
	}
	return bytes
}

// groupOffsets lists the committed or assigned partitions, sorted, without end offsets.
func groupOffsets(committed kadm.OffsetResponses, members []GroupMember) []GroupOffset {
	owners := map[string]map[int32][]string{} // a partition of a share group has several
	for _, m := range members {
		for _, t := range m.Assignment {
			if owners[t.Topic] == nil {
				owners[t.Topic] = map[int32][]string{}
			}
			for _, p := range t.Partitions {
				owners[t.Topic][p] = append(owners[t.Topic][p], m.Member)
			}
		}
	}
	list := []GroupOffset{}
	committed.Each(func(o kadm.OffsetResponse) {
		p := GroupOffset{
			Topic: o.Topic, Partition: o.Partition, Metadata: o.Metadata,
			Member: strings.Join(owners[o.Topic][o.Partition], ","),
		}
		switch {
		case o.Err != nil:
			p.Error = o.Err.Error()
		case o.At >= 0:
			p.Current = new(o.At)
		}
		delete(owners[o.Topic], o.Partition)
		list = append(list, p)
	})
	for topic, partitions := range owners {
		for partition, ids := range partitions {
			list = append(list, GroupOffset{Topic: topic, Partition: partition, Member: strings.Join(ids, ",")})
		}
	}
	slices.SortFunc(list, func(a, b GroupOffset) int {
		return compareTopicPartitions(a.Topic, a.Partition, b.Topic, b.Partition)
	})
	return list
}

func (p *GroupOffset) addEnd(ends kadm.ListedOffsets) {
	end, ok := ends.Lookup(p.Topic, p.Partition)
	if !ok || end.Err != nil {
		return
	}
	p.End = new(end.Offset)
	if p.Current != nil && p.Lag == nil {
		p.Lag = new(max(end.Offset-*p.Current, 0)) // a client may commit any offset
	}
}

// LagsBy returns the lag of each partition, or the sums by topic or by group.
func LagsBy(by string, groups []Group) []Lag {
	lags := []Lag{}
	for i := range groups {
		g := &groups[i]
		for j := range g.Partitions {
			p := &g.Partitions[j]
			switch last := len(lags) - 1; {
			case by == "partition":
				lags = append(lags, Lag{
					Group: g.Group, Topic: p.Topic, Partition: &p.Partition, Current: p.Current, End: p.End, Lag: p.Lag,
				})
			case by == "topic" && (last < 0 || lags[last].Group != g.Group ||
				lags[last].Topic != p.Topic):
				lags = append(lags, Lag{
					Group: g.Group, Topic: p.Topic,
					Lag: addKnown(nil, p.Lag),
				})
			case by == "group" && j == 0:
				lags = append(lags, Lag{Group: g.Group, Lag: addKnown(nil, p.Lag)})
			default:
				lags[last].Lag = addKnown(lags[last].Lag, p.Lag)
			}
			lags[len(lags)-1].DeletedUnread += p.DeletedUnread
			if g.Partial && p.Lag == nil {
				lags[len(lags)-1].Partial = true
			}
		}
	}
	return addSeconds(lags, groups)
}
