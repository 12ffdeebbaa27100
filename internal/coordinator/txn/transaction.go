package txn

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Producer is a producer ID and epoch.
type Producer struct {
	ID    record.ProducerID
	Epoch record.ProducerEpoch
}

// NoProducer is the absence of a producer.
var NoProducer = Producer{record.NoProducerID, record.NoProducerEpoch}

// maxEpoch is the highest epoch given to a client. The one above it is reserved so that the coordinator can always
// fence.
const maxEpoch record.ProducerEpoch = 1<<15 - 2

// exhausted reports whether the next bump requires a new producer ID.
func (p Producer) exhausted() bool { return p.Epoch >= maxEpoch }

// next returns p with its epoch bumped.
func (p Producer) next() Producer {
	if p.Epoch < 1<<15-1 {
		p.Epoch++
	}
	return p
}

// Partition identifies a partition in a transaction.
type Partition struct {
	Topic string
	Index int32
}

func (p Partition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Index) }

// isTxnLog reports whether p is a partition of Topic. These are never part of a transaction, because their markers
// would bypass the state machine that owns the log.
func (p Partition) isTxnLog() bool { return p.Topic == Topic }

func comparePartitions(a, b Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

// persistedState is the part of a transactional ID's state that is stored in its record.
type persistedState struct {
	producer Producer
	// previous is the producer ID before the last record. next replaces the producer ID when the transaction
	// completes, if the epochs are exhausted.
	previous, next record.ProducerID
	timeoutMs      int32
	state          State
	partitions     map[Partition]struct{} // shared between copies; immutable
	startMs        int64                  // of the last transaction, -1 for none
	updateMs       int64                  // of the record
	// version is the transaction version of the client that made the last change.
	version int16
	// lastEpoch is the epoch before the last bump, or -1 if none or unknown. A request with this epoch is a retry.
	lastEpoch record.ProducerEpoch
}

// transaction is the state of a transactional ID.
type transaction struct {
	id string
	persistedState

	// Soft state, which is not persisted.

	// done is closed when the markers are written. It is nil if there are no waiters.
	done chan struct{}
	// hasLostRecords means that a restore has replaced a topic since the open transaction wrote to it, so it must not commit.
	hasLostRecords bool
}

// hasPartitions reports whether all partitions are part of the transaction.
func (f *persistedState) hasPartitions(partitions []Partition) bool {
	for _, p := range partitions {
		if _, ok := f.partitions[p]; !ok {
			return false
		}
	}
	return true
}

// partitionsWith returns a copy of the partition set with more added.
func (f *persistedState) partitionsWith(more []Partition) map[Partition]struct{} {
	out := maps.Clone(f.partitions)
	if out == nil {
		out = make(map[Partition]struct{}, len(more))
	}
	for _, p := range more {
		out[p] = struct{}{}
	}
	return out
}

// sortedPartitions returns the partitions sorted by topic and index.
func (f *persistedState) sortedPartitions() []Partition {
	return slices.SortedFunc(maps.Keys(f.partitions), comparePartitions)
}

// deadline returns the time at which an ongoing transaction times out.
func (f *persistedState) deadline() time.Time {
	return time.UnixMilli(f.startMs).Add(time.Duration(f.timeoutMs) * time.Millisecond)
}

// encode returns the record for f. It uses value version 1 if transaction.version is at least 1. Version 0 lacks the
// previous and next producer IDs, the last epoch and the client's transaction version.
func (f *persistedState) encode(id string, feature int16) coordinator.Record {
	v := protocol.NewTransactionLogValue()
	v.ProducerId, v.ProducerEpoch = int64(f.producer.ID), int16(f.producer.Epoch)
	v.PreviousProducerId, v.NextProducerId = int64(f.previous), int64(f.next)
	v.TransactionTimeoutMs, v.TransactionStatus = f.timeoutMs, int8(f.state)
	v.TransactionStartTimestampMs, v.TransactionLastUpdateTimestampMs = f.startMs, f.updateMs
	v.ClientTransactionVersion = f.version
	v.LastProducerEpoch = int16(f.lastEpoch)
	v.TransactionPartitions = nil
	if f.state != Empty {
		v.TransactionPartitions = byTopic(f.sortedPartitions())
	}
	return coordinator.Record{
		Key: &protocol.TransactionLogKey{TransactionalId: id}, Value: v,
		Version: min(feature, 1),
	}
}

// byTopic groups sorted partitions.
func byTopic(partitions []Partition) []protocol.TransactionLogValuePartitionsSchema {
	out := []protocol.TransactionLogValuePartitionsSchema{}
	for _, p := range partitions {
		if n := len(out); n == 0 || out[n-1].Topic != p.Topic {
			out = append(out, protocol.TransactionLogValuePartitionsSchema{Topic: p.Topic})
		}
		t := &out[len(out)-1]
		t.PartitionIds = append(t.PartitionIds, p.Index)
	}
	return out
}

// decode converts a record value. It panics on an unknown state, which means the log is corrupt or from a newer
// version and must not be served.
func decode(v *protocol.TransactionLogValue) persistedState {
	state := State(v.TransactionStatus)
	if state < Empty || state >= numStates {
		panic(fmt.Sprintf("unknown transaction state %d", v.TransactionStatus))
	}
	f := persistedState{
		producer:  Producer{record.ProducerID(v.ProducerId), record.ProducerEpoch(v.ProducerEpoch)},
		previous:  record.ProducerID(v.PreviousProducerId),
		next:      record.ProducerID(v.NextProducerId),
		lastEpoch: record.ProducerEpoch(v.LastProducerEpoch),
		timeoutMs: v.TransactionTimeoutMs, state: state, version: v.ClientTransactionVersion,
		startMs: v.TransactionStartTimestampMs, updateMs: v.TransactionLastUpdateTimestampMs,
	}
	if n := len(v.TransactionPartitions); n > 0 && state != Empty {
		f.partitions = make(map[Partition]struct{}, n)
		for i := range v.TransactionPartitions {
			t := &v.TransactionPartitions[i]
			for _, index := range t.PartitionIds {
				f.partitions[Partition{t.Topic, index}] = struct{}{}
			}
		}
	}
	return f
}
