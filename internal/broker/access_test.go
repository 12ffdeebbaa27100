package broker_test

import (
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/broker"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/testing/script"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/authz"
)

// With every combination of the relevant permissions, every API responds as Apache Kafka does.
func TestAuthorizationMatchesKafka(t *testing.T) {
	t.Parallel()
	cfg := config.Map{
		"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "admin.listener": "", "log.dirs": "/jocko",
	}
	maps.Copy(cfg, authz.Config())
	n, err := node.New(cfg, node.Env{FS: vfs.NewVolatile(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	run := n.Launch()
	if err := run.AwaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := run.Stop(); err != nil {
			t.Error(err)
		}
	})
	l, _ := n.Image().Broker(1).Listener("SASL_PLAINTEXT")
	authz.Run(t, n.Addr(), net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port))))
}

func TestEveryAPIHasAuthorizationCases(t *testing.T) {
	cases := authz.Permissions()
	for _, row := range broker.Rows() {
		varied, found := cases[row.Key]
		// Kafka serves client telemetry only with a plugin.
		if !found && row.Key != protocol.GetTelemetrySubscriptions && row.Key != protocol.PushTelemetry {
			t.Errorf("%v has no case in test/authz/cases.txt", row.Key)
		}
		for _, p := range row.Permissions {
			if !slices.Contains(varied, p) {
				t.Errorf("no case of %v in test/authz/cases.txt varies %s", row.Key, p)
			}
		}
	}
}

// TestAccess runs the scripts in testdata/access, which show whole responses, as a user with ACLs. "deny TOPIC GROUP"
// allows everything except those resource types; "all" and "nothing" are also accepted.
//
// Every API must return an error on denial unless it declares why not.
func TestAccess(t *testing.T) {
	rejected := make(map[protocol.Key]bool)
	script.Run(t, "testdata/access/*.txt", func(t *testing.T, file *script.Script) {
		runScript(t, file, func(t *testing.T, opts ...jockotest.Option) server {
			b := &authorizingBroker{Broker: startSecured(t, opts...), t: t, rejected: rejected}
			b.deny(nil)
			return b
		})
	})
	for _, row := range broker.Rows() {
		if row.Key == protocol.CreateDelegationToken || row.Key == protocol.DescribeDelegationToken {
			continue // tokens are disabled here; TestAuthorizationMatchesKafka covers them
		}
		if len(row.Permissions) > 0 && rejected[row.Key] == row.Silent {
			t.Errorf("%v returns an error on denial: %v, but is declared silent: %v", row.Key,
				rejected[row.Key], row.Silent)
		}
	}
}

// authorizingBroker is a broker that a script uses as alice.
type authorizingBroker struct {
	*jockotest.Broker
	t        *testing.T
	rejected map[protocol.Key]bool
}

func (b *authorizingBroker) deny(types []string) {
	admin := login(b.t, b.Broker, "admin")
	var acls []acl.ACL
	for kind := auth.Topic; kind <= auth.User; kind++ {
		name := acl.Wildcard
		if kind == auth.Cluster {
			name = auth.ClusterName
		}
		if !slices.Contains(types, "all") && !slices.Contains(types, kind.String()) {
			acls = append(acls, allow("alice", auth.All, kind, name))
		}
	}
	admin.revoke("alice")
	admin.grant(acls...)
}

// securedOptions adds the super user admin and the users alice and bob.
func securedOptions(opts ...jockotest.Option) []jockotest.Option {
	for _, user := range []string{"admin", "alice", "bob"} {
		opts = append(opts, jockotest.User(user, authz.Password))
	}
	return append(opts, jockotest.Authorizer("User:admin"))
}

func startSecured(t *testing.T, opts ...jockotest.Option) *jockotest.Broker {
	return jockotest.Start(t, securedOptions(opts...)...)
}

func allow(user string, op auth.Operation, kind auth.ResourceType, name string) acl.ACL {
	return acl.ACL{
		Type: kind, Name: name, Pattern: acl.Literal, Principal: "User:" + user, Host: acl.Wildcard, Operation: op,
		Permission: acl.Allow,
	}
}

// userConn is an authenticated connection that fails the test on errors.
type userConn struct {
	authz.Conn
	t *testing.T
}

func login(t *testing.T, b *jockotest.Broker, user string) userConn {
	t.Helper()
	c, err := connect(b, user)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return userConn{c, t}
}

func (c userConn) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c userConn) grant(acls ...acl.ACL) { c.t.Helper(); c.check(c.CreateACLs(acls...)) }
func (c userConn) revoke(user string)    { c.t.Helper(); c.check(c.DeleteACLs("User:" + user)) }

// send sends a request in the given version and returns the response.
func (c userConn) send(request protocol.Message, version int16) protocol.Message {
	c.t.Helper()
	response, err := c.Do(request, version)
	c.check(err)
	return response
}
