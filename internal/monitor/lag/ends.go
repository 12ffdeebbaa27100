package lag

import (
	"context"
	"iter"
	"slices"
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
	table := m.requestEndTable(ctx, img, slices.Values(queries))
	ends := make([]End, len(queries))
	for i, q := range queries {
		ends[i] = table.find(q)
	}
	return ends
}

// An endTable holds the leaders' responses by partition. Unlike a list of Ends, it needs only a few bytes for each query.
type endTable struct {
	img        *metadata.Image
	partitions map[*metadata.Partition]*partitionEnd
}

type partitionEnd struct {
	topic      string
	ageCount   int              // of the queries that request an age
	ageOffsets []int64          // ascending and distinct
	result     *partitionResult // nil unless the leader has responded
}

func (t endTable) findPartition(q Query) *metadata.Partition {
	return t.img.Topic(q.Topic).Partitions[q.Partition]
}

// requestEndTable is like RequestEnds. It iterates over the queries twice.
func (m *Meter) requestEndTable(ctx context.Context, img *metadata.Image, queries iter.Seq[Query]) endTable {
	t := newEndTable(img, queries)
	type leaderCall struct {
		request protocol.ListOffsetsRequest
		ends    []*partitionEnd // in the order of the request, which the response keeps
	}
	calls := make(map[metadata.BrokerID]*leaderCall)
	for p, end := range t.partitions {
		if p.Leader == metadata.NoLeader {
			continue
		}
		if calls[p.Leader] == nil {
			calls[p.Leader] = new(leaderCall)
		}
		call := calls[p.Leader]
		call.ends = append(call.ends, end)
		call.request.Topics = append(call.request.Topics, topicQuery{
			Name: end.topic, Partitions: []partitionQuery{{PartitionIndex: p.ID, AgeOffsets: end.ageOffsets}},
		})
	}
	var wg sync.WaitGroup
	for leader, call := range calls {
		wg.Go(func() {
			resp, err := m.Nodes.Call(ctx, leader, &call.request)
			if err != nil {
				return
			}
			topics := resp.Message.(*protocol.ListOffsetsResponse).Topics
			for i, end := range call.ends {
				if i < len(topics) && len(topics[i].Partitions) == 1 {
					end.result = &topics[i].Partitions[0]
				}
			}
		})
	}
	wg.Wait()
	return t
}

// newEndTable returns a table without results.
func newEndTable(img *metadata.Image, queries iter.Seq[Query]) endTable {
	t := endTable{img, make(map[*metadata.Partition]*partitionEnd)}
	for q := range queries {
		p := t.findPartition(q)
		if t.partitions[p] == nil {
			t.partitions[p] = &partitionEnd{topic: q.Topic}
		}
		if q.AgeOffset >= 0 {
			t.partitions[p].ageCount++
		}
	}
	for q := range queries {
		if q.AgeOffset >= 0 {
			end := t.partitions[t.findPartition(q)]
			end.ageOffsets = append(slices.Grow(end.ageOffsets, end.ageCount-len(end.ageOffsets)), q.AgeOffset)
		}
	}
	for _, end := range t.partitions {
		slices.Sort(end.ageOffsets)
		end.ageOffsets = slices.Compact(end.ageOffsets)
	}
	return t
}

// find returns the result of one of the table's queries.
func (t endTable) find(q Query) End {
	p := t.partitions[t.findPartition(q)]
	if p.result == nil {
		return End{Offset: Unknown, Start: Unknown, AgeMs: Unknown, Err: protocol.ErrLeaderNotAvailable}
	}
	if p.result.ErrorCode != 0 {
		return End{Offset: Unknown, Start: Unknown, AgeMs: Unknown, Err: protocol.Error(p.result.ErrorCode)}
	}
	end := End{Offset: p.result.Offset, Start: p.result.LogStartOffset, AgeMs: Unknown}
	if i, isRequested := slices.BinarySearch(p.ageOffsets, q.AgeOffset); isRequested && i < len(p.result.AgesMs) {
		end.AgeMs = p.result.AgesMs[i]
	}
	return end
}
