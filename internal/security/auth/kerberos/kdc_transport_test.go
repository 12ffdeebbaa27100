package kerberos

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/messages"

	"github.com/travisjeffery/jocko/test/kerberostest"
	"github.com/travisjeffery/jocko/test/ports"
)

// listenAsKDC returns the address of a server that gives the same reply to every request on each network. With a nil reply, it is silent.
func listenAsKDC(t *testing.T, overTCP, overUDP []byte) string {
	address := ports.FreeAddr(t)
	listener, socket := must(net.Listen("tcp", address)), must(net.ListenPacket("udp", address))
	t.Cleanup(func() { listener.Close(); socket.Close() })
	go func() {
		for overTCP != nil {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(overTCP))), overTCP...))
			_, _ = io.Copy(io.Discard, conn)
			conn.Close()
		}
	}()
	go func() {
		for overUDP != nil {
			_, client, err := socket.ReadFrom(make([]byte, 100))
			if err != nil {
				return
			}
			_, _ = socket.WriteTo(overUDP, client)
		}
	}()
	return address
}

func encodeKDCError(code int32) []byte {
	rejection := messages.NewKRBError(ticketGrantingService("A", "A").nameWithoutRealm(), kerberostest.Realm, code, "")
	return must(rejection.Marshal())
}

func newTransport(addresses ...string) kdcTransport {
	return kdcTransport{&krb5Config{profile: profile{"realms A kdc": addresses}}, new(atomic.Pointer[endpoint])}
}

func TestRequestsPassFailedKDCs(t *testing.T) {
	reply, unavailable := []byte("reply"), encodeKDCError(errorcode.KDC_ERR_SVC_UNAVAILABLE)
	hung, down := listenAsKDC(t, nil, nil), ports.FreeAddr(t)
	starting, tooSmall := listenAsKDC(t, unavailable, unavailable), listenAsKDC(t, nil, encodeKDCError(errorcode.KRB_ERR_RESPONSE_TOO_BIG))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, healthy := range []endpoint{{"tcp", listenAsKDC(t, reply, nil)}, {"udp", listenAsKDC(t, nil, reply)}} {
		transport := newTransport(hung, down, starting, tooSmall, healthy.address)
		if got, err := transport.send(ctx, "A", []byte("request"), nextEndpointDelay); string(got) != "reply" {
			t.Fatalf("over %s, got %q: %v", healthy.network, got, err)
		}
		if first := must(transport.listEndpoints(ctx, "A"))[0]; first != healthy {
			t.Errorf("the next request begins with %v instead of %v", first, healthy)
		}
	}

	_, err := newTransport(down, starting).send(ctx, "A", []byte("request"), nextEndpointDelay)
	expectError(t, err, down)
	expectError(t, err, starting+": the KDC says that it is unavailable")
	if markRefusal(err) != err {
		t.Errorf("%v counts as a refusal", err)
	}

	ctx, cancel = context.WithTimeoutCause(t.Context(), 2*nextEndpointDelay, errors.New("no response"))
	defer cancel()
	_, err = newTransport(hung).send(ctx, "A", []byte("request"), nextEndpointDelay)
	expectError(t, err, hung+": no response")
}

// A KDC that is slow to reject a key must not cause a failed login at each of the others.
func TestProofOfKeyGoesToOneKDC(t *testing.T) {
	transport := newTransport(listenAsKDC(t, nil, nil), listenAsKDC(t, []byte("reply"), nil))
	ctx, cancel := context.WithTimeout(t.Context(), 4*nextEndpointDelay)
	defer cancel()
	if reply, err := transport.send(ctx, "A", []byte("request"), keyProofDelay); err == nil {
		t.Errorf("the second KDC has sent %q", reply)
	}
}
