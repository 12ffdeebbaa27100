package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// ALPN protocol names, which identify a connection's protocol and version.
const (
	raftProtocol   = "jocko-raft/1"
	callProtocol   = "jocko-call/1"
	gossipProtocol = "jocko-gossip/1"
	// unencryptedProtocol is callProtocol for Fetch requests only, without TLS after the ApiVersions exchange.
	unencryptedProtocol = "jocko-fetch-unencrypted/1"
)

// serverConfig returns the TLS config for incoming connections. TLS verifies that the peer holds the certificate's
// key, and Credentials verifies the certificate.
func (p *Transport) serverConfig() *tls.Config {
	protocols := []string{raftProtocol, gossipProtocol, callProtocol}
	if p.opt.UnencryptedFetch {
		protocols = slices.Insert(protocols, 0, unencryptedProtocol) // the server's order decides
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             protocols,
		ClientAuth:             tls.RequestClientCert, // verifyPeer rejects a missing certificate
		SessionTicketsDisabled: true,                  // every connection is verified
		GetCertificate:         p.selectCertificate,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if !slices.ContainsFunc(hello.SupportedProtos, func(name string) bool {
				return slices.Contains(protocols, name)
			}) {
				return nil, reject(metrics.RejectedProtocol, "peer offers no supported inter-node protocol (offered: %q)", hello.SupportedProtos)
			}
			return nil, nil
		},
		VerifyConnection: func(state tls.ConnectionState) error {
			err := p.verifyPeer(state.PeerCertificates)
			// A peer with a skewed clock has the secret. It is rejected after it has received this node's
			// certificate, so that it can log the skew too.
			if r, ok := errors.AsType[rejection](err); ok && r.reason == metrics.RejectedClock && p.concealsCertificate() {
				return nil
			}
			return err
		},
	}
}

// verifyPeer authenticates the peer.
func (p *Transport) verifyPeer(chain []*x509.Certificate) error {
	if len(chain) == 0 {
		return reject(metrics.RejectedCertificate, "peer presented no certificate")
	}
	return p.opt.Credentials.verify(chain)
}

// clientConfig returns the TLS config for outgoing connections. The server's certificate is verified after the
// handshake but before any data is sent, so that the server has seen our certificate and can log the mismatch too.
func (p *Transport) clientConfig(protocols []string) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         protocols,
		InsecureSkipVerify: true, // connect calls admitServer
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return p.opt.Credentials.certificate()
		},
	}
}

// connect opens an authenticated connection for one of the given ALPN protocols. Close it with closeDialed.
func (p *Transport) connect(ctx context.Context, addr string, protocols ...string) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, p.limits.HandshakeTimeout)
	defer cancel()
	nc, err := p.opt.Dial(ctx, "tcp", addr)
	if err != nil {
		if isConnRefused(err) {
			p.notifyLostAt(addr)
		}
		return nil, err
	}
	nc = &bufferedConn{Conn: nc}
	conn := tls.Client(nc, p.clientConfig(protocols))
	if !p.trackConn(nc) {
		return nil, net.ErrClosed
	}
	if err = conn.HandshakeContext(ctx); err == nil {
		err = p.admitServer(ctx, conn)
	}
	if got := conn.ConnectionState().NegotiatedProtocol; err == nil && !slices.Contains(protocols, got) {
		err = reject(metrics.RejectedProtocol, "peer does not support %s", strings.Join(protocols, " or "))
	}
	if err != nil {
		err = classifyHandshakeError(err)
		p.recordRejection(addr, err)
		p.closeConn(nc)
		return nil, err
	}
	p.stats.Dialled.Add(1)
	return conn, nil
}

// closeDialed closes the socket of a connection that connect returned.
func (p *Transport) closeDialed(socket net.Conn) {
	p.stats.Dialled.Add(-1)
	p.closeConn(socket)
}

// classifyHandshakeError converts an error from a handshake, or from the first read after it, to a rejection where
// possible.
func classifyHandshakeError(err error) error {
	var known rejection
	var header tls.RecordHeaderError
	var op *net.OpError
	switch {
	case errors.As(err, &known):
		return known
	case errors.As(err, &header):
		return reject(metrics.RejectedNoTLS, "peer is not using TLS")
	case errors.As(err, &op) && op.Op == "remote error":
		return reject(metrics.RejectedByPeer, "rejected by peer; see its log for the reason (%v)",
			op.Err)
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return reject(metrics.RejectedTimeout, "TLS handshake timed out")
	case strings.HasPrefix(err.Error(), "tls: "):
		return reject(metrics.RejectedNoTLS, "TLS 1.3 negotiation failed: %v", err)
	case errors.Is(err, io.EOF):
		return fmt.Errorf("peer closed the connection: %w", err)
	}
	return err
}
