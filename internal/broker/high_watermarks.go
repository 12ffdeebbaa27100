package broker

import (
	"context"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/replica"
)

// highWatermarkTimeout bounds the wait for the partition leaders.
const highWatermarkTimeout = 10 * time.Second

// highWatermark is a partition's high watermark, or the error that its leader returned.
type highWatermark struct {
	offset int64
	err    error
}

// highWatermarks requests the high watermarks of partitions, which must exist in img, from their leaders.
func (b *Broker) highWatermarks(ctx context.Context, img *metadata.Image,
	partitions []protocol.TopicPartition,
) map[protocol.TopicPartition]highWatermark {
	out := make(map[protocol.TopicPartition]highWatermark, len(partitions))
	requests := make(map[metadata.BrokerID]*protocol.ListOffsetsRequest)
	for _, tp := range partitions {
		out[tp] = highWatermark{err: protocol.ErrLeaderNotAvailable}
		leader := img.Topic(tp.Topic).Partitions[tp.Partition].Leader
		if leader == metadata.NoLeader {
			continue
		}
		if requests[leader] == nil {
			requests[leader] = &protocol.ListOffsetsRequest{}
		}
		requests[leader].Topics = append(requests[leader].Topics, protocol.ListOffsetsRequestListOffsetsTopic{
			Name:       tp.Topic,
			Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{{PartitionIndex: tp.Partition}},
		})
	}
	ctx, cancel := context.WithTimeout(ctx, highWatermarkTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for leader, request := range requests {
		wg.Go(func() {
			resp, err := b.Nodes.Call(ctx, leader, request)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for _, t := range resp.Message.(*protocol.ListOffsetsResponse).Topics {
				for _, p := range t.Partitions {
					result := highWatermark{offset: p.Offset}
					if p.ErrorCode != 0 {
						result.err = protocol.Error(p.ErrorCode)
					}
					out[protocol.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] = result
				}
			}
		})
	}
	wg.Wait()
	return out
}

// listHighWatermarks serves the inter-node ListOffsets of highWatermarks.
func (b *Broker) listHighWatermarks(_ context.Context, m *protocol.ListOffsetsRequest) *protocol.ListOffsetsResponse {
	resp := &protocol.ListOffsetsResponse{}
	for _, t := range m.Topics {
		out := protocol.ListOffsetsResponseListOffsetsTopicResponse{Name: t.Name}
		for _, p := range t.Partitions {
			result := protocol.ListOffsetsResponseListOffsetsPartitionResponse{PartitionIndex: p.PartitionIndex}
			part, err := b.Replicas.ByName(t.Name, p.PartitionIndex)
			if err == nil {
				var found replica.OffsetAt
				found, err = part.ListOffset(-1, -1, false) // the latest offset, in any leader epoch
				result.Offset = int64(found.Offset)
			}
			result.ErrorCode = b.code(err)
			out.Partitions = append(out.Partitions, result)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
