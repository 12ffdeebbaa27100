package jockotest

import (
	"crypto/tls"
	"sync"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/testing/localcluster"
)

// TLS makes the listener use TLS (SSL, or SASL_SSL together with User), with a certificate for 127.0.0.1 and localhost from a
// generated CA. Clients connect with TLSConfig:
//
//	broker := jockotest.Start(t, jockotest.TLS())
//	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.DialTLSConfig(broker.TLSConfig()))
//
// On an in-memory network, connect with TLSDialer. For mutual TLS, add Config("ssl.client.auth", "required") and
// connect with MutualTLSConfig.
func TLS() Option {
	authority := sync.OnceValues(func() (*certs.Authority, error) {
		return certs.NewAuthority("jockotest CA", localcluster.CertificateValidity)
	})
	return func(o *options) { o.authority = authority }
}

// CACertificate returns the certificate of the broker's CA as PEM, for clients that need a truststore file. It fails
// the test if the broker was started without TLS, as do TLSConfig and MutualTLSConfig.
func (b *Broker) CACertificate() []byte {
	b.tb.Helper()
	return b.ca().Certificate
}

// TLSConfig returns a new client configuration that trusts the broker and the other brokers of its cluster.
func (b *Broker) TLSConfig() *tls.Config {
	b.tb.Helper()
	return b.clientConfig(certs.KeyPair{})
}

// MutualTLSConfig is like TLSConfig, but adds a client certificate whose principal is User:CN=name.
func (b *Broker) MutualTLSConfig(name string) *tls.Config {
	b.tb.Helper()
	pair, err := b.ca().Issue(name, localcluster.CertificateValidity)
	must(b.tb, err)
	return b.clientConfig(pair)
}

// TLSConfig returns a new client configuration that trusts the brokers; see Broker.TLSConfig.
func (c *Cluster) TLSConfig() *tls.Config {
	c.tb.Helper()
	return c.Brokers[0].TLSConfig()
}

func (b *Broker) clientConfig(pair certs.KeyPair) *tls.Config {
	b.tb.Helper()
	c, err := certs.ClientConfig(config.Map{
		config.SSLTruststoreCertificates.Name:   string(b.CACertificate()),
		config.SSLKeystoreCertificateChain.Name: string(pair.Certificate),
		config.SSLKeystoreKey.Name:              string(pair.Key),
	})
	must(b.tb, err)
	return c
}

func (b *Broker) ca() *certs.Authority {
	b.tb.Helper()
	if b.cluster.authority == nil {
		b.tb.Fatal("jockotest: the broker was started without the TLS option")
	}
	return b.cluster.authority
}
