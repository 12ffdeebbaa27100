package rpc

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// Validity of the certificates that a node issues to itself.
const (
	certificateLife     = 24 * time.Hour
	certificateRenewal  = 12 * time.Hour // maximum age of a presented certificate
	certificateBackdate = time.Hour      // tolerated clock skew between nodes
)

// authorityPrefix is the name prefix of all CAs derived from a secret.
const authorityPrefix = "jocko cluster "

// authority is the CA that signs a cluster's node certificates. Every node derives it from the secret.
type authority struct {
	key  ed25519.PrivateKey
	name string // identifies the CA; reveals no more than the public key
}

func newAuthority(secret []byte) (authority, error) {
	seed, err := hkdf.Key(sha256.New, secret, nil, "jocko cluster authority 1", ed25519.SeedSize)
	if err != nil {
		return authority{}, fmt.Errorf("cluster.secret: %w", err)
	}
	key := ed25519.NewKeyFromSeed(seed)
	digest := sha256.Sum256(key.Public().(ed25519.PublicKey))
	return authority{key: key, name: authorityPrefix + hex.EncodeToString(digest[:8])}, nil
}

func (a authority) signed(c *x509.Certificate) bool {
	return c.SignatureAlgorithm == x509.PureEd25519 &&
		ed25519.Verify(a.key.Public().(ed25519.PublicKey), c.RawTBSCertificate, c.Signature)
}

// issue creates a certificate. Its length is deterministic, so that simulations with the same seed send the same
// number of bytes.
func (a authority) issue(node string, key ed25519.PrivateKey, now time.Time) (*tls.Certificate,
	error,
) {
	public := key.Public().(ed25519.PublicKey)
	serial := sha256.Sum256(append(now.AppendFormat(nil, time.RFC3339), public...))
	serial[0] = serial[0]&0x3f | 0x40
	template := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial[:16]),
		Subject:      pkix.Name{CommonName: node},
		NotBefore:    now.Add(-certificateBackdate),
		NotAfter:     now.Add(certificateLife),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	parent := &x509.Certificate{Subject: pkix.Name{CommonName: a.name}}
	der, err := x509.CreateCertificate(nil, template, parent, public, a.key)
	if err != nil {
		return nil, fmt.Errorf("issue node certificate: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

// Secrets implements Credentials derived from cluster.secret.
type Secrets struct {
	noSecret  authority // the CA of nodes without a secret
	node      string
	key       ed25519.PrivateKey
	now       func() time.Time
	anonymous *tls.Certificate // self-signed with key

	mu       sync.Mutex
	accepted []authority      // the first issues this node's certificates
	current  *tls.Certificate // nil before the first
	issued   time.Time        // when current was made
}

// FromSecret returns credentials derived from a shared secret. The secret must be long and random, because a
// host that this node dials receives a certificate and can attack it offline. With an empty secret, connections are
// encrypted but not authenticated.
//
// node is the name in this node's certificates. now is the wall clock: certificates are valid for a day and tolerate
// an hour of clock skew.
//
// It fails only if a key cannot be derived or generated, for example from a short secret in FIPS 140-only mode.
func FromSecret(clusterSecret []byte, node string, now func() time.Time) (*Secrets, error) {
	s := &Secrets{node: node, now: now}
	err := s.Set(string(clusterSecret))
	if err != nil {
		return nil, err
	}
	if s.noSecret, err = newAuthority(nil); err != nil {
		return nil, err
	}
	// Use system randomness even in simulations: a key must never come from a seed.
	if _, s.key, err = ed25519.GenerateKey(nil); err != nil {
		return nil, fmt.Errorf("generate node key: %w", err)
	}
	if s.anonymous, err = (authority{key: s.key, name: placeholderIssuer}).issue("", s.key, time.Unix(1e9, 0)); err != nil {
		return nil, err
	}
	return s, nil
}

// Set replaces the secrets, of which there must be at least one. This node presents a certificate derived from the
// first and accepts peers with any of them. Open connections are not affected; see Transport.CloseUntrusted. If a key
// cannot be derived, as in FromSecret, it fails and the previous secrets stay in use.
func (s *Secrets) Set(secrets ...string) error {
	accepted := make([]authority, len(secrets))
	for i, secret := range secrets {
		var err error
		if accepted[i], err = newAuthority([]byte(secret)); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.accepted, s.current = accepted, nil
	return nil
}

func (s *Secrets) authorities() []authority {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.accepted
}

// Issued reports whether a certificate is derived from one of the secrets, even if it has expired.
func (s *Secrets) Issued(c *x509.Certificate) bool {
	return slices.ContainsFunc(s.authorities(), func(a authority) bool { return a.signed(c) })
}

// certificate returns a certificate at most certificateRenewal old, even after the clock was set backward or
// forward, or the machine was asleep.
func (s *Secrets) certificate() (*tls.Certificate, error) {
	now := s.now().Round(0) // peers check the wall clock, and the monotonic clock stops during sleep
	s.mu.Lock()
	defer s.mu.Unlock()
	if age := now.Sub(s.issued); s.current != nil && age >= 0 && age < certificateRenewal {
		return s.current, nil
	}
	c, err := s.accepted[0].issue(s.node, s.key, now)
	if err == nil {
		s.current, s.issued = c, now
	}
	return c, err
}

func (s *Secrets) placeholder() *tls.Certificate {
	if s.authorities()[0].name == s.noSecret.name {
		return nil
	}
	return s.anonymous
}

func (s *Secrets) verify(chain []*x509.Certificate) error {
	c := chain[0]
	if !s.Issued(c) {
		return s.rejectUntrusted(c)
	}
	now := s.now()
	if !now.Before(c.NotBefore) && !now.After(c.NotAfter) {
		return nil
	}
	issued := c.NotBefore.Add(certificateBackdate)
	skew := issued.Sub(now) // how far the peer's clock is ahead
	if skew < 0 {
		skew = now.Sub(issued) - certificateRenewal
	}
	return reject(metrics.RejectedClock, "clock skew of at least %v: node %s issued its certificate at %s but local time is %s", skew.Round(time.Minute), c.Subject.CommonName,
		issued.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
}

// rejectUntrusted returns the rejection for a certificate that this CA did not sign.
func (s *Secrets) rejectUntrusted(c *x509.Certificate) error {
	switch name := c.Issuer.CommonName; {
	case !strings.HasPrefix(name, authorityPrefix) && name != placeholderIssuer:
		return reject(metrics.RejectedCertificate, "peer certificate is not derived from a cluster.secret; issued by %q", name)
	case s.authorities()[0].name == s.noSecret.name:
		return reject(metrics.RejectedSecret, "peer has a cluster.secret but this node has none")
	case name == s.noSecret.name:
		return reject(metrics.RejectedSecret, "peer has no cluster.secret but this node has one")
	}
	return reject(metrics.RejectedSecret, "peer has a different cluster.secret")
}
