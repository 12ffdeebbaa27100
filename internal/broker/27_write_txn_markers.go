package broker

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// WriteTxnMarkers (key 27)
//
//   - Ends transactions in partitions that this broker leads. The sender is a coordinator, or an administrator
//     aborting a hanging transaction.
//   - Markers for offsets go through the group coordinator, which holds the pending offsets. The transaction state
//     topic accepts no markers: INVALID_TOPIC_EXCEPTION.
//   - Results are grouped by producer ID.
//
// v1 flexible. v2 transaction version (KIP-1228).
func (b *Broker) writeTxnMarkers(ctx context.Context, rq *Request,
	m *protocol.WriteTxnMarkersRequest,
) *protocol.WriteTxnMarkersResponse {
	if rq.hasPermission(toClusterAction, "") || rq.authorized(toAlterCluster, "") {
		return b.writeMarkers(ctx, m)
	}
	return b.markersResponse(ctx, allMarkers(m), rejectMarkers(protocol.ErrClusterAuthorizationFailed))
}

func (b *Broker) writeMarkers(ctx context.Context,
	m *protocol.WriteTxnMarkersRequest,
) *protocol.WriteTxnMarkersResponse {
	markers, write := allMarkers(m), b.appendMarkers
	for i := range markers {
		if b.lacksProducer(&markers[i]) {
			write = rejectMarkers(errMarkerNoProducer)
		}
	}
	return b.markersResponse(ctx, markers, write)
}

// rejectMarkers returns a write function that fails every partition with err.
func rejectMarkers(err error) func(context.Context, txn.Markers) []error {
	return func(_ context.Context, m txn.Markers) []error {
		return fillErrors(make([]error, len(m.Partitions)), err)
	}
}

func allMarkers(m *protocol.WriteTxnMarkersRequest) []txn.Markers {
	markers := make([]txn.Markers, len(m.Markers))
	for i := range m.Markers {
		markers[i] = markersOf(&m.Markers[i])
	}
	return markers
}

// markersResponse writes markers with write and groups the results by producer ID.
func (b *Broker) markersResponse(ctx context.Context, markers []txn.Markers,
	write func(context.Context, txn.Markers) []error,
) *protocol.WriteTxnMarkersResponse {
	resp := &protocol.WriteTxnMarkersResponse{}
	results := make(map[record.ProducerID]*partitionCodes, len(markers))
	for i := range markers {
		if len(markers[i].Partitions) == 0 {
			continue
		}
		id := markers[i].Producer.ID
		if results[id] == nil {
			results[id] = newPartitionCodes()
			resp.Markers = append(resp.Markers,
				protocol.WriteTxnMarkersResponseWritableTxnMarkerResult{ProducerId: int64(id)})
		}
		results[id].put(markers[i].Partitions, b.codes(write(ctx, markers[i])))
	}
	for i := range resp.Markers {
		resp.Markers[i].Topics = markedTopics(
			results[record.ProducerID(resp.Markers[i].ProducerId)].topics)
	}
	return resp
}

func markersOf(r *protocol.WriteTxnMarkersRequestWritableTxnMarker) txn.Markers {
	m := txn.Markers{
		Producer:         producer(r.ProducerId, r.ProducerEpoch),
		CoordinatorEpoch: record.LeaderEpoch(r.CoordinatorEpoch),
		Commit:           r.TransactionResult, TransactionVersion: int16(r.TransactionVersion),
		Sequence: r.Sequence,
	}
	for j := range r.Topics {
		t := &r.Topics[j]
		if t.TopicId != (protocol.UUID{}) {
			if m.TopicIDs == nil {
				m.TopicIDs = make(map[string]protocol.UUID, len(r.Topics))
			}
			m.TopicIDs[t.Name] = t.TopicId
		}
		for k, index := range t.PartitionIndexes {
			p := txn.Partition{Topic: t.Name, Index: index}
			m.Partitions = append(m.Partitions, p)
			if k >= len(t.LeaderEpochs) {
				continue
			}
			if m.LeaderEpochs == nil {
				m.LeaderEpochs = make(map[txn.Partition]record.LeaderEpoch)
			}
			m.LeaderEpochs[p] = record.LeaderEpoch(t.LeaderEpochs[k])
		}
	}
	return m
}

func markedTopics(topics []topicCodes) []protocol.WriteTxnMarkersResponseWritableTxnMarkerTopicResult {
	out := make([]protocol.WriteTxnMarkersResponseWritableTxnMarkerTopicResult, len(topics))
	for i, t := range topics {
		out[i].Name = t.topic
		for _, p := range t.partitions {
			out[i].Partitions = append(out[i].Partitions,
				protocol.WriteTxnMarkersResponseWritableTxnMarkerPartitionResult{
					PartitionIndex: p.index, ErrorCode: p.code,
				})
		}
	}
	return out
}

// Errors for invalid markers. Kafka has no dedicated error code for them.
var (
	errMarkerNoProducer = protocol.Reject(protocol.ErrUnknownServerError,
		"a marker needs a producer id and an epoch")
	errMarkerNoVersion = protocol.Reject(protocol.ErrUnknownServerError,
		"a marker needs the version of its transaction")
)

// lacksProducer reports whether a marker has no producer, which fails the whole request before anything is written.
// It exempts markers that target no local partition or only the group coordinator, which rejects them itself.
func (b *Broker) lacksProducer(m *txn.Markers) bool {
	if m.Producer.ID != record.NoProducerID && m.Producer.Epoch != record.NoProducerEpoch {
		return false
	}
	return slices.ContainsFunc(m.Partitions, func(p txn.Partition) bool {
		_, err := b.Replicas.ByName(p.Topic, p.Index)
		return err == nil && p.Topic != group.Topic
	})
}

// markerTimeout bounds how long a marker may take to be replicated, as Kafka's request.timeout.ms
// does.
const markerTimeout = 30 * time.Second

// appendMarkers appends markers and waits until they are committed.
func (b *Broker) appendMarkers(ctx context.Context, m txn.Markers) []error {
	marker := coordinator.Marker{
		Marker: record.Marker{
			Type: record.Abort, CoordinatorEpoch: int32(m.CoordinatorEpoch),
			ProducerID: m.Producer.ID, ProducerEpoch: m.Producer.Epoch, Timestamp: b.Now().UnixMilli(),
		},
		TransactionVersion: m.TransactionVersion, Sequence: m.Sequence,
	}
	if m.Commit {
		marker.Type = record.Commit
	}
	ctx, cancel := context.WithTimeout(ctx, markerTimeout)
	defer cancel()
	errs := make([]error, len(m.Partitions))
	waits := make([]pendingAppend, len(m.Partitions))
	for i, p := range m.Partitions {
		if p.Topic != group.Topic {
			waits[i], errs[i] = b.appendMarker(p, m.TopicIDs[p.Topic], marker, requiredLeaderEpoch(&m, p))
		}
	}
	deadline := time.Now().Add(markerTimeout)
	// endOffsetsTxn both appends and waits. It runs before the other waits, so that all markers are replicated or flushed together.
	for i, p := range m.Partitions {
		if p.Topic == group.Topic {
			errs[i] = b.endOffsetsTxn(ctx, p, marker, requiredLeaderEpoch(&m, p))
		}
	}
	for i, w := range waits {
		if w.partition != nil && errs[i] == nil && !w.appended.Committed {
			errs[i] = w.partition.AwaitCommitted(ctx, w.appended, deadline)
		}
	}
	return errs
}

// requiredLeaderEpoch returns the leader epoch in which p may accept the markers, or -1 for any.
func requiredLeaderEpoch(m *txn.Markers, p txn.Partition) record.LeaderEpoch {
	if epoch, found := m.LeaderEpochs[p]; found {
		return epoch
	}
	return -1
}

// appendMarker appends a marker if enough replicas are in sync. topic is the ID that the partition's topic must have, or zero.
func (b *Broker) appendMarker(p txn.Partition, topic protocol.UUID, m coordinator.Marker, epoch record.LeaderEpoch) (pendingAppend, error) {
	part, err := b.Replicas.ByName(p.Topic, p.Index)
	if err == nil {
		err = checkMarker(p, m)
	}
	if err == nil && topic != (protocol.UUID{}) && topic != part.TopicID { // One of the two brokers has not seen a deletion yet.
		err = protocol.ErrNotLeaderOrFollower
	}
	if err == nil && part.IsDeleted() && !part.MayHaveOpenTransaction(m.ProducerID) {
		// The transaction has only used a namesake, so it must not depend on the deleted topic's replicas.
		return pendingAppend{partition: part, appended: replica.Appended{Committed: true}}, nil
	}
	if err == nil && !part.IsDeleted() && part.CheckNotBeingCopied() != nil && m.ProducerID < record.MinMirroredProducerID {
		// A producer can add the partition to its transaction, but not write to it. A marker would take one of the source's offsets.
		return pendingAppend{partition: part, appended: replica.Appended{Committed: true}}, nil
	}
	if err == nil {
		_, err = part.Writable(-1)
	}
	if err != nil {
		return pendingAppend{}, err
	}
	a, err := part.AppendInternal(m.Batch(), epoch,
		replica.InternalAppend{TransactionVersion: m.TransactionVersion, MarkerSequence: m.Sequence, Await: true})
	return pendingAppend{partition: part, appended: a}, err
}

// checkMarker rejects invalid markers. The transaction state topic is never part of a transaction, and only its
// coordinator writes to it.
func checkMarker(p txn.Partition, m coordinator.Marker) error {
	switch {
	case p.Topic == txn.Topic:
		return protocol.ErrInvalidTopicException
	case m.ProducerID == record.NoProducerID, m.ProducerEpoch == record.NoProducerEpoch:
		return errMarkerNoProducer
	case m.TransactionVersion == -1:
		return errMarkerNoVersion
	}
	return nil
}

// endOffsetsTxn completes a transaction's pending offsets. If the group coordinator is elsewhere or still loading,
// it returns NOT_LEADER_OR_FOLLOWER.
func (b *Broker) endOffsetsTxn(ctx context.Context, p txn.Partition, m coordinator.Marker,
	epoch record.LeaderEpoch,
) error {
	if _, err := b.Replicas.ByName(p.Topic, p.Index); err != nil {
		return err
	}
	if err := checkMarker(p, m); err != nil {
		return err
	}
	if b.Groups == nil {
		return protocol.ErrNotLeaderOrFollower
	}
	sh, err := b.Groups.ByPartition(p.Index)
	if err == nil && epoch != -1 && epoch != sh.Epoch {
		err = protocol.ErrNotCoordinator
	}
	if err == nil {
		err = coordinator.EndTxn(ctx, sh, m)
	}
	switch protocol.Error(protocol.CodeOf(err)) {
	case protocol.ErrCoordinatorNotAvailable, protocol.ErrCoordinatorLoadInProgress,
		protocol.ErrNotCoordinator:
		return protocol.ErrNotLeaderOrFollower
	}
	return err
}
