package commitlog

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// verification is the state of a request to the transaction coordinator to confirm that this partition is part of a
// producer's transaction (KIP-890).
//
// The transaction's first batch may be appended after a positive response, unless a marker was written in the
// meantime, which makes the response stale. A marker therefore removes the verification, and a batch whose
// verification is gone is rejected. If each transaction has its own epoch, the previous transaction's marker does
// not remove it, because that marker may be written while the request is in flight. A negative response keeps the
// verification, so that a later batch cannot take the place of the rejected one.
type verification struct {
	token uint64 // distinguishes it from the producer's other verifications
	epoch record.ProducerEpoch
	// lowestSequence is the lowest sequence seen. A later batch must not be appended first, because the earlier one
	// will be retried.
	lowestSequence int32
	// epochPerTxn is set if each transaction has its own epoch and starts at sequence 0.
	epochPerTxn bool
	beganMs     int64
}

// Verified is the verification guard that BeginVerification returns for use in AppendOptions.
type Verified = func(record.ProducerID, record.ProducerEpoch) error

// Ongoing reports whether the producer has an open transaction in the given epoch, in which case no verification is
// needed.
func (l *Log) Ongoing(id record.ProducerID, epoch record.ProducerEpoch) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.ongoing(id, epoch)
}

// BeginVerification starts verifying the first batch of a producer's transaction, which has the given base sequence.
// The returned guard admits the batch until a marker for the producer is appended. If epochPerTxn is set
// (transaction version 2), an unknown producer must start at sequence 0.
func (l *Log) BeginVerification(id record.ProducerID, epoch record.ProducerEpoch, sequence int32, epochPerTxn bool) Verified {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.producers
	v, found := s.verifying[id]
	switch {
	case !found:
		l.verifications++
		v = verification{token: l.verifications, epoch: epoch, lowestSequence: sequence, epochPerTxn: epochPerTxn}
	case epoch > v.epoch:
		v.epoch, v.lowestSequence = epoch, sequence
	case epoch == v.epoch:
		v.lowestSequence = min(v.lowestSequence, sequence)
	}
	v.beganMs = l.env.nowMs()
	if s.verifying == nil {
		s.verifying = make(map[record.ProducerID]verification)
	}
	s.verifying[id] = v
	token := v.token
	return func(id record.ProducerID, _ record.ProducerEpoch) error { // called with l.mu held
		if l.producers.verifying[id].token == token {
			return nil
		}
		return NotOngoing(id, 0)
	}
}

// checkAppend validates a producer's batch before it is appended.
func (s *producerState) checkAppend(b *parsedBatch, opt *AppendOptions) error {
	if opt.Verified != nil && b.IsTransactional() && !b.IsControl() &&
		!s.ongoing(b.ProducerID(), b.ProducerEpoch()) {
		if err := s.checkEpoch(b.Batch); err != nil {
			// The client can recover from this error by aborting; the verification error would be fatal
			// (KAFKA-19690).
			return err
		}
		if err := opt.Verified(b.ProducerID(), b.ProducerEpoch()); err != nil {
			return err
		}
		if err := s.checkFirstSequence(b.Batch); err != nil {
			return err
		}
	}
	if opt.MayOvertake {
		if p := s.find(b.ProducerID()); p == nil || p.continuesPredecessor(b.Batch, opt) {
			return ErrOvertakes
		}
	}
	b.marker.endsEarlierEpoch = opt.TransactionVersion >= 2
	b.marker.sequence = opt.MarkerSequence
	return s.prepare(b.Batch, b.marker, opt)
}

// NotOngoing returns INVALID_TXN_STATE for a batch that is not part of an open transaction.
func NotOngoing(id record.ProducerID, _ record.ProducerEpoch) error {
	return fmt.Errorf("%w: batch of producer %d is not part of an ongoing transaction",
		protocol.ErrInvalidTxnState, id)
}

// ongoing reports whether a producer has an open transaction in the given epoch.
func (s *producerState) ongoing(id record.ProducerID, epoch record.ProducerEpoch) bool {
	p := s.find(id)
	return p != nil && p.txnStart != noOffset && p.epoch == epoch
}

// checkEpoch rejects a batch with a stale producer epoch.
func (s *producerState) checkEpoch(b record.Batch) error {
	if p := s.find(b.ProducerID()); p != nil && b.ProducerEpoch() < p.epoch {
		return p.check(b, OriginCoordinator)
	}
	return nil
}

// checkFirstSequence rejects a batch that does not have the lowest sequence under verification, or that must start
// its epoch and does not. As in Kafka, only the newest epoch is tracked, so a late batch from an older epoch is
// compared with that epoch's sequence.
func (s *producerState) checkFirstSequence(b record.Batch) error {
	v, found := s.verifying[b.ProducerID()]
	if !found {
		return nil
	}
	first := b.BaseSequence()
	if p := s.find(b.ProducerID()); v.epochPerTxn && first != 0 && (p == nil || p.count == 0) {
		return fmt.Errorf("%w: epoch %d of producer %d begins with sequence %d, not 0, and the producer has no state",
			protocol.ErrOutOfOrderSequenceNumber, b.ProducerEpoch(), b.ProducerID(), first)
	}
	if first > v.lowestSequence {
		return fmt.Errorf("%w: sequence %d of producer %d arrived before sequence %d",
			protocol.ErrOutOfOrderSequenceNumber, first, b.ProducerID(), v.lowestSequence)
	}
	return nil
}
