package server

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// scratchSize is the size of a socket read, so one system call receives one or more small requests.
	scratchSize = 8 << 10

	// minRequest is the size of the smallest request header: API key, version and correlation ID.
	minRequest = 8

	// growthFactor limits a frame's allocation to this multiple of the bytes received, unless the client has sent
	// requests of that size before.
	growthFactor = 4

	// maxPrealloc is the largest frame allocated up front for a client that has sent one of that size before.
	maxPrealloc = 2 << 20

	// queuedRequestCost is the memory, in bytes, of a small request that overlaps with an earlier one.
	queuedRequestCost = 8 << 10
)

// scratchPool holds scratch buffers. A connection keeps one only while it has unread bytes.
var scratchPool = pool.NewPool(nil, func(b *[scratchSize]byte) { pool.PoisonBytes(b[:]) })

// frameError reports an invalid request length.
type frameError struct {
	size, least, limit int32
	key                string // the config that sets limit
}

func (e frameError) Error() string {
	return fmt.Sprintf("invalid request size %d: must be between %d and %s=%d", e.size, e.least, e.key, e.limit)
}

var errTooLarge = errors.New("request is too large")

// errUnexpectedTLS reports a ClientHello where the first request was expected.
var errUnexpectedTLS = errors.New("TLS handshake on a plaintext listener")

// input splits a connection's byte stream into frames. Small frames are copied out of a scratch buffer that may hold
// several; larger ones are read directly into their final buffer. Only the reader accesses it.
type input struct {
	c        *Conn
	scratch  *[scratchSize]byte // nil when nothing is unread
	r, w     int                // the unread bytes are scratch[r:w]
	prealloc int                // largest complete frame received, up to maxPrealloc
	claim    *claim             // that the current frame is charged to
	charged  int64              // bytes of that frame
	first    [16]byte           // see readConn

	// Arguments and results of onReadable.
	readable func(fd uintptr) bool
	dst      []byte // nil: into scratch
	n        int
	err      error
}

func (in *input) init(c *Conn) {
	in.c = c
	in.readable = in.onReadable
}

// next returns the next frame without its length prefix. It holds no buffer while the connection is idle.
func (in *input) next() (*protocol.Frame, error) {
	for in.w-in.r < sizePrefix {
		if err := in.fill(); err != nil {
			return nil, err
		}
	}
	size := int32(binary.BigEndian.Uint32(in.scratch[in.r:]))
	if err := in.admit(size); err != nil {
		return nil, err
	}
	key, err := in.peekKey(int(size))
	if err != nil {
		return nil, err
	}
	if err := in.c.awaitEarlierRequests(key); err != nil {
		return nil, err
	}
	if size > ordinaryFrame {
		if err := in.c.srv.opt.Handler.CheckLargeRequest(in.c, int(size)); err != nil {
			return nil, fmt.Errorf("%w: %w", errTooLarge, err)
		}
	}
	f, err := in.frame(int(size))
	if err != nil {
		return nil, err
	}
	in.c.reads.end()
	limit := maxPrealloc
	if in.c.unauthenticated.Load() { // a length prefix alone must not claim memory that other logins need
		limit = scratchSize
	}
	in.prealloc = max(in.prealloc, min(int(size), limit))
	in.c.listener.stats.BytesIn.Add(sizePrefix + int(size))
	return f, nil
}

// admit checks the size of the next frame and selects its memory pool.
func (in *input) admit(size int32) error {
	c, l := in.c, in.c.listener
	bounds := frameError{size, minRequest, c.srv.limits.MaxRequestBytes, "socket.request.max.bytes"}
	in.claim = c.memory
	if c.unauthenticated.Load() {
		bounds = frameError{size, 0, l.MaxUnauthenticatedBytes, "sasl.server.max.receive.size"}
		in.claim = c.loginMemory
	}
	if size >= bounds.least && size <= bounds.limit {
		return nil
	}
	if size>>16 != helloPrefix || c.tls != nil || in.prealloc > 0 {
		return bounds
	}
	if suppressed, ok := l.allowLog(protocolLog); ok {
		c.srv.opt.Log.Warn("TLS handshake on a plaintext listener; set the client's security.protocol to PLAINTEXT or SASL_PLAINTEXT",
			"listener", l.Name, "address", c.nc.RemoteAddr(), "suppressed", suppressed)
	}
	return errUnexpectedTLS
}

// peekKey returns the API key of the frame whose length prefix is next in scratch, or -1 if it is too short to have one.
// It first receives all of a frame that fits in scratch, so that only earlier requests delay such a request.
func (in *input) peekKey(size int) (protocol.Key, error) {
	const keySize = 2
	needed := sizePrefix + size
	if needed > scratchSize {
		needed = sizePrefix + keySize
	}
	for in.w-in.r < needed {
		if err := in.fill(); err != nil {
			return 0, err
		}
	}
	if size < keySize {
		return -1, nil
	}
	return protocol.Key(binary.BigEndian.Uint16(in.scratch[in.r+sizePrefix:])), nil
}

// frame returns the frame that peekKey has seen. Each connection may have one request that fits in scratch free of charge.
func (in *input) frame(size int) (*protocol.Frame, error) {
	if c := in.c; c.pending.Load() > 0 && in.claim == c.memory {
		if err := in.acquire(charge{n: queuedRequestCost, first: true}); err != nil {
			return nil, err
		}
		c.workCharge = queuedRequestCost
	}
	if sizePrefix+size > scratchSize {
		return in.readLargeFrame(size)
	}
	f := protocol.GetFrame(size)
	copy(f.Bytes(), in.scratch[in.r+sizePrefix:])
	in.consume(sizePrefix + size)
	return f, nil
}

// consume discards n unread bytes and releases the scratch buffer once it is empty.
func (in *input) consume(n int) {
	if in.r += n; in.r == in.w {
		in.releaseScratch()
	}
}

// releaseScratch returns the scratch buffer to the pool.
func (in *input) releaseScratch() {
	in.r, in.w = 0, 0
	if in.scratch != nil {
		scratchPool.Put(in.scratch)
		in.scratch = nil
	}
}

// readLargeFrame reads a frame larger than scratch. For a size the client has not sent before, it first fills
// scratch, so a length prefix alone never causes an allocation.
func (in *input) readLargeFrame(size int) (*protocol.Frame, error) {
	for in.w-in.r < scratchSize && in.prealloc < size {
		if err := in.fill(); err != nil {
			return nil, err
		}
	}
	f, err := in.grow(nil, in.w-in.r-sizePrefix, size)
	if err != nil {
		return nil, err
	}
	n := copy(f.Bytes(), in.scratch[in.r+sizePrefix:in.w])
	in.releaseScratch()
	for n < size {
		if n == len(f.Bytes()) {
			if f, err = in.grow(f, n, size); err != nil {
				return nil, err
			}
		}
		got, err := in.readInto(f.Bytes()[n:])
		if err != nil {
			f.Release()
			return nil, err
		}
		n += got
	}
	return f, nil
}

// grow returns a larger frame, of at most size bytes, that holds the first n bytes of f. It releases f.
func (in *input) grow(f *protocol.Frame, n, size int) (*protocol.Frame, error) {
	next, held := min(size, max(in.prealloc, growthFactor*n)), 0
	if f != nil {
		held = len(f.Bytes())
	}
	in.c.slot.Charge(next - held)
	err := in.acquire(charge{n: int64(next - held), total: int64(size), isProduce: in.c.mayOverlap})
	if err == nil {
		in.charged = int64(next)
		grown := protocol.GetFrame(next)
		if f != nil {
			copy(grown.Bytes(), f.Bytes()[:n])
			f.Release()
		}
		return grown, nil
	}
	if f != nil {
		f.Release()
	}
	return nil, err
}

// acquire claims memory for the next request. Time spent waiting does not count toward the read timeout.
func (in *input) acquire(ch charge) error {
	if in.claim.tryAcquire(ch) {
		return nil
	}
	clock := &in.c.srv.clock
	begun, since := in.c.reads.suspend(), clock.now()
	err := in.claim.await(in.c.ctx, ch)
	in.c.reads.resume(begun, since, clock.now())
	return err
}

// releaseCharge returns the memory of the current frame, if any.
func (in *input) releaseCharge() {
	in.claim.release(in.charged)
	in.charged = 0
}

// fill blocks until it has read more bytes into scratch.
func (in *input) fill() error {
	if in.r > 0 {
		copy(in.scratch[:], in.scratch[in.r:in.w])
		in.r, in.w = 0, in.w-in.r
	}
	n, err := in.readInto(nil)
	in.w += n
	return err
}

// readInto reads into dst, or into scratch if dst is nil. It returns at least one byte or an error.
func (in *input) readInto(dst []byte) (int, error) {
	in.dst = dst
	n, err := in.read()
	in.dst = nil
	if n > 0 {
		in.c.reads.progress(in.c.srv.clock.now(), n)
		return n, nil
	}
	if in.scratch != nil && in.w == 0 {
		in.releaseScratch()
	}
	return 0, err
}

// buffer returns the destination of the next read.
func (in *input) buffer() []byte {
	if in.dst != nil {
		return in.dst
	}
	if in.scratch == nil {
		in.scratch = scratchPool.Get()
	}
	return in.scratch[in.w:]
}

// beforeWait is called when a read would block.
func (in *input) beforeWait() {
	in.c.workSinceYield = 0 // the wait lets others run
	if in.dst == nil && in.w == 0 {
		in.releaseScratch() // idle
		return
	}
	in.c.reads.wait(in.c.srv.clock.now())
}
