package txn

import (
	"context"
	"errors"
	"sync"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// MarkerClient writes markers at the brokers that lead their partitions.
type MarkerClient struct {
	store *metadata.Store
	nodes rpc.Caller
}

// NewMarkerClient returns a MarkerClient, whose Write is what Options.WriteMarkers asks for.
func NewMarkerClient(store *metadata.Store, nodes rpc.Caller) *MarkerClient {
	return &MarkerClient{store: store, nodes: nodes}
}

// Write asks each leader once and returns an error for each partition, in their order: nil where
// the marker is committed or the partition is no more. A leader that moved, or isn't there, is an
// error as any other: the partition is to be looked up again.
func (c *MarkerClient) Write(ctx context.Context, m Markers) []error {
	errs := make([]error, len(m.Partitions))
	img := c.store.Image()
	byLeader := make(map[metadata.BrokerID][]int) // places in m.Partitions
	for i, p := range m.Partitions {
		leader, exists := leaderOf(img, p)
		switch {
		case !exists:
		case leader == metadata.NoLeader:
			errs[i] = protocol.ErrLeaderNotAvailable
		default:
			byLeader[leader] = append(byLeader[leader], i)
		}
	}
	var all sync.WaitGroup
	for leader, places := range byLeader {
		all.Go(func() { c.writeAt(ctx, leader, &m, places, errs) })
	}
	all.Wait()
	img = c.store.Image()
	for i, err := range errs {
		if errors.Is(err, protocol.ErrUnknownTopicOrPartition) {
			if _, exists := leaderOf(img, m.Partitions[i]); !exists {
				errs[i] = nil // deleted on the way
			}
		}
	}
	return errs
}

func leaderOf(img *metadata.Image, p Partition) (leader metadata.BrokerID, exists bool) {
	t := img.Topic(p.Topic)
	if t == nil || p.Index < 0 || int(p.Index) >= len(t.Partitions) {
		return metadata.NoLeader, false
	}
	return t.Partitions[p.Index].Leader, true
}

// writeAt asks one leader for the partitions at some places, and writes their errors there.
func (c *MarkerClient) writeAt(ctx context.Context, leader metadata.BrokerID, m *Markers,
	places []int, errs []error,
) {
	resp, err := c.nodes.Call(ctx, leader, markersRequest(m, places))
	codes := make(map[Partition]protocol.Error)
	if err == nil {
		codes = markerCodes(resp.Message.(*protocol.WriteTxnMarkersResponse))
	}
	for _, i := range places {
		code, answered := codes[m.Partitions[i]]
		switch {
		case err != nil:
			errs[i] = err
		case !answered:
			errs[i] = protocol.ErrUnknownServerError
		case code != 0:
			errs[i] = code
		}
	}
}

func markersRequest(m *Markers, places []int) *protocol.WriteTxnMarkersRequest {
	marker := protocol.WriteTxnMarkersRequestWritableTxnMarker{
		ProducerId: int64(m.Producer.ID), ProducerEpoch: int16(m.Producer.Epoch),
		TransactionResult: m.Commit, CoordinatorEpoch: int32(m.CoordinatorEpoch),
		TransactionVersion: int8(m.TransactionVersion),
	}
	at := make(map[string]int)
	for _, i := range places {
		p := m.Partitions[i]
		n, known := at[p.Topic]
		if !known {
			n = len(marker.Topics)
			at[p.Topic] = n
			marker.Topics = append(marker.Topics,
				protocol.WriteTxnMarkersRequestWritableTxnMarkerTopic{Name: p.Topic})
		}
		marker.Topics[n].PartitionIndexes = append(marker.Topics[n].PartitionIndexes, p.Index)
	}
	return &protocol.WriteTxnMarkersRequest{
		Markers: []protocol.WriteTxnMarkersRequestWritableTxnMarker{marker},
	}
}

// markerCodes are the codes of a response's partitions; it is for one marker.
func markerCodes(resp *protocol.WriteTxnMarkersResponse) map[Partition]protocol.Error {
	codes := make(map[Partition]protocol.Error)
	for i := range resp.Markers {
		for _, t := range resp.Markers[i].Topics {
			for _, p := range t.Partitions {
				codes[Partition{Topic: t.Name, Index: p.PartitionIndex}] = protocol.Error(p.ErrorCode)
			}
		}
	}
	return codes
}
