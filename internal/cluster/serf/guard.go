package serf

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/base/throttle"
)

// ListenerName identifies the gossip port in reports of rejected connections.
const ListenerName = "serf"

// The format of memberlist's encrypted messages. A packet is a payload: a version, a nonce and AES-GCM ciphertext. Each
// direction of a stream carries one payload after a header, which is the additional data: a type and a 32-bit length.
const (
	encryptedType    = 10
	streamHeaderSize = 5
	payloadVersion   = 1
)

const (
	// maxMessageBytes limits a stream's message. The largest is the member list, with about 500 bytes per node.
	maxMessageBytes = 1 << 20
	// maxUnauthenticatedBytes limits the incomplete messages of all streams together.
	maxUnauthenticatedBytes = 8 << 20
	// defaultConnections is the default of Options.MaxConnections.
	defaultConnections = 256
)

var (
	errNotEncrypted = errors.New("rejected message from a node without a cluster.secret or an unknown sender")
	errWrongKey     = errors.New("rejected message from a node with a different cluster.secret or an unknown sender")
	errTooLarge     = fmt.Errorf("rejected message of more than %d bytes", maxMessageBytes)
)

// guard is a transport that passes only authentic messages to memberlist, which is not safe to expose. It buffers up to
// 20 MiB from any number of peers, responds to an invalid message with an encrypted error against which the secret can
// be guessed, and panics if the version of a captured message, which is not authenticated, is changed to 0.
type guard struct {
	memberlist.Transport
	keyring  *memberlist.Keyring // nil if gossip is unencrypted; streams are then only limited
	limiter  *admission.Limiter
	reporter *admission.Reporter
	logger   *log.Logger // in memberlist's format
	// The source address of a packet can be forged, so reports of packets are limited in total.
	packetReports *throttle.LogLimiter

	packets chan *memberlist.Packet
	streams chan net.Conn
	ctx     context.Context // ends at Shutdown
	stop    context.CancelFunc
	tasks   sync.WaitGroup
}

// newGuard wraps o.Transport. The result runs goroutines until Shutdown.
func newGuard(o Options, keyring *memberlist.Keyring, logger *log.Logger) *guard {
	connections := o.MaxConnections
	if connections == 0 {
		connections = defaultConnections
	}
	g := &guard{
		Transport: o.Transport, keyring: keyring, reporter: o.Reporter, logger: logger,
		limiter: admission.NewLimiter(admission.Limits{
			Authenticated: connections, Unauthenticated: connections,
			UnauthenticatedBytes: maxUnauthenticatedBytes, ConnectionBytes: streamHeaderSize + maxMessageBytes,
		}, o.Reporter),
		packetReports: throttle.NewLogLimiter(10, 10*time.Second),
		packets:       make(chan *memberlist.Packet), streams: make(chan net.Conn),
	}
	g.ctx, g.stop = context.WithCancel(context.Background())
	g.tasks.Go(g.forwardPackets)
	g.tasks.Go(g.acceptStreams)
	if o.SeedListener != nil {
		g.tasks.Go(func() { g.acceptJoins(o.SeedListener) })
	}
	return g
}

func (g *guard) PacketCh() <-chan *memberlist.Packet { return g.packets }

func (g *guard) StreamCh() <-chan net.Conn { return g.streams }

// Shutdown stops forwarding last, because the wrapped transport waits until its listeners have delivered what they
// received. It leaves waiting for the tasks to Serf.Close: a task can be in a dial or a backoff, and the library calls
// Shutdown with a mutex that its message handlers need. Waiting for a mutex stops virtual time.
func (g *guard) Shutdown() error {
	err := g.Transport.Shutdown()
	g.stop()
	return err
}

func (g *guard) forwardPackets() {
	for {
		select {
		case <-g.ctx.Done():
			return
		case p := <-g.Transport.PacketCh():
			if g.keyring != nil && !g.isAuthentic(p.Buf, nil) {
				g.reportPacket(p.From)
				continue
			}
			select {
			case g.packets <- p:
			case <-g.ctx.Done():
			}
		}
	}
}

func (g *guard) reportPacket(from net.Addr) {
	const reason = "packet"
	if _, ok := g.packetReports.Allow(reason, time.Now()); !ok {
		g.reporter.CountOnly(ListenerName, reason)
		return
	}
	g.reporter.Report(ListenerName, from, reason)
	g.logger.Printf("[ERR] %v %s", errWrongKey, memberlist.LogAddress(from))
}

func (g *guard) acceptStreams() {
	for {
		select {
		case <-g.ctx.Done():
			return
		case nc := <-g.Transport.StreamCh():
			g.admit(nc)
		}
	}
}

// acceptJoins serves Options.SeedListener until Shutdown.
func (g *guard) acceptJoins(l net.Listener) {
	context.AfterFunc(g.ctx, func() { _ = l.Close() })
	for g.ctx.Err() == nil {
		nc, err := l.Accept()
		if err != nil {
			time.Sleep(joinBackoff.Min) // the process may be out of file descriptors
			continue
		}
		g.admit(nc)
	}
}

func (g *guard) admit(nc net.Conn) {
	if conn, err := g.limiter.AdmitConn(g.ctx, ListenerName, nc); err == nil {
		g.tasks.Go(func() { g.forwardStream(conn) })
	}
}

// forwardStream passes a stream to memberlist once its message has been received and authenticated.
func (g *guard) forwardStream(conn *admission.Conn) {
	stop := context.AfterFunc(g.ctx, func() { _ = conn.Close() })
	defer stop()
	stream := net.Conn(conn)
	if g.keyring != nil {
		_ = conn.SetDeadline(time.Now().Add(streamTimeout)) // Read reports a closed connection
		message, err := g.readMessage(conn)
		if err == nil {
			err = conn.Slot.Authenticate()
		}
		if err != nil {
			g.reportStream(conn.RemoteAddr(), err)
			_ = conn.Close()
			return
		}
		stream = &verifiedConn{Conn: conn, message: bytes.NewReader(message)}
	}
	select {
	case g.streams <- stream:
	case <-g.ctx.Done():
		_ = conn.Close()
	}
}

// reportStream records why a stream was rejected, unless the peer closed it or the limiter has reported it.
func (g *guard) reportStream(peer net.Addr, err error) {
	var reason string
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		g.reporter.Report(ListenerName, peer, admission.ReasonTimeout)
		return
	case errors.Is(err, errNotEncrypted), errors.Is(err, errWrongKey):
		reason = "secret"
	case errors.Is(err, errTooLarge):
		reason = admission.ReasonBytes
	case errors.Is(err, admission.ErrAuthenticatedLimit):
		reason = "overload"
	default:
		return
	}
	g.reporter.Report(ListenerName, peer, reason)
	g.logger.Printf("[ERR] %v %s", err, memberlist.LogAddress(peer))
}

// readMessage returns a stream's message, still encrypted, if it is authentic. It allocates as the bytes arrive.
func (g *guard) readMessage(r io.Reader) ([]byte, error) {
	var message bytes.Buffer
	if _, err := io.CopyN(&message, r, streamHeaderSize); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(message.Bytes()[1:])
	switch {
	case message.Bytes()[0] != encryptedType:
		return nil, errNotEncrypted
	case size > maxMessageBytes:
		return nil, errTooLarge
	}
	if _, err := io.CopyN(&message, r, int64(size)); err != nil {
		return nil, err
	}
	if b := message.Bytes(); !g.isAuthentic(b[streamHeaderSize:], b[:streamHeaderSize]) {
		return nil, errWrongKey
	}
	return message.Bytes(), nil
}

// isAuthentic reports whether a payload was encrypted with one of the keys.
func (g *guard) isAuthentic(payload, additionalData []byte) bool {
	if len(payload) == 0 || payload[0] != payloadVersion {
		return false
	}
	for _, key := range g.keyring.GetKeys() {
		block, _ := aes.NewCipher(key)                // the keyring has checked its length
		gcm, _ := cipher.NewGCMWithRandomNonce(block) // fails only for another cipher
		if _, err := gcm.Open(nil, nil, payload[1:], additionalData); err == nil {
			return true
		}
	}
	return false
}

// DialTimeout returns a stream whose response is checked like a request, because a seed's address may belong to anyone.
func (g *guard) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	conn, err := g.Transport.DialTimeout(addr, timeout)
	if err != nil || g.keyring == nil {
		return conn, err
	}
	return &verifiedConn{Conn: conn, guard: g}, nil
}

// verifiedConn is a stream from which only one authentic message can be read.
type verifiedConn struct {
	net.Conn
	guard   *guard // reads the message if it is nil
	message *bytes.Reader
	err     error
}

func (c *verifiedConn) Read(b []byte) (int, error) {
	if c.message == nil {
		var message []byte
		message, c.err = c.guard.readMessage(c.Conn)
		c.message = bytes.NewReader(message)
	}
	if c.err != nil {
		return 0, c.err
	}
	return c.message.Read(b)
}
