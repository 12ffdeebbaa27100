package protocol

import (
	"encoding/binary"
	"math"
	"unicode/utf8"

	"github.com/travisjeffery/jocko/internal/base/pool"
)

// Encoder builds a message from its own bytes interleaved with the ranges of Records. It can be reused without
// allocating. It owns the pins of the ranges until Ranges transfers them.
type Encoder struct {
	buf    []byte
	splits []split
	ext    []Range // the external ranges of all splits
	size   int64   // total size of ext
	out    []Range // result of Ranges, kept for reuse

	charge  func(n int) error // see SetCharge
	covered int               // size of buf that has been charged for
	err     error             // of charge
}

// split records that ext[:end] precedes buf[at:].
type split struct{ at, end int }

// Limits on the buffer size and the number of ranges of a pooled Encoder.
const (
	maxPooled       = 1 << 20
	maxPooledRanges = 4096
)

var encoders = pool.NewPool(nil, (*Encoder).poison)

// NewEncoder returns an empty Encoder.
func NewEncoder() *Encoder { return new(Encoder) }

// GetEncoder returns an empty Encoder from the pool.
func GetEncoder() *Encoder { return encoders.Get() }

// Put resets the Encoder and returns it to the pool. Its results must not be used afterwards.
func (e *Encoder) Put() {
	e.Reset()
	if cap(e.buf) <= maxPooled && cap(e.ext) <= maxPooledRanges {
		encoders.Put(e)
	}
}

// poison overwrites the results of a reset Encoder, to expose use after Put.
func (e *Encoder) poison() {
	pool.PoisonBytes(e.buf)
	for i := range e.out[:cap(e.out)] {
		e.out[:cap(e.out)][i] = Range{Bytes: e.buf[:cap(e.buf)]}
	}
}

// Reset empties the Encoder and releases the pins that Ranges has not transferred.
func (e *Encoder) Reset() {
	Records(e.ext).Unpin()
	clear(e.ext)
	clear(e.out)
	e.buf, e.splits, e.ext, e.size, e.out = e.buf[:0], e.splits[:0], e.ext[:0], 0, e.out[:0]
	e.charge = nil
	e.covered = 0
	e.err = nil
}

// SetCharge makes the Encoder call charge, until Reset, as it grows beyond free bytes. The argument is the additional
// memory in bytes. After an error the message is incomplete and must not be used; see Err.
//
// Strings and byte fields are charged before they are copied, because many can share one value and so make a message
// much larger than the struct that it encodes. Other fields are charged at the next string, byte field or array.
func (e *Encoder) SetCharge(free int, charge func(n int) error) {
	e.covered = free
	e.charge = charge
}

// Err returns the error of the function given to SetCharge, if it has failed.
func (e *Encoder) Err() error { return e.err }

// mayAppend reports whether n more bytes have been charged for, if that is required.
func (e *Encoder) mayAppend(n int) bool { return e.charge == nil || e.cover(len(e.buf)+n) }

func (e *Encoder) cover(size int) bool {
	if size > e.covered && e.err == nil {
		size += size / 4
		e.err = e.charge(2 * (size - e.covered)) // the buffer exists twice while it grows
		e.covered = size
	}
	return e.err == nil
}

// Size returns the number of encoded bytes, including ranges.
func (e *Encoder) Size() int64 { return int64(len(e.buf)) + e.size }

// Bytes returns the encoded bytes, which are valid until the next Reset. It panics if the message contains ranges.
func (e *Encoder) Bytes() []byte {
	if len(e.splits) > 0 {
		panic("BUG: Bytes of an encoder with ranges")
	}
	return e.buf
}

// Ranges returns the encoded message and transfers the pins to the caller, which must unpin each range after sending
// or dropping it. Call it once, after encoding. The result is valid until Reset.
func (e *Encoder) Ranges() []Range {
	e.out = e.out[:0]
	at, from := 0, 0
	for _, c := range e.splits {
		e.appendOwnBytes(at, c.at)
		e.out = append(e.out, e.ext[from:c.end]...)
		at, from = c.at, c.end
	}
	e.appendOwnBytes(at, len(e.buf))
	for i := range e.ext {
		e.ext[i].Pin = nil
	}
	return e.out
}

func (e *Encoder) appendOwnBytes(from, to int) {
	if to > from {
		e.out = append(e.out, Range{Bytes: e.buf[from:to:to]})
	}
}

// Reserve appends n zero bytes and returns their position for PatchInt32.
func (e *Encoder) Reserve(n int) (at int) {
	at = len(e.buf)
	for range n {
		e.buf = append(e.buf, 0)
	}
	return at
}

// PatchInt32 overwrites four bytes at a position that Reserve returned.
func (e *Encoder) PatchInt32(at int, v int32) { binary.BigEndian.PutUint32(e.buf[at:], uint32(v)) }

// Write appends b unchanged. It never fails.
func (e *Encoder) Write(b []byte) (int, error) {
	e.buf = append(e.buf, b...)
	return len(b), nil
}

// Bool appends one byte.
func (e *Encoder) Bool(v bool) {
	var b byte
	if v {
		b = 1
	}
	e.buf = append(e.buf, b)
}

// Int8 appends one byte.
func (e *Encoder) Int8(v int8) { e.buf = append(e.buf, byte(v)) }

// Int16 appends two bytes, big endian like everything in Kafka.
func (e *Encoder) Int16(v int16) { e.buf = binary.BigEndian.AppendUint16(e.buf, uint16(v)) }

// Uint16 appends two bytes.
func (e *Encoder) Uint16(v uint16) { e.buf = binary.BigEndian.AppendUint16(e.buf, v) }

// Int32 appends four bytes.
func (e *Encoder) Int32(v int32) { e.buf = binary.BigEndian.AppendUint32(e.buf, uint32(v)) }

// Uint32 appends four bytes.
func (e *Encoder) Uint32(v uint32) { e.buf = binary.BigEndian.AppendUint32(e.buf, v) }

// Int64 appends eight bytes.
func (e *Encoder) Int64(v int64) { e.buf = binary.BigEndian.AppendUint64(e.buf, uint64(v)) }

// Float64 appends eight bytes.
func (e *Encoder) Float64(v float64) { e.Int64(int64(math.Float64bits(v))) }

// UUID appends 16 bytes.
func (e *Encoder) UUID(v UUID) { e.buf = append(e.buf, v[:]...) }

// UVarint appends an unsigned varint.
func (e *Encoder) UVarint(v uint32) {
	if v < 0x80 {
		e.buf = append(e.buf, byte(v))
		return
	}
	e.longUVarint(v)
}

func (e *Encoder) longUVarint(v uint32) {
	for v >= 0x80 {
		e.buf = append(e.buf, byte(v)|0x80)
		v >>= 7
	}
	e.buf = append(e.buf, byte(v))
}

// length appends the length of a string or, if wide, of bytes or an array. -1 means null.
func (e *Encoder) length(flex, wide bool, n int) {
	switch {
	case n > math.MaxInt32-1:
		panic("BUG: a field of 2 GiB or more")
	case flex:
		e.UVarint(uint32(n + 1))
	case wide:
		e.Int32(int32(n))
	default:
		e.Int16(int16(n))
	}
}

func (e *Encoder) string(flex bool, s string) {
	if len(s) > maxString {
		s = truncateString(s)
	}
	if !e.mayAppend(len(s)) {
		return
	}
	e.length(flex, false, len(s))
	e.buf = append(e.buf, s...)
}

// truncateString truncates s to the maximum string length at a rune boundary.
func truncateString(s string) string {
	n := maxString
	for n > maxString-utf8.UTFMax && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

func (e *Encoder) nullString(flex, nullable bool, s *string) {
	switch {
	case s != nil:
		e.string(flex, *s)
	case nullable:
		e.length(flex, false, -1)
	default:
		e.length(flex, false, 0)
	}
}

func (e *Encoder) bytes(flex, nullable bool, b []byte) {
	if b == nil && nullable {
		e.length(flex, true, -1)
		return
	}
	if !e.mayAppend(len(b)) {
		return
	}
	e.length(flex, true, len(b))
	e.buf = append(e.buf, b...)
}

// records appends the length and splices in the ranges without copying them.
func (e *Encoder) records(flex bool, r Records) {
	n := r.Size()
	if n > math.MaxInt32-1 {
		panic("BUG: records of 2 GiB or more")
	}
	e.length(flex, true, int(n))
	if len(r) == 0 {
		return
	}
	e.ext = append(e.ext, r...)
	e.size += n
	e.splits = append(e.splits, split{len(e.buf), len(e.ext)})
}

// present writes the marker of a nullable struct and reports whether the struct follows.
func (e *Encoder) present(nullable, ok bool) bool {
	switch {
	case !nullable && !ok:
		panic("BUG: non-nullable struct is nil")
	case nullable && ok:
		e.Int8(1)
	case nullable:
		e.Int8(-1)
	}
	return ok
}

// presentTag is like present for a tagged field, where the marker is an unsigned varint of 0 or 1.
func (e *Encoder) presentTag(ok bool) bool {
	e.Bool(ok)
	return ok
}

func (e *Encoder) arrayLen(flex bool, n int, null bool) {
	e.mayAppend(n) // only charges: the elements are still encoded
	if null {
		n = -1
	}
	e.length(flex, true, n)
}

func (e *Encoder) int8s(s []int8) {
	for _, v := range s {
		e.Int8(v)
	}
}

func (e *Encoder) int16s(s []int16) {
	for _, v := range s {
		e.Int16(v)
	}
}

func (e *Encoder) int32s(s []int32) {
	for _, v := range s {
		e.Int32(v)
	}
}

func (e *Encoder) int64s(s []int64) {
	for _, v := range s {
		e.Int64(v)
	}
}

func (e *Encoder) uuids(s []UUID) {
	for i := range s {
		e.buf = append(e.buf, s[i][:]...)
	}
}

func (e *Encoder) strings(flex bool, s []string) {
	for _, v := range s {
		e.string(flex, v)
	}
}

// beginTag appends a tag and leaves one byte for the size, which endTag fills in.
func (e *Encoder) beginTag(tag uint32) (at int) {
	e.UVarint(tag)
	return e.Reserve(1)
}

// endTag fills in the field's size, shifting the field if the size needs more than one byte.
func (e *Encoder) endTag(at int) {
	n := len(e.buf) - at - 1
	if n < 0x80 {
		e.buf[at] = byte(n)
		return
	}
	end := len(e.buf)
	e.UVarint(uint32(n)) // append first, to learn its width
	width := len(e.buf) - end
	var size [5]byte
	copy(size[:], e.buf[end:])
	copy(e.buf[at+width:], e.buf[at+1:end])
	copy(e.buf[at:], size[:width])
	e.buf = e.buf[:end+width-1]
}
