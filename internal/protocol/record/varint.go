package record

import "math/bits"

// Record fields are zigzag varints of at most 5 (32-bit) or 10 (64-bit) bytes.
//
// The read functions take a position and return the next one, or -1 if there is no valid number. Position -1 yields
// -1 again, so a sequence of reads needs only one check at the end.

// varint32 reads a 32 bit zigzag varint at b[i].
func varint32(b []byte, i int) (int32, int) {
	if uint(i) >= uint(len(b)) {
		return 0, -1
	}
	c := b[i]
	if c < 0x80 {
		return unzigzag32(uint32(c)), i + 1
	}
	if i+1 < len(b) && b[i+1] < 0x80 {
		return unzigzag32(uint32(c&0x7f) | uint32(b[i+1])<<7), i + 2
	}
	return varint32Slow(b, i)
}

func unzigzag32(u uint32) int32 { return int32(u>>1) ^ -int32(u&1) }

//go:noinline
func varint32Slow(b []byte, i int) (int32, int) {
	var u uint32
	for shift := 0; shift < 35; shift += 7 {
		if uint(i) >= uint(len(b)) {
			return 0, -1
		}
		c := b[i]
		i++
		if c < 0x80 {
			if shift == 28 && c > 0x0f {
				return 0, -1 // bits above the 32nd
			}
			u |= uint32(c) << shift
			return unzigzag32(u), i
		}
		u |= uint32(c&0x7f) << shift
	}
	return 0, -1
}

// varint64 reads a 64 bit zigzag varint at b[i].
func varint64(b []byte, i int) (int64, int) {
	if uint(i) >= uint(len(b)) {
		return 0, -1
	}
	c := b[i]
	if c < 0x80 {
		return int64(unzigzag32(uint32(c))), i + 1
	}
	if i+1 < len(b) && b[i+1] < 0x80 {
		return int64(unzigzag32(uint32(c&0x7f) | uint32(b[i+1])<<7)), i + 2
	}
	return varint64Slow(b, i)
}

//go:noinline
func varint64Slow(b []byte, i int) (int64, int) {
	var u uint64
	for shift := 0; shift < 70; shift += 7 {
		if uint(i) >= uint(len(b)) {
			return 0, -1
		}
		c := b[i]
		i++
		if c < 0x80 {
			if shift == 63 && c > 0x01 {
				return 0, -1 // bits above the 64th
			}
			u |= uint64(c) << shift
			return int64(u>>1) ^ -int64(u&1), i
		}
		u |= uint64(c&0x7f) << shift
	}
	return 0, -1
}

// CutVarint reads a 64-bit zigzag varint from the start of b and returns the remaining bytes. ok is false if there
// is no valid varint.
func CutVarint(b []byte) (v int64, rest []byte, ok bool) {
	v, i := varint64(b, 0)
	if i < 0 {
		return 0, nil, false
	}
	return v, b[i:], true
}

// AppendVarint appends v as a zigzag varint, of 32 or of 64 bits.
func AppendVarint(b []byte, v int64) []byte {
	u := uint64(v<<1) ^ uint64(v>>63)
	for u >= 0x80 {
		b = append(b, byte(u)|0x80)
		u >>= 7
	}
	return append(b, byte(u))
}

// VarintSize returns the number of bytes that AppendVarint writes for v.
func VarintSize(v int64) int {
	u := uint64(v<<1) ^ uint64(v>>63)
	return (bits.Len64(u|1) + 6) / 7
}

// maxVarint32Size is the longest length prefix of a record.
const maxVarint32Size = 5
