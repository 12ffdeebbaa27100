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
	if !On {
		return
	}
	b = b[:cap(b)]
	for i := range b {
		b[i] = Byte
	}
}
