package rpc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// A connection with pending calls is closed after maxSilentIntervals keepalive intervals in which nothing
	// arrived despite keepalive requests.
	keepaliveInterval  = time.Second
	maxSilentIntervals = 6
)

// errIdle closes a connection that is no longer needed.
var errIdle = errors.New("idle connection closed")

// outgoing is the client side of an RPC connection.
type outgoing struct {
	transport *Transport
	conn      *frameConn
	versions  versions      // API versions that the peer supports
	slots     chan struct{} // one per pending call, except urgent ones
	queue     chan *call    // to be sent
	writeLock chan struct{} // serializes requests
	done      chan struct{} // closed when the connection has ended
	link      *link
	reads     atomic.Uint64 // number of reads that returned data

	received receiveBuffer // used only for fetches

	opened       time.Time
	lastTransfer atomic.Int64 // when part of a large response last arrived or a Fetch response was delivered; see now
	delivering   atomic.Bool  // the reader is processing a Fetch response, so keepalive timeouts are suspended

	mu      sync.Mutex
	pending map[int32]*call // by correlation id; nil when the connection has ended
	last    int32           // last correlation ID used
	err     error           // why the connection has ended
}

// call is a pending request.
type call struct {
	out      *protocol.Encoder // owned by the sender once state is sent
	state    atomic.Int32
	urgent   bool
	response chan *protocol.Frame // capacity 1; nil if loop is set
	loop     *fetchLoop
}

// The states of a call.
const (
	queued   = iota
	sent     // it may have reached the other node
	canceled // it will never be sent
)

// open dials the link's address and negotiates API versions.
func (l *link) open() (*outgoing, error) {
	p := l.transport
	conn, versions, err := p.connectCalls(p.base, l.route)
	if err != nil {
		return nil, err
	}
	if l.route.kind == forFetches {
		conn.socket.enableReadBuffer()
	}
	return &outgoing{
		transport: p, link: l, conn: conn, versions: versions, opened: time.Now(),
		pending: make(map[int32]*call),
		slots:   make(chan struct{}, p.limits.Requests),
		queue:   make(chan *call, p.limits.Requests+urgentRequests),
		done:    make(chan struct{}), writeLock: make(chan struct{}, 1),
	}, nil
}

// now returns the nanoseconds since the connection was opened.
func (o *outgoing) now() int64 { return int64(time.Since(o.opened)) }

// run serves the connection until it closes, and returns the cause.
func (o *outgoing) run() error {
	var sender sync.WaitGroup
	sender.Go(func() {
		if err := o.send(); err != nil {
			o.closeWithError(err)
		}
	})
	o.closeWithError(o.read())
	sender.Wait()
	o.transport.closeDialed(o.conn.socket)
	return o.err
}

// closeWithError closes the connection and fails all pending calls; the first error wins. The link drops the
// connection first, so that a caller that retries gets a new one.
func (o *outgoing) closeWithError(err error) {
	o.link.clearConn(o)
	o.mu.Lock()
	first := o.pending != nil
	if first {
		o.pending, o.err = nil, err
		close(o.done)
	}
	o.mu.Unlock()
	if first {
		_ = o.conn.socket.Close()
	}
}

// Read implements io.Reader and counts reads for the keepalive check.
func (o *outgoing) Read(b []byte) (int, error) {
	n, err := o.conn.Read(b)
	if n > 0 {
		o.reads.Add(1)
	}
	return n, err
}

func (o *outgoing) read() error {
	limit := o.transport.limits.FrameBytes
	if o.link.route.kind == forFetches {
		limit = maxFetchFrame
	}
	for {
		n, err := readSize(o, limit)
		if err != nil {
			return err
		}
		frame := o.allocateFrame(n)
		var body io.Reader = o
		if n > maxRecord { // keepalive responses are not progress
			body = transferReader{o}
		}
		if _, err := io.ReadFull(body, frame.Bytes()); err != nil {
			return fmt.Errorf("read frame body: %w", err)
		}
		id := int32(binary.BigEndian.Uint32(frame.Bytes()))
		switch c := o.removePending(id); {
		case c == nil:
			frame.Release() // keepalive response
		case c.loop != nil:
			o.delivering.Store(true)
			c.loop.deliver(frame)
			o.lastTransfer.Store(o.now())
			o.delivering.Store(false)
		default:
			c.response <- frame
		}
	}
}

// allocateFrame returns a frame for a response of n bytes. It allocates them all at once, since this node requested them.
func (o *outgoing) allocateFrame(n int) *protocol.Frame {
	if o.link.route.kind == forFetches {
		return o.received.take(n)
	}
	return protocol.GetFrame(n)
}

// removePending removes and returns a pending call, or nil if there is none.
func (o *outgoing) removePending(id int32) *call {
	o.mu.Lock()
	c := o.pending[id]
	delete(o.pending, id)
	o.mu.Unlock()
	if c != nil && !c.urgent {
		<-o.slots
	}
	return c
}

// send writes queued calls and runs the keepalive check.
func (o *outgoing) send() error {
	tick := time.NewTimer(timing.UntilNextTick(keepaliveInterval))
	defer tick.Stop()
	var w keepaliveState
	for {
		select {
		case c := <-o.queue:
			if !c.state.CompareAndSwap(queued, sent) {
				continue
			}
			if err := o.write(c.out); err != nil {
				return err
			}
		case <-tick.C:
			tick.Reset(timing.UntilNextTick(keepaliveInterval))
			o.received.releaseIfUnneeded()
			if err := o.checkKeepalive(&w); err != nil {
				return err
			}
		case <-o.done:
			return nil
		}
	}
}

// write sends a frame and releases its encoder.
func (o *outgoing) write(e *protocol.Encoder) error {
	o.writeLock <- struct{}{}
	defer func() { <-o.writeLock }()
	return o.conn.send(o.transport.base, e)
}

// sendOrQueue writes a small call directly if the connection is free, and otherwise leaves it to the sender. The
// reader must not write a large one: the peer may be blocked in a write of its own. An error closes the connection.
func (o *outgoing) sendOrQueue(c *call) {
	if c.out.Size() < maxRecord {
		select {
		case o.writeLock <- struct{}{}:
			c.state.Store(sent)
			err := o.conn.send(o.transport.base, c.out)
			<-o.writeLock
			if err != nil {
				o.closeWithError(err)
			}
			return
		default:
		}
	}
	select {
	case o.queue <- c:
	case <-o.done:
	}
}

// keepaliveState is the sender's state between keepalive checks.
type keepaliveState struct {
	idle   int    // intervals without a pending call
	silent int    // intervals with pending calls and no data received
	reads  uint64 // outgoing.reads at the last check
}

// checkKeepalive returns an error if the connection should be closed. It sends a keepalive request to a silent peer.
func (o *outgoing) checkKeepalive(w *keepaliveState) error {
	reads := o.reads.Load()
	switch {
	case !o.hasPending():
		w.idle, w.silent = w.idle+1, 0
		if o.link.isUnneeded(w.idle) {
			return errIdle
		}
		return nil
	case reads != w.reads || o.delivering.Load():
		w.idle, w.silent, w.reads = 0, 0, reads
		return nil
	}
	w.idle, w.silent = 0, w.silent+1
	if w.silent >= maxSilentIntervals {
		return fmt.Errorf("keepalive timeout: no data from peer for %v", maxSilentIntervals*keepaliveInterval)
	}
	return o.write(o.transport.versionsRequest())
}

// hasPending reports whether any call is pending.
func (o *outgoing) hasPending() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.pending) > 0
}
