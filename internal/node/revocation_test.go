package node

import (
	"testing"
	"testing/synctest"
	"time"

	ksasl "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
)

// runWithDave is like runTenants, and adds dave, who may do anything, as a SCRAM-SHA-256 user with the password "old".
func runWithDave(t *testing.T, overrides config.Map) (n *saslNode, admin *saslConn) {
	overrides["sasl.plain.scram.users.enable"] = "true"
	n, admin = runTenants(t, overrides)
	admin.alterUser(setPassword(t, "dave", "old", sasl.SCRAMSHA256Type))
	call[*protocol.CreateAclsResponse](admin, grantAll("User:dave"))
	return n, admin
}

func daveLogin(password string) ksasl.Mechanism {
	return scram.Auth{User: "dave", Pass: password}.AsSha256Mechanism()
}

func (n *saslNode) dialWith(t *testing.T, m ksasl.Mechanism) *saslConn {
	t.Helper()
	c := n.dial(t)
	if _, err := c.login(m); err != nil {
		t.Fatal(err)
	}
	return c
}

func setPassword(t *testing.T, user, password string, mechanism int8) *protocol.AlterUserScramCredentialsRequest {
	u, err := sasl.SaltPassword(user, password, mechanism)
	if err != nil {
		t.Fatal(err)
	}
	return &protocol.AlterUserScramCredentialsRequest{Upsertions: []sasl.Upsertion{u}}
}

func deleteCredential(user string, mechanism int8) *protocol.AlterUserScramCredentialsRequest {
	return &protocol.AlterUserScramCredentialsRequest{
		Deletions: []protocol.AlterUserScramCredentialsRequestScramCredentialDeletion{{Name: user, Mechanism: mechanism}},
	}
}

func (c *saslConn) alterUser(m *protocol.AlterUserScramCredentialsRequest) {
	c.t.Helper()
	if resp := call[*protocol.AlterUserScramCredentialsResponse](c, m); resp == nil || resp.Results[0].ErrorCode != 0 {
		c.t.Fatalf("got %+v", resp)
	}
}

// isClosed reports whether the broker has closed a connection, without sending it anything or letting time pass.
func (c *saslConn) isClosed() bool {
	synctest.Wait()
	return c.Conn.(interface{ PeerClosed() bool }).PeerClosed()
}

func TestRevocationClosesConnections(t *testing.T) {
	deletion := deleteCredential("dave", sasl.SCRAMSHA256Type)
	for name, revoke := range map[string]func(*testing.T, *saslConn){
		"changed, then deleted": func(t *testing.T, c *saslConn) {
			c.alterUser(setPassword(t, "dave", "new", sasl.SCRAMSHA256Type))
			c.alterUser(deletion)
		},
		"deleted": func(_ *testing.T, c *saslConn) { c.alterUser(deletion) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, admin := runWithDave(t, config.Map{"connections.max.reauth.ms": "60000"})
				conns := map[string]*saslConn{"PLAIN": n.dialWith(t, plain.Auth{User: "dave", Pass: "old"}.AsMechanism())}
				for _, name := range []string{"idle", "re-authenticated", "Fetch", "JoinGroup", "sender"} {
					conns[name] = n.dialWith(t, daveLogin("old"))
				}
				if _, err := conns["re-authenticated"].login(daveLogin("old")); err != nil {
					t.Fatal(err)
				}
				for name, prepare := range longWaits() {
					conns[name].pipeline(0, prepare(n, conns[name]), grantAll("User:mallory"))
				}
				// Neither affects these logins: bob is in the JAAS config, and dave has not used SCRAM-SHA-512.
				bob := n.dialAs(t, "bob")
				for _, user := range []string{"bob", "dave"} {
					admin.alterUser(setPassword(t, user, "other", sasl.SCRAMSHA512Type))
					admin.alterUser(deleteCredential(user, sasl.SCRAMSHA512Type))
				}
				for name, c := range conns {
					if c.isClosed() {
						t.Fatalf("%s: closed by a change of another credential", name)
					}
				}
				acls := n.Image().ACLCount()

				revoke(t, conns["sender"]) // it must receive the response
				for name, c := range conns {
					if !c.isClosed() || c.receive(protocol.Fetch) != nil {
						t.Errorf("%s: the connection is open, or received a response", name)
					}
				}
				if !bob.served() || !admin.served() || n.Image().ACLCount() != acls {
					t.Error("another user was disconnected, or a queued request ran")
				}
				n.checkOutput(t, `reason="credential_revoked"} 6`,
					`msg="connection closed by the broker" log=audit principal=User:dave`, "reason=credential_revoked count=5")
			})
		})
	}
}

func TestNewPasswordKeepsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runWithDave(t, config.Map{})
		dave := n.dialWith(t, daveLogin("old"))
		admin.alterUser(setPassword(t, "dave", "new", sasl.SCRAMSHA256Type))
		admin.alterUser(setPassword(t, "erin", "any", sasl.SCRAMSHA256Type))
		admin.alterUser(deleteCredential("erin", sasl.SCRAMSHA256Type))
		if _, err := n.dial(t).login(daveLogin("old")); err == nil || !dave.served() {
			t.Errorf("a login with the old password returned %v; its connection is served: %v", err, dave.served())
		}
	})
}

// A broker can learn in one step that a user was deleted and created again: from one entry, or from a snapshot.
func TestDeletionIsNotMistakenForNewPassword(t *testing.T) {
	for _, fromSnapshot := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n, _ := runWithDave(t, config.Map{})
			dave := n.dialWith(t, daveLogin("old"))
			next, delta, err := n.Image().Apply([]metadata.Record{
				&protocol.RemoveUserScramCredentialRecord{Name: "dave", Mechanism: sasl.SCRAMSHA256Type},
				&protocol.UserScramCredentialRecord{Name: "dave", Mechanism: sasl.SCRAMSHA256Type, StoredKey: []byte("new")},
			})
			if err != nil {
				t.Fatal(err)
			}
			if fromSnapshot {
				delta = metadata.Diff(n.Image(), next)
			}
			n.broker.Apply(n.Image(), next, delta)
			if !dave.isClosed() {
				t.Errorf("from a snapshot: %v; the connection is open", fromSnapshot)
			}
		})
	}
}

// Restoring the identical credential, as a tool that reapplies a stored one does, revives no session.
func TestRecreatedUserStartsWithoutSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runWithDave(t, config.Map{})
		credential := setPassword(t, "dave", "same", sasl.SCRAMSHA256Type)
		admin.alterUser(credential)
		before := n.dialWith(t, daveLogin("same"))
		admin.alterUser(credential)
		if !before.served() {
			t.Error("storing the same credential again closed a connection")
		}
		token := before.createToken("")
		admin.alterUser(deleteCredential("dave", sasl.SCRAMSHA256Type))
		admin.alterUser(credential)
		if _, err := n.dial(t).login(tokenLogin(token)); err == nil || before.served() {
			t.Error("a token or connection of the deleted user works")
		}
		after := n.dialWith(t, daveLogin("same"))
		admin.alterUser(deleteCredential("dave", sasl.SCRAMSHA256Type))
		if !after.isClosed() {
			t.Error("the second deletion closed nothing")
		}
	})
}

func TestRevokedTokenClosesConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runWithDave(t, config.Map{"super.users": "User:alice;User:dave"})
		admin.alterUser(setPassword(t, "dave", "old", sasl.SCRAMSHA512Type))
		dave := n.dialWith(t, daveLogin("old"))
		tokens := map[string]*protocol.CreateDelegationTokenResponse{
			"removed": dave.createToken(""), "shortened": dave.createToken(""), "renewed": dave.createToken(""),
			"owned": admin.createToken("dave"), "requested": dave.createToken("bob"), "unrelated": admin.createToken("bob"),
		}
		open := make(map[string]*saslConn)
		for name, token := range tokens {
			open[name] = n.dialWith(t, tokenLogin(token))
		}
		expectClosed := func(names ...string) {
			t.Helper()
			for _, name := range names {
				if !open[name].isClosed() {
					t.Errorf("%s: the connection is open", name)
				}
				delete(open, name)
			}
			for name, c := range open {
				if !c.served() {
					t.Errorf("%s: the connection is closed", name)
				}
			}
		}
		time.Sleep(time.Second)
		call[*protocol.RenewDelegationTokenResponse](dave, &protocol.RenewDelegationTokenRequest{Hmac: tokens["renewed"].Hmac})
		for name, period := range map[string]int64{"removed": -1, "shortened": 60_000} {
			call[*protocol.ExpireDelegationTokenResponse](dave,
				&protocol.ExpireDelegationTokenRequest{Hmac: tokens[name].Hmac, ExpiryTimePeriodMs: period})
		}
		expectClosed("removed", "shortened")

		// Tokens last as long as the user has any credential.
		admin.alterUser(setPassword(t, "dave", "new", sasl.SCRAMSHA256Type))
		admin.alterUser(deleteCredential("dave", sasl.SCRAMSHA256Type))
		expectClosed()
		open["owned"].alterUser(deleteCredential("dave", sasl.SCRAMSHA512Type))
		expectClosed("renewed", "owned", "requested")
		if count := n.Image().DelegationTokenCount(); count != 1 {
			t.Errorf("%d tokens remain", count)
		}
	})
}
