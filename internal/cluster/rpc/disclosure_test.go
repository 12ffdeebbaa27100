package rpc_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/rpc"
)

func certificateOf(t *testing.T, secret string) (*rpc.Secrets, *tls.Certificate) {
	secrets, err := rpc.FromSecret([]byte(secret), "other", time.Now)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := rpc.Certificate(secrets)
	if err != nil {
		t.Fatal(err)
	}
	return secrets, certificate
}

// canGuess connects to node 1 with a certificate derived from secret. It reports whether the node's certificate in the
// handshake confirms a guess of "secret", and how many bytes followed.
func canGuess(t *testing.T, tn *testNetwork, from, secret string, protocols ...string) (confirmed bool, received int64) {
	nc, err := tn.net.Host(from).Dial(t.Context(), "tcp", "10.0.0.1:9093")
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	_, certificate := certificateOf(t, secret)
	conn := tls.Client(nc, &tls.Config{InsecureSkipVerify: true, NextProtos: protocols, Certificates: []tls.Certificate{*certificate}})
	if err := conn.Handshake(); err != nil {
		t.Fatal(err)
	}
	_ = conn.SetReadDeadline(time.Now().Add(2 * time.Second))
	received, _ = io.Copy(io.Discard, conn)
	synctest.Wait()
	guess, derived := certificateOf(t, "secret")
	parsed, _ := x509.ParseCertificate(derived.Certificate[0])
	presented := conn.ConnectionState().PeerCertificates[0]
	return guess.Issued(presented) || presented.Issuer.CommonName == parsed.Issuer.CommonName, received
}

func TestUnauthenticatedPeerHasNothingToGuessAgainst(t *testing.T) {
	inBubble(t, func(t *testing.T, tn *testNetwork) {
		one, two := tn.start(1, "secret"), tn.start(2, "secret")
		if checkCall(t, one, 2, 1) != nil || checkCall(t, two, 1, 1) != nil {
			t.Fatal("the nodes cannot call each other")
		}
		for _, protocol := range []string{"jocko-call/1", "jocko-raft/1"} {
			// Version 1.0 offers the second name too.
			for _, offered := range [][]string{{protocol}, {protocol}, {protocol, "jocko-late-certificate/1"}} {
				if confirmed, received := canGuess(t, tn, ip(2), "wrong", offered...); confirmed || received > 0 {
					t.Errorf("with %v: guess confirmed: %v; %d further bytes", offered, confirmed, received)
				}
			}
		}
	})
}

// A server is accepted with the real certificate in the handshake, as a node without a secret presents it, but not with a
// placeholder and a copy of another node's certificate.
func TestServerMustHoldTheCertificatesKey(t *testing.T) {
	inBubble(t, func(t *testing.T, tn *testNetwork) {
		one := tn.start(1, "secret")
		_, genuine := certificateOf(t, "secret")
		impostor, _ := certificateOf(t, "wrong")
		l, err := tn.net.Host(ip(2)).Listen("tcp", ":9093")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		for _, presented := range []*tls.Certificate{genuine, rpc.Placeholder(impostor)} {
			go func() {
				nc, _ := l.Accept()
				defer nc.Close()
				conn := tls.Server(nc, &tls.Config{Certificates: []tls.Certificate{*presented}, NextProtos: []string{"jocko-raft/1"}})
				if conn.Handshake() == nil && presented != genuine {
					der := genuine.Certificate[0]
					_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(der))), der...))
				}
			}()
			conn, err := one.Streams().Dial(ip(2)+":9093", time.Second)
			if err == nil {
				conn.Close()
			}
			if (err == nil) != (presented == genuine) || err != nil && !strings.Contains(err.Error(), "another key") {
				t.Errorf("with the genuine key: %v; got %v", presented == genuine, err)
			}
		}
	})
}
