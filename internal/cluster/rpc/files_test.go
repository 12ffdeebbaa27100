package rpc_test

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io/fs"
	"log/slog"
	"math/big"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/rpc"
)

// disk holds an operator's files.
type disk struct {
	mu    sync.Mutex
	files map[string][]byte
	reads int
}

func (d *disk) read(path string) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reads++
	b, found := d.files[path]
	if !found {
		return nil, fs.ErrNotExist
	}
	return b, nil
}

func (d *disk) write(path string, b []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.files[path] = b
}

// testCA issues certificates.
type testCA struct {
	t    *testing.T
	key  ed25519.PrivateKey
	cert *x509.Certificate
	pem  []byte
}

func newTestCA(t *testing.T, name string) *testCA {
	t.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	o := &testCA{t: t, key: key}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now(), NotAfter: time.Now().Add(10000 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	o.cert = template
	der := o.sign(template, key)
	if o.cert, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	o.pem = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	return o
}

func (o *testCA) sign(template *x509.Certificate, key ed25519.PrivateKey) []byte {
	der, err := x509.CreateCertificate(nil, template, o.cert, key.Public(), o.key)
	if err != nil {
		o.t.Fatal(err)
	}
	return der
}

// issue returns the certificate and the key of a node.
func (o *testCA) issue(usage x509.ExtKeyUsage, life time.Duration) (cert, keyPEM []byte) {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		o.t.Fatal(err)
	}
	der := o.sign(&x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "a node"},
		NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(life),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{usage},
	}, key)
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		o.t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8})
}

var paths = rpc.Files{Certificate: "cert", Key: "key", Authorities: "ca"}

// withFiles has a node use an operator's files.
func withFiles(t *testing.T, d *disk) func(*rpc.Options) {
	return func(opt *rpc.Options) {
		c, err := rpc.FromFiles(paths, d.read, time.Now, opt.Logger)
		if err != nil {
			t.Fatal(err)
		}
		opt.Credentials = c
	}
}

func (o *testCA) disk(usage x509.ExtKeyUsage, life time.Duration) *disk {
	cert, key := o.issue(usage, life)
	return &disk{files: map[string][]byte{"cert": cert, "key": key, "ca": o.pem}}
}

// TestFileCredentialsReload checks that nodes with certificates from one CA connect and pick up changed files.
func TestFileCredentialsReload(t *testing.T) {
	const day = 24 * time.Hour
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		company := newTestCA(t, "company")
		ours, theirs := company.disk(x509.ExtKeyUsageServerAuth, day),
			company.disk(x509.ExtKeyUsageServerAuth, 1000*time.Hour)
		one := ps.start(1, "", withFiles(t, ours))
		two := ps.start(2, "", withFiles(t, theirs))
		probe := func() error {
			time.Sleep(2 * time.Second)
			defer synctest.Wait()
			return two.Probe(t.Context(), ps.address(1))
		}
		if err := probe(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(day)
		if err := probe(); err == nil || !strings.Contains(err.Error(), "renew it") {
			t.Errorf("expired certificate: got %v, want an error that says to renew it", err)
		}
		cert, key := company.issue(x509.ExtKeyUsageServerAuth, 1000*time.Hour)
		ours.write("cert", cert) // and not the key yet
		for range 3 {
			if err := probe(); err == nil {
				t.Error("a partially written key pair was used")
			}
		}
		if n := one.log.count("invalid inter-node certificates"); n != 1 {
			t.Errorf("partially written key pair was logged %d times, want 1", n)
		}
		ours.write("key", key)
		if err := probe(); err != nil {
			t.Errorf("handshake with the new certificate: %v", err)
		}
		ours.write("ca", newTestCA(t, "company").pem)
		if err := probe(); err == nil || one.log.count("is not trusted") != 1 {
			t.Errorf("an authority that is no longer trusted: %v", err)
		}
		delete(ours.files, "ca")
		_, _ = probe(), probe()
		if n := one.log.count("failed to read inter-node certificates"); n != 1 {
			t.Errorf("missing file was logged %d times, want 1", n)
		}
		time.Sleep(2 * time.Second)
		before := ours.reads
		for range 10 {
			_ = two.Probe(t.Context(), ps.address(1))
		}
		if n := ours.reads - before; n > 3 {
			t.Errorf("got %d file reads for 10 handshakes within a second, want at most 3", n)
		}
	})
}

// TestFileCredentialsRejectForeignCertificates checks that client certificates from the same CA and certificates
// derived from a secret are rejected.
func TestFileCredentialsRejectForeignCertificates(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		company := newTestCA(t, "company")
		one := ps.start(1, "", withFiles(t, company.disk(x509.ExtKeyUsageServerAuth, time.Hour)))
		client := ps.start(2, "", withFiles(t, company.disk(x509.ExtKeyUsageClientAuth, time.Hour)))
		secret := ps.start(3, "secret")
		for n, want := range map[*node]string{client: "rejected by peer", secret: "company"} {
			err := checkCall(t, n, 1, 1)
			if !errors.Is(err, rpc.ErrUnreachable) || !strings.Contains(err.Error(), want) {
				t.Errorf("a call: %v", err)
			}
		}
		synctest.Wait()
		if one.log.count("is not trusted") != 2 || secret.log.count(`issued by \"company\"`) != 1 {
			t.Errorf("logged\n%s\n%s", one.log.text.String(), secret.log.text.String())
		}
	})
}

func TestInvalidCredentialFiles(t *testing.T) {
	d := newTestCA(t, "company").disk(x509.ExtKeyUsageServerAuth, time.Hour)
	for path, whole := range d.files {
		for _, b := range [][]byte{nil, whole[:len(whole)/2], {}} {
			if b == nil {
				delete(d.files, path)
			} else {
				d.files[path] = b
			}
			if _, err := rpc.FromFiles(paths, d.read, time.Now, slog.Default()); err == nil {
				t.Errorf("%s with %d bytes was accepted, want an error", path, len(b))
			}
		}
		d.files[path] = whole
	}
}
