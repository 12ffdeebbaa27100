package virtualnet

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// window is how many bytes a connection holds that its reader hasn't taken; a writer waits then.
const window = 256 << 10

// conn is one end of a connection.
type conn struct {
	net           *Network
	host          string // the end's own
	local, remote addr
	in            *pipe // what the other end sends
	out           *pipe
	closed        bool
	read, write   deadline
}

// pairLocked makes both ends of a connection.
func (n *Network) pairLocked(from string, fromPort int, to string, toPort int) (a, b *conn) {
	there := &pipe{way: way{from, to}, changed: make(chan struct{})}
	back := &pipe{way: way{to, from}, changed: make(chan struct{})}
	client, server := addr(join(from, fromPort)), addr(join(to, toPort))
	a = &conn{net: n, host: from, local: client, remote: server, in: back, out: there}
	b = &conn{net: n, host: to, local: server, remote: client, in: there, out: back}
	n.conns[a], n.conns[b] = struct{}{}, struct{}{}
	return a, b
}

// pipe is one direction of a connection. Its fields are guarded by Network.mu.
type pipe struct {
	way     way
	sent    []segment
	size    int           // bytes in sent
	end     error         // what the reader gets after sent; nil while the writer is there
	endAt   time.Time     // when that arrives
	gone    bool          // the reader has closed
	changed chan struct{} // closed and replaced at every change
}

// segment is what one Write sent.
type segment struct {
	at   time.Time // when it arrives
	data []byte
}

func (p *pipe) changedLocked() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// arrivalLocked is when something arrives that is sent now.
func (c *conn) arrivalLocked() time.Time {
	at := time.Now().Add(c.net.delay[c.out.way])
	if n := len(c.out.sent); n > 0 && c.out.sent[n-1].at.After(at) {
		return c.out.sent[n-1].at // nothing overtakes
	}
	return at
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	for {
		expired := c.read.done()
		select {
		case <-expired:
			return 0, c.failed("read", os.ErrDeadlineExceeded)
		default:
		}
		n, wait, changed, err := c.take(b)
		if err == io.EOF {
			return 0, err
		}
		if err != nil {
			return 0, c.failed("read", err)
		}
		if n > 0 || len(b) == 0 {
			return n, nil
		}
		await(wait, changed, expired)
	}
}

// await returns when something changed, the deadline is over, or after wait, where that is set.
func await(wait time.Duration, changed, expired chan struct{}) {
	var arrives <-chan time.Time
	if wait > 0 {
		t := time.NewTimer(wait)
		defer t.Stop()
		arrives = t.C
	}
	select {
	case <-arrives:
	case <-changed:
	case <-expired:
	}
}

// take reads what has arrived. Without that it returns when the next bytes arrive, 0 if that isn't
// known, and a channel that tells of changes.
func (c *conn) take(b []byte) (n int, wait time.Duration, changed chan struct{}, err error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	p := c.in
	if c.closed {
		return 0, 0, nil, net.ErrClosed
	}
	if c.net.blockedLocked(p.way) {
		return 0, 0, p.changed, nil
	}
	now := time.Now()
	if p.end == syscall.ECONNRESET && !p.endAt.After(now) {
		return 0, 0, nil, p.end // what wasn't read yet is lost
	}
	for n < len(b) && len(p.sent) > 0 && !p.sent[0].at.After(now) {
		s := &p.sent[0]
		m := copy(b[n:], s.data)
		n += m
		if s.data = s.data[m:]; len(s.data) == 0 {
			p.sent = p.sent[1:]
		}
	}
	switch {
	case n > 0:
		p.size -= n
		p.changedLocked()
	case len(p.sent) > 0:
		wait = p.sent[0].at.Sub(now)
	case p.end != nil && !p.endAt.After(now):
		err = p.end
	case p.end != nil:
		wait = p.endAt.Sub(now)
	}
	return n, wait, p.changed, err
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	for n := 0; ; {
		expired := c.write.done()
		select {
		case <-expired:
			return n, c.failed("write", os.ErrDeadlineExceeded)
		default:
		}
		m, changed, err := c.put(b[n:])
		if n += m; err != nil {
			return n, c.failed("write", err)
		}
		if n == len(b) {
			return n, nil
		}
		await(0, changed, expired)
	}
}

// put sends what fits into the window.
func (c *conn) put(b []byte) (n int, changed chan struct{}, err error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	p := c.out
	switch {
	case c.closed:
		return 0, nil, net.ErrClosed
	case p.gone && !c.net.blockedLocked(p.way) && !c.net.blockedLocked(c.in.way):
		return c.toNobodyLocked(b)
	}
	n = min(len(b), window-p.size)
	if n > 0 {
		c.net.countLocked(p.way, b[:n])
		p.sent = append(p.sent, segment{c.arrivalLocked(), append([]byte(nil), b[:n]...)})
		p.size += n
		p.changedLocked()
	}
	return n, p.changed, nil
}

// toNobodyLocked is a write to an end that was closed. As in TCP, the first one succeeds and brings
// a reset back.
func (c *conn) toNobodyLocked(b []byte) (int, chan struct{}, error) {
	if c.in.end == syscall.ECONNRESET {
		return 0, nil, syscall.EPIPE
	}
	c.in.end = syscall.ECONNRESET
	c.in.endAt = time.Now().Add(c.net.delay[c.out.way] + c.net.delay[c.in.way])
	c.in.changedLocked()
	return len(b), nil, nil
}

// Close implements net.Conn. As in TCP, the other end is told of a reset if something is left
// unread here.
func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.failed("close", net.ErrClosed)
	}
	end := io.EOF
	if len(c.in.sent) > 0 {
		end = syscall.ECONNRESET
	}
	c.closeLocked(end)
	return nil
}

func (c *conn) closeLocked(end error) {
	if c.closed {
		return
	}
	c.closed, c.in.gone = true, true
	c.out.end, c.out.endAt = end, c.arrivalLocked()
	delete(c.net.conns, c)
	c.in.changedLocked()
	c.out.changedLocked()
}

func (c *conn) failed(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	c.read.set(t)
	c.write.set(t)
	return nil
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.read.set(t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error {
	c.write.set(t)
	return nil
}

// deadline is a time after which an operation fails. Whoever waits notices a new one.
type deadline struct {
	mu      sync.Mutex
	timer   *time.Timer
	expired chan struct{} // closed at the deadline; nil before the first use
}

func (d *deadline) done() chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.expired == nil {
		d.expired = make(chan struct{})
	}
	return d.expired
}

func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil && !d.timer.Stop() {
		<-d.expired // the timer's function runs, or ran
	}
	d.timer = nil
	if d.expired == nil {
		d.expired = make(chan struct{})
	}
	select {
	case <-d.expired:
		d.expired = make(chan struct{})
	default:
	}
	if t.IsZero() {
		return
	}
	expired := d.expired
	if wait := time.Until(t); wait > 0 {
		d.timer = time.AfterFunc(wait, func() { close(expired) })
	} else {
		close(expired)
	}
}
