package sasl

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

// provider is an identity provider that signs tokens without the library under test.
type provider struct {
	key   ed25519.PrivateKey
	keyID string

	jwks      atomic.Pointer[string] // nil during an outage
	downloads atomic.Int32
}

func newProvider(t testing.TB) *provider {
	p := &provider{}
	p.rotate(t, "first")
	return p
}

var encode = base64.RawURLEncoding.EncodeToString

// rotate replaces the signing key. The JWKS also has keys that must be ignored.
func (p *provider) rotate(t testing.TB, keyID string) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	p.key, p.keyID = private, keyID
	p.jwks.Store(new(fmt.Sprintf(`{"keys": [{"kty": "future"}, {"kty": "oct", "kid": "shared", "k": "c2VjcmV0"},
		{"kty": "OKP", "crv": "Ed25519", "kid": "encryption", "use": "enc", "x": %[2]q},
		{"kty": "OKP", "crv": "Ed25519", "kid": %[1]q, "x": %[2]q}]}`, keyID, encode(public))))
}

func (p *provider) config() config.Map {
	return config.Map{
		"sasl.oauthbearer.jwks.endpoint.url": "file:///jwks.json",
		"sasl.oauthbearer.expected.issuer":   "issuer", "sasl.oauthbearer.expected.audience": "kafka,other",
	}
}

func (p *provider) options() Options {
	o := testOptions()
	o.ReadFile = func(string) ([]byte, error) {
		p.downloads.Add(1)
		if jwks := p.jwks.Load(); jwks != nil {
			return []byte(*jwks), nil
		}
		return nil, errors.New("outage")
	}
	return o
}

type claims = map[string]any

func validClaims() claims {
	now := time.Now().Unix()
	return claims{"sub": "alice", "iss": "issuer", "aud": []string{"x", "kafka"}, "iat": now, "exp": now + 600}
}

func signingInput(t testing.TB, algorithm, keyID string, c claims) string {
	payload, err := json.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	return encode(fmt.Appendf(nil, `{"alg": %q, "kid": %q}`, algorithm, keyID)) + "." + encode(payload)
}

func (p *provider) sign(t testing.TB, c claims) string { return p.signAs(t, p.keyID, c) }

func (p *provider) signAs(t testing.TB, keyID string, c claims) string {
	input := signingInput(t, "EdDSA", keyID, c)
	return input + "." + encode(ed25519.Sign(p.key, []byte(input)))
}

func bearer(token string) []byte { return []byte("n,,\x01auth=Bearer " + token + "\x01\x01") }

// start runs a server until the test ends and returns a function that sends it a message.
func (p *provider) start(t *testing.T, overrides config.Map) func([]byte) Step {
	cfg := p.config()
	maps.Copy(cfg, overrides)
	s, m := newMechanism(t, OAuthBearer, cfg, p.options())
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	return func(message []byte) Step { return m.NewExchange(netip.Addr{}).Next(t.Context(), nil, message) }
}

func TestOAuthBearer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProvider(t)
		now := time.Now().Unix()
		send := p.start(t, nil)
		with := func(name string, value any) string {
			c := validClaims()
			if value == nil {
				delete(c, name)
			} else {
				c[name] = value
			}
			return p.sign(t, c)
		}
		withHMAC := func(keyID string, key []byte) string {
			input := signingInput(t, "HS256", keyID, validClaims())
			mac := hmac.New(sha256.New, key)
			mac.Write([]byte(input))
			return input + "." + encode(mac.Sum(nil))
		}
		valid := p.sign(t, validClaims())
		for name, message := range map[string][]byte{
			"valid":             bearer(valid),
			"no key ID":         bearer(p.signAs(t, "", validClaims())),
			"single audience":   bearer(with("aud", "other")),
			"within clock skew": bearer(with("nbf", now+29)),
			"extensions":        []byte("n,a=alice,\x01host=h\x01auth=bearer  " + valid + "\x01x=y\x01\x01"),
		} {
			if step := send(message); nameOf(step) != "alice" || step.Identity.Expires.Unix() != now+600 {
				t.Errorf("%s: got %+v", name, step)
			}
		}
		for name, token := range map[string]string{
			"CVE-2026-33557: unsigned":        signingInput(t, "none", "first", validClaims()) + ".",
			"CVE-2026-110985: foreign key":    newProvider(t).sign(t, validClaims()),
			"CVE-2026-110952: other issuer":   with("iss", "evil"),
			"CVE-2026-110952: no issuer":      with("iss", nil),
			"CVE-2026-110952: other audience": with("aud", "billing"),
			"CVE-2026-110952: no audience":    with("aud", nil),
			"public key as the HMAC secret":   withHMAC("first", p.key.Public().(ed25519.PublicKey)),
			"symmetric key from the JWKS":     withHMAC("shared", []byte("secret")),
			"encryption key":                  p.signAs(t, "encryption", validClaims()),
			"expired":                         with("exp", now-31),
			"no expiry":                       with("exp", nil),
			"not valid yet":                   with("nbf", now+31),
			"no subject":                      with("sub", nil),
			"subject that is not a string":    with("sub", 7),
			"not a JWT":                       "opaque",
		} {
			step := send(bearer(token))
			if step.Identity != nil || string(step.Challenge) != invalidToken || strings.Contains(step.Err.Reason, token) {
				t.Errorf("%s: got %+v", name, step)
			}
		}
		for name, message := range map[string][]byte{
			"other authorization ID": []byte("n,a=admin,\x01auth=Bearer " + valid + "\x01\x01"),
			"other scheme":           []byte("n,,\x01auth=Basic " + valid + "\x01\x01"),
			"too large":              bearer(with("groups", strings.Repeat("x", maxMessageBytes))),
		} {
			if step := send(message); step.Identity != nil || step.Err == nil {
				t.Errorf("%s: got %+v", name, step)
			}
		}

		send = p.start(t, config.Map{
			"listener.name.l.oauthbearer.sasl.oauthbearer.sub.claim.name": "azp",
			"sasl.oauthbearer.expected.audience":                          "", "sasl.oauthbearer.allow.unverified.audience": "true",
		})
		c := validClaims()
		c["azp"], c["aud"] = "orders", "billing"
		if step := send(bearer(p.sign(t, c))); nameOf(step) != "orders" {
			t.Errorf("with another subject claim and any audience: got %+v", step)
		}
	})
}

func TestJWKSRefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProvider(t)
		send := p.start(t, nil)
		check := func(event, token string, accepted bool, downloads int32) {
			t.Helper()
			synctest.Wait()
			if step := send(bearer(token)); (step.Err == nil) != accepted || p.downloads.Load() != downloads {
				t.Errorf("%s: got error %v after %d downloads, want %d", event, step.Err, p.downloads.Load(), downloads)
			}
		}
		old := p.sign(t, validClaims())
		p.rotate(t, "second")
		check("new key", p.sign(t, validClaims()), true, 2)
		check("withdrawn key", old, false, 2)
		time.Sleep(minRefreshInterval)
		for i := range 20 {
			check("forged key ID", p.signAs(t, fmt.Sprint(i), validClaims()), false, 3)
		}
		p.jwks.Store(nil)
		time.Sleep(time.Hour)
		check("outage", p.sign(t, validClaims()), true, 4)
		p.jwks.Store(new(`{"keys": []}`))
		time.Sleep(minRefreshInterval)
		check("empty JWKS", p.sign(t, validClaims()), true, 5)
		old = p.sign(t, validClaims())
		p.rotate(t, "third")
		time.Sleep(minRefreshInterval)
		check("key withdrawn during the outage", old, false, 6)
	})
}

func TestJWKSOverHTTP(t *testing.T) {
	p := newProvider(t)
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if p.downloads.Add(1) < 3 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = io.WriteString(w, *p.jwks.Load())
	})
	plaintext, untrusted := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer plaintext.Close()
	defer untrusted.Close()
	cfg, o := p.config(), testOptions()
	o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	cfg["sasl.oauthbearer.jwks.endpoint.url"], cfg["sasl.oauthbearer.jwks.endpoint.retry.backoff.ms"] = plaintext.URL, "1"
	_, m := newMechanism(t, OAuthBearer, cfg, o)
	if step := m.NewExchange(netip.Addr{}).Next(t.Context(), nil, bearer(p.sign(t, validClaims()))); step.Err != nil || p.downloads.Load() != 3 {
		t.Errorf("got error %v after %d downloads", step.Err, p.downloads.Load())
	}
	cfg["sasl.enabled.mechanisms"], cfg["sasl.oauthbearer.jwks.endpoint.url"] = OAuthBearer, untrusted.URL
	cfg["sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms"] = "0"
	if _, err := NewServer(t.Context(), cfg, "L", o); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("with an untrusted certificate: %v", err)
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: untrusted.Certificate().Raw})
	cfg["sasl.jaas.config"] = OAuthBearerLoginModule + " required ssl.truststore.certificates=" + QuoteJAAS(string(ca)) + ";"
	if _, err := NewServer(t.Context(), cfg, "L", o); err != nil {
		t.Errorf("with a truststore: %v", err)
	}
}
