package node

import (
	"runtime"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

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

func TestWaitForSlotIsFollowedByAuthorization(t *testing.T) {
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
		for range 4 { // take all of bob's slots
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

// The limit on one request's writes does not apply to a group's record, which no client can split.
func TestTenantsGroupMayExceedLimitOfRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, config.Map{"message.max.bytes": "20000000"})
		bob := n.dialAs(t, "bob")
		join := &protocol.JoinGroupRequest{
			GroupId: "g", SessionTimeoutMs: 30_000, RebalanceTimeoutMs: 30_000, ProtocolType: "custom",
			Protocols: []protocol.JoinGroupRequestProtocol{{Name: "p", Metadata: make([]byte, 5<<20)}},
		}
		join.MemberId = call[*protocol.JoinGroupResponse](bob, join).MemberId
		synced := call[*protocol.SyncGroupResponse](bob, &protocol.SyncGroupRequest{
			GroupId: "g", MemberId: join.MemberId, GenerationId: call[*protocol.JoinGroupResponse](bob, join).GenerationId,
			ProtocolType: new("custom"), ProtocolName: new("p"),
			Assignments: []protocol.SyncGroupRequestAssignment{{MemberId: join.MemberId, Assignment: make([]byte, 5<<20)}},
		})
		if synced.ErrorCode != 0 || len(synced.Assignment) != 5<<20 {
			t.Errorf("got %v and an assignment of %d bytes", protocol.Error(synced.ErrorCode), len(synced.Assignment))
		}
	})
}
