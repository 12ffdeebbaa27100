package admin

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/monitor/history"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// describeHealth names unhealthy partitions without checking their ACLs, like DescribeLogDirs. It withholds who uses a topic.
func (s *Service) describeHealth(ctx context.Context, rq Request, _ *protocol.DescribeHealthRequest,
) (*protocol.DescribeHealthResponse, error) {
	report, err := s.CheckHealth(ctx)
	if err != nil {
		return nil, err
	}
	encoded := report.Encode()
	for _, cause := range encoded.Causes {
		for i := range cause.Subjects {
			subject := &cause.Subjects[i]
			isAboutUse := subject.Topic != "" && subject.Partition < 0
			if isAboutUse && !rq.Has(toDescribeTopic, subject.Topic) {
				subject.Topic, subject.Detail = "", "it concerns a topic that you may not describe"
			}
		}
	}
	return &protocol.DescribeHealthResponse{Report: encoded}, nil
}

// historyCost is the memory of the longest history and of its encoding, in bytes, apart from the names.
const historyCost = 64 << 10

func (s *Service) describeHistory(_ context.Context, rq Request, m *protocol.DescribeHistoryRequest,
) (*protocol.DescribeHistoryResponse, error) {
	if err := rq.Charge(historyCost); err != nil {
		return nil, err
	}
	switch m.Scope {
	case protocol.HistoryOfBroker:
		if err := rq.Check(toDescribeCluster, ""); err != nil {
			return nil, err
		}
		series := s.History.Broker()
		series.Ranks = slices.DeleteFunc(series.Ranks, func(r history.Rank) bool {
			needed := toDescribeTopic
			if r.IsGroup {
				needed = toDescribeGroup
			}
			return !rq.Has(needed, r.Name) || rq.Charge(2*len(r.Name)) != nil
		})
		return &series, nil
	case protocol.HistoryOfTopic:
		if err := rq.Check(toDescribeTopic, m.Name); err != nil {
			return nil, err
		}
		return new(s.History.Topic(m.Name)), nil
	case protocol.HistoryOfGroup:
		if err := rq.Check(toDescribeGroup, m.Name); err != nil {
			return nil, err
		}
		var shard int32
		if offsets := rq.Image().Topic(group.Topic); offsets != nil {
			shard = coordinator.PartitionFor(m.Name, len(offsets.Partitions))
		}
		return new(s.History.Group(m.Name, shard)), nil
	}
	return nil, protocol.Reject(protocol.ErrInvalidRequest, "The scope of the history is not known.")
}
