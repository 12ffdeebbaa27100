package sasl

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	kscram "github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/xdg-go/scram"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/kerberostest"
)

func testOptions() Options {
	return Options{
		Now: time.Now, ReadFile: os.ReadFile, Logger: slog.New(slog.DiscardHandler), Tokens: NewTokens("key"),
		Passwords: NewPasswords(),
	}
}

func newMechanism(t testing.TB, name string, cfg config.Map, o Options) (*Server, *Mechanism) {
	t.Helper()
	all := config.Map{"sasl.enabled.mechanisms": name}
	maps.Copy(all, cfg)
	s, err := NewServer(t.Context(), all, "L", o)
	if err != nil {
		t.Fatal(err)
	}
	return s, s.Mechanism(name)
}

func TestInvalidConfigNamesTheKey(t *testing.T) {
	const (
		plain = "sasl.enabled.mechanisms=PLAIN\n"
		oauth = "sasl.enabled.mechanisms=OAUTHBEARER\n"
		url   = "sasl.oauthbearer.jwks.endpoint.url=file:///missing\n"
		iss   = "sasl.oauthbearer.expected.issuer=i\n"
		aud   = "sasl.oauthbearer.expected.audience=a\n"
	)
	service := kerberostest.NewService(t, "broker")
	gssapi := "sasl.jaas.config=" + service.JAAS() + "\nsasl.kerberos.config.file=" + filepath.ToSlash(service.ConfigFile) + "\n"
	for _, c := range []struct{ name, config, want string }{
		{"default", "", "sasl.enabled.mechanisms is not set, and its default is GSSAPI"},
		{"GSSAPI", "listener.name.l.sasl.enabled.mechanisms=GSSAPI", "listener.name.l.sasl.enabled.mechanisms has GSSAPI"},
		{"no keytab", "sasl.jaas.config=" + Krb5LoginModule + " required useTicketCache=true;", "needs the options keyTab and principal"},
		{"bad Kerberos rule", gssapi + "sasl.kerberos.principal.to.local.rules=RULE:x", "sasl.kerberos.principal.to.local.rules: invalid rule"},
		{"rules that Kafka ignores", gssapi + "listener.name.l.gssapi.sasl.kerberos.principal.to.local.rules=DEFAULT", "has no effect in Kafka"},
		{"no mechanism", "sasl.enabled.mechanisms=", "sasl.enabled.mechanisms is empty"},
		{"unknown mechanism", "sasl.enabled.mechanisms=plain", `unknown mechanism "plain"`},
		{"no users", plain, "listener.name.l.plain.sasl.jaas.config: PLAIN is enabled but has no users"},
		{"missing JAAS file", plain + "sasl.jaas.file=/missing", "sasl.jaas.file: open /missing"},
		{"bad JAAS", plain + "sasl.jaas.config=m required secret", "sasl.jaas.config: invalid JAAS"},
		{
			"CVE-2023-25194 and CVE-2025-27818: other login modules",
			plain + `sasl.jaas.config=com.sun.security.auth.module.JndiLoginModule required user_a="secret";`,
			"sasl.jaas.config: the login module for PLAIN must be",
		},
		{
			"module of another mechanism", plain + "listener.name.l.plain.sasl.jaas.config=" + SCRAMLoginModule + " required;",
			"listener.name.l.plain.sasl.jaas.config: the login module",
		},
		{
			"custom handler", plain + "listener.name.l.plain.sasl.server.callback.handler.class=my.Ldap",
			"listener.name.l.plain.sasl.server.callback.handler.class: Java classes",
		},
		{"CVE-2026-33557: no JWKS", oauth + iss + aud, "sasl.oauthbearer.jwks.endpoint.url is required"},
		{"CVE-2026-110985: unreadable JWKS", oauth + url + iss + aud, "sasl.oauthbearer.jwks.endpoint.url: open /missing"},
		{
			"CVE-2026-33557: validator that skips signatures", oauth + url + iss + aud +
				"sasl.oauthbearer.jwt.validator.class=" + kafkaSecurity + "oauthbearer.ClientJwtValidator",
			"sasl.oauthbearer.jwt.validator.class: Java classes",
		},
		{"CVE-2026-110952: no issuer", oauth + url + aud, "sasl.oauthbearer.expected.issuer is required"},
		{"CVE-2026-110952: no audience", oauth + url + iss, "sasl.oauthbearer.expected.audience is required"},
		{"JSONPath", oauth + "sasl.oauthbearer.groups.claim.name=$.roles[*].name", "groups.claim.name: want the name of a claim"},
		{"URL scheme", oauth + iss + aud + "sasl.oauthbearer.jwks.endpoint.url=ldap://h", "must be an https, http or file URL"},
		{"URL password", oauth + iss + aud + "sasl.oauthbearer.jwks.endpoint.url=http://u:secret@h", "without credentials"},
	} {
		cfg := config.Map{}
		for line := range strings.Lines(c.config) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
			cfg[key] = value
		}
		_, err := NewServer(t.Context(), cfg, "L", testOptions())
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

var plainConfig = config.Map{"sasl.jaas.config": PlainLoginModule + ` required username="x" password="y" ` +
	`user_alice="alice-secret" user_admin="admin-secret" user_empty="";`}

func TestPlain(t *testing.T) {
	_, m := newMechanism(t, Plain, plainConfig, testOptions())
	for message, want := range map[string]string{
		"\x00alice\x00alice-secret":      "alice",
		"alice\x00alice\x00alice-secret": "alice",
		"admin\x00alice\x00alice-secret": "", // CVE-2017-12610
		"\x00alice\x00admin-secret":      "",
		"\x00alice\x00alice-secre":       "", // CVE-2021-38153: whole digests are compared
		"\x00alice\x00alice-secrets":     "",
		"\x00x\x00y":                     "", // the broker's own login is not a user
		"\x00empty\x00":                  "",
	} {
		step := m.NewExchange(netip.Addr{}).Next(t.Context(), nil, []byte(message))
		if got := nameOf(step); got != want || (step.Err == nil) != (want != "") {
			t.Errorf("%q: authenticated as %q with error %v, want %q", message, got, step.Err, want)
		}
	}
}

func nameOf(step Step) string {
	if step.Identity == nil {
		return ""
	}
	return step.Identity.Principal.Name
}

// The example of RFC 7677, section 3. The keys were computed with Python's hashlib.
func TestNewCredential(t *testing.T) {
	salt, _ := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
	u, err := saltPassword("user", "pencil", SCRAMSHA256Type, salt)
	c := NewCredential(&u)
	const want = "586e5df283e6dceb5c3e791d8b8528ec191e664045ce971792e2e6b5bb13e2a6 " +
		"c1f3cbc1c13a9d35a14c0990eed97629ea225863e566a4314ab99f3f00e5d9d5"
	if got := hex.EncodeToString(c.StoredKey) + " " + hex.EncodeToString(c.ServerKey); err != nil || got != want {
		t.Errorf("got %s, %v", got, err)
	}
}

// runSCRAM runs an exchange with franz-go's client. editFinal may change the client-final message.
func runSCRAM(t *testing.T, creds Credentials, a kscram.Auth, editFinal func(string) string) (challenge string, last Step) {
	t.Helper()
	_, m := newMechanism(t, SCRAMSHA512, nil, testOptions())
	a.Nonce = []byte("client")
	session, message, err := a.AsSha512Mechanism().Authenticate(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	x := m.NewExchange(netip.Addr{})
	first := x.Next(t.Context(), creds, message)
	if first.Err != nil {
		return "", first
	}
	if _, message, err = session.Challenge(first.Challenge); err != nil {
		t.Fatal(err)
	}
	if editFinal != nil {
		message = []byte(editFinal(string(message)))
	}
	if last = x.Next(t.Context(), creds, message); last.Err == nil {
		if _, _, err := session.Challenge(last.Challenge); err != nil {
			t.Errorf("the client rejects the server's signature: %v", err)
		}
	}
	return string(first.Challenge), last
}

func TestSCRAM(t *testing.T) {
	alice := kscram.Auth{User: "alice", Pass: "alice-secret"}
	replace := func(from, to string) func(string) string {
		return func(s string) string { return strings.Replace(s, from, to, 1) }
	}
	creds := newCredentials(t)
	for _, c := range []struct {
		name   string
		auth   kscram.Auth
		edit   func(string) string
		reason string
	}{
		{"valid", alice, nil, ""},
		{"own authorization ID", kscram.Auth{User: "alice", Pass: "alice-secret", Zid: "alice"}, nil, ""},
		{"CVE-2017-12610", kscram.Auth{User: "alice", Pass: "alice-secret", Zid: "admin"}, nil, "authorization ID"},
		{"wrong password", kscram.Auth{User: "alice", Pass: "x"}, nil, "wrong password"},
		{"unknown user", kscram.Auth{User: "bob", Pass: "x"}, nil, "unknown user"},
		{"password as a token", kscram.Auth{User: "alice", Pass: "alice-secret", IsToken: true}, nil, "unknown delegation token"},
		{"repeated nonce", alice, replace(",r=", ",r=client"), "librdkafka"},
		{"channel binding", alice, replace("c=biws", "c=eSws"), "wrong password"},
		{"deleted during the exchange", alice, func(s string) string {
			creds.users = nil
			return s
		}, "unknown user"},
	} {
		_, step := runSCRAM(t, creds, c.auth, c.edit)
		if c.reason == "" && nameOf(step) != "alice" ||
			c.reason != "" && (step.Identity != nil || !strings.Contains(step.Err.Reason, c.reason)) {
			t.Errorf("%s: got %+v, want %q", c.name, step, c.reason)
		}
	}
}

// Unlike franz-go, this client includes its authorization ID in the channel binding, as RFC 5802 requires.
func TestSCRAMWithBoundAuthorizationID(t *testing.T) {
	_, m := newMechanism(t, SCRAMSHA512, nil, testOptions())
	client, _ := scram.SHA512.NewClient("alice", "alice-secret", "alice")
	conversation, x, creds := client.NewConversation(), m.NewExchange(netip.Addr{}), newCredentials(t)
	var step Step
	for range 2 {
		message, _ := conversation.Step(string(step.Challenge))
		step = x.Next(t.Context(), creds, []byte(message))
	}
	if nameOf(step) != "alice" {
		t.Errorf("got %+v", step)
	}
}

// CVE-2024-56128: the client-final message of one exchange is worthless in another.
func TestSCRAMRejectsReplay(t *testing.T) {
	creds, alice := newCredentials(t), kscram.Auth{User: "alice", Pass: "alice-secret"}
	var captured string
	runSCRAM(t, creds, alice, func(s string) string {
		captured = s
		return s
	})
	if _, step := runSCRAM(t, creds, alice, func(string) string { return captured }); step.Err == nil || step.Err.Reason != "wrong nonce" {
		t.Errorf("got %+v", step)
	}
}

func TestSCRAMHidesUnknownUsers(t *testing.T) {
	creds := newCredentials(t)
	creds.users[0].Salt, creds.users[0].Iterations = []byte("1x9k2m4p7q0z8w5v3t6r1y2u4i"), 8192
	observe := func(user string) (salt, rest string) {
		challenge, step := runSCRAM(t, creds, kscram.Auth{User: user, Pass: "wrong"}, nil)
		fields := strings.Split(challenge, ",")
		decoded, _ := base64.StdEncoding.DecodeString(fields[1][2:])
		return string(decoded), fields[2] + step.Err.Message + string(step.Challenge)
	}
	realSalt, realRest := observe("alice")
	salt, rest := observe("bob")
	again, _ := observe("bob")
	other, _ := observe("carol")
	if rest != realRest || len(salt) != len(realSalt) || strings.Trim(salt, "0123456789abcdefghijklmnopqrstuvwxyz") != "" {
		t.Errorf("an unknown user gets %q and %q, a known one %q and %q", salt, rest, realSalt, realRest)
	}
	if salt != again || salt == other {
		t.Errorf("salts of bob, bob and carol: %q, %q, %q", salt, again, other)
	}
}

func TestSCRAMWithToken(t *testing.T) {
	creds, tokens := newCredentials(t), testOptions().Tokens
	future := time.Now().Add(time.Hour).UnixMilli()
	creds.tokens = map[string]*protocol.DelegationTokenRecord{
		"valid":   {TokenId: "valid", Owner: "User:a:b", ExpirationTimestamp: future, MaxTimestamp: future + 1},
		"expired": {TokenId: "expired", Owner: "User:a", ExpirationTimestamp: 1, MaxTimestamp: future},
	}
	login := func(id string, secret []byte, isToken bool) Step {
		_, step := runSCRAM(t, creds, kscram.Auth{User: id, Pass: base64.StdEncoding.EncodeToString(secret), IsToken: isToken}, nil)
		return step
	}
	want := Identity{
		Principal: userPrincipal("a:b"), TokenID: "valid", Expires: time.UnixMilli(future),
		Credential: Credential{tokenID: "valid", expiryMs: future},
	}
	if step := login("valid", tokens.HMAC("valid"), true); !reflect.DeepEqual(step.Identity, &want) {
		t.Errorf("got %+v", step)
	}
	for name, step := range map[string]Step{
		"expired":           login("expired", tokens.HMAC("expired"), true),
		"removed":           login("removed", tokens.HMAC("removed"), true),
		"other token":       login("valid", tokens.HMAC("expired"), true),
		"other secret key":  login("valid", NewTokens("other").HMAC("valid"), true),
		"without tokenauth": login("valid", tokens.HMAC("valid"), false),
	} {
		if step.Identity != nil || step.Err.Message != "" {
			t.Errorf("%s: got %+v", name, step)
		}
	}
}

// FuzzExchange checks that no mechanism panics or authenticates a client that lacks a credential.
func FuzzExchange(f *testing.F) {
	creds, provider := newCredentials(f), newProvider(f)
	var mechanisms []*Mechanism
	for _, name := range []string{Plain, SCRAMSHA256, SCRAMSHA512, OAuthBearer} {
		cfg := provider.config()
		cfg["sasl.jaas.config"] = PlainLoginModule + ` required user_alice="7c1f0b6e52d94a38";`
		_, m := newMechanism(f, name, cfg, provider.options())
		mechanisms = append(mechanisms, m)
	}
	f.Add([]byte("a\x00alice\x00x"), []byte{})
	f.Add([]byte("n,a=alice,n=alice,r=x"), []byte("c=biws,r=x,p=AAAA"))
	f.Add([]byte("n,,n=t,r=x,tokenauth=true"), []byte("c=biws,r=x,p="))
	f.Add(bearer(newProvider(f).sign(f, validClaims())), []byte{1})
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // do not wait for JWKS refreshes
	f.Fuzz(func(t *testing.T, first, second []byte) {
		for _, m := range mechanisms {
			x := m.NewExchange(netip.Addr{})
			step := x.Next(ctx, creds, first)
			if step.Err == nil && step.Identity == nil {
				nonce, _, _ := strings.Cut(string(step.Challenge), ",")
				step = x.Next(ctx, creds, []byte(strings.Replace(string(second), "r=x", nonce, 1)))
			}
			if step.Err == nil || step.Identity != nil {
				t.Errorf("%s: got %+v", m.Name, step)
			}
		}
	})
}

// credentials implements Credentials.
type credentials struct {
	users  []*protocol.UserScramCredentialRecord
	tokens map[string]*protocol.DelegationTokenRecord
}

func newCredentials(t testing.TB) *credentials {
	u, err := SaltPassword("alice", "alice-secret", SCRAMSHA512Type)
	if err != nil {
		t.Fatal(err)
	}
	return &credentials{users: []*protocol.UserScramCredentialRecord{NewCredential(&u)}}
}

func (c *credentials) ClusterID() string { return "cluster" }

func (c *credentials) DelegationToken(id string) *protocol.DelegationTokenRecord { return c.tokens[id] }

func (c *credentials) SCRAMCredentials() iter.Seq[*protocol.UserScramCredentialRecord] {
	return slices.Values(c.users)
}

func (c *credentials) SCRAMCredential(user string, mechanism int8) *protocol.UserScramCredentialRecord {
	for _, r := range c.users {
		if r.Name == user && r.Mechanism == mechanism {
			return r
		}
	}
	return nil
}

func TestJAASFile(t *testing.T) {
	const plain = PlainLoginModule + " required "
	const file = "KafkaServer { " + plain + "user_c=x; };"
	for _, c := range []struct {
		file   string
		config config.Map
		want   string // the users whose password is x, or part of the error
	}{
		{"Client { a.B required; };\n// users\nKafkaServer {\n" + plain + "user_a=y;\n" + plain + "user_a=x user_b=x;\n};", nil, "[b]"},
		{"KafkaServer { a.B required; }; l.KafkaServer { " + plain + "user_c=x; };", nil, "[c]"},
		{file, config.Map{"listener.name.l.plain.sasl.jaas.config": plain + "user_a=x;"}, "[a]"},
		{file, config.Map{"sasl.jaas.config": plain + "user_a=x;"}, "[c]"},
		{"KafkaClient { " + plain + "user_c=x; };", nil, "has no users"},
		{"KafkaServer { a.B required; };", nil, "sasl.jaas.file: /jaas.conf: login module a.B"},
		{"KafkaServer { " + plain + ";", nil, "invalid JAAS config"},
		{"KafkaServer { " + plain + `user_a="${password}"; };`, nil, "user_a refers to a Java system property"},
	} {
		cfg := config.Map{"sasl.enabled.mechanisms": Plain, "sasl.jaas.file": "/jaas.conf"}
		maps.Copy(cfg, c.config)
		o := testOptions()
		o.ReadFile = func(string) ([]byte, error) { return []byte(c.file), nil }
		s, err := NewServer(t.Context(), cfg, "L", o)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(slices.DeleteFunc([]string{"a", "b", "c"}, func(user string) bool {
				return s.Mechanism(Plain).NewExchange(netip.Addr{}).Next(t.Context(), nil, []byte("\x00"+user+"\x00x")).Err != nil
			}))
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.file, got, c.want)
		}
	}
}
