package node

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	ksasl "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

// saslNode is a node with a SASL listener on a virtual network.
type saslNode struct {
	*runningNode
	client *virtualnet.Host

	mu  sync.Mutex
	log bytes.Buffer
}

func (n *saslNode) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.Write(p)
}

// runSASL starts a node whose PLAIN users are alice, bob and carol, with the passwords NAME-secret.
func runSASL(t testing.TB, env Env, overrides config.Map) *saslNode {
	t.Helper()
	network := virtualnet.New()
	n := &saslNode{client: network.Host("10.0.0.2")}
	cfg := config.Map{
		"listeners": "SASL_PLAINTEXT://10.0.0.1:9092", "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
		"sasl.jaas.config": sasl.PlainLoginModule +
			` required user_alice="alice-secret" user_bob="bob-secret" user_carol="carol-secret";`,
		"delegation.token.secret.key": "token-secret",
	}
	maps.Copy(cfg, overrides)
	env.Listen = network.Host("10.0.0.1").Listen
	env.Logger = cmp.Or(env.Logger, slog.New(slog.NewTextHandler(n, &slog.HandlerOptions{Level: slog.LevelDebug})))
	n.runningNode = run(t, env, cfg)
	return n
}

// saslConn sends raw requests.
type saslConn struct {
	net.Conn
	t testing.TB
}

func (n *saslNode) dial(t testing.TB) *saslConn {
	t.Helper()
	c, err := n.client.Dial(context.Background(), "tcp", n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &saslConn{c, t}
}

func (n *saslNode) dialAs(t testing.TB, user string) *saslConn {
	t.Helper()
	c := n.dial(t)
	if _, err := c.login(plainUser(user)); err != nil {
		t.Fatal(err)
	}
	return c
}

func plainUser(name string) ksasl.Mechanism {
	return plain.Auth{User: name, Pass: name + "-secret"}.AsMechanism()
}

func encodeRequest(m protocol.Message, version int16) []byte {
	e := protocol.NewEncoder()
	(&protocol.RequestHeader{Key: m.Key(), Version: version}).Encode(e)
	m.Encode(e, version)
	return e.Bytes()
}

func withSize(frame []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...)
}

// exchange sends a frame and returns the next one, or nil if the connection is closed.
func (c *saslConn) exchange(frame []byte) []byte {
	_, _ = c.Write(withSize(frame)) // the read reports a closed connection
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return nil
	}
	frame = make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(c, frame); err != nil {
		c.t.Fatal(err)
	}
	return frame
}

// call sends a request in its latest version. It returns nil if the connection is closed.
func call[R protocol.Message](c *saslConn, m protocol.Message) (resp R) {
	c.t.Helper()
	version := m.Key().MaxVersion()
	frame := c.exchange(encodeRequest(m, version))
	if frame == nil {
		return resp
	}
	d, resp := protocol.NewDecoder(frame), m.Key().NewResponse().(R)
	if _, err := protocol.DecodeResponseHeader(d, m.Key(), version); err != nil || resp.Decode(d, version) != nil {
		c.t.Fatalf("malformed %v response", m.Key())
	}
	return resp
}

// served reports whether the connection serves ordinary requests.
func (c *saslConn) served() bool {
	return call[*protocol.MetadataResponse](c, &protocol.MetadataRequest{}) != nil
}

// login authenticates or re-authenticates, and returns the session's lifetime.
func (c *saslConn) login(m ksasl.Mechanism) (time.Duration, error) {
	h := call[*protocol.SaslHandshakeResponse](c, &protocol.SaslHandshakeRequest{Mechanism: m.Name()})
	if h == nil {
		return 0, io.EOF
	}
	if h.ErrorCode != 0 {
		return 0, protocol.Error(h.ErrorCode)
	}
	session, message, err := m.Authenticate(context.Background(), c.RemoteAddr().String())
	for done := false; err == nil; {
		resp := call[*protocol.SaslAuthenticateResponse](c, &protocol.SaslAuthenticateRequest{AuthBytes: message})
		if resp == nil {
			return 0, io.EOF
		}
		if resp.ErrorCode != 0 {
			return 0, protocol.Error(resp.ErrorCode)
		}
		if done { // GSSAPI is done before its last message has been sent
			message = nil
		} else {
			done, message, err = session.Challenge(resp.AuthBytes)
		}
		if done && len(message) == 0 {
			return time.Duration(resp.SessionLifetimeMs) * time.Millisecond, err
		}
	}
	return 0, err
}

// checkOutput stops the node and checks that its metrics and log contain the given texts, and no secret.
func (n *saslNode) checkOutput(t *testing.T, want ...string) {
	t.Helper()
	scrape := httptest.NewRecorder()
	n.metrics.Handler().ServeHTTP(scrape, httptest.NewRequest("GET", "/", nil))
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	output := scrape.Body.String() + n.log.String()
	for _, text := range want {
		if !strings.Contains(output, text) {
			t.Errorf("%q is not in the metrics or the log:\n%s", text, &n.log)
		}
	}
	if strings.Contains(output, "-secret") {
		t.Errorf("a secret is in the metrics or the log:\n%s", &n.log)
	}
}

// Like CVE-2022-34917, an attack before authentication needs an API that is decoded. Only three are.
func TestNoAPIIsServedBeforeAuthentication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runSASL(t, Env{}, nil)
		for _, key := range protocol.Keys() {
			for _, selected := range []bool{false, true} {
				if key == protocol.SaslHandshake || key == protocol.ApiVersions && !selected ||
					key == protocol.SaslAuthenticate && selected {
					continue
				}
				c, m := n.dial(t), key.NewRequest()
				m.Default()
				if selected {
					c.exchange(encodeRequest(&protocol.SaslHandshakeRequest{Mechanism: "PLAIN"}, 1))
				}
				start := time.Now()
				if c.exchange(encodeRequest(m, key.MaxVersion())) != nil || time.Since(start) != 100*time.Millisecond {
					t.Errorf("%v was served, or rejected after %v (mechanism selected: %v)", key, time.Since(start), selected)
				}
			}
		}
		n.checkOutput(t, "Produce request before the SASL handshake")
	})
}

// CVE-2022-34917: sizes that an unauthenticated client declares are not allocated.
func TestOversizedMessageBeforeAuthentication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runSASL(t, Env{}, config.Map{"sasl.server.max.receive.size": "1000"})
		huge := encodeRequest(&protocol.SaslAuthenticateRequest{AuthBytes: []byte("x")}, 1)
		binary.BigEndian.PutUint32(huge[len(huge)-5:], 1<<31-1)
		large := &protocol.SaslAuthenticateRequest{AuthBytes: make([]byte, 1000)}
		for _, frame := range [][]byte{huge, encodeRequest(large, 1)} {
			c := n.dial(t)
			c.exchange(encodeRequest(&protocol.SaslHandshakeRequest{Mechanism: "PLAIN"}, 1))
			if c.exchange(frame) != nil {
				t.Errorf("a frame of %d bytes got a response", len(frame))
			}
		}
		if n.dialAs(t, "alice").exchange(encodeRequest(large, 1)) == nil {
			t.Error("the limit still applies after authentication")
		}
	})
}

func TestFailedLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runSASL(t, Env{}, config.Map{"connection.failed.authentication.delay.ms": "2000"})
		c, start := n.dial(t), time.Now()
		// A second guess in the same write is not evaluated.
		guess := func(password string) []byte {
			return withSize(encodeRequest(&protocol.SaslAuthenticateRequest{AuthBytes: []byte("\x00alice\x00" + password)}, 1))
		}
		c.exchange(encodeRequest(&protocol.SaslHandshakeRequest{Mechanism: "PLAIN"}, 1))
		_, _ = c.Write(append(guess("wrong-secret"), guess("alice-secret")...))
		rest, _ := io.ReadAll(c)
		if len(rest) != 4+int(binary.BigEndian.Uint32(rest)) || !bytes.Contains(rest, []byte("Invalid username or password")) ||
			time.Since(start) != 2*time.Second {
			t.Errorf("got %q after %v", rest, time.Since(start))
		}
		n.dialAs(t, "bob")
		n.checkOutput(t, `listener=SASL_PLAINTEXT mechanism=PLAIN user=alice reason="wrong password"`,
			"principal=User:bob address=10.0.0.2:",
			`jocko_sasl_authentications_total{listener="SASL_PLAINTEXT",mechanism="PLAIN",result="failure"} 1`,
			`jocko_sasl_authentications_total{listener="SASL_PLAINTEXT",mechanism="PLAIN",result="success"} 1`)
	})
}

func TestSCRAMWithRawTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runSASL(t, Env{FirstUsers: map[string]string{"dave": "x"}}, nil).dial(t)
		c.exchange(encodeRequest(&protocol.SaslHandshakeRequest{Mechanism: "SCRAM-SHA-512"}, 0))
		session, message, err := scram.Auth{User: "dave", Pass: "x"}.AsSha512Mechanism().Authenticate(t.Context(), "")
		for done := false; !done && err == nil; {
			done, message, err = session.Challenge(c.exchange(message))
		}
		if err != nil || !c.served() {
			t.Errorf("not served; error %v", err)
		}
	})
}

func TestReauthentication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runSASL(t, Env{FirstUsers: map[string]string{"alice": "alice-secret"}},
			config.Map{"connections.max.reauth.ms": "60000"})
		renewed, lapsed, late := n.dialAs(t, "alice"), n.dialAs(t, "alice"), n.dialAs(t, "alice")
		time.Sleep(time.Minute - time.Millisecond)
		if lifetime, err := renewed.login(plainUser("alice")); lifetime != time.Minute || !lapsed.served() {
			t.Errorf("just before the expiry: lifetime %v, error %v", lifetime, err)
		}
		if _, err := renewed.login(plainUser("alice")); !errors.Is(err, protocol.ErrIllegalSaslState) {
			t.Errorf("twice within a second: %v", err)
		}
		time.Sleep(time.Millisecond)
		if !renewed.served() || lapsed.served() {
			t.Error("at the expiry, only the re-authenticated connection must be served")
		}
		if _, err := late.login(plainUser("alice")); err != nil || !late.served() {
			t.Errorf("an idle connection cannot re-authenticate after the expiry: %v", err)
		}
		for name, m := range map[string]ksasl.Mechanism{
			"principal": plainUser("bob"), "password": plain.Auth{User: "alice", Pass: "x"}.AsMechanism(),
			"mechanism": scram.Auth{User: "alice", Pass: "alice-secret"}.AsSha256Mechanism(),
		} {
			c := n.dialAs(t, "alice")
			if _, err := c.login(m); err == nil || c.served() {
				t.Errorf("re-authentication with another %s succeeded", name)
			}
		}
		c := n.dialAs(t, "alice")
		c.exchange(encodeRequest(&protocol.SaslHandshakeRequest{Mechanism: "PLAIN"}, 1))
		if c.served() {
			t.Error("a request was served during re-authentication")
		}
		n.checkOutput(t, `jocko_sasl_sessions_expired_total{listener="SASL_PLAINTEXT"} 1`,
			`jocko_sasl_reauthentications_total{listener="SASL_PLAINTEXT",mechanism="PLAIN",result="success"} 2`,
			`jocko_sasl_reauthentications_total{listener="SASL_PLAINTEXT",mechanism="PLAIN",result="failure"} 4`)
	})
}

func writeSecret(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// oauthConfig returns the configuration of OAUTHBEARER and a function that issues tokens for it.
func oauthConfig(t testing.TB) (config.Map, func(expires time.Time) string) {
	encode := base64.RawURLEncoding.EncodeToString
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	jwks := writeSecret(t, fmt.Sprintf(`{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": %q}]}`, encode(public)))
	cfg := config.Map{
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": "file://" + jwks,
		"sasl.oauthbearer.expected.issuer": "i", "sasl.oauthbearer.expected.audience": "a",
	}
	return cfg, func(expires time.Time) string {
		input := encode([]byte(`{"alg": "EdDSA"}`)) + "." +
			encode(fmt.Appendf(nil, `{"sub": "s", "iss": "i", "aud": "a", "iat": 1, "exp": %d}`, expires.Unix()))
		return input + "." + encode(ed25519.Sign(private, []byte(input)))
	}
}

func TestOAuthBearerSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, issue := oauthConfig(t)
		n := runSASL(t, Env{}, cfg)
		// A token expires on a whole second, but startup may have taken a fraction of one.
		expires := time.Now().Add(time.Minute).Truncate(time.Second)
		want := time.Until(expires).Truncate(time.Millisecond)
		c, token := n.dial(t), issue(expires)
		if lifetime, err := c.login(oauth.Auth{Token: token}.AsMechanism()); lifetime != want || !c.served() {
			t.Fatalf("lifetime %v, error %v; want %v", lifetime, err, want)
		}
		time.Sleep(2 * time.Minute)
		if c.served() {
			t.Error("the session outlived its token")
		}
		// After the error challenge, the exchange fails whatever the client sends.
		c = n.dial(t)
		if _, err := c.login(oauth.Auth{Token: token}.AsMechanism()); err == nil {
			t.Fatal("an expired token was accepted")
		}
		resp := call[*protocol.SaslAuthenticateResponse](c, &protocol.SaslAuthenticateRequest{
			AuthBytes: []byte("n,,\x01auth=Bearer " + issue(time.Now().Add(time.Hour)) + "\x01\x01"),
		})
		if resp != nil && resp.ErrorCode == 0 || c.served() {
			t.Errorf("got %+v", resp)
		}
		n.checkOutput(t, `user=s reason="token has expired"`, `mechanism="OAUTHBEARER",result="failure"} 1`)
	})
}

func (c *saslConn) createToken(owner string) *protocol.CreateDelegationTokenResponse {
	return call[*protocol.CreateDelegationTokenResponse](c,
		&protocol.CreateDelegationTokenRequest{OwnerPrincipalType: new("User"), OwnerPrincipalName: &owner})
}

func tokenLogin(t *protocol.CreateDelegationTokenResponse) ksasl.Mechanism {
	return scram.Auth{User: t.TokenId, Pass: base64.StdEncoding.EncodeToString(t.Hmac), IsToken: true}.AsSha256Mechanism()
}

func TestDelegationTokenLifetime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env, cfg := Env{FS: vfs.NewVolatile()}, config.Map{
			"delegation.token.expiry.time.ms": "60000", "delegation.token.max.lifetime.ms": "100000",
			"delegation.token.expiry.check.interval.ms": "300000",
		}
		n := runSASL(t, env, cfg)
		token := n.dialAs(t, "alice").createToken("")
		n.checkOutput(t, "token="+token.TokenId)
		n = runSASL(t, env, cfg)
		c := n.dial(t)
		if lifetime, err := c.login(tokenLogin(token)); err != nil || lifetime > time.Minute || lifetime < 50*time.Second {
			t.Fatalf("after a restart: lifetime %v, error %v", lifetime, err)
		}
		if code := c.createToken("").ErrorCode; code != int16(protocol.ErrDelegationTokenRequestNotAllowed) {
			t.Errorf("creating a token with a token: %v", protocol.Error(code))
		}
		time.Sleep(50 * time.Second)
		renewed := call[*protocol.RenewDelegationTokenResponse](n.dialAs(t, "alice"),
			&protocol.RenewDelegationTokenRequest{Hmac: token.Hmac})
		if renewed.ExpiryTimestampMs != token.IssueTimestampMs+100_000 {
			t.Errorf("renewed %+v to %+v, want its maximum lifetime", token, renewed)
		}
		time.Sleep(20 * time.Second)
		if _, err := c.login(tokenLogin(token)); err != nil {
			t.Errorf("re-authentication with the renewed token: %v", err)
		}
		time.Sleep(31 * time.Second)
		if _, err := n.dial(t).login(tokenLogin(token)); err == nil || c.served() || n.Image().DelegationTokenCount() != 1 {
			t.Error("the token must stop working at its expiry, before it is removed")
		}
		time.Sleep(5 * time.Minute)
		if n.Image().DelegationTokenCount() != 0 {
			t.Error("the expired token was not removed")
		}
		n.checkOutput(t, "principal=User:alice token="+token.TokenId)
	})
}

func TestDelegationTokenLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runSASL(t, Env{}, nil).dialAs(t, "alice")
		if code := c.createToken(strings.Repeat("x", 5000)).ErrorCode; code != int16(protocol.ErrPolicyViolation) {
			t.Errorf("oversized owner: %v", protocol.Error(code))
		}
		c = runSASL(t, Env{}, config.Map{"delegation.token.secret.key": ""}).dialAs(t, "alice")
		for _, code := range []int16{
			c.createToken("").ErrorCode,
			call[*protocol.RenewDelegationTokenResponse](c, &protocol.RenewDelegationTokenRequest{}).ErrorCode,
			call[*protocol.DescribeDelegationTokenResponse](c, &protocol.DescribeDelegationTokenRequest{}).ErrorCode,
		} {
			if code != int16(protocol.ErrDelegationTokenAuthDisabled) {
				t.Errorf("without a secret key: %v", protocol.Error(code))
			}
		}
	})
}

func TestFirstUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := Env{FS: vfs.NewVolatile()}
		cfg := config.Map{"sasl.bootstrap.password.file": writeSecret(t, " first-secret\r\n")}
		first, changed := scram.Auth{User: "admin", Pass: " first-secret"}, scram.Auth{User: "admin", Pass: "changed"}
		n := runSASL(t, env, cfg)
		c := n.dial(t)
		if _, err := c.login(first.AsSha256Mechanism()); err != nil {
			t.Fatal(err)
		}
		u, err := sasl.SaltPassword(changed.User, changed.Pass, sasl.SCRAMSHA256Type)
		if err != nil {
			t.Fatal(err)
		}
		resp := call[*protocol.AlterUserScramCredentialsResponse](c, &protocol.AlterUserScramCredentialsRequest{
			Upsertions: []sasl.Upsertion{u, {Name: "open", Mechanism: 1, Iterations: 4096}},
		})
		if resp.Results[0].ErrorCode != 0 || resp.Results[1].ErrorCode != int16(protocol.ErrUnacceptableCredential) {
			t.Fatalf("got %+v", resp)
		}
		// The controller decides, because a starting broker's image may be stale.
		if created, err := n.controllerClient.CreateFirstUsers(t.Context(), n.sasl.firstUsers); created || err != nil {
			t.Errorf("created again: %v, %v", created, err)
		}
		for r := range n.Image().Records() {
			e := protocol.NewEncoder()
			protocol.EncodeRecord(e, r)
			for _, secret := range [][]byte{[]byte("first-secret"), u.SaltedPassword, n.sasl.firstUsers[1].SaltedPassword} {
				if bytes.Contains(e.Bytes(), secret) {
					t.Errorf("%T holds a password", r)
				}
			}
		}
		n.checkOutput(t, `msg="first SCRAM user created" user=admin`)

		n = runSASL(t, env, cfg)
		for i, m := range []ksasl.Mechanism{first.AsSha256Mechanism(), changed.AsSha256Mechanism(), first.AsSha512Mechanism()} {
			if _, err := n.dial(t).login(m); (err == nil) != (i > 0) {
				t.Errorf("login %d after a restart: %v", i, err)
			}
		}
	})
}

func TestInvalidSASLConfigStopsStartup(t *testing.T) {
	for want, cfg := range map[string]config.Map{
		"listener SASL_PLAINTEXT: sasl.enabled.mechanisms is not set": {"listeners": "SASL_PLAINTEXT://127.0.0.1:0"},
		"sasl.bootstrap.password.file: open":                          {"sasl.bootstrap.password.file": "/missing"},
		"must contain one line":                                       {"sasl.bootstrap.password.file": writeSecret(t, "\n")},
		"sasl.bootstrap.password.file is not":                         {"sasl.bootstrap.user": "root"},
	} {
		if err := newNode(t, Env{}, cfg).Run(testContext(t)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// The keys with which Kafka's brokers and controllers log in to each other are accepted.
func TestSecuredKafkaConfigStarts(t *testing.T) {
	cfg, _, err := config.Load(config.Input{FileName: "server.properties", File: []byte(`
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@localhost:9093
controller.listener.names=CONTROLLER
listeners=SASL_PLAINTEXT://10.0.0.1:9092,CONTROLLER://:9093
listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT
security.inter.broker.protocol=SASL_PLAINTEXT
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
sasl.mechanism.controller.protocol=PLAIN
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
sasl.kerberos.service.name=kafka
sasl.login.refresh.window.factor=0.7
listener.name.controller.sasl.enabled.mechanisms=PLAIN
listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
    username="controller" password="controller-secret" user_controller="controller-secret";
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
    user_dave="dave-secret";
listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule \
    required username="broker" password="broker-secret";
listener.name.sasl_plaintext.oauthbearer.sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler
listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.token.endpoint.url=https://idp.example/token
`)})
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		n := runSASL(t, Env{}, cfg)
		described := call[*protocol.DescribeConfigsResponse](n.dialAs(t, "dave"), &protocol.DescribeConfigsRequest{
			Resources:       []protocol.DescribeConfigsRequestDescribeConfigsResource{{ResourceType: 4, ResourceName: "1"}},
			IncludeSynonyms: true,
		})
		e := protocol.NewEncoder()
		described.Encode(e, 4)
		if bytes.Contains(e.Bytes(), []byte("-secret")) || !bytes.Contains(e.Bytes(), []byte("sasl.jaas.config")) {
			t.Error("DescribeConfigs must list sasl.jaas.config without its passwords (CVE-2019-12399)")
		}
		n.checkOutput(t, "the cluster has no SCRAM user")
	})
}

// FuzzUnauthenticated sends frames without a valid credential, and then a Metadata request. The broker must close the
// connection without panicking.
func FuzzUnauthenticated(f *testing.F) {
	cfg, issue := oauthConfig(f)
	cfg["connection.failed.authentication.delay.ms"] = "0"
	cfg["sasl.jaas.config"] = sasl.PlainLoginModule + ` required user_alice="5e0a9d41c7b3f286";`
	n := runSASL(f, Env{Logger: slog.New(slog.DiscardHandler), FirstUsers: map[string]string{"alice": "5e0a9d41c7b3f286"}}, cfg)
	versions := encodeRequest(&protocol.ApiVersionsRequest{ClientSoftwareName: "a", ClientSoftwareVersion: "1"}, 3)
	for mechanism, messages := range map[string][2]string{
		"PLAIN":         {"\x00alice\x00x", ""},
		"SCRAM-SHA-256": {"n,,n=alice,r=x,tokenauth=true", "c=biws,r=x,p=AAAA"},
		"OAUTHBEARER":   {"n,,\x01auth=Bearer " + issue(time.Unix(1, 0)) + "\x01\x01", "\x01"},
	} {
		handshake, first, second := &protocol.SaslHandshakeRequest{Mechanism: mechanism}, []byte(messages[0]), []byte(messages[1])
		f.Add(versions, encodeRequest(handshake, 0), first, second)
		f.Add(versions, encodeRequest(handshake, 1), encodeRequest(&protocol.SaslAuthenticateRequest{AuthBytes: first}, 2),
			encodeRequest(&protocol.SaslAuthenticateRequest{AuthBytes: second}, 0))
	}
	probe := encodeRequest(&protocol.MetadataRequest{}, 1)
	f.Fuzz(func(t *testing.T, first, second, third, fourth []byte) {
		c := n.dial(t)
		if !slices.ContainsFunc([][]byte{first, second, third, fourth, probe}, func(frame []byte) bool {
			return c.exchange(frame) == nil
		}) {
			t.Error("Metadata was served")
		}
		if n.metrics.Server.Panics.Load() != 0 {
			t.Error("a handler panicked")
		}
	})
}
