package certs

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
)

// Client opens TLS connections, and accepts the servers that Kafka's Java client does. It is safe for concurrent use.
//
// It is not a tls.Config, because that does not pass an IP address to a custom verifier.
type Client struct {
	base        *tls.Config
	truststore  *verifier // may be nil
	systemRoots bool
	checkHost   bool
}

// Warn receives a note that names an entry of a keystore or truststore that is skipped or needs attention. A nil Warn
// discards it.
type Warn func(note string)

// LogTo returns a Warn that logs.
func LogTo(log *slog.Logger) Warn {
	return func(note string) { log.Warn("keystore or truststore entry needs attention", "reason", note) }
}

func (warn Warn) report(notes []string) {
	if warn == nil {
		return
	}
	for _, note := range notes {
		warn(note)
	}
}

// NewClient returns the client for Kafka's client properties: ssl.truststore.*, ssl.keystore.*, ssl.key.password,
// ssl.key.location, ssl.enabled.protocols, ssl.protocol, ssl.cipher.suites and ssl.endpoint.identification.algorithm.
// Without a truststore it trusts the system's CAs.
//
// It fails if a property is invalid, or if a keystore or truststore cannot be read or has no usable entry.
func NewClient(properties config.Lookup, warn Warn) (*Client, error) {
	s, err := readSource(properties)
	if err != nil {
		return nil, err
	}
	base, _, err := s.baseConfig()
	if err != nil {
		return nil, err
	}
	if protocol, _ := properties.Lookup(config.Brokers.Get("ssl.protocol")); strings.TrimSpace(protocol) == "TLSv1.2" {
		base.MaxVersion = tls.VersionTLS12
	}
	if base.Certificates, err = s.keyPairs(x509.ExtKeyUsageClientAuth); err != nil {
		return nil, err
	}
	trusted, err := s.trusted()
	if err != nil {
		return nil, err
	}
	base.RootCAs = newPool(trusted)
	c := &Client{base: base, systemRoots: trusted == nil}
	if trusted != nil {
		c.truststore = newVerifier(trusted)
	}

	identification := config.Text{Key: config.Brokers.Get("ssl.endpoint.identification.algorithm")}
	switch algorithm := identification.In(properties); strings.ToLower(algorithm) {
	case "https":
		c.checkHost = true
	case "", "none": // Java's and librdkafka's values
	default:
		return nil, fmt.Errorf("%s: unknown algorithm %q: use https, or an empty value to skip host name verification",
			identification.Name, algorithm)
	}
	warn.report(s.notes)
	return c, nil
}

// ClientConfig is like NewClient, for tests whose client needs a tls.Config. Host names are verified by Go's stricter
// rules. ServerName is empty: tls.Dial derives it from the address, and a caller of tls.Client must set it on a clone.
func ClientConfig(properties config.Lookup) (*tls.Config, error) {
	c, err := NewClient(properties, nil)
	if err != nil {
		return nil, err
	}
	if !c.checkHost {
		return c.configFor(""), nil
	}
	return c.base, nil
}

// HasCertificate reports whether the client has a keystore.
func (c *Client) HasCertificate() bool { return len(c.base.Certificates) > 0 }

// ForPeersOf returns a client for a listener of this process, on any broker. Unless c has a truststore, the result also
// trusts the listener's truststore and certificate chain.
func (c *Client) ForPeersOf(s *Server) *Client {
	peer := *c
	if peer.truststore == nil {
		peer.truststore = newVerifier(s.current.Load().known)
	}
	return &peer
}

func (c *Client) configFor(host string) *tls.Config {
	cfg := c.base.Clone()
	cfg.ServerName = host
	cfg.GetClientCertificate = c.selectCertificate
	cfg.InsecureSkipVerify = true // replaced by VerifyConnection
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		_, err := c.verifyServer(state.PeerCertificates, host)
		return err
	}
	return cfg
}

// selectCertificate differs from the default of package tls only in how it compares the names of issuers.
func (c *Client) selectCertificate(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	hasAcceptableIssuer := func(der []byte) bool {
		certificate, err := parseCertificate(der)
		return err == nil && slices.ContainsFunc(request.AcceptableCAs, func(name []byte) bool {
			return bytes.Equal(canonicalName(name), canonicalName(certificate.RawIssuer))
		})
	}
	anyIssuer := *request
	anyIssuer.AcceptableCAs = nil
	for _, pair := range c.base.Certificates {
		acceptable := len(request.AcceptableCAs) == 0 || slices.ContainsFunc(pair.Certificate, hasAcceptableIssuer)
		if acceptable && anyIssuer.SupportsCertificate(&pair) == nil {
			return &pair, nil
		}
	}
	return new(tls.Certificate), nil
}

func (c *Client) verifyServer(presented []*x509.Certificate, host string) (chain []*x509.Certificate, err error) {
	switch {
	case len(presented) == 0:
		return nil, errors.New("server presented no certificate")
	case !c.checkHost:
		host = ""
	case host == "":
		return nil, errors.New("the address has no host name to verify")
	}
	if c.truststore != nil {
		chain, err = c.truststore.verify(presented, x509.ExtKeyUsageServerAuth, host)
		if err == nil || !c.systemRoots {
			return chain, err
		}
	}
	// Public CAs follow Go's rules, and on some systems the platform applies them.
	chains, systemErr := presented[0].Verify(x509.VerifyOptions{Intermediates: newPool(presented[1:]), DNSName: host})
	switch {
	case systemErr == nil:
		return chains[0], nil
	case err != nil:
		return nil, err
	}
	return nil, &tls.CertificateVerificationError{UnverifiedCertificates: presented, Err: systemErr}
}

// Dial connects to addr and verifies that the server is host. It fails like tls.Dialer.DialContext. The connection has
// the methods of a tls.Conn.
func (c *Client) Dial(ctx context.Context, network, addr, host string) (net.Conn, error) {
	verified := new(verifiedConn)
	dialer := tls.Dialer{Config: c.configFor(host)}
	dialer.Config.VerifyConnection = func(state tls.ConnectionState) (err error) {
		verified.chain, err = c.verifyServer(state.PeerCertificates, host)
		return err
	}
	conn, err := dialer.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	verified.Conn = conn.(*tls.Conn)
	return verified, nil
}

// Wrap returns TLS over conn. Its first read or write performs the handshake, and fails unless the server is host.
func (c *Client) Wrap(conn net.Conn, host string) *tls.Conn {
	return tls.Client(conn, c.configFor(host))
}

type verifiedConn struct {
	*tls.Conn
	chain []*x509.Certificate
}

// ConnectionState adds the verified chain, which package tls does not receive from a custom verifier.
func (c *verifiedConn) ConnectionState() tls.ConnectionState {
	state := c.Conn.ConnectionState()
	state.VerifiedChains = [][]*x509.Certificate{c.chain}
	return state
}

// Transport returns an HTTP transport that uses the environment's proxy and keeps no idle connections. dial may be nil.
func (c *Client) Transport(dial func(ctx context.Context, network, addr string) (net.Conn, error)) http.RoundTripper {
	return transport{c, &http.Transport{DialContext: dial, Proxy: http.ProxyFromEnvironment, TLSClientConfig: c.base, DisableKeepAlives: true}}
}

type transport struct {
	client *Client
	strict *http.Transport
}

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	// Package http uses one configuration for both the proxy and the server, so that must not be bound to a host.
	if proxy, _ := t.strict.Proxy(r); proxy != nil && proxy.Scheme == "https" && t.client.checkHost {
		return t.strict.RoundTrip(r)
	}
	forHost := t.strict.Clone()
	forHost.TLSClientConfig = t.client.configFor(r.URL.Hostname())
	return forHost.RoundTrip(r)
}
