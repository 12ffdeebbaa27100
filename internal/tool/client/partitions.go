package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// PartitionState is one partition of `partition list --format json`.
type PartitionState struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"` // -1: none
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	Adding    []int32 `json:"adding"` // by a reassignment in progress
	Removing  []int32 `json:"removing"`
	MinISR    int     `json:"min_isr"` // effective min.insync.replicas
}

// Name returns the partition's name, such as "orders-3".
func (p *PartitionState) Name() string { return PartitionName(p.Topic, p.Partition) }

// IsOffline reports whether the partition has no leader.
func (p *PartitionState) IsOffline() bool { return p.Leader < 0 }

// IsUnderReplicated reports whether a replica is out of sync, apart from those that a reassignment is adding.
func (p *PartitionState) IsUnderReplicated() bool {
	return len(without(without(p.Replicas, p.Adding), p.ISR)) > 0
}

// IsUnderMinISR reports whether the partition rejects acks=all writes.
func (p *PartitionState) IsUnderMinISR() bool { return len(p.ISR) < p.MinISR }

// IsReassigning reports whether a reassignment is in progress.
func (p *PartitionState) IsReassigning() bool { return len(p.Adding)+len(p.Removing) > 0 }

// ListPartitions returns the partitions of the named topics, or of all topics, ordered by topic and partition. It fails
// if a request does, or with a named topic's error, such as kerr.UnknownTopicOrPartition.
func ListPartitions(ctx context.Context, adm Client, names ...string) ([]PartitionState, error) {
	return listPartitions(ctx, adm, names, false)
}

// listPartitions implements ListPartitions. With requireAll, a Jocko broker fails if ACLs hide a topic from the client.
func listPartitions(ctx context.Context, adm Client, names []string, requireAll bool) ([]PartitionState, error) {
	meta, source, err := requestMetadataWithSource(ctx, adm, names)
	if err != nil {
		return nil, err
	}
	names = nil
	for _, t := range meta.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return nil, fmt.Errorf("topic %s: %w", *t.Topic, err)
		}
		names = append(names, *t.Topic)
	}
	minISRs, err := DescribeMinISRs(ctx, adm, names)
	if err != nil {
		return nil, err
	}
	moves, err := listReassignments(ctx, source, requireAll)
	if err != nil {
		return nil, err
	}
	all := []PartitionState{}
	for _, t := range meta.Topics {
		for _, p := range t.Partitions {
			s := PartitionState{Topic: *t.Topic, Partition: p.Partition, Leader: p.Leader, Replicas: orEmpty(p.Replicas), ISR: orEmpty(p.ISR)}
			move := moves[protocol.TopicPartition{Topic: s.Topic, Partition: s.Partition}]
			s.Adding, s.Removing = orEmpty(move.AddingReplicas), orEmpty(move.RemovingReplicas)
			s.MinISR = config.MinISR(minISRs[s.Topic], len(without(s.Replicas, s.Adding)))
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b PartitionState) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all, nil
}

// requestMetadataWithSource returns the metadata of the named topics, or of all, and the broker that has sent it.
func requestMetadataWithSource(ctx context.Context, adm Client, names []string) (*kmsg.MetadataResponse, *kgo.Broker, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	type sourced struct {
		response kmsg.Response
		source   *kgo.Broker
	}
	usual := func() (sourced, error) {
		shard := adm.Wire.RequestSharded(ctx, copyRequest(req))[0]
		return sourced{shard.Resp, adm.Wire.Broker(int(shard.Meta.NodeID))}, shard.Err
	}
	result, err := withFailover(ctx, adm, usual, func(b *kgo.Broker) (sourced, error) {
		resp, err := b.Request(ctx, copyRequest(req))
		return sourced{resp, b}, err
	})
	if err != nil {
		return nil, nil, err
	}
	return result.response.(*kmsg.MetadataResponse), result.source, nil
}

// DescribeMinISRs returns each topic's min.insync.replicas. It fails like DescribeConfigs.
func DescribeMinISRs(ctx context.Context, adm Client, topics []string) (map[string]int, error) {
	values := make(map[string]int, len(topics))
	for batch := range slices.Chunk(topics, 1000) {
		found, err := DescribeConfigs(ctx, adm, topicResources(batch), []string{config.MinInsyncReplicas.Name}, false)
		if err != nil {
			return nil, err
		}
		for i := range found {
			for _, e := range found[i].Configs {
				values[batch[i]], _ = strconv.Atoi(e.ValueText()) // 0 selects Jocko's default
			}
		}
	}
	return values, nil
}

type reassignment = protocol.ListPartitionReassignmentsResponseOngoingPartitionReassignment

// listReassignments returns the reassignments in progress. It sends the request to the given broker, because kgo would
// wait for a controller.
func listReassignments(ctx context.Context, broker *kgo.Broker, requireAll bool,
) (map[protocol.TopicPartition]reassignment, error) {
	req := protocol.NewListPartitionReassignmentsRequest()
	req.RequireAllTopics = requireAll
	var resp protocol.ListPartitionReassignmentsResponse
	if err := sendExtended(ctx, broker, req, &resp); err != nil {
		return nil, err
	}
	moves := make(map[protocol.TopicPartition]reassignment)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			moves[protocol.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] = p
		}
	}
	return moves, CodeError(resp.ErrorCode, resp.ErrorMessage)
}

// Election is one partition of `partition elect --format json`.
type Election struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Leader    int32  `json:"previous_leader"` // -1: none
	Result    string `json:"result"`          // planned, elected, not needed or failed
	Error     string `json:"error,omitempty"`
}

// ElectLeaders elects the preferred leader of the partitions that have another one or, with unclean, any replica of
// those that have none (KIP-460). It returns one result for each such partition. It fails if the request does. The
// error of an election is in its result. A dry run predicts these errors from the state of the replicas and brokers.
func ElectLeaders(ctx context.Context, adm Client, partitions []PartitionState, unclean, dryRun bool) ([]Election, error) {
	elections, how := []Election{}, kadm.ElectPreferredReplica
	if unclean {
		how = kadm.ElectLiveReplica
	}
	var affected []PartitionState
	for _, p := range partitions {
		if p.IsOffline() || !unclean && p.Leader != p.Replicas[0] {
			elections = append(elections, Election{Topic: p.Topic, Partition: p.Partition, Leader: p.Leader, Result: ResultPlanned})
			affected = append(affected, p)
		}
	}
	if len(elections) == 0 {
		return elections, CheckController(ctx, adm) // without one, the leaders are only the last known ones
	}
	if dryRun {
		return elections, checkElections(ctx, adm, elections, affected, unclean)
	}
	for batch := range slices.Chunk(elections, 500) {
		var set kadm.TopicsSet
		for _, e := range batch {
			set.Add(e.Topic, e.Partition)
		}
		results, err := adm.ElectLeaders(ctx, how, set)
		if err != nil {
			return nil, err
		}
		for i := range batch {
			switch e, r := &batch[i], results[batch[i].Topic][batch[i].Partition]; {
			case r.Err == nil:
				e.Result = "elected"
			case errors.Is(r.Err, kerr.ElectionNotNeeded):
				e.Result = "not needed"
			default:
				e.Result, e.Error = "failed", ErrorText(WithMessage(r.Err, r.ErrMessage))
			}
		}
	}
	return elections, nil
}
