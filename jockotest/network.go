package jockotest

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

// InMemoryNetwork makes clients connect through Dial instead of the operating system. Addr is then an address in a
// private in-memory network, which the brokers of a cluster share. Inside a testing/synctest bubble the option is
// implied, because a goroutine that waits on a real socket stops the bubble's clock.
func InMemoryNetwork() Option { return func(o *options) { o.inMemoryNetwork = true } }

// SameNetworkAs puts the client listeners on the network of a broker of another cluster, so that one can mirror the other. It
// is needed only for an in-memory network.
func SameNetworkAs(b *Broker) Option { return func(o *options) { o.neighbor = b } }

// selectLoopback returns the network of the client listeners, or nil for the operating system's.
func (o *options) selectLoopback() *virtualnet.Host {
	switch {
	case o.neighbor != nil:
		return o.neighbor.cluster.loopback
	case o.inMemoryNetwork:
		return newLoopback()
	}
	return nil
}

// newLoopback returns an in-memory replacement for the operating system's loopback interface. It keeps the address
// 127.0.0.1, so certificates, ACLs and listener configs are the same on both, and a client that does not use Dial gets
// a refused connection instead of waiting for an unreachable host.
func newLoopback() *virtualnet.Host { return virtualnet.New().Host("127.0.0.1") }

// Dial connects to addr, a host:port of this broker or of another broker of its cluster. It has the signature of
// net.Dialer.DialContext, and works with and without InMemoryNetwork:
//
//	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.Dialer(broker.Dial))
//
// It does not perform a TLS handshake; see TLSDialer. It fails with a *net.OpError, which wraps syscall.ECONNREFUSED
// if no broker listens on addr.
func (b *Broker) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return b.cluster.Dial(ctx, network, addr)
}

// Dial connects to a broker of the cluster. It fails like Broker.Dial.
func (c *Cluster) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return c.local.Dial(ctx, network, addr)
}

// TLSDialer returns a function that is like Dial, but also performs a TLS handshake and returns its error. It is for
// clients such as franz-go, which accept either a dialer or a TLS configuration:
//
//	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.Dialer(broker.TLSDialer(broker.TLSConfig())))
func (b *Broker) TLSDialer(config *tls.Config) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		raw, err := b.Dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		config := config.Clone()
		if config.ServerName == "" {
			config.ServerName, _, _ = net.SplitHostPort(addr) // Dial has parsed addr
		}
		conn := tls.Client(raw, config)
		if err := conn.HandshakeContext(ctx); err != nil {
			raw.Close()
			return nil, err
		}
		return conn, nil
	}
}

// TLSDialer returns a function that connects to the cluster's brokers with TLS; see Broker.TLSDialer.
func (c *Cluster) TLSDialer(config *tls.Config) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return c.Brokers[0].TLSDialer(config)
}
