package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/security/auth/keystore"
)

// store is a keystore or truststore with its certificates parsed.
type store struct {
	*keystore.Store
	parsed map[*keystore.Certificate]*x509.Certificate // lacks those that cannot be parsed
	notes  []string                                    // each names an entry that is skipped or needs attention
}

func openStore(data []byte, password, passwordKey string) (*store, error) {
	file, err := keystore.Parse(data, password)
	switch {
	case errors.Is(err, keystore.ErrPassword) && password == "":
		return nil, fmt.Errorf("%s is missing or wrong", passwordKey)
	case errors.Is(err, keystore.ErrPassword):
		return nil, fmt.Errorf("%s is wrong, or the file is corrupt", passwordKey)
	case err != nil:
		return nil, err
	}
	s := &store{Store: file, parsed: make(map[*keystore.Certificate]*x509.Certificate)}
	for _, err := range file.Skipped {
		s.notef("skipped %v", err)
	}
	for _, entry := range file.Certificates {
		c, err := parseCertificate(entry.DER)
		if err != nil {
			s.notef("skipped %s: %v: reissue or remove it", entry.Name, err)
			continue
		}
		s.parsed[entry] = c
	}
	return s, nil
}

func (s *store) notef(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

// newError returns the error for a store without a usable entry, with the first reasons.
func (s *store) newError(problem string) error {
	const maxReasons = 10
	reasons := s.notes[:min(len(s.notes), maxReasons)]
	return errors.New(strings.Join(append([]string{problem}, reasons...), "; "))
}

// parseTruststore returns at least one certificate. It also accepts a keystore.
func parseTruststore(data []byte, password string) (trusted []*x509.Certificate, notes []string, err error) {
	s, err := openStore(data, password, "ssl.truststore.password")
	if err != nil {
		return nil, nil, err
	}
	for _, entry := range s.Certificates {
		if c := s.parsed[entry]; c != nil && entry.Trusted {
			trusted = append(trusted, c)
		}
	}
	for _, entry := range s.Certificates {
		c := s.parsed[entry]
		if c == nil {
			continue
		}
		if !slices.ContainsFunc(trusted, c.Equal) {
			s.notef("skipped %s: %q is not marked as trusted: to trust it, add it with 'keytool -importcert'", entry.Name, subjectOf(c))
		} else if err := checkDates(c); err != nil {
			s.notef("%s: %v: renew or remove it", entry.Name, err)
		}
	}
	if len(trusted) == 0 {
		return nil, nil, s.newError("contains no certificate to trust")
	}
	return trusted, s.notes, nil
}

// parseKeystore returns at least one key pair. key, if set, is a PEM private key for the PEM certificates in data.
func parseKeystore(data, key []byte, storePassword, keyPassword string) (pairs []tls.Certificate, notes []string, err error) {
	s, err := openStore(data, storePassword, "ssl.keystore.password")
	if err != nil && storePassword == "" {
		s, err = openStore(data, keyPassword, "ssl.keystore.password")
	}
	if err == nil && key != nil {
		err = s.replaceKeys(key)
	}
	switch {
	case err != nil:
		return nil, nil, err
	case len(s.Keys) == 0 && s.Format == keystore.PEM:
		return nil, nil, s.newError("contains no private key: add it to the file, or set ssl.key.location or ssl.keystore.key")
	case len(s.Keys) == 0:
		return nil, nil, s.newError("contains no private key")
	}
	if pairs = s.loadKeyPairs(storePassword, keyPassword); len(pairs) == 0 {
		return nil, nil, s.newError("contains no usable private key")
	}
	s.noteUnusedCertificates(pairs)
	return pairs, s.notes, nil
}

// replaceKeys uses the keys of another PEM file.
func (s *store) replaceKeys(data []byte) error {
	other, err := openStore(data, "", "ssl.key.password")
	if err != nil {
		return err
	}
	if s.Format != keystore.PEM || other.Format != keystore.PEM {
		return errors.New("a separate private key and its certificates must be in PEM format")
	}
	s.notes = append(s.notes, other.notes...)
	s.Keys = other.Keys
	for i := range s.Keys {
		s.Keys[i].Certificates = s.Certificates
	}
	return nil
}

// loadKeyPairs returns the usable keys in Java's order of preference, since that decides a client's principal. It
// returns expired ones only if there are no others.
func (s *store) loadKeyPairs(storePassword, keyPassword string) []tls.Certificate {
	var valid, expired []tls.Certificate
	var expiredNotes []string
	slices.SortStableFunc(s.Keys, func(a, b keystore.Key) int { return javaBucket(a.Alias) - javaBucket(b.Alias) })
	for _, key := range s.Keys {
		pair, err := s.loadKeyPair(key, storePassword, keyPassword)
		if err != nil {
			s.notef("skipped %s: %v", key.Name, err)
		} else if err := checkDates(pair.Leaf); err != nil {
			expired = append(expired, pair)
			expiredNotes = append(expiredNotes, fmt.Sprintf("skipped %s: %v", key.Name, err))
		} else {
			valid = append(valid, pair)
		}
	}
	if len(valid) == 0 {
		return expired
	}
	s.notes = append(s.notes, expiredNotes...)
	preferred := []x509.PublicKeyAlgorithm{x509.ECDSA, x509.Ed25519, x509.RSA}
	slices.SortStableFunc(valid, func(a, b tls.Certificate) int {
		return slices.Index(preferred, a.Leaf.PublicKeyAlgorithm) - slices.Index(preferred, b.Leaf.PublicKeyAlgorithm)
	})
	return valid
}

// javaBucket returns the position of an alias in the HashMap that Java's default key manager iterates over.
func javaBucket(alias string) int {
	const buckets = 16
	var hash uint32
	for _, r := range strings.ToLower(alias) {
		hash = 31*hash + uint32(r)
	}
	return int((hash ^ hash>>16) % buckets)
}

func (s *store) loadKeyPair(entry keystore.Key, storePassword, keyPassword string) (pair tls.Certificate, err error) {
	key, err := entry.Decrypt(cmp.Or(keyPassword, storePassword))
	if errors.Is(err, keystore.ErrPassword) && s.Format == keystore.PKCS12 { // keytool ignores -keypass for this format
		key, err = entry.Decrypt(storePassword)
	}
	switch {
	case errors.Is(err, keystore.ErrPassword) && keyPassword == "":
		return pair, errors.New("it has a password of its own, but ssl.key.password is not set")
	case errors.Is(err, keystore.ErrPassword):
		return pair, errors.New("ssl.key.password is wrong")
	case err != nil:
		return pair, err
	}
	var candidates []*x509.Certificate
	for _, c := range entry.Certificates {
		if s.parsed[c] != nil {
			candidates = append(candidates, s.parsed[c])
		}
	}
	chain, err := buildChain(key, candidates)
	if err != nil {
		return pair, err
	}
	pair = tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, c := range chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair, nil
}

func (s *store) noteUnusedCertificates(pairs []tls.Certificate) {
	used := make(map[string]bool)
	for _, pair := range pairs {
		for _, der := range pair.Certificate {
			used[string(der)] = true
		}
	}
	for _, entry := range s.Certificates {
		forTruststore := entry.Trusted && s.Format != keystore.PEM
		if c := s.parsed[entry]; c != nil && !used[string(c.Raw)] && !forTruststore {
			s.notef("skipped %s: %q is not in the chain of a usable key", entry.Name, subjectOf(c))
		}
	}
}

// buildChain returns the certificate of key followed by its issuers, which it selects from candidates in any order.
func buildChain(key any, candidates []*x509.Certificate) ([]*x509.Certificate, error) {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("unsupported private key type %T", key)
	}
	public := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	var chain []*x509.Certificate
	last := findCurrent(candidates, func(c *x509.Certificate) bool { return public.Equal(c.PublicKey) })
	for last != nil {
		chain = append(chain, last)
		issuer := canonicalName(last.RawIssuer)
		last = findCurrent(candidates, func(c *x509.Certificate) bool {
			return bytes.Equal(canonicalName(c.RawSubject), issuer) && !slices.ContainsFunc(chain, c.Equal) &&
				(len(c.SubjectKeyId) == 0 || len(last.AuthorityKeyId) == 0 || bytes.Equal(c.SubjectKeyId, last.AuthorityKeyId))
		})
	}
	if len(chain) == 0 {
		return nil, errors.New("no certificate matches the private key")
	}
	return chain, nil
}

// findCurrent returns a certificate that matches, or nil. It prefers a valid one, because a store may still have the
// predecessor of a renewed certificate.
func findCurrent(candidates []*x509.Certificate, matches func(*x509.Certificate) bool) (found *x509.Certificate) {
	for _, c := range candidates {
		if !matches(c) {
			continue
		}
		if checkDates(c) == nil {
			return c
		}
		found = cmp.Or(found, c)
	}
	return found
}

// checkDates returns an error if a certificate is expired or not yet valid.
func checkDates(c *x509.Certificate) error {
	if now := time.Now(); now.Before(c.NotBefore) || now.After(c.NotAfter) {
		return fmt.Errorf("certificate %q is valid only from %s to %s", subjectOf(c),
			c.NotBefore.Format(time.RFC3339), c.NotAfter.Format(time.RFC3339))
	}
	return nil
}
