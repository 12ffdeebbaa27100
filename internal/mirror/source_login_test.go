package mirror_test

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
	"github.com/travisjeffery/jocko/jockotest"
)

const (
	providerAddr = "127.0.0.1:9400"
	// silence is the status of a provider that never responds.
	silence = -1
)

// provider is an OAuth provider on the network of a source that accepts its tokens.
type provider struct {
	source   *side
	lifetime time.Duration
	key      atomic.Pointer[ed25519.PrivateKey]
	keysFile string
	status   atomic.Int32 // of its responses, or 0 for tokens
	requests atomic.Int32
}

func startProvider(t *testing.T, lifetime time.Duration) *provider {
	p := &provider{lifetime: lifetime, keysFile: filepath.Join(t.TempDir(), "keys.json")}
	p.replaceKey(t)
	p.source = startSecured(t, jockotest.Config("sasl.enabled.mechanisms", "SCRAM-SHA-256,OAUTHBEARER"),
		jockotest.Config("sasl.oauthbearer.jwks.endpoint.url", "file://"+filepath.ToSlash(p.keysFile)),
		jockotest.Config("sasl.oauthbearer.expected.issuer", "i"), jockotest.Config("sasl.oauthbearer.expected.audience", "a"))
	conn := p.source.dial()
	defer conn.Close()
	listener, err := virtualnet.FindPeer(conn).Listen("tcp", providerAddr)
	p.source.must(err)
	server := &http.Server{Handler: p}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
	return p
}

func (s *side) dial() net.Conn {
	conn, err := s.Dial(s.t.Context(), "tcp", s.Addr())
	s.must(err)
	return conn
}

var encode = base64.RawURLEncoding.EncodeToString

func (p *provider) replaceKey(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	p.key.Store(&private)
	if err := os.WriteFile(p.keysFile, fmt.Appendf(nil, `{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": %q}]}`, encode(public)), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.requests.Add(1)
	switch status := int(p.status.Load()); status {
	case 0:
		claims := fmt.Appendf(nil, `{"sub": "admin", "iss": "i", "aud": "a", "iat": 1, "exp": %d}`, time.Now().Add(p.lifetime).Unix())
		signed := encode([]byte(`{"alg": "EdDSA"}`)) + "." + encode(claims)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token": "%s.%s"}`, signed, encode(ed25519.Sign(*p.key.Load(), []byte(signed))))
	case silence:
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	default:
		w.WriteHeader(status)
	}
}

// writeProperties returns the setting of a mirror whose file has the properties.
func (s *side) writeProperties(p config.Map) func(*request) {
	path := filepath.Join(s.t.TempDir(), "source.properties")
	p["bootstrap.servers"], p["security.protocol"] = s.Addr(), "SASL_PLAINTEXT"
	s.must(os.WriteFile(path, config.FormatProperties(p), 0o600))
	return func(r *request) { r.ConfigFile, r.SkipAcls = &path, 1 }
}

func (p *provider) writeProperties() func(*request) {
	return p.source.writeProperties(config.Map{
		"sasl.mechanism": "OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url": "http://" + providerAddr + "/token",
		"sasl.oauthbearer.client.credentials.client.id": "mirror", "sasl.oauthbearer.client.credentials.client.secret": "secret",
	})
}

// startLocal starts a cluster that can mirror the source.
func (s *side) startLocal(nodes int) *side {
	return newSide(s.t, jockotest.StartCluster(s.t, nodes, jockotest.SameNetworkAs(s.Broker)).Brokers)
}

// expectCopying writes a record to each topic of the source, and waits for their copies.
func (s *side) expectCopying(source *side, topics ...string) {
	s.t.Helper()
	for _, topic := range topics {
		source.produce(topic, "a")
	}
	for began := time.Now(); s.countRecords(topics...) < source.countRecords(topics...); time.Sleep(time.Second) {
		expect(s.t, "the records are copied within a minute", time.Since(began) < time.Minute, true)
	}
}

func TestEachNodeRequestsOneTokenAndOutlastsTheProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startProvider(t, time.Hour)
		source, local := p.source, p.source.startLocal(3)
		var topics []string
		for i := range 17 {
			topic := fmt.Sprint("t", i)
			topics = append(topics, topic)
			source.CreateTopic(topic, 3)
			local.do(protocol.MirrorCreate, from(source), p.writeProperties(), func(r *request) { r.Name, r.IncludeTopics = topic, []string{topic} })
		}
		settle()
		local.expectCopying(source, topics...)
		conn := source.dial()
		expect(t, "the mirrors have 100 connections", virtualnet.CountConnections(conn) > 100, true)
		conn.Close()

		p.status.Store(http.StatusServiceUnavailable)
		source.Restart()
		local.expectCopying(source, topics...)
		expect(t, "requests for tokens", p.requests.Load(), 3)
	})
}

func TestStatusNamesTheProviderUntilItRecovers(t *testing.T) {
	for status, cause := range map[int32]string{silence: "no response within 10s", 503: "status 503", 401: "check the client's ID"} {
		synctest.Test(t, func(t *testing.T) {
			p := startProvider(t, 10*time.Minute)
			source, local := p.source, p.source.startLocal(1)
			source.CreateTopic("t", 1)
			local.mirror(source, p.writeProperties())
			p.status.Store(status)
			time.Sleep(9*time.Minute + 30*time.Second)
			local.expectState("mirroring", "the login cannot be renewed, and copying stops when it expires", health.MirrorLoginExpiring)
			local.expectCopying(source, "t")

			time.Sleep(3 * time.Minute)
			local.expectState("waiting", "the mirror cannot log in: the token endpoint http://"+providerAddr, health.MirrorSourceDown)
			expectText(t, local.status().Problems, cause)
			expect(t, "the provider gets few requests", p.requests.Load() < 50 && (status != 401 || p.requests.Load() < 10), true)

			p.status.Store(0)
			if status == 401 { // The next attempt would take minutes.
				local.whilePaused(settle)
			}
			local.expectCopying(source, "t")
			settle()
			local.expectState("mirroring", "")
		})
	}
}

func TestRejectedTokenIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startProvider(t, time.Hour)
		source, local := p.source, p.source.startLocal(1)
		source.CreateTopic("t", 1)
		local.mirror(source, p.writeProperties())
		time.Sleep(time.Minute)
		p.replaceKey(t)
		source.Restart()
		local.expectCopying(source, "t")
		expect(t, "requests for tokens", p.requests.Load(), 2)
	})
}

func TestRepeatedCommandAsksTheProviderAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startProvider(t, time.Hour)
		local, settings := p.source.startLocal(1), p.writeProperties()
		p.status.Store(http.StatusUnauthorized)
		_, err := local.try(protocol.MirrorCreate, settings)
		expectText(t, err, "the token endpoint", "status 401")
		p.status.Store(0)
		local.do(protocol.MirrorCreate, settings)
	})
}

// failedLogins counts the failed logins in a broker's log.
type failedLogins struct{ atomic.Int32 }

func (f *failedLogins) Write(line []byte) (int, error) {
	f.Add(int32(strings.Count(string(line), "authentication failed")))
	return len(line), nil
}

func TestRejectedPasswordIsNotRepeatedQuickly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failures failedLogins
		source := startSecured(t, jockotest.Logger(slog.New(slog.NewTextHandler(&failures, nil))))
		local := source.startLocal(1)
		source.CreateTopic("t", 1)
		var r request
		source.writeProperties(config.Map{"sasl.mechanism": "PLAIN", "sasl.username": "admin", "sasl.password": "admin-secret"})(&r)
		local.mirror(source, func(created *request) { created.ConfigFile, created.SkipAcls = r.ConfigFile, 1 })
		right, err := os.ReadFile(*r.ConfigFile)
		source.must(err)

		source.must(os.WriteFile(*r.ConfigFile, []byte(strings.Replace(string(right), "admin-secret", "wrong", 1)), 0o600))
		time.Sleep(10 * time.Minute)
		local.expectState("waiting", "the source rejects the credentials", health.MirrorSourceDown)
		expectText(t, local.status().Problems, "the next attempt is at")
		expect(t, "there are few failed logins", failures.Load() > 0 && failures.Load() <= 4, true)

		source.must(os.WriteFile(*r.ConfigFile, right, 0o600))
		local.expectCopying(source, "t")
	})
}
