package brokers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/test/ports"
)

const certificateValidity = 48 * time.Hour

// prepareTLS selects the TLS listener's port and generates a CA, unless they are set.
func (o *Options) prepareTLS() (err error) {
	if o.tlsPort == 0 {
		o.tlsPort, err = ports.Find()
	}
	if o.ca == nil && err == nil {
		o.ca, err = certs.NewAuthority("ca", certificateValidity)
	}
	return err
}

// setUpTLS selects TLSAddr and writes the PEM files that both kinds of broker read.
func (b *Broker) setUpTLS() error {
	if err := b.opt.prepareTLS(); err != nil {
		return err
	}
	b.TLSAddr, b.CA = fmt.Sprintf("127.0.0.1:%d", b.opt.tlsPort), b.opt.ca
	pair, err := b.CA.Issue("broker", certificateValidity, "127.0.0.1", "localhost")
	return errors.Join(err, os.WriteFile(b.Keystore(), pair.Keystore(), 0o600),
		os.WriteFile(b.Truststore(), b.CA.Certificate, 0o600))
}

// Keystore returns the path of the TLS listener's PEM keystore.
func (b *Broker) Keystore() string { return filepath.Join(b.Dir, "keystore.pem") }

// Truststore returns the path of the PEM file with the CA's certificate.
func (b *Broker) Truststore() string { return filepath.Join(b.Dir, "ca.pem") }

// withTLS adds the keystores of the TLS listener, if there is one, to a broker's default properties.
func (b *Broker) withTLS(defaults [][2]string) [][2]string {
	if b.TLSAddr == "" {
		return defaults
	}
	return append(defaults, [][2]string{
		{"ssl.keystore.type", "PEM"},
		{"ssl.keystore.location", b.Keystore()},
		{"ssl.truststore.type", "PEM"},
		{"ssl.truststore.location", b.Truststore()},
	}...)
}
