package broker_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/authz"
)

// listClients returns the listed clients in one line, such as "User:alice writes t; User:bob".
func (c userConn) listClients(topics ...string) (string, *protocol.ListClientsResponse) {
	c.t.Helper()
	response, code := c.operate(&protocol.ListClientsRequest{Topics: topics})
	if code != 0 {
		c.t.Fatal(code)
	}
	listed := response.(*protocol.ListClientsResponse)
	var lines []string
	for _, client := range listed.Clients {
		var uses []string
		for _, t := range client.Topics {
			if t.WriteIdleMs >= 0 {
				uses = append(uses, " writes "+t.Topic)
			}
			if t.ReadIdleMs >= 0 {
				uses = append(uses, " reads "+t.Topic)
			}
		}
		slices.Sort(uses)
		lines = append(lines, client.Principal+strings.Join(uses, ""))
	}
	slices.Sort(lines)
	return strings.Join(lines, "; "), listed
}

func TestClientListFollowsACLs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t)
		admin, alice, bob := login(t, b, "admin"), login(t, b, "alice"), login(t, b, "bob")
		admin.createTopic("t")
		admin.createTopic("secret")
		admin.grant(allow("bob", auth.Write, auth.Topic, "secret"), allow("alice", auth.Describe, auth.Topic, "t"))
		admin.produce("t")
		admin.produce("secret")
		bob.produce("secret")
		want := func(c userConn, topics []string, expected string) *protocol.ListClientsResponse {
			t.Helper()
			got, response := c.listClients(topics...)
			if got != expected {
				t.Errorf("topics %v: got %q, want %q", topics, got, expected)
			}
			return response
		}
		want(admin, nil, "User:admin writes secret writes t; User:alice; User:bob writes secret")
		want(admin, []string{"t"}, "User:admin writes t")
		if response := want(alice, nil, "User:admin writes t"); !response.IsRestricted || response.Clients[0].RequestRate != -1 {
			t.Errorf("the rate of requests reveals the traffic of other topics: %+v", response)
		}
		want(alice, []string{"secret", "missing"}, "")
		admin.grant(allow("alice", auth.Describe, auth.Cluster, auth.ClusterName))
		want(alice, nil, "User:admin writes t; User:alice; User:bob")

		admin.check(admin.MustSucceed(&protocol.DeleteTopicsRequest{TopicNames: []string{"t"}, TimeoutMs: 60_000}, 5))
		admin.createTopic("t")
		want(admin, []string{"t"}, "")
	})
}

// An incremental response omits an idle partition, but its consumer is still a reader.
func TestIdleConsumerStaysListed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t)
		admin, alice := login(t, b, "admin"), login(t, b, "alice")
		admin.createTopic("t")
		admin.grant(allow("alice", auth.Read, auth.Topic, "t"))
		id := alice.sendJSON(protocol.Fetch, 12, `{"SessionEpoch": 0, %s}`, fetchTopicT).(*protocol.FetchResponse).SessionId
		epoch := 0
		pollAndList := func() (listed string) {
			for range 30 {
				epoch++
				alice.sendJSON(protocol.Fetch, 12, `{"SessionId": %d, "SessionEpoch": %d}`, id, epoch)
				time.Sleep(30 * time.Second)
				listed, _ = admin.listClients("t")
			}
			return listed
		}
		if got := pollAndList(); got != "User:alice reads t" {
			t.Errorf("after 15 minutes without records: %q", got)
		}
		admin.revoke("alice")
		if got := pollAndList(); got != "" {
			t.Errorf("15 minutes after the revocation: %q", got)
		}
	})
}

func TestWaitingShareConsumerIsListed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t)
		admin, alice := login(t, b, "admin"), login(t, b, "alice")
		allowed, denied := admin.createTopic("t"), admin.createTopic("secret")
		admin.grant(allow("alice", auth.Read, auth.Topic, "t"), allow("alice", auth.Read, auth.Group, "g"))
		request := &protocol.ShareFetchRequest{GroupId: new("g"), MemberId: new("m"), MaxWaitMs: 100, MinBytes: 1, MaxBytes: 1000, MaxRecords: 1}
		for _, id := range []protocol.UUID{allowed, denied} {
			request.Topics = append(request.Topics, protocol.ShareFetchRequestFetchTopic{
				TopicId: id, Partitions: make([]protocol.ShareFetchRequestFetchPartition, 1),
			})
		}
		poll(t, "alice reads only t", func() bool {
			alice.sendJSON(protocol.FindCoordinator, 3, `{"Key": "g"}`)
			alice.sendJSON(protocol.ShareGroupHeartbeat, 1, `{"GroupId": "g", "MemberId": "m", "SubscribedTopicNames": ["t"]}`)
			alice.send(request, 1)
			listed, _ := admin.listClients("t", "secret")
			return listed == "User:alice reads t"
		})
	})
}

// describeCauses returns the kinds and the details in the health report.
func (c userConn) describeCauses() string {
	c.t.Helper()
	time.Sleep(2 * time.Second) // a recent report would be reused
	response, code := c.operate(new(protocol.DescribeHealthRequest))
	if code != 0 {
		c.t.Fatal(code)
	}
	var text strings.Builder
	for _, cause := range response.(*protocol.DescribeHealthResponse).Report.Causes {
		for _, subject := range cause.Subjects {
			fmt.Fprintln(&text, cause.Kind, subject.Detail)
		}
	}
	return text.String()
}

// keepTrying calls attempt every five seconds for a minute.
func keepTrying(attempt func()) {
	for range 12 {
		attempt()
		time.Sleep(5 * time.Second)
	}
}

func dialBroker(t *testing.T, b *jockotest.Broker) authz.Conn {
	t.Helper()
	raw, err := b.Dial(context.Background(), "tcp", b.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { raw.Close() })
	return authz.Conn{Conn: raw}
}

func TestLockouts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		attempt func(t *testing.T, b *jockotest.Broker, alice userConn)
		want    string // a part of the report, or empty for a healthy cluster
	}{
		"wrong password": {func(t *testing.T, b *jockotest.Broker, _ userConn) {
			c := userConn{dialBroker(t, b), t}
			c.send(&protocol.SaslHandshakeRequest{Mechanism: "PLAIN"}, 1)
			c.send(&protocol.SaslAuthenticateRequest{AuthBytes: []byte("\x00bob\x00old")}, 1)
		}, `login-failing user "bob" at `},
		"no SASL": {func(t *testing.T, b *jockotest.Broker, _ userConn) {
			c := userConn{dialBroker(t, b), t}
			c.send(new(protocol.ApiVersionsRequest), 0)
			_, _ = c.Do(new(protocol.MetadataRequest), 12) // the broker closes the connection
		}, "check the client's security.protocol"},
		"denied topic": {func(_ *testing.T, _ *jockotest.Broker, alice userConn) { alice.canDescribe("t") }, `it lacks DESCRIBE on TOPIC "t"`},
		"port scan": {func(t *testing.T, b *jockotest.Broker, _ userConn) {
			for _, probe := range []string{"", "GET / HTTP/1.0\r\n\r\n", "\x16\x03\x01\x00\x05hello", "\x00\x00\x00\x0a" + strings.Repeat("\x00", 10)} {
				c := dialBroker(t, b)
				_, _ = io.WriteString(c, probe) // the broker may have closed the connection
				synctest.Wait()
				c.Close()
			}
		}, ""},
		"a tool that polls": {func(_ *testing.T, _ *jockotest.Broker, alice userConn) {
			alice.operate(new(protocol.DescribeHealthRequest))
			alice.operate(new(protocol.PreviewBalancingRequest))
			alice.sendJSON(protocol.DescribeProducers, 0, `{"Topics": [{"Name": "t", "PartitionIndexes": [0]}]}`)
			alice.sendJSON(protocol.DescribeConfigs, 4, `{"Resources": [{"ResourceType": 2, "ResourceName": "t"}]}`)
			alice.sendJSON(protocol.DescribeAcls, 3, `{"ResourceTypeFilter": 1, "PatternTypeFilter": 1, "Operation": 1, "PermissionType": 1}`)
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := startSecured(t)
				admin, alice := login(t, b, "admin"), login(t, b, "alice")
				c.attempt(t, b, alice)
				if got := admin.describeCauses(); got != "" {
					t.Errorf("after one attempt: %s", got)
				}
				keepTrying(func() { c.attempt(t, b, alice) })
				if got := admin.describeCauses(); !strings.Contains(got, c.want) || c.want == "" && got != "" {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}

func TestDenialFollowsACLs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t)
		admin, alice := login(t, b, "admin"), login(t, b, "alice")
		keepTrying(func() { alice.canDescribe("t") })
		if admin.describeCauses() == "" {
			t.Fatal("the denials were not reported")
		}
		admin.grant(allow("bob", auth.Describe, auth.Cluster, auth.ClusterName))
		if got := login(t, b, "bob").describeCauses(); got != "access-denied it concerns a topic that you may not describe\n" {
			t.Errorf("without DESCRIBE on the topic: %s", got)
		}
		admin.grant(allow("alice", auth.Write, auth.Topic, "t"))
		if got := admin.describeCauses(); got != "" {
			t.Error(got)
		}
	})
}

func TestTLSLockouts(t *testing.T) {
	t.Parallel()
	handshake := func(c authz.Conn, config *tls.Config) {
		config.ServerName = "127.0.0.1"
		_, _ = tls.Client(c, config).Read(make([]byte, 1)) // it returns the broker's alert
	}
	for name, c := range map[string]struct {
		attempt func(b, other *jockotest.Broker, c authz.Conn)
		want    string
	}{
		"plaintext client": {func(_, _ *jockotest.Broker, c authz.Conn) {
			_, _ = c.Do(new(protocol.ApiVersionsRequest), 0) // the broker closes the connection
		}, "plaintext request on a TLS listener"},
		"empty truststore": {func(_, _ *jockotest.Broker, c authz.Conn) { handshake(c, new(tls.Config)) }, "check the client's truststore"},
		"foreign certificate": {func(b, other *jockotest.Broker, c authz.Conn) {
			config := b.TLSConfig()
			config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				return &other.MutualTLSConfig("billing").Certificates[0], nil
			}
			handshake(c, config)
		}, `user "CN=billing"`},
		"load balancer": {func(b, _ *jockotest.Broker, c authz.Conn) { handshake(c, b.TLSConfig()) }, ""},
		"browser": {func(_, _ *jockotest.Broker, c authz.Conn) {
			_, _ = io.WriteString(c, "GET / HTTP/1.0\r\n\r\n") // the broker may have closed the connection
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b, other := jockotest.Start(t, jockotest.TLS(), jockotest.Config("ssl.client.auth", "required")), jockotest.Start(t, jockotest.TLS())
				keepTrying(func() { c.attempt(b, other, dialBroker(t, b)) })
				config := b.MutualTLSConfig("admin")
				config.ServerName = "127.0.0.1"
				admin := userConn{authz.Conn{Conn: tls.Client(dialBroker(t, b), config)}, t}
				if got := admin.describeCauses(); !strings.Contains(got, c.want) || c.want == "" && got != "" {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}
