package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"time"
)

// backdate is the clock skew that generated certificates tolerate.
const backdate = time.Hour

// KeyPair is a generated certificate and its unencrypted PKCS #8 private key, both as PEM.
type KeyPair struct{ Certificate, Key []byte }

// Keystore returns the contents of a PEM keystore, which Kafka's clients read too.
func (p KeyPair) Keystore() []byte { return []byte(string(p.Key) + string(p.Certificate)) }

// Authority is a generated CA. Its Certificate is a PEM truststore.
type Authority struct {
	KeyPair
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// NewAuthority generates a self-signed CA with a P-256 key and the subject CN=name. It fails only if package x509
// cannot create the certificate, for example because name is not valid UTF-8.
func NewAuthority(name string, validity time.Duration) (*Authority, error) {
	template := newTemplate(name, validity)
	template.IsCA, template.MaxPathLenZero, template.KeyUsage = true, true, x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	return generate(template, nil)
}

// ParseAuthority returns the CA with the certificate and key of an earlier NewAuthority. It fails unless p holds a PEM
// certificate of a CA and its ECDSA key.
func ParseAuthority(p KeyPair) (*Authority, error) {
	pair, err := tls.X509KeyPair(p.Certificate, p.Key)
	if err != nil {
		return nil, err
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok || !pair.Leaf.IsCA {
		return nil, errors.New("not a CA certificate with an ECDSA key")
	}
	return &Authority{p, pair.Leaf, key}, nil
}

// Issue generates a P-256 key and a certificate with the subject CN=name. It is valid for clients and, if there are
// hosts (DNS names or IP addresses), for servers. It fails only if package x509 cannot create the certificate, for
// example because a DNS name is not ASCII.
func (a *Authority) Issue(name string, validity time.Duration, hosts ...string) (KeyPair, error) {
	template := newTemplate(name, validity)
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if len(hosts) > 0 {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	issued, err := generate(template, a)
	if err != nil {
		return KeyPair{}, err
	}
	return issued.KeyPair, nil
}

func newTemplate(name string, validity time.Duration) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-backdate), NotAfter: now.Add(validity),
		KeyUsage: x509.KeyUsageDigitalSignature, BasicConstraintsValid: true,
	}
}

// generate creates a key and a certificate with a random serial number. A nil issuer makes it self-signed.
func generate(template *x509.Certificate, issuer *Authority) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	if issuer == nil {
		issuer = &Authority{certificate: template, key: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.certificate, key.Public(), issuer.key)
	if err != nil {
		return nil, err
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return &Authority{certificate: certificate, key: key, KeyPair: KeyPair{
		Certificate: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Key:         pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}),
	}}, nil
}
