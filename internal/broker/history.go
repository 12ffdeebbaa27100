package broker

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/monitor/history"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// historyCost is the memory of the longest history and of its encoding, in bytes, apart from the names.
const historyCost = 64 << 10

// describeHistory returns the history that a DescribeCluster request selects, if the client may describe its subject.
func (b *Broker) describeHistory(rq *Request, m *protocol.DescribeClusterRequest) (history.Series, error) {
	if err := rq.charge(historyCost); err != nil {
		return history.Series{}, err
	}
	switch name := m.HistoryName; m.HistoryScope {
	case protocol.HistoryOfBroker:
		if err := rq.check(toDescribeCluster, ""); err != nil {
			return history.Series{}, err
		}
		series := b.History.Broker()
		series.Ranks = slices.DeleteFunc(series.Ranks, func(r history.Rank) bool {
			needed := toDescribeTopic
			if r.IsGroup {
				needed = toDescribeGroup
			}
			return !rq.hasPermission(needed, r.Name) || rq.charge(2*len(r.Name)) != nil
		})
		return series, nil
	case protocol.HistoryOfTopic:
		if err := rq.check(toDescribeTopic, name); err != nil {
			return history.Series{}, err
		}
		return b.History.Topic(name), nil
	case protocol.HistoryOfGroup:
		if err := rq.check(toDescribeGroup, name); err != nil {
			return history.Series{}, err
		}
		var shard int32
		if offsets := rq.Image.Topic(group.Topic); offsets != nil {
			shard = coordinator.PartitionFor(name, len(offsets.Partitions))
		}
		return b.History.Group(name, shard), nil
	}
	return history.Series{}, protocol.Reject(protocol.ErrInvalidRequest, "The scope of the history is not known.")
}
