package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// What a connection carries, and in which version: the names that TLS agrees on.
const (
	raftProtocol = "jocko-raft/1"
	callProtocol = "jocko-call/1"
)

// serverConfig is for connections that other nodes begin. TLS checks that a node has the key of the
// certificate that it shows, and the credentials check the certificate.
func (p *Plane) serverConfig() *tls.Config {
	protocols := []string{raftProtocol, callProtocol}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             protocols,
		ClientAuth:             tls.RequestClientCert, // verified reports a missing one
		SessionTicketsDisabled: true,                  // every connection is verified
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return p.opt.Credentials.certificate()
		},
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if !slices.ContainsFunc(hello.SupportedProtos, func(name string) bool {
				return slices.Contains(protocols, name)
			}) {
				return nil, refuse(metrics.RefusedProtocol, "it speaks TLS but not what nodes of "+
					"this version speak (its protocols: %q)", hello.SupportedProtos)
			}
			return nil, nil
		},
		VerifyConnection: p.verified,
	}
}

// verified checks who is at the other end.
func (p *Plane) verified(state tls.ConnectionState) error {
	if len(state.PeerCertificates) == 0 {
		return refuse(metrics.RefusedCertificate, "it showed no certificate")
	}
	return p.opt.Credentials.verify(state.PeerCertificates)
}

// clientConfig is for connections that this node begins. The other node's certificate is verified
// after the handshake, before anything is sent: so that node has seen ours by then, and its log
// names the reason too.
func (p *Plane) clientConfig(carries string) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{carries},
		InsecureSkipVerify: true, // connect calls verified
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return p.opt.Credentials.certificate()
		},
	}
}

// connect opens a verified connection that carries a protocol. The plane owns it: close it with
// drop.
func (p *Plane) connect(ctx context.Context, addr, carries string) (*tls.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, p.limits.HandshakeTimeout)
	defer cancel()
	nc, err := p.opt.Dial(ctx, "tcp", addr)
	if err != nil {
		if refusedPort(err) {
			p.lostAt(addr)
		}
		return nil, err
	}
	nc = &wire{Conn: nc}
	conn := tls.Client(nc, p.clientConfig(carries))
	if !p.own(nc) {
		return nil, net.ErrClosed
	}
	if err = conn.HandshakeContext(ctx); err == nil {
		err = p.verified(conn.ConnectionState())
	}
	if got := conn.ConnectionState().NegotiatedProtocol; err == nil && got != carries {
		err = refuse(metrics.RefusedProtocol, "it doesn't speak %s", carries)
	}
	if err != nil {
		err = explain(err)
		p.refused(addr, err)
		p.drop(nc)
		return nil, err
	}
	p.stats.Dialled.Add(1)
	return conn, nil
}

// hangUp closes a connection that connect returned.
func (p *Plane) hangUp(conn *tls.Conn) {
	p.stats.Dialled.Add(-1)
	p.drop(conn.NetConn())
}

// explain turns what a handshake, or the first read after it, failed with into a refusal, if it is
// one.
func explain(err error) error {
	var known refusal
	var header tls.RecordHeaderError
	var op *net.OpError
	switch {
	case errors.As(err, &known):
		return known
	case errors.As(err, &header):
		return refuse(metrics.RefusedNoTLS, "what it sent is no TLS")
	case errors.As(err, &op) && op.Op == "remote error":
		return refuse(metrics.RefusedByPeer, "it refused this node, and its log says why (%v)",
			op.Err)
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return refuse(metrics.RefusedSlow, "the TLS handshake took too long")
	case strings.HasPrefix(err.Error(), "tls: "):
		return refuse(metrics.RefusedNoTLS, "no TLS 1.3 between the two: %v", err)
	case errors.Is(err, io.EOF):
		return fmt.Errorf("it closed the connection: %w", err)
	}
	return err
}
