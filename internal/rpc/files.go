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

// filesInterval is how long files that were looked at count as unchanged.
const filesInterval = time.Second

// Files are the paths of PEM files.
type Files struct {
	Certificate string // this node's, followed by intermediate ones
	Key         string // of the certificate
	// Authorities are the certificates that nodes' certificates are checked against. Whoever has a
	// server's certificate of theirs is let in, so they should issue to this cluster alone.
	Authorities string
}

// identity is what the files held when they were last whole.
type identity struct {
	certificate tls.Certificate
	authorities *x509.CertPool
}

// files are Credentials that an operator keeps in files.
type files struct {
	paths Files
	read  func(path string) ([]byte, error)
	now   func() time.Time
	log   *slog.Logger

	identity atomic.Pointer[identity]

	looking atomic.Bool // a goroutine looks at the files, and owns what follows
	looked  time.Time
	seen    [3][]byte // what the files held then, whole or not
	unread  bool      // they couldn't be read then, which was logged
}

// FromFiles returns the credentials that an operator keeps in files. Handshakes look at the files
// again, at most once a second. Files that don't fit together, because they are just being written,
// change nothing. now is the wall clock.
func FromFiles(paths Files, read func(path string) ([]byte, error), now func() time.Time,
	log *slog.Logger,
) (Credentials, error) {
	f := &files{paths: paths, read: read, now: now, log: log, looked: time.Now()}
	var err error
	if f.seen, err = f.readAll(); err != nil {
		return nil, err
	}
	id, err := parseIdentity(f.seen)
	if err != nil {
		return nil, err
	}
	f.identity.Store(id)
	return f, nil
}

func (f *files) readAll() (all [3][]byte, err error) {
	for i, path := range [...]string{f.paths.Certificate, f.paths.Key, f.paths.Authorities} {
		if all[i], err = f.read(path); err != nil {
			return all, fmt.Errorf("certificates between nodes: %w", err)
		}
	}
	return all, nil
}

func parseIdentity(all [3][]byte) (*identity, error) {
	c, err := tls.X509KeyPair(all[0], all[1])
	if err != nil {
		return nil, fmt.Errorf("certificate and key between nodes: %w", err)
	}
	id := &identity{certificate: c, authorities: x509.NewCertPool()}
	if !id.authorities.AppendCertsFromPEM(all[2]) {
		return nil, errors.New("authorities between nodes: the file has no certificate")
	}
	return id, nil
}

// refresh looks at the files, unless another handshake does or just did: a disk that hangs holds up
// one handshake.
func (f *files) refresh() *identity {
	if f.looking.CompareAndSwap(false, true) {
		if time.Since(f.looked) >= filesInterval {
			f.look()
			f.looked = time.Now()
		}
		f.looking.Store(false)
	}
	return f.identity.Load()
}

func (f *files) look() {
	all, err := f.readAll()
	if err != nil {
		if !f.unread {
			f.log.Error("cannot read certificates between nodes, keeping the old ones",
				"error", err)
		}
		f.unread = true
		return
	}
	f.unread = false
	same := true
	for i := range all {
		same = same && bytes.Equal(all[i], f.seen[i])
	}
	if same {
		return
	}
	f.seen = all
	id, err := parseIdentity(all)
	if err != nil {
		f.log.Error("certificates between nodes changed and can't be used, keeping the old ones",
			"error", err)
		return
	}
	f.identity.Store(id)
	f.log.Info("certificates between nodes changed", "expires", id.certificate.Leaf.NotAfter)
}

func (f *files) certificate() (*tls.Certificate, error) { return &f.refresh().certificate, nil }

// verify asks for a server's certificate on both sides: every node is a server, and a client's
// certificate of the same authority opens nothing.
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
		return refuse(metrics.RefusedClock, "the certificate of %q is valid from %s to %s, and "+
			"here it is %s: it has to be renewed, or a clock is off", c.Subject.CommonName,
			c.NotBefore.UTC().Format(time.RFC3339), c.NotAfter.UTC().Format(time.RFC3339),
			now.UTC().Format(time.RFC3339))
	}
	return refuse(metrics.RefusedCertificate, "its certificate isn't trusted: %v", err)
}
