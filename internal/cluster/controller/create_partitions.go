package controller

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// CreatePartitions adds partitions to topics (KIP-195).
func (c *Client) CreatePartitions(ctx context.Context,
	m *protocol.CreatePartitionsRequest,
) *protocol.CreatePartitionsResponse {
	resp, err := send[*protocol.CreatePartitionsResponse](ctx, c, m, m.TimeoutMs)
	if err == nil {
		return resp
	}
	return rejectPartitions(m, err)
}

func rejectPartitions(m *protocol.CreatePartitionsRequest, err error) *protocol.CreatePartitionsResponse {
	resp := &protocol.CreatePartitionsResponse{}
	for i := range m.Topics {
		resp.Results = append(resp.Results, partitionsResult(m.Topics[i].Name, err))
	}
	return resp
}

func partitionsResult(topic string,
	err error,
) protocol.CreatePartitionsResponseCreatePartitionsTopicResult {
	code, text := protocol.CodeAndText(err)
	return protocol.CreatePartitionsResponseCreatePartitionsTopicResult{
		Name:      topic,
		ErrorCode: code, ErrorMessage: text,
	}
}

func (c *Controller) decideCreatePartitions(img *metadata.Image,
	m *protocol.CreatePartitionsRequest,
) ([]metadata.Record, *protocol.CreatePartitionsResponse) {
	records, resp := createPartitions(img, m, c.Broker(img), newPlacer(img, c.Rand, c.diskStates(img)))
	for i := range resp.Results {
		if t := &resp.Results[i]; t.ErrorCode == 0 && t.ErrorMessage != nil && !m.ValidateOnly {
			c.Logger.Warn("new partitions exceed broker disk budget", "reason", *t.ErrorMessage)
		}
	}
	return records, resp
}

// createPartitions processes a CreatePartitions request. A successful result may carry a warning that the topic
// exceeds a broker's disk budget (see diskBudget) and, with ValidateOnly, that its share on some brokers would
// shrink.
func createPartitions(img *metadata.Image, m *protocol.CreatePartitionsRequest,
	broker config.Lookup, place *placer,
) ([]metadata.Record, *protocol.CreatePartitionsResponse) {
	resp := &protocol.CreatePartitionsResponse{Results: []protocol.CreatePartitionsResponseCreatePartitionsTopicResult{}}
	counts := make(map[string]int)
	for i := range m.Topics {
		counts[m.Topics[i].Name]++
	}
	if err := CheckLimit(countAddedPartitions(img, m, counts), maxPartitionsPerRequest, "new partitions"); err != nil {
		return nil, rejectPartitions(m, err)
	}
	var records []metadata.Record
	budget := newDiskBudget(img, broker, place.spaces)
	policy := newTopicPolicy(img, broker)
	for i := range m.Topics {
		t := &m.Topics[i]
		switch counts[t.Name] {
		case 0: // already rejected as a duplicate
			continue
		case 1:
			var rs []metadata.Record
			err := img.CheckNotBeingCopied(t.Name)
			if err == nil {
				rs, err = growTopic(img, t, place, policy)
			}
			text := ""
			if err == nil {
				text, err = budget.admit(t.Name, rs)
			}
			if err == nil {
				policy.addPartitions(t.Name, rs)
			}
			if err == nil && m.ValidateOnly {
				text = strings.TrimSpace(text + " " + budget.shrinkWarning(t.Name, rs))
			} else if err == nil {
				records = append(records, rs...)
			}
			result := partitionsResult(t.Name, err)
			if text != "" {
				result.ErrorMessage = &text
			}
			resp.Results = append(resp.Results, result)
		default:
			counts[t.Name] = 0
			resp.Results = append(resp.Results, partitionsResult(t.Name,
				protocol.Reject(protocol.ErrInvalidRequest, "Duplicate topic name.")))
		}
	}
	return records, resp
}

// countAddedPartitions sums the new partitions of a request. It skips topics that are rejected
// individually, as duplicates or for their own count.
func countAddedPartitions(img *metadata.Image, m *protocol.CreatePartitionsRequest, counts map[string]int) (sum int) {
	for _, q := range m.Topics {
		if t := img.Topic(q.Name); t != nil && counts[q.Name] == 1 {
			if n := int(q.Count) - len(t.Partitions); n > 0 && n <= maxPartitionsPerRequest {
				sum += n
			}
		}
	}
	return sum
}

func growTopic(img *metadata.Image, q *protocol.CreatePartitionsRequestCreatePartitionsTopic,
	place *placer, policy *topicPolicy,
) ([]metadata.Record, error) {
	t := img.Topic(q.Name)
	if t == nil {
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	have, want := len(t.Partitions), int(q.Count)
	switch {
	case want == have:
		return nil, protocol.Reject(protocol.ErrInvalidPartitions,
			fmt.Sprintf("Topic already has %d partition(s).", have))
	case want < have:
		return nil, protocol.Reject(protocol.ErrInvalidPartitions,
			fmt.Sprintf("The topic %s currently has %d partition(s); %d would not be an increase.",
				q.Name, have, want))
	case want-have > maxPartitionsPerRequest:
		return nil, protocol.Reject(protocol.ErrPolicyViolation,
			"Excessively large number of additional partitions per request.")
	}
	if err := cmp.Or(checkMayGrow(t.Name), policy.checkGrowth(t.Name, have, want-have, q.Assignments != nil)); err != nil {
		return nil, err
	}
	added, err := addedReplicas(img, t, q, place, want-have)
	if err != nil {
		return nil, err
	}
	var records []metadata.Record
	var assigned []int32
	for i, replicas := range added {
		records = append(records, newPartition(img, t.ID, int32(have+i), replicas))
		if q.Assignments != nil {
			assigned = append(assigned, int32(have+i))
		}
	}
	return append(records, pinPartitions(img, t.ID, assigned)...), nil
}

// addedReplicas returns the replicas of the new partitions: the request's assignments or, without them, a placement
// with the target replication factor of partition 0.
func addedReplicas(img *metadata.Image, t *metadata.Topic,
	q *protocol.CreatePartitionsRequestCreatePartitionsTopic, place *placer,
	n int,
) ([][]metadata.BrokerID, error) {
	rf := len(t.Partitions[0].Replicas) - len(t.Partitions[0].Removing)
	if q.Assignments == nil {
		return place.placePartitions(n, rf, t.Partitions)
	}
	if len(q.Assignments) != n {
		return nil, protocol.Reject(protocol.ErrInvalidReplicaAssignment,
			fmt.Sprintf("Attempted to add %d additional partition(s), but only %d assignment(s) were specified.", n, len(q.Assignments)))
	}
	var out [][]metadata.BrokerID
	for i := range q.Assignments {
		replicas, err := checkReplicas(img, q.Assignments[i].BrokerIds, nil)
		if err != nil {
			return nil, err
		}
		if len(replicas) != rf {
			return nil, replicaCountError(len(replicas), rf)
		}
		if err := checkAnyAlive(img, int32(len(t.Partitions)+i), replicas); err != nil {
			return nil, err
		}
		out = append(out, replicas)
	}
	return out, nil
}
