package protocol

import (
	"math/bits"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/base/pool"
)

// Size classes of pooled frames are powers of two, from 1 KiB to 8 MiB. Larger frames are left to
// the garbage collector.
const (
	minFrameBits = 10
	maxFrameBits = 23
)

var framePools = newFramePools()

func newFramePools() (pools [maxFrameBits - minFrameBits + 1]*pool.Pool[Frame]) {
	for class := range pools {
		fresh := func() *Frame { return &Frame{buf: make([]byte, 1<<(class+minFrameBits))} }
		pools[class] = pool.NewPool(fresh, (*Frame).poison)
	}
	return pools
}

// Frame is a reference-counted request buffer. Anything that aliases its bytes must hold a reference, because the
// last Release recycles the buffer. With the "poison" build tag the buffer is overwritten first.
type Frame struct {
	buf    []byte
	n      int
	refs   atomic.Int32
	cached int // references held by the cache; guarded by the cache's lock
}

// GetFrame returns a frame of n bytes with one reference. The bytes are not cleared.
func GetFrame(n int) *Frame {
	class := frameClass(n)
	var f *Frame
	if class < 0 {
		f = &Frame{buf: make([]byte, n)}
	} else {
		f = framePools[class].Get()
	}
	f.n = n
	f.refs.Store(1)
	return f
}

// frameClass returns the index of the pool for n bytes, or -1 if n is too large.
func frameClass(n int) int {
	if n > 1<<maxFrameBits {
		return -1
	}
	return max(bits.Len(uint(max(n, 1)-1))-minFrameBits, 0)
}

// Bytes returns the frame's bytes, valid while the caller holds a reference.
func (f *Frame) Bytes() []byte { return f.buf[:f.n:f.n] }

// Cap returns the frame's memory footprint in bytes.
func (f *Frame) Cap() int { return cap(f.buf) }

// Reuse changes the frame's length to n bytes, so that the caller can fill it again. It reports false and changes
// nothing if the frame is too small, or if the caller's reference is not the only one.
func (f *Frame) Reuse(n int) bool {
	if n > cap(f.buf) || f.refs.Load() != 1 {
		return false
	}
	f.poison()
	f.n = n
	return true
}

// Retain adds a reference.
func (f *Frame) Retain() {
	if f.refs.Add(1) <= 1 {
		panic("BUG: Retain of a released frame")
	}
}

// Release drops a reference; the last one frees the buffer.
func (f *Frame) Release() {
	switch n := f.refs.Add(-1); {
	case n < 0:
		panic("BUG: Release of a released frame")
	case n > 0:
		return
	}
	if class := frameClass(cap(f.buf)); class >= 0 {
		framePools[class].Put(f)
	} else {
		f.poison()
	}
}

func (f *Frame) poison() { pool.PoisonBytes(f.buf) }

// Cache is Retain for the single cache that may hold frames, which must hold its lock. It reports whether this is
// the cache's first reference, in which case the cache accounts for Cap bytes.
func (f *Frame) Cache() (first bool) {
	f.Retain()
	f.cached++
	return f.cached == 1
}

// Uncache releases a reference taken by Cache and reports whether it was the cache's last.
func (f *Frame) Uncache() (last bool) {
	f.cached--
	last = f.cached == 0
	f.Release()
	return last
}

// Unpin is Release, so that a frame can pin the ranges that alias it.
func (f *Frame) Unpin() { f.Release() }
