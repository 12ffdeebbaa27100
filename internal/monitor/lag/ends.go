package lag

import (
	"context"
	"sync"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

type (
	topicQuery      = protocol.ListOffsetsRequestListOffsetsTopic
	partitionQuery  = protocol.ListOffsetsRequestListOffsetsPartition
	topicResult     = protocol.ListOffsetsResponseListOffsetsTopicResponse
	partitionResult = protocol.ListOffsetsResponseListOffsetsPartitionResponse
)

// A Query requests the End of a partition.
type Query struct {
	Topic     string
	Partition int32
	AgeOffset int64 // the offset whose age is requested; negative for none
}

// An End is the result of a Query.
type End struct {
	Offset int64 // the high watermark
	Start  int64 // the log start offset
	AgeMs  int64 // see Meter.LookupAge; Unknown if it was not requested
	Err    error // the leader's error, or LEADER_NOT_AVAILABLE if there is no leader or it did not respond
}

// RequestEnds returns one result for each query, whose partition must exist in img. It sends one request to each
// leader, in which a partition appears once, and returns when all have responded or ctx ends.
func (m *Meter) RequestEnds(ctx context.Context, img *metadata.Image, queries []Query) []End {
	// A slot locates a query in the request to its leader, and in the response, which has the same order.
	type slot struct{ topic, age int }
	type leaderCall struct {
		request protocol.ListOffsetsRequest
		queries []int
	}
	ends := make([]End, len(queries))
	slots := make([]slot, len(queries))
	calls := make(map[metadata.BrokerID]*leaderCall)
	requested := make(map[*metadata.Partition]int, len(queries)) // the index in Topics
	for i, q := range queries {
		ends[i] = End{Offset: Unknown, Start: Unknown, AgeMs: Unknown, Err: protocol.ErrLeaderNotAvailable}
		p := img.Topic(q.Topic).Partitions[q.Partition]
		if p.Leader == metadata.NoLeader {
			continue
		}
		call := calls[p.Leader]
		if call == nil {
			call = new(leaderCall)
			calls[p.Leader] = call
		}
		call.queries = append(call.queries, i)
		index, isRequested := requested[p]
		if !isRequested {
			index = len(call.request.Topics)
			requested[p] = index
			call.request.Topics = append(call.request.Topics, topicQuery{
				Name: q.Topic, Partitions: []partitionQuery{{PartitionIndex: q.Partition}},
			})
		}
		slots[i] = slot{topic: index, age: -1}
		if q.AgeOffset >= 0 {
			partition := &call.request.Topics[index].Partitions[0]
			slots[i].age = len(partition.AgeOffsets)
			partition.AgeOffsets = append(partition.AgeOffsets, q.AgeOffset)
		}
	}

	var wg sync.WaitGroup
	for leader, call := range calls {
		wg.Go(func() {
			resp, err := m.Nodes.Call(ctx, leader, &call.request)
			if err != nil {
				return
			}
			topics := resp.Message.(*protocol.ListOffsetsResponse).Topics
			for _, i := range call.queries {
				if s := slots[i]; s.topic < len(topics) && len(topics[s.topic].Partitions) == 1 {
					ends[i] = decodeEnd(&topics[s.topic].Partitions[0], s.age)
				}
			}
		})
	}
	wg.Wait()
	return ends
}

// decodeEnd converts a leader's result. age is an index into its ages, or negative.
func decodeEnd(p *partitionResult, age int) End {
	if p.ErrorCode != 0 {
		return End{Offset: Unknown, Start: Unknown, AgeMs: Unknown, Err: protocol.Error(p.ErrorCode)}
	}
	end := End{Offset: p.Offset, Start: p.LogStartOffset, AgeMs: Unknown}
	if age >= 0 && age < len(p.AgesMs) {
		end.AgeMs = p.AgesMs[age]
	}
	return end
}
