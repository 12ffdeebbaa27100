package rpc

import (
	"sync"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A receiveBuffer keeps the frame of a connection's last large Fetch response for the next one.
//
// The shared pool of frames serves a follower poorly. It has no frames above 8 MiB, whereas a full response has 10 MiB.
// It also keeps a frame for each size and each CPU, and loses them at garbage collections. Every new frame has to be
// cleared and paged in, and brings the next collection closer.
type receiveBuffer struct {
	mu    sync.Mutex
	frame *protocol.Frame // holds one reference; nil if there is no buffer
	// largest is the size of the largest response since the last call of releaseIfUnneeded, in bytes.
	largest int
}

const (
	// minKeptResponse is the size in bytes from which a response uses the receiveBuffer. The pool serves smaller ones well.
	minKeptResponse = 64 << 10
	// receiveBufferStep is the multiple in bytes to which a frame that is larger than this is rounded up, so that
	// responses that grow slowly do not each need a new frame.
	receiveBufferStep = 1 << 20
)

// take returns a frame of n bytes, which the caller must release. The bytes are not cleared.
func (b *receiveBuffer) take(n int) *protocol.Frame {
	if n < minKeptResponse {
		return protocol.GetFrame(n)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.largest = max(b.largest, n)
	if b.frame == nil || !b.frame.Reuse(n) { // It is too small, or an append to a slow disk still refers to it.
		b.releaseLocked()
		capacity := n
		if n > receiveBufferStep {
			capacity = (n + receiveBufferStep - 1) / receiveBufferStep * receiveBufferStep
		}
		b.frame = protocol.GetFrame(capacity)
		b.frame.Reuse(n)
	}
	b.frame.Retain()
	return b.frame
}

// releaseIfUnneeded releases the buffer unless a response has filled at least a quarter of it since the previous call. A
// follower that has caught up, or is idle, therefore returns the memory. The connection calls it once per second.
func (b *receiveBuffer) releaseIfUnneeded() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.frame != nil && b.largest < b.frame.Cap()/4 {
		b.releaseLocked()
	}
	b.largest = 0
}

func (b *receiveBuffer) releaseLocked() {
	if b.frame != nil {
		b.frame.Release()
		b.frame = nil
	}
}
