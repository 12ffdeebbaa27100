package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// Conn is a client connection.
//
// A reader goroutine runs for the life of the connection. Responses that may block are finished by a writer
// goroutine, which exists only while there are such responses. A non-blocking response with none ahead of it is
// finished by the reader, avoiding a goroutine switch.
type Conn struct {
	// State belongs to the handler and may only be accessed in Opened, CheckLargeRequest, Start and Closed.
	State any

	srv      *Server
	listener *listener
	nc       net.Conn        // carries ciphertext if tls is set
	tls      *tlsSession     // nil without TLS
	raw      syscall.RawConn // nil if nc is not a socket
	id       uint64
	ctx      context.Context
	cancel   context.CancelFunc

	unauthenticated atomic.Bool
	acceptedAt      int64           // clock time
	slot            *admission.Slot // nil after ServeConn

	in     input
	reads  transferMonitor
	writes transferMonitor
	active atomic.Int64 // clock time of the last request or response

	// Owned by the reader.
	frame      *protocol.Frame // the request that Start is handling; nil after ReleaseRequest
	noWait     bool            // Start called NoWait
	mayOverlap bool            // the latest request may overlap with its neighbors

	// blockedAt is the clock time since which the reader has not been reading while the client awaits a response, or 0.
	// Only sweep can notice a disconnect then.
	blockedAt   atomic.Int64
	holdsMemory atomic.Bool // Start is handling a request above largeRequest that does not overlap

	// pending counts requests that have started but whose response has not been sent. Only the reader increments it.
	// While it is 1, the reader's current request is the only one: the queue is empty and no writer is writing.
	pending        atomic.Int32
	waiting        atomic.Bool   // the reader is waiting for pending to decrease
	finished       chan struct{} // capacity 1; wakes the waiting reader
	throttledUntil atomic.Int64  // Unix nanoseconds before which no request starts, or 0
	throttleUnsent atomic.Bool   // the request that set throttledUntil had no response

	// Request memory, in bytes.
	memory         *claim
	loginMemory    *claim // for the frames before authentication
	workCharge     int64  // for handling the current request; owned by the reader
	responseCharge int64  // owned by the goroutine that runs respond

	// Sharing the CPU, if the connection has a tenant. The reader owns these.
	turn           atomic.Pointer[turn] // nil if the current request has none
	account        *tenant.Account      // nil without a tenant
	workSinceYield int64                // in bytes of request memory

	mu      sync.Mutex
	queue   []started // to be finished by the writer
	head    int       // of queue
	writing bool      // the writer goroutine exists
	closed  bool
	reason  metrics.CloseReason // why the connection was closed
}

// started is a request whose Start has returned.
type started struct {
	finish Finish
	charge int64 // request memory that it holds until its response is sent
}

func newConn(s *Server, l *listener, nc net.Conn) *Conn {
	c := &Conn{
		srv:         s,
		listener:    l,
		nc:          nc,
		id:          s.nextID.Add(1),
		finished:    make(chan struct{}, 1),
		memory:      s.memory.newClaim(),
		loginMemory: s.loginMemory.newClaim(),
	}
	c.ctx, c.cancel = context.WithCancel(s.base)
	c.ctx = tenant.WithTurn(c.ctx, c.EndTurn)
	if sc, ok := nc.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			c.raw = raw
		}
	}
	if l.TLS != nil {
		c.tls = newTLSSession(c)
	}
	if l.TLS != nil || l.RequireAuth {
		c.unauthenticated.Store(true)
	}
	c.in.init(c)
	return c
}

// Listener returns the name of the listener that accepted the connection.
func (c *Conn) Listener() string { return c.listener.Name }

// IsInProcess reports whether the connection is from Server.DialInProcess.
func (c *Conn) IsInProcess() bool { return c.listener.isInProcess }

// RemoteAddr returns the client's address.
func (c *Conn) RemoteAddr() net.Addr { return c.nc.RemoteAddr() }

// ID returns an identifier that is unique for the lifetime of the server.
func (c *Conn) ID() uint64 { return c.id }

// Context returns a context that is canceled when the connection closes.
func (c *Conn) Context() context.Context { return c.ctx }

// Stopping returns a channel that is closed when shutdown begins. A Finish that waits for something that may never
// happen should then respond; one that waits for work already in progress may continue.
func (c *Conn) Stopping() <-chan struct{} { return c.srv.stopping }

// NoWait declares that the Finish returned by the current Start will not block. If no response is queued ahead of
// it, it runs right after Start on the same goroutine. It may only be called in Start.
func (c *Conn) NoWait() { c.noWait = true }

// NoOverlap makes the next request wait until the current one has completed, so that its After applies to it. It may
// only be called in Start.
func (c *Conn) NoOverlap() { c.mayOverlap = false }

// ReleaseRequest releases the current request's frame and memory before Start returns. Start must call it before a wait
// whose length the client chooses, and must not use the frame afterwards. Further calls have no effect.
func (c *Conn) ReleaseRequest() {
	if c.frame == nil {
		return
	}
	c.frame.Release()
	c.frame = nil
	c.in.releaseCharge()
	c.holdsMemory.Store(false)
}

// Close closes the connection without sending the pending responses, and counts it under reason. It may be called from
// any goroutine and does not block. Once it returns, the connection's context is canceled and every write fails.
func (c *Conn) Close(reason metrics.CloseReason) {
	if !c.markClosed(reason) {
		return
	}
	_ = c.nc.SetDeadline(time.Unix(1, 0))
	c.cancel()
	go c.closeSocket(reason, nil) // it waits for a sendfile that is blocked on the disk
}

// serve reads and starts requests until the connection closes, then waits for all of them to finish.
func (c *Conn) serve() {
	reason, err := c.read()
	c.reads.end()
	c.stop(reason, err)
	c.in.releaseScratch()
	if c.tls != nil {
		c.tls.releaseInput()
	}
	c.in.releaseCharge()
	c.ReleaseCharges() // of a request that did not arrive completely
	c.waitPending(0, nil)
	c.close(reason, nil)
	c.listener.stats.CountClose(c.reason)
	if c.reason != reason {
		err = nil
	}
	c.srv.opt.Handler.Closed(c, c.reason, err)
	c.clearPrincipal()
	c.srv.remove(c)
}

// stop handles the end of reading. Started requests still get responses, unless the client is gone or a handler
// panicked.
func (c *Conn) stop(reason metrics.CloseReason, err error) {
	switch reason {
	case metrics.ClosedBadFrame, metrics.ClosedBadRequest, metrics.ClosedMemoryHeld, metrics.ClosedShutdown:
		c.log(reason, err)
	default:
		c.close(reason, err)
	}
}

// read is the reader loop. It returns the reason it stopped.
func (c *Conn) read() (metrics.CloseReason, error) {
	if c.tls != nil {
		if reason, err := c.tls.handshake(); err != nil {
			return reason, err
		}
	}
	if err := c.srv.opt.Handler.Opened(c); err != nil {
		return metrics.ClosedBadRequest, err
	}
	for {
		if c.srv.draining.Load() {
			return metrics.ClosedShutdown, errDraining
		}
		f, err := c.in.next()
		if err != nil {
			return readCloseReason(err), err
		}
		c.pending.Add(1)
		c.active.Store(c.srv.clock.now())
		size := int64(len(f.Bytes()))
		finish, err := c.callStart(f)
		c.blockedAt.Store(0)
		c.ReleaseRequest()
		request := started{finish, c.workCharge}
		c.workCharge = 0
		if err != nil {
			c.EndTurn()
			c.memory.release(request.charge)
			c.completeRequest()
			if errors.As(err, new(panicError)) {
				return metrics.ClosedPanic, err
			}
			return metrics.ClosedBadRequest, err
		}
		c.dispatch(request)
		c.EndTurn()
		c.yieldIfBusy(size + request.charge)
	}
}

// errDraining stops a reader during shutdown.
var errDraining = errors.New("server is shutting down")

// awaitEarlierRequests blocks until the next request, which has the given API key, may start. The client controls how
// long that takes, so the request must not have claimed memory yet.
func (c *Conn) awaitEarlierRequests(key protocol.Key) error {
	mayOverlap := c.srv.opt.Handler.MayOverlap(key)
	var ahead int32
	if mayOverlap && c.mayOverlap {
		ahead = int32(c.srv.limits.MaxQueued) - 1
	}
	c.mayOverlap = mayOverlap
	if c.pending.Load() > ahead {
		c.reads.end()
		c.blockedAt.Store(c.srv.clock.now())
		c.waitPending(ahead, c.ctx.Done())
		c.blockedAt.Store(0)
		if c.srv.draining.Load() {
			return errDraining
		}
	}
	if err := c.waitThrottle(); err != nil {
		return err
	}
	return c.ctx.Err()
}

// waitThrottle blocks until the After.PauseUntil of an earlier response.
func (c *Conn) waitThrottle() error {
	until := c.throttledUntil.Load()
	if until == 0 {
		return nil
	}
	c.throttledUntil.CompareAndSwap(until, 0)
	d := time.Until(time.Unix(0, until))
	if d <= 0 {
		return nil
	}
	c.reads.end()
	c.pending.Add(1) // not idle
	defer c.completeRequest()
	// A producer with acks=0 closes its connection without waiting, and its unread requests must still be appended.
	if !c.throttleUnsent.Load() {
		c.blockedAt.Store(c.srv.clock.now())
		defer c.blockedAt.Store(0)
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-c.srv.stopping:
		return errDraining
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
}

func readCloseReason(err error) metrics.CloseReason {
	switch {
	case errors.Is(err, errDraining), errors.Is(err, os.ErrDeadlineExceeded): // stopReading
		return metrics.ClosedShutdown
	case errors.As(err, new(frameError)), errors.Is(err, errTooLarge):
		return metrics.ClosedBadFrame
	case errors.Is(err, errMemoryWait):
		return metrics.ClosedMemoryHeld
	case errors.Is(err, errUnexpectedTLS):
		return metrics.ClosedWrongProtocol
	}
	return metrics.ClosedByPeer
}

// panicError wraps a panic in the handler.
type panicError struct{ value any }

func (e panicError) Error() string { return fmt.Sprintf("panic: %v", e.value) }

// callStart calls the handler's Start and recovers from panics.
func (c *Conn) callStart(f *protocol.Frame) (finish Finish, err error) {
	defer func() {
		if v := recover(); v != nil {
			finish, err = nil, c.panicked(v)
		}
	}()
	c.frame = f
	// An earlier response may have ended the connection while this request was being read.
	if c.throttledUntil.Load() == math.MaxInt64 {
		c.ReleaseRequest()
		return nil, cmp.Or(c.waitThrottle(), net.ErrClosed)
	}
	if !c.mayOverlap {
		c.holdsMemory.Store(len(f.Bytes()) > largeRequest)
		c.blockedAt.Store(c.srv.clock.now())
	}
	c.noWait = false
	return c.srv.opt.Handler.Start(c, f)
}

// panicked logs and counts a panic of the handler.
func (c *Conn) panicked(v any) error {
	c.srv.opt.Metrics.Panics.Inc()
	c.srv.opt.Log.Error("panic in request handler; closing connection",
		"conn", c.id, "listener", c.listener.Name, "address", c.nc.RemoteAddr(), "panic", v, "stack",
		string(debug.Stack()))
	return panicError{v}
}

// dispatch finishes a request inline if that cannot block the reader, and otherwise queues it for the writer.
func (c *Conn) dispatch(request started) {
	if request.finish == nil {
		c.memory.release(request.charge)
		c.completeRequest()
		return
	}
	if c.noWait && c.pending.Load() == 1 {
		c.respond(request)
		c.completeRequest()
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue = append(c.queue, request)
	if !c.writing {
		c.writing = true
		go c.write()
	}
}

// write is the writer goroutine. It finishes queued requests and exits when the queue is empty.
func (c *Conn) write() {
	for {
		request := c.dequeue()
		if request.finish == nil {
			return
		}
		c.respond(request)
		c.completeRequest()
	}
}

func (c *Conn) dequeue() started {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.head == len(c.queue) {
		c.queue, c.head, c.writing = c.queue[:0], 0, false
		return started{}
	}
	request := c.queue[c.head]
	c.queue[c.head] = started{}
	c.head++
	if c.head == len(c.queue) {
		c.queue, c.head = c.queue[:0], 0
	}
	return request
}

// completeRequest marks a request as complete and wakes the reader if it is waiting.
func (c *Conn) completeRequest() {
	c.active.Store(c.srv.clock.now())
	c.pending.Add(-1)
	if c.waiting.Load() {
		select {
		case c.finished <- struct{}{}:
		default:
		}
	}
}

// waitPending blocks the reader until at most n requests are pending. It returns early if end is closed.
func (c *Conn) waitPending(n int32, end <-chan struct{}) {
	if c.pending.Load() <= n {
		return
	}
	c.waiting.Store(true)
	defer c.waiting.Store(false)
	for c.pending.Load() > n {
		select {
		case <-c.finished:
		case <-end:
			return
		}
	}
}

// sizePrefix is the size of a frame's length field.
const sizePrefix = 4

// respond finishes one request, sends the encoded response and unpins its ranges.
func (c *Conn) respond(request started) {
	out := protocol.GetEncoder()
	defer out.Put()
	defer func() {
		c.memory.release(request.charge + c.responseCharge)
		c.responseCharge = 0
	}()
	out.Int32(0) // size placeholder
	after, err := c.callFinish(request.finish, out)
	ranges := out.Ranges()
	defer protocol.Records(ranges).Unpin()
	if err != nil {
		c.close(metrics.ClosedPanic, err)
		return
	}
	size := out.Size() - sizePrefix
	hasResponse := size > 0 || after.SendEmpty
	err = out.Err()
	if err == nil && hasResponse {
		err = c.chargeSend(ranges)
	}
	if err != nil {
		c.close(metrics.ClosedBadRequest, err)
		return
	}
	switch { // before the client can react to the response
	case after.Close:
		c.throttledUntil.Store(math.MaxInt64)
	case !after.PauseUntil.IsZero():
		c.throttleUnsent.Store(!hasResponse)
		c.throttledUntil.Store(after.PauseUntil.UnixNano())
	}
	if hasResponse {
		if err := c.send(ranges, size); err != nil {
			c.close(sendCloseReason(err), err)
			return
		}
	}
	if after.Close {
		c.close(cmp.Or(after.Reason, metrics.ClosedByHandler), nil)
	}
}

// callFinish calls finish and recovers from panics.
func (c *Conn) callFinish(finish Finish, out *protocol.Encoder) (after After, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = c.panicked(v)
		}
	}()
	return finish(c.ctx, out), nil
}

func sendCloseReason(err error) metrics.CloseReason {
	if errors.Is(err, errShortFile) {
		return metrics.ClosedShort
	}
	return metrics.ClosedByPeer
}

// stopReading interrupts the reader's current or next socket read.
func (c *Conn) stopReading() { _ = c.nc.SetReadDeadline(time.Unix(1, 0)) }

// close closes the connection and interrupts reads, writes and waits. Only the first call has an effect, and its
// reason is the one counted.
func (c *Conn) close(reason metrics.CloseReason, err error) {
	if c.markClosed(reason) {
		c.closeSocket(reason, err)
	}
}

// markClosed records why the connection is closed. It reports false if an earlier call has done so.
func (c *Conn) markClosed(reason metrics.CloseReason) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.closed, c.reason = true, reason
	return true
}

func (c *Conn) closeSocket(reason metrics.CloseReason, err error) {
	c.log(reason, err)
	if tcp, ok := c.nc.(*net.TCPConn); ok {
		switch reason {
		case metrics.ClosedStalled:
			_ = tcp.SetLinger(0) // discard unsent data
		case metrics.ClosedOutdated:
			// Clients retry after a reset. franz-go takes an orderly close before the first response for a missing SASL
			// configuration, and fails its buffered records.
			_ = tcp.SetLinger(0)
		case metrics.ClosedDiskStall:
			_ = tcp.CloseWrite() // see Server.CloseBlocked
		default:
		}
	}
	c.cancel()
	_ = c.nc.Close()
}

func (c *Conn) log(reason metrics.CloseReason, err error) {
	c.srv.opt.Log.Debug("closing connection", "conn", c.id, "listener", c.listener.Name,
		"address", c.nc.RemoteAddr(), "reason", reason.String(), "error", err)
}
