package jockotest

import (
	"crypto/tls"
	"strings"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/auth/certs"
	"github.com/travisjeffery/jocko/internal/config"
)

// certificateValidity is longer than any test, even in virtual time.
const certificateValidity = 100 * 365 * 24 * time.Hour

// authority generates a CA on first use. The brokers of a cluster share one.
type authority struct {
	get func() (*certs.Authority, error)
}

// TLS makes the listener use TLS (SSL, or SASL_SSL together with User), with a certificate for 127.0.0.1 and localhost from a
// generated CA. Clients connect with TLSConfig:
//
//	broker := jockotest.Start(t, jockotest.TLS())
//	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.DialTLSConfig(broker.TLSConfig()))
//
// On an in-memory network, connect with TLSDialer. For mutual TLS, add Config("ssl.client.auth", "required") and
// connect with MutualTLSConfig.
func TLS() Option {
	a := &authority{get: sync.OnceValues(func() (*certs.Authority, error) {
		return certs.NewAuthority("jockotest CA", certificateValidity)
	})}
	return func(o *options) { o.authority = a }
}

func (b *Broker) enableTLS(a *authority) {
	b.tb.Helper()
	b.authority = a
	pair := b.issue("jockotest broker", "127.0.0.1", "::1", "localhost")
	b.config["listeners"] = strings.Replace(b.config["listeners"], "PLAINTEXT", "SSL", 1) // also in SASL_PLAINTEXT
	b.config[config.SSLKeystoreCertificateChain.Name] = string(pair.Certificate)
	b.config[config.SSLKeystoreKey.Name] = string(pair.Key)
	b.config[config.SSLTruststoreCertificates.Name] = string(b.CACertificate())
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
	return b.clientConfig(b.issue(name))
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
	if err != nil {
		b.tb.Fatalf("jockotest: %v", err)
	}
	return c
}

func (b *Broker) issue(name string, hosts ...string) certs.KeyPair {
	b.tb.Helper()
	pair, err := b.ca().Issue(name, certificateValidity, hosts...)
	if err != nil {
		b.tb.Fatalf("jockotest: %v", err)
	}
	return pair
}

func (b *Broker) ca() *certs.Authority {
	b.tb.Helper()
	if b.authority == nil {
		b.tb.Fatal("jockotest: the broker was started without the TLS option")
	}
	ca, err := b.authority.get()
	if err != nil {
		b.tb.Fatalf("jockotest: %v", err)
	}
	return ca
}
