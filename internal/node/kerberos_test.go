package node

import (
	"errors"
	"maps"
	"net/http"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	ksasl "github.com/twmb/franz-go/pkg/sasl"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/test/kerberostest"
)

// kerberosNode has GSSAPI beside PLAIN on two listeners. It trusts the realm PARTNER.COM too.
type kerberosNode struct {
	*saslNode
	service *kerberostest.Service
}

const secondKerberosListener = "10.0.0.1:9094"

func runKerberos(t *testing.T, overrides config.Map) kerberosNode {
	service := kerberostest.NewService(t, "10.0.0.1")
	cfg := config.Map{
		"listeners":                      "FIRST://10.0.0.1:9092,SECOND://" + secondKerberosListener,
		"listener.security.protocol.map": "FIRST:SASL_PLAINTEXT,SECOND:SASL_PLAINTEXT",
		"inter.broker.listener.name":     "FIRST",
		"sasl.enabled.mechanisms":        "GSSAPI,PLAIN",

		"listener.name.first.gssapi.sasl.jaas.config":  service.JAAS(),
		"listener.name.second.gssapi.sasl.jaas.config": service.JAAS(),
		"sasl.kerberos.config.file":                    service.ConfigFile,
		"sasl.kerberos.principal.to.local.rules":       "RULE:[1:partner-$1@$0](.*@PARTNER.COM)s/@.*///L,DEFAULT",
	}
	maps.Copy(cfg, overrides)
	return kerberosNode{service: service, saslNode: runSASL(t, Env{}, cfg)}
}

// newMechanism returns the client's side of GSSAPI, with a ticket that is valid for an hour.
func (n kerberosNode) newMechanism(t *testing.T, principal string) ksasl.Mechanism {
	t.Setenv("KRB5CCNAME", n.service.WriteTicketCache(n.service.NewTicket(principal)))
	opts, err := new(clientconfig.Logins).ConnectionOptions(config.Map{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "GSSAPI", "sasl.kerberos.config.file": n.service.ConfigFile,
	}, time.Second, nil)
	if err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	return client.OptValue(kgo.SASL).([]ksasl.Mechanism)[0]
}

func TestKerberosPrincipalsBecomeUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runKerberos(t, nil)
		n.dialAs(t, "carol")
		c := n.dial(t)
		if lifetime, err := c.login(n.newMechanism(t, "Bob@PARTNER.COM")); err != nil || lifetime != 0 {
			t.Fatalf("got a lifetime of %v and the error %v", lifetime, err)
		}
		if _, err := n.dial(t).login(n.newMechanism(t, "alice@OTHER.COM")); !errors.Is(err, protocol.ErrSaslAuthenticationFailed) {
			t.Errorf("a user of an untrusted realm got %v", err)
		}
		n.checkOutput(t,
			"principal=User:partner-bob", "mechanism=GSSAPI kerberos_principal=Bob@PARTNER.COM",
			`user=alice@OTHER.COM reason="sasl.kerberos.principal.to.local.rules: no rule matches, and the realm OTHER.COM is not`)
	})
}

// Active Directory puts the name into a ticket as the user has typed it.
func TestDenyMatchesKerberosUserInAnyLetterCase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runKerberos(t, config.Map{
			"sasl.enabled.mechanisms": "GSSAPI,PLAIN,SCRAM-SHA-256", "schema.registry.listener": "10.0.0.1:8081",
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:carol",
		})
		acls := new(protocol.CreateAclsRequest)
		for principal, permission := range map[string]acl.Permission{"User:*": acl.Allow, "User:ALICE": acl.Deny} {
			acls.Creations = append(acls.Creations, protocol.CreateAclsRequestAclCreation{
				ResourceType: int8(auth.Topic), ResourceName: "*", ResourcePatternType: int8(acl.Literal),
				Principal: principal, Host: "*", Operation: int8(auth.All), PermissionType: int8(permission),
			})
		}
		call[*protocol.CreateAclsResponse](n.dialAs(t, "carol"), acls)
		expectDenied := func(who string, mechanism ksasl.Mechanism, want bool) {
			t.Helper()
			wire, err := kgo.NewClient(append(envelope.Enable(), kgo.SeedBrokers(n.Addr()), kgo.Dialer(n.client.Dial), kgo.SASL(mechanism))...)
			if err != nil {
				t.Fatal(err)
			}
			defer wire.Close()
			topics, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("payroll")}}}).RequestWith(t.Context(), wire)
			var versions protocol.QueryRegistryResponse
			query := &protocol.QueryRegistryRequest{Method: http.MethodGet, Target: "/subjects/payroll-value/versions"}
			if err := errors.Join(err, envelope.Send(t.Context(), wire, query, &versions)); err != nil {
				t.Fatal(err)
			}
			if code := protocol.Error(topics.Topics[0].ErrorCode); (code == protocol.ErrTopicAuthorizationFailed) != want ||
				(versions.Status == http.StatusForbidden) != want {
				t.Errorf("%s got %v for the topic, and status %d for its schemas", who, code, versions.Status)
			}
		}
		expectDenied("bob", n.newMechanism(t, "bob@EXAMPLE.COM"), false)
		expectDenied("alice with a password", plainUser("alice"), false)
		expectDenied("Alice", n.newMechanism(t, "Alice@EXAMPLE.COM"), true)
		c := n.dial(t)
		if _, err := c.login(n.newMechanism(t, "Alice@EXAMPLE.COM")); err != nil {
			t.Fatal(err)
		}
		expectDenied("Alice's delegation token", tokenLogin(c.createToken("")), true)
	})
}

func TestKerberosReauthenticationKeepsThePrincipal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runKerberos(t, config.Map{"connections.max.reauth.ms": "60000"})
		c := n.dial(t)
		for range 2 {
			if lifetime, err := c.login(n.newMechanism(t, "alice@EXAMPLE.COM")); err != nil || lifetime != time.Minute || !c.served() {
				t.Fatalf("got a lifetime of %v and the error %v", lifetime, err)
			}
			time.Sleep(2 * time.Minute)
		}
		if _, err := c.login(n.newMechanism(t, "bob@EXAMPLE.COM")); err == nil || c.served() {
			t.Error("the connection changed its principal")
		}
	})
}

// After SaslHandshake v0, the messages have no header, and the client expects no response to its last message.
func TestKerberosWithRawTokensAndTheirReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runKerberos(t, nil)
		handshake := encodeRequest(&protocol.SaslHandshakeRequest{Mechanism: "GSSAPI"}, 0)
		session, request, err := n.newMechanism(t, "alice@EXAMPLE.COM").Authenticate(t.Context(), n.Addr())
		if err != nil {
			t.Fatal(err)
		}
		c := n.dial(t)
		c.exchange(handshake)
		_, selection, err := session.Challenge(c.exchange(request))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Write(withSize(selection)); err != nil || !c.served() {
			t.Errorf("the connection is not served: %v", err)
		}

		second, err := n.client.Dial(t.Context(), "tcp", secondKerberosListener)
		if err != nil {
			t.Fatal(err)
		}
		defer second.Close()
		eavesdropper := &saslConn{second, t}
		eavesdropper.exchange(handshake)
		if eavesdropper.exchange(request) != nil {
			t.Error("another listener accepted the recorded request")
		}
		n.checkOutput(t, "the request is a replay")
	})
}

func TestDeletedKeytabIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runKerberos(t, nil)
		isReported := func() bool {
			time.Sleep(time.Minute)
			return slices.ContainsFunc(n.listServiceFaults(), func(f health.Fault) bool { return f.Kind == health.KeytabUnusable })
		}
		if err := os.Remove(n.service.Keytab); err != nil || !isReported() {
			t.Errorf("the deleted keytab is not reported (%v)", err)
		}
		if _, err := n.dial(t).login(n.newMechanism(t, "alice@EXAMPLE.COM")); err != nil {
			t.Error(err)
		}
		n.service.WriteKeytab(n.service.Key)
		if isReported() {
			t.Error("the restored keytab is still reported")
		}
	})
}
