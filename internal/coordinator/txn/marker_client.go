package txn

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// MarkerClient sends transaction markers to partition leaders.
type MarkerClient struct {
	store *metadata.Store
	nodes rpc.Caller
	// sequence is the last Markers.Sequence. A restart, which resets it, also starts new coordinator epochs.
	sequence atomic.Int64
}

// NewMarkerClient returns a MarkerClient. Its Write method serves as Options.WriteMarkers.
func NewMarkerClient(store *metadata.Store, nodes rpc.Caller) *MarkerClient {
	return &MarkerClient{store: store, nodes: nodes}
}

// Write sends one request to each leader and returns one error per partition, in order. The error is nil if the
// marker is committed or the partition was deleted. A changed or missing leader is an ordinary error; the caller's
// retry looks it up again.
func (c *MarkerClient) Write(ctx context.Context, m Markers) []error {
	img := c.store.Image()
	all, origins := addDeletedPartitions(img, m)
	errs := c.write(ctx, img, all)
	for i, err := range errs[len(m.Partitions):] {
		if err != nil && !errors.Is(err, protocol.ErrInvalidProducerEpoch) { // That error means that the transaction has ended there.
			errs[origins[i]] = err
		}
	}
	return errs[:len(m.Partitions)]
}

// write is Write for exactly the given partitions.
func (c *MarkerClient) write(ctx context.Context, img *metadata.Image, m Markers) []error {
	errs := make([]error, len(m.Partitions))
	m.TopicIDs = make(map[string]protocol.UUID)
	byLeader := make(map[metadata.BrokerID][]int) // indexes into m.Partitions
	for i, p := range m.Partitions {
		leader, exists := leaderOf(img, p)
		switch {
		case !exists:
		case leader == metadata.NoLeader:
			errs[i] = protocol.ErrLeaderNotAvailable
		default:
			m.TopicIDs[p.Topic] = img.Topic(p.Topic).ID
			byLeader[leader] = append(byLeader[leader], i)
		}
	}
	if m.TransactionVersion < 2 {
		m.Sequence = c.sequence.Add(1)
		m.LeaderEpochs = listLeaderEpochs(img, m.Partitions)
	}
	var wg sync.WaitGroup
	for leader, indexes := range byLeader {
		wg.Go(func() { c.writeTo(ctx, leader, &m, indexes, errs) })
	}
	wg.Wait()
	img = c.store.Image()
	for i, err := range errs {
		if errors.Is(err, protocol.ErrUnknownTopicOrPartition) {
			p := m.Partitions[i]
			if _, exists := leaderOf(img, p); !exists && !img.IsDeleted(m.TopicIDs[p.Topic]) {
				errs[i] = nil // deleted while the request was in flight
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

// listLeaderEpochs returns the leader epochs of the partitions that exist.
func listLeaderEpochs(img *metadata.Image, partitions []Partition) map[Partition]record.LeaderEpoch {
	epochs := make(map[Partition]record.LeaderEpoch, len(partitions))
	for _, p := range partitions {
		if _, exists := leaderOf(img, p); exists {
			epochs[p] = img.Topic(p.Topic).Partitions[p.Index].LeaderEpoch
		}
	}
	return epochs
}

// writeTo sends leader the markers for the partitions at indexes and stores their errors at the same indexes of
// errs.
func (c *MarkerClient) writeTo(ctx context.Context, leader metadata.BrokerID, m *Markers,
	indexes []int, errs []error,
) {
	resp, err := c.nodes.Call(ctx, leader, markersRequest(m, indexes))
	codes := make(map[Partition]protocol.Error)
	if err == nil {
		codes = markerCodes(resp.Message.(*protocol.WriteTxnMarkersResponse))
	}
	for _, i := range indexes {
		code, found := codes[m.Partitions[i]]
		switch {
		case err != nil:
			errs[i] = err
		case !found:
			errs[i] = errOmittedPartition
		case code != 0:
			errs[i] = code
		}
	}
}

var errOmittedPartition = protocol.Reject(protocol.ErrUnknownServerError, "Another broker's response omits the partition.")

func markersRequest(m *Markers, indexes []int) *protocol.WriteTxnMarkersRequest {
	marker := protocol.WriteTxnMarkersRequestWritableTxnMarker{
		ProducerId: int64(m.Producer.ID), ProducerEpoch: int16(m.Producer.Epoch),
		TransactionResult: m.Commit, CoordinatorEpoch: int32(m.CoordinatorEpoch),
		TransactionVersion: int8(m.TransactionVersion), Sequence: m.Sequence,
	}
	at := make(map[string]int)
	for _, i := range indexes {
		p := m.Partitions[i]
		n, known := at[p.Topic]
		if !known {
			n = len(marker.Topics)
			at[p.Topic] = n
			marker.Topics = append(marker.Topics,
				protocol.WriteTxnMarkersRequestWritableTxnMarkerTopic{Name: p.Topic, TopicId: m.TopicIDs[p.Topic]})
		}
		marker.Topics[n].PartitionIndexes = append(marker.Topics[n].PartitionIndexes, p.Index)
		if epoch, found := m.LeaderEpochs[p]; found {
			marker.Topics[n].LeaderEpochs = append(marker.Topics[n].LeaderEpochs, int32(epoch))
		}
	}
	return &protocol.WriteTxnMarkersRequest{
		Markers: []protocol.WriteTxnMarkersRequestWritableTxnMarker{marker},
	}
}

// markerCodes returns the per-partition error codes of a single-marker response.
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
