package clientconfig

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/renewal"
)

func TestTokenEndpointUsesTruststoreOfLoginModule(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"access_token": "token"}`)
	}))
	defer server.Close()
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for isTrusted, options := range map[bool]config.Map{true: {"ssl.truststore.certificates": string(certificate)}, false: nil} {
		mechanism, err := new(Logins).newOAuthLogin(config.Map{OAuthTokenEndpoint: server.URL}, options, time.Minute, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := mechanism.Authenticate(t.Context(), "broker"); (err == nil) != isTrusted {
			t.Errorf("trusted=%v: got %v", isTrusted, err)
		}
	}
}

func findLogin(t testing.TB, logins *Logins, p config.Map) Login {
	login, err := logins.find(p, time.Minute, nil)
	if err != nil {
		t.Fatal(err)
	}
	return login
}

func newOAuthProperties(endpoint, secret string) config.Map {
	return config.Map{SASLMechanism: "OAUTHBEARER", OAuthTokenEndpoint: endpoint, oauthClientID: "mirror", oauthClientSecret: secret}
}

func TestEachIdentityHasItsOwnToken(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		_, secret, _ := r.BasicAuth()
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token": "for-%s", "expires_in": 3600}`, secret)
	}))
	defer server.Close()
	var logins Logins
	for i, secret := range []string{"a", "b", "a", "b"} {
		p := newOAuthProperties(server.URL, secret)
		p[clientID] = fmt.Sprint("client-", i)
		if _, message, err := findLogin(t, &logins, p).Authenticate(t.Context(), "broker"); !strings.Contains(string(message), "Bearer for-"+secret) {
			t.Errorf("with the secret %s, sent %q: %v", secret, message, err)
		}
	}
	if requests.Load() != 2 {
		t.Errorf("%d requests for two identities", requests.Load())
	}
}

func TestErrorsNameTheTokenEndpointAndQuoteNoResponse(t *testing.T) {
	for status, isRefusal := range map[int]bool{200: false, 400: true, 401: true, 404: false, 429: false, 503: false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprint(w, "<html>private page</html>")
		}))
		_, _, err := findLogin(t, new(Logins), newOAuthProperties(server.URL+"/token?key=hunter2", "a")).Authenticate(t.Context(), "broker")
		server.Close()
		failure, ok := errors.AsType[*renewal.Error](err)
		if !ok || failure.IsRefusal != isRefusal || !strings.Contains(err.Error(), "the token endpoint "+server.URL) ||
			strings.Contains(err.Error(), "private") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("status %d: got %+v", status, err)
		}
	}
}

func TestHalfWrittenTokenFileKeepsThePreviousToken(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	login := findLogin(t, new(Logins), newOAuthProperties("file:"+path, ""))
	for _, step := range [][2]string{{"", "is empty"}, {"first\r\n", "Bearer first\x01"}, {"", "Bearer first\x01"}, {"second", "Bearer second\x01"}} {
		if err := os.WriteFile(path, []byte(step[0]), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, message, err := login.Authenticate(t.Context(), "broker"); !strings.Contains(fmt.Sprint(string(message), err), step[1]) {
			t.Errorf("with the file %q, sent %q: %v", step[0], message, err)
		}
	}
}

// The shell's <(command) is such a file.
func TestTokenFromAPipeServesEveryConnection(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no /dev/fd")
	}
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	fmt.Fprintln(writer, "piped")
	writer.Close()
	login := findLogin(t, new(Logins), newOAuthProperties(fmt.Sprint("file:/dev/fd/", reader.Fd()), ""))
	for range 2 {
		if _, message, err := login.Authenticate(t.Context(), "broker"); !strings.Contains(string(message), "Bearer piped") {
			t.Errorf("sent %q: %v", message, err)
		}
	}
}

func newUnsignedToken(expiry time.Time) string {
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"RS256"}`)) + "." + encode(fmt.Appendf(nil, `{"exp":%d}`, expiry.Unix())) + ".c2ln"
}

func TestExpiredTokenIsBlamedOnItsSupplier(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	login := findLogin(t, new(Logins), newOAuthProperties("file:"+path, ""))
	for left, want := range map[time.Duration]string{time.Hour: "the broker rejected", -time.Hour: "from the file " + path + " expired at"} {
		if err := os.WriteFile(path, []byte(newUnsignedToken(time.Now().Add(left))), 0o600); err != nil {
			t.Fatal(err)
		}
		session, _, err := login.Authenticate(t.Context(), "broker")
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := session.Challenge([]byte(`{"status":"invalid_token"}`)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with %v left, got %v", left, err)
		}
	}
}

func TestExpiryIsTheEarlierOfBothStatements(t *testing.T) {
	in := func(minutes time.Duration) time.Time {
		return time.Now().Add(minutes * time.Minute).Truncate(time.Second)
	}
	past, soon, late := in(-5), in(5), in(60)
	for _, c := range []struct {
		token        string
		stated, want time.Time
	}{
		{"opaque", late, late},
		{"opaque", time.Time{}, time.Time{}},
		{newUnsignedToken(soon), time.Time{}, soon},
		{newUnsignedToken(soon), late, soon},
		{newUnsignedToken(late), soon, soon},
		{newUnsignedToken(past), late, late},
	} {
		if got := findExpiry(c.token, c.stated); !got.Equal(c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// FuzzTokenResponse is a token endpoint that sends any response. A login then has a token, or an error that names the endpoint.
func FuzzTokenResponse(f *testing.F) {
	f.Add(uint16(200), "application/json", `{"access_token": "`+newUnsignedToken(time.Now().Add(time.Hour))+`", "expires_in": 60}`)
	f.Add(uint16(200), "text/plain", "access_token=a&expires_in=-1")
	f.Add(uint16(401), "application/json", `{"error": "invalid_client"}`)
	f.Fuzz(func(t *testing.T, status uint16, contentType, body string) {
		logins := Logins{Dial: func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				if request, err := http.ReadRequest(bufio.NewReader(server)); err == nil {
					_, _ = io.Copy(io.Discard, request.Body)
					fmt.Fprintf(server, "HTTP/1.0 %d X\r\nContent-Type: %s\r\n\r\n%s", status, contentType, body)
				}
			}()
			return client, nil
		}}
		_, message, err := findLogin(t, &logins, newOAuthProperties("http://127.0.0.1/token", "a")).Authenticate(t.Context(), "broker")
		if err == nil && !bytes.Contains(message, []byte("auth=Bearer ")) || err != nil && !strings.Contains(err.Error(), "the token endpoint") {
			t.Errorf("sent %q: %v", message, err)
		}
	})
}
