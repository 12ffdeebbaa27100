package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/timing"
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
		nc = &bufferedConn{Conn: nc}
		if !p.trackConn(nc) {
			continue
		}
		if dropped := p.handshakes.add(nc); dropped != nil {
			_ = dropped.Close()
		}
		p.spawn(func() {
			defer p.closeConn(nc)
			p.handleConn(nc)
		})
	}
}

// handleConn authenticates an accepted connection and serves it.
func (p *Transport) handleConn(nc net.Conn) {
	conn := tls.Server(nc, p.server)
	err := p.handshake(conn)
	if err == nil {
		defer p.stats.Accepted.Add(-1)
		if p.stats.Accepted.Add(1) > int64(p.limits.Connections) {
			err = reject(metrics.RejectedOverload, "limit of %d inter-node connections reached",
				p.limits.Connections)
		}
	}
	switch {
	case p.base.Err() != nil:
	case err != nil:
		p.recordRejection(nc.RemoteAddr().String(), err)
	case conn.ConnectionState().NegotiatedProtocol == raftProtocol:
		p.serveStream(conn)
	default:
		p.serve(conn)
	}
}

// handshake runs the server side of the TLS handshake and returns an error if the peer is rejected.
func (p *Transport) handshake(conn *tls.Conn) error {
	ctx, cancel := context.WithTimeout(p.base, p.limits.HandshakeTimeout)
	defer cancel()
	err := conn.HandshakeContext(ctx)
	if err == nil {
		err = p.admitPeer(conn)
	}
	if err != nil {
		err = classifyHandshakeError(err)
		drainForAlert(conn.NetConn(), err)
	}
	if !p.handshakes.remove(conn.NetConn()) {
		return reject(metrics.RejectedOverload, "more than %d concurrent TLS handshakes; dropped the oldest", p.limits.Handshakes)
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
