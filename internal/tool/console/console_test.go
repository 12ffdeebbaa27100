package console

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"go.uber.org/goleak"

	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/jockotest"
)

func newConsole(t *testing.T, addr string, opt Options) *Console {
	opt.Seeds, opt.Log = func() []string { return []string{addr} }, slog.New(slog.DiscardHandler)
	c := New(opt)
	t.Cleanup(c.Close)
	return c
}

// send executes "METHOD /path" with a JSON body and headers given as name, value, ...
func send(c *Console, request, body string, headers ...string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(request, " ")
	r := httptest.NewRequest(method, "http://localhost:9680"+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
		if headers[i] == "Host" {
			r.Host = headers[i+1]
		}
	}
	w := httptest.NewRecorder()
	c.ServeHTTP(w, r)
	return w
}

func expect(t *testing.T, w *httptest.ResponseRecorder, status int, text string) {
	t.Helper()
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		t.Errorf("got %d %.300s, want %d with %q", w.Code, w.Body, status, text)
	}
}

func TestHostCheck(t *testing.T) {
	c := newConsole(t, "", Options{Hosts: []string{"Kafka.example.com:9092"}})
	for host, allowed := range map[string]bool{
		"localhost:9680": true, "127.0.0.1": true, "[::1]:9680": true, "10.1.2.3:80": true, "kafka.example.com.:443": true,
		"attacker.example": false, "localhost.attacker.example": false, "127.0.0.1.attacker.example:9680": false, "": false,
	} {
		for _, request := range []string{"GET /", "GET /api/session"} {
			if w := send(c, request, "", "Host", host); (w.Code == http.StatusOK) != allowed {
				t.Errorf("%s with Host %q: status %d", request, host, w.Code)
			}
		}
	}
}

func TestRejectProxied(t *testing.T) {
	c := newConsole(t, "", Options{RejectProxied: "no proxies"})
	expect(t, send(c, "GET /api/session", ""), 200, "")
	expect(t, send(c, "GET /api/session", "", "X-Forwarded-For", "203.0.113.7"), 403, "no proxies")
}

func TestCrossOriginRequestsChangeNothing(t *testing.T) {
	c := newConsole(t, jockotest.Start(t).Addr(), Options{})
	const topic = `{"topic":"forged"}`
	expect(t, send(c, "POST /api/topics/create", topic, "Sec-Fetch-Site", "cross-site"), 403, "cross-origin")
	expect(t, send(c, "POST /api/topics/create", topic, "Sec-Fetch-Site", "same-site"), 403, "cross-origin")
	expect(t, send(c, "POST /api/topics/create", topic, "Origin", "http://localhost:3000"), 403, "cross-origin")
	expect(t, send(c, "POST /api/topics/create", topic, "Content-Type", "text/plain"), 415, "application/json")
	expect(t, send(c, "GET /api/topics/create", topic), 405, "")
	expect(t, send(c, "GET /api/topics", "", "Sec-Fetch-Site", "cross-site"), 403, "cross-origin")
	expect(t, send(c, "GET /api/topics", ""), 200, "[]")
	page := send(c, "GET /", "", "Sec-Fetch-Site", "cross-site") // a link to the console
	expect(t, page, 200, "console.js")
	if !strings.HasPrefix(page.Header().Get("Content-Security-Policy"), "default-src 'none'") {
		t.Errorf("headers: %v", page.Header())
	}
}

func TestBadRequests(t *testing.T) {
	c := newConsole(t, jockotest.Start(t).Addr(), Options{})
	expect(t, send(c, "POST /api/topics/create", `{"topic":"t"}`), 200, "")
	for _, test := range []struct {
		path, body string
		status     int
		text       string
	}{
		{"topics/create", `{"topic":"t"}`, 400, "TOPIC_ALREADY_EXISTS"},
		{"topics/create", `{"topik":"t"}`, 400, "unknown field"},
		{"topics/create", `{"topic":"` + strings.Repeat("x", maxRecordBodyBytes) + `"}`, 413, "larger than"},
		{"topics/alter", `{"topic":"t","configs":["retention.ms=soon"]}`, 400, "INVALID_CONFIG"},
		{"topics/delete", `{"topic":"__consumer_offsets"}`, 400, "internal topic"},
		{"records/produce", `{"topic":"__consumer_offsets","record":{"value":""}}`, 400, "internal topic"},
		{"records/produce", `{"topic":"missing","record":{"value":""}}`, 404, "missing"},
		{"records/produce", `{"topic":"t","partition":7,"record":{"value":""}}`, 404, "partition 7"},
		{"records/produce", `{"topic":"t","record":{"value_base64":"!"}}`, 400, "base64"},
		{"records/produce", `{"topic":"t","record":{"value":"` + strings.Repeat("x", 1500_000) + `"}}`, 400, "MESSAGE_TOO_LARGE"},
		{"records/read", `{"topic":"t","from":"time","at":"-2"}`, 400, "negative"},
		{"records/read", `{"topic":"t","from":"oldest","next":"{"}`, 400, "invalid request"},
		{"records/read", `{"topic":"t","from":"oldest","next":"{\"0\":{\"From\":-5,\"To\":9223372036854775807}}"}`, 200, `"records":[]`},
		{"acls/delete", `{"resource_type":"any","pattern_type":"literal","operation":"read","permission":"allow"}`, 400, "ANY"},
		{"quotas/alter", `{"entity":{"user":"User:alice"},"set":["request_percentage=1"]}`, 400, "without the principal type"},
		{"disks/simulate", `{"add_brokers":1000000}`, 400, "from 1 to 100"},
	} {
		expect(t, send(c, "POST /api/"+test.path, test.body), test.status, test.text)
	}
}

func TestReadOnly(t *testing.T) {
	c := newConsole(t, jockotest.Start(t).Addr(), Options{ReadOnly: true})
	for _, r := range c.routes() {
		if r.class.isChange() {
			expect(t, send(c, "POST /api/"+r.path, `{}`), 403, "read-only")
		}
	}
	expect(t, send(c, "POST /api/disks/simulate", `{"add_brokers":1}`), 200, "disks")
}

func TestLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.User("alice", "secret"), jockotest.User("bob", "hidden"))
		c := newConsole(t, b.Addr(), Options{Mechanisms: []string{"SCRAM-SHA-256"}, Client: []kgo.Opt{kgo.Dialer(b.Dial)}})
		logIn := func(user, password string) string { return logInAs(c, "SCRAM-SHA-256", user, password) }
		for _, cookie := range []string{"", "jocko-session9680=", "jocko-session9680=guess", logIn("alice", "wrong")} {
			expect(t, send(c, "GET /api/topics", "", "Cookie", cookie), 401, "not logged in")
			expect(t, send(c, "GET /api/session", "", "Cookie", cookie), 200, `"bootstrap":""`)
		}
		bob, first := logIn("bob", "hidden"), logIn("alice", "secret")
		expect(t, send(c, "GET /api/users", "", "Cookie", first), 200, "alice")
		expect(t, send(c, "GET /api/session", "", "Cookie", first), 200, `"tls":false,"mechanism":"SCRAM-SHA-256"`)

		// A user who logs in too often loses only their own oldest session.
		time.Sleep(time.Second) // otherwise all sessions have the same age
		var last string
		for range maxUserSessions {
			last = logIn("alice", "secret")
		}
		expect(t, send(c, "GET /api/topics", "", "Cookie", first), 401, "not logged in")
		expect(t, send(c, "GET /api/topics", "", "Cookie", bob), 200, "")

		// A changed password ends a session, although it is connected.
		expect(t, send(c, "POST /api/users/set", `{"user":"bob"}`, "Cookie", last), 200, "password")
		synctest.Wait()
		if logIn("bob", "hidden") != "" {
			t.Error("the old password still works")
		}
		expect(t, send(c, "GET /api/users", "", "Cookie", bob), 401, "no longer valid")
		expect(t, send(c, "GET /api/topics", "", "Cookie", bob), 401, "not logged in")
	})
}

// logInAs returns the cookie of a new session, or "".
func logInAs(c *Console, mechanism, user, password string) string {
	body, _ := json.Marshal(credentials{Mechanism: mechanism, User: user, Password: password})
	cookie, _, _ := strings.Cut(send(c, "POST /api/login", string(body)).Header().Get("Set-Cookie"), ";")
	return cookie
}

// Each change takes one request per SCRAM mechanism, and one of them revokes the sender's credential.
// It uses real sockets, because kgo does not retry after the virtual network's errors.
func TestAdministratorRevokesOwnCredentials(t *testing.T) {
	mechanisms := []string{"SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"}
	for _, mechanism := range mechanisms {
		t.Run(mechanism, func(t *testing.T) {
			t.Parallel()
			b := jockotest.Start(t, jockotest.User("alice", "old"), jockotest.User("bob", "secret"),
				jockotest.Authorizer("User:alice", "User:bob"), jockotest.Config("sasl.plain.scram.users.enable", "true"),
				jockotest.Config("sasl.jaas.config", sasl.PlainLoginModule+" required;"))
			c := newConsole(t, b.Addr(), Options{Mechanisms: mechanisms})
			alice := logInAs(c, mechanism, "alice", "old")
			other := newConsole(t, b.Addr(), Options{Mechanisms: mechanisms})
			elsewhere := logInAs(other, mechanism, "alice", "old")
			expect(t, send(c, "POST /api/users/set", `{"user":"alice"}`, "Cookie", alice), 400, "enter the new password")
			expect(t, send(c, "POST /api/users/set", `{"user":"alice","password":"new"}`, "Cookie", alice), 200, "")
			expect(t, send(c, "POST /api/users/set", `{"user":"bob"}`, "Cookie", alice), 401, "no longer valid")
			expect(t, send(other, "POST /api/users/set", `{"user":"bob"}`, "Cookie", elsewhere), 401, "no longer valid")
			if logInAs(c, "PLAIN", "alice", "old") != "" {
				t.Error("a credential still has the old password")
			}

			alice = logInAs(c, mechanism, "alice", "new")
			expect(t, send(c, "POST /api/users/delete", `{"user":"bob"}`, "Cookie", alice), 200, "")
			expect(t, send(c, "POST /api/users/delete", `{"user":"alice"}`, "Cookie", alice), 409, "last super user")
			expect(t, send(c, "POST /api/users/delete", `{"user":"alice","force":true}`, "Cookie", alice), 200, "")
			if logInAs(c, "PLAIN", "alice", "new") != "" {
				t.Error("a credential was not deleted")
			}
		})
	}
}

// A broker keeps the connections of a changed password open. Here, the session forgets its password instead.
func TestSessionInUseVerifiesItsCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.User("alice", "secret"))
		c := newConsole(t, b.Addr(), Options{Mechanisms: []string{"PLAIN"}, Client: []kgo.Opt{kgo.Dialer(b.Dial)}})
		alice := logInAs(c, "PLAIN", "alice", "secret")
		poll := func(d time.Duration) (status int) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(5 * time.Second) {
				status = send(c, "GET /api/users", "", "Cookie", alice).Code
			}
			return status
		}
		if status := poll(2 * verifyInterval); status != http.StatusOK {
			t.Fatalf("with a valid password: status %d", status)
		}
		for _, s := range c.sessions.byKey {
			s.mechanism = plain.Auth{User: "alice", Pass: "wrong"}.AsMechanism()
		}
		if status := poll(time.Minute); status != http.StatusUnauthorized {
			t.Errorf("a minute after the change: status %d", status)
		}
	})
}

// A listener without SASL cannot verify a password, so nobody may log in.
func TestLoginWithoutSASLFails(t *testing.T) {
	c := newConsole(t, jockotest.Start(t).Addr(), Options{Mechanisms: []string{"PLAIN"}})
	w := send(c, "POST /api/login", `{"mechanism":"PLAIN","user":"a","password":"b"}`)
	if w.Code == http.StatusOK || w.Header().Get("Set-Cookie") != "" {
		t.Errorf("got %d, %v", w.Code, w.Header())
	}
}

// Once the cluster has fenced a broker that hangs, the console stops sending it requests, even if it is a seed.
func TestHangingSeedIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := jockotest.StartCluster(t, 3)
		c := New(Options{Seeds: cluster.Addrs, Client: []kgo.Opt{kgo.Dialer(cluster.Dial)}, Log: slog.New(slog.DiscardHandler)})
		defer c.Close()
		expect(t, send(c, "GET /api/topics", ""), 200, "")
		cluster.Brokers[2].Pause()
		defer cluster.Brokers[2].Resume()
		deadline := time.Now().Add(2 * time.Minute)
		for fast := 0; fast < 30; {
			began := time.Now()
			fast++
			if send(c, "GET /api/quotas", "").Code != 200 || time.Since(began) >= brokerTimeout {
				fast = 0
			}
			if time.Now().After(deadline) {
				t.Fatal("requests still time out")
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// A console that is not in use has no goroutine, and therefore uses no CPU.
func TestUnusedConsoleHasNoGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t)
		earlier := goleak.IgnoreCurrent() // the clients of earlier tests may still be shutting down in real time
		hasClient := func() bool {
			err := goleak.Find(earlier)
			return err != nil && strings.Contains(err.Error(), "franz-go/pkg/kgo.")
		}
		c := newConsole(t, b.Addr(), Options{Client: []kgo.Opt{kgo.Dialer(b.Dial)}})
		expect(t, send(c, "GET /", ""), 200, "")
		if hasClient() {
			t.Error("a client runs before the first call")
		}
		expect(t, send(c, "GET /api/topics", ""), 200, "")
		if !hasClient() {
			t.Fatal("the test cannot detect a client")
		}
		time.Sleep(time.Hour)
		if hasClient() {
			t.Fatal("the idle client was not closed")
		}
	})
}

// While the cluster does not respond, the console holds a bounded number of requests and rejects the others at once.
func TestRequestsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		dials, busy := 0, 0
		hang := kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
			mu.Lock()
			dials++
			mu.Unlock()
			<-ctx.Done()
			return nil, ctx.Err()
		})
		c := newConsole(t, "127.0.0.1:1", Options{Client: []kgo.Opt{hang}})
		var requests sync.WaitGroup
		for range 100 {
			requests.Go(func() {
				if send(c, "GET /api/topics", "").Code == http.StatusServiceUnavailable {
					mu.Lock()
					busy++
					mu.Unlock()
				}
			})
		}
		synctest.Wait()
		if dials != maxReads || busy != 100-maxRequests {
			t.Errorf("%d calls run and %d were rejected", dials, busy)
		}
		requests.Wait()
		expect(t, send(c, "GET /", ""), 200, "")
	})
}

// Calls are delayed only after their traffic exceeds the burst, and then average the limit.
func TestAdminThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		admin, perSecond := newAdminThrottle(), adminBytesPerCoreSec*runtime.GOMAXPROCS(0)
		handle := admin.delayCalls(func(context.Context, *call) (any, error) {
			admin.OnBrokerE2E(kgo.BrokerMetadata{}, int16(kmsg.Metadata), kgo.BrokerE2E{BytesRead: perSecond})
			admin.OnBrokerE2E(kgo.BrokerMetadata{}, int16(kmsg.Fetch), kgo.BrokerE2E{BytesRead: 100 * perSecond})
			return nil, nil
		})
		time.Sleep(time.Hour)
		began := time.Now()
		for i := range 40 {
			if _, err := handle(t.Context(), &call{request: httptest.NewRequest("GET", "/", nil)}); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); i < 8 && took > 0 || i == 39 && (took < 30*time.Second || took > time.Minute) {
				t.Fatalf("%d calls took %v", i+1, took)
			}
		}
	})
}

func TestQuoteLargeIntegers(t *testing.T) {
	for in, want := range map[string]string{
		`[1,-2,999999999999999]`:                       `[1,-2,999999999999999]`,
		`{"a":9007199254740993,"b":-9007199254740993}`: `{"a":"9007199254740993","b":"-9007199254740993"}`,
		`9223372036854775807`:                          `"9223372036854775807"`,
		`[0.12345678901234567,1e+21,true]`:             `[0.12345678901234567,1e+21,true]`,
		`["\\","\" 9007199254740993"]`:                 `["\\","\" 9007199254740993"]`,
	} {
		if got := string(quoteLargeIntegers([]byte(in))); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
