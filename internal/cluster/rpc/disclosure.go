package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// A certificate that is derived from the secret lets its recipient test guesses offline, and in TLS the server presents
// its certificate first. The server therefore presents a self-signed placeholder for the same key. Once the client has
// authenticated, it sends the real certificate as the first application data: a 16-bit length and the DER encoding
// (decision 0059).

// placeholderIssuer identifies a placeholder. Nodes compare the text, so it cannot change.
const placeholderIssuer = "a newer jocko version; expected once during an upgrade"

func (p *Transport) concealsCertificate() bool { return p.opt.Credentials.placeholder() != nil }

// selectCertificate returns the certificate for the server side of a handshake.
func (p *Transport) selectCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	if placeholder := p.opt.Credentials.placeholder(); placeholder != nil {
		return placeholder, nil
	}
	return p.opt.Credentials.certificate()
}

// disclose makes this node's certificate available to a client that has completed the handshake, and so has proved
// that it knows the secret.
func (p *Transport) disclose(ctx context.Context, conn *tls.Conn) error {
	c, err := p.opt.Credentials.certificate()
	if err != nil {
		return err
	}
	deadline, _ := ctx.Deadline()
	_ = conn.SetWriteDeadline(deadline) // Write reports a closed connection
	der := c.Certificate[0]
	if _, err := conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(der))), der...)); err != nil {
		return err
	}
	return conn.SetWriteDeadline(time.Time{})
}

// admitServer is admitPeer for the client side of a completed handshake.
func (p *Transport) admitServer(ctx context.Context, conn *tls.Conn) error {
	chain := conn.ConnectionState().PeerCertificates // a TLS server always presents one
	presented := chain[0]
	if presented.Issuer.CommonName != placeholderIssuer {
		return p.admitPeer(conn, chain)
	}
	disclosed, err := readCertificate(ctx, conn)
	if err != nil {
		if r, ok := errors.AsType[rejection](classifyHandshakeError(err)); ok && r.reason == metrics.RejectedByPeer {
			return p.verifyPeer(chain) // rejects the placeholder, and describes the mismatch
		}
		return err
	}
	// TLS has proved only that the server holds the placeholder's key.
	if !slices.Equal(disclosed.RawSubjectPublicKeyInfo, presented.RawSubjectPublicKeyInfo) {
		return reject(metrics.RejectedCertificate, "peer sent a certificate for another key")
	}
	return p.admitPeer(conn, []*x509.Certificate{disclosed})
}

// readCertificate reads what disclose sends. The connection is unusable after an error.
func readCertificate(ctx context.Context, conn *tls.Conn) (*x509.Certificate, error) {
	stop := context.AfterFunc(ctx, func() { _ = conn.NetConn().Close() })
	var size uint16
	err := binary.Read(conn, binary.BigEndian, &size)
	der := make([]byte, size)
	if err == nil {
		_, err = io.ReadFull(conn, der)
	}
	if !stop() {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}
