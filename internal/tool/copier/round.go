package copier

import (
	"cmp"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

const (
	// roundBytes is the size from which a round is sent. One round is filled and packed while the previous one is sent.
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
