package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
)

// testPKI is a CA with a directory for its files.
type testPKI struct {
	*testing.T
	ca  *certs.Authority
	dir string
}

func newTestPKI(t *testing.T) *testPKI {
	ca, err := certs.NewAuthority("ca", 48*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return &testPKI{t, ca, t.TempDir()}
}

// keystore writes a new keystore and returns its path.
func (p *testPKI) keystore(file, name string, validity time.Duration) string {
	p.Helper()
	pair, err := p.ca.Issue(name, validity, "127.0.0.1")
	path := filepath.Join(p.dir, file)
	if err = errors.Join(err, vfs.WriteAtomic(vfs.OS(), path, pair.Keystore())); err != nil {
		p.Fatal(err)
	}
	return path
}

func (p *testPKI) brokerConfig() config.Map {
	return config.Map{
		"listeners": "SSL://127.0.0.1:0", "ssl.keystore.location": p.keystore("broker.pem", "broker", time.Hour),
		"ssl.truststore.certificates": string(p.ca.Certificate), "ssl.client.auth": "required",
	}
}

// clientConfig returns a client with a certificate for name, or without one if name is empty.
func (p *testPKI) clientConfig(name string) *tls.Config {
	p.Helper()
	properties := config.Map{"ssl.truststore.certificates": string(p.ca.Certificate)}
	if name != "" {
		properties["ssl.keystore.location"] = p.keystore("client.pem", name, time.Hour)
	}
	c, err := certs.ClientConfig(properties)
	if err != nil {
		p.Fatal(err)
	}
	return c
}

// expectCertificate checks that after a reload, the node presents a certificate that is valid for about that long.
func (p *testPKI) expectCertificate(n *runningNode, validity time.Duration) (expiry time.Time) {
	p.Helper()
	time.Sleep(reloadTime)
	conn, err := dialTLS(n, p.clientConfig("probe"))(testContext(p), "tcp", n.Addr())
	if err != nil {
		p.Fatal(err)
	}
	defer conn.Close()
	expiry = conn.(*tls.Conn).ConnectionState().PeerCertificates[0].NotAfter
	if got := time.Until(expiry).Round(time.Hour); got != validity {
		p.Fatalf("the served certificate is valid for %v, want %v", got, validity)
	}
	return expiry
}

// dialTLS returns a function that connects to the node with TLS.
func dialTLS(n *runningNode, c *tls.Config) dialFunc {
	c.ServerName = "127.0.0.1"
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		raw, err := n.dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		conn := tls.Client(raw, c)
		return conn, conn.HandshakeContext(ctx)
	}
}

func TestDynamicKeystore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newTestPKI(t)
		cfg, env := p.brokerConfig(), Env{FS: vfs.NewVolatile()}
		cfg["authorizer.class.name"], cfg["super.users"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "User:admin"
		cfg["ssl.principal.mapping.rules"] = "RULE:^CN=(.*)$/$1/L"
		n := run(t, env, cfg)
		admin := kadm.NewClient(client(t, n, kgo.Dialer(dialTLS(n, p.clientConfig("Admin")))))
		other := kadm.NewClient(client(t, n, kgo.Dialer(dialTLS(n, p.clientConfig("other")))))
		missing, second := filepath.Join(p.dir, "missing"), p.keystore("second.pem", "broker", 2*time.Hour)
		for _, tc := range []struct {
			as   *kadm.Client
			path string
			want error
		}{
			// CVE-2026-112375: the response must not reveal whether a file exists.
			{other, missing, kerr.ClusterAuthorizationFailed},
			{other, second, kerr.ClusterAuthorizationFailed},
			{admin, missing, kerr.InvalidRequest},
			{admin, p.keystore("renamed.pem", "renamed", time.Hour), kerr.InvalidRequest},
			{admin, second, nil},
		} {
			change := []kadm.AlterConfig{{Name: "listener.name.ssl.ssl.keystore.location", Value: &tc.path}}
			for _, alter := range brokerAlterFuncs(tc.as) {
				rs, err := alter(testContext(t), change, int32(n.store.Self()))
				if err != nil || !errors.Is(rs[0].Err, tc.want) {
					t.Errorf("%s: got %+v, %v; want %v", tc.path, rs, err, tc.want)
				}
			}
		}
		p.expectCertificate(n, 2*time.Hour)
		p.keystore("second.pem", "broker", 3*time.Hour)
		p.expectCertificate(n, 3*time.Hour)
		if _, err := admin.ListTopics(testContext(t)); err != nil {
			t.Errorf("after the reloads: %v", err)
		}

		// A restarted broker does not fall back to its static keystore.
		if err := errors.Join(n.Stop(), os.Remove(second)); err != nil {
			t.Fatal(err)
		}
		err := launch(t, env, cfg).awaitStartFailure(t)
		if !strings.Contains(err.Error(), "listener.name.ssl.ssl.keystore.location") {
			t.Errorf("startup failed with %v, want the name of the key", err)
		}
	})
}

func TestBrokenSecurityConfigStopsStartup(t *testing.T) {
	for key, cfg := range map[string]config.Map{
		"ssl.keystore.location":  {"listeners": "SSL://127.0.0.1:0"},
		"admin.ssl.enable":       {"admin.listener": "127.0.0.1:0", "admin.ssl.enable": "true"},
		"admin.credentials.file": {"admin.listener": "127.0.0.1:0", "admin.credentials.file": "/missing"},
	} {
		if err := newNode(t, Env{}, cfg).Run(testContext(t)); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%v: got %v, want an error that names %s", cfg, err, key)
		}
	}
}

func TestSecuredAdminEndpoint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, disk := newTestPKI(t), vfs.NewVolatile()
		replaceSecretFile(t, disk, "# monitoring\ntoken\nprometheus:pass:word\n")
		cfg := p.brokerConfig()
		cfg["admin.listener"], cfg["admin.ssl.enable"], cfg["admin.credentials.file"] = "127.0.0.1:0", "true", secretPath
		cfg["listener.name.admin.ssl.client.auth"], cfg["admin.pprof.enable"] = "required", "true"
		n := run(t, Env{FS: disk}, cfg)
		anonymous, known := p.clientConfig(""), p.clientConfig("prometheus")
		fetch := func(c *tls.Config, path, authorization string) (int, string) {
			rq, _ := http.NewRequestWithContext(testContext(t), http.MethodGet, "https://"+n.AdminAddr()+path, nil)
			if user, password, ok := strings.Cut(authorization, ":"); ok {
				rq.SetBasicAuth(user, password)
			} else if authorization != "" {
				rq.Header.Set("Authorization", authorization)
			}
			rsp, err := (&http.Transport{DialContext: n.dial, TLSClientConfig: c, DisableKeepAlives: true}).RoundTrip(rq)
			if err != nil {
				t.Fatal(err)
			}
			defer rsp.Body.Close()
			body, _ := io.ReadAll(rsp.Body)
			return rsp.StatusCode, string(body)
		}
		for _, tc := range []struct {
			client              *tls.Config
			path, authorization string
			want                int
		}{
			{anonymous, "/healthz", "", 200},
			{anonymous, "/readyz", "", 200},
			{anonymous, "/metrics", "Bearer token", 403},
			{known, "/metrics", "", 401},
			{known, exporterPath, "", 401},
			{known, "/debug/pprof/cmdline", "", 401},
			{known, "/healthz/../metrics", "", 401},
			{known, "/metrics", "Bearer toke", 401},
			{known, "/metrics", "Bearer # monitoring", 401},
			{known, "/metrics", "prometheus:pass", 401},
			{known, "/metrics", "bearer token", 200},
			{known, "/metrics", "prometheus:pass:word", 200},
		} {
			if code, _ := fetch(tc.client, tc.path, tc.authorization); code != tc.want {
				t.Errorf("%s with %q: got %d, want %d", tc.path, tc.authorization, code, tc.want)
			}
		}
		expiry := float64(p.expectCertificate(n, time.Hour).Unix())
		want := fmt.Sprintf(`jocko_tls_certificate_expiry_timestamp_seconds{listener="SSL",store="keystore"} %g`, expiry)
		if _, body := fetch(known, "/metrics", "Bearer token"); !strings.Contains(body, want) {
			t.Errorf("the metrics lack %s", want)
		}

		replaceSecretFile(t, disk, "replacement")
		time.Sleep(reloadTime)
		if code, _ := fetch(known, "/metrics", "Bearer token"); code != 401 {
			t.Errorf("the revoked token got status %d", code)
		}
		if code, _ := fetch(known, "/metrics", "Bearer replacement"); code != 200 {
			t.Errorf("the new token got status %d", code)
		}
	})
}

func TestMetadataLogIsPrivate(t *testing.T) {
	dir := t.TempDir()
	walk := func(visit func(path string, mode fs.FileMode) error) {
		t.Helper()
		err := filepath.Walk(filepath.Join(dir, raft.DirName), func(path string, info fs.FileInfo, err error) error {
			if err != nil {
				return err
			}
			return visit(path, info.Mode())
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, directory := range []string{"new", "existing"} {
		n := run(t, Env{FS: vfs.OSWithSpareSpace()}, config.Map{"log.dirs": dir, config.MetadataSnapshotBytes.Name: "1"})
		createTopic(t, n, directory)
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
		walk(func(path string, mode fs.FileMode) error {
			if mode&0o077 != 0 {
				t.Errorf("%s directory: %s has mode %v", directory, path, mode)
			}
			return os.Chmod(path, mode|0o055) // as an earlier version left it
		})
	}
}

// An administrator can use a restricted provider for a TLS secret, and cannot read anything through one.
func TestProvidersInDynamicConfigs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const class = "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
		const prefix = "listener.name.ssl.ssl.keystore."
		p := newTestPKI(t)
		cfg := p.brokerConfig()
		cfg["config.providers"] = "dir,any"
		cfg["config.providers.dir.class"] = class
		cfg["config.providers.any.class"] = class
		cfg["config.providers.dir.param.allowed.paths"] = p.dir
		n := run(t, Env{}, cfg)
		admin := kadm.NewClient(client(t, n, kgo.Dialer(dialTLS(n, p.clientConfig("admin")))))
		p.keystore("second.pem", "broker", 2*time.Hour)
		if err := os.WriteFile(filepath.Join(p.dir, "pin"), []byte("731946"), 0o600); err != nil {
			t.Fatal(err)
		}
		pin, keystore := "${dir:"+p.dir+":pin}", "${dir:"+p.dir+":second.pem}"
		for _, c := range []struct {
			set  config.Map
			want string
		}{
			{config.Map{"log.retention.ms": pin}, "only for a password"},
			{config.Map{prefix + "location": pin}, "only for a password"},
			{config.Map{"config.providers": "dir,mine", "config.providers.mine.class": class}, "alone can declare"},
			{config.Map{"config.providers.dir.param.allowed.paths": "/"}, "alone can declare"},
			{config.Map{prefix + "password": "${any:" + p.dir + ":pin}"}, "only if it has allowed.paths"},
			{config.Map{prefix + "password": "${dir:/etc:passwd}"}, "not within"},
			{config.Map{prefix + "key": "-----BEGIN " + pin + "-----"}, "the whole value"},
			{config.Map{prefix + "location": "", prefix + "certificate.chain": pin}, "Invalid TLS configuration"},
			{config.Map{
				"config.providers": "dir", "config.providers.dir.class": class,
				prefix + "location": "", prefix + "certificate.chain": keystore, prefix + "key": keystore,
			}, ""},
		} {
			var change []kadm.AlterConfig
			for name, value := range c.set {
				change = append(change, kadm.AlterConfig{Name: name, Value: &value})
			}
			rs, err := admin.AlterBrokerConfigs(testContext(t), change, int32(n.store.Self()))
			if err != nil || (rs[0].Err == nil) != (c.want == "") || !strings.Contains(rs[0].ErrMessage, c.want) ||
				strings.Contains(rs[0].ErrMessage, "731946") {
				t.Errorf("%v: got %+v, %v; want %q", c.set, rs, err, c.want)
			}
		}
		p.expectCertificate(n, 2*time.Hour)
		p.keystore("second.pem", "broker", 3*time.Hour)
		p.expectCertificate(n, 3*time.Hour)
	})
}
