package commitlog

import (
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// keptBatches is the number of recent batches retained per producer, and thus its limit on in-flight requests. A
// retry of one of them returns the original offsets.
const keptBatches = 5

// noOffset represents an unknown or nonexistent offset.
const noOffset record.Offset = -1

// producerBatch is the retained metadata of one batch.
type producerBatch struct {
	lastSequence int32
	offsetDelta  int32 // last offset minus first offset
	lastOffset   record.Offset
	timestamp    int64 // maximum timestamp, in ms
}

func (b *producerBatch) firstSequence() int32 {
	if b.lastSequence < b.offsetDelta { // the sequence wrapped within the batch
		return int32(int64(b.lastSequence) - int64(b.offsetDelta) + 1<<31)
	}
	return b.lastSequence - b.offsetDelta
}

func (b *producerBatch) firstOffset() record.Offset {
	return b.lastOffset - record.Offset(b.offsetDelta)
}

// producer is the state of one producer id in one partition.
type producer struct {
	id               record.ProducerID
	epoch            record.ProducerEpoch // -1 until its first batch
	coordinatorEpoch int32                // epoch of the last marker, or -1
	markerSequence   int64                // highest AppendOptions.MarkerSequence in coordinatorEpoch, or 0
	lastTimestamp    int64                // timestamp of the last batch or marker, in ms
	txnStart         record.Offset        // first offset of its open transaction, or noOffset
	count            int                  // number of retained batches
	batches          [keptBatches]producerBatch
	onlyMarkers      bool  // it has written no batch to this partition; see maxMarkerOnlyProducers
	lastCheck        int32 // producerState.checks at its last batch or marker
}

func newProducer(id record.ProducerID) producer {
	return producer{id: id, epoch: -1, coordinatorEpoch: -1, lastTimestamp: -1, txnStart: noOffset}
}

func (p *producer) lastSequence() int32 {
	if p.count == 0 {
		return record.NoSequence
	}
	return p.batches[p.count-1].lastSequence
}

func (p *producer) lastOffset() record.Offset {
	if p.count == 0 {
		return noOffset
	}
	return p.batches[p.count-1].lastOffset
}

// findDuplicate returns the retained batch of which b is a retry, or nil.
func (p *producer) findDuplicate(b record.Batch) *producerBatch {
	if b.ProducerEpoch() != p.epoch {
		return nil
	}
	first, last := b.BaseSequence(), b.LastSequence()
	for i := range p.batches[:p.count] {
		if k := &p.batches[i]; k.firstSequence() == first && k.lastSequence == last {
			return k
		}
	}
	return nil
}

// setEpoch sets the producer epoch. A new epoch resets the sequence.
func (p *producer) setEpoch(e record.ProducerEpoch) {
	if p.epoch != e {
		p.epoch = e
		p.count = 0
	}
}

func (p *producer) addBatch(b producerBatch) {
	if p.count == keptBatches {
		copy(p.batches[:], p.batches[1:])
		p.count--
	}
	p.batches[p.count] = b
	p.count++
	p.lastTimestamp = b.timestamp
}

// Origin is the source of an append. It determines how the producer state is validated.
type Origin uint8

const (
	// OriginClient is a Produce request: epoch and sequence are checked.
	OriginClient Origin = iota
	// OriginCoordinator is a local coordinator, which also writes markers. Epochs are checked, but sequences are
	// not.
	OriginCoordinator
	// originReplication is data that the leader has already validated, or a replay of the log.
	originReplication
)

// check validates a data batch against the producer's state.
func (p *producer) check(b record.Batch, origin Origin) error {
	if origin == originReplication {
		return nil
	}
	epoch := b.ProducerEpoch()
	if epoch < p.epoch {
		return fmt.Errorf("%w: epoch %d of producer %d is older than the current epoch %d",
			protocol.ErrInvalidProducerEpoch, epoch, p.id, p.epoch)
	}
	if origin == OriginClient {
		if err := p.checkSequence(epoch, b.BaseSequence()); err != nil {
			return err
		}
	}
	if p.txnStart != noOffset && !b.IsTransactional() {
		return fmt.Errorf("%w: producer %d sent a non-transactional batch during its open transaction at offset %d",
			protocol.ErrInvalidTxnState, p.id, p.txnStart)
	}
	return nil
}

// checkSequence validates a batch's first sequence number. A new epoch must start at 0. An unknown producer, whose
// state may have expired or been removed by retention, may start at any sequence; but see AppendOptions.MayOvertake.
func (p *producer) checkSequence(epoch record.ProducerEpoch, first int32) error {
	if p.epoch == record.NoProducerEpoch {
		return nil
	}
	if epoch != p.epoch {
		if first == 0 {
			return nil
		}
		return fmt.Errorf("%w: epoch %d of producer %d begins with sequence %d, not 0 (current epoch %d)",
			protocol.ErrOutOfOrderSequenceNumber, epoch, p.id, first, p.epoch)
	}
	if last := p.lastSequence(); first != record.AddSequence(last, 1) {
		return fmt.Errorf("%w: sequence %d of producer %d does not follow %d",
			protocol.ErrOutOfOrderSequenceNumber, first, p.id, last)
	}
	return nil
}

// continuesPredecessor reports whether the log cannot know a batch's sequence; see AppendOptions.HasPredecessor.
func (p *producer) continuesPredecessor(b record.Batch, opt *AppendOptions) bool {
	return opt.HasPredecessor && p.count == 0 && b.ProducerEpoch() == p.epoch && b.BaseSequence() != 0
}

// checkMarker validates a transaction marker. Since transaction version 2, each transaction has its own epoch and
// its marker carries the next one. A retried marker finds no open transaction and is accepted.
func (p *producer) checkMarker(epoch record.ProducerEpoch, m marker, txnVersion int16,
	origin Origin,
) error {
	if origin == originReplication {
		return nil
	}
	stale := epoch < p.epoch || txnVersion >= 2 && epoch == p.epoch && p.txnStart != noOffset
	if stale {
		return fmt.Errorf("%w: stale marker with epoch %d for producer %d (current epoch %d)",
			protocol.ErrInvalidProducerEpoch, epoch, p.id, p.epoch)
	}
	if m.coordinatorEpoch < p.coordinatorEpoch {
		return fmt.Errorf("%w: marker for producer %d has coordinator epoch %d, older than %d",
			protocol.ErrTransactionCoordinatorFenced, p.id, m.coordinatorEpoch, p.coordinatorEpoch)
	}
	// Before transaction version 2, a delayed marker has the producer epoch of the next transaction, and would end it.
	if m.coordinatorEpoch == p.coordinatorEpoch && m.sequence > 0 && m.sequence <= p.markerSequence {
		return fmt.Errorf("%w: marker for producer %d has sequence %d, which does not follow %d",
			protocol.ErrConcurrentTransactions, p.id, m.sequence, p.markerSequence)
	}
	return nil
}

// apply updates the producer's state with a batch. If the batch is a marker that ends a transaction, it returns that
// transaction.
func (p *producer) apply(b record.Batch, m marker) (done completedTxn, completed bool) {
	if !b.IsControl() {
		p.setEpoch(b.ProducerEpoch())
		p.addBatch(producerBatch{
			b.LastSequence(), b.LastOffsetDelta(), b.LastOffset(),
			b.MaxTimestamp(),
		})
		if b.IsTransactional() && p.txnStart == noOffset {
			p.txnStart = b.BaseOffset()
		}
		return completedTxn{}, false
	}
	if !m.isMarker {
		return completedTxn{}, false
	}
	done = completedTxn{p.id, p.txnStart, b.BaseOffset(), m.aborted}
	completed = p.txnStart != noOffset
	if m.coordinatorEpoch != p.coordinatorEpoch || m.sequence > 0 {
		p.markerSequence = m.sequence
	}
	p.setEpoch(b.ProducerEpoch())
	p.coordinatorEpoch = m.coordinatorEpoch
	p.lastTimestamp = m.timestamp
	p.txnStart = noOffset
	return done, completed
}

// marker is a decoded transaction marker.
type marker struct {
	isMarker bool
	aborted  bool
	// endsEarlierEpoch is set if the marker's epoch is newer than that of the transaction it ends (transaction
	// version 2). Only the appending leader knows this.
	endsEarlierEpoch bool
	coordinatorEpoch int32
	sequence         int64 // AppendOptions.MarkerSequence; only the appending leader knows it
	timestamp        int64
}

type completedTxn struct {
	id          record.ProducerID
	first, last record.Offset
	aborted     bool
}

// openTxn is a transaction that is open or whose marker is not yet replicated. last is noOffset until it has a
// marker.
type openTxn struct {
	id          record.ProducerID
	first, last record.Offset
}

// producerState is the state of all producers of a partition, as of offset end.
type producerState struct {
	byID map[record.ProducerID]*producer
	// txns holds the open transactions and those whose marker is not below the high watermark, sorted by first
	// offset.
	txns    []openTxn
	pending []pendingUpdate // updates of the append being validated
	end     record.Offset   // all lower offsets have been applied

	verifying map[record.ProducerID]verification // verifications started but not yet used
	// markerOnly lists the producers that were added by a marker, oldest first. Some may have written or expired since.
	markerOnly []record.ProducerID
	// checks counts the runs of Dirs.limitProducers since the state was loaded. It is the clock for evictions, because a
	// client chooses the timestamps of its batches.
	checks int32
}

// pendingUpdate is a producer's state as it will be once the append is written.
type pendingUpdate struct {
	producer
	existing *producer // nil for a new producer
}

func (s *producerState) reset(end record.Offset) {
	*s = producerState{end: end, pending: s.pending[:0]}
}

// find returns a producer's state, or nil.
func (s *producerState) find(id record.ProducerID) *producer { return s.byID[id] }

// prepare validates a batch against the state that includes the earlier batches of the same append.
func (s *producerState) prepare(b record.Batch, m marker, opt *AppendOptions) error {
	p := s.pendingOf(b.ProducerID())
	if !b.IsControl() {
		origin := opt.Origin
		if p.continuesPredecessor(b, opt) {
			origin = OriginCoordinator
		}
		if err := p.check(b, origin); err != nil {
			return err
		}
	} else if m.isMarker {
		if err := p.checkMarker(b.ProducerEpoch(), m, opt.TransactionVersion,
			opt.Origin); err != nil {
			return err
		}
	}
	p.apply(b, m)
	return nil
}

func (s *producerState) pendingOf(id record.ProducerID) *producer {
	for i := range s.pending {
		if s.pending[i].id == id {
			return &s.pending[i].producer
		}
	}
	u := pendingUpdate{existing: s.byID[id]}
	if u.existing != nil {
		u.producer = *u.existing
	} else {
		u.producer = newProducer(id)
	}
	s.pending = append(s.pending, u)
	return &s.pending[len(s.pending)-1].producer
}

// update applies a written batch. If it ends a transaction, update returns that transaction and the resulting last
// stable offset.
func (s *producerState) update(b record.Batch,
	m marker,
) (done completedTxn, lastStable record.Offset, completed bool) {
	s.end = b.NextOffset()
	if !b.HasProducerID() || b.IsControl() && !m.isMarker {
		return
	}
	p := s.byID[b.ProducerID()]
	if p == nil {
		if s.byID == nil {
			s.byID = make(map[record.ProducerID]*producer)
		}
		n := newProducer(b.ProducerID())
		p = &n
		s.byID[n.id] = p
		if b.IsControl() {
			s.addMarkerOnly(p)
		}
	}
	p.lastCheck = s.checks
	if !b.IsControl() {
		p.onlyMarkers = false
	}
	if b.IsTransactional() && !(m.endsEarlierEpoch && s.verifying[p.id].epoch >= b.ProducerEpoch()) {
		delete(s.verifying, p.id) // used, or stale because its transaction has ended
	}
	wasOpen := p.txnStart != noOffset
	done, completed = p.apply(b, m)
	if !wasOpen && p.txnStart != noOffset {
		s.txns = append(s.txns, openTxn{p.id, p.txnStart, noOffset})
	}
	if completed {
		s.completeTxn(done)
		lastStable = s.lastStableAfter(done)
	}
	return done, lastStable, completed
}

// maxMarkerOnlyProducers limits the producers of a partition that have only markers in it, because their transactions
// added the partition and wrote nothing.
// They have no sequence to deduplicate, and serve only to fence late batches and markers, so the oldest expires early.
// Verification still rejects its late batches.
const maxMarkerOnlyProducers = 32

// addMarkerOnly records that p was added by a marker.
func (s *producerState) addMarkerOnly(p *producer) {
	s.markerOnly = slices.DeleteFunc(s.markerOnly, func(id record.ProducerID) bool {
		other := s.byID[id]
		return other == nil || !other.onlyMarkers
	})
	if len(s.markerOnly) == maxMarkerOnlyProducers {
		delete(s.byID, s.markerOnly[0])
		s.markerOnly = slices.Delete(s.markerOnly, 0, 1)
	}
	p.onlyMarkers = true
	s.markerOnly = append(s.markerOnly, p.id)
}

func (s *producerState) completeTxn(done completedTxn) {
	for i := range s.txns {
		if t := &s.txns[i]; t.id == done.id && t.last == noOffset {
			t.last = done.last
			return
		}
	}
}

// lastStableAfter returns the last stable offset once the marker of done is replicated.
func (s *producerState) lastStableAfter(done completedTxn) record.Offset {
	for i := range s.txns {
		if s.txns[i].last == noOffset {
			return s.txns[i].first
		}
	}
	return done.last + 1
}

// firstUnstable returns the first offset of the oldest transaction that has no marker below the high watermark.
func (s *producerState) firstUnstable() (record.Offset, bool) {
	if len(s.txns) == 0 {
		return 0, false
	}
	return s.txns[0].first, true
}

// onHighWatermark drops the transactions whose marker is below the high watermark.
func (s *producerState) onHighWatermark(hw record.Offset) {
	if len(s.txns) == 0 {
		return
	}
	s.txns = slices.DeleteFunc(s.txns, func(t openTxn) bool {
		return t.last != noOffset && t.last < hw
	})
}

// expire removes the producers that have been idle since before the given time, unless they have an open
// transaction.
func (s *producerState) expire(before int64) {
	for id, p := range s.byID {
		if p.txnStart == noOffset && p.lastTimestamp < before {
			delete(s.byID, id)
		}
	}
	for id, v := range s.verifying {
		if v.beganMs < before {
			delete(s.verifying, id)
		}
	}
}

// ProducerState is a producer's state as reported by DescribeProducers.
type ProducerState struct {
	ID               record.ProducerID
	Epoch            record.ProducerEpoch
	LastSequence     int32         // -1: none
	LastTimestamp    int64         // ms, -1: none
	CoordinatorEpoch int32         // -1: none
	TxnStart         record.Offset // first offset of the open transaction, or -1
}

func (s *producerState) list() []ProducerState {
	out := make([]ProducerState, 0, len(s.byID))
	for _, p := range s.byID {
		out = append(out, ProducerState{
			p.id, p.epoch, p.lastSequence(), p.lastTimestamp,
			p.coordinatorEpoch, p.txnStart,
		})
	}
	slices.SortFunc(out, func(a, b ProducerState) int { return int(min(max(a.ID-b.ID, -1), 1)) })
	return out
}
