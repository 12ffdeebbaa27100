package node

import (
	"context"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/auth"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// fillShare leaves a tenant the given bytes of the share that smallShares gives it.
func fillShare(n *saslNode, user string, left int64) *tenant.Account {
	account := n.tenants.Account("User:" + user)
	account.Charge(1<<20 - account.State() - left)
	return account
}

func createTopicAs(c *saslConn, name string) {
	call[*protocol.CreateTopicsResponse](c, &protocol.CreateTopicsRequest{
		TimeoutMs: 1000,
		Topics:    []protocol.CreateTopicsRequestCreatableTopic{{Name: name, NumPartitions: 1, ReplicationFactor: 1}},
	})
}

// newCommit returns a request that commits an offset of topic t the given number of times.
func newCommit(n *saslNode, group, metadata string, times int) *protocol.OffsetCommitRequest {
	partitions := slices.Repeat([]protocol.OffsetCommitRequestPartition{{CommittedMetadata: &metadata}}, times)
	return &protocol.OffsetCommitRequest{
		GroupId: group, GenerationIdOrMemberEpoch: -1,
		Topics: []protocol.OffsetCommitRequestTopic{{TopicId: n.Image().Topic("t").ID, Partitions: partitions}},
	}
}

func commitError(response protocol.Message) protocol.Error {
	return protocol.Error(response.(*protocol.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

func TestPendingMembersCountAgainstShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, smallShares)
		bob := n.dialAs(t, "bob")
		account := fillShare(n, "bob", 10_000)
		var last protocol.Error
		for range 20 {
			last = protocol.Error(call[*protocol.JoinGroupResponse](bob, &protocol.JoinGroupRequest{
				GroupId: "g", SessionTimeoutMs: 60_000, ProtocolType: "p",
				Protocols: []protocol.JoinGroupRequestProtocol{{Name: "p", Metadata: []byte("m")}},
			}).ErrorCode)
		}
		if last != protocol.ErrPolicyViolation || account.State() > 1<<20 {
			t.Errorf("the last join got %v, and the tenant holds %d bytes", last, account.State())
		}
	})
}

func TestTaskOffsetsAreChargedUntilMemberLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, nil)
		bob, account := n.dialAs(t, "bob"), n.tenants.Account("User:bob")
		subtopology := strings.Repeat("s", 200)
		send := func(request *protocol.StreamsGroupHeartbeatRequest, epoch int32) int32 {
			request.GroupId = "g"
			request.MemberId = "m"
			request.MemberEpoch = epoch
			response := call[*protocol.StreamsGroupHeartbeatResponse](bob, request)
			if response.ErrorCode != 0 {
				t.Fatal(protocol.Error(response.ErrorCode), *response.ErrorMessage)
			}
			return response.MemberEpoch
		}
		// cycle returns the state while a member is in the group, and after it has left.
		cycle := func(offsets []protocol.StreamsGroupHeartbeatRequestTaskOffset) (during, after int64) {
			none := []protocol.StreamsGroupHeartbeatRequestTaskIds{}
			epoch := send(&protocol.StreamsGroupHeartbeatRequest{
				RebalanceTimeoutMs: 60_000, ProcessId: new("p"), ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
				Topology: &protocol.StreamsGroupHeartbeatRequestTopology{
					Subtopologies: []protocol.StreamsGroupHeartbeatRequestSubtopology{
						{SubtopologyId: subtopology, SourceTopics: []string{"t"}},
					},
				},
			}, 0)
			send(&protocol.StreamsGroupHeartbeatRequest{RebalanceTimeoutMs: -1, TaskOffsets: offsets}, epoch)
			during = account.State()
			send(&protocol.StreamsGroupHeartbeatRequest{RebalanceTimeoutMs: -1}, -1)
			return during, account.State()
		}
		without, before := cycle(nil)
		with, after := cycle([]protocol.StreamsGroupHeartbeatRequestTaskOffset{{SubtopologyId: subtopology}})
		if with-without < 200 || after != before {
			t.Errorf("an offset is charged %d bytes, of which %d remain", with-without, after-before)
		}
	})
}

func TestRejectedRegexResolutionBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, smallShares)
		bob := n.dialAs(t, "bob")
		request := protocol.NewConsumerGroupHeartbeatRequest()
		request.GroupId = "g"
		request.MemberId = "m"
		request.RebalanceTimeoutMs = 60_000
		request.SubscribedTopicRegex = new("later")
		request.TopicPartitions = []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{}
		heartbeat := func() *protocol.ConsumerGroupHeartbeatResponse {
			response := call[*protocol.ConsumerGroupHeartbeatResponse](bob, request)
			if response.ErrorCode != 0 {
				t.Fatal(protocol.Error(response.ErrorCode))
			}
			request.MemberEpoch = response.MemberEpoch
			synctest.Wait()
			return response
		}
		heartbeat()
		time.Sleep(11 * time.Second)
		heartbeat()
		createTopicAs(n.dialAs(t, "alice"), "later")
		account := fillShare(n, "bob", 0)
		for range 5 {
			heartbeat()
		}
		if got := n.tenants.Stats().Rejected[tenant.ClientState]; got != 1 {
			t.Errorf("the resolution was rejected %d times, want once", got)
		}
		account.Release(100_000)
		time.Sleep(11 * time.Second)
		heartbeat()
		if a := heartbeat().Assignment; a == nil || len(a.TopicPartitions) != 1 {
			t.Errorf("once the share allows it, the assignment is %+v", a)
		}
	})
}

func TestWaitForTurnIsFollowedByAuthorization(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, nil)
		shard, err := n.groups.Shard("g")
		if err != nil {
			t.Fatal(err)
		}
		resume := make(chan struct{})
		shard.Submit(func() ([]coordinator.Record, error) {
			<-resume
			return nil, nil
		})
		for range 4 { // take all of bob's turns
			n.dialAs(t, "bob").pipeline(0, newCommit(n, "g", "", 1))
		}
		commit, deletion := n.dialAs(t, "bob"), n.dialAs(t, "bob")
		commit.pipeline(0, newCommit(n, "g", "", 1))
		deletion.pipeline(0, &protocol.DeleteGroupsRequest{GroupsNames: []string{"g"}})
		admin.revokeAll("User:bob")
		close(resume)
		if got := commitError(commit.receive(protocol.OffsetCommit)); got != protocol.ErrGroupAuthorizationFailed &&
			got != protocol.ErrTopicAuthorizationFailed {
			t.Errorf("OffsetCommit: got %v", got)
		}
		deleted := deletion.receive(protocol.DeleteGroups).(*protocol.DeleteGroupsResponse)
		if got := protocol.Error(deleted.Results[0].ErrorCode); got != protocol.ErrGroupAuthorizationFailed {
			t.Errorf("DeleteGroups: got %v", got)
		}
	})
}

func TestWaitingRequestEndsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, nil)
		shard, err := n.groups.Shard("g")
		if err != nil {
			t.Fatal(err)
		}
		resume := make(chan struct{})
		defer close(resume)
		shard.Submit(func() ([]coordinator.Record, error) {
			<-resume
			return nil, nil
		})
		account := n.tenants.Account("User:bob")
		account.CountMetadataWrite(14 << 20) // the controller throttles bob
		creation := &protocol.CreateTopicsRequest{TimeoutMs: 10_000}
		for i := range 100 {
			creation.Topics = append(creation.Topics, protocol.CreateTopicsRequestCreatableTopic{
				Name: "t" + strconv.Itoa(i), NumPartitions: 1, ReplicationFactor: 1,
				Configs: slices.Repeat([]protocol.CreateTopicsRequestCreatableTopicConfig{{Name: "retention.ms", Value: new("1")}}, 10),
			})
		}
		for range runtime.GOMAXPROCS(0) - 1 { // leaves one turn
			_, _ = account.Enter(t.Context(), tenant.LargeRequests)
		}
		for _, request := range []protocol.Message{newCommit(n, "g", "", 1000), creation} {
			n.dialAs(t, "bob").pipeline(0, request)
			synctest.Wait()
			pass, _ := account.Enter(t.Context(), tenant.LargeRequests)
			pass.Leave()
			if pass.Waited {
				t.Errorf("%v keeps its turn while it waits", request.Key())
			}
		}
	})
}

// An exactly-once application continues, also through a rebalance that enlarges its assignment, after other tenants have
// reduced its share to less than it holds.
func TestExistingClientsContinueWithFullShare(t *testing.T) {
	for name, serverSide := range map[string]bool{"classic": false, "consumer": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testExistingClients(t, serverSide) })
		})
	}
}

func testExistingClients(t *testing.T, serverSide bool) {
	n, admin := runTenants(t, config.Map{"client.state.max.bytes": "8388608", "transaction.state.log.num.partitions": "1"})
	grant := grantAll("User:bob")
	grant.Creations[0].ResourceType = int8(auth.TransactionalID)
	call[*protocol.CreateAclsResponse](admin, grant)
	createTopicAs(admin, "in")
	createTopicAs(admin, "later")
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	connect := func(user string) []kgo.Opt {
		return []kgo.Opt{kgo.SeedBrokers(n.Addr()), kgo.Dialer(n.client.Dial), kgo.SASL(plainUser(user))}
	}
	source, err := kgo.NewClient(connect("alice")...)
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	options := append(connect("bob"), kgo.TransactionalID("app"), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("in"))
	if serverSide {
		options = append(options, kgo.ServerSideBalancer())
	}
	app, err := kgo.NewGroupTransactSession(options...)
	if err != nil {
		t.Fatal(err)
	}
	defer app.Close()
	process := func(topic string) {
		t.Helper()
		if err := source.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := app.PollFetches(ctx).Err(); err != nil {
			t.Fatal(err)
		}
		if err := app.Begin(); err != nil {
			t.Fatal(err)
		}
		if err := app.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if committed, err := app.End(ctx, kgo.TryCommit); !committed || err != nil {
			t.Fatalf("committed: %v, error: %v", committed, err)
		}
	}
	process("in")
	bob, carol := n.tenants.Account("User:bob"), n.tenants.Account("User:carol")
	bob.Charge(3 << 20)
	carol.Charge(4 << 20)
	defer carol.Release(4 << 20) // keeps the account alive
	for range 5 {
		process("in")
	}
	app.Client().AddConsumeTopics("later")
	process("later")
	if got := commitError(call[*protocol.OffsetCommitResponse](n.dialAs(t, "bob"), newCommit(n, "new", "", 1))); got !=
		protocol.ErrPolicyViolation {
		t.Errorf("a new group: got %v", got)
	}
}
