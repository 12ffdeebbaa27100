package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

var (
	errNoCertificate = errors.New("contains no certificate")
	errNoKey         = errors.New("contains no private key")
	errKeyMismatch   = errors.New("no certificate matches the private key")
	errUnknownFormat = errors.New("not in PEM, PKCS12 or JKS format")
)

// format is the file format of a keystore or truststore.
type format int

const (
	formatUnknown format = iota
	formatPEM
	formatPKCS12
	formatJKS
)

// detectFormat ignores ssl.keystore.type and ssl.truststore.type, because Java also reads a PKCS12 file that is
// declared as JKS, and the reverse.
func detectFormat(data []byte) format {
	switch {
	case bytes.HasPrefix(data, []byte{0xfe, 0xed, 0xfe, 0xed}):
		return formatJKS
	case len(data) > 1 && data[0] == 0x30 && data[1] >= 0x80: // a long ASN.1 sequence
		return formatPKCS12
	case bytes.Contains(data, []byte("-----BEGIN ")):
		return formatPEM
	}
	return formatUnknown
}

// parseKeystore returns at least one key pair. key, if set, is a PEM private key for the PEM certificates in data.
func parseKeystore(data, key []byte, storePassword, keyPassword string) ([]tls.Certificate, error) {
	var pair tls.Certificate
	var err error
	switch f := detectFormat(data); {
	case f == formatUnknown:
		err = errUnknownFormat
	case f == formatPEM:
		pair, err = parsePEMKeystore(data, key, keyPassword)
	case key != nil:
		err = errors.New("a separate private key requires certificates in PEM format")
	case f == formatPKCS12:
		pair, err = parsePKCS12Keystore(data, cmp.Or(storePassword, keyPassword))
	default:
		return parseJKSKeystore(data, storePassword, cmp.Or(keyPassword, storePassword))
	}
	if err != nil {
		return nil, err
	}
	return []tls.Certificate{pair}, nil
}

func parseTruststore(data []byte, password string) ([]*x509.Certificate, error) {
	switch detectFormat(data) {
	case formatPEM:
		certificates, _, err := parsePEM(data)
		return certificates, err
	case formatPKCS12:
		return parsePKCS12Truststore(data, password)
	case formatJKS:
		return parseJKSTruststore(data, password)
	}
	return nil, errUnknownFormat
}

// newKeyPair returns key with its certificate chain, which it assembles from certificates in any order.
func newKeyPair(key any, certificates []*x509.Certificate) (tls.Certificate, error) {
	chain, err := buildChain(key, certificates)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair := tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, c := range chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair, nil
}

// buildChain returns the certificate of key followed by its issuers.
func buildChain(key any, certificates []*x509.Certificate) ([]*x509.Certificate, error) {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("unsupported private key type %T", key)
	}
	public := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	var chain []*x509.Certificate
	next := slices.IndexFunc(certificates, func(c *x509.Certificate) bool { return public.Equal(c.PublicKey) })
	for next >= 0 {
		last := certificates[next]
		chain = append(chain, last)
		next = slices.IndexFunc(certificates, func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawSubject, last.RawIssuer) && !slices.ContainsFunc(chain, c.Equal) &&
				(len(c.SubjectKeyId) == 0 || len(last.AuthorityKeyId) == 0 || bytes.Equal(c.SubjectKeyId, last.AuthorityKeyId))
		})
	}
	if len(chain) == 0 {
		return nil, errKeyMismatch
	}
	return chain, nil
}

// pemBlock matches a block with any line structure. Package pem requires line breaks, which the continuation lines of
// a properties file remove.
var pemBlock = regexp.MustCompile(`(?s)-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END ([A-Z0-9 ]+)-----`)

// pemKey is an undecoded private key.
type pemKey struct {
	label string
	der   []byte
}

// parsePEM returns the certificates and private keys in data. It rejects a truncated block, which indicates a file
// that is still being written.
func parsePEM(data []byte) (certificates []*x509.Certificate, keys []pemKey, err error) {
	blocks := pemBlock.FindAllSubmatch(data, -1)
	if len(blocks) != bytes.Count(data, []byte("-----BEGIN")) {
		return nil, nil, errors.New("incomplete PEM block")
	}
	for _, block := range blocks {
		label, body := string(block[1]), string(block[2])
		if strings.Contains(body, "Proc-Type:") {
			return nil, nil, errors.New("legacy PEM encryption is not supported: " + convertKeyHint)
		}
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
		switch {
		case err != nil || label != string(block[3]):
			return nil, nil, fmt.Errorf("invalid PEM block %s", label)
		case label == "CERTIFICATE":
			c, err := x509.ParseCertificate(der)
			if err != nil {
				return nil, nil, fmt.Errorf("certificate %d: %w", len(certificates)+1, err)
			}
			certificates = append(certificates, c)
		case strings.HasSuffix(label, "PRIVATE KEY"):
			keys = append(keys, pemKey{label, der})
		}
	}
	return certificates, keys, nil
}

func parsePEMKeystore(data, separateKey []byte, password string) (tls.Certificate, error) {
	certificates, keys, err := parsePEM(data)
	if err == nil && separateKey != nil {
		_, keys, err = parsePEM(separateKey)
	}
	switch {
	case err != nil:
		return tls.Certificate{}, err
	case len(certificates) == 0:
		return tls.Certificate{}, errNoCertificate
	case len(keys) == 0:
		return tls.Certificate{}, fmt.Errorf("%w: add it to the file, or set ssl.key.location or ssl.keystore.key", errNoKey)
	case len(keys) > 1:
		return tls.Certificate{}, fmt.Errorf("contains %d private keys instead of one", len(keys))
	}
	var key any
	switch der := keys[0].der; keys[0].label {
	case "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(der)
	case "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(der)
	case "ENCRYPTED PRIVATE KEY":
		key, err = decryptPKCS8(der, password, certificates[0])
	default:
		key, err = x509.ParsePKCS8PrivateKey(der)
	}
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("private key: %w", err)
	}
	return newKeyPair(key, certificates)
}

func parsePKCS12Keystore(data []byte, password string) (tls.Certificate, error) {
	key, first, others, err := pkcs12.DecodeChain(data, password)
	if err != nil {
		return tls.Certificate{}, describePKCS12Error(err, "ssl.keystore.password")
	}
	return newKeyPair(key, append([]*x509.Certificate{first}, others...))
}

// javaTrustedAttribute is the OID with which Java marks the trusted certificate entries of a PKCS12 file.
const javaTrustedAttribute = "2.16.840.1.113894.746875.1.1"

// parsePKCS12Truststore also accepts a keystore. As in Java, the key's own certificate is then trusted, but its
// issuers only if they are also stored as separate entries.
func parsePKCS12Truststore(data []byte, password string) ([]*x509.Certificate, error) {
	trusted, err := pkcs12.DecodeTrustStore(data, password)
	if err == nil {
		return trusted, nil
	}
	key, first, others, keystoreErr := pkcs12.DecodeChain(data, password)
	if keystoreErr != nil {
		return nil, describePKCS12Error(err, "ssl.truststore.password")
	}
	trusted = append([]*x509.Certificate{first}, others...)
	chain, err := buildChain(key, trusted)
	if err != nil {
		return nil, err
	}
	last := trusted[len(trusted)-1]
	for _, issuer := range chain[1:] {
		i := slices.IndexFunc(trusted, issuer.Equal)
		trusted = slices.Delete(trusted, i, i+1)
	}
	// Package pkcs12 does not report which certificates are entries. If there are any, Java wrote them last.
	_, err = pkcs12.ToPEM(data, password) //lint:ignore SA1019 only its error is used
	if err != nil && strings.Contains(err.Error(), javaTrustedAttribute) && !slices.Contains(trusted, last) {
		trusted = append(trusted, last)
	}
	return trusted, nil
}

func describePKCS12Error(err error, passwordKey string) error {
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return fmt.Errorf("%s is missing or wrong", passwordKey)
	}
	return err
}

// jksPassword converts a password for package keystore, which widens each byte to one of Java's chars.
func jksPassword(password string) []byte {
	var latin1 []byte
	for _, r := range password {
		latin1 = append(latin1, byte(r))
	}
	return latin1
}

// loadJKS decodes a JKS file. As in Java, an empty password skips the integrity check.
func loadJKS(data []byte, password, passwordKey string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	err := store.Load(bytes.NewReader(data), jksPassword(password))
	switch {
	case err == nil:
	case !strings.Contains(err.Error(), "invalid digest"): // the last check; all entries are loaded
		return store, fmt.Errorf("invalid JKS file: %w", err)
	case password != "":
		return store, fmt.Errorf("%s is wrong, or the file is corrupt", passwordKey)
	}
	return store, nil
}

func parseJKSKeystore(data []byte, storePassword, keyPassword string) ([]tls.Certificate, error) {
	store, err := loadJKS(data, storePassword, "ssl.keystore.password")
	if err != nil {
		return nil, err
	}
	var pairs []tls.Certificate
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		pair, err := parseJKSKey(store, alias, keyPassword)
		if err != nil {
			return nil, fmt.Errorf("entry %q: %w", alias, err)
		}
		pairs = append(pairs, pair)
	}
	if len(pairs) == 0 {
		return nil, errNoKey
	}
	return pairs, nil
}

func parseJKSKey(store keystore.KeyStore, alias, password string) (tls.Certificate, error) {
	entry, err := store.GetPrivateKeyEntry(alias, jksPassword(password))
	if err != nil {
		return tls.Certificate{}, errors.New("ssl.key.password, which defaults to ssl.keystore.password, is missing or wrong")
	}
	key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
	if err != nil {
		return tls.Certificate{}, err
	}
	certificates, err := parseJKSCertificates(entry.CertificateChain)
	if err != nil {
		return tls.Certificate{}, err
	}
	return newKeyPair(key, certificates)
}

// parseJKSTruststore returns the trusted certificates and, as Java does, the certificate of each private key.
func parseJKSTruststore(data []byte, password string) ([]*x509.Certificate, error) {
	store, err := loadJKS(data, password, "ssl.truststore.password")
	if err != nil {
		return nil, err
	}
	var trusted []keystore.Certificate
	for _, alias := range store.Aliases() {
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			trusted = append(trusted, entry.Certificate)
		} else if chain, _ := store.GetPrivateKeyEntryCertificateChain(alias); len(chain) > 0 {
			trusted = append(trusted, chain[0])
		}
	}
	return parseJKSCertificates(trusted)
}

func parseJKSCertificates(encoded []keystore.Certificate) ([]*x509.Certificate, error) {
	certificates := make([]*x509.Certificate, len(encoded))
	for i, c := range encoded {
		var err error
		if certificates[i], err = x509.ParseCertificate(c.Content); err != nil {
			return nil, fmt.Errorf("certificate %d: %w", i+1, err)
		}
	}
	return certificates, nil
}
