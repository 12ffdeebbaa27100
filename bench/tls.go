package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// tlsConfig makes both brokers negotiate the same cipher suite: Java prefers AES-256, which is slower.
var tlsConfig = map[string]string{
	"ssl.cipher.suites": "TLS_AES_128_GCM_SHA256",
	// Stalled handshakes must not time out before they are measured.
	"connection.authentication.timeout.ms": "600000",
}

// dataAddr returns the address for the measured requests: the TLS listener if the broker has one.
func dataAddr(b *brokers.Broker) string {
	if b.TLSAddr != "" {
		return wire.TLSScheme + b.TLSAddr
	}
	return b.Addr
}

// stalledHandshakes measures a broker while n clients send a ClientHello and then nothing, and the acknowledgement
// latency of a producer that is connected throughout. The run fails if that producer or a new one gets an error.
// Jocko keeps only max.unauthenticated.connections of them open; raise it with -config to measure all n.
func stalledHandshakes(n int) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		b, err := startDedicated(ctx, e)
		if err != nil {
			return nil, err
		}
		defer b.Kill()
		if err := wire.CreateTopic(ctx, b.Addr, e.topic, 1, nil); err != nil {
			return nil, err
		}
		if err := produceRecords(ctx, dataAddr(b), e.topic, 10_000); err != nil { // warm-up
			return nil, err
		}
		before, err := b.Usage()
		if err != nil {
			return nil, err
		}
		producer, err := newSingleProducer(dataAddr(b), e.topic, 0, 1, 1024, 0)
		if err != nil {
			return nil, err
		}
		defer producer.close()
		producing, stop := context.WithCancel(ctx)
		defer stop()
		latency, produced := new(histogram), make(chan error, 1)
		go func() {
			produced <- producer.openLoop(producing, time.Now(), time.Now().Add(time.Hour), 2*time.Millisecond, latency)
		}()

		conns, err := stallHandshakes(b.TLSAddr, n)
		defer func() {
			for _, c := range conns {
				c.Close()
			}
		}()
		if err != nil {
			return nil, err
		}
		began := time.Now()
		if err := produceRecords(ctx, dataAddr(b), e.topic, 1); err != nil {
			return nil, fmt.Errorf("new client: %w", err)
		}
		newClient := time.Since(began)
		v, err := measureIdle(ctx, b, 2*time.Second, time.Second)
		stop()
		if failure := <-produced; failure != nil && !errors.Is(failure, context.Canceled) {
			return nil, fmt.Errorf("the connected producer was interrupted: %w", failure)
		}
		if err != nil {
			return nil, err
		}
		result := values{
			"RSS MiB": v["RSS MiB"], "added RSS MiB": max(0.01, v["RSS MiB"]-float64(before.RSS)/mib),
			"open handshakes": v["FDs"] - float64(before.FDs), "new client ms": newClient.Seconds() * 1e3,
		}
		latency.fill(result, "")
		return result, nil
	}
}

// stallHandshakes opens n connections that each send a ClientHello, and waits for the broker's first flight on each,
// or for it to close the connection. The caller must close the connections, even after an error.
func stallHandshakes(addr string, n int) (conns []net.Conn, err error) {
	hello, err := clientHello()
	if err != nil {
		return nil, err
	}
	for range n {
		c, err := net.DialTimeout("tcp", addr, time.Minute)
		if err != nil {
			return conns, err
		}
		conns = append(conns, c)
		_, _ = c.Write(hello) // fails if the broker has already closed it
	}
	for _, c := range conns {
		_ = c.SetReadDeadline(time.Now().Add(time.Minute)) // Read reports a closed connection
		if _, err := io.ReadFull(c, make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
			return conns, fmt.Errorf("waiting for the ServerHello: %w", err)
		}
	}
	return conns, nil
}

// clientHello returns the first flight of a TLS client, with a key share that both brokers support.
func clientHello() ([]byte, error) {
	client, server := net.Pipe()
	defer server.Close()
	go func() {
		_ = tls.Client(client, &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}).Handshake()
	}()
	hello := make([]byte, 16<<10)
	n, err := server.Read(hello)
	return hello[:n], err
}
