package share

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Initialize is the remote form of Coordinator.Initialize.
func (c *Client) Initialize(ctx context.Context, entries []Entry) {
	c.call(ctx, entries, codec{encode: encodeInitialize, decode: decodeInitialize})
}

func encodeInitialize(group string, entries []*Entry) protocol.Message {
	m := &protocol.InitializeShareGroupStateRequest{GroupId: group}
	for _, e := range entries {
		m.Topics = append(m.Topics, protocol.InitializeShareGroupStateRequestInitializeStateData{
			TopicId: e.TopicID,
			Partitions: []protocol.InitializeShareGroupStateRequestPartitionData{{
				Partition: e.Partition, StateEpoch: e.StateEpoch, StartOffset: e.StartOffset,
				CoordinatorEpoch: e.CoordinatorEpoch,
			}},
		})
	}
	return m
}

func decodeInitialize(response protocol.Message) (results []Entry) {
	for _, t := range response.(*protocol.InitializeShareGroupStateResponse).Results {
		for _, p := range t.Partitions {
			results = append(results, Entry{Err: errorOf(p.ErrorCode, p.ErrorMessage)})
		}
	}
	return results
}

// Read is the remote form of Coordinator.Read.
func (c *Client) Read(ctx context.Context, entries []Entry) {
	c.call(ctx, entries, codec{encode: encodeRead, decode: decodeRead, reads: true})
}

func encodeRead(group string, entries []*Entry) protocol.Message {
	m := &protocol.ReadShareGroupStateRequest{GroupId: group}
	for _, e := range entries {
		m.Topics = append(m.Topics, protocol.ReadShareGroupStateRequestReadStateData{
			TopicId: e.TopicID,
			Partitions: []protocol.ReadShareGroupStateRequestPartitionData{{
				Partition: e.Partition, LeaderEpoch: e.LeaderEpoch,
			}},
		})
	}
	return m
}

func decodeRead(response protocol.Message) (results []Entry) {
	for _, t := range response.(*protocol.ReadShareGroupStateResponse).Results {
		for _, p := range t.Partitions {
			results = append(results, Entry{Err: errorOf(p.ErrorCode, p.ErrorMessage), State: State{
				StateEpoch: p.StateEpoch, StartOffset: p.StartOffset,
				Batches: ConvertBatches[Batch](p.StateBatches),
			}})
		}
	}
	return results
}

// Write is the remote form of Coordinator.Write.
func (c *Client) Write(ctx context.Context, entries []Entry) {
	c.call(ctx, entries, codec{encode: encodeWrite, decode: decodeWrite})
}

func encodeWrite(group string, entries []*Entry) protocol.Message {
	m := &protocol.WriteShareGroupStateRequest{GroupId: group}
	for _, e := range entries {
		m.Topics = append(m.Topics, protocol.WriteShareGroupStateRequestWriteStateData{
			TopicId: e.TopicID,
			Partitions: []protocol.WriteShareGroupStateRequestPartitionData{{
				Partition: e.Partition, StateEpoch: e.StateEpoch, LeaderEpoch: e.LeaderEpoch,
				StartOffset: e.StartOffset, DeliveryCompleteCount: e.DeliveryCompleteCount,
				StateBatches: ConvertBatches[protocol.WriteShareGroupStateRequestStateBatch](e.Batches),
			}},
		})
	}
	return m
}

func decodeWrite(response protocol.Message) (results []Entry) {
	for _, t := range response.(*protocol.WriteShareGroupStateResponse).Results {
		for _, p := range t.Partitions {
			results = append(results, Entry{Err: errorOf(p.ErrorCode, p.ErrorMessage)})
		}
	}
	return results
}

// Delete is the remote form of Coordinator.Delete.
func (c *Client) Delete(ctx context.Context, entries []Entry) {
	c.call(ctx, entries, codec{encode: encodeDelete, decode: decodeDelete})
}

func encodeDelete(group string, entries []*Entry) protocol.Message {
	m := &protocol.DeleteShareGroupStateRequest{GroupId: group}
	for _, e := range entries {
		m.Topics = append(m.Topics, protocol.DeleteShareGroupStateRequestDeleteStateData{
			TopicId: e.TopicID,
			Partitions: []protocol.DeleteShareGroupStateRequestPartitionData{{
				Partition: e.Partition, StateEpoch: e.StateEpoch, CoordinatorEpoch: e.CoordinatorEpoch,
			}},
		})
	}
	return m
}

func decodeDelete(response protocol.Message) (results []Entry) {
	for _, t := range response.(*protocol.DeleteShareGroupStateResponse).Results {
		for _, p := range t.Partitions {
			results = append(results, Entry{Err: errorOf(p.ErrorCode, p.ErrorMessage)})
		}
	}
	return results
}

// ReadSummary is the remote form of Coordinator.ReadSummary.
func (c *Client) ReadSummary(ctx context.Context, entries []Entry) {
	c.call(ctx, entries, codec{encode: encodeReadSummary, decode: decodeReadSummary, reads: true})
}

func encodeReadSummary(group string, entries []*Entry) protocol.Message {
	m := &protocol.ReadShareGroupStateSummaryRequest{GroupId: group}
	for _, e := range entries {
		m.Topics = append(m.Topics, protocol.ReadShareGroupStateSummaryRequestReadStateSummaryData{
			TopicId: e.TopicID,
			Partitions: []protocol.ReadShareGroupStateSummaryRequestPartitionData{{
				Partition: e.Partition, LeaderEpoch: e.LeaderEpoch, MinStateEpoch: e.StateEpoch,
			}},
		})
	}
	return m
}

func decodeReadSummary(response protocol.Message) (results []Entry) {
	for _, t := range response.(*protocol.ReadShareGroupStateSummaryResponse).Results {
		for _, p := range t.Partitions {
			results = append(results, Entry{Err: errorOf(p.ErrorCode, p.ErrorMessage), State: State{
				StateEpoch: p.StateEpoch, LeaderEpoch: p.LeaderEpoch, StartOffset: p.StartOffset,
				DeliveryCompleteCount: p.DeliveryCompleteCount,
			}})
		}
	}
	return results
}
