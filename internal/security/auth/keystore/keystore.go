// Package keystore lists the entries of PEM, PKCS12, JKS and JCEKS files.
//
// It parses no certificate and decrypts a key only on request, so an entry that is unusable does not affect the others.
// Errors never contain a password or key. The tests of package certs compare it with Java.
package keystore

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
)

// ErrPassword means that an integrity check or a decryption failed.
var ErrPassword = errors.New("the password is wrong, or the file is corrupt")

// Format is the file format of a store.
type Format int

// The formats. JKS includes JCEKS.
const (
	PEM Format = iota
	PKCS12
	JKS
)

// Store is the content of a keystore or truststore.
type Store struct {
	Format       Format
	Keys         []Key
	Certificates []*Certificate // including those of the keys
	Skipped      []error        // one for each entry that is neither, which it names
}

// Certificate is an encoded X.509 certificate.
type Certificate struct {
	Name string // for messages: the alias or the position
	DER  []byte
	// Trusted is set if Java trusts it when the file is a truststore. That includes the certificate of a key, but not
	// its issuers.
	Trusted bool
}

// Key is a private key, which may be encrypted.
type Key struct {
	Name  string // for messages: the alias or the position
	Alias string // may be empty
	// Certificates are the candidates for the key's chain. Its own comes first, if the file identifies that.
	Certificates []*Certificate

	decrypt func(password string) ([]byte, error)
}

// Parse detects the format from the content, because Java also reads a PKCS12 file that is declared as JKS, and the
// reverse. As in Java, an empty password skips the integrity check.
//
// It fails with ErrPassword, or if the file is truncated or in another format.
func Parse(data []byte, password string) (*Store, error) {
	switch {
	case bytes.HasPrefix(data, []byte(jksMagic)) || bytes.HasPrefix(data, []byte(jceksMagic)):
		return parseJKS(data, password)
	case len(data) > 1 && data[0] == tagSequence && data[1] >= 0x80:
		return parsePKCS12(data, password)
	case bytes.Contains(data, []byte(pemStart)):
		return parsePEM(data)
	}
	return nil, errors.New("not in PEM, PKCS12 or JKS format: " + convertStoreHint)
}

const (
	convertStoreHint = "convert it with 'keytool -importkeystore -deststoretype PKCS12'"
	convertKeyHint   = "convert the key with 'openssl pkcs8 -topk8 -v2 aes-256-cbc'"
)

// Decrypt returns the key as a type of package crypto. It ignores the password if the key is not encrypted. It fails with
// ErrPassword, or if the encryption or the type of key is not supported.
func (k Key) Decrypt(password string) (any, error) {
	der, err := k.decrypt(password)
	if err != nil {
		return nil, err
	}
	// Java ignores the label of a PEM key, so it may not match the encoding.
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("unsupported key: replace it with a plain RSA, P-256, P-384, P-521 or Ed25519 key (%w)", err)
	}
	return key, nil
}

// newKey returns the key for an encoding that is plain or an EncryptedPrivateKeyInfo (RFC 5958).
func newKey(name, alias string, encoded []byte) Key {
	return Key{Name: name, Alias: alias, decrypt: func(password string) ([]byte, error) {
		info := parseBER(encoded)
		if info.at(0).tag != tagSequence { // a plain key starts with its version
			return encoded, nil
		}
		return decrypt(info.at(0), info.at(1).octets(), password)
	}}
}

func (s *Store) skip(name, reason string) {
	s.Skipped = append(s.Skipped, errors.New(name+": "+reason))
}

const secretKeyReason = "TLS does not use secret keys"

func nameEntry(alias string) string { return fmt.Sprintf("entry %.200q", alias) }
