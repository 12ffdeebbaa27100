package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/metrics"
)

// alertDrainTimeout is how long a rejected peer has to read the TLS alert.
const alertDrainTimeout = time.Second

// accept accepts connections until the listener is closed.
func (p *Transport) accept() error {
	for backoff := initialBackoff; ; {
		nc, err := p.opt.Listener.Accept()
		switch {
		case errors.Is(err, net.ErrClosed) || err != nil && p.base.Err() != nil:
			return fmt.Errorf("inter-node listener: %w", err)
		case err != nil: // out of file descriptors or memory; usually temporary
			p.log.Error("failed to accept inter-node connection", "error", err, "retry", backoff)
			select {
			case <-time.After(backoff):
			case <-p.base.Done():
			}
			backoff = timing.Backoff{Min: initialBackoff, Max: maxBackoff}.Next(backoff)
			continue
		}
		backoff = initialBackoff
		p.admit(nc)
	}
}

// ListenerName identifies the inter-node listener in reports of rejected connections.
const ListenerName = "cluster"

// Limits on what peers may send before they have authenticated, in bytes.
const (
	maxHandshakeBytes    = 64 << 10 // each; allows a long certificate chain
	maxAllHandshakeBytes = 4 << 20
)

// admit starts serving a new connection. Above Limits.Handshakes, it evicts another that has not authenticated.
func (p *Transport) admit(nc net.Conn) {
	socket := &bufferedConn{Conn: nc}
	var err error
	socket.slot, err = p.limiter.Admit(p.base, admission.Candidate{
		Listener: ListenerName, Peer: nc.RemoteAddr(), Evict: func() { _ = nc.Close() },
	})
	if err != nil || !p.trackConn(socket) {
		socket.slot.Release()
		_ = nc.Close()
		return
	}
	p.spawn(func() {
		defer p.closeConn(socket)
		defer socket.slot.Release()
		p.handleConn(socket)
	})
}

// handleConn authenticates an accepted connection and serves it.
func (p *Transport) handleConn(socket *bufferedConn) {
	conn := tls.Server(socket, p.server)
	err := p.handshake(conn)
	if err == nil {
		err = socket.slot.Authenticate()
	}
	if p.base.Err() != nil {
		return
	}
	if err != nil {
		p.rejectAccepted(socket, err)
		return
	}
	p.stats.Accepted.Add(1)
	defer p.stats.Accepted.Add(-1)
	switch name := conn.ConnectionState().NegotiatedProtocol; name {
	case raftProtocol, gossipProtocol:
		p.serveStream(conn, name)
	default:
		p.serve(conn)
	}
}

// rejectAccepted records why an accepted connection is closed before it was served.
func (p *Transport) rejectAccepted(socket *bufferedConn, err error) {
	evicted := !socket.slot.Release()
	if evicted {
		err = reject(metrics.RejectedOverload, "more than %d concurrent TLS handshakes, or too large ones; evicted one",
			p.limits.Handshakes)
	} else if errors.Is(err, admission.ErrAuthenticatedLimit) {
		err = reject(metrics.RejectedOverload, "limit of %d inter-node connections reached", p.limits.Connections)
	}
	if r, ok := errors.AsType[rejection](err); ok && !evicted { // the limiter reports evictions
		p.opt.Reporter.Report(ListenerName, socket.RemoteAddr(), r.reason.String())
	}
	p.recordRejection(socket.RemoteAddr().String(), err)
}

// handshake runs the server side of the TLS handshake and returns an error if the peer is rejected.
func (p *Transport) handshake(conn *tls.Conn) error {
	ctx, cancel := context.WithTimeout(p.base, p.limits.HandshakeTimeout)
	defer cancel()
	socket := conn.NetConn().(*bufferedConn)
	err := conn.HandshakeContext(ctx)
	if err == nil && p.concealsCertificate() {
		err = p.disclose(ctx, conn)
	}
	if err == nil {
		err = p.admitPeer(conn, conn.ConnectionState().PeerCertificates)
	}
	if err != nil {
		err = classifyHandshakeError(err)
		drainForAlert(socket, err)
	}
	return err
}

// drainForAlert gives a rejected peer time to read the TLS alert. Closing a connection with unread data resets it,
// which discards the alert.
func drainForAlert(nc net.Conn, err error) {
	var r rejection
	if !errors.As(err, &r) {
		return
	}
	switch r.reason {
	case metrics.RejectedCertificate, metrics.RejectedSecret, metrics.RejectedClock,
		metrics.RejectedProtocol:
		_ = nc.SetReadDeadline(time.Now().Add(alertDrainTimeout)) // Read reports a closed connection
		_, _ = io.CopyN(io.Discard, nc, 64<<10)
	}
}
