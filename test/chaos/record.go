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

// RecordID names one record ever sent: the stream that sent it and its number there. A stream
// writes to one partition.
type RecordID struct {
	Stream int32
	Number int32
}

// Record contents are a function of their id: 8 bytes that are the id, then bytes that follow from
// it. So a history knows every record to the byte without keeping it.
const idSize = 8

// Value is the record's value, of at least idSize bytes.
func (r RecordID) Value(size int) []byte {
	b := make([]byte, max(size, idSize))
	binary.BigEndian.PutUint32(b, uint32(r.Stream))
	binary.BigEndian.PutUint32(b[4:], uint32(r.Number))
	x := uint64(r.Stream)<<32 | uint64(uint32(r.Number))
	for i := idSize; i < len(b); i++ {
		// runs of equal bytes and noise in turn: codecs have something to do and can't do
		// everything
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

// Read tells which record it is, and whether it is so to the byte.
func (s ServedRecord) Read() (r RecordID, whole bool) {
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
