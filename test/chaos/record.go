package chaos

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// Partition names a partition.
type Partition struct {
	Topic string
	Index int32
}

// TP names a partition of a topic.
func TP(topic string, index int32) Partition { return Partition{topic, index} }

func (p Partition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Index) }

// RecordID identifies a record by its stream and its sequence number in that stream. A stream writes to one
// partition.
type RecordID struct {
	Stream int32
	Number int32
}

// A record's value is its 8-byte ID followed by bytes derived from the ID, so a history can verify records without
// storing them.
const idSize = 8

// Value is the record's value, of at least idSize bytes.
func (r RecordID) Value(size int) []byte {
	b := make([]byte, max(size, idSize))
	binary.BigEndian.PutUint32(b, uint32(r.Stream))
	binary.BigEndian.PutUint32(b[4:], uint32(r.Number))
	x := uint64(r.Stream)<<32 | uint64(uint32(r.Number))
	for i := idSize; i < len(b); i++ {
		// Mix repetition and noise so that values are partly compressible.
		if i%16 == 8 {
			x = x*6364136223846793005 + 1442695040888963407
		}
		b[i] = byte(x >> (8 * (i % 2)))
	}
	return b
}

// Key is the record's key, nil for every third one.
func (r RecordID) Key() []byte {
	if r.Number%3 == 0 {
		return nil
	}
	return fmt.Appendf(nil, "key-%d", r.Number%100)
}

// ServedRecord is a record as a broker served it.
type ServedRecord struct {
	Offset     int64
	Key, Value []byte
}

// Identify returns the record's ID and reports whether its key and value are intact.
func (s ServedRecord) Identify() (r RecordID, intact bool) {
	if len(s.Value) < idSize {
		return RecordID{}, false
	}
	r = RecordID{
		int32(binary.BigEndian.Uint32(s.Value)),
		int32(binary.BigEndian.Uint32(s.Value[4:])),
	}
	return r, bytes.Equal(s.Value, r.Value(len(s.Value))) && bytes.Equal(s.Key, r.Key())
}

// PartitionView is what a broker serves of a partition at one moment.
type PartitionView struct {
	Start, High int64 // log start offset and high watermark
	Records     []ServedRecord
}

var tp0 = Partition{"t", 0}
