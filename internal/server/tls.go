package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"regexp"
	"sync"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// TLS record framing (RFC 8446, section 5.1).
	recordHeaderSize = 5
	maxRecordPayload = 16 << 10

	// helloPrefix is the first two bytes that a TLS client sends: a handshake record of major version 3.
	helloPrefix = 0x1603

	// maxHandshakeBytes limits what a client may send during the handshake, all of which crypto/tls may buffer.
	// Java limits each handshake message to 32 KiB.
	maxHandshakeBytes = 40 << 10

	// ciphertextSize holds the records that one full copy buffer encrypts to.
	ciphertextSize = copySize + 4<<10
)

var errHandshakeTooLarge = fmt.Errorf("client sent more than %d bytes during the handshake", maxHandshakeBytes)

// unusableCertificate matches the errors for certificates that Java may accept. Package tls has no types for them.
var unusableCertificate = regexp.MustCompile(`^tls: (failed to parse client certificate|client certificate contains an unsupported)`)

var ciphertextPool = pool.NewPool(nil, func(b *[ciphertextSize]byte) { pool.PoisonBytes(b[:]) })

// TLS returns the result of the TLS handshake, or nil if the listener does not use TLS. The caller must not modify
// it.
func (c *Conn) TLS() *tls.ConnectionState {
	if c.tls == nil {
		return nil
	}
	return &c.tls.state
}

// CertificatePrincipal returns the name that Listener.PrincipalName derived from the client's certificate. ok is false
// if the client presented none or the listener has no such function.
func (c *Conn) CertificatePrincipal() (name string, ok bool) {
	if c.tls == nil {
		return "", false
	}
	return c.tls.principal, c.tls.hasPrincipal
}

// tlsSession is the TLS state of a connection. It is also the transport under conn, where it turns the one system
// call per record of crypto/tls into few large ones. Its buffers are pooled and held only while they contain data.
type tlsSession struct {
	net.Conn // the socket; embedding the interface hides SyscallConn
	c        *Conn
	conn     *tls.Conn // never closed, because Close blocks on a full socket

	state        tls.ConnectionState
	principal    string
	hasPrincipal bool

	// Owned by the reader.
	handshaking bool
	received    int  // bytes read during the handshake
	replied     bool // the server has sent its first flight
	hasSlot     bool // of Server.handshakes
	records     recordScanner
	in          *[ciphertextSize]byte // read ahead; nil when nothing is unread
	r, w        int                   // the unread bytes are in[r:w]
	readable    func(fd uintptr) bool // onReadable, bound once
	readErr     error

	// mu guards the output, because the reader also writes: alerts and key updates.
	mu     sync.Mutex
	out    *[ciphertextSize]byte // set while a response is being coalesced
	n      int                   // of out
	ranges [1]protocol.Range     // argument of sendRanges
}

func newTLSSession(c *Conn) *tlsSession {
	t := &tlsSession{Conn: c.nc, c: c}
	t.conn = tls.Server(t, c.listener.TLS)
	t.readable = t.onReadable
	return t
}

// handshake runs the TLS handshake on the reader. After an error, it returns the reason for closing the connection.
func (t *tlsSession) handshake() (reason metrics.CloseReason, err error) {
	c := t.c
	defer func() {
		t.handshaking = false
		t.releaseSlot()
		if v := recover(); v != nil {
			reason, err = metrics.ClosedPanic, c.panicked(v)
		}
	}()
	t.handshaking = true
	if err := t.conn.Handshake(); err != nil {
		return t.handshakeFailed(err), err
	}
	t.state = t.conn.ConnectionState()
	if name := c.listener.PrincipalName; name != nil && len(t.state.PeerCertificates) > 0 {
		if t.principal, err = name(t.state.PeerCertificates[0]); err != nil {
			return t.handshakeFailed(err), err
		}
		t.hasPrincipal = true
	}
	if !c.listener.RequireAuth {
		c.SetAuthenticated()
	}
	return 0, nil
}

// handshakeFailed classifies and logs a handshake error.
func (t *tlsSession) handshakeFailed(err error) metrics.CloseReason {
	c, l := t.c, t.c.listener
	if reason := readCloseReason(err); reason == metrics.ClosedShutdown || t.received == 0 || c.ctx.Err() != nil {
		return reason // includes port probes, which send nothing
	}
	if header, ok := errors.AsType[tls.RecordHeaderError](err); ok && header.Conn != nil {
		if suppressed, ok := l.allowLog(protocolLog); ok {
			c.srv.opt.Log.Warn("plaintext request on a TLS listener; set the client's security.protocol to SSL or SASL_SSL",
				"listener", l.Name, "address", c.nc.RemoteAddr(), "suppressed", suppressed)
		}
		return metrics.ClosedWrongProtocol
	}
	if suppressed, ok := l.allowLog(handshakeLog); ok {
		if unusableCertificate.MatchString(err.Error()) {
			err = fmt.Errorf("the client's certificate must be reissued: %w", err)
		}
		c.srv.opt.Log.Warn("TLS handshake failed", "listener", l.Name, "address", c.nc.RemoteAddr(),
			"error", fmt.Sprintf("%.500s", err), "suppressed", suppressed) // the error can quote the client
	}
	return metrics.ClosedHandshake
}

func (t *tlsSession) releaseSlot() {
	if t.hasSlot {
		t.hasSlot = false
		t.c.srv.handshakes.release()
	}
}

// Read passes ciphertext to conn.
func (t *tlsSession) Read(p []byte) (int, error) {
	switch {
	case t.handshaking:
		return t.readHandshake(p)
	case t.in == nil && (!canReadAhead || t.c.raw == nil || t.c.unauthenticated.Load()):
		return t.readDirect(p)
	case t.in == nil:
		if err := t.readAhead(); err != nil {
			return 0, err
		}
	}
	// Stopping at the end of a record keeps conn's own buffer, which never shrinks, at the size of one record.
	unread := t.in[t.r:min(t.w, t.r+len(p))]
	n := copy(p, unread[:t.records.advance(unread)])
	if t.r += n; t.r == t.w {
		t.releaseInput()
	}
	return n, nil
}

// readHandshake reads without holding a slot, so that a stalled client does not delay other handshakes.
func (t *tlsSession) readHandshake(p []byte) (int, error) {
	t.releaseSlot()
	if t.received >= maxHandshakeBytes {
		return 0, errHandshakeTooLarge
	}
	n, err := t.readDirect(p[:min(len(p), maxHandshakeBytes-t.received)])
	t.received += n
	t.c.slot.Charge(n)
	if err != nil {
		return n, err
	}
	if err := t.c.srv.handshakes.acquire(t.c.ctx, t.replied); err != nil {
		return 0, err
	}
	t.hasSlot = true
	return n, nil
}

func (t *tlsSession) readDirect(p []byte) (int, error) {
	n, err := t.Conn.Read(p)
	for rest := p[:n]; len(rest) > 0; {
		rest = rest[t.records.advance(rest):]
	}
	return n, err
}

func (t *tlsSession) releaseInput() {
	if t.in != nil {
		ciphertextPool.Put(t.in)
		t.in, t.r, t.w = nil, 0, 0
	}
}

// recordScanner tracks the record boundaries of a TLS stream.
type recordScanner struct {
	header int // bytes of the current record's header seen so far
	body   int // bytes of its body still to come
}

// advance consumes p up to the end of the current record and returns the number of bytes consumed.
func (s *recordScanner) advance(p []byte) int {
	n := 0
	for ; s.header < recordHeaderSize; s.header++ {
		if n == len(p) {
			return n
		}
		s.body = (s.body<<8 | int(p[n])) & 0xffff // the header ends with the 16-bit length
		n++
	}
	body := min(s.body, len(p)-n)
	if s.body -= body; s.body == 0 {
		s.header = 0
	}
	return n + body
}

// Write sends or buffers ciphertext from conn.
func (t *tlsSession) Write(p []byte) (int, error) {
	if t.handshaking {
		t.releaseSlot()
		t.replied = true
		return t.Conn.Write(p)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.out == nil {
		defer t.c.writes.end()
		return len(p), t.writeLocked(p)
	}
	if t.n+len(p) > len(t.out) {
		if err := t.flushLocked(); err != nil {
			return 0, err
		}
	}
	t.n += copy(t.out[t.n:], p) // p is one record
	return len(p), nil
}

func (t *tlsSession) flushLocked() error {
	p := t.out[:t.n]
	t.n = 0
	return t.writeLocked(p)
}

func (t *tlsSession) writeLocked(ciphertext []byte) error {
	t.ranges[0].Bytes = ciphertext
	err := t.c.sendRanges(t.ranges[:])
	t.ranges[0].Bytes = nil
	return err
}

// send encrypts and writes a response.
func (t *tlsSession) send(ranges []protocol.Range) error {
	if len(ranges) == 1 && len(ranges[0].Bytes) <= maxRecordPayload {
		_, err := t.conn.Write(ranges[0].Bytes)
		return err
	}
	t.mu.Lock()
	t.out = ciphertextPool.Get()
	t.mu.Unlock()

	err := copyRanges(t.conn, ranges)

	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		err = t.flushLocked()
	}
	ciphertextPool.Put(t.out)
	t.out, t.n = nil, 0
	return err
}
