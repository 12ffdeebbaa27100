package broker

import (
	"errors"
	"hash/maphash"
	"math"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// A log accepts any sequence from a producer that it has no state for, because that state may have expired. If such a
// producer's batch is rejected with a retriable error, its next batch could therefore be appended, and the retry would
// be out of order permanently (compare KAFKA-15591). Kafka has few such errors, but a full disk or a stall
// can reject one batch and admit the next.
//
// Only a pipelined batch can overtake: a client that has received the error, or has reconnected, resumes with its lowest
// sequence. The connection therefore remembers the rejections, whatever their cause. That needs no lock that a stalled
// disk may hold, and no client can displace the entries of another.
const (
	// maxRejectedBatches keeps the table of a connection below 10 KiB.
	maxRejectedBatches = 400
	// maxPipelinedBatches is the most batches that an idempotent producer has in flight to a partition.
	maxPipelinedBatches = 5
)

// rejectedBatches holds the batches that a connection's client is expected to retry. The zero value is ready to use.
type rejectedBatches struct {
	seed       maphash.Seed
	byStream   map[uint64]rejectedBatch // by the hash of a batchStream, because a topic name can be long
	overflowed bool                     // a rejection was not recorded, so any batch but a first one may overtake it
}

// A batchStream identifies the batches that share a series of sequence numbers.
type batchStream struct {
	topic     topicKey
	partition int32
	producer  record.ProducerID
	epoch     record.ProducerEpoch // a client that gives up on a batch bumps it
}

type rejectedBatch struct {
	sequence  int32 // the lowest of its stream
	overtakes int32 // later batches that were rejected for its sake since it was last sent
}

// isEmpty reports whether no batch can overtake another.
func (r *rejectedBatches) isEmpty() bool { return len(r.byStream) == 0 && !r.overflowed }

// mayOvertake reports whether an earlier batch of the stream may be waiting for its retry. r must not be empty.
func (r *rejectedBatches) mayOvertake(s batchStream, sequence int32) bool {
	if rejected, found := r.byStream[maphash.Comparable(r.seed, s)]; found {
		return isLaterSequence(sequence, rejected.sequence)
	}
	return r.overflowed && sequence != 0
}

// isLaterSequence reports whether a follows b. Sequences wrap around after math.MaxInt32.
func isLaterSequence(a, b int32) bool {
	distance := (a - b) & math.MaxInt32
	return distance > 0 && distance <= math.MaxInt32/2
}

// update records the result of an append. It reports whether the batch was rejected for the sake of a retry that may never
// come. The connection must then be closed, which makes the client resume with its lowest sequence.
func (r *rejectedBatches) update(s batchStream, sequence int32, err error) (mustClose bool) {
	if r.byStream == nil {
		r.seed = maphash.MakeSeed()
		r.byStream = make(map[uint64]rejectedBatch)
	}
	key := maphash.Comparable(r.seed, s)
	rejected, found := r.byStream[key]
	switch {
	case err == nil:
		delete(r.byStream, key) // the log checks the sequences from now on
	case errors.Is(err, commitlog.ErrOvertakes):
		if !found {
			return true
		}
		rejected.overtakes++
		r.byStream[key] = rejected
		return rejected.overtakes >= maxPipelinedBatches
	case !protocol.Error(protocol.CodeOf(err)).Retriable():
	case found && isLaterSequence(sequence, rejected.sequence):
	case !found && (r.overflowed || len(r.byStream) == maxRejectedBatches):
		r.overflowed = true
	default:
		r.byStream[key] = rejectedBatch{sequence: sequence}
	}
	return false
}

// findStream returns the stream and the base sequence of a partition's batch, if that is from an idempotent producer.
func findStream(t *protocol.ProduceRequestTopicProduceData, data *protocol.ProduceRequestPartitionProduceData,
) (s batchStream, sequence int32, found bool) {
	b, _, err := record.Next(data.Records)
	if err != nil || !b.HasProducerID() {
		return batchStream{}, 0, false
	}
	return batchStream{topicKey{name: t.Name, id: t.TopicId}, data.Index, b.ProducerID(), b.ProducerEpoch()}, b.BaseSequence(), true
}

// mayOvertake reports whether a partition's batch may follow one that the client has yet to retry.
func (p *produce) mayOvertake(t *protocol.ProduceRequestTopicProduceData, data *protocol.ProduceRequestPartitionProduceData) bool {
	rejected := &p.rq.connection().rejected
	if rejected.isEmpty() {
		return false
	}
	s, sequence, found := findStream(t, data)
	return found && rejected.mayOvertake(s, sequence)
}

// recordResult updates the connection's rejected batches with the result of an append.
func (p *produce) recordResult(t *protocol.ProduceRequestTopicProduceData, data *protocol.ProduceRequestPartitionProduceData, err error) {
	rejected := &p.rq.connection().rejected
	if err == nil && rejected.isEmpty() {
		return
	}
	s, sequence, found := findStream(t, data)
	if found && rejected.update(s, sequence, err) {
		p.mustClose = true
	}
}
