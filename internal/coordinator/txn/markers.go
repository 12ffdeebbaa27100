package txn

import (
	"errors"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Markers describes the markers that end one transaction in its partitions.
type Markers struct {
	Producer         Producer // with the epoch written in the markers
	CoordinatorEpoch record.LeaderEpoch
	Commit           bool
	// TransactionVersion is the client's version. From version 2 on, the marker's epoch is one higher than that of
	// the transaction's records (KIP-1228).
	TransactionVersion int16
	Partitions         []Partition
	// StartMs is when the transaction began, in Unix ms. Requests do not have it.
	StartMs int64
	// TopicIDs has the ID that each topic must have. MarkerClient sets it, because a name can pass to another topic at any time.
	TopicIDs map[string]protocol.UUID

	// The remaining fields fence a delayed request before transaction version 2, where the producer epoch does not.
	// MarkerClient sets them in each request. A leader remembers the last Sequence of a producer only in memory, so the
	// request is valid in one leader epoch.
	Sequence     int64                            // 0 if there is none
	LeaderEpochs map[Partition]record.LeaderEpoch // a partition without an entry may be in any epoch
}

// markerBackoff separates the attempts to write markers.
var markerBackoff = timing.Backoff{Min: 20 * time.Millisecond, Max: time.Second}

// sendMarkers asynchronously writes the markers of a transaction whose outcome is committed, then records its
// completion. A log written by another implementation may list a partition of Topic; that partition gets no marker.
func (m *StateMachine) sendMarkers(id string) {
	t := m.byID[id]
	if t == nil || !t.state.preparing() {
		return
	}
	markers := Markers{
		Producer: t.producer, CoordinatorEpoch: m.sh.Epoch, Commit: t.state == PrepareCommit,
		TransactionVersion: t.version, Partitions: slices.DeleteFunc(t.sortedPartitions(), Partition.isTxnLog), StartMs: t.startMs,
	}
	previous := m.previous
	m.background(func() {
		if previous != nil {
			previous.senders.Wait()
		}
		if m.writeMarkers(markers) {
			m.complete(id, markers.Producer)
		}
	})
}

// writeMarkers retries until all markers are written. It returns false if this state machine is no longer the
// coordinator.
func (m *StateMachine) writeMarkers(markers Markers) bool {
	backoff := markerBackoff.Min
	for len(markers.Partitions) > 0 {
		if m.ctx.Err() != nil {
			return false
		}
		var remaining []Partition
		for i, err := range m.c.options.WriteMarkers(m.ctx, markers) {
			switch p := markers.Partitions[i]; {
			case err == nil:
			case errors.Is(err, protocol.ErrTransactionCoordinatorFenced):
				m.c.options.Logger.Warn("transaction marker rejected: fenced by newer coordinator",
					"topic", p.Topic, "partition", p.Index, "producer", markers.Producer.ID)
				return false
			case errors.Is(err, protocol.ErrInvalidProducerEpoch):
				// The partition has a later epoch, which is only issued after the transaction completes, so it has
				// already ended there.
				m.c.options.Logger.Warn("transaction marker rejected: transaction already ended",
					"topic", p.Topic, "partition", p.Index, "producer", markers.Producer.ID)
			default:
				remaining = append(remaining, p)
			}
		}
		markers.Partitions = remaining
		if len(remaining) > 0 {
			timing.Sleep(m.ctx, backoff)
			backoff = markerBackoff.Next(backoff)
		}
	}
	return m.ctx.Err() == nil
}

// complete records that a transaction's markers are written. It retries until the state machine is discarded, after
// which its successor resends the markers.
func (m *StateMachine) complete(id string, p Producer) {
	for m.ctx.Err() == nil {
		_, err := runOnShard(m.ctx, m.sh, func(m *StateMachine) (step[struct{}], error) {
			return m.completeStep(id, p)
		})
		if err == nil { // retry even NOT_COORDINATOR: a briefly fenced broker keeps its log
			return
		}
		timing.Sleep(m.ctx, markerBackoff.Max)
	}
}

func (m *StateMachine) completeStep(id string, p Producer) (step[struct{}], error) {
	t := m.byID[id]
	if t == nil || !t.state.preparing() || t.producer != p {
		return step[struct{}]{}, nil
	}
	next := t.persistedState
	next.state, next.previous, next.next, next.partitions = CompleteAbort, t.producer.ID, -1, nil
	if t.state == PrepareCommit {
		next.state = CompleteCommit
	}
	if t.version >= 2 && t.next >= 0 {
		next.producer = Producer{t.next, 0}
	}
	records, err := m.put(t, next)
	return step[struct{}]{records: records}, err
}
