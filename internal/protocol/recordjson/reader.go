package recordjson

import (
	"encoding/binary"
	"errors"
)

var errShort = errors.New("unexpected end of record")

// reader consumes values from b. After an error it returns zero values.
type reader struct {
	b   []byte
	err error
}

func (r *reader) take(n int) []byte {
	if r.err != nil || n < 0 || n > len(r.b) {
		r.err = errors.Join(r.err, errShort)
		r.b = nil
		return nil
	}
	out := r.b[:n]
	r.b = r.b[n:]
	return out
}

// uint reads a big-endian number of n bytes, at most 8.
func (r *reader) uint(n int) (v uint64) {
	for _, c := range r.take(n) {
		v = v<<8 | uint64(c)
	}
	return v
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.take(len(r.b) + 1)
		return 0
	}
	r.take(n)
	return v
}

// length reads the length of a string, bytes or an array; -1 is null. The flexible form is a varint of the length
// plus one. The other form has four bytes if wide, and otherwise two.
func (r *reader) length(flexible, wide bool) int {
	n := 0
	switch {
	case flexible:
		n = int(min(r.uvarint(), 1<<31)) - 1
	case wide:
		n = int(int32(r.uint(4)))
	default:
		n = int(int16(r.uint(2)))
	}
	if n > len(r.b) { // an element takes a byte at least
		r.take(n)
		return 0
	}
	return n
}
