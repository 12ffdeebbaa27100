package protocol

import (
	"bytes"
	"encoding/binary"
	"math"
)

const (
	maxElements = 1_000_000 // per array, as in Kafka 4.4
	maxTags     = 10_000    // per tagged-field section, as in Kafka 4.4
	maxString   = math.MaxInt16

	stringHeader = 16 // overhead in bytes of an allocated string
)

const (
	errShort    = Malformed("unexpected end of input")
	errTrailing = Malformed("trailing bytes")
	errCount    = Malformed("array length exceeds remaining bytes")
	errElements = Malformed("array has more than 1,000,000 elements")
	errTags     = Malformed("more than 10,000 tagged fields")
	errTagSize  = Malformed("tagged field size mismatch")
	errVarint   = Malformed("varint exceeds 32 bits")
	errString   = Malformed("string exceeds 32,767 bytes")
	errNull     = Malformed("null in non-nullable field")
)

// Decoder reads primitives from untrusted input. The first error is sticky: later reads return zero values. Results
// other than strings alias the input unless Copy is set. The zero Decoder has empty input.
type Decoder struct {
	b   []byte // unread bytes of the message or of the current tagged field
	err error

	strict   bool // unknown tagged fields are errors
	elements int  // of all arrays since Reset

	// Charge, when set, is called before memory is allocated, with the number of bytes; an error
	// ends decoding. Memory that a reused message already holds is not charged again.
	Charge func(n int) error
	// ElementCost is what Charge gets for each array element, reused or not, besides the element's own memory. It
	// stands for the memory that the caller needs to process the element.
	ElementCost int

	// Copy, when set, copies byte fields so that no result aliases the input.
	Copy bool
}

// NewDecoder returns a Decoder that reads from b.
func NewDecoder(b []byte) *Decoder { return &Decoder{b: b} }

// Reset restarts decoding at b. It keeps the exported fields.
func (d *Decoder) Reset(b []byte) {
	d.b = b
	d.err = nil
	d.elements = 0
}

// Elements returns the total length of the arrays decoded since Reset.
func (d *Decoder) Elements() int { return d.elements }

// Err returns the first error: Malformed for invalid input, ErrUnsupportedVersion for something that only a newer
// release knows, or the error of Charge.
func (d *Decoder) Err() error { return d.err }

// Remaining returns the number of unread bytes.
func (d *Decoder) Remaining() int { return len(d.b) }

func (d *Decoder) fail(err error) {
	if d.err == nil {
		d.err = err
	}
	d.b = nil
}

// take returns the next n bytes, or nil after an error.
func (d *Decoder) take(n int) []byte {
	if n < 0 || n > len(d.b) {
		d.fail(errShort)
		return nil
	}
	b := d.b[:n:n]
	d.b = d.b[n:]
	return b
}

func (d *Decoder) charge(n int) bool {
	if d.Charge != nil && n > 0 && d.err == nil {
		if err := d.Charge(n); err != nil {
			d.fail(err)
		}
	}
	return d.err == nil
}

// Bool reads one byte; anything but 0 is true.
func (d *Decoder) Bool() bool { return d.Int8() != 0 }

// Int8 reads one byte.
func (d *Decoder) Int8() int8 {
	if len(d.b) < 1 {
		d.fail(errShort)
		return 0
	}
	v := int8(d.b[0])
	d.b = d.b[1:]
	return v
}

// Int16 reads two bytes, big endian like everything in Kafka.
func (d *Decoder) Int16() int16 { return int16(d.Uint16()) }

// Uint16 reads two bytes.
func (d *Decoder) Uint16() uint16 {
	if len(d.b) < 2 {
		d.fail(errShort)
		return 0
	}
	v := binary.BigEndian.Uint16(d.b)
	d.b = d.b[2:]
	return v
}

// Int32 reads four bytes.
func (d *Decoder) Int32() int32 { return int32(d.Uint32()) }

// Uint32 reads four bytes.
func (d *Decoder) Uint32() uint32 {
	if len(d.b) < 4 {
		d.fail(errShort)
		return 0
	}
	v := binary.BigEndian.Uint32(d.b)
	d.b = d.b[4:]
	return v
}

// Int64 reads eight bytes.
func (d *Decoder) Int64() int64 {
	if len(d.b) < 8 {
		d.fail(errShort)
		return 0
	}
	v := binary.BigEndian.Uint64(d.b)
	d.b = d.b[8:]
	return int64(v)
}

// Float64 reads eight bytes.
func (d *Decoder) Float64() float64 { return math.Float64frombits(uint64(d.Int64())) }

// UUID reads 16 bytes.
func (d *Decoder) UUID() UUID {
	var u UUID
	copy(u[:], d.take(len(u)))
	return u
}

// UVarint reads an unsigned varint of at most 32 bits.
func (d *Decoder) UVarint() uint32 {
	if len(d.b) > 0 && d.b[0] < 0x80 {
		v := uint32(d.b[0])
		d.b = d.b[1:]
		return v
	}
	return d.longUVarint()
}

func (d *Decoder) longUVarint() uint32 {
	var v uint32
	for i := range min(len(d.b), 5) {
		c := d.b[i]
		if i == 4 && c > 0x0f {
			break
		}
		v |= uint32(c&0x7f) << (7 * i)
		if c < 0x80 {
			d.b = d.b[i+1:]
			return v
		}
	}
	if len(d.b) < 5 {
		d.fail(errShort)
	} else {
		d.fail(errVarint)
	}
	return 0
}

// Finish returns the first error, or a Malformed error if unread bytes remain. Servers must not call it on requests,
// because Kafka ignores bytes after a request body.
func (d *Decoder) Finish() error {
	if d.err == nil && len(d.b) > 0 {
		d.fail(errTrailing)
	}
	return d.err
}

// length reads the length of a string or, if wide, of bytes or an array. It returns -1 for null.
func (d *Decoder) length(flex, wide bool) int {
	switch {
	case flex:
		return int(d.UVarint()) - 1
	case wide:
		return int(d.Int32())
	}
	return int(d.Int16())
}

// stringBytes returns the bytes of a string, and false for null.
func (d *Decoder) stringBytes(flex, nullable bool) ([]byte, bool) {
	n := d.length(flex, false)
	switch {
	case d.err != nil:
		return nil, true
	case n < 0:
		if !nullable {
			d.fail(errNull)
		}
		return nil, false
	case n > maxString:
		d.fail(errString)
		return nil, true
	}
	return d.take(n), true
}

// string reads a string. It returns prev if that is equal, which avoids a copy.
func (d *Decoder) string(flex bool, prev string) string {
	b, _ := d.stringBytes(flex, false)
	if string(b) == prev {
		return prev
	}
	if !d.charge(len(b)) {
		return ""
	}
	return string(b)
}

func (d *Decoder) nullString(flex, nullable bool, prev *string) *string {
	b, ok := d.stringBytes(flex, nullable)
	if !ok || d.err != nil {
		return nil
	}
	if prev != nil && *prev == string(b) {
		return prev
	}
	if !d.charge(len(b) + stringHeader) {
		return nil
	}
	s := string(b)
	return &s
}

// bytes returns a slice of the input, or a copy. It returns nil only for null or after an error.
func (d *Decoder) bytes(flex, nullable bool) []byte {
	n := d.length(flex, true)
	if d.err != nil {
		return nil
	}
	if n < 0 {
		if !nullable {
			d.fail(errNull)
		}
		return nil
	}
	b := d.take(n)
	if d.Copy && d.charge(len(b)) {
		return bytes.Clone(b)
	}
	return b
}

func (d *Decoder) records(flex, nullable bool, prev Records) Records {
	b := d.bytes(flex, nullable)
	if b == nil {
		return nil
	}
	return append(prev[:0], Range{Bytes: b})
}

// present reads the marker of a nullable struct and reports whether the struct follows.
func (d *Decoder) present(nullable bool) bool {
	return !nullable || d.Int8() >= 0 && d.err == nil
}

// presentTag is like present for a tagged field, where the marker is an unsigned varint and 0 means null.
func (d *Decoder) presentTag() bool { return d.UVarint() > 0 && d.err == nil }

// arrayLen reads the number of elements, each of which takes at least size bytes; -1 stands for
// null.
func (d *Decoder) arrayLen(flex, nullable bool, size int) int {
	n := d.length(flex, true)
	switch {
	case d.err != nil:
		return 0
	case n < 0:
		if !nullable {
			d.fail(errNull)
			return 0
		}
		return -1
	case n > maxElements:
		d.fail(errElements)
		return 0
	case n > len(d.b)/size:
		d.fail(errCount)
		return 0
	case !d.charge(n * d.ElementCost):
		return 0
	}
	d.elements += n
	return n
}

// tagCount reads the number of tagged fields in a section.
func (d *Decoder) tagCount() uint32 {
	n := d.UVarint()
	if n > maxTags {
		d.fail(errTags)
	}
	if n > uint32(len(d.b)/2) { // a tag and a size take a byte each
		d.fail(errShort)
	}
	if d.err != nil {
		return 0
	}
	return n
}

// beginTag reads a tag and its size, and limits the input to that field. Pass rest to endTag.
func (d *Decoder) beginTag() (tag uint32, rest []byte) {
	tag = d.UVarint()
	n := int(d.UVarint())
	if n > len(d.b) {
		d.fail(errShort)
	}
	if d.err != nil {
		return 0, nil
	}
	rest = d.b[n:]
	d.b = d.b[:n]
	return tag, rest
}

func (d *Decoder) endTag(rest []byte) {
	if len(d.b) > 0 {
		d.fail(errTagSize)
	}
	if d.err == nil {
		d.b = rest
	}
}

// skipRest skips the rest of an unknown tagged field.
func (d *Decoder) skipRest() {
	if d.strict {
		d.fail(ErrUnsupportedVersion)
		return
	}
	d.b = d.b[len(d.b):]
}

// skipTags skips a tagged-field section that has no known fields.
func (d *Decoder) skipTags() {
	if len(d.b) > 0 && d.b[0] == 0 {
		d.b = d.b[1:]
		return
	}
	for n := d.tagCount(); n > 0 && d.err == nil; n-- {
		_, rest := d.beginTag()
		d.skipRest()
		d.endTag(rest)
	}
}
