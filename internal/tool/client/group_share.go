package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeShareGroup describes a share group (KIP-932), without its offsets.
func describeShareGroup(ctx context.Context, to kmsg.Requestor, name string, coordinator int32) (Group, error) {
	resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{name}}).RequestWith(ctx, to)
	if err != nil || len(resp.Groups) != 1 {
		return Group{}, orMissingResult(err)
	}
	g := &resp.Groups[0]
	d := Group{
		Group: name, Type: GroupShare, State: g.GroupState, Coordinator: coordinator, ProtocolType: GroupShare,
		Assignor: g.Assignor, Epoch: &g.GroupEpoch, AssignmentEpoch: &g.AssignmentEpoch, Members: []GroupMember{},
	}
	for _, m := range g.Members {
		assigned := kadm.TopicsSet{}
		for _, t := range m.Assignment.TopicPartitions {
			assigned.Add(t.Topic, t.Partitions...)
		}
		partitions := sortedPartitions(assigned)
		d.Members = append(d.Members, GroupMember{
			Member: m.MemberID, Client: m.ClientID, Host: hostText(m.ClientHost), Protocol: GroupShare,
			Epoch: new(m.MemberEpoch), Topics: append([]string{}, slices.Sorted(slices.Values(m.SubscribedTopicNames))...),
			Assignment: partitions, Target: partitions,
		})
	}
	return d, CodeError(g.ErrorCode, g.ErrorMessage)
}

// orMissingResult returns err or, if it is nil, the error for a response that lacks the requested group.
func orMissingResult(err error) error {
	if err != nil {
		return err
	}
	return errors.New("group is missing from the response")
}

// fetchShareOffsets returns a share group's start offsets in the form of committed offsets, and the lags that the
// broker knows. These exclude the records after the start offset that are already acknowledged.
func fetchShareOffsets(ctx context.Context, to kmsg.Requestor,
	group string,
) (offsets kadm.OffsetResponses, lags map[string]map[int32]int64, err error) {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	resp, err := req.RequestWith(ctx, to)
	if err != nil || len(resp.Groups) != 1 {
		return nil, nil, orMissingResult(err)
	}
	offsets, lags = kadm.OffsetResponses{}, map[string]map[int32]int64{}
	for _, t := range resp.Groups[0].Topics {
		lags[t.Topic] = map[int32]int64{}
		for _, p := range t.Partitions {
			offsets.Add(kadm.OffsetResponse{
				Offset: kadm.Offset{Topic: t.Topic, Partition: p.Partition, At: p.StartOffset},
				Err:    CodeError(p.ErrorCode, p.ErrorMessage),
			})
			if p.ErrorCode == 0 && p.Lag >= 0 {
				lags[t.Topic][p.Partition] = p.Lag
			}
		}
	}
	return offsets, lags, CodeError(resp.Groups[0].ErrorCode, resp.Groups[0].ErrorMessage)
}

// alterShareOffsets sets a share group's start offsets and returns the results like a commit.
func alterShareOffsets(ctx context.Context, adm Client, group string, offsets kadm.Offsets) (kadm.OffsetResponses, error) {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group}
	for topic, partitions := range offsets {
		t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic}
		for p, o := range partitions {
			t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p, StartOffset: o.At})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		return nil, err
	}
	done := kadm.OffsetResponses{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			done.Add(kadm.OffsetResponse{
				Offset: kadm.Offset{Topic: t.Topic, Partition: p.Partition}, Err: CodeError(p.ErrorCode, p.ErrorMessage),
			})
		}
	}
	return done, CodeError(resp.ErrorCode, resp.ErrorMessage)
}

// deleteShareOffsets deletes a share group's state for whole topics. set holds all their partitions.
func deleteShareOffsets(ctx context.Context, adm Client, group string, scopes []TopicScope,
	set kadm.TopicsSet,
) (kadm.DeleteOffsetsResponses, error) {
	if err := checkWholeTopics(scopes); err != nil {
		return nil, err
	}
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group}
	for topic := range set {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
	}
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		return nil, err
	}
	done := kadm.DeleteOffsetsResponses{}
	for _, t := range resp.Topics {
		done[t.Topic] = map[int32]error{}
		for p := range set[t.Topic] {
			done[t.Topic][p] = CodeError(t.ErrorCode, t.ErrorMessage)
		}
	}
	return done, CodeError(resp.ErrorCode, resp.ErrorMessage)
}

// checkWholeTopics rejects a deletion of a share group's offsets that names partitions.
func checkWholeTopics(scopes []TopicScope) error {
	for _, s := range scopes {
		if s.Partitions != nil {
			return fmt.Errorf("a share group's offsets can be deleted only for whole topics: omit the partitions of %s", s.Topic)
		}
	}
	return nil
}
