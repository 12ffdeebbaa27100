package broker_test

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/authz"
)

// sendJSON sends a request whose fields, apart from the defaults, are given as JSON.
func (c userConn) sendJSON(key protocol.Key, version int16, format string, args ...any) protocol.Message {
	c.t.Helper()
	request := key.NewRequest()
	request.Default()
	c.check(json.Unmarshal(fmt.Appendf(nil, format, args...), request))
	return c.send(request, version)
}

func (c userConn) createTopic(name string) protocol.UUID {
	c.t.Helper()
	result := c.sendJSON(protocol.CreateTopics, 7, `{"TimeoutMs": 60000,
		"Topics": [{"Name": %q, "NumPartitions": 1, "ReplicationFactor": 1}]}`, name).(*protocol.CreateTopicsResponse).Topics[0]
	if result.ErrorCode != 0 {
		c.t.Fatal(protocol.Error(result.ErrorCode))
	}
	return result.TopicId
}

func (c userConn) produce(topic string) {
	c.t.Helper()
	c.check(c.MustSucceed(&protocol.ProduceRequest{
		Acks: -1, TimeoutMs: 60_000, TopicData: []protocol.ProduceRequestTopicProduceData{{
			Name: topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: authz.Batch(false)}},
		}},
	}, 12))
}

// canDescribe reports whether the user may describe a topic, which need not exist.
func (c userConn) canDescribe(topic string) bool {
	c.t.Helper()
	response := c.send(&protocol.MetadataRequest{Topics: []protocol.MetadataRequestTopic{{Name: &topic}}}, 12)
	return !strings.Contains(authz.Summarize(response), "AUTHORIZATION_FAILED")
}

// poll calls done until it returns true, for up to a minute of virtual time. It is for conditions that only further
// requests bring about, such as the heartbeats of a joining member.
func poll(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting until " + what)
		}
	}
}

func wantSummary(t *testing.T, what string, response protocol.Message, part string) {
	t.Helper()
	if got := authz.Summarize(response); !strings.Contains(got, part) {
		t.Errorf("%s: got %s, want %s", what, got, part)
	}
}

const fetchTopicT = `"Topics": [{"Topic": "t", "Partitions": [{"PartitionMaxBytes": 1000, "CurrentLeaderEpoch": -1, "LastFetchedEpoch": -1}]}]`

func TestFetchSessionAuthorization(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t)
		admin, alice, bob := login(t, b, "admin"), login(t, b, "alice"), login(t, b, "bob")
		admin.createTopic("t")
		admin.grant(allow("alice", auth.Read, auth.Topic, "t"))
		id := alice.sendJSON(protocol.Fetch, 12, `{"SessionEpoch": 0, %s}`, fetchTopicT).(*protocol.FetchResponse).SessionId
		fetch := func(c userConn, epoch int) protocol.Message {
			return c.sendJSON(protocol.Fetch, 12, `{"SessionId": %d, "SessionEpoch": %d}`, id, epoch)
		}
		wantSummary(t, "another user continues the session", fetch(bob, 1), "FETCH_SESSION_ID_NOT_FOUND")
		fetch(bob, -1)
		if got := authz.Summarize(fetch(alice, 1)); got != "{}" {
			t.Errorf("after another user tried to close the session: %s", got)
		}
		admin.revoke("alice")
		wantSummary(t, "an idle partition after revocation", fetch(alice, 2), "TOPIC_AUTHORIZATION_FAILED")
		admin.produce("t")
		admin.grant(allow("alice", auth.Read, auth.Topic, "t"))
		wantSummary(t, "after a new grant", fetch(alice, 3), "{Topic:t Partitions:[{}]}")
	})
}

func TestWaitingFetchGetsNoRecordsAfterRevocation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t)
		admin, alice := login(t, b, "admin"), login(t, b, "alice")
		admin.createTopic("t")
		admin.grant(allow("alice", auth.Read, auth.Topic, "t"))
		request := protocol.NewFetchRequest()
		alice.check(json.Unmarshal([]byte(`{"SessionEpoch": -1, "MinBytes": 1, "MaxWaitMs": 60000, `+fetchTopicT+`}`), request))
		alice.check(alice.Send(request, 12))
		synctest.Wait() // the fetch is now waiting for records
		admin.revoke("alice")
		admin.produce("t")
		response, err := alice.Receive(protocol.Fetch, 12)
		alice.check(err)
		wantSummary(t, "fetch", response, "TOPIC_AUTHORIZATION_FAILED")
	})
}

func TestRegexMatchesOnlyDescribableTopics(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t, jockotest.Config("group.consumer.assignment.interval.ms", "0"))
		admin, alice := login(t, b, "admin"), login(t, b, "alice")
		visible := admin.createTopic("t-visible")
		admin.createTopic("t-hidden")
		admin.grant(allow("alice", auth.Read, auth.Group, "g"), allow("alice", auth.Describe, auth.Topic, "t-visible"))
		alice.sendJSON(protocol.FindCoordinator, 6, `{"CoordinatorKeys": ["g"]}`)
		assigned := func() (topics []protocol.UUID) {
			response := alice.sendJSON(protocol.ConsumerGroupHeartbeat, 1, `{"GroupId": "g", "MemberId": "m",
			"RebalanceTimeoutMs": 60000, "SubscribedTopicRegex": "t-.*", "TopicPartitions": []}`)
			if a := response.(*protocol.ConsumerGroupHeartbeatResponse).Assignment; a != nil {
				for _, topic := range a.TopicPartitions {
					topics = append(topics, topic.TopicId)
				}
			}
			return topics
		}
		poll(t, "the member has an assignment", func() bool { return len(assigned()) > 0 })
		if got := assigned(); !slices.Equal(got, []protocol.UUID{visible}) {
			t.Errorf("assigned %v, want only %v", got, visible)
		}
		admin.grant(allow("alice", auth.Describe, auth.Topic, "t-hidden"))
		poll(t, "both topics are assigned", func() bool { return len(assigned()) == 2 })
	})
}

func TestStreamsTopicsAreCreatedWithTheMembersPermissions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t)
		admin, alice := login(t, b, "admin"), login(t, b, "alice")
		admin.createTopic("in")
		admin.grant(allow("alice", auth.Read, auth.Group, "g"), allow("alice", auth.Describe, auth.Topic, acl.Wildcard),
			allow("alice", auth.Create, auth.Topic, "allowed"))
		alice.sendJSON(protocol.FindCoordinator, 6, `{"CoordinatorKeys": ["g"]}`)
		hasStatus := func(detail string) bool {
			response := alice.sendJSON(protocol.StreamsGroupHeartbeat, 1, `{"GroupId": "g", "MemberId": "m",
			"RebalanceTimeoutMs": 60000, "ActiveTasks": [], "StandbyTasks": [], "WarmupTasks": [], "Topology": {"Subtopologies":
			[{"SourceTopics": ["in"], "StateChangelogTopics": [{"Name": "allowed"}, {"Name": "denied"}]}]}}`)
			return strings.Contains(fmt.Sprint(response.(*protocol.StreamsGroupHeartbeatResponse).Status), detail)
		}
		poll(t, "only the permitted topic is created", func() bool {
			return hasStatus("Internal topics are missing: denied; Unauthorized to CREATE on topics denied.")
		})
		admin.grant(allow("alice", auth.Create, auth.Cluster, auth.ClusterName))
		poll(t, "both topics are created", func() bool { return !hasStatus("missing") })
	})
}

func TestStaleStreamsMemberAuthorization(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t)
		admin, alice, bob := login(t, b, "admin"), login(t, b, "alice"), login(t, b, "bob")
		admin.createTopic("in")
		admin.grant(allow("alice", auth.Read, auth.Group, "g"), allow("alice", auth.Describe, auth.Topic, acl.Wildcard),
			allow("bob", auth.Read, auth.Group, "g"), allow("bob", auth.Describe, auth.Topic, "in"))
		alice.sendJSON(protocol.FindCoordinator, 6, `{"CoordinatorKeys": ["g"]}`)
		join := func(c userConn, member string, epoch int, changelogs string) protocol.Message {
			return c.sendJSON(protocol.StreamsGroupHeartbeat, 1, `{"GroupId": "g", "MemberId": %q, "RebalanceTimeoutMs": 60000,
			"ActiveTasks": [], "StandbyTasks": [], "WarmupTasks": [], "Topology": {"Epoch": %d, "Subtopologies":
			[{"SourceTopics": ["in"], "StateChangelogTopics": [%s]}]}}`, member, epoch, changelogs)
		}
		poll(t, "the first member has joined", func() bool {
			return join(alice, "a", 9, `{"Name": "hidden"}`).(*protocol.StreamsGroupHeartbeatResponse).ErrorCode == 0
		})
		wantSummary(t, "negative epoch", join(bob, "b", -1, ""), "STREAMS_INVALID_TOPOLOGY")
		wantSummary(t, "no DESCRIBE on the stored topology", join(bob, "b", 0, ""), "TOPIC_AUTHORIZATION_FAILED")
		wantSummary(t, "a stale member that may create topics", join(admin, "c", 0, ""), "Status:")
		admin.createTopic("hidden") // fails if the heartbeat created it
	})
}

// The first entry of each request exhausts the mutation quota. Throttling only the second would leave a valid request.
func TestDuplicateTopicsWithMutationQuota(t *testing.T) {
	t.Parallel()
	const create, grow = `{"Name": "new", "NumPartitions": 3, "ReplicationFactor": 1}`, `{"Name": "t", "Count": 4}`
	for _, test := range []struct {
		key     protocol.Key
		version int16
		entry   string
	}{{protocol.CreateTopics, 7, create}, {protocol.CreatePartitions, 3, grow}, {protocol.DeleteTopics, 6, `{"Name": "t"}`}} {
		t.Run(test.key.String(), func(t *testing.T) {
			t.Parallel()
			b := startSecured(t)
			admin, alice := login(t, b, "admin"), login(t, b, "alice")
			admin.createTopic("t")
			admin.sendJSON(protocol.AlterClientQuotas, 1, `{"Entries": [{"Entity": [{"EntityType": "user", "EntityName": "alice"}],
				"Ops": [{"Key": "controller_mutation_rate", "Value": 0.05}]}]}`)
			admin.grant(allow("alice", auth.Delete, auth.Topic, "t"))
			response := alice.sendJSON(test.key, test.version, `{"TimeoutMs": 60000, "Topics": [%s, %[1]s]}`, test.entry)
			if got := authz.Summarize(response); !strings.Contains(got, "INVALID_REQUEST") || strings.Contains(got, "THROTTLING") {
				t.Errorf("got %s, want only INVALID_REQUEST", got)
			}
		})
	}
}

func TestDiskCapacityNeedsDescribeOnCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t, jockotest.Config("log.dir.capacity.bytes", "1073741824"))
		admin, alice := login(t, b, "admin"), login(t, b, "alice")
		admin.grant(allow("alice", auth.Create, auth.Topic, "t"))
		for c, want := range map[userConn]string{admin: "log capacity", alice: "more disk space than a broker has left"} {
			result := c.sendJSON(protocol.CreateTopics, 7, `{"TimeoutMs": 60000, "ValidateOnly": true, "Topics": [{"Name": "t",
			"NumPartitions": 1, "ReplicationFactor": 1, "Configs": [{"Name": "retention.bytes", "Value": "1000000000000000"}]}]}`,
			).(*protocol.CreateTopicsResponse).Topics[0]
			if result.ErrorMessage == nil || !strings.Contains(*result.ErrorMessage, want) {
				t.Errorf("got %+v, want a message with %q", result, want)
			}
		}
	})
}

func TestACLRequestLimits(t *testing.T) {
	t.Parallel()
	admin := login(t, startSecured(t), "admin")
	var acls []acl.ACL
	for i := range 10_001 {
		acls = append(acls, allow("alice", auth.Read, auth.Topic, fmt.Sprint("t", i)))
	}
	wantError := func(err error, code string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), code) {
			t.Errorf("got %v, want %s", err, code)
		}
	}
	wantCount := func(want int) {
		t.Helper()
		got := 0
		for _, r := range admin.send(&protocol.DescribeAclsRequest{
			ResourceTypeFilter: acl.Any, PatternTypeFilter: acl.Any, Operation: acl.Any, PermissionType: acl.Any,
		}, 3).(*protocol.DescribeAclsResponse).Resources {
			got += len(r.Acls)
		}
		if got != want {
			t.Errorf("%d ACLs, want %d", got, want)
		}
	}
	wantError(admin.CreateACLs(acls...), "POLICY_VIOLATION")
	wantCount(0)
	admin.grant(acls[0], acls[0])
	admin.grant(acls...) // existing ACLs do not count
	wantError(admin.DeleteACLs("User:alice"), "INVALID_REQUEST")
	wantCount(10_001)

	exact, broad := new(protocol.DeleteAclsRequest), new(protocol.DeleteAclsRequest)
	for i := range acls[1:] {
		f := protocol.DeleteAclsRequestDeleteAclsFilter{
			ResourceTypeFilter: acl.Any, PatternTypeFilter: acl.Any, Operation: acl.Any, PermissionType: acl.Any,
		}
		broad.Filters = append(broad.Filters, f)
		f.ResourceNameFilter = &acls[i].Name
		exact.Filters = append(exact.Filters, f)
	}
	wantError(admin.MustSucceed(broad, 3), "POLICY_VIOLATION")
	admin.check(admin.MustSucceed(exact, 3))
	wantCount(1)
}

// A change is in force on the broker that responds, and on a restarted broker before its first response. Access is
// open by default here, so a broker without the ACLs would allow the request.
func TestACLsAreInForceOnEveryBroker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3, securedOptions(jockotest.Config("allow.everyone.if.no.acl.found", "true"),
			jockotest.Config("metadata.log.max.record.bytes.between.snapshots", "1"))...)
		for i, b := range c.Brokers {
			topic, alice := fmt.Sprint("t", i), login(t, b, "alice")
			before := alice.canDescribe(topic)
			login(t, b, "admin").grant(allow("bob", auth.Read, auth.Topic, topic))
			if !before || alice.canDescribe(topic) {
				t.Errorf("broker %d: the ACL did not take effect with the response", i)
			}
		}
		b := c.Brokers[2]
		b.Stop()
		login(t, c.Brokers[0], "admin").grant(allow("bob", auth.Read, auth.Topic, "missed"))
		b.Start()
		if alice := login(t, b, "alice"); alice.canDescribe("t0") || alice.canDescribe("missed") || !alice.canDescribe("open") {
			t.Error("the restarted broker does not enforce the ACLs")
		}
	})
}

func TestAuditLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.log")
		b := startSecured(t, jockotest.Config("audit.log.file", path))
		admin, alice := login(t, b, "admin"), login(t, b, "alice")
		admin.createTopic("t")
		admin.produce("t")
		deny := allow("alice", auth.All, auth.Topic, "secret")
		deny.Pattern, deny.Permission = acl.Prefixed, acl.Deny
		admin.grant(deny)
		for range 3 {
			alice.canDescribe("t")
		}
		alice.canDescribe("secrets")
		alice.sendJSON(protocol.Metadata, 12, `{"Topics": null}`) // filtered, not denied
		alice.sendJSON(protocol.DeleteRecords, 2, `{"Topics": [{"Name": "t", "Partitions": [{"Offset": 1}]}]}`)
		admin.revoke("alice")
		admin.sendJSON(protocol.DeleteRecords, 2, `{"TimeoutMs": 60000, "Topics": [{"Name": "t", "Partitions": [{"Offset": 1}]}]}`)
		admin.sendJSON(protocol.AlterClientQuotas, 1, `{"Entries": [{"Entity": [{"EntityType": "user"}],
		"Ops": [{"Key": "producer_byte_rate", "Value": 50000000}]}]}`)
		admin.sendJSON(protocol.AlterUserScramCredentials, 0, `{"Deletions": [{"Name": "bob", "Mechanism": 1}, {"Name": "none", "Mechanism": 1}]}`)
		admin.sendJSON(protocol.AlterPartitionReassignments, 0, `{"TimeoutMs": 60000, "Topics": [{"Name": "t", "Partitions": [{"Replicas": [1]}]}]}`)
		admin.sendJSON(protocol.UpdateFeatures, 2, `{"TimeoutMs": 60000,
		"FeatureUpdates": [{"Feature": "transaction.version", "MaxVersionLevel": 1, "UpgradeType": 2}]}`)
		admin.sendJSON(protocol.FindCoordinator, 6, `{"CoordinatorKeys": ["g"]}`)
		poll(t, "the coordinator is loaded", func() bool {
			return !strings.Contains(authz.Summarize(admin.sendJSON(protocol.OffsetCommit, 9,
				`{"GroupId": "g", "Topics": [{"Name": "t", "Partitions": [{}]}]}`)), "ErrorCode")
		})
		admin.sendJSON(protocol.DeleteGroups, 2, `{"GroupsNames": ["g", "none"]}`)
		b.Stop()

		const denied, rule = " msg:authorization denied operation:", "DENY User:alice ALL on TOPIC:PREFIXED:secret from *"
		wantAuditEvents(t, path, map[string]int{
			"listener:SASL_PLAINTEXT mechanism:PLAIN msg:authentication succeeded principal:User:admin": 1,
			"listener:SASL_PLAINTEXT mechanism:PLAIN msg:authentication succeeded principal:User:alice": 1,

			"api:Metadata missing_acl:ALLOW User:alice DESCRIBE on TOPIC:LITERAL:t from *" + denied + "DESCRIBE principal:User:alice resource:TOPIC:t":  3,
			"api:DeleteRecords missing_acl:ALLOW User:alice DELETE on TOPIC:LITERAL:t from *" + denied + "DELETE principal:User:alice resource:TOPIC:t": 1,
			"api:Metadata denied_by:" + rule + denied + "DESCRIBE principal:User:alice resource:TOPIC:secrets":                                          1,

			"msg:topic created partitions:1 principal:User:admin replication_factor:1 topic:t":                  1,
			"acl:" + rule + " msg:ACL created principal:User:admin":                                             1,
			"acl:" + rule + " msg:ACL deleted principal:User:admin":                                             1,
			"log_start_offset:1 msg:records deleted partition:0 principal:User:admin topic:t":                   1,
			"changes:producer_byte_rate=50000000 entity:user=<default> msg:quotas altered principal:User:admin": 1,
			"mechanism:SCRAM-SHA-256 msg:SCRAM credential deleted principal:User:admin user:bob":                1,
			"msg:reassignment requested partition:0 principal:User:admin replicas:[1] topic:t":                  1,
			"feature:transaction.version feature_level:1 msg:feature updated principal:User:admin":              1,
			"group:g msg:group deleted principal:User:admin":                                                    1,
		})
	})
}

// Each API that changes a share group's offsets or state is recorded, unless it fails.
func TestShareGroupChangesAreAudited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.log")
		b := startSecured(t, jockotest.Config("audit.log.file", path))
		admin := login(t, b, "admin")
		id, err := json.Marshal(admin.createTopic("t"))
		admin.check(err)
		admin.sendJSON(protocol.FindCoordinator, 6, `{"CoordinatorKeys": ["g"]}`)
		poll(t, "the coordinators are loaded", func() bool {
			return !strings.Contains(authz.Summarize(admin.sendJSON(protocol.AlterShareGroupOffsets, 0,
				`{"GroupId": "g", "Topics": [{"TopicName": "t", "Partitions": [{"StartOffset": 5}]}]}`)), "ErrorCode")
		})
		admin.sendJSON(protocol.AlterShareGroupOffsets, 0,
			`{"GroupId": "g", "Topics": [{"TopicName": "t", "Partitions": [{"PartitionIndex": 9}, {"StartOffset": 7}]}]}`)
		for _, key := range []protocol.Key{
			protocol.InitializeShareGroupState, protocol.ReadShareGroupState, protocol.WriteShareGroupState,
			protocol.ReadShareGroupStateSummary, protocol.DeleteShareGroupState,
		} {
			admin.sendJSON(key, 0, `{"GroupId": "g", "Topics": [{"TopicId": %s,
			"Partitions": [{"StateEpoch": 100, "StartOffset": 8}, {"Partition": -1}]}]}`, id)
		}
		admin.sendJSON(protocol.DeleteShareGroupOffsets, 0, `{"GroupId": "none", "Topics": [{"TopicName": "t"}]}`)
		admin.sendJSON(protocol.DeleteShareGroupOffsets, 0,
			`{"GroupId": "g", "Topics": [{"TopicName": "t"}, {"TopicName": "none"}]}`)
		b.Stop()

		const onRequest = " on request partition:0 principal:User:admin topic:t"
		wantAuditEvents(t, path, map[string]int{
			"listener:SASL_PLAINTEXT mechanism:PLAIN msg:authentication succeeded principal:User:admin": 1,
			"msg:topic created partitions:1 principal:User:admin replication_factor:1 topic:t":          1,

			"group:g msg:share group offset altered partition:0 principal:User:admin start_offset:5 topic:t": 1,
			"group:g msg:share group offset altered partition:0 principal:User:admin start_offset:7 topic:t": 1,
			"group:g msg:share group offsets deleted principal:User:admin topic:t":                           1,

			"group:g msg:share state initialized" + onRequest:     1,
			"group:g msg:share state read and fenced" + onRequest: 1,
			"group:g msg:share state written" + onRequest:         1,
			"group:g msg:share state deleted" + onRequest:         1,
		})
	})
}

// wantAuditEvents checks how often each event is in an audit log, and that it has no others. An event is its fields in
// key order, without those that vary between runs.
func wantAuditEvents(t *testing.T, path string, events map[string]int) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	got := make(map[string]int)
	for line := range bytes.Lines(text) {
		var fields map[string]any
		if err := json.Unmarshal(line, &fields); err != nil {
			t.Fatal(err)
		}
		count, _ := fields["count"].(float64)
		for _, key := range []string{"time", "level", "address", "client", "id", "count"} {
			delete(fields, key)
		}
		got[fmt.Sprint(fields)] += max(int(count), 1)
	}
	for event, count := range events {
		want := "map[" + event + "]"
		if got[want] != count {
			t.Errorf("%d events, want %d: %s", got[want], count, want)
		}
		delete(got, want)
	}
	for event := range got {
		t.Errorf("unexpected event: %s", event)
	}
}

func TestAuditEventsGoToTheMainLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, enabled := range []bool{true, false} {
			log := new(changeLog)
			b := startSecured(t, jockotest.Logger(slog.New(slog.NewTextHandler(log, nil))),
				jockotest.Config("audit.log.enable", fmt.Sprint(enabled)))
			login(t, b, "admin").createTopic("t")
			login(t, b, "alice").canDescribe("t")
			b.Stop()
			got := log.drain()
			if !strings.Contains(got, "topic created") ||
				strings.Contains(got, `"topic created" log=audit principal=User:admin`) != enabled ||
				strings.Contains(got, `"authorization denied" log=audit principal=User:alice`) != enabled {
				t.Errorf("with audit.log.enable=%v:\n%s", enabled, got)
			}
		}
	})
}

func TestCertificatePrincipalIsAuditedAndAuthorized(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit.log")
	b := jockotest.Start(t, jockotest.TLS(), jockotest.Authorizer("User:CN=admin"),
		jockotest.Config("ssl.client.auth", "required"), jockotest.Config("audit.log.file", path))
	for name, want := range map[string]bool{"admin": true, "alice": false} {
		conn, err := tls.Dial("tcp", b.Addr(), b.MutualTLSConfig(name))
		if err != nil {
			t.Fatal(err)
		}
		c := userConn{authz.Conn{Conn: conn}, t}
		if c.canDescribe("t") != want || c.canDescribe("u") != want {
			t.Errorf("%s: want allowed = %v", name, want)
		}
		conn.Close()
	}
	b.Stop()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Count(text, []byte(`"mechanism":"mTLS"`)) != 2 ||
		!bytes.Contains(text, []byte(`"authentication succeeded","principal":"User:CN=alice"`)) {
		t.Errorf("want one login per connection:\n%s", text)
	}
}
