package client

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// GroupOffset is a group's position in a partition that it is assigned or has committed.
type GroupOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Current   *int64 `json:"current"` // committed offset, or a share group's start offset; null if none
	// End is the high watermark, or null if the leader did not return it or the topic was deleted.
	End *int64 `json:"end"`
	Lag *int64 `json:"lag"` // null if Current or End is null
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
}

// AddGroupOffsets fills in each group's offsets and lag for its committed and assigned partitions. It fails if a
// group's committed offsets or the end offsets cannot be fetched.
func AddGroupOffsets(ctx context.Context, adm Client, groups []Group) error {
	if len(groups) == 0 {
		return nil
	}
	var names []string
	for i := range groups {
		if groups[i].Type != GroupShare {
			names = append(names, groups[i].Group)
		}
	}
	committed := adm.FetchManyOffsets(ctx, names...)
	topics := kadm.TopicsSet{}
	for i := range groups {
		g := &groups[i]
		fetched := committed[g.Group]
		var lags map[string]map[int32]int64
		if g.Type == GroupShare {
			fetched.Fetched, lags, fetched.Err = fetchShareOffsets(ctx, adm, g.Group)
		}
		if fetched.Err != nil {
			return fmt.Errorf("group %s: %w", g.Group, fetched.Err)
		}
		g.Partitions = groupOffsets(fetched.Fetched, g.Members)
		for j, p := range g.Partitions {
			topics.Add(p.Topic, p.Partition)
			if lag, ok := lags[p.Topic][p.Partition]; ok {
				g.Partitions[j].Lag = &lag
			}
		}
	}
	if len(topics) == 0 {
		return nil
	}
	ends, err := adm.ListEndOffsets(ctx, topics.Topics()...)
	if err != nil && len(ends) == 0 {
		return err
	}
	for i := range groups {
		for j := range groups[i].Partitions {
			groups[i].Partitions[j].addEnd(ends)
		}
	}
	addLagSeconds(ctx, adm, groups)
	return nil
}

// groupOffsets lists the committed or assigned partitions, sorted, without end offsets.
func groupOffsets(committed kadm.OffsetResponses, members []GroupMember) []GroupOffset {
	owners := map[string]map[int32]string{}
	for _, m := range members {
		for _, t := range m.Assignment {
			if owners[t.Topic] == nil {
				owners[t.Topic] = map[int32]string{}
			}
			for _, p := range t.Partitions {
				if owners[t.Topic][p] != "" { // in a share group
					owners[t.Topic][p] += ","
				}
				owners[t.Topic][p] += m.Member
			}
		}
	}
	list := []GroupOffset{}
	committed.Each(func(o kadm.OffsetResponse) {
		p := GroupOffset{
			Topic: o.Topic, Partition: o.Partition, Metadata: o.Metadata,
			Member: owners[o.Topic][o.Partition],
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
		for partition, member := range partitions {
			list = append(list, GroupOffset{Topic: topic, Partition: partition, Member: member})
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
					Lag: addLag(nil, p.Lag),
				})
			case by == "group" && j == 0:
				lags = append(lags, Lag{Group: g.Group, Lag: addLag(nil, p.Lag)})
			default:
				lags[last].Lag = addLag(lags[last].Lag, p.Lag)
			}
		}
	}
	return addSeconds(lags, groups)
}

func addLag(sum, lag *int64) *int64 {
	switch {
	case lag == nil:
		return sum
	case sum == nil:
		return new(*lag)
	}
	return new(*sum + *lag)
}
