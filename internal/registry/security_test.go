package registry_test

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

func (e endpoint) as(user, password string) endpoint {
	e.authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
	return e
}

func newKafkaClient(t testing.TB, b *jockotest.Broker, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(slices.Concat(envelope.Enable(), []kgo.Opt{kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.Dial)}, opts)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func loginAs(b *jockotest.Broker, user string) []kgo.Opt {
	return []kgo.Opt{kgo.Dialer(b.TLSDialer(b.TLSConfig())), kgo.SASL(scram.Auth{User: user, Pass: "pw"}.AsSha256Mechanism())}
}

func allow(t *testing.T, admin *kadm.Client, user, topic string, ops ...kmsg.ACLOperation) {
	t.Helper()
	acls := kadm.NewACLs().Allow("User:" + user).Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(ops...)
	results, err := admin.CreateACLs(t.Context(), acls)
	if err != nil || results[0].Err != nil {
		t.Fatal(err, results)
	}
}

// tunnel returns a registry client that uses a Kafka client's connections.
func tunnel(t *testing.T, cl *kgo.Client) *sr.Client {
	transport := client.Wrap(cl).RegistryTransport()
	registry, err := sr.NewClient(sr.HTTPClient(&http.Client{Transport: transport}))
	if err != nil {
		t.Fatal(err)
	}
	return registry
}

func TestGlobalRoutesObeyACLsOfSubjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.SchemaRegistry(), jockotest.TLS(), jockotest.Authorizer("User:admin"),
			jockotest.User("admin", "pw"), jockotest.User("operator", "pw"))
		adm := kadm.NewClient(newKafkaClient(t, b, loginAs(b, "admin")...))
		allow(t, adm, "operator", "orders", kadm.OpRead)
		onCluster := kadm.NewACLs().Allow("User:operator").Clusters().Operations(kadm.OpAlterConfigs).ResourcePatternType(kadm.ACLPatternLiteral)
		if _, err := adm.CreateACLs(t.Context(), onCluster); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		admin := newTLSEndpoint(t, b, b.TLSConfig()).as("admin", "pw")
		operator := admin.as("operator", "pw")
		admin.expect("POST "+moneyPath+"/versions", body(moneySchema))
		admin.expect("POST /subjects/hidden/versions", body(avroRecord(moneyField), refersToMoney))
		admin.expect("POST /subjects/orders-value/versions", body(avroRecord(moneyField), refersToMoney))
		operator.expect("GET /schemas/ids/2?subject=hidden", "", `{"subject":"orders-value"`)
		operator.expect("GET /schemas/ids/1", "", `{"guid"`)

		admin.expect("PUT /mode/hidden", `{"mode":"READONLY"}`)
		operator.expect("DELETE /mode", "")
		operator.expectError("DELETE /mode?recursive=true", "", 40301, "every subject")
		admin.expect("GET /mode/hidden", "", "READONLY")
		admin.expect("DELETE /mode?recursive=true", "")
		admin.expectError("GET /mode/hidden", "", 40409)
	})
}

func TestACLs(t *testing.T) {
	auditFile := filepath.Join(t.TempDir(), "audit.log")
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3, jockotest.SchemaRegistry(), jockotest.TLS(), jockotest.Authorizer("User:admin"),
			jockotest.User("admin", "pw"), jockotest.User("producer", "pw"), jockotest.User("consumer", "pw"),
			jockotest.User("owner", "pw"), jockotest.User("stranger", "pw"), jockotest.Config("audit.log.file", auditFile))
		adm := kadm.NewClient(newKafkaClient(t, c.Brokers[0], loginAs(c.Brokers[0], "admin")...))
		allow(t, adm, "producer", "orders", kadm.OpWrite)
		allow(t, adm, "consumer", "orders", kadm.OpRead)
		allow(t, adm, "owner", "orders", kadm.OpAll)
		time.Sleep(time.Second)
		admin := newTLSEndpoint(t, c.Brokers[0], c.TLSConfig()).as("admin", "pw")
		admin.expect("POST "+moneyPath+"/versions", body(moneySchema), `"id":1`)
		admin.expect("POST /subjects/salaries-value/versions", body(`"double"`), `"id":2`)
		admin.expect("POST /subjects/orders-value/versions", body(avroRecord(moneyField), refersToMoney), `"id":3`)
		unusedMoney := body(strings.Replace(moneySchema, "long", "float", 1))
		admin.expect("POST "+moneyPath+"/versions", unusedMoney, `"version":2`)

		for _, b := range c.Brokers { // whether or not it leads _schemas
			e := newTLSEndpoint(t, b, c.TLSConfig())
			producer, consumer, owner, stranger := e.as("producer", "pw"), e.as("consumer", "pw"), e.as("owner", "pw"), e.as("stranger", "pw")
			e.expectError("GET /subjects", "", 401)
			e.as("admin", "wrong").expectError("GET /subjects", "", 401)

			producer.expect("POST /subjects/orders-key/versions", body(`"long"`))
			producer.expect("POST /subjects/orders-value/versions", body(avroRecord(moneyField, optionalField), refersToMoney))
			producer.expectError("POST /subjects/orders-value/versions",
				body(`"int"`, `"references":[{"name":"x","subject":"salaries-value","version":1}]`), 40301, "TOPIC:salaries")
			for _, request := range []string{"POST " + moneyPath, "POST " + moneyPath + "/versions"} { // as for a Protobuf import
				producer.expect(request, body(" "+moneySchema), `"id":1`)
				producer.expectError(request, unusedMoney, 40301, "matches no version")
				producer.expectError(request, body(strings.Replace(moneySchema, "long", "double", 1)), 40301)
				producer.expectError(request, body(moneySchema, `"metadata":{"properties":{"a":"b"}}`), 40301)
				stranger.expectError(request, body(moneySchema), 40301)
			}
			producer.expectError("POST "+moneyPath+"/versions", body(moneySchema, `"version":3`), 40301)
			producer.expectError("POST /subjects/salaries-value/versions", body(`"double"`), 40301, "DESCRIBE is enough")
			producer.expectError("PUT /config/orders-value", `{"compatibility":"NONE"}`, 40301)
			producer.expectError("DELETE /subjects/orders-value", "", 40301)

			consumer.expect("GET /schemas/ids/3", "")
			consumer.expect("GET "+moneyPath+"/versions/1", "") // orders-value refers to it
			consumer.expect("GET /subjects", "", `["orders-key","orders-value"]`)
			consumer.expectError("GET /schemas/ids/2", "", 40301)
			consumer.expectError("POST /subjects/orders-value/versions", orderV1, 40301, "User:consumer", "TOPIC:orders")

			owner.expect("PUT /config/orders-value", `{"compatibility":"FULL"}`)
			owner.expect("DELETE /subjects/orders-key", "")
			owner.expectError("PUT /mode/orders-value?force=true", `{"mode":"IMPORT"}`, 40301, "CLUSTER")

			stranger.expect("GET /schemas?deleted=true", "", "[]")
			for _, request := range []string{
				"GET /schemas/ids/3", "GET /schemas/ids/3/schema", "GET /schemas/ids/3/subjects", "GET /schemas/ids/3/versions",
				"GET /subjects/orders-value/versions", "GET /subjects/orders-value/versions/1", "GET /subjects/missing/versions/1",
				"GET /subjects/orders-value/versions/1/schema", "GET /subjects/orders-value/metadata", "POST /subjects/orders-value",
				"GET " + moneyPath + "/versions/1", "GET " + moneyPath + "/versions/1/referencedby",
				"POST /compatibility/subjects/orders-value/versions", "POST /compatibility/subjects/orders-value/versions/1",
				"DELETE /subjects/orders-value/versions/1", "GET /config/orders-value", "DELETE /config/orders-value",
				"PUT /config", "DELETE /config", "GET /mode/orders-value", "PUT /mode/orders-value", "DELETE /mode/orders-value",
				"PUT /mode", "DELETE /mode",
			} {
				stranger.expectError(request, orderV1, 40301)
			}
		}

		tunneled := tunnel(t, newKafkaClient(t, c.Brokers[0], loginAs(c.Brokers[0], "consumer")...))
		if _, err := tunneled.SchemaByID(t.Context(), 3); err != nil {
			t.Errorf("the consumer cannot read its schema through Kafka: %v", err)
		}
		if _, err := tunneled.SchemaByID(t.Context(), 2); err == nil || !strings.Contains(err.Error(), "User:consumer") {
			t.Errorf("reading another topic's schema through Kafka returned %v", err)
		}
	})
	log, _ := os.ReadFile(auditFile)
	for _, want := range []string{
		`"msg":"schema registered","principal":"User:producer"`, `"msg":"schema subject deleted","principal":"User:owner"`,
		`"listener":"schema-registry","user":"admin","reason":"wrong password"`, `"api":"DELETE /subjects/{subject}"`,
	} {
		if !strings.Contains(string(log), want) {
			t.Errorf("the audit log lacks %s", want)
		}
	}
}

func TestSCRAMUsersAndDelegationTokens(t *testing.T) {
	b := jockotest.Start(t, jockotest.SchemaRegistry(), jockotest.TLS(), jockotest.User("alice", "pw"), jockotest.Authorizer("User:alice"),
		jockotest.Config("sasl.enabled.mechanisms", "SCRAM-SHA-256"), jockotest.Config("delegation.token.secret.key", "key"))
	e := newTLSEndpoint(t, b, b.TLSConfig())
	adm := kadm.NewClient(newKafkaClient(t, b, loginAs(b, "alice")...))
	token, err := adm.CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{})
	if err != nil {
		t.Fatal(err)
	}
	holder := e.as(token.TokenID, base64.StdEncoding.EncodeToString(token.HMAC))
	e.as("alice", "pw").expect("DELETE /config", "")
	holder.expect("DELETE /config", "")
	e.as(token.TokenID, "pw").expectError("GET /", "", 401)
	e.as("alice", "").expectError("GET /", "", 401)

	if _, err := adm.ExpireDelegationToken(t.Context(), token.HMAC, -time.Second); err != nil {
		t.Fatal(err)
	}
	holder.expectError("GET /", "", 401)
	_, _ = adm.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "alice", Mechanism: kadm.ScramSha256}}, nil) // it ends its own session
	e.as("alice", "pw").expectError("GET /", "", 401)
}

func TestClientCertificates(t *testing.T) {
	b := jockotest.Start(t, jockotest.SchemaRegistry(), jockotest.TLS(), jockotest.Config("ssl.client.auth", "required"),
		jockotest.Authorizer("User:CN=admin"))
	newTLSEndpoint(t, b, b.MutualTLSConfig("admin")).expect("DELETE /config", "")
	newTLSEndpoint(t, b, b.MutualTLSConfig("bob")).as("admin", "pw").expectError("DELETE /config", "", 40301, "User:CN=bob")
	if status, _, err := newTLSEndpoint(t, b, b.TLSConfig()).send("GET /subjects", ""); err == nil {
		t.Errorf("a client without a certificate got status %d", status)
	}
}

// An open listener for local tools must not open the registry, unless that is requested.
func TestStrictestListenerSecuresTheRegistry(t *testing.T) {
	opts := []jockotest.Option{
		jockotest.User("alice", "pw"), jockotest.Config("listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"),
	}
	startRegistry(t, opts...).expectError("GET /subjects", "", 401)
	startRegistry(t, append(opts, jockotest.Config("schema.registry.security.listener.name", "plaintext"))...).expect("GET /subjects", "")
}

func TestWebPagesCannotChangeSchemas(t *testing.T) {
	e := startRegistry(t)
	for _, site := range []string{"cross-site", "same-origin"} { // the latter after DNS rebinding
		req, _ := http.NewRequest(http.MethodPost, e.url+"/subjects/orders/versions", strings.NewReader(orderV1))
		req.Header.Set("Sec-Fetch-Site", site)
		req.Header.Set("Origin", "http://evil.example:8081")
		if site == "same-origin" {
			req.Host = "evil.example:8081"
		}
		resp, err := e.client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
	}
	e.expect("GET /subjects", "", "[]")
}

func TestTunnelWithoutRegistry(t *testing.T) {
	_, err := tunnel(t, newKafkaClient(t, jockotest.Start(t))).Subjects(context.Background())
	if !errors.Is(err, client.ErrNoRegistry) {
		t.Errorf("got %v, want ErrNoRegistry", err)
	}
}

func TestProducerFindsImportWithOtherMessageIndexes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.SchemaRegistry(), jockotest.TLS(), jockotest.Authorizer("User:admin"),
			jockotest.User("admin", "pw"), jockotest.User("producer", "pw"))
		allow(t, kadm.NewClient(newKafkaClient(t, b, loginAs(b, "admin")...)), "producer", "orders", kadm.OpWrite)
		time.Sleep(time.Second)
		admin := newTLSEndpoint(t, b, b.TLSConfig()).as("admin", "pw")
		const file = `syntax = "proto3"; message Item { map<string, string> tags = 1; message Price {} }`
		admin.expect("POST /subjects/item.proto/versions", body(file, isProtobuf), `"id":1`)
		admin.expect("POST /subjects/orders-value/versions",
			body(`import "item.proto";`, isProtobuf, `"references":[{"name":"item.proto","subject":"item.proto","version":1}]`))
		generated := body(compileDescriptor(t, "item.proto", file), isProtobuf)
		admin.as("producer", "pw").expect("POST /subjects/item.proto/versions", generated, `"id":1`)
		admin.expectError("POST /subjects/item.proto", generated, 40403)
	})
}
