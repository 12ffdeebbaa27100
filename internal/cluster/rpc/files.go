package rpc

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// reloadInterval is the minimum time between checks for changed files.
const reloadInterval = time.Second

// Files are the paths of PEM files.
type Files struct {
	Certificate string // this node's certificate, followed by any intermediates
	Key         string // the certificate's private key
	// Authorities holds the CA certificates that peers are verified against. Any server certificate that they issued
	// is accepted, so they should be dedicated to this cluster.
	Authorities string
}

// identity is the last valid content of the files.
type identity struct {
	certificate tls.Certificate
	authorities *x509.CertPool
}

// files implements Credentials with operator-managed PEM files.
type files struct {
	paths Files
	read  func(path string) ([]byte, error)
	now   func() time.Time
	log   *slog.Logger

	identity atomic.Pointer[identity]

	reloading  atomic.Bool // held by the goroutine that reloads; guards the fields below
	lastReload time.Time
	contents   [3][]byte // file contents at the last reload, valid or not
	readFailed bool      // the last read failed and was logged
}

// FromFiles returns credentials backed by PEM files. Handshakes reload the files at most once per second.
// Inconsistent files, such as those being rewritten, are ignored. now is the wall clock.
//
// It fails if a file cannot be read, if the key does not match the certificate, or if there is no CA certificate. Later
// failures are logged, and the previous files stay in use.
func FromFiles(paths Files, read func(path string) ([]byte, error), now func() time.Time,
	log *slog.Logger,
) (Credentials, error) {
	f := &files{paths: paths, read: read, now: now, log: log, lastReload: time.Now()}
	var err error
	if f.contents, err = f.readAll(); err != nil {
		return nil, err
	}
	id, err := parseIdentity(f.contents)
	if err != nil {
		return nil, err
	}
	f.identity.Store(id)
	return f, nil
}

func (f *files) readAll() (all [3][]byte, err error) {
	for i, path := range [...]string{f.paths.Certificate, f.paths.Key, f.paths.Authorities} {
		if all[i], err = f.read(path); err != nil {
			return all, fmt.Errorf("read inter-node certificates: %w", err)
		}
	}
	return all, nil
}

func parseIdentity(all [3][]byte) (*identity, error) {
	c, err := tls.X509KeyPair(all[0], all[1])
	if err != nil {
		return nil, fmt.Errorf("load inter-node certificate and key: %w", err)
	}
	id := &identity{certificate: c, authorities: x509.NewCertPool()}
	if !id.authorities.AppendCertsFromPEM(all[2]) {
		return nil, errors.New("inter-node CA file contains no certificate")
	}
	return id, nil
}

// refresh reloads the files unless another handshake is doing so or just did, so a stalled disk blocks only one
// handshake.
func (f *files) refresh() *identity {
	if f.reloading.CompareAndSwap(false, true) {
		if time.Since(f.lastReload) >= reloadInterval {
			f.reload()
			f.lastReload = time.Now()
		}
		f.reloading.Store(false)
	}
	return f.identity.Load()
}

func (f *files) reload() {
	all, err := f.readAll()
	if err != nil {
		if !f.readFailed {
			f.log.Error("failed to read inter-node certificates; keeping the previous ones",
				"error", err)
		}
		f.readFailed = true
		return
	}
	f.readFailed = false
	same := true
	for i := range all {
		same = same && bytes.Equal(all[i], f.contents[i])
	}
	if same {
		return
	}
	f.contents = all
	id, err := parseIdentity(all)
	if err != nil {
		f.log.Error("invalid inter-node certificates; keeping the previous ones",
			"error", err)
		return
	}
	f.identity.Store(id)
	f.log.Info("reloaded inter-node certificates", "expires", id.certificate.Leaf.NotAfter)
}

func (f *files) certificate() (*tls.Certificate, error) { return &f.refresh().certificate, nil }

func (f *files) placeholder() *tls.Certificate { return nil }

// verify requires a server certificate on both sides. Every node is a server, and a client certificate from the same
// CA must not grant access.
func (f *files) verify(chain []*x509.Certificate) error {
	now := f.now()
	opt := x509.VerifyOptions{
		Roots: f.refresh().authorities, Intermediates: x509.NewCertPool(), CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, c := range chain[1:] {
		opt.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(opt)
	var invalid x509.CertificateInvalidError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		c := invalid.Cert
		return reject(metrics.RejectedClock, "certificate of %q is valid from %s to %s but local time is %s; renew it "+
			"or fix the clock skew", c.Subject.CommonName,
			c.NotBefore.UTC().Format(time.RFC3339), c.NotAfter.UTC().Format(time.RFC3339),
			now.UTC().Format(time.RFC3339))
	}
	return reject(metrics.RejectedCertificate, "peer certificate is not trusted: %v", err)
}
