package interop

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/tier"
)

// Java and OpenSSL clients connect with certificates, and kafka-configs replaces the listener's keystore.
func TestMutualTLS(t *testing.T) {
	b, err := brokers.Start(t.Context(), kind(), brokers.Options{
		Dir: t.TempDir(), Heap: "512m", TLS: true, Config: map[string]string{"node.id": "1", "ssl.client.auth": "required"},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Kill()
	if err := wire.CreateTopic(t.Context(), b.Addr, "secure", 1, nil); err != nil {
		t.Fatal(err)
	}
	write := func(name string, data []byte, err error) string {
		t.Helper()
		path := filepath.Join(b.Dir, name)
		if err := errors.Join(err, os.WriteFile(path, data, 0o600)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	alice, err := b.CA.Issue("alice", time.Hour)
	keystore := write("alice.pem", alice.Keystore(), err)

	t.Run("kcat", func(t *testing.T) {
		tier.RequirePrograms(t, "kcat")
		kcat := func(args ...string) *exec.Cmd {
			return exec.Command("kcat", append(args, "-b", b.TLSAddr, "-t", "secure", "-X", "security.protocol=SSL",
				"-X", "ssl.ca.location="+b.Truststore(), "-X", "ssl.certificate.location="+keystore,
				"-X", "ssl.key.location="+keystore)...)
		}
		records := strings.Repeat(value(1)+"\n", 10_000)
		output(t, kcat("-P"), records)
		if got := output(t, kcat("-C", "-q", "-e"), ""); strings.TrimSpace(got) != strings.TrimSpace(records) {
			t.Errorf("consumed %d bytes, want the %d produced", len(got), len(records))
		}
	})

	t.Run("kafka-configs", func(t *testing.T) {
		renewed, err := b.CA.Issue("broker", time.Hour, "127.0.0.1", "localhost", "renewed")
		path := write("renewed.pem", renewed.Keystore(), err)
		properties := write("client.properties", fmt.Appendf(nil, "security.protocol=SSL\n"+
			"ssl.keystore.type=PEM\nssl.keystore.location=%s\nssl.truststore.type=PEM\nssl.truststore.location=%s\n",
			keystore, b.Truststore()), nil)
		tool(t, "", "configs", "--bootstrap-server", b.TLSAddr, "--command-config", properties, "--alter",
			"--entity-type", "brokers", "--entity-name", "1", "--add-config", "listener.name.ssl.ssl.keystore.location="+path)
		certificate, err := tls.X509KeyPair(alice.Certificate, alice.Key)
		if err != nil {
			t.Fatal(err)
		}
		client := &tls.Config{ServerName: "renewed", RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{certificate}}
		client.RootCAs.AppendCertsFromPEM(b.CA.Certificate)
		eventually(t, func() error {
			conn, err := tls.Dial("tcp", b.TLSAddr, client)
			if err == nil {
				conn.Close()
			}
			return err
		})
	})
}
