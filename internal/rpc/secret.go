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
	"strings"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// A certificate that a node issues to itself.
const (
	certificateLife     = 24 * time.Hour
	certificateRenewal  = 12 * time.Hour // a node never shows an older one
	certificateBackdate = time.Hour      // how far the clocks of two nodes may be apart
)

// authorityPrefix begins the names of all authorities that are made from a secret.
const authorityPrefix = "jocko cluster "

// authority signs the certificates of a cluster's nodes. Every node that has the secret has it.
type authority struct {
	key  ed25519.PrivateKey
	name string // tells two authorities apart, and nothing of the secret that the key doesn't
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

// issue makes a certificate. Its length depends on no random number, so that a simulation with the
// same seed sends the same number of bytes.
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
		return nil, fmt.Errorf("issuing this node's certificate: %w", err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
}

// secret are Credentials made from cluster.secret.
type secret struct {
	authority authority
	open      authority // of nodes without a secret
	node      string
	key       ed25519.PrivateKey
	now       func() time.Time

	mu      sync.Mutex
	current *tls.Certificate // nil before the first
	issued  time.Time        // when current was made
}

// FromSecret returns the credentials of whoever knows a secret. It has to be long and random: any
// process that reaches the port can take the certificate it is shown and guess at home. Without a
// secret, connections are encrypted and everybody is let in.
//
// node names this node in its certificates. now is the wall clock: certificates are valid for a
// day, and the clocks of two nodes may be an hour apart.
func FromSecret(clusterSecret []byte, node string, now func() time.Time) (Credentials, error) {
	s := &secret{node: node, now: now}
	var err error
	if s.authority, err = newAuthority(clusterSecret); err != nil {
		return nil, err
	}
	if s.open, err = newAuthority(nil); err != nil {
		return nil, err
	}
	// The system's randomness, also in a simulation: a key must not come from a seed.
	if _, s.key, err = ed25519.GenerateKey(nil); err != nil {
		return nil, fmt.Errorf("making this node's key: %w", err)
	}
	return s, nil
}

// certificate returns one that is at most certificateRenewal old, whichever way the clock was set.
func (s *secret) certificate() (*tls.Certificate, error) {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if age := now.Sub(s.issued); s.current != nil && age >= 0 && age < certificateRenewal {
		return s.current, nil
	}
	c, err := s.authority.issue(s.node, s.key, now)
	if err == nil {
		s.current, s.issued = c, now
	}
	return c, err
}

func (s *secret) verify(chain []*x509.Certificate) error {
	c := chain[0]
	if !s.authority.signed(c) {
		return s.stranger(c)
	}
	now := s.now()
	if !now.Before(c.NotBefore) && !now.After(c.NotAfter) {
		return nil
	}
	made := c.NotBefore.Add(certificateBackdate)
	off := made.Sub(now) // by which its clock is ahead
	if off < 0 {
		off = now.Sub(made) - certificateRenewal
	}
	return refuse(metrics.RefusedClock, "a clock is off by at least %v: node %s made its "+
		"certificate at %s, and here it is %s", off.Round(time.Minute), c.Subject.CommonName,
		made.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
}

// stranger says whose certificate it is that this authority didn't sign.
func (s *secret) stranger(c *x509.Certificate) error {
	switch name := c.Issuer.CommonName; {
	case !strings.HasPrefix(name, authorityPrefix):
		return refuse(metrics.RefusedCertificate, "its certificate isn't made from a "+
			"cluster.secret but issued by %q", name)
	case s.authority.name == s.open.name:
		return refuse(metrics.RefusedSecret, "it has a cluster.secret, and this node has none")
	case name == s.open.name:
		return refuse(metrics.RefusedSecret, "it has no cluster.secret, and this node has one")
	}
	return refuse(metrics.RefusedSecret, "it has another cluster.secret")
}
