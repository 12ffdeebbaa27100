// Package record implements the Kafka record batch, the unit that producers send, the log stores and consumers
// fetch. Only format v2 (magic 2) is supported.
//
// Batch is a zero-copy view of one batch whose header is read and patched in place. Validate checks produced
// batches, Reader iterates over compressed or uncompressed records, Builder builds batches, and Filter rewrites them
// for compaction.
//
// Invariant: no allocation or loop is proportional to a number read from the input. Work is bounded by the bytes
// present or, for compressed data, by Limits.
package record

import (
	"encoding/binary"
	"hash/crc32"
	"math"
)

// The header of a batch, all integers big-endian:
//
//	 0 +------------------------+
//	   | base offset       (8)  |  written by the leader; not under the CRC
//	 8 +------------------------+
//	   | length            (4)  |  bytes that follow this field
//	12 +------------------------+
//	   | leader epoch      (4)  |  written by the leader; not under the CRC
//	16 +------------------------+
//	   | magic             (1)  |  2
//	17 +------------------------+
//	   | CRC-32C           (4)  |  of everything from attributes to the end
//	21 +------------------------+
//	   | attributes        (2)  |  bits 0-2 codec, 3 timestamp type, 4 transactional, 5 control, 6 delete horizon
//	23 +------------------------+
//	   | last offset delta (4)  |
//	27 +------------------------+
//	   | base timestamp    (8)  |  ms; the delete horizon where bit 6 is set
//	35 +------------------------+
//	   | max timestamp     (8)  |  ms; the append time where bit 3 is set
//	43 +------------------------+
//	   | producer id       (8)  |  -1: none
//	51 +------------------------+
//	   | producer epoch    (2)  |
//	53 +------------------------+
//	   | base sequence     (4)  |
//	57 +------------------------+
//	   | record count      (4)  |
//	61 +------------------------+
//	   | records, or one compressed stream of them
const (
	posBaseOffset    = 0
	posLength        = 8
	posLeaderEpoch   = 12
	posMagic         = 16
	posCRC           = 17
	posAttributes    = 21
	posLastDelta     = 23
	posBaseTimestamp = 27
	posMaxTimestamp  = 35
	posProducerID    = 43
	posProducerEpoch = 51
	posBaseSequence  = 53
	posCount         = 57

	// HeaderSize is the size of a batch's header, and of an empty batch.
	HeaderSize = 61
	// LengthOverhead is the size of the base offset and length fields, which the length field excludes.
	LengthOverhead = 12
	// Magic is the only supported format version.
	Magic = 2

	// minLegacyLength is the smallest valid length in formats 0 and 1. Anything shorter, such as zeroed file space,
	// is not a message.
	minLegacyLength = 14
)

const (
	attrCodec         = 0x07
	attrLogAppendTime = 0x08
	attrTransactional = 0x10
	attrControl       = 0x20
	attrDeleteHorizon = 0x40
	attrUnused        = ^0x7f
)

// Offset is the position of a record in its partition.
type Offset int64

// LeaderEpoch is a partition's leader epoch; -1 means none.
type LeaderEpoch int32

// ProducerID identifies an idempotent or transactional producer; -1 is none.
type ProducerID int64

// MinMirroredProducerID is the lowest ID that a mirror gives to a producer of its source. No cluster allocates that many.
const MinMirroredProducerID ProducerID = 1 << 62

// ProducerEpoch fences older incarnations of a producer; -1 is none.
type ProducerEpoch int16

// Sentinel values for absent header fields.
const (
	NoProducerID    ProducerID    = -1
	NoProducerEpoch ProducerEpoch = -1
	NoSequence      int32         = -1
	NoLeaderEpoch   LeaderEpoch   = -1
	NoTimestamp     int64         = -1
)

// TimestampType indicates whether the producer or the broker set a batch's timestamps.
type TimestampType int8

const (
	// CreateTime means each record has the timestamp set by its producer.
	CreateTime TimestampType = 0
	// LogAppendTime means all records have the append time, stored as the batch's max timestamp.
	LogAppendTime TimestampType = 1
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Batch is a view of exactly one batch, including its header. The accessors assume a complete header that agrees
// with the length, which Next verifies.
type Batch []byte

// Next splits the first batch off b. It checks only size and magic, not the CRC or the records. The error's kind is
// Incomplete if b is empty or ends within the batch, UnsupportedFormat for magic 0 or 1, and Corrupt if b does not
// start with a batch.
func Next(b []byte) (batch Batch, rest []byte, err error) {
	if len(b) < LengthOverhead {
		return nil, b, errIncomplete
	}
	n := int64(int32(binary.BigEndian.Uint32(b[posLength:])))
	if n < minLegacyLength {
		return nil, b, errBatchLength
	}
	if len(b) <= posMagic {
		return nil, b, errIncomplete
	}
	if m := b[posMagic]; m != Magic {
		return nil, b, magicError(m)
	}
	if n < HeaderSize-LengthOverhead {
		return nil, b, errBatchLength
	}
	if n > int64(len(b)-LengthOverhead) {
		return nil, b, errIncomplete
	}
	n += LengthOverhead
	return Batch(b[:n:n]), b[n:], nil
}

// PeekSize returns the size of a batch from its first 12 bytes, so file readers know how much to read. It only
// checks that the size is plausible. The error's kind is Incomplete if b is shorter than that, and Corrupt if the size
// is below HeaderSize.
func PeekSize(b []byte) (int64, error) {
	if len(b) < LengthOverhead {
		return 0, errIncomplete
	}
	n := int64(int32(binary.BigEndian.Uint32(b[posLength:])))
	if n < HeaderSize-LengthOverhead {
		return 0, errBatchLength
	}
	return n + LengthOverhead, nil
}

func (b Batch) int64(pos int) int64 { return int64(binary.BigEndian.Uint64(b[pos:])) }
func (b Batch) int32(pos int) int32 { return int32(binary.BigEndian.Uint32(b[pos:])) }
func (b Batch) int16(pos int) int16 { return int16(binary.BigEndian.Uint16(b[pos:])) }

func (b Batch) put64(pos int, v int64) { binary.BigEndian.PutUint64(b[pos:], uint64(v)) }
func (b Batch) put32(pos int, v int32) { binary.BigEndian.PutUint32(b[pos:], uint32(v)) }
func (b Batch) put16(pos int, v int16) { binary.BigEndian.PutUint16(b[pos:], uint16(v)) }

// BaseOffset returns the offset of the batch's original first record, which compaction may have removed.
func (b Batch) BaseOffset() Offset { return Offset(b.int64(posBaseOffset)) }

// LastOffset returns the offset of the batch's original last record, which compaction may have removed.
func (b Batch) LastOffset() Offset { return b.BaseOffset() + Offset(b.LastOffsetDelta()) }

// NextOffset returns the first offset after the batch.
func (b Batch) NextOffset() Offset { return b.LastOffset() + 1 }

// LastOffsetDelta returns the last offset minus the base offset.
func (b Batch) LastOffsetDelta() int32 { return b.int32(posLastDelta) }

// Length returns the length field, which is the batch size minus LengthOverhead.
func (b Batch) Length() int32 { return b.int32(posLength) }

// Size returns the size of the whole batch in bytes.
func (b Batch) Size() int { return len(b) }

// LeaderEpoch returns the epoch of the leader that appended the batch.
func (b Batch) LeaderEpoch() LeaderEpoch { return LeaderEpoch(b.int32(posLeaderEpoch)) }

// CRC returns the checksum stored in the header.
func (b Batch) CRC() uint32 { return binary.BigEndian.Uint32(b[posCRC:]) }

// Checksum computes the batch's checksum.
func (b Batch) Checksum() uint32 { return crc32.Checksum(b[posAttributes:], castagnoli) }

// CheckCRC returns an error of kind Corrupt if the stored checksum is wrong.
func (b Batch) CheckCRC() error {
	if b.CRC() != b.Checksum() {
		return errChecksum
	}
	return nil
}

// Attributes returns the raw attributes field.
func (b Batch) Attributes() int16 { return b.int16(posAttributes) }

// Codec returns the compression codec. Values 5 to 7 can appear on the wire but are invalid.
func (b Batch) Codec() Codec { return Codec(b.Attributes() & attrCodec) }

// TimestampType returns the batch's timestamp type.
func (b Batch) TimestampType() TimestampType {
	if b.Attributes()&attrLogAppendTime != 0 {
		return LogAppendTime
	}
	return CreateTime
}

// IsTransactional reports whether the batch, data or marker, belongs to a transaction.
func (b Batch) IsTransactional() bool { return b.Attributes()&attrTransactional != 0 }

// IsControl reports whether the batch holds a control record, such as a transaction marker, which applications never
// see.
func (b Batch) IsControl() bool { return b.Attributes()&attrControl != 0 }

// DeleteHorizon returns the time in ms after which compaction may remove the batch's tombstones or marker (KIP-534),
// and whether it is set.
func (b Batch) DeleteHorizon() (ms int64, ok bool) {
	if b.Attributes()&attrDeleteHorizon == 0 {
		return NoTimestamp, false
	}
	return b.int64(posBaseTimestamp), true
}

// BaseTimestamp returns the base of the records' timestamp deltas, in ms. If the batch has a delete horizon, that is
// the base.
func (b Batch) BaseTimestamp() int64 { return b.int64(posBaseTimestamp) }

// MaxTimestamp returns the largest record timestamp or the append time, in ms. It is -1 if no record has a
// timestamp.
func (b Batch) MaxTimestamp() int64 { return b.int64(posMaxTimestamp) }

// ProducerID returns the producer that wrote the batch, or NoProducerID.
func (b Batch) ProducerID() ProducerID { return ProducerID(b.int64(posProducerID)) }

// HasProducerID reports whether the batch comes from an idempotent or transactional producer.
func (b Batch) HasProducerID() bool { return b.ProducerID() > NoProducerID }

// ProducerEpoch returns the producer's epoch.
func (b Batch) ProducerEpoch() ProducerEpoch { return ProducerEpoch(b.int16(posProducerEpoch)) }

// BaseSequence returns the sequence number of the batch's original first record.
func (b Batch) BaseSequence() int32 { return b.int32(posBaseSequence) }

// LastSequence returns the sequence number of the batch's original last record, or NoSequence.
func (b Batch) LastSequence() int32 {
	if s := b.BaseSequence(); s != NoSequence {
		return AddSequence(s, b.LastOffsetDelta())
	}
	return NoSequence
}

// AddSequence returns seq+n, wrapping from MaxInt32 to 0.
func AddSequence(seq, n int32) int32 {
	if seq > math.MaxInt32-n {
		return n - (math.MaxInt32 - seq) - 1
	}
	return seq + n
}

// Count returns the record count in the header. After compaction it can be smaller than the offset range.
func (b Batch) Count() int32 { return b.int32(posCount) }

// Payload returns the records, possibly compressed, that follow the header.
func (b Batch) Payload() []byte { return b[HeaderSize:] }

// SetBaseOffset sets the base offset, which the CRC does not cover.
func (b Batch) SetBaseOffset(o Offset) { b.put64(posBaseOffset, int64(o)) }

// RestoreFraming sets the length and the magic byte of a batch whose size is len(b). The CRC does not cover them.
func (b Batch) RestoreFraming() {
	b.put32(posLength, int32(len(b)-LengthOverhead))
	b[posMagic] = Magic
}

// SetLeaderEpoch sets the leader epoch, which the CRC does not cover.
func (b Batch) SetLeaderEpoch(e LeaderEpoch) { b.put32(posLeaderEpoch, int32(e)) }

// SetAppendTime switches the batch to LogAppendTime with timestamp ms and updates the CRC.
func (b Batch) SetAppendTime(ms int64) {
	b.setMaxTimestamp(LogAppendTime, ms)
}

func (b Batch) setMaxTimestamp(t TimestampType, ms int64) {
	a := b.Attributes() &^ attrLogAppendTime
	if t == LogAppendTime {
		a |= attrLogAppendTime
	}
	b.put16(posAttributes, a)
	b.put64(posMaxTimestamp, ms)
	b.seal()
}

// seal writes the checksum.
func (b Batch) seal() { binary.BigEndian.PutUint32(b[posCRC:], b.Checksum()) }

// SetProducerID replaces the producer ID and recomputes the CRC, which the caller must have checked.
func (b Batch) SetProducerID(id ProducerID) {
	b.put64(posProducerID, int64(id))
	b.seal()
}

// IsProducible reports whether a fetched batch can be produced again with only a new header: it has a record at each of its offsets, and the
// timestamps that its producer has chosen.
func (b Batch) IsProducible() bool {
	return b.Attributes()&^(attrCodec|attrTransactional) == 0 && b.Count() > 0 && b.Count() == b.LastOffsetDelta()+1
}

// Reissue gives a batch the header that another producer would send outside a transaction, and updates the CRC.
func (b Batch) Reissue(id ProducerID, epoch ProducerEpoch, sequence int32) {
	b.SetBaseOffset(0)
	b.SetLeaderEpoch(NoLeaderEpoch)
	b.put16(posAttributes, b.Attributes()&^attrTransactional)
	b.put16(posProducerEpoch, int16(epoch))
	b.put32(posBaseSequence, sequence)
	b.put64(posProducerID, int64(id))
	b.seal()
}
