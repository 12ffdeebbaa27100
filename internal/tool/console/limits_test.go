package console

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Requests whose bodies never arrive, with or without a session, leave room for other users and for their logins.
func TestStalledRequestsAffectOnlyTheirSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConsole(t, "", Options{Mechanisms: []string{"PLAIN"}})
		mallory, alice := addSession(c, "mallory"), addSession(c, "alice")
		var stalled sync.WaitGroup
		defer stalled.Wait()
		for path, cookie := range map[string]string{"login": "", "logout": "", "topics/create": mallory} {
			for range 2 * maxRequests {
				body, sender := io.Pipe()
				defer sender.CloseWithError(io.ErrUnexpectedEOF)
				r := httptest.NewRequest(http.MethodPost, "http://localhost:9680/api/"+path, body)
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

// However many slow calls of any route one user has queued, another user's call of that route starts at once.
func TestSlowCallsLeaveASlotForOthers(t *testing.T) {
	for _, r := range new(Console).routes() {
		synctest.Test(t, func(t *testing.T) {
			c := newConsole(t, "", Options{Mechanisms: []string{"PLAIN"}})
			var dials atomic.Int32
			hang := kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
				dials.Add(1)
				<-ctx.Done()
				return nil, ctx.Err()
			})
			c.opt.Seeds = func() []string { return []string{"127.0.0.1:1"} }
			c.opt.Client = []kgo.Opt{hang}
			var calls sync.WaitGroup
			defer calls.Wait()
			start := func(user string, count int) {
				cookie := addSession(c, user)
				for range count {
					calls.Go(func() { send(c, r.method+" /api/"+r.path, "{}", "Cookie", cookie) })
				}
				synctest.Wait()
			}
			start("mallory", maxRequests)
			before := dials.Load()
			start("alice", 1)
			if dials.Load() != before+1 {
				t.Errorf("%s: the call waits behind %d of another user", r.path, before)
			}
		})
	}
}

// addSession returns the cookie of a session that has no credentials.
func addSession(c *Console, user string) string {
	return "jocko-session9680=" + c.sessions.add(&session{opt: &c.opt, user: user, owner: user, started: time.Now()})
}

// hungProvider is an http.RoundTripper that never responds.
type hungProvider struct{}

func (hungProvider) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// One address cannot fill the queue for the identity provider, and its password logins do not wait for the provider.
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
		expect(t, send(c, "POST /api/login", "{}"), http.StatusBadRequest, "not enabled")
	})
}

// An attacker's stalled logins count against its own network, whichever address it uses there or claims to have.
func TestLoginsAreLimitedPerBrowserNetwork(t *testing.T) {
	// A sender has a peer address and X-Forwarded-For lines, in which # is the number of the request.
	type sender struct{ peer, forwarded string }
	const proxy = "10.0.0.1:100#"
	for name, test := range map[string]struct {
		behindProxy     bool
		attacker, other sender
	}{
		"IPv6":             {false, sender{"[2001:db8::#]:1", ""}, sender{"[2001:db8:0:1::1]:1", ""}},
		"undeclared proxy": {false, sender{"192.0.2.66:1", "192.0.2.#"}, sender{"192.0.2.1:1", "192.0.2.66"}},
		"appended entry":   {true, sender{proxy, "192.0.2.#, 192.0.2.66"}, sender{proxy, "192.0.2.66, 192.0.2.1"}},
		"appended line":    {true, sender{proxy, "192.0.2.#\n192.0.2.66"}, sender{proxy, "192.0.2.1"}},
		"entry with port":  {true, sender{proxy, "[2001:db8::#]:1"}, sender{proxy, "192.0.2.1:1"}},
		"invalid entry":    {true, sender{proxy, "192.0.2.#, unknown#"}, sender{proxy, "2001:db8::1"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newConsole(t, "", Options{Mechanisms: []string{"PLAIN"}, BehindProxy: test.behindProxy})
			logIn := func(from sender, number int, body io.Reader) (status int) {
				numbered := strings.NewReplacer("#", fmt.Sprint(number))
				r := httptest.NewRequest(http.MethodPost, "http://localhost:9680/api/login", body)
				r.RemoteAddr = numbered.Replace(from.peer)
				r.Header.Set("Content-Type", "application/json")
				r.Header["X-Forwarded-For"] = strings.Split(numbered.Replace(from.forwarded), "\n")
				w := httptest.NewRecorder()
				c.ServeHTTP(w, r)
				return w.Code
			}
			var stalled sync.WaitGroup
			defer stalled.Wait()
			for i := range maxAddressLogins {
				body, writer := io.Pipe()
				defer writer.CloseWithError(io.ErrUnexpectedEOF)
				stalled.Go(func() { logIn(test.attacker, i, body) })
			}
			synctest.Wait()
			if got := logIn(test.attacker, maxAddressLogins, strings.NewReader("{}")); got != http.StatusServiceUnavailable {
				t.Errorf("%s: the attacker evaded the limit: status %d", name, got)
			}
			if got := logIn(test.other, 0, strings.NewReader("{}")); got != http.StatusBadRequest {
				t.Errorf("%s: another browser's login was not handled: status %d", name, got)
			}
		})
	}
}

// A full console ends the sessions of the users that have the most.
func TestSessionsOfTheBusiestUserEndFirst(t *testing.T) {
	c := newConsole(t, "", Options{Mechanisms: []string{"PLAIN"}})
	alice := addSession(c, "alice")
	for i := range 2 * maxSessions {
		c.sessions.add(&session{opt: &c.opt, owner: fmt.Sprint(i / maxUserSessions), started: time.Now()})
	}
	expect(t, send(c, "GET /api/session", "", "Cookie", alice), http.StatusOK, "alice")
	if got := len(c.sessions.byKey); got != maxSessions {
		t.Errorf("there are %d sessions", got)
	}
}
