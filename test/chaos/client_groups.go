package chaos

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Committed returns a group's committed offsets, or -1 where there is none. It ignores offsets in open transactions. It
// fails like Call, or if the group or a partition has an error code.
func (c *Client) Committed(group, topic string, partitions int32) ([]int64, error) {
	t := protocol.OffsetFetchRequestTopics{Name: topic}
	for i := range partitions {
		t.PartitionIndexes = append(t.PartitionIndexes, i)
	}
	rq := protocol.OffsetFetchRequest{Groups: []protocol.OffsetFetchRequestGroup{{
		GroupId: group, MemberEpoch: -1, Topics: []protocol.OffsetFetchRequestTopics{t},
	}}}
	var rs protocol.OffsetFetchResponse
	if err := c.Call(&rq, 8, &rs); err != nil {
		return nil, err
	}
	if len(rs.Groups) != 1 || rs.Groups[0].ErrorCode != 0 {
		return nil, fmt.Errorf("OffsetFetch of %s: %+v", group, rs)
	}
	out := make([]int64, partitions)
	for _, t := range rs.Groups[0].Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return nil, CodeError(p.ErrorCode)
			}
			out[p.PartitionIndex] = p.CommittedOffset
		}
	}
	return out, nil
}

const groupResource = 32

// SetGroupConfig sets one config of a group. It fails like Call, or with the response's protocol.Error.
func (c *Client) SetGroupConfig(group, key, value string) error {
	var rs protocol.IncrementalAlterConfigsResponse
	rq := protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: groupResource, ResourceName: group,
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{
			Name:  key,
			Value: &value,
		}},
	}}}
	if err := c.Call(&rq, 1, &rs); err != nil {
		return err
	}
	return CodeError(rs.Responses[0].ErrorCode)
}

// DescribeGroup describes a group that uses the given protocol. It fails like Call, or with the response's
// protocol.Error.
func (c *Client) DescribeGroup(group string, kind ProtocolKind) (GroupView, error) {
	if kind == ConsumerGroup {
		return c.DescribeConsumer(group)
	}
	return c.DescribeClassic(group)
}

// DescribeClassic describes a classic group. It fails like Call, or with the response's protocol.Error.
func (c *Client) DescribeClassic(group string) (GroupView, error) {
	var rs protocol.DescribeGroupsResponse
	if err := c.Call(&protocol.DescribeGroupsRequest{Groups: []string{group}}, 5, &rs); err != nil {
		return GroupView{}, err
	}
	g := rs.Groups[0]
	v := GroupView{state: g.GroupState, Epoch: -1}
	for _, m := range g.Members {
		v.Members = append(v.Members, GroupMemberView{
			ID:         m.MemberId,
			Partitions: classicAssignment(m.MemberAssignment),
		})
	}
	return v, CodeError(g.ErrorCode)
}

// DescribeConsumer describes a KIP-848 consumer group. It fails like Call, or with the response's protocol.Error.
func (c *Client) DescribeConsumer(group string) (GroupView, error) {
	var rs protocol.ConsumerGroupDescribeResponse
	if err := c.Call(&protocol.ConsumerGroupDescribeRequest{GroupIds: []string{group}}, 0,
		&rs); err != nil {
		return GroupView{}, err
	}
	g := rs.Groups[0]
	v := GroupView{state: g.GroupState, Epoch: g.GroupEpoch}
	for _, m := range g.Members {
		w := GroupMemberView{ID: m.MemberId, Epoch: m.MemberEpoch}
		for _, t := range m.Assignment.TopicPartitions {
			w.Partitions = append(w.Partitions, t.Partitions...)
		}
		v.Members = append(v.Members, w)
	}
	return v, CodeError(g.ErrorCode)
}
