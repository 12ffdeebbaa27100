package certs

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

// enterSetups changes to a directory with the files that testdata/setups.sh wrote.
func enterSetups(t *testing.T) {
	archive := must(zip.OpenReader("testdata/setups.zip"))
	defer archive.Close()
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", archive); err != nil {
		t.Fatal(err)
	}
}

// deviations has a part of the error of each setup that only Kafka accepts, and "<nil>" for each that only Jocko does.
var deviations = map[string]string{
	"client sha1":             `"CN=sha1,O=Example" is signed with SHA-1, which can be forged: reissue`,
	"client sha224":           "is signed with an unsupported algorithm",
	"client pss-long-salt":    "is signed with an unsupported algorithm",
	"client odd-uri":          "cannot parse URI",
	"client under-server-ca":  "reissue it or its CA",
	"root violated-root":      `the name constraints of "CN=violated-root,O=Example" do not permit`,
	"pinned expired-root":     "has expired",
	"keystore ed448.p12":      "entry 2: unsupported key: replace it",
	"keystore pss-key.p12":    "entry 2: unsupported key: replace it",
	"truststore rejected.crt": "block 1 (TRUSTED CERTIFICATE): marked as rejected",

	"client ed25519":            "<nil>",
	"keystore AES-192-CBC.p12":  "<nil>",
	"keystore DES-EDE3-CBC.p12": "<nil>",
	"keystore NONE.p12":         "<nil>",
	"keystore unordered.pem":    "<nil>",
}

func TestSetupsMatchKafka(t *testing.T) {
	rows := vectors(t, "setups.tsv")
	enterSetups(t)
	for _, protocol := range []string{"TLSv1.2", "TLSv1.3"} {
		for _, row := range rows {
			name, kafkaAccepts := row[0], row[3] == "accepted"
			s, err := newServer(properties(rows[0][1]+" "+row[1]), io.Discard)
			if err == nil {
				client := must(NewClient(properties(rows[0][2]+" "+row[2]+" protocol="+protocol), nil))
				_, err = connect(t, s, client.configFor("localhost"))
			}
			want, deviates := deviations[name]
			if agrees := (err == nil) == kafkaAccepts; agrees == deviates || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s with %s: Kafka %s it; got %v, want %q", name, protocol, row[3], err, want)
			}
		}
	}
}

func TestOddEntriesAreNamed(t *testing.T) {
	enterSetups(t)
	writeFile(t, "two-keys.pem", append(must(os.ReadFile("expired.pem")), must(os.ReadFile("broker.pem"))...))
	for text, want := range map[string][]string{
		"keystore.location=plain.jks truststore.location=ca.crt": nil,
		"keystore.location=plain.bc.p12":                         nil,
		"keystore.location=odd-entries.jceks":                    {`"aes"`, `"hmac"`, `"brainpool"`, `"a-ed448"`},
		"keystore.location=odd-entries.p12":                      {`"aes"`, `"hmac"`, `"brainpool"`, `"a-ed448"`},
		"keystore.location=unrelated.p12":                        {"CN=v1-root"},
		"keystore.location=two-keys.pem":                         {"block 1 (PRIVATE KEY)", "block 2 (CERTIFICATE)"},
		"truststore.location=odd-entries.jks":                    {`"brainpool"`, `"expired-root"`},
		"truststore.location=with-issuer.p12":                    {`"CN=ca,O=Example" is not marked as trusted`},
		"truststore.location=public-key.crt":                     {"PUBLIC KEY"},
	} {
		cfg := properties("keystore.location=broker.pem keystore.password=secret truststore.password=secret " + text)
		var log bytes.Buffer
		must(newServer(cfg, &log)).Reload(cfg)
		var notes []string
		must(NewClient(cfg, func(note string) { notes = append(notes, note) }))
		if len(notes) != len(want) || strings.Count(log.String(), "level=WARN") != len(want) {
			t.Errorf("%s: want %d warnings; the client has %q, and the broker:\n%s", text, len(want), notes, &log)
		}
		for _, name := range want {
			if !strings.Contains(fmt.Sprint(notes), name) {
				t.Errorf("%s: %s is not in %q", text, name, notes)
			}
		}
	}
}

// A file that is still being written must not pass for one with fewer entries.
func TestTruncatedStoresAreRejected(t *testing.T) {
	enterSetups(t)
	for _, name := range []string{"odd-entries.jceks", "odd-entries.p12", "odd-entries.bc.p12"} {
		data := must(os.ReadFile(name))
		for size := range data {
			if _, _, err := parseTruststore(data[:size], "secret"); err == nil {
				t.Fatalf("%s: accepted %d of %d bytes", name, size, len(data))
			}
		}
	}
}

// An IP address is not sent in the handshake, and never matches a common name.
func TestClientVerifiesAddress(t *testing.T) {
	ca := must(NewAuthority("ca", time.Hour))
	trust := config.Map{"ssl.truststore.certificates": string(ca.Certificate)}
	for _, tc := range []struct {
		host string
		cfg  config.Map
		ok   bool
	}{{"127.0.0.1", trust, true}, {"127.0.0.2", trust, false}, {"localhost", trust, false}, {"127.0.0.1", config.Map{}, false}} {
		pair := must(ca.Issue("127.0.0.1", time.Hour, tc.host))
		server := httptest.NewUnstartedServer(http.NotFoundHandler())
		server.TLS = must(newServer(config.Map{"ssl.keystore.certificate.chain": string(pair.Keystore())}, io.Discard)).TLSConfig()
		server.StartTLS()
		client := must(NewClient(tc.cfg, nil))
		conn, dialErr := client.Dial(t.Context(), "tcp", server.Listener.Addr().String(), "127.0.0.1")
		if dialErr == nil {
			conn.Close()
		}
		response, httpErr := (&http.Client{Transport: client.Transport(nil)}).Get(server.URL)
		if httpErr == nil {
			response.Body.Close()
		}
		if (dialErr == nil) != tc.ok || (httpErr == nil) != tc.ok {
			t.Errorf("%+v: got %v and %v", tc, dialErr, httpErr)
		}
		server.Close()
	}
}
