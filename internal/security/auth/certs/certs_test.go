package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// properties parses space-separated key=value pairs. "ssl." is implied, and @ refers to a file in testdata.
func properties(text string) config.Map {
	m := config.Map{}
	for _, pair := range strings.Fields(text) {
		key, value, _ := strings.Cut(pair, "=")
		if !strings.HasPrefix(key, "listener.") {
			key = "ssl." + key
		}
		m[key] = strings.Replace(value, "@", "testdata/", 1)
	}
	return m
}

const pemKeystore = "keystore.location=@chain.pem key.location=@broker-key.pem "

func newServer(cfg config.Map, log io.Writer) (*Server, error) {
	return NewServer(ServerOptions{Listener: "EXTERNAL", Log: slog.New(slog.NewTextHandler(log, nil))}, cfg)
}

// connect runs a handshake with localhost as the server's name and returns the client's state.
func connect(t *testing.T, s *Server, client *tls.Config) (tls.ConnectionState, error) {
	t.Helper()
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	served := make(chan error, 1)
	go func() {
		nc := must(l.Accept())
		defer nc.Close()
		_, err := tls.Server(nc, s.TLSConfig()).Write([]byte{1})
		served <- err
	}()
	client = client.Clone()
	if client.ServerName == "" {
		client.ServerName = "localhost"
	}
	nc := must(net.Dial("tcp", l.Addr().String()))
	conn := tls.Client(nc, client)
	_, err := conn.Read(make([]byte, 1)) // also receives the session ticket
	nc.Close()
	return conn.ConnectionState(), errors.Join(err, <-served)
}

// The client trusts only the root, so the server must also send the intermediate.
func TestKeystoreFormats(t *testing.T) {
	client := must(ClientConfig(properties("truststore.location=@root.pem")))
	oneLine := func(name string) string { return strings.ReplaceAll(string(readTestdata(t, name)), "\n", " ") }
	combined := filepath.Join(t.TempDir(), "combined")
	writeFile(t, combined, slices.Concat(readTestdata(t, "intermediate.pem"), readTestdata(t, "key-aes.pem"),
		readTestdata(t, "broker.pem")))
	for i, cfg := range []config.Map{
		properties(pemKeystore),
		properties("keystore.location=@chain.pem key.location=@key-pkcs1.pem"),
		properties("keystore.location=@chain.pem key.location=@key-3des.pem key.password=key-secret"),
		{"ssl.keystore.location": combined, "ssl.key.password": "key-secret"},
		{"ssl.keystore.certificate.chain": oneLine("chain.pem"), "ssl.keystore.key": oneLine("broker-key.pem")},
		properties("keystore.location=@openssl.p12 keystore.password=store-secret keystore.type=JKS"),
		properties("keystore.location=@legacy.p12 keystore.password=store-secret"),
		properties("keystore.location=@keytool.p12 keystore.password=store-secret key.password=store-secret"),
		properties("keystore.location=@keystore.jks keystore.password=store-secret key.password=key-secret"),
		properties("keystore.location=@missing listener.name.external.ssl.keystore.location=@openssl.p12 keystore.password=store-secret"),
	} {
		s, err := newServer(cfg, io.Discard)
		if err == nil {
			_, err = connect(t, s, client)
		}
		if err != nil {
			t.Errorf("keystore %d: %v", i, err)
		}
	}
}

func TestTruststoreFormats(t *testing.T) {
	for _, tc := range []struct{ file, password, want string }{
		{"root.pem", "", "root"},
		{"chain.pem", "", "broker intermediate"},
		{"truststore.p12", "store-secret", "root"},
		{"truststore.jks", "store-secret", "root"},
		{"truststore.jks", "", "root"},
		// The issuers of a keystore's own certificate are not trusted.
		{"keystore.jks", "store-secret", "broker root"},
		{"keytool.p12", "store-secret", "broker root"},
		{"openssl.p12", "store-secret", "broker"},
	} {
		trusted, _, err := parseTruststore(readTestdata(t, tc.file), tc.password)
		var names []string
		for _, c := range trusted {
			names = append(names, c.Subject.CommonName)
		}
		slices.Sort(names)
		if err != nil || strings.Join(names, " ") != tc.want {
			t.Errorf("%s: got %v, %v; want %s", tc.file, names, err, tc.want)
		}
	}
}

func TestInvalidConfigsNameTheKey(t *testing.T) {
	for text, want := range map[string]string{
		"":                             "has no certificate: set ssl.keystore.location",
		"keystore.location=@missing":   "ssl.keystore.location: ",
		"keystore.location=@":          "not a regular file",
		"keystore.location=@names.tsv": "not in PEM, PKCS12 or JKS format",
		"keystore.location=@chain.pem": "contains no private key",
		"key.location=@broker-key.pem": "ssl.key.location testdata/broker-key.pem is set without a certificate",

		"listener.name.external.ssl.keystore.location=@truststore.jks":                    "listener.name.external.ssl.keystore.location testdata/truststore.jks: contains no private key",
		"keystore.location=@root.pem key.location=@broker-key.pem":                        "no certificate matches the private key",
		"keystore.location=@chain.pem key.location=@key-aes.pem":                          "ssl.key.password is not set",
		"keystore.location=@chain.pem key.location=@key-aes.pem key.password=bad-secret":  "ssl.key.password is wrong",
		"keystore.location=@chain.pem key.location=@key-legacy.pem key.password=a-secret": "legacy PEM encryption",
		"keystore.location=@openssl.p12 keystore.password=bad-secret":                     "ssl.keystore.password is wrong",
		"keystore.location=@keystore.jks keystore.password=bad-secret":                    "ssl.keystore.password is wrong",
		"keystore.location=@keystore.jks keystore.password=store-secret":                  "ssl.key.password",

		pemKeystore + "keystore.key=a-secret":                                              "are both set",
		pemKeystore + "client.auth=required":                                               "ssl.client.auth is required, but there is no truststore",
		pemKeystore + "truststore.location=@broker-key.pem":                                "contains no certificate",
		pemKeystore + "truststore.location=@truststore.jks truststore.password=bad-secret": "ssl.truststore.password is wrong",
		pemKeystore + "truststore.location=@truststore.p12":                                "ssl.truststore.password is missing or wrong",
		pemKeystore + "enabled.protocols=TLSv1.1":                                          "ssl.enabled.protocols: must include",
		pemKeystore + "enabled.protocols=TLS1.3":                                           "ssl.enabled.protocols: unknown protocol",
		pemKeystore + "cipher.suites=AES128-SHA":                                           "ssl.cipher.suites: unknown cipher suite",
		pemKeystore + "cipher.suites=TLS_RSA_WITH_RC4_128_SHA":                             "ssl.cipher.suites: no supported cipher suite",
		pemKeystore + "principal.mapping.rules=RULE:x":                                     "ssl.principal.mapping.rules: invalid rule",
	} {
		_, err := newServer(properties(text), io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "-secret") {
			t.Errorf("%s: got %v, want %q and no password", text, err, want)
		}
	}
}

func TestProtocolsAndCipherSuites(t *testing.T) {
	const suite = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
	for _, tc := range []struct{ server, client, want, warning string }{
		{"", "", "TLS 1.3", ""},
		{"", "protocol=TLSv1.2", "TLS 1.2", ""},
		{"enabled.protocols=TLSv1.2,TLSv1.1", "", "TLS 1.2", "TLSv1.1 is insecure"},
		{"enabled.protocols=TLSv1.3", "enabled.protocols=TLSv1.2", "failure", ""},
		{"cipher.suites=TLS_DHE_RSA_WITH_AES_128_GCM_SHA256," + suite, "", "TLS 1.2 " + suite, "TLS_DHE_RSA"},
		{"cipher.suites=TLS_AES_256_GCM_SHA384", "", "TLS 1.3", "only be enabled together"},
		{"cipher.suites=TLS_AES_256_GCM_SHA384", "protocol=TLSv1.2", "failure", ""},
	} {
		var log bytes.Buffer
		s := must(newServer(properties(pemKeystore+tc.server), &log))
		got := "failure"
		if state, err := connect(t, s, must(ClientConfig(properties("truststore.location=@root.pem "+tc.client)))); err == nil {
			got = tls.VersionName(state.Version) + " " + tls.CipherSuiteName(state.CipherSuite)
		}
		if !strings.HasPrefix(got, tc.want) || !strings.Contains(log.String(), tc.warning) {
			t.Errorf("%+v: got %s and the log %s", tc, got, &log)
		}
	}
}

func TestClientVerifiesServer(t *testing.T) {
	s := must(newServer(properties(pemKeystore), io.Discard))
	other := must(NewAuthority("other", time.Hour))
	for _, tc := range []struct {
		cfg config.Map
		ok  bool
	}{
		{properties("truststore.location=@root.pem"), false},
		{properties("truststore.location=@root.pem endpoint.identification.algorithm="), true},
		{config.Map{"ssl.truststore.certificates": string(other.Certificate), "ssl.endpoint.identification.algorithm": ""}, false},
	} {
		client := must(ClientConfig(tc.cfg))
		client.ServerName = "wrong.example"
		if _, err := connect(t, s, client); (err == nil) != tc.ok {
			t.Errorf("%v: %v", tc.cfg, err)
		}
	}
}

// pki is a CA with the files of a listener that requires client certificates.
type pki struct {
	*Authority
	cfg                          config.Map
	certificate, key, truststore string
}

func newPKI(t *testing.T) *pki {
	dir := t.TempDir()
	p := &pki{
		Authority:   must(NewAuthority("ca", 48*time.Hour)),
		certificate: filepath.Join(dir, "tls.crt"), key: filepath.Join(dir, "tls.key"), truststore: filepath.Join(dir, "ca.crt"),
	}
	p.cfg = config.Map{
		"ssl.keystore.location": p.certificate, "ssl.key.location": p.key, "ssl.truststore.location": p.truststore,
		"ssl.client.auth": "required",
	}
	p.install(t, must(p.Issue("first", time.Hour, "localhost")))
	writeFile(t, p.truststore, p.Certificate)
	return p
}

func (p *pki) install(t *testing.T, pair KeyPair) {
	writeFile(t, p.certificate, pair.Certificate)
	writeFile(t, p.key, pair.Key)
}

// client returns a client that always presents pair, even if the server does not list its issuer.
func (p *pki) client(pair KeyPair) *tls.Config {
	c := must(ClientConfig(config.Map{
		"ssl.truststore.certificates":    string(p.Certificate),
		"ssl.keystore.certificate.chain": string(pair.Certificate), "ssl.keystore.key": string(pair.Key),
	}))
	if len(c.Certificates) > 0 {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.Certificates[0], nil }
	}
	return c
}

func writeFile(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestClientCertificateMustPermitLogins(t *testing.T) {
	p := newPKI(t)
	s := must(newServer(p.cfg, io.Discard))
	keyUsage := asn1.ObjectIdentifier{2, 5, 29, 15}
	certType := asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}
	for name, tc := range map[string]struct {
		id       asn1.ObjectIdentifier
		bits     byte
		admitted bool
	}{
		"unrestricted":              {asn1.ObjectIdentifier{1, 2, 3}, 0, true},
		"signatures and encryption": {keyUsage, 0xa0, true},
		"encryption":                {keyUsage, 0x20, false},
		"non-repudiation":           {keyUsage, 0x40, false},
		"no usage":                  {keyUsage, 0, false},
		"client and server":         {certType, 0xc0, true},
		"server":                    {certType, 0x40, false},
	} {
		value := must(asn1.Marshal(asn1.BitString{Bytes: []byte{tc.bits}, BitLength: 8}))
		issued := must(generate(&x509.Certificate{
			Subject: pkix.Name{CommonName: "a"}, NotAfter: time.Now().Add(time.Hour),
			ExtraExtensions: []pkix.Extension{{Id: tc.id, Value: value}},
		}, p.Authority))
		if _, err := connect(t, s, p.client(issued.KeyPair)); (err == nil) != tc.admitted {
			t.Errorf("%s: got %v, want admitted=%v", name, err, tc.admitted)
		}
	}
}

func TestClientAuth(t *testing.T) {
	p := newPKI(t)
	clients := map[string]KeyPair{
		"anonymous": {}, "trusted": must(p.Issue("a", time.Hour)), "expired": must(p.Issue("a", -time.Minute)),
		"untrusted": must(must(NewAuthority("ca", time.Hour)).Issue("a", time.Hour)),
	}
	const all, prefixed = "anonymous expired trusted untrusted", "listener.name.external.ssl.client.auth"
	for _, tc := range []struct {
		opt             ServerOptions
		key, mode, want string
	}{
		{ServerOptions{}, "ssl.client.auth", "none", all},
		{ServerOptions{}, "ssl.client.auth", "requested", "anonymous trusted"},
		{ServerOptions{}, "ssl.client.auth", "required", "trusted"},
		{ServerOptions{}, prefixed, "none", all},
		{ServerOptions{PrefixedClientAuth: true}, "ssl.client.auth", "required", all},
		{ServerOptions{PrefixedClientAuth: true}, prefixed, "required", "trusted"},
		{ServerOptions{DeferClientAuth: true}, prefixed, "required", "anonymous trusted"},
	} {
		cfg := maps.Clone(p.cfg)
		cfg[tc.key] = tc.mode
		tc.opt.Listener, tc.opt.Log = "EXTERNAL", slog.New(slog.DiscardHandler)
		s := must(NewServer(tc.opt, cfg))
		var admitted []string
		for _, name := range slices.Sorted(maps.Keys(clients)) {
			if _, err := connect(t, s, p.client(clients[name])); err == nil {
				admitted = append(admitted, name)
			}
		}
		if got := strings.Join(admitted, " "); got != tc.want {
			t.Errorf("%+v: admitted %s", tc, got)
		}
	}
}

func TestReload(t *testing.T) {
	p := newPKI(t)
	var log bytes.Buffer
	s, client := must(newServer(p.cfg, &log)), p.client(must(p.Issue("alice", time.Hour)))
	poll := func(step, subject string, errorLines int, failing bool) {
		t.Helper()
		s.Reload(p.cfg)
		state, err := connect(t, s, client)
		if err != nil {
			t.Fatalf("%s: %v", step, err)
		}
		leaf := state.PeerCertificates[0]
		if leaf.Subject.CommonName != subject || !s.Expiry().Keystore.Equal(leaf.NotAfter) {
			t.Errorf("%s: serving %s until %v, want %s until %v", step, leaf.Subject, s.Expiry(), subject, leaf.NotAfter)
		}
		if strings.Count(log.String(), "level=ERROR") != errorLines || s.ReloadFailing() != failing {
			t.Errorf("%s: failing is %v, want %v and %d errors in:\n%s", step, s.ReloadFailing(), failing, errorLines, &log)
		}
	}
	second := must(p.Issue("second", 2*time.Hour, "localhost"))
	writeFile(t, p.certificate, second.Certificate)
	poll("certificate replaced before its key", "first", 0, false)
	writeFile(t, p.key, second.Key)
	poll("key replaced", "second", 0, false)

	writeFile(t, p.truststore, slices.Concat(p.Certificate, second.Certificate[:100]))
	poll("truncated truststore", "second", 0, false)
	poll("still truncated", "second", 1, true)
	poll("logged only once", "second", 1, true)
	writeFile(t, p.truststore, p.Certificate)
	poll("restored", "second", 1, false)

	p.install(t, must(p.Issue("expired", -time.Minute, "localhost")))
	poll("expired replacement", "second", 1, false)
	poll("still expired", "second", 2, true)

	// Kubernetes points links at a new directory, whose files may have any modification time.
	next := newPKI(t)
	next.install(t, must(p.Issue("linked", time.Hour, "localhost")))
	for link, target := range map[string]string{p.certificate: next.certificate, p.key: next.key} {
		if err := errors.Join(os.Remove(link), os.Chtimes(target, time.Time{}, time.Unix(1, 0)), os.Symlink(target, link)); err != nil {
			t.Fatal(err)
		}
	}
	poll("links swapped", "linked", 2, false)
}

func TestResumptionEndsWithTheTruststore(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		p, other := newPKI(t), must(NewAuthority("other", time.Hour))
		s, client := must(newServer(p.cfg, io.Discard)), p.client(must(p.Issue("alice", time.Hour)))
		client.MaxVersion, client.ClientSessionCache = version, tls.NewLRUClientSessionCache(1)
		expect := func(step string, resumed bool) {
			t.Helper()
			s.Reload(p.cfg)
			if state, err := connect(t, s, client); err != nil || state.DidResume != resumed {
				t.Fatalf("%s, %s: resumed is %v, error %v", tls.VersionName(version), step, state.DidResume, err)
			}
		}
		expect("first connection", false)
		expect("unchanged files", true)
		writeFile(t, p.truststore, slices.Concat(p.Certificate, other.Certificate))
		expect("CA added", false)
		expect("unchanged again", true)
		writeFile(t, p.truststore, other.Certificate)
		s.Reload(p.cfg)
		if _, err := connect(t, s, client); err == nil {
			t.Errorf("%s: a client of a removed CA connected", tls.VersionName(version))
		}
	}
}

func TestCheck(t *testing.T) {
	p := newPKI(t)
	s := must(newServer(p.cfg, io.Discard))
	for _, tc := range []struct{ name, hosts, allow, want string }{
		{"first", "localhost other", "", ""},
		{"renamed", "localhost", "", "ssl.allow.dn.changes is false"},
		{"renamed", "localhost", "ssl.allow.dn.changes", ""},
		{"first", "other", "", "ssl.allow.san.changes is false"},
		{"first", "other", "ssl.allow.san.changes", ""},
	} {
		path := filepath.Join(t.TempDir(), "keystore.pem")
		writeFile(t, path, must(p.Issue(tc.name, 2*time.Hour, strings.Fields(tc.hosts)...)).Keystore())
		after, expiry := maps.Clone(p.cfg), s.Expiry()
		after["listener.name.external.ssl.keystore.location"], after["ssl.key.location"], after[tc.allow] = path, "", "true"
		if err := s.Check(p.cfg, after); (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%+v: %v", tc, err)
		}
		if s.Expiry() != expiry {
			t.Errorf("%+v: the change was applied", tc)
		}
	}
	writeFile(t, p.key, []byte("corrupt"))
	if err := s.Check(p.cfg, p.cfg); err != nil {
		t.Errorf("a corrupt file blocks unrelated changes: %v", err)
	}
}

// A corrupt file that replaces a good one must not crash the broker.
func FuzzStores(f *testing.F) {
	for _, name := range []string{"chain.pem", "key-pkcs1.pem", "keystore.jks", "truststore.jks", "legacy.p12", "openssl.p12"} {
		f.Add(readTestdata(f, name))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _, _ = parseTruststore(data, "")
		pairs, _, _ := parseKeystore(data, nil, "", "key-secret")
		for _, pair := range pairs {
			if _, err := parseCertificate(pair.Certificate[0]); err != nil {
				t.Error(err)
			}
		}
	})
}
