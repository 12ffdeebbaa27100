package jockotest_test

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/jockotest"
)

// newIssuer returns the options that enable OAUTHBEARER with groups, and a function that issues tokens for a minute.
func newIssuer(t *testing.T) ([]jockotest.Option, func(user string, groups ...string) oauth.Auth) {
	encode := base64.RawURLEncoding.EncodeToString
	public, private, _ := ed25519.GenerateKey(nil)
	jwks := filepath.Join(t.TempDir(), "jwks.json")
	err := os.WriteFile(jwks, fmt.Appendf(nil, `{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": %q}]}`, encode(public)), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	options := []jockotest.Option{
		jockotest.Config("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
		jockotest.Config("sasl.enabled.mechanisms", "OAUTHBEARER,SCRAM-SHA-256"),
		jockotest.Config("sasl.oauthbearer.jwks.endpoint.url", "file://"+jwks),
		jockotest.Config("sasl.oauthbearer.expected.issuer", "i"),
		jockotest.Config("sasl.oauthbearer.expected.audience", "a"),
		jockotest.Config("sasl.oauthbearer.groups.claim.name", "groups"),
	}
	return options, func(user string, groups ...string) oauth.Auth {
		claims, _ := json.Marshal(map[string]any{
			"sub": user, "groups": groups, "iss": "i", "aud": "a", "iat": 1, "exp": time.Now().Add(time.Minute).Unix(),
		})
		input := encode([]byte(`{"alg": "EdDSA"}`)) + "." + encode(claims)
		return oauth.Auth{Token: input + "." + encode(ed25519.Sign(private, []byte(input)))}
	}
}

// TestGroupACLs sends a request that is forwarded to the controller to each broker, at least one of which is not the
// controller. Developers may create topics, and contractors may not create those with the prefix "secret".
func TestGroupACLs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		options, issue := newIssuer(t)
		c := jockotest.StartCluster(t, 2, append(options, jockotest.Authorizer("Group:admins"),
			jockotest.Config("delegation.token.secret.key", "the key of a test"))...)
		login := func(user string, groups ...string) *kgo.Client {
			return client(t, c.Brokers[0], kgo.SASL(issue(user, groups...).AsMechanism()))
		}
		admin := kadm.NewClient(login("root", "admins"))
		for _, acls := range []*kadm.ACLBuilder{
			kadm.NewACLs().Allow("Group:developers").AllowHosts().Topics("*").ResourcePatternType(kadm.ACLPatternLiteral),
			kadm.NewACLs().Deny("Group:contractors").DenyHosts().Topics("secret").ResourcePatternType(kadm.ACLPatternPrefixed),
		} {
			if r, err := admin.CreateACLs(t.Context(), acls.Operations(kadm.OpCreate)); err != nil || r[0].Err != nil {
				t.Fatal(r, err)
			}
		}
		time.Sleep(time.Second)
		expect := func(who string, cl *kgo.Client, want string) {
			t.Helper()
			req := kmsg.NewPtrCreateTopicsRequest()
			req.ValidateOnly = true
			for _, name := range []string{"open", "secret"} {
				req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1})
			}
			for id := 1; id <= len(c.Brokers); id++ {
				resp, err := req.RequestWith(t.Context(), cl.Broker(id))
				if err != nil {
					t.Fatal(who, err)
				}
				var allowed []string
				for _, topic := range resp.Topics {
					if !errors.Is(kerr.ErrorForCode(topic.ErrorCode), kerr.TopicAuthorizationFailed) {
						allowed = append(allowed, topic.Topic)
					}
				}
				if got := strings.Join(allowed, " "); got != want {
					t.Errorf("%s may create %q through broker %d, want %q", who, got, id, want)
				}
			}
		}
		expect("a developer", login("alice", "developers"), "open secret")
		expect("a contractor", login("alice", "developers", "contractors"), "open")
		expect("a user without groups", login("alice"), "")
		expect("a user named like a group", login("admins"), "")
		expect("a user named like a group's principal", login("Group:admins"), "")

		createToken := func(cl *kgo.Client, owner *kadm.Principal) scram.Auth {
			token, err := kadm.NewClient(cl).CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{Owner: owner})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := kadm.NewClient(cl).RenewDelegationToken(t.Context(), token.HMAC, time.Hour); err != nil && owner == nil {
				t.Fatal(err)
			}
			return scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
		}
		own := createToken(login("alice", "developers", "contractors"), nil)
		delegated := createToken(login("root", "admins"), &kadm.Principal{Type: "User", Name: "bob"})
		c.Stop()
		c.Start()
		expect("a contractor's token", client(t, c.Brokers[0], kgo.SASL(own.AsSha256Mechanism())), "open")
		expect("a token from an administrator", client(t, c.Brokers[0], kgo.SASL(delegated.AsSha256Mechanism())), "")

		var token atomic.Pointer[oauth.Auth]
		var dials atomic.Int32
		cl := client(t, c.Brokers[0],
			kgo.SASL(oauth.Oauth(func(context.Context) (oauth.Auth, error) { return *token.Load(), nil })),
			kgo.ConnIdleTimeout(10*time.Minute),
			kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
				dials.Add(1)
				return c.Dial(ctx, network, addr)
			}))
		token.Store(new(issue("alice", "developers")))
		expect("a developer", cl, "open secret")
		before := dials.Load()
		time.Sleep(time.Minute)
		token.Store(new(issue("alice")))
		expect("a former developer", cl, "")
		if dials.Load() != before {
			t.Error("the client reconnected instead of re-authenticating")
		}
	})
}

// The groups in a bearer token reach the leader of _schemas, which one of the brokers is not.
func TestSchemaRegistryAcceptsBearerTokens(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		options, issue := newIssuer(t)
		c := jockotest.StartCluster(t, 2, append(options, jockotest.Authorizer("Group:admins"), jockotest.SchemaRegistry())...)
		expect := func(token oauth.Auth, want int) {
			t.Helper()
			for _, b := range c.Brokers {
				req, _ := http.NewRequest(http.MethodDelete, b.SchemaRegistryURL()+"/config", nil)
				req.Header.Set("Authorization", "Bearer "+token.Token)
				resp, err := (&http.Transport{DialContext: b.Dial, DisableKeepAlives: true}).RoundTrip(req)
				if err != nil {
					t.Fatal(err)
				}
				resp.Body.Close()
				if resp.StatusCode != want {
					t.Errorf("got status %d, want %d", resp.StatusCode, want)
				}
			}
		}
		admin := issue("root", "admins")
		expect(admin, http.StatusOK)
		expect(issue("root", "developers"), http.StatusForbidden)
		time.Sleep(2 * time.Minute)
		expect(admin, http.StatusUnauthorized)
	})
}
