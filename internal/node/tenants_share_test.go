package node

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/auth"
	"github.com/travisjeffery/jocko/internal/auth/acl"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/sharepartition"
	"github.com/travisjeffery/jocko/internal/tenant"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/tier"
)

func runShareTenants(t *testing.T) (n *saslNode, admin *saslConn) {
	return runTenants(t, config.Map{
		"client.state.max.bytes": "2097152", "share.coordinator.state.topic.num.partitions": "1",
		"errors.deadletterqueue.auto.create.topics.enable": "true",
	})
}

func createWideTopic(c *saslConn, partitions int32) {
	call[*protocol.CreateTopicsResponse](c, &protocol.CreateTopicsRequest{
		TimeoutMs: 10_000,
		Topics:    []protocol.CreateTopicsRequestCreatableTopic{{Name: "wide", NumPartitions: partitions, ReplicationFactor: 1}},
	})
}

// sendShareHeartbeat also waits for the initialization that the heartbeat starts.
func sendShareHeartbeat(c *saslConn, group, topic string, epoch int32) protocol.Error {
	response := call[*protocol.ShareGroupHeartbeatResponse](c, &protocol.ShareGroupHeartbeatRequest{
		GroupId: group, MemberId: "m", MemberEpoch: epoch, SubscribedTopicNames: []string{topic},
	})
	time.Sleep(time.Second)
	return protocol.Error(response.ErrorCode)
}

func TestShareGroupsAreChargedForTheirPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runShareTenants(t)
		createWideTopic(admin, 50)
		bob := n.dialAs(t, "bob")
		account := fillShare(n, "bob", 200_000)
		var groups []string
		var got protocol.Error
		for i := 0; i < 10 && got == 0; i++ {
			groups = append(groups, strconv.Itoa(i))
			got = sendShareHeartbeat(bob, groups[i], "wide", 0)
		}
		if got != protocol.ErrPolicyViolation || len(groups) != 4 || account.Remaining() < 0 {
			t.Fatalf("group %d got %v, and %d bytes of the share remain", len(groups), got, account.Remaining())
		}
		fillShare(n, "bob", 0)
		full := account.State()
		time.Sleep(time.Minute) // the members expire
		deleted := call[*protocol.DeleteGroupsResponse](bob, &protocol.DeleteGroupsRequest{GroupsNames: groups[:3]})
		if code := deleted.Results[0].ErrorCode; code != 0 {
			t.Fatalf("deleting with a full share: %v", protocol.Error(code))
		}
		remembered := account.State()
		time.Sleep(16 * time.Minute)
		if released := full - remembered; released < 150*800 || remembered-account.State() < 150*150 {
			t.Errorf("the deletion released %d bytes, and its expiry %d", released, remembered-account.State())
		}
	})
}

func TestShareStateIsChargedOnOtherNodes(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		cfg := anonymousTenant()
		cfg["client.state.max.bytes"] = "2097152"
		cfg["share.coordinator.state.topic.num.partitions"] = "3"
		cfg["share.coordinator.state.topic.replication.factor"] = "1"
		cfg["share.coordinator.state.topic.min.isr"] = "1"
		s := runCluster(t, 3, cfg)
		coordinator := s.findGroupCoordinator()
		c := s.dial(coordinator)
		createWideTopic(c, 60)
		other := 1 // findGroupCoordinator has a connection to node 0
		if coordinator == other {
			other = 2
		}
		account := func() *tenant.Account { return s.nodes[other].tenants.Account("User:ANONYMOUS") }
		sendShareHeartbeat(c, "first", "wide", 0)
		time.Sleep(5 * time.Second)
		charged := account().State()
		if charged < 10*512 {
			t.Fatalf("a share coordinator charged %d bytes for a third of 60 partitions", charged)
		}
		time.Sleep(11 * time.Minute) // the snapshots are rewritten, and the first ones pruned
		s.kill(other, vfs.Written, 1)
		s.start(other)
		s.ready(other)
		time.Sleep(30 * time.Second)
		if got := account().State(); got != charged {
			t.Errorf("after a restart, %d bytes are charged instead of %d", got, charged)
		}
		account().Charge(1<<20 - charged)
		sendShareHeartbeat(s.dial(s.findGroupCoordinator()), "second", "wide", 0)
		if got := account().State(); got != 1<<20 || s.nodes[other].tenants.Stats().Rejected[tenant.ClientState] == 0 {
			t.Errorf("a full share grew by %d bytes, or nothing was rejected", got-1<<20)
		}
	})
}

// shareConsumer has a share session for topic t in group g.
type shareConsumer struct {
	*saslConn
	topic protocol.UUID
	epoch int32
}

// acquireAll makes bob acquire the given number of new records.
func acquireAll(t *testing.T, n *saslNode, admin *saslConn, records int) *shareConsumer {
	c := &shareConsumer{saslConn: n.dialAs(t, "bob"), topic: n.Image().Topic("t").ID}
	sendShareHeartbeat(c.saslConn, "g", "t", 0)
	c.fetch() // sets the start offset
	b := record.NewBuilder(record.None, 0)
	for range records {
		b.Append(time.Now().UnixMilli(), nil, nil)
	}
	call[*protocol.ProduceResponse](admin, &protocol.ProduceRequest{
		Acks: -1, TimeoutMs: 1000, TopicData: []protocol.ProduceRequestTopicProduceData{{
			TopicId: c.topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: b.Build()}},
		}},
	})
	if got := c.fetch().Responses[0].Partitions[0].AcquiredRecords; len(got) != 1 || got[0].LastOffset != int64(records-1) {
		t.Fatalf("acquired %v", got)
	}
	return c
}

func (c *shareConsumer) fetch() *protocol.ShareFetchResponse {
	c.epoch++
	return call[*protocol.ShareFetchResponse](c.saslConn, &protocol.ShareFetchRequest{
		GroupId: new("g"), MemberId: new("m"), ShareSessionEpoch: c.epoch - 1,
		MaxWaitMs: 100, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 10_000, BatchSize: 10_000,
		Topics: []protocol.ShareFetchRequestFetchTopic{{TopicId: c.topic, Partitions: make([]protocol.ShareFetchRequestFetchPartition, 1)}},
	})
}

// acknowledge acknowledges the first offsets, each with its type, and returns the error message or "".
func (c *shareConsumer) acknowledge(types []int8) string {
	c.epoch++
	response := call[*protocol.ShareAcknowledgeResponse](c.saslConn, &protocol.ShareAcknowledgeRequest{
		GroupId: new("g"), MemberId: new("m"), ShareSessionEpoch: c.epoch - 1,
		Topics: []protocol.ShareAcknowledgeRequestAcknowledgeTopic{{
			TopicId: c.topic, Partitions: []protocol.ShareAcknowledgeRequestAcknowledgePartition{{
				AcknowledgementBatches: []sharepartition.Acknowledgement{{LastOffset: int64(len(types) - 1), AcknowledgeTypes: types}},
			}},
		}},
	})
	synctest.Wait()
	if p := response.Responses[0].Partitions[0]; p.ErrorCode != 0 {
		return protocol.Error(p.ErrorCode).Name() + ": " + *p.ErrorMessage
	}
	return ""
}

// useUpHeadroom leaves bob the given bytes of his headroom.
func useUpHeadroom(t *testing.T, n *saslNode, left int64) *tenant.Account {
	account := fillShare(n, "bob", 0)
	if err := account.CheckHeadroom(1); err != nil {
		t.Fatal(err)
	}
	account.Charge(1<<18 - left)
	return account
}

func TestAcknowledgementsWithGapsAreCharged(t *testing.T) {
	gaps := slices.Repeat([]int8{sharepartition.Release, sharepartition.Accept}, 500)
	t.Run("within the share", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n, admin := runShareTenants(t)
			account := n.tenants.Account("User:bob")
			c := acquireAll(t, n, admin, len(gaps))
			before := account.State()
			if got := c.acknowledge(gaps); got != "" {
				t.Fatal(got)
			}
			loaded := account.State()
			c.Close()
			synctest.Wait()
			if stored := account.State(); stored-before < 25_000 || loaded-stored < 64_000+16<<10 {
				t.Errorf("the charge went from %d to %d bytes, and to %d without the session", before, loaded, stored)
			}
		})
	})
	// The leader needs about 100 kB, and the coordinator 48 kB.
	for name, left := range map[string]int64{"rejected by the leader": 50_000, "rejected by the coordinator": 130_000} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, admin := runShareTenants(t)
				c := acquireAll(t, n, admin, len(gaps))
				account := useUpHeadroom(t, n, left)
				before := account.State()
				if got := c.acknowledge(gaps); !strings.Contains(got, "client.state.max.bytes") || account.State() > before {
					t.Errorf("got %q, and the charge grew by %d bytes", got, account.State()-before)
				}
				c.fetch()
				if got := c.acknowledge(slices.Repeat([]int8{sharepartition.Accept}, len(gaps))); got != "" {
					t.Errorf("acknowledging the redelivered records in order: %s", got)
				}
			})
		})
	}
}

func TestDeadLetterQueueNeedsPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, config.Map{"errors.deadletterqueue.auto.create.topics.enable": "true"})
		grant := func(kind auth.ResourceType, name string, operation auth.Operation) {
			call[*protocol.CreateAclsResponse](admin, &protocol.CreateAclsRequest{Creations: []protocol.CreateAclsRequestAclCreation{{
				ResourceType: int8(kind), ResourceName: name, ResourcePatternType: int8(acl.Literal), Principal: "User:carol",
				Host: "*", Operation: int8(operation), PermissionType: int8(acl.Allow),
			}}})
		}
		carol := n.dialAs(t, "carol")
		expect := func(want protocol.Error) {
			t.Helper()
			const groupResource, name = 32, "errors.deadletterqueue.topic.name"
			set := call[*protocol.IncrementalAlterConfigsResponse](carol, &protocol.IncrementalAlterConfigsRequest{
				Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
					ResourceType: groupResource, ResourceName: "g",
					Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: name, Value: new("dlq.t")}},
				}},
			}).Responses[0].ErrorCode
			replaced := call[*protocol.AlterConfigsResponse](carol, &protocol.AlterConfigsRequest{
				Resources: []protocol.AlterConfigsRequestAlterConfigsResource{{
					ResourceType: groupResource, ResourceName: "g",
					Configs: []protocol.AlterConfigsRequestAlterableConfig{{Name: name, Value: new("dlq.t")}},
				}},
			}).Responses[0].ErrorCode
			if protocol.Error(set) != want || protocol.Error(replaced) != want {
				t.Errorf("got %v and %v, want %v", protocol.Error(set), protocol.Error(replaced), want)
			}
		}
		grant(auth.Group, "g", auth.All)
		expect(protocol.ErrTopicAuthorizationFailed)
		grant(auth.Topic, "dlq.t", auth.Write)
		expect(protocol.ErrTopicAuthorizationFailed)
		grant(auth.Topic, "dlq.t", auth.Create)
		expect(0)
	})
}

// setDeadLetterQueue makes dlq.t the dead-letter queue of the group g.
func setDeadLetterQueue(admin *saslConn) {
	const groupResource = 32
	call[*protocol.IncrementalAlterConfigsResponse](admin, &protocol.IncrementalAlterConfigsRequest{
		Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
			ResourceType: groupResource, ResourceName: "g", Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{
				{Name: "errors.deadletterqueue.topic.name", Value: new("dlq.t")},
			},
		}},
	})
}

func TestDeadLetterQueueIsChargedToConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runShareTenants(t)
		setDeadLetterQueue(admin)
		c := acquireAll(t, n, admin, 1)
		account := fillShare(n, "bob", 0)
		if got := c.acknowledge([]int8{sharepartition.Reject}); got != "" {
			t.Fatal(got)
		}
		c.Close()
		account.Charge(30_000) // the connection and the session have made space
		time.Sleep(5 * time.Second)
		if n.Image().Topic("dlq.t") != nil {
			t.Fatal("a tenant whose share is full created a topic")
		}
		account.Release(100_000)
		time.Sleep(5 * time.Second)
		queue, err := n.replicas.ByName("dlq.t", 0)
		if err != nil || queue.HighWatermark() != 1 {
			t.Errorf("once the share allows it, the record is not in the queue: %v", err)
		}
	})
}

func TestDeadLettersWaitIfControllerRejectsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runShareTenants(t)
		setDeadLetterQueue(admin)
		c := acquireAll(t, n, admin, 1)
		// The broker's charge is too low, as if other brokers had just forwarded the topics.
		account := n.tenants.Account("User:bob")
		account.Release(1 << 20)
		bob := n.dialAs(t, "bob")
		for partitions := int32(128); partitions > 0; partitions /= 2 {
			bob.createTopic(fmt.Sprint("filler", partitions), partitions, nil)
		}
		if got := bob.createTopic("last", 1, nil); got != protocol.ErrPolicyViolation {
			t.Fatalf("the share is not full: got %v", got)
		}
		if got := c.acknowledge([]int8{sharepartition.Reject}); got != "" {
			t.Fatal(got)
		}
		time.Sleep(5 * time.Second)
		if n.Image().Topic("dlq.t") != nil {
			t.Fatal("a tenant whose share is full created a topic")
		}
		bob.deleteTopic("filler128")
		time.Sleep(5 * time.Second)
		queue, err := n.replicas.ByName("dlq.t", 0)
		if err != nil || queue.HighWatermark() != 1 {
			t.Errorf("once the share allows it, the record is not in the queue: %v", err)
		}
	})
}

func TestStreamsTopicsAreChargedToMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runShareTenants(t)
		none := []protocol.StreamsGroupHeartbeatRequestTaskIds{}
		response := call[*protocol.StreamsGroupHeartbeatResponse](n.dialAs(t, "bob"), &protocol.StreamsGroupHeartbeatRequest{
			GroupId: "g", MemberId: "m", RebalanceTimeoutMs: 60_000, ProcessId: new("p"),
			ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
			Topology: &protocol.StreamsGroupHeartbeatRequestTopology{
				Subtopologies: []protocol.StreamsGroupHeartbeatRequestSubtopology{
					{SubtopologyId: "a", SourceTopics: []string{"t"}, RepartitionSinkTopics: []string{"wide"}},
					{SubtopologyId: "b", RepartitionSourceTopics: []protocol.StreamsGroupHeartbeatRequestTopicInfo{
						{Name: "wide", Partitions: 300},
					}},
				},
			},
		})
		if !strings.Contains(fmt.Sprint(response.Status), "client.state.max.bytes") || n.Image().Topic("wide") != nil {
			t.Errorf("got %v and the status %+v", protocol.Error(response.ErrorCode), response.Status)
		}
	})
}
