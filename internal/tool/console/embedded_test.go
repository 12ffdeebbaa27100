package console

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
	"github.com/travisjeffery/jocko/jockotest"
)

// An upgrade must not expose records on an admin port that other hosts can reach.
func TestEmbeddedIsEnabledOnlyWhereSafe(t *testing.T) {
	const withSASL = "listeners=PLAINTEXT://:9092,SASL_PLAINTEXT://:9093 sasl.enabled.mechanisms=PLAIN "
	const withKerberos = "listeners=PLAINTEXT://:9092,SASL_PLAINTEXT://:9093,SASL_SSL://:9094 sasl.enabled.mechanisms=GSSAPI "
	for settings, want := range map[string]string{
		"":                              "PLAINTEXT",
		"admin.listener=localhost:9680": "PLAINTEXT",
		"admin.listener=[::1]:9680":     "PLAINTEXT",
		"console.enable=false":          "disabled",
		"admin.listener=:9680":          "disabled",
		"admin.listener=0.0.0.0:9680":   "disabled",
		"admin.listener=kafka-1:9680":   "disabled",
		"admin.listener=:9680 admin.credentials.file=scrapers":                       "disabled",
		"admin.listener=:9680 listeners=SSL://:9093":                                 "disabled",
		"admin.listener=:9680 console.enable=true":                                   "PLAINTEXT",
		withSASL + "admin.listener=:9680":                                            "SASL_PLAINTEXT",
		withSASL + "admin.listener=:9680 console.listener.name=plaintext":            "disabled",
		withSASL + "admin.listener=:9680 listeners=SASL_PLAINTEXT://127.0.0.1:9093":  "disabled",
		withKerberos + "console.enable=true":                                         "disabled",
		withKerberos + "listener.name.sasl_ssl.sasl.enabled.mechanisms=GSSAPI,PLAIN": "SASL_SSL",
		"console.listener.name=other":                                                "error",
		"console.client.config=/missing":                                             "error",
	} {
		static := make(config.Map)
		for setting := range strings.FieldsSeq(settings) {
			key, value, _ := strings.Cut(setting, "=")
			static[key] = value
		}
		got := "error"
		s, err := NewEmbedded(config.NewBroker(static), EmbeddedOptions{
			Log:         slog.New(slog.DiscardHandler),
			NewRegistry: func(config.Map, time.Duration, certs.Warn) (*schemaregistry.Client, error) { return nil, nil },
		})
		if err == nil && s.disabled.Load() != nil {
			got = "disabled"
		} else if err == nil {
			got = s.listener.Name
		}
		if got != want {
			t.Errorf("%q: got %s (%v), want %s", settings, got, err, want)
		}
	}
}

func TestClusterWithTLSRejectsPlainHTTP(t *testing.T) {
	const remote, local = "192.0.2.1:1000", "127.0.0.1:1000"
	for _, c := range []struct {
		setting, url, peer, header string
		allowed                    bool
	}{
		{"console.enable=auto", "http://10.0.0.1/", remote, "", false},
		{"console.enable=true", "http://10.0.0.1/api/login", remote, "", false},
		{"console.enable=auto", "http://10.0.0.1/api/sso-begin", remote, "", false},
		{"console.enable=auto", "http://10.0.0.1/api/sso-finish", remote, "", false},
		{"console.enable=auto", "http://10.0.0.1/", local, "X-Forwarded-For", false},
		{"console.enable=auto", "http://10.0.0.1/", remote, "X-Forwarded-Proto", false},
		{"console.enable=auto", "http://localhost/", local, "", true}, // kubectl port-forward
		{"admin.ssl.enable=true", "https://10.0.0.1/", remote, "", true},
		{"console.behind.proxy=true", "http://10.0.0.1/", remote, "X-Forwarded-For", true},
		{"listeners=SASL_PLAINTEXT://:9092", "http://10.0.0.1/", remote, "", true},
	} {
		static := config.Map{"listeners": "SASL_PLAINTEXT://:9092,SASL_SSL://:9093", "sasl.enabled.mechanisms": "PLAIN", "admin.listener": ":9680"}
		key, value, _ := strings.Cut(c.setting, "=")
		static[key] = value
		s, err := NewEmbedded(config.NewBroker(static), EmbeddedOptions{
			NewRegistry: func(config.Map, time.Duration, certs.Warn) (*schemaregistry.Client, error) { return nil, nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		r, w := httptest.NewRequest(http.MethodGet, c.url, nil), httptest.NewRecorder()
		r.RemoteAddr = c.peer
		r.Header.Set(c.header, "https")
		newConsole(t, "", s.opt).ServeHTTP(w, r)
		if (w.Code != http.StatusForbidden) != c.allowed {
			t.Errorf("%+v: status %d", c, w.Code)
		}
	}
}

// storedKeys is the metadata of SCRAM users, by name.
type storedKeys struct {
	sasl.Credentials
	byUser map[string]string
}

func (s storedKeys) SCRAMCredential(user string, _ int8) *protocol.UserScramCredentialRecord {
	return &protocol.UserScramCredentialRecord{StoredKey: []byte(s.byUser[user])}
}

// The broker still accepts the session's password, as it does for a user that was deleted and created again.
func TestSessionEndsWithItsStoredKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.User("alice", "secret"))
		keys := storedKeys{byUser: map[string]string{}}
		mechanisms := []string{sasl.SCRAMSHA256, sasl.SCRAMSHA512, sasl.Plain}
		c := newConsole(t, b.Addr(), Options{
			Mechanisms: mechanisms, Client: []kgo.Opt{kgo.Dialer(b.Dial)},
			WatchUser: func(mechanism, user string) func() bool {
				return watchStoredKeys(func() sasl.Credentials { return keys }, mechanism, user)
			},
		})
		for _, mechanism := range mechanisms {
			alice := logInAs(c, mechanism, "alice", "secret")
			keys.byUser["bob"] += "changed"
			expect(t, send(c, "GET /api/topics", "", "Cookie", alice), 200, "")
			keys.byUser["alice"] += "changed"
			expect(t, send(c, "GET /api/topics", "", "Cookie", alice), 401, "not logged in")
		}
	})
}
