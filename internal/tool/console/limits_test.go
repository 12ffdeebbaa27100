package console

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
)

// Requests whose bodies never arrive, with or without a session, leave room for other users and for their logins.
func TestStalledRequestsAffectOnlyTheirSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConsole(t, "", Options{Mechanisms: []string{"PLAIN"}})
		cookieOf := func(user string) string {
			return "jocko-session8080=" + c.sessions.add(&session{opt: &c.opt, user: user, owner: user})
		}
		mallory, alice := cookieOf("mallory"), cookieOf("alice")
		var stalled sync.WaitGroup
		defer stalled.Wait()
		for path, cookie := range map[string]string{"login": "", "logout": "", "topics/create": mallory} {
			for range 2 * maxRequests {
				body, sender := io.Pipe()
				defer sender.CloseWithError(io.ErrUnexpectedEOF)
				r := httptest.NewRequest(http.MethodPost, "http://localhost:8080/api/"+path, body)
				r.RemoteAddr = "192.0.2.66:1000"
				r.Header.Set("Content-Type", "application/json")
				r.Header.Set("Cookie", cookie)
				stalled.Go(func() { c.ServeHTTP(httptest.NewRecorder(), r) })
			}
		}
		synctest.Wait()
		expect(t, send(c, "GET /api/session", "", "Cookie", alice), http.StatusOK, "alice")
		expect(t, send(c, "POST /api/login", `{"mechanism":"none"}`), http.StatusBadRequest, "not enabled")
		expect(t, send(c, "GET /api/session", "", "Cookie", mallory), http.StatusServiceUnavailable, "")
	})
}

// hungProvider is an http.RoundTripper that never responds.
type hungProvider struct{}

func (hungProvider) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// One address cannot fill the queue for the identity provider.
func TestSignOnsAreLimitedPerAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		provider, err := NewProvider(ProviderOptions{Issuer: testIssuer, ClientID: "console"})
		if err != nil {
			t.Fatal(err)
		}
		provider.client.Transport = hungProvider{}
		c := newConsole(t, "", Options{Mechanisms: []string{"OAUTHBEARER"}, Provider: provider})
		var waiting sync.WaitGroup
		defer waiting.Wait()
		for range maxAddressLogins {
			waiting.Go(func() { send(c, "POST /api/sso-begin", beginBody) })
		}
		synctest.Wait()
		for _, call := range []string{"POST /api/sso-begin", "POST /api/sso-finish"} {
			expect(t, send(c, call, "{}"), http.StatusServiceUnavailable, "")
		}
	})
}
