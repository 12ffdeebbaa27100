package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/admission"
	"github.com/travisjeffery/jocko/internal/metrics"
)

// A certificate that is derived from the secret lets its recipient test guesses offline, and in TLS the server presents
// its certificate first. The server therefore presents a self-signed placeholder for the same key. Once the client has
// authenticated, it sends the real certificate as the first application data: a 16-bit length and the DER encoding
// (decision 0059).
const (
	// disclosureProtocol is offered in ALPN by clients that expect this. It is never selected.
	disclosureProtocol = "jocko-late-certificate/1"
	// placeholderIssuer identifies a placeholder. Earlier versions quote it when they reject one.
	placeholderIssuer = "a newer jocko version; expected once during an upgrade"
)

// disclosure is when a client receives the server's certificate.
type disclosure int8

const (
	disclosedInHandshake disclosure = iota
	disclosedAfterHandshake
	// disclosedNextTime is for a client of an earlier version. It presents its own certificate before it rejects the
	// placeholder, and so proves that its address may receive the real one when it retries.
	disclosedNextTime
	// disclosedOnRetry is like disclosedInHandshake, for an address in olderPeers.
	disclosedOnRetry
)

// errRetryExpected ends a connection with disclosedNextTime.
var errRetryExpected = errors.New("peer runs an earlier version and will reconnect")

func (p *Transport) concealsCertificate() bool { return p.opt.Credentials.placeholder() != nil }

// selectCertificate returns the certificate for the server side of a handshake.
func (p *Transport) selectCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	socket, placeholder := hello.Conn.(*bufferedConn), p.opt.Credentials.placeholder()
	switch {
	case placeholder == nil:
		return p.opt.Credentials.certificate()
	case slices.Contains(hello.SupportedProtos, disclosureProtocol):
		socket.disclosure = disclosedAfterHandshake
	case p.older.contains(admission.AddressOf(socket.RemoteAddr())):
		socket.disclosure = disclosedOnRetry
		return p.opt.Credentials.certificate()
	default:
		socket.disclosure = disclosedNextTime
	}
	return placeholder, nil
}

// disclose makes this node's certificate available to a client that has completed the handshake, and so has proved
// that it knows the secret.
func (p *Transport) disclose(ctx context.Context, conn *tls.Conn) error {
	if conn.NetConn().(*bufferedConn).disclosure == disclosedNextTime {
		if err := p.verifyPeer(conn.ConnectionState().PeerCertificates); err != nil {
			return err
		}
		p.older.add(admission.AddressOf(conn.RemoteAddr()))
		return errRetryExpected
	}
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
		err := p.admitPeer(conn, chain)
		if err == nil && p.concealsCertificate() { // spare that node its first rejection
			p.older.add(admission.AddressOf(conn.RemoteAddr()))
		}
		return err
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

// olderPeerLife is how long an address receives the real certificate in the handshake after a node of an earlier version
// has last authenticated there. It is limited because the address may be reassigned after the upgrade.
const olderPeerLife = time.Hour

// olderPeers holds the addresses at which a node of an earlier version has authenticated recently. Peers behind one
// source address, as with NAT, share its entry: each of them receives the real certificate without authenticating.
type olderPeers struct {
	mu   sync.Mutex
	seen map[netip.Addr]time.Time
}

func (o *olderPeers) add(address netip.Addr) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.seen == nil {
		o.seen = make(map[netip.Addr]time.Time)
	}
	maps.DeleteFunc(o.seen, func(_ netip.Addr, at time.Time) bool { return time.Since(at) > olderPeerLife })
	o.seen[address] = time.Now()
}

func (o *olderPeers) contains(address netip.Addr) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	at, found := o.seen[address]
	return found && time.Since(at) <= olderPeerLife
}
