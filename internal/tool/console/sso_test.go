package console

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/jockotest"
)

const testIssuer = "https://login.example.com"

var encodeBase64 = base64.RawURLEncoding.EncodeToString

// fakeProvider is an http.RoundTripper whose codes are the PKCE challenges that they were issued for. Its tokens last a
// minute, and a refresh token is valid once. The interop module tests a real provider.
type fakeProvider struct {
	key                     ed25519.PrivateKey
	authorizationEndpoint   string
	audience                string
	issued                  int
	claims                  string // JSON members that identify the user
	omitsRefreshToken       bool
	isRevoked, isOverloaded bool
}

func (p *fakeProvider) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	digest := sha256.Sum256([]byte(r.FormValue("code_verifier")))
	isValid := r.FormValue("code") == encodeBase64(digest[:]) || r.FormValue("refresh_token") == fmt.Sprint(p.issued)
	_, secret, _ := r.BasicAuth()
	switch {
	case p.isOverloaded:
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.Method == http.MethodGet:
		fmt.Fprintf(w, `{"issuer": %q, "authorization_endpoint": %q, "token_endpoint": "%[1]s/token",
			"authorization_response_iss_parameter_supported": true}`, testIssuer, p.authorizationEndpoint)
	case !isValid || p.isRevoked || secret != "secret" || r.FormValue("resource") != "urn:kafka":
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"error": "invalid_grant"}`)
	default:
		p.issued++
		response := map[string]any{"access_token": p.signToken(p.claims), "expires_in": 60}
		if !p.omitsRefreshToken {
			response["refresh_token"] = fmt.Sprint(p.issued)
		}
		_ = json.NewEncoder(w).Encode(response)
	}
	return w.Result(), nil
}

// signToken returns an access token with the given JSON members.
func (p *fakeProvider) signToken(claims string) string {
	input := encodeBase64([]byte(`{"alg": "EdDSA"}`)) + "." + encodeBase64(fmt.Appendf(nil,
		`{%s, "iss": %q, "aud": %q, "iat": 1, "exp": %d}`, claims, testIssuer, p.audience, time.Now().Unix()+60))
	return input + "." + encodeBase64(ed25519.Sign(p.key, []byte(input)))
}

func newSignOnConsole(t *testing.T, options ...jockotest.Option) (*Console, *fakeProvider) {
	public, private, _ := ed25519.GenerateKey(nil)
	jwks := filepath.Join(t.TempDir(), "jwks.json")
	keys := fmt.Appendf(nil, `{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": %q}]}`, encodeBase64(public))
	if err := os.WriteFile(jwks, keys, 0o600); err != nil {
		t.Fatal(err)
	}
	b := jockotest.Start(t, append(options, jockotest.User("carol", "secret"),
		jockotest.Config("sasl.enabled.mechanisms", "OAUTHBEARER,SCRAM-SHA-256"),
		jockotest.Config("sasl.oauthbearer.jwks.endpoint.url", "file://"+jwks),
		jockotest.Config("sasl.oauthbearer.expected.issuer", testIssuer),
		jockotest.Config("sasl.oauthbearer.expected.audience", "kafka"))...)
	provider, err := NewProvider(ProviderOptions{
		Issuer: testIssuer, ClientID: "console", ClientSecret: "secret", Parameters: []string{"resource=urn:kafka"},
	})
	if err != nil {
		t.Fatal(err)
	}
	fake := &fakeProvider{key: private, authorizationEndpoint: testIssuer + "/auth", audience: "kafka", claims: `"sub": "alice"`}
	provider.client.Transport = fake
	return newConsole(t, b.Addr(), Options{
		Mechanisms: []string{"OAUTHBEARER", "SCRAM-SHA-256"}, Provider: provider, Client: []kgo.Opt{kgo.Dialer(b.Dial)},
	}), fake
}

const beginBody = `{"redirect_uri": "http://localhost:9680/"}`

// visitProvider begins a login, and returns the browser's cookie and the provider's response.
func visitProvider(t *testing.T, c *Console) (cookie string, response signOnFinish) {
	t.Helper()
	w := send(c, "POST /api/sso-begin", beginBody)
	var redirect signOnRedirect
	_ = json.Unmarshal(w.Body.Bytes(), &redirect)
	u, err := url.Parse(redirect.URL)
	if err != nil || u.Query().Get("code_challenge_method") != "S256" {
		t.Fatalf("got %s", w.Body)
	}
	cookie, _, _ = strings.Cut(w.Header().Get("Set-Cookie"), ";")
	q := u.Query()
	return cookie, signOnFinish{RedirectURI: q.Get("redirect_uri"), Code: q.Get("code_challenge"), State: q.Get("state"), Issuer: testIssuer}
}

func finish(c *Console, cookie string, response signOnFinish) (w *httptest.ResponseRecorder, session string) {
	body, _ := json.Marshal(response)
	w = send(c, "POST /api/sso-finish", string(body), "Cookie", cookie)
	for _, set := range w.Result().Cookies() {
		if set.Name == "jocko-session9680" {
			session = set.Name + "=" + set.Value
		}
	}
	return w, session
}

func TestSignOnRejectsForgedResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, provider := newSignOnConsole(t)
		provider.authorizationEndpoint = "javascript:alert(1)"
		expect(t, send(c, "POST /api/sso-begin", beginBody), 502, "identity provider")
		provider.authorizationEndpoint = testIssuer + "/auth"
		expect(t, send(c, "POST /api/sso-begin", `{"redirect_uri": "http://attacker.example/"}`), 400, "redirect URI")
		expect(t, send(c, "POST /api/sso-begin", beginBody, "Sec-Fetch-Site", "cross-site"), 403, "cross-origin")

		cookie, own := visitProvider(t, c)
		_, other := visitProvider(t, c)
		reject := func(cookie string, response signOnFinish, text string) {
			t.Helper()
			w, session := finish(c, cookie, response)
			expect(t, w, 401, text)
			if session != "" {
				t.Error("a session was started")
			}
		}
		reject("", own, "started elsewhere")
		reject(cookie, other, "started elsewhere")
		reject(cookie, signOnFinish{own.RedirectURI, other.Code, own.State, testIssuer}, "provider rejected")
		reject(cookie, signOnFinish{own.RedirectURI, own.Code, own.State, "https://attacker.example"}, "not from the configured")
		reject(cookie, signOnFinish{own.RedirectURI, own.Code, own.State, ""}, "not from the configured")
		provider.audience = "billing"
		reject(cookie, own, "cluster rejected")
	})
}

func TestSignOnSessionFollowsTheProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, provider := newSignOnConsole(t)
		cookie, response := visitProvider(t, c)
		_, session := finish(c, cookie, response)
		expect(t, send(c, "GET /api/session", "", "Cookie", session), 200, `"user":"alice"`)
		for range 20 { // on connections that outlive several tokens
			time.Sleep(9 * time.Second)
			expect(t, send(c, "GET /api/topics", "", "Cookie", session), 200, "[]")
		}
		provider.isOverloaded = true
		time.Sleep(2 * time.Minute)
		expect(t, send(c, "GET /api/topics", "", "Cookie", session), 502, "refreshing the access token")
		provider.isOverloaded = false
		expect(t, send(c, "GET /api/topics", "", "Cookie", session), 200, "[]")
		provider.isRevoked = true
		time.Sleep(2 * time.Minute)
		expect(t, send(c, "GET /api/topics", "", "Cookie", session), 401, "no longer valid")
	})
}

// signOn returns the cookie of a new session.
func signOn(t *testing.T, c *Console) string {
	t.Helper()
	cookie, response := visitProvider(t, c)
	w, session := finish(c, cookie, response)
	expect(t, w, 200, "")
	return session
}

func TestHungProviderDoesNotDelayPasswordUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, provider := newSignOnConsole(t)
		var sessions []string
		for i := range 9 {
			provider.claims = fmt.Sprintf(`"sub": "user%d"`, i)
			sessions = append(sessions, signOn(t, c))
		}
		time.Sleep(2 * time.Minute)
		c.opt.Provider.client.Transport = hungProvider{}
		var waiting sync.WaitGroup
		defer waiting.Wait()
		for _, session := range sessions {
			for range 4 {
				waiting.Go(func() { send(c, "GET /api/topics", "", "Cookie", session) })
			}
		}
		synctest.Wait()
		c.tokenLogins.tryAcquire("192.0.2.1/32", 1)
		c.tokenLogins.tryAcquire("192.0.2.2/32", 1)
		began := time.Now()
		expect(t, send(c, "GET /api/topics", "", "Cookie", logInAs(c, "SCRAM-SHA-256", "carol", "secret")), 200, "[]")
		expect(t, send(c, "POST /api/logout", "{}", "Cookie", sessions[0]), 200, "")
		if took := time.Since(began); took > time.Second {
			t.Errorf("the calls took %v", took)
		}
	})
}

// Whatever a token claims besides its principal, logging in with it ends only the sessions of that principal.
func TestSessionsBelongToTheBrokersPrincipal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, provider := newSignOnConsole(t, jockotest.Config("sasl.oauthbearer.sub.claim.name", "uid"))
		provider.claims = `"uid": "bob"`
		bob, carol := signOn(t, c), logInAs(c, "SCRAM-SHA-256", "carol", "secret")
		time.Sleep(time.Second) // otherwise all sessions have the same age
		for _, claims := range []string{`"uid": "mallory"`, `"uid": "mallory", "sub": "carol"`} {
			for range maxUserSessions {
				logInAs(c, "OAUTHBEARER", "", provider.signToken(claims))
			}
		}
		expect(t, send(c, "GET /api/session", "", "Cookie", bob), 200, `"user":"bob"`)
		expect(t, send(c, "GET /api/session", "", "Cookie", carol), 200, `"user":"carol"`)
		if got := len(c.sessions.byKey); got != 2+maxUserSessions {
			t.Errorf("there are %d sessions", got)
		}
		if logInAs(c, "OAUTHBEARER", "", provider.signToken(`"uid": "mallory"`)+"\x01x=.") != "" {
			t.Error("a token with a SASL extension was accepted")
		}
	})
}

// The session's client is still open when the token expires, so it is a re-authentication that the broker rejects.
func TestSessionEndsWithItsOnlyToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, provider := newSignOnConsole(t, jockotest.Config("sasl.oauthbearer.clock.skew.seconds", "0"))
		provider.omitsRefreshToken = true
		session := signOn(t, c)
		for range 2 {
			time.Sleep(25 * time.Second)
			expect(t, send(c, "GET /api/topics", "", "Cookie", session), 200, "[]")
		}
		time.Sleep(15 * time.Second)
		expect(t, send(c, "GET /api/topics", "", "Cookie", session), 401, "no longer valid")
	})
}
