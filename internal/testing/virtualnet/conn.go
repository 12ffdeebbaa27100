package virtualnet

import (
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// window is the number of unread bytes at which writes block.
const window = 256 << 10

// conn is one end of a connection.
type conn struct {
	net           *Network
	host          string // address of the local host
	local, remote net.Addr
	in            *pipe // what the other end sends
	out           *pipe
	uplink        *uplink // nil unless this end is throttled
	hasDialed     bool    // this end has opened the connection
	closed        bool
	read, write   deadline
}

// pairLocked makes both ends of a connection.
func (n *Network) pairLocked(from string, fromPort int, to string, toPort int) (a, b *conn) {
	forward := &pipe{link: link{from, to}, changed: make(chan struct{})}
	back := &pipe{link: link{to, from}, changed: make(chan struct{})}
	client, server := tcpAddr(from, fromPort), tcpAddr(to, toPort)
	a = &conn{net: n, host: from, local: client, remote: server, in: back, out: forward, hasDialed: true}
	b = &conn{net: n, host: to, local: server, remote: client, in: forward, out: back, uplink: n.uplinks[server.String()]}
	n.conns[a], n.conns[b] = struct{}{}, struct{}{}
	return a, b
}

// pipe is one direction of a connection. Its fields are guarded by Network.mu.
type pipe struct {
	link         link
	sent         []segment
	size         int           // bytes in sent
	end          error         // returned to the reader once sent is drained; nil while the writer is open
	endAt        time.Time     // when that arrives
	stalledUntil time.Time     // nothing arrives before then; see Network.StallConnection
	readerClosed bool          // the reader has closed
	changed      chan struct{} // closed and replaced at every change
}

// segment is what one Write sent.
type segment struct {
	at   time.Time // when it arrives
	data []byte
}

func (p *pipe) notifyLocked() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// arrivalLocked returns the arrival time of data sent now.
func (c *conn) arrivalLocked() time.Time {
	at := time.Now().Add(c.net.delay[c.out.link])
	if n := len(c.out.sent); n > 0 && c.out.sent[n-1].at.After(at) {
		return c.out.sent[n-1].at // preserve order
	}
	return at
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	for {
		expired := c.read.done()
		select {
		case <-expired:
			return 0, c.opError("read", os.ErrDeadlineExceeded)
		default:
		}
		n, wait, changed, err := c.tryRead(b)
		if err == io.EOF {
			return 0, err
		}
		if err != nil {
			return 0, c.opError("read", err)
		}
		if n > 0 || len(b) == 0 {
			return n, nil
		}
		await(wait, changed, expired)
	}
}

// await blocks until changed or expired is closed, or until wait elapses if it is positive.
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

// tryRead reads the data that has arrived. If there is none, it returns the time until the next arrival (0 if
// unknown) and a channel that is closed on the next change.
func (c *conn) tryRead(b []byte) (n int, wait time.Duration, changed chan struct{}, err error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	p := c.in
	if c.closed {
		return 0, 0, nil, net.ErrClosed
	}
	if c.net.blockedLocked(p.link) {
		return 0, 0, p.changed, nil
	}
	now := time.Now()
	if p.stalledUntil.After(now) {
		return 0, p.stalledUntil.Sub(now), p.changed, nil
	}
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
		p.notifyLocked()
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
			return n, c.opError("write", os.ErrDeadlineExceeded)
		default:
		}
		m, changed, err := c.tryWrite(b[n:])
		n += m
		if err != nil {
			return n, c.opError("write", err)
		}
		if n == len(b) {
			return n, nil
		}
		await(0, changed, expired)
	}
}

// tryWrite sends as much of b as fits in the window.
func (c *conn) tryWrite(b []byte) (n int, changed chan struct{}, err error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	p := c.out
	switch {
	case c.closed:
		return 0, nil, net.ErrClosed
	case p.readerClosed && !c.net.blockedLocked(p.link) && !c.net.blockedLocked(c.in.link):
		return c.writeToClosedLocked(b)
	}
	n = min(len(b), window-p.size)
	if n > 0 {
		c.net.countLocked(p.link, b[:n])
		c.sendLocked(slices.Clone(b[:n]))
		p.size += n
		p.notifyLocked()
	}
	return n, p.changed, nil
}

// An uplink is a queue that the connections of one listener share.
type uplink struct {
	perByte, delay time.Duration
	idleAt         time.Time
}

// Throttle limits and delays what the listener that c has dialed sends on all its later connections together. c must come
// from this package.
func Throttle(c net.Conn, bytesPerSecond int, delay time.Duration) {
	n := c.(*conn).net
	n.set(func() {
		n.uplinks[c.RemoteAddr().String()] = &uplink{perByte: time.Second / time.Duration(bytesPerSecond), delay: delay}
	})
}

// FindPeer returns the host at the other end of c, which must come from this package.
func FindPeer(c net.Conn) *Host {
	host, _, _ := net.SplitHostPort(c.RemoteAddr().String()) // The address is always valid.
	return c.(*conn).net.Host(host)
}

// CountConnections returns the number of connections that the listener that c has dialed has open, including c. c must
// come from this package.
func CountConnections(c net.Conn) (count int) {
	n := c.(*conn).net
	n.mu.Lock()
	defer n.mu.Unlock()
	for other := range n.conns {
		if other.local.String() == c.RemoteAddr().String() {
			count++
		}
	}
	return count
}

// StallConnection holds both directions of one connection that a host has dialed, for d. Its other connections continue.
// pick selects among them, modulo their number. Nothing happens if the host has dialed none.
func (n *Network) StallConnection(host string, pick int, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var dialed []*conn
	for c := range n.conns {
		if c.host == host && c.hasDialed {
			dialed = append(dialed, c)
		}
	}
	if len(dialed) == 0 {
		return
	}
	slices.SortFunc(dialed, func(a, b *conn) int { return strings.Compare(a.local.String(), b.local.String()) })
	c := dialed[pick%len(dialed)]
	c.in.stalledUntil = time.Now().Add(d)
	c.out.stalledUntil = c.in.stalledUntil
}

func (c *conn) sendLocked(data []byte) {
	u := c.uplink
	if u == nil {
		c.out.sent = append(c.out.sent, segment{c.arrivalLocked(), data})
		return
	}
	if u.idleAt.Before(time.Now()) {
		u.idleAt = time.Now()
	}
	for part := range slices.Chunk(data, 16<<10) {
		u.idleAt = u.idleAt.Add(time.Duration(len(part)) * u.perByte)
		c.out.sent = append(c.out.sent, segment{u.idleAt.Add(u.delay), part})
	}
}

// writeToClosedLocked handles a write to a closed peer. As in TCP, the first write succeeds and triggers a reset.
func (c *conn) writeToClosedLocked(b []byte) (int, chan struct{}, error) {
	if c.in.end == syscall.ECONNRESET {
		return 0, nil, syscall.EPIPE
	}
	c.in.end = syscall.ECONNRESET
	c.in.endAt = time.Now().Add(c.net.delay[c.out.link] + c.net.delay[c.in.link])
	c.in.notifyLocked()
	return len(b), nil, nil
}

// Close implements net.Conn. As in TCP, the peer gets a reset if unread data remains.
func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.opError("close", net.ErrClosed)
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
	c.closed, c.in.readerClosed = true, true
	c.out.end, c.out.endAt = end, c.arrivalLocked()
	delete(c.net.conns, c)
	c.in.notifyLocked()
	c.out.notifyLocked()
}

// PeerClosed reports whether the other end's close or reset has arrived, like POLLRDHUP: data may still be unread.
func (c *conn) PeerClosed() bool {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	return c.in.end != nil && !c.in.endAt.After(time.Now()) && !c.net.blockedLocked(c.in.link)
}

// IsClosed reports whether this end of c was closed or its host was killed. c must come from this package.
func IsClosed(c net.Conn) bool {
	end := c.(*conn)
	end.net.mu.Lock()
	defer end.net.mu.Unlock()
	return end.closed
}

// opError wraps err as package net does. Clients depend on that shape: franz-go retries a request on a connection that was reset only
// if the error includes an *os.SyscallError.
func (c *conn) opError(op string, err error) error {
	if errno, ok := err.(syscall.Errno); ok {
		err = os.NewSyscallError(op, errno)
	}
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

// deadline is the time after which an operation fails. Changing it affects blocked operations.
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
