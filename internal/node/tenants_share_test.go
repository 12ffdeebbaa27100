package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/sharepartition"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

func runShareTenants(t *testing.T) (n *saslNode, admin *saslConn) {
	return runTenants(t, config.Map{
		"metadata.configs.max.bytes": "1048576", "share.coordinator.state.topic.num.partitions": "1",
		"errors.deadletterqueue.auto.create.topics.enable": "true",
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

func TestDeadLetterQueueIsCreatedAtConfigLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runShareTenants(t)
		setDeadLetterQueue(admin)
		c := acquireAll(t, n, admin, 1)
		fillConfigs(t, admin)
		if got := c.acknowledge([]int8{sharepartition.Reject}); got != "" {
			t.Fatal(got)
		}
		time.Sleep(5 * time.Second)
		queue, err := n.replicas.ByName("dlq.t", 0)
		if err != nil || queue.HighWatermark() != 1 {
			t.Errorf("the record is not in the queue: %v", err)
		}
	})
}
