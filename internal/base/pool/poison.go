// Package pool provides object pools that detect use after release. With the "poison" build tag, every pool
// overwrites the values returned to it. In other builds poisoning costs nothing.
//
// The invariant is that a pooled buffer is never read after it is released. A test that violates it reads Byte
// instead of the next owner's data.
package pool

// Byte is the fill value of released buffers.
const Byte = 0xdb

// PoisonBytes overwrites b up to its capacity. It does nothing without the "poison" build tag.
func PoisonBytes(b []byte) {
	if !On || cap(b) == 0 {
		return
	}
	// The race detector checks a copy as one range, but a loop byte by byte, which is far slower.
	b = b[:cap(b)]
	b[0] = Byte
	for filled := 1; filled < len(b); filled *= 2 {
		copy(b[filled:], b[:filled])
	}
}
