package copier

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

const (
	// roundBytes is the size from which a round is sent. Two rounds are in memory: one that is filled, and one that is sent.
	roundBytes = 4 << 20
	// maxBatchBytes is the size of a full batch before compression, if the topic allows it.
	maxBatchBytes = 1 << 20
	// entryOverhead bounds what a batch adds to a record's fields: its length, attributes, timestamp and offset. It is also about the size
	// of an entry.
	entryOverhead = 5 + 1 + 10 + 5
)

// A round is the selected records of a range of each source partition.
type round struct {
	ends     []int64 // the next offset of each source partition
	fields   []byte
	entries  [][]entry // by target partition
	count    int
	examined int64 // includes the records that were not selected
}

// entry is a record whose key, value and headers are in round.fields.
type entry struct {
	timestamp       int64
	from, to        uint32
	sourcePartition int32
	codec           record.Codec
}

func newRound(partitions int) *round {
	return &round{fields: make([]byte, 0, roundBytes+maxBatchBytes), entries: make([][]entry, partitions)}
}

// reset empties the round, which then begins at the given positions.
func (r *round) reset(positions []int64) {
	r.ends, r.fields, r.count, r.examined = slices.Clone(positions), r.fields[:0], 0, 0
	for i, entries := range r.entries {
		r.entries[i] = entries[:0]
		if len(entries) == 0 { // The rounds move through the partitions, and would keep the largest capacity of each.
			r.entries[i] = nil
		}
	}
}

func (r *round) add(partition int32, timestamp int64, source *records.Record) {
	from := len(r.fields)
	r.fields = source.AppendFields(r.fields)
	entries := r.entries[partition]
	if len(entries) == cap(entries) { // append would grow a large slice in small steps
		entries = slices.Grow(entries, len(entries))
	}
	r.entries[partition] = append(entries, entry{timestamp, uint32(from), uint32(len(r.fields)), source.Partition(), source.Codec})
	r.count++
}

func (r *round) isFull() bool { return len(r.fields)+r.count*entryOverhead >= roundBytes }

// sort puts each partition's records in an order that does not depend on how the source was read.
func (r *round) sort() {
	bySource := func(a, b entry) int { return cmp.Compare(a.sourcePartition, b.sourcePartition) }
	for _, entries := range r.entries {
		if !slices.IsSortedFunc(entries, bySource) {
			slices.SortFunc(entries, func(a, b entry) int { return cmp.Or(bySource(a, b), cmp.Compare(a.from, b.from)) })
		}
	}
}

// batchBuilder turns rounds into batches. The same records always give batches with the same boundaries, so a broker recognizes a batch
// that an earlier run has sent.
type batchBuilder struct {
	maxBytes int // the topic's limit
	builders map[record.Codec]*record.Builder
}

// build returns the batches of some of a round's entries, with the producer of a plan and the given first sequence. Each batch has the
// compression of its first record. It fails if a record exceeds the topic's limit even if it is compressed.
func (b *batchBuilder) build(r *round, entries []entry, plan *roundPlan, sequence int32) (batches []record.Batch, _ error) {
	// Compression can enlarge data a little.
	limit := min(maxBatchBytes, b.maxBytes-b.maxBytes/32)
	for len(entries) > 0 {
		count, size := 0, record.HeaderSize
		for ; count < len(entries); count++ {
			if size += int(entries[count].to-entries[count].from) + entryOverhead; size > limit && count > 0 {
				break
			}
		}
		encode := func(codec record.Codec) record.Batch {
			builder := b.reset(codec)
			builder.Grow(min(size, limit))
			builder.SetProducer(record.ProducerID(plan.ProducerID), record.ProducerEpoch(plan.ProducerEpoch), sequence, false)
			for _, e := range entries[:count] {
				builder.AppendEncoded(e.timestamp, r.fields[e.from:e.to])
			}
			return builder.Build()
		}
		batch := encode(entries[0].codec)
		if batch.Size() > b.maxBytes { // A file does not say that the record was compressed.
			batch = encode(record.Zstd)
		}
		if batch.Size() > b.maxBytes {
			return nil, fmt.Errorf("a record of source partition %d needs a batch of %d bytes, above the target's limit of %d: %w",
				entries[0].sourcePartition, batch.Size(), b.maxBytes, kerr.MessageTooLarge)
		}
		batches, entries, sequence = append(batches, batch), entries[count:], record.AddSequence(sequence, int32(count))
	}
	return batches, nil
}

func (b *batchBuilder) reset(codec record.Codec) *record.Builder {
	if b.builders[codec] == nil {
		b.builders[codec] = record.NewBuilder(codec, 0)
	}
	b.builders[codec].Reset()
	return b.builders[codec]
}
