// Package certs builds TLS configurations from Kafka's ssl.* configs.
//
// Keystores and truststores may be PEM, PKCS12, JKS or JCEKS. An unusable entry is skipped and reported by name.
//
//   - Server is the configuration of a listener. It reloads changed files and maps client certificates to principals.
//   - Client opens connections with Kafka's client properties.
//   - NewAuthority generates a CA that issues server and client certificates as PEM.
//
// Errors name the config at fault and never contain a password or key.
package certs

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/config"
)

// maxFileSize limits a keystore or truststore, in bytes. A bundle of all public CAs has about 250 KiB.
const maxFileSize = 8 << 20

// source is a set of ssl.* configs with the contents of the files that they name.
type source struct {
	cfg                       config.Lookup
	keystore, key, truststore []byte   // nil if not configured
	notes                     []string // about the entries of the stores that have been parsed
}

// readSource reads the files that cfg names.
func readSource(cfg config.Lookup) (*source, error) {
	s := &source{cfg: cfg}
	var err error
	if s.keystore, err = s.read(config.SSLKeystoreLocation, config.SSLKeystoreCertificateChain); err != nil {
		return nil, err
	}
	if s.key, err = s.read(config.SSLKeyLocation, config.SSLKeystoreKey); err != nil {
		return nil, err
	}
	if s.truststore, err = s.read(config.SSLTruststoreLocation, config.SSLTruststoreCertificates); err != nil {
		return nil, err
	}
	return s, nil
}

// read returns the contents of the file in location or the value of inline, or nil if neither is set.
func (s *source) read(location, inline config.Text) ([]byte, error) {
	path, text := location.In(s.cfg), inline.In(s.cfg)
	switch {
	case path != "" && text != "":
		return nil, fmt.Errorf("%s and %s are both set: set one of them", s.name(location.Key), s.name(inline.Key))
	case text != "":
		return []byte(text), nil
	case path == "":
		return nil, nil
	}
	data, err := readFile(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.name(location.Key), err)
	}
	return data, nil
}

// readFile reads a regular file. A device or pipe could block forever.
func readFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err != nil {
		return nil, err
	} else if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFileSize+1))
	switch {
	case err != nil:
		return nil, err
	case len(data) == 0:
		return nil, fmt.Errorf("%s is empty", path)
	case len(data) > maxFileSize:
		return nil, fmt.Errorf("%s is larger than %d bytes", path, maxFileSize)
	}
	return textfile.Decode(data, nil) // Neither JKS nor PKCS #12 begins like a byte order mark.
}

// name returns the name under which a key is set, including any listener prefix.
func (s *source) name(k *config.Key) string {
	if scoped, ok := s.cfg.(interface{ NameOf(*config.Key) string }); ok {
		return scoped.NameOf(k)
	}
	return k.Name
}

// origin describes where a store came from, for errors.
func (s *source) origin(location, inline config.Text) string {
	if path := location.In(s.cfg); path != "" {
		return s.name(location.Key) + " " + path
	}
	return s.name(inline.Key)
}

// digest identifies everything that a listener's TLS configuration is built from.
func (s *source) digest() [sha256.Size]byte {
	h := sha256.New()
	for _, data := range [][]byte{s.keystore, s.key, s.truststore} {
		fmt.Fprintf(h, "%d:", len(data))
		h.Write(data)
	}
	for _, k := range []*config.Key{
		config.SSLKeystorePassword.Key, config.SSLKeyPassword.Key, config.SSLTruststorePassword.Key,
		config.SSLClientAuth.Key, config.SSLEnabledProtocols.Key, config.SSLCipherSuites.Key,
		config.SSLPrincipalMappingRules.Key,
	} {
		value, _ := s.cfg.Lookup(k)
		fmt.Fprintf(h, "%s=%q", s.name(k), value)
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// keyPairs returns the keystore's private keys with their certificate chains, or nil if there is no keystore. Those that
// permit usage come first.
func (s *source) keyPairs(usage x509.ExtKeyUsage) ([]tls.Certificate, error) {
	if s.keystore == nil {
		if s.key != nil {
			return nil, fmt.Errorf("%s is set without a certificate: set %s or %s",
				s.origin(config.SSLKeyLocation, config.SSLKeystoreKey), config.SSLKeystoreLocation.Name,
				config.SSLKeystoreCertificateChain.Name)
		}
		return nil, nil
	}
	origin := s.origin(config.SSLKeystoreLocation, config.SSLKeystoreCertificateChain)
	if s.key != nil {
		origin += " with " + s.origin(config.SSLKeyLocation, config.SSLKeystoreKey)
	}
	pairs, notes, err := parseKeystore(s.keystore, s.key, config.SSLKeystorePassword.In(s.cfg), config.SSLKeyPassword.In(s.cfg))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", origin, err)
	}
	s.addNotes(origin, notes)
	var suitable, others []tls.Certificate
	for _, pair := range pairs {
		if permitted := pair.Leaf.ExtKeyUsage; len(permitted) == 0 || slices.Contains(permitted, usage) {
			suitable = append(suitable, pair)
		} else {
			others = append(others, pair)
		}
	}
	return append(suitable, others...), nil
}

func (s *source) addNotes(origin string, notes []string) {
	for _, note := range notes {
		s.notes = append(s.notes, origin+": "+note)
	}
}

// trusted returns the truststore's certificates, or nil if there is no truststore.
func (s *source) trusted() ([]*x509.Certificate, error) {
	if s.truststore == nil {
		return nil, nil
	}
	origin := s.origin(config.SSLTruststoreLocation, config.SSLTruststoreCertificates)
	trusted, notes, err := parseTruststore(s.truststore, config.SSLTruststorePassword.In(s.cfg))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", origin, err)
	}
	s.addNotes(origin, notes)
	return trusted, nil
}

// newPool returns a pool of the certificates, or nil if there are none.
func newPool(certificates []*x509.Certificate) *x509.CertPool {
	if len(certificates) == 0 {
		return nil
	}
	pool := x509.NewCertPool()
	for _, c := range certificates {
		pool.AddCert(c)
	}
	return pool
}

// baseConfig returns the settings that clients and servers share: protocol versions and cipher suites. Each warning
// describes a part of a setting that has no effect.
func (s *source) baseConfig() (c *tls.Config, warnings []string, err error) {
	protocols, suites := s.name(config.SSLEnabledProtocols.Key), s.name(config.SSLCipherSuites.Key)
	var tls12, tls13 bool
	enabled := config.SSLEnabledProtocols.In(s.cfg)
	for _, name := range enabled {
		switch name {
		case "TLSv1.2":
			tls12 = true
		case "TLSv1.3":
			tls13 = true
		case "TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello":
			warnings = append(warnings, protocols+": "+name+" is insecure and stays disabled")
		default:
			return nil, nil, fmt.Errorf("%s: unknown protocol %q: use TLSv1.2 or TLSv1.3", protocols, name)
		}
	}
	if len(enabled) == 0 {
		tls12, tls13 = true, true
	} else if !tls12 && !tls13 {
		return nil, nil, fmt.Errorf("%s: must include TLSv1.2 or TLSv1.3", protocols)
	}

	// Full-size records from the start: clients read whole responses, so small records only cost CPU.
	c = &tls.Config{MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS13, DynamicRecordSizingDisabled: true}
	if names := config.SSLCipherSuites.In(s.cfg); len(names) > 0 {
		known, suites13 := tls.CipherSuites(), 0
		for _, name := range names {
			switch i := slices.IndexFunc(known, func(k *tls.CipherSuite) bool { return k.Name == name }); {
			case i >= 0 && slices.Contains(known[i].SupportedVersions, tls.VersionTLS13):
				suites13++
			case i >= 0:
				c.CipherSuites = append(c.CipherSuites, known[i].ID)
			case strings.HasPrefix(name, "TLS_") || strings.HasPrefix(name, "SSL_"):
				warnings = append(warnings, suites+": "+name+" is not supported and stays disabled")
			default:
				return nil, nil, fmt.Errorf("%s: unknown cipher suite %q: use Java's names, such as TLS_AES_128_GCM_SHA256",
					suites, name)
			}
		}
		// As in Java, a version without a cipher suite is disabled.
		tls12, tls13 = tls12 && len(c.CipherSuites) > 0, tls13 && suites13 > 0
		if !tls12 && !tls13 {
			return nil, nil, fmt.Errorf("%s: no supported cipher suite for the versions in %s", suites, protocols)
		}
		if tls13 && suites13 < 3 {
			warnings = append(warnings, suites+": the three TLS 1.3 cipher suites can only be enabled together")
		}
	}
	if !tls12 {
		c.MinVersion = tls.VersionTLS13
	}
	if !tls13 {
		c.MaxVersion = tls.VersionTLS12
	}
	return c, warnings, nil
}

// LoadKeystore returns the key pairs of a server that ssl.keystore.* and ssl.key.* configure. It fails like NewClient.
func LoadKeystore(properties config.Lookup, warn Warn) ([]tls.Certificate, error) {
	s, err := readSource(properties)
	if err != nil {
		return nil, err
	}
	pairs, err := s.keyPairs(x509.ExtKeyUsageServerAuth)
	warn.report(s.notes)
	return pairs, err
}
