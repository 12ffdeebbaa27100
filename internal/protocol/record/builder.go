package record

import (
	"math"
)

// Builder builds a record batch. Create one with NewBuilder and call Reset to reuse it.
type Builder struct {
	codec     Codec
	level     int
	b         []byte // header and uncompressed records
	rec       []byte // scratch for one record's prefix
	count     int32
	last      int32 // offset delta of the last record
	max       int64
	base      int64 // timestamp
	baseFixed bool  // by a delete horizon
}

// NewBuilder returns a builder of batches with the given compression; level is as in Rules.
func NewBuilder(c Codec, level int) *Builder {
	if !c.Valid() {
		panic("BUG: cannot build a batch with codec " + c.String())
	}
	b := &Builder{codec: c, level: level}
	b.Reset()
	return b
}

// Reset starts a new batch with base offset 0, no leader epoch, no producer and CreateTime.
func (b *Builder) Reset() {
	if cap(b.b) < HeaderSize {
		b.b = make([]byte, HeaderSize, 1<<10)
	}
	b.b = b.b[:HeaderSize]
	clear(b.b)
	h := b.header()
	h[posMagic] = Magic
	h.SetLeaderEpoch(NoLeaderEpoch)
	b.SetProducer(NoProducerID, NoProducerEpoch, NoSequence, false)
	b.count = 0
	b.last = -1
	b.max = NoTimestamp
	b.base = 0
	b.baseFixed = false
}

// ResetIn is like Reset, but the batch goes into the spare capacity of memory as far as it fits there.
func (b *Builder) ResetIn(memory []byte) {
	b.b = memory[len(memory):]
	b.Reset()
}

func (b *Builder) header() Batch { return Batch(b.b) }

// SetBaseOffset sets the batch's base offset. It must be called before the first record is added.
func (b *Builder) SetBaseOffset(o Offset) { b.header().SetBaseOffset(o) }

// SetLeaderEpoch sets the leader epoch.
func (b *Builder) SetLeaderEpoch(e LeaderEpoch) { b.header().SetLeaderEpoch(e) }

// SetProducer sets the producer fields. If transactional is true, the batch is part of the producer's open
// transaction.
func (b *Builder) SetProducer(id ProducerID, epoch ProducerEpoch, sequence int32,
	transactional bool,
) {
	h := b.header()
	h.put64(posProducerID, int64(id))
	h.put16(posProducerEpoch, int16(epoch))
	h.put32(posBaseSequence, sequence)
	b.attribute(attrTransactional, transactional)
}

// setControl marks the batch as a control batch.
func (b *Builder) setControl() { b.attribute(attrControl, true) }

func (b *Builder) attribute(bit int16, on bool) {
	h := b.header()
	a := h.Attributes() &^ bit
	if on {
		a |= bit
	}
	h.put16(posAttributes, a)
}

// Count returns the number of records added so far.
func (b *Builder) Count() int { return int(b.count) }

// Size returns the current uncompressed size of the batch.
func (b *Builder) Size() int { return len(b.b) }

// SizeWith returns an upper bound on the uncompressed size after adding the given record.
func (b *Builder) SizeWith(key, value []byte, headers ...Header) int {
	// length, attributes, timestamp, offset
	n := len(b.b) + maxVarint32Size + 1 + 10 + maxVarint32Size
	n += maxVarint32Size + len(key) + maxVarint32Size + len(value) + maxVarint32Size
	for _, h := range headers {
		n += 2*maxVarint32Size + len(h.Key) + len(h.Value)
	}
	return n
}

// Append adds a record at the next offset. timestamp is in ms, -1 is none; a nil key or value is
// null. The arguments are copied.
func (b *Builder) Append(timestamp int64, key, value []byte, headers ...Header) {
	b.AppendAt(b.header().BaseOffset()+Offset(b.last)+1, timestamp, key, value, headers...)
}

// AppendAt adds a record at offset o, which must be greater than the previous record's.
func (b *Builder) AppendAt(o Offset, timestamp int64, key, value []byte, headers ...Header) {
	tail := AppendField(b.rec[:0], key)
	tail = AppendField(tail, value)
	tail = AppendVarint(tail, int64(len(headers)))
	for _, h := range headers {
		tail = AppendVarint(tail, int64(len(h.Key)))
		tail = append(tail, h.Key...)
		tail = AppendField(tail, h.Value)
	}
	b.rec = tail
	b.append(o, timestamp, 0, tail)
}

// AppendEncoded adds a record at the next offset. fields is its encoding from the length of its key to the end of its headers.
func (b *Builder) AppendEncoded(timestamp int64, fields []byte) {
	b.append(b.header().BaseOffset()+Offset(b.last)+1, timestamp, 0, fields)
}

// append adds a record. tail is its encoding from the key length onward.
func (b *Builder) append(o Offset, timestamp int64, attributes int8, tail []byte) {
	delta := int64(o - b.header().BaseOffset())
	if delta <= int64(b.last) || delta > math.MaxInt32 {
		panic("BUG: batch offset deltas must increase and fit in 31 bits")
	}
	if b.count == 0 && !b.baseFixed {
		b.base = timestamp
	}
	ts := timestamp - b.base
	size := 1 + VarintSize(ts) + VarintSize(delta) + len(tail)
	b.b = AppendVarint(b.b, int64(size))
	b.b = append(b.b, byte(attributes))
	b.b = AppendVarint(b.b, ts)
	b.b = AppendVarint(b.b, delta)
	b.b = append(b.b, tail...)
	b.count++
	b.last = int32(delta)
	b.max = max(b.max, timestamp)
}

// AppendField appends a key or a value, which is nil if it is null, with its length.
func AppendField(b, f []byte) []byte {
	if f == nil {
		return AppendVarint(b, -1)
	}
	b = AppendVarint(b, int64(len(f)))
	return append(b, f...)
}

// Build returns the finished batch in newly allocated memory. It panics if there are no records. Call Reset before
// reusing the builder.
func (b *Builder) Build() Batch { return compress(b.complete(), b.codec, b.level) }

// BuildInPlace is like Build, but a batch without compression stays in the builder's memory. The next batch needs ResetIn.
func (b *Builder) BuildInPlace() Batch {
	if b.codec != None {
		return b.Build()
	}
	h := b.complete()
	h.put32(posLength, int32(len(h)-LengthOverhead))
	h.seal()
	return h
}

// complete fills in the header's description of the records.
func (b *Builder) complete() Batch {
	if b.count == 0 {
		panic("BUG: batch has no records")
	}
	h := b.header()
	h.put64(posBaseTimestamp, b.base)
	h.put64(posMaxTimestamp, b.max)
	h.put32(posLastDelta, b.last)
	h.put32(posCount, b.count)
	return h
}

// compress returns a copy of an uncompressed batch compressed with c, with length, attributes and CRC filled in.
func compress(h Batch, c Codec, level int) Batch {
	if c == None {
		b := append(make(Batch, 0, len(h)), h...)
		b.put32(posLength, int32(len(b)-LengthOverhead))
		b.seal()
		return b
	}
	out := newSink(h, 0)
	defer out.release()
	enc := newEncoder(c, level, out)
	defer enc.release()
	_, err := enc.Write(h.Payload())
	if err == nil {
		err = enc.Close()
	}
	if err != nil {
		panic("BUG: " + err.Error()) // only a sink with a limit fails
	}
	return out.batch(c)
}
