package copier

import (
	"errors"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

// minWholeBytes is the size from which a batch is sent as it is. Smaller ones are merged, because each costs a round trip to the target.
const minWholeBytes = maxBatchBytes / 2

var errNotPlain = errors.New("the record needs more than a copy")

// OfferBatch implements records.BatchSink. It takes a large batch if Write would neither change, move, skip nor reject any of its records,
// which saves encoding and compressing them again. It fails for a malformed record, and like endRound.
func (f *filler) OfferBatch(partition int32, b record.Batch, eachRecord func(func(*records.Record) error) error) (isTaken bool, _ error) {
	c := f.copy
	keepsRecords := f.Match == nil && !c.target.UsesNewTimestamps && f.keepsPartitions
	// A round that is repeated may have to be cut at any record.
	if !keepsRecords || f.isReplaying || b.Size() < minWholeBytes || b.Size() > c.configs.MaxBatchBytes() || !b.IsProducible() {
		return false, nil
	}
	recordBytes := 0
	err := eachRecord(func(r *records.Record) error {
		recordBytes += r.Size()
		if !f.isPlain(r) {
			return errNotPlain
		}
		return nil
	})
	if errors.Is(err, errNotPlain) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	target, _ := f.place(partition, nil, false) // Only a key can fail.
	f.round.addWhole(target, partition, b, recordBytes)
	f.read += int64(b.Count())
	return true, f.advance(partition, int64(b.NextOffset()), int64(b.Count()))
}

// isPlain reports whether add would accept a record as it is, without a warning.
func (f *filler) isPlain(r *records.Record) bool {
	timestamp, _ := r.Timestamp()
	schemas := f.copy.schemas
	keepsData := schemas.sharesRegistry || !schemas.key.mayBeEncoded(r.Key) && !schemas.value.mayBeEncoded(r.Value)
	return keepsData && !f.retention.HasPassed(timestamp, f.now) && (r.Key != nil || !f.retention.IsCompacted)
}
