package copier

import (
	"context"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

// filler is a records.Sink that checks and converts records, and fills rounds with them.
type filler struct {
	selectingSink
	ctx    context.Context
	copy   *topicCopy
	packer *packer
	sender *sender

	round           *round
	packed          *packedRound // the memory for its batches
	roundStart      time.Time
	roundLimit      int // the size from which the round is sent
	place           placer
	keepsPartitions bool
	isReplaying     bool // the round has the records of an earlier run, so it must not be divided

	hasMovedKeys           bool // to another partition, because their schema has a new ID
	now                    time.Time
	retention              records.Retention
	sourceRetention        records.Retention
	expired                int64 // records that the target will delete soon
	keyBuffer, valueBuffer []byte
}

func newFiller(ctx context.Context, c *topicCopy, s *sender) *filler {
	f := &filler{
		selectingSink: selectingSink{Options: c.Options, counts: c.counts}, ctx: ctx, copy: c, packer: newPacker(c), sender: s,
		now: time.Now(), roundLimit: firstRoundBytes, retention: c.configs.Retention(),
	}
	if source := c.source.Describe(); source.Configs != nil {
		f.sourceRetention = source.Configs.Retention()
		f.sourceRetention.UsesAppendTime = false
	}
	return f
}

// begin starts a round for a number of target partitions.
func (f *filler) begin(positions []int64, partitions int) {
	f.round, f.roundStart, f.place = newRound(partitions), time.Now(), f.copy.state.Placement.newPlacer(partitions)
	f.keepsPartitions = f.copy.state.Placement.KeepsPartitions // The sender owns the state later.
	f.round.reset(positions)
	f.packed = new(packedRound)
}

// Write fails if the target would reject, misread or delete the record, and with the error of an earlier round.
func (f *filler) Write(r *records.Record) error {
	isSelected, err := f.selects(r)
	if isSelected {
		err = f.add(r)
	}
	if err != nil {
		return fmt.Errorf("offset %d: %w", r.Offset, err)
	}
	return f.advance(r.Partition(), r.Offset+1, 1)
}

// advance moves a source partition past some records, and ends a full round.
func (f *filler) advance(partition int32, next, count int64) error {
	f.round.ends[partition] = next
	f.round.examined += count
	if f.round.estimateSize() >= f.roundLimit && !f.isReplaying {
		return f.endRound()
	}
	return nil
}

func (f *filler) add(r *records.Record) (err error) {
	timestamp, _ := r.Timestamp()
	if f.copy.target.UsesNewTimestamps {
		timestamp = f.now.UnixMilli()
	}
	if f.retention.HasPassed(timestamp, f.now) {
		if !f.copy.target.AllowsExpired && !f.isReplaying && !f.isOverdueInSource(timestamp) {
			return f.explainExpiry(timestamp)
		}
		f.expired++
	}
	if r.Key == nil && f.retention.IsCompacted {
		return fmt.Errorf("the record has no key, which the compacted topic %s requires; --filter 'key != null' skips such records", f.copy.target.Name)
	}
	schemas, hasNewKey := f.copy.schemas, false
	if r.Key, hasNewKey, err = schemas.translate(f.ctx, &schemas.key, r.Key, &f.keyBuffer); err != nil {
		return err
	}
	if r.Value, _, err = schemas.translate(f.ctx, &schemas.value, r.Value, &f.valueBuffer); err != nil {
		return err
	}
	partition, err := f.place(r.Partition(), r.Key, hasNewKey)
	if err == nil {
		f.round.add(partition, timestamp, r)
	}
	f.hasMovedKeys = f.hasMovedKeys || hasNewKey && partition != r.Partition()
	return err
}

// isOverdueInSource reports whether the source had a record only because it deletes whole segments. A target that keeps records at least
// as long then loses nothing that the source would have kept.
func (f *filler) isOverdueInSource(timestamp int64) bool {
	const planningTime = time.Minute // between reading the source's description and setting now
	readAt := time.UnixMilli(f.copy.source.Describe().TimeMs).Add(planningTime)
	return f.retention.Millis >= f.sourceRetention.Millis && f.sourceRetention.HasPassed(timestamp, readAt)
}

func (f *filler) explainExpiry(timestamp int64) error {
	remedy := "run `jocko config set topic " + f.copy.target.Name + " retention.ms=-1`"
	if f.copy.missing != nil {
		remedy = "add --config retention.ms=-1"
	}
	return fmt.Errorf("%w. To keep such records, %s, or add --new-timestamps. --allow-expired writes them regardless",
		f.retention.CheckAge(timestamp, f.now), remedy)
}

// Flush ends a round that has been open for long, which also shows another run that this one is alive.
func (f *filler) Flush() error {
	f.publishCount()
	hasNothingToSave := f.copy.missing != nil && f.round.count == 0
	if f.isReplaying || hasNothingToSave || time.Since(f.roundStart) < saveInterval {
		return nil
	}
	return f.endRound()
}

// endRound passes the round to the sender, and begins the next one. It fails like pack, or with the error of an earlier round.
func (f *filler) endRound() (err error) {
	if err := f.packer.pack(f.ctx, f.round, f.packed); err != nil {
		return err
	}
	// The subjects and the topic are created only now, when the first records have passed all checks.
	if err := f.copy.schemas.copySubjects(f.ctx); err != nil {
		return err
	}
	f.packed.newTarget, f.copy.missing = f.copy.missing, nil
	if f.packed, err = f.sender.exchange(f.packed); err != nil {
		return err
	}
	f.roundStart, f.roundLimit = time.Now(), roundBytes
	f.round.reset(f.round.ends)
	return nil
}

// report warns of the records that were written although they may not be usable.
func (f *filler) report() {
	f.copy.schemas.warnOfUnknown()
	if f.hasMovedKeys && f.keepsPartitions {
		f.note("a new schema ID changes a key's hash, so such keys have moved to the partitions to which the target's producers will send them")
	}
	if f.expired > 0 {
		f.warn("the retention of %s has already passed %s, so the topic will delete those soon", f.copy.target.Name, client.Plural(f.expired, "record"))
	}
}
