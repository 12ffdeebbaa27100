package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// A partition is the state of a mirrored partition during one local leader epoch.
type partition struct {
	protocol.TopicPartition
	replica *replica.Partition
	log     *commitlog.Log
	epoch   record.LeaderEpoch
	seed    uint64        // of the source's producer IDs; see topiccopy.MapProducerID
	first   record.Offset // where the copy began

	isWanted   atomic.Bool // the metadata allows copying
	isAssigned atomic.Bool // a fetcher owns the position, and otherwise the copier
	position

	mu       sync.Mutex
	progress progress
}

// position is what a partition's owner needs to continue the copy.
type position struct {
	leader sourceBroker
	// transferredAt is when a fetcher has released the partition only because the number of fetchers has changed, or zero.
	transferredAt time.Time

	sourceID    protocol.UUID
	sourceEpoch int32
	end         record.Offset // of the local log
	skipTo      record.Offset // the source has deleted the lower offsets
	isVerified  bool          // the last batch has been compared with the source since the assignment
	sent        int64         // the offset in the fetch session, or -1
	advancedAt  time.Time
	pending     replica.Appended // the last append
	// purgesFrom is the time from which the source may have written tombstones that are not copied yet.
	purgesFrom time.Time
	isStale    bool // that was too long ago, and the metadata has the incident
	unreported *incident
	backoff    time.Duration
	retryAt    time.Time
}

// progress is what others may know of a partition.
type progress struct {
	source     bounds // -1 if unknown
	sourceAt   time.Time
	completeAt time.Time // the copy has everything that the source had then
	// target was the source's end at targetAt. It lets completeAt advance while the copy stays a little behind.
	target     int64
	targetAt   time.Time
	isFetching bool // and verified
	problem    problem
}

func (p *partition) readProgress() progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.progress
}

func (p *partition) setSource(b bounds, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.progress.source = b
	p.progress.sourceAt = at
}

// confirm records that a fetch has succeeded for a verified partition, and returns the source's bounds.
func (p *partition) confirm(at time.Time) bounds {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.progress
	s.sourceAt = at
	isComplete := s.source.end >= 0 && int64(p.end) >= s.source.end
	if isComplete {
		s.targetAt = at
		s.problem = problem{}
		p.backoff = 0
		p.advancedAt = at
	}
	if isComplete || int64(p.end) >= s.target {
		s.completeAt = s.targetAt
		s.target = s.source.end
		s.targetAt = at
	}
	s.isFetching = true
	if s.completeAt.After(p.purgesFrom) {
		p.purgesFrom = s.completeAt
	}
	return s.source
}

// setProblem records the outcome of an attempt, and reports whether that has begun a problem.
func (p *partition) setProblem(err error) (isNew bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.progress.problem
	*s = s.update(err)
	isNew = !s.isLogged && s.describe() != ""
	s.isLogged = s.isLogged || isNew
	return isNew
}

// release returns the partition to the copier. The caller must not use the position afterwards.
func (p *partition) release() {
	p.mu.Lock()
	p.progress.isFetching = false
	p.mu.Unlock()
	p.isAssigned.Store(false)
}

// lag returns the age of the copy. A long poll confirms an idle partition only at intervals, which is no lag.
func (s *progress) lag() time.Duration {
	age := time.Since(s.completeAt)
	if s.isFetching && s.completeAt.Equal(s.sourceAt) && age < 4*maxFetchWait {
		return 0
	}
	return max(age, 0)
}

// countMissing returns the number of offsets that the source has beyond end.
func (b bounds) countMissing(end int64) int64 { return max(b.end-max(end, b.start), 0) }

func (p *partition) fetchOffset() int64 {
	if !p.isVerified {
		return int64(p.end - 1)
	}
	return int64(max(p.end, p.skipTo))
}

func (p *partition) newIncident(kind int8, from, to record.Offset) incident {
	return incident{Partition: p.Partition, Kind: kind, Offset: int64(from), EndOffset: int64(to)}
}

// nextBatch splits a valid batch off data. It returns nil at the end, where a source may have sent part of a batch.
func nextBatch(data []byte, offset record.Offset) (record.Batch, []byte, error) {
	b, rest, err := record.Next(data)
	if err == nil {
		err = b.CheckCRC()
	}
	e, _ := errors.AsType[*record.Error](err)
	switch {
	case err == nil:
		return b, rest, nil
	case e != nil && e.Kind == record.Incomplete:
		return nil, nil, nil
	case e != nil && e.Kind == record.UnsupportedFormat:
		return nil, nil, lastingf("offset %d of the source has a message format from before Kafka 0.11: "+
			"delete those records in the source, or copy the topic with a consumer and a producer", offset)
	}
	return nil, nil, lastingf("the batch at offset %d of the source is corrupt: %w", offset, err)
}

// verify compares the first fetched batch with the last one of the log, and returns the batches that follow the log.
func (p *partition) verify(data []byte) ([]byte, error) {
	theirs, rest, err := nextBatch(data, p.end-1)
	if theirs == nil {
		return nil, err
	}
	if theirs.BaseOffset() >= p.end {
		return data, p.skipVerification()
	}
	var ours record.Batch
	if p.replica.Start() < p.end { // an adopted topic may have evicted it
		if ours, _, err = p.replica.ReadInternal(nil, p.end-1); err != nil {
			return nil, err
		}
	}
	common, differ := compareBatches(ours, theirs)
	if differ || theirs.NextOffset() != p.end {
		return nil, p.newIncident(protocol.MirrorDiverged, p.end, p.end)
	}
	if common == 0 {
		return rest, p.skipVerification()
	}
	p.isVerified = true
	return rest, nil
}

// skipVerification continues although the source has compacted the last batch away. That is an incident if the mirror did not
// write that batch.
func (p *partition) skipVerification() error {
	p.isVerified = true
	if p.end != p.first || p.replica.Start() == p.end {
		return nil
	}
	p.first = 0 // report it once
	return p.newIncident(protocol.MirrorUnverified, p.end, p.end)
}

// compareBatches counts the records that two batches have in common, unless they cannot be copies of one. Compaction may have
// removed different records from each. ours may be nil, or fill a gap.
func compareBatches(ours, theirs record.Batch) (common int32, differ bool) {
	switch {
	case len(ours) == 0 || ours.Count() == 0:
		return 0, false
	case ours.BaseOffset() != theirs.BaseOffset(), ours.ProducerEpoch() != theirs.ProducerEpoch(), ours.BaseSequence() != theirs.BaseSequence():
		return 0, true
	case ours.MaxTimestamp() == theirs.MaxTimestamp() && bytes.Equal(ours.Payload(), theirs.Payload()):
		return ours.Count(), false
	}
	hashes := hashRecords(ours)
	for offset, want := range hashRecords(theirs) {
		hash, found := hashes[offset]
		if !found {
			continue
		}
		if hash != want {
			return 0, true
		}
		common++
	}
	return common, false
}

// hashRecords omits the records that cannot be decoded.
func hashRecords(b record.Batch) map[record.Offset]uint64 {
	hashes := make(map[record.Offset]uint64)
	r := record.Read(b, record.Limits{})
	defer r.Close()
	for r.Next() {
		rec := r.Record()
		hashes[rec.Offset] = xxh3.HashSeed(rec.Value, xxh3.HashSeed(rec.Key, uint64(rec.Timestamp)))
	}
	return hashes
}

// copyBatches appends the batches of a fetch response, up to the first that it cannot copy. It modifies data. It waits until
// deadline for the followers to have the previous ones, because a leader that outran them would shrink the ISR.
func (p *partition) copyBatches(ctx context.Context, data []byte, deadline, now time.Time) (copied int, err error) {
	if !p.isVerified {
		if data, err = p.verify(data); err != nil || len(data) == 0 {
			return 0, err
		}
	}
	if err := p.advanceStart(p.readProgress().source); err != nil {
		return 0, err
	}
	if p.replica.AwaitCommitted(ctx, p.pending, deadline) != nil {
		return 0, errUnreplicated
	}
	cfg := p.log.Config()
	for {
		run, records, stopErr := p.prepareRun(data, &cfg)
		if len(run) == 0 {
			return copied, stopErr
		}
		// Recovery and repair expect gaps only inside a compacted log.
		if !cfg.Compact || p.skipTo > p.end {
			first := record.Batch(run)
			if err := p.fillGap(first.BaseOffset(), max(first.MaxTimestamp()-1, 0), now); err != nil {
				return copied, err
			}
		}
		if err := p.append(run); err != nil {
			return copied, err
		}
		p.replica.Traffic.MessagesIn.Add(records)
		p.replica.Traffic.BytesIn.Add(len(run))
		copied += len(run)
		data = data[len(run):]
	}
}

var errUnreplicated = errors.New("the local followers have not replicated the last batches")

// prepareRun converts the leading batches that one append can take, and returns them with the error of the next.
func (p *partition) prepareRun(data []byte, cfg *commitlog.LogConfig) (run []byte, records int, err error) {
	next := p.end
	for {
		b, _, err := nextBatch(data[len(run):], max(next, p.skipTo))
		if b == nil {
			return run, records, err
		}
		hasGap := b.BaseOffset() > next
		switch {
		case b.BaseOffset() < next || b.LastOffset() < b.BaseOffset():
			return run, records, lastingf("the source returns offsets %d-%d, but the copy expects offset %d next", b.BaseOffset(), b.LastOffset(), next)
		case len(run) > 0 && (hasGap && !cfg.Compact || int64(len(run)+len(b)) > cfg.SegmentBytes):
			return run, records, nil
		case (hasGap || b.Count() <= b.LastOffsetDelta()) && p.mayMissPurges(cfg):
			return run, records, p.newIncident(protocol.MirrorStale, next, next)
		}
		if b.HasProducerID() {
			b.SetProducerID(topiccopy.MapProducerID(p.seed, b.ProducerID()))
		}
		b.SetLeaderEpoch(p.epoch) // the source's epochs would look like those of a restored backup
		run = data[:len(run)+len(b)]
		records += int(b.Count())
		next = b.NextOffset()
	}
}

// mayMissPurges reports whether what the source has compacted may include a tombstone or a marker for a record of the copy.
func (p *partition) mayMissPurges(cfg *commitlog.LogConfig) bool {
	return cfg.Compact && !p.isStale && p.hasRecords() && time.Since(p.purgesFrom) > cfg.DeleteRetention
}

func (p *partition) hasRecords() bool { return p.end > max(p.log.Start(), p.skipTo) }

// maxGap bounds the segments that fillGap creates, because each holds 2^31 offsets.
const maxGap = 1 << 44

// fillGap extends the log to an offset with empty batches. Followers copy those like any others, whereas a leader that restarted
// its log would need a protocol of its own.
func (p *partition) fillGap(to record.Offset, timestamp int64, now time.Time) error {
	if to-p.end > maxGap {
		return lastingf("the source's offsets jump from %d to %d, and a mirror cannot copy a gap that large", p.end, to)
	}
	if p.skipTo > p.end {
		// The source may have deleted the markers of open transactions, whose records are about to be deleted here too.
		markers := p.replica.BuildAbortMarkers(p.log, p.epoch, now)
		for _, marker := range markers[:min(len(markers), int(to-p.end))] {
			if err := p.append(marker); err != nil {
				return err
			}
		}
	}
	for p.end < to {
		b := record.GapBatch(p.end, min(to, p.end+math.MaxInt32)-1, timestamp)
		b.SetLeaderEpoch(p.epoch)
		if err := p.append(b); err != nil {
			return err
		}
	}
	return nil
}

func (p *partition) append(batches []byte) error {
	a, err := p.replica.AppendMirrored(batches, p.epoch, p.end)
	if err != nil {
		return explainAppend(err)
	}
	p.advancedAt = time.Now()
	if !p.hasRecords() {
		p.purgesFrom = p.advancedAt
	}
	p.pending = a
	p.end = a.Last + 1
	p.backoff = 0
	p.setProblem(nil)
	return nil
}

// checkBounds handles a position that the source may not have.
func (p *partition) checkBounds(b bounds) error {
	if b.end < int64(p.end) {
		return p.newIncident(protocol.MirrorDiverged, p.end, p.end)
	}
	if b.start <= p.fetchOffset() {
		return nil
	}
	expected := max(p.end, p.skipTo, p.first)
	p.skipTo = record.Offset(b.start)
	p.isVerified = true // nothing is left to compare
	if p.skipTo > expected {
		return p.newIncident(protocol.MirrorSkipped, expected, p.skipTo)
	}
	return nil
}

// trailsStart reports whether the log has committed records that the source has deleted.
func (p *partition) trailsStart(source bounds) bool {
	return min(record.Offset(source.start), p.log.HighWatermark()) > p.replica.Start()
}

// advanceStart deletes what the source has deleted. The partition must be verified. It must not depend on the success of an
// append, which may need the space.
func (p *partition) advanceStart(source bounds) error {
	if !p.trailsStart(source) {
		return nil
	}
	return p.replica.AdvanceMirroredStart(p.epoch, record.Offset(source.start))
}

// followStart is advanceStart, and extends the log to the start of an empty source.
func (p *partition) followStart(source bounds, now time.Time) error {
	var gapErr error
	if p.skipTo > p.end && source.end == int64(p.skipTo) { // no batch will show where the log continues
		gapErr = p.fillGap(p.skipTo, 0, now)
	}
	return cmp.Or(p.advanceStart(source), gapErr)
}

// checkFetchable returns the reason why a fetch would only download records that the log cannot take. A deletion in the source
// always justifies one: it may free the space that this replica or its followers lack, and only a fetch verifies the partition.
func (p *partition) checkFetchable() error {
	source := p.readProgress().source
	switch {
	case p.trailsStart(source):
		return nil
	case p.log.HighWatermark() < p.end:
		return errUnreplicated
	case source.end <= int64(p.end):
		return nil
	}
	_, err := p.replica.Writable(p.epoch)
	if err == nil {
		_, err = p.log.Space().AdmitWrite()
	}
	if err != nil {
		return explainAppend(err)
	}
	return nil
}

func explainAppend(err error) error { return fmt.Errorf("cannot append to the local log: %w", err) }
