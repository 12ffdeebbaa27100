package jockotest_test

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/jockotest"
)

// TestQuotasApplyOnlyAfterLogin gives unauthenticated clients a quota that a single request exceeds for minutes.
func TestQuotasApplyOnlyAfterLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.User("alice", "secret"))
		login := kgo.SASL(mechanisms("alice", "secret")[0])
		altered, err := kadm.NewClient(client(t, b, login)).AlterClientQuotas(testContext(t), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("ANONYMOUS")}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "request_percentage", Value: 1e-7}},
		}})
		if err != nil || altered[0].Err != nil {
			t.Fatal(err, altered)
		}
		for range 3 {
			if err := client(t, b, login).Ping(testContext(t)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// TestTimedOutChangeIsAudited deletes a topic with a timeout of 0, which usually expires before the change commits.
func TestTimedOutChangeIsAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log lockedBuffer
		b := jockotest.Start(t, jockotest.User("alice", "secret"), jockotest.Logger(slog.New(slog.NewTextHandler(&log, nil))))
		cl, ctx := client(t, b, kgo.SASL(mechanisms("alice", "secret")[0])), testContext(t)
		if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 1, nil, "payroll"); err != nil {
			t.Fatal(err)
		}
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.Topics, req.TimeoutMillis = []kmsg.DeleteTopicsRequestTopic{{Topic: new("payroll")}}, 0
		if _, err := req.RequestWith(ctx, cl); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		text := log.String()
		if !strings.Contains(text, "api=DeleteTopics resource=payroll") && !strings.Contains(text, `msg="topic deleted"`) {
			t.Fatalf("the request is not in the audit log:\n%s", text)
		}
	})
}

// TestPartitionedBrokerForwardsNoRevokedChange sends a change to a broker that has missed the revocation of the sender's
// ACLs, and then ends the network partition.
func TestPartitionedBrokerForwardsNoRevokedChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3, jockotest.User("alice", "secret"), jockotest.User("bob", "secret"),
			jockotest.Authorizer("User:alice"))
		ctx := testContext(t)
		connect := func(b *jockotest.Broker, user string) *kgo.Broker {
			return client(t, b, kgo.SASL(mechanisms(user, "secret")[0])).SeedBrokers()[0]
		}
		grant := kmsg.NewPtrCreateACLsRequest()
		grant.Creations = []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeCluster, ResourceName: "kafka-cluster", Principal: "User:bob", Host: "*",
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationAlter,
			PermissionType: kmsg.ACLPermissionTypeAllow,
		}}
		revoke := kmsg.NewPtrDeleteACLsRequest()
		revoke.Filters = []kmsg.DeleteACLsRequestFilter{{
			ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		}}
		admin, bob := connect(c.Brokers[0], "alice"), connect(c.Brokers[1], "bob")
		if _, err := admin.Request(ctx, grant); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		c.Brokers[1].Isolate()
		deleted, err := admin.Request(ctx, revoke)
		if err != nil || len(deleted.(*kmsg.DeleteACLsResponse).Results[0].MatchingACLs) != 1 {
			t.Fatal(deleted, err)
		}
		time.AfterFunc(time.Second, c.Brokers[1].Rejoin)
		created, err := bob.Request(ctx, grant)
		if err != nil {
			t.Fatal(err)
		}
		if code := created.(*kmsg.CreateACLsResponse).Results[0].ErrorCode; code != kerr.ClusterAuthorizationFailed.Code {
			t.Errorf("bob's request to restore his ACL returned %v", kerr.ErrorForCode(code))
		}
	})
}

// TestRevocationReachesEveryBroker recreates a user while one broker is partitioned, and sends that broker a change
// with the old password before it rejoins. There is no authorizer, so only the credential can stop the change.
func TestRevocationReachesEveryBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3, jockotest.User("alice", "secret"), jockotest.User("bob", "secret"))
		ctx := testContext(t)
		setPassword := func(cl *kgo.Client, password string) error {
			u, err := sasl.SaltPassword("bob", password, sasl.SCRAMSHA256Type)
			if err != nil {
				t.Fatal(err)
			}
			req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
			req.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{
				Name: u.Name, Mechanism: u.Mechanism, Iterations: u.Iterations, Salt: u.Salt, SaltedPassword: u.SaltedPassword,
			}}
			resp, err := req.RequestWith(ctx, cl.SeedBrokers()[0])
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.Results[0].ErrorCode)
		}
		connect := func(b *jockotest.Broker, user, password string) *kgo.Client {
			return client(t, b, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))
		}
		ping := func(cl *kgo.Client) error {
			_, err := cl.SeedBrokers()[0].Request(ctx, kmsg.NewPtrMetadataRequest())
			return err
		}
		var bobs []*kgo.Client
		for _, b := range c.Brokers {
			bobs = append(bobs, connect(b, "bob", "secret"))
			if err := ping(bobs[len(bobs)-1]); err != nil {
				t.Fatal(err)
			}
		}
		c.Brokers[1].Isolate()
		alice, deletion := connect(c.Brokers[0], "alice", "secret"), kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		deletion.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "bob", Mechanism: sasl.SCRAMSHA256Type}}
		if _, err := deletion.RequestWith(ctx, alice.SeedBrokers()[0]); err != nil {
			t.Fatal(err)
		}
		if err := setPassword(alice, "new"); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, c.Brokers[1].Rejoin)
		if err := setPassword(bobs[1], "taken-over"); err == nil {
			t.Error("the old password set a new one")
		}
		time.Sleep(5 * time.Second)
		for i, b := range c.Brokers {
			if ping(bobs[i]) == nil {
				t.Errorf("broker %d still serves the old password", i)
			}
			if err := ping(connect(b, "bob", "new")); err != nil {
				t.Errorf("broker %d with the new password: %v", i, err)
			}
		}
	})
}
