package copier

import (
	"cmp"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

const (
	// roundBytes is the size from which a round is sent. One round is filled and packed while the previous one is sent.
	roundBytes = 6 << 20
	// firstRoundBytes is less, because the target is idle until the first round arrives.
	firstRoundBytes = 1 << 20
	// maxBatchBytes is the size of a full batch before compression, if the topic allows it.
	maxBatchBytes = 1 << 20
	// entryOverhead bounds what a batch adds to a record's fields: its length, attributes, timestamp and offset. It is also about the size
	// of an entry.
	entryOverhead = 5 + 1 + 10 + 5
)

// A round is the selected records of a range of each source partition.
type round struct {
	ends    []int64 // the next offset of each source partition
	fields  []byte
	entries [][]entry // by target partition
	count   int       // of records
	// wholes has the source's batches that are sent as they are. wholeBytes is what their records would take in fields.
	wholes     []record.Batch
	wholeBytes int
	examined   int64 // includes the records that were not selected
}

// entry is a record whose key, value and headers are in round.fields, or a whole batch.
type entry struct {
	timestamp       int64
	from, to        uint32
	sourcePartition int32
	codec           record.Codec
	isWhole         bool // from is an index of round.wholes
}

func newRound(partitions int) *round {
	return &round{fields: make([]byte, 0, firstRoundBytes+maxBatchBytes), entries: make([][]entry, partitions)}
}

// reset empties the round, which then begins at the given positions.
func (r *round) reset(positions []int64) {
	r.ends, r.fields, r.count, r.examined = slices.Clone(positions), r.fields[:0], 0, 0
	r.wholes, r.wholeBytes = nil, 0
	for i, entries := range r.entries {
		r.entries[i] = entries[:0]
		if len(entries) == 0 { // The rounds move through the partitions, and would keep the largest capacity of each.
			r.entries[i] = nil
		}
	}
}

func (r *round) add(partition int32, timestamp int64, source *records.Record) {
	from := len(r.fields)
	if from > firstRoundBytes && cap(r.fields) < roundBytes { // append would copy the fields several times
		r.fields = slices.Grow(r.fields, roundBytes+maxBatchBytes-from)
	}
	r.fields = source.AppendFields(r.fields)
	entries := r.entries[partition]
	if len(entries) == cap(entries) { // append would grow a large slice in small steps
		entries = slices.Grow(entries, len(entries))
	}
	r.entries[partition] = append(entries, entry{timestamp, uint32(from), uint32(len(r.fields)), source.Partition(), source.Codec, false})
	r.count++
}

// addWhole adds a batch whose records have the given size without compression. A run that repeats the round holds them like that.
func (r *round) addWhole(partition, sourcePartition int32, b record.Batch, bytes int) {
	r.entries[partition] = append(r.entries[partition], entry{from: uint32(len(r.wholes)), sourcePartition: sourcePartition, isWhole: true})
	r.wholes, r.wholeBytes, r.count = append(r.wholes, b), r.wholeBytes+bytes, r.count+int(b.Count())
}

func (r *round) estimateSize() int { return len(r.fields) + r.wholeBytes + r.count*entryOverhead }

// sort puts each partition's records in an order that does not depend on how the source was read.
func (r *round) sort() {
	bySource := func(a, b entry) int { return cmp.Compare(a.sourcePartition, b.sourcePartition) }
	for _, entries := range r.entries {
		if !slices.IsSortedFunc(entries, bySource) {
			slices.SortStableFunc(entries, bySource)
		}
	}
}
