package coordinator

import (
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// decide runs an operation and replays the records it returns.
func (s *Shard) decide(o *op) error {
	records, err := o.decide()
	if err != nil || len(records) == 0 {
		return err
	}
	size, err := s.check(records)
	if err != nil {
		return s.failResponses(err)
	}
	if limit := s.log.MaxBatchBytes(); s.builder.Size()+size > limit &&
		record.HeaderSize+size <= limit {
		if err := s.flush(); err != nil { // keep the records in one batch so a crash cannot tear them
			return err
		}
	}
	at := Position{ProducerID: record.NoProducerID, ProducerEpoch: record.NoProducerEpoch}
	for i := range records {
		if err := s.add(&records[i]); err != nil {
			return err
		}
		at.Offset = s.next
		s.next++
		s.machine.Replay(at, records[i].Key, records[i].Value)
	}
	return nil
}

// failResponses replaces the responses set by an operation whose records were rejected with err, and returns err.
func (s *Shard) failResponses(err error) error {
	for _, p := range s.completed {
		p.err = err
	}
	s.effects = s.effects[:0]
	return err
}

// Check returns the error with which the log would reject records, POLICY_VIOLATION if they are too large for a tenant's
// request, or nil. Operations call it before they modify soft state.
func (s *Shard) Check(records []Record) error {
	_, err := s.check(records)
	return err
}

// check is like Check but also returns an upper bound on the encoded size of records.
func (s *Shard) check(records []Record) (size int, err error) {
	if s.writeErr != nil {
		return 0, ClientError(s.writeErr)
	}
	if len(records) == 0 {
		return 0, nil
	}
	if s.checked.first == &records[0] && s.checked.count == len(records) {
		return s.checked.size, nil
	}
	var written, largest int
	for i := range records {
		key, value := records[i].encode(s.encoder)
		if err := s.checkStoredSize(s.measureRecord(key, value)); err != nil {
			return 0, err
		}
		n := len(key) + len(value)
		if records[i].Value != nil {
			written, largest = written+n, max(largest, n)
		}
		if err := s.checkWriteSize(written - largest); err != nil {
			return 0, err
		}
		size += maxRecordOverhead + n
	}
	s.checked = checkedRecords{&records[0], len(records), size}
	return size, nil
}

// checkedRecords caches the last successful Check, so the records are not encoded for validation again when the
// operation returns them.
type checkedRecords struct {
	first *Record
	count int
	size  int // upper bound on the encoded size
}

// add adds a record to the current batch, flushing the batch first if it is full.
func (s *Shard) add(r *Record) error {
	key, value := r.encode(s.encoder)
	if s.builder.Count() > 0 && s.builder.SizeWith(key, value) > s.log.MaxBatchBytes() {
		if err := s.flush(); err != nil {
			return err
		}
	}
	s.builder.Append(s.Now().UnixMilli(), key, value)
	return nil
}

// flush appends the current batch. On failure the state machine is discarded.
func (s *Shard) flush() error {
	if s.builder.Count() == 0 {
		return nil
	}
	first := s.next - record.Offset(s.builder.Count())
	_, err := s.append(first, replica.InternalAppend{})
	if err != nil {
		s.discardState(err)
	}
	return err
}

// append appends the builder's batch, whose base offset must be first.
func (s *Shard) append(first record.Offset, opt replica.InternalAppend) (replica.Appended, error) {
	batch := s.builder.Build()
	s.builder.Reset()
	a, err := s.appendBatch(batch, opt)
	if err == nil && a.First != first {
		err = fmt.Errorf("BUG: records expected at offset %d were appended at %d", first, a.First)
	}
	return a, err
}

// appendBatch appends b to the log, and adds the time that takes to s.appendTime.
func (s *Shard) appendBatch(b record.Batch, opt replica.InternalAppend) (replica.Appended, error) {
	start := time.Now()
	a, err := s.log.AppendInternal(b, s.Epoch, opt)
	s.appendTime += time.Since(start)
	return a, err
}

// decideTxn runs a transactional operation. Its records get their own batch, which is appended before it is replayed
// because the log may reject the producer.
func (s *Shard) decideTxn(o *op) error {
	if err := s.flush(); err != nil {
		return err
	}
	records, err := o.decide()
	if err != nil || len(records) == 0 {
		return err
	}
	if err := s.Check(records); err != nil {
		return s.failResponses(err)
	}
	at := Position{Offset: s.next, ProducerID: o.txn.ProducerID, ProducerEpoch: o.txn.ProducerEpoch}
	s.builder.SetProducer(at.ProducerID, at.ProducerEpoch, record.NoSequence, true)
	for i := range records {
		key, value := records[i].encode(s.encoder)
		s.builder.Append(s.Now().UnixMilli(), key, value)
	}
	if err := s.checkStoredSize(s.measureBatch()); err != nil {
		s.builder.Reset()
		return s.failResponses(err)
	}
	if err := s.appendNow(at.Offset, replica.InternalAppend{Verified: o.txn.Verified}); err != nil {
		return s.failResponses(err)
	}
	for i := range records {
		s.machine.Replay(at, records[i].Key, records[i].Value)
		at.Offset++
	}
	s.next = at.Offset
	return nil
}

// appendNow appends the builder's batch before it is replayed, so a rejection leaves the state unchanged.
func (s *Shard) appendNow(first record.Offset, opt replica.InternalAppend) error {
	_, err := s.append(first, opt)
	if err == nil {
		return nil
	}
	if !isRejection(err) {
		s.discardState(err)
	}
	return ClientError(err)
}

// endTxn appends a marker and applies it.
func (s *Shard) endTxn(o *op) error {
	if err := s.flush(); err != nil {
		return err
	}
	if s.writeErr != nil {
		return ClientError(s.writeErr)
	}
	m := *o.marker
	at := Position{Offset: s.next, ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch}
	a, err := s.appendBatch(m.Batch(),
		replica.InternalAppend{TransactionVersion: m.TransactionVersion, MarkerSequence: m.Sequence})
	if err == nil && a.First != at.Offset {
		err = fmt.Errorf("BUG: marker expected at offset %d was appended at %d", at.Offset, a.First)
	}
	if err != nil {
		if !isRejection(err) {
			s.discardState(err)
		}
		return ClientError(err)
	}
	s.next++
	s.machine.EndTxn(at, m.Type == record.Commit)
	return nil
}
