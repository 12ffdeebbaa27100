package ops

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"

	"github.com/travisjeffery/jocko/internal/base/admission"
)

// ListenerName identifies the endpoint in reports of rejected connections.
const ListenerName = "admin"

const (
	// defaultConnections is ample for monitoring systems and a few operators.
	defaultConnections = 256
	// maxAnonymousRequestBytes fits a TLS handshake, the largest headers and a login with a long token.
	maxAnonymousRequestBytes = 192 << 10
	// maxAnonymousBytes limits all such requests together. Parsed headers can take twenty times their size.
	maxAnonymousBytes = 1 << 20
)

// admittingListener never makes a connection wait, so a health check cannot queue behind others. A connection can be
// evicted until a request on it has presented credentials.
type admittingListener struct {
	net.Listener
	name    string
	limiter *admission.Limiter
}

func newLimiter(opt Options) *admission.Limiter {
	connections := opt.MaxConnections
	if connections == 0 {
		connections = defaultConnections
	}
	return admission.NewLimiter(admission.Limits{
		Unauthenticated: connections, Authenticated: max(connections/2, 1),
		ConnectionBytes: maxAnonymousRequestBytes, UnauthenticatedBytes: maxAnonymousBytes,
	}, opt.Reporter)
}

func (l admittingListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if conn, err := l.limiter.AdmitConn(context.Background(), l.name, nc); err == nil {
			return conn, nil
		}
	}
}

// admittedConn returns the connection of admittingListener that nc is or wraps.
func admittedConn(nc net.Conn) *admission.Conn {
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn()
	}
	return nc.(*admission.Conn)
}

type connKey struct{}

// withConn implements http.Server.ConnContext.
func withConn(ctx context.Context, nc net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, admittedConn(nc))
}

// refundIdle implements http.Server.ConnState. A request's bytes count until it is complete.
func refundIdle(nc net.Conn, state http.ConnState) {
	if state == http.StateIdle {
		admittedConn(nc).Slot.Refund()
	}
}

// SetAuthenticated protects the connection of a request from eviction and lifts its limit on bytes, unless too many are
// protected already. A mounted handler calls it once it has identified the user. It ignores a request that did not come
// from a Server.
func SetAuthenticated(r *http.Request) {
	if conn, ok := r.Context().Value(connKey{}).(*admission.Conn); ok {
		_ = conn.Slot.Authenticate() // an unprotected connection is still served
	}
}

// ReportRejection counts and audits a request that was rejected for its credentials or at a limit. reason becomes a
// metric label, so it must not come from the peer. It ignores a request that did not come from a Server.
func ReportRejection(r *http.Request, reason string) {
	if conn, ok := r.Context().Value(connKey{}).(*admission.Conn); ok {
		conn.Slot.Report(reason)
	}
}
