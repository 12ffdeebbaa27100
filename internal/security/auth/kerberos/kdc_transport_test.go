package kerberos

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/test/ports"
)

// listenAsKDC returns the address of a server that sends each request back or, if it is not responsive, never reads one.
func listenAsKDC(t *testing.T, isResponsive bool) string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	go func() {
		for isResponsive {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = io.Copy(conn, conn)
			conn.Close()
		}
	}()
	return listener.Addr().String()
}

func TestRequestsPassFailedKDCs(t *testing.T) {
	hung, down, healthy := listenAsKDC(t, false), ports.FreeAddr(t), listenAsKDC(t, true)
	transport := kdcTransport{config: &krb5Config{profile: profile{"realms A kdc": {hung, down, healthy}, "realms B kdc": {hung, down}}}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if reply, err := transport.send(ctx, "A", []byte("request")); string(reply) != "request" || transport.responsive != healthy {
		t.Errorf("got %q from %s: %v", reply, transport.responsive, err)
	}

	ctx, cancel = context.WithTimeout(t.Context(), 2*nextKDCDelay)
	defer cancel()
	_, err := transport.send(ctx, "B", []byte("request"))
	expectError(t, err, hung+" did not respond")
	expectError(t, err, down)
}
