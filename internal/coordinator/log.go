package coordinator

import (
	"errors"

	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Log is the partition that stores a shard's state. replica.Partition implements it.
type Log interface {
	// Writable returns the log end offset, or an error if the partition cannot accept appends in epoch, for example
	// because the ISR is too small. AppendInternal does not repeat the ISR check.
	Writable(epoch record.LeaderEpoch) (end record.Offset, err error)
	// CheckLeadership starts confirming that no other broker leads in a later epoch.
	CheckLeadership(epoch record.LeaderEpoch) replica.LeadershipCheck
	// AppendInternal appends one batch. If the error is a rejection (see isRejection), the log is unchanged. After any
	// other error, the batch may have been appended.
	AppendInternal(b record.Batch, epoch record.LeaderEpoch,
		opt replica.InternalAppend) (replica.Appended, error)
	// ReadInternal reads whole batches into buf, starting at from and up to the log end offset. It returns at least
	// one batch, allocating if buf is too small. next is the offset after the last batch.
	ReadInternal(buf []byte, from record.Offset) (batches []byte, next record.Offset, err error)
	// BoundsAsLeader returns the log start and end offsets while this broker leads in epoch. Before and after that
	// it fails with UNKNOWN_LEADER_EPOCH, FENCED_LEADER_EPOCH or NOT_LEADER_OR_FOLLOWER.
	BoundsAsLeader(epoch record.LeaderEpoch) (start, end record.Offset, err error)
	// HighWatermarkIn returns the high watermark in epoch, or its final value if the epoch has ended. It fails with
	// UNKNOWN_LEADER_EPOCH if the epoch has not begun on this broker, and with NOT_LEADER_OR_FOLLOWER if this replica
	// did not lead it or no longer remembers it.
	HighWatermarkIn(epoch record.LeaderEpoch) (record.Offset, error)
	// MaxBatchBytes returns the maximum batch size.
	MaxBatchBytes() int
	// Watch registers a watch that is marked whenever the high watermark or leadership changes.
	Watch(*replica.Watch)
	Unwatch(*replica.Watch)
}

// ClientError maps a log error to a coordinator error as Kafka does, so that the client rediscovers the coordinator
// or retries.
func ClientError(err error) error {
	switch protocol.Error(protocol.CodeOf(err)) {
	case protocol.ErrNotLeaderOrFollower, protocol.ErrFencedLeaderEpoch,
		protocol.ErrUnknownLeaderEpoch, protocol.ErrKafkaStorageError:
		return protocol.ErrNotCoordinator
	case protocol.ErrUnknownTopicOrPartition, protocol.ErrNotEnoughReplicas,
		protocol.ErrNotEnoughReplicasAfterAppend, protocol.ErrRequestTimedOut:
		return protocol.ErrCoordinatorNotAvailable
	case protocol.ErrMessageTooLarge, protocol.ErrRecordListTooLarge, protocol.ErrInvalidFetchSize:
		return protocol.Reject(protocol.ErrUnknownServerError, "The coordinator's log rejected a write: "+err.Error())
	}
	return err
}

// isRejection reports whether an append was rejected, leaving the log unchanged, as opposed to having failed.
func isRejection(err error) bool {
	for _, code := range [...]protocol.Error{
		protocol.ErrInvalidProducerEpoch, protocol.ErrProducerFenced, protocol.ErrInvalidTxnState,
		protocol.ErrTransactionCoordinatorFenced, protocol.ErrMessageTooLarge,
		protocol.ErrRecordListTooLarge,
		protocol.ErrTransactionAbortable, protocol.ErrInvalidProducerIdMapping,
		protocol.ErrConcurrentTransactions,
	} {
		if errors.Is(err, code) {
			return true
		}
	}
	return false
}
