package node

import (
	"runtime"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// smallShares gives a lone tenant 1 MiB of state and 8 MiB of request memory.
var smallShares = config.Map{"client.state.max.bytes": "2097152", "request.memory.max.bytes": "16777216"}

func TestTopicsAreChargedUntilDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, smallShares)
		bob := n.dialAs(t, "bob")
		create := func(name string, partitions int32) protocol.Error {
			return protocol.Error(call[*protocol.CreateTopicsResponse](bob, &protocol.CreateTopicsRequest{
				TimeoutMs: 1000,
				Topics:    []protocol.CreateTopicsRequestCreatableTopic{{Name: name, NumPartitions: partitions, ReplicationFactor: 1}},
			}).Topics[0].ErrorCode)
		}
		for range 5 { // a rejected topic is not charged
			rejected := call[*protocol.CreateTopicsResponse](bob, &protocol.CreateTopicsRequest{
				TimeoutMs: 1000,
				Topics:    []protocol.CreateTopicsRequestCreatableTopic{{Name: "first", NumPartitions: 100, ReplicationFactor: 3}},
			})
			if code := protocol.Error(rejected.Topics[0].ErrorCode); code != protocol.ErrInvalidReplicationFactor {
				t.Fatal(code)
			}
		}
		if code := create("first", 30); code != 0 {
			t.Fatal(code)
		}
		time.Sleep(2 * time.Minute)
		if code := create("second", 210); code != protocol.ErrPolicyViolation {
			t.Errorf("a topic beyond the share: got %v", code)
		}
		before := n.tenants.Stats().State
		call[*protocol.DeleteTopicsResponse](bob, &protocol.DeleteTopicsRequest{
			TimeoutMs: 1000, Topics: []protocol.DeleteTopicsRequestDeleteTopicState{{Name: new("first")}},
		})
		synctest.Wait()
		if released := before - n.tenants.Stats().State; released < 30*4096 {
			t.Errorf("deleting the topic released %d bytes", released)
		}
		n.checkOutput(t, `msg="tenant limit exceeded" log=audit principal=User:bob limit=client_state`,
			`jocko_tenant_rejections_total{limit="client_state"} 1`)
	})
}

func TestProducersAreChargedUntilTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, config.Map{"client.state.max.bytes": "2097152", "producer.id.expiration.ms": "60000"})
		bob := n.dialAs(t, "bob")
		produce := func(id record.ProducerID, sequence int32) protocol.Error {
			b := record.NewBuilder(record.None, 0)
			b.SetProducer(id, 0, sequence, false)
			b.Append(time.Now().UnixMilli(), nil, nil)
			return protocol.Error(call[*protocol.ProduceResponse](bob, &protocol.ProduceRequest{
				Acks: 1, TimeoutMs: 1000, TopicData: []protocol.ProduceRequestTopicProduceData{{
					TopicId:       n.Image().Topic("t").ID,
					PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: b.Build()}},
				}},
			}).Responses[0].PartitionResponses[0].ErrorCode)
		}
		account := n.tenants.Account("User:bob")
		account.Charge(1<<20 - account.State() - 2*256) // leaves enough for two producers
		got := []protocol.Error{produce(1, 0), produce(2, 0), produce(3, 0), produce(1, 1)}
		time.Sleep(15 * time.Minute)
		got = append(got, produce(3, 0))
		if want := []protocol.Error{0, 0, protocol.ErrNotEnoughReplicas, 0, 0}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestProduceIsAuthorizedAfterWaitingToDecompress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, nil)
		bob := n.dialAs(t, "bob")
		var passes []tenant.Pass
		for range max(2, runtime.GOMAXPROCS(0)) {
			pass, _ := n.tenants.Account("User:bob").Enter(t.Context(), tenant.Decompression)
			passes = append(passes, pass)
		}
		b := record.NewBuilder(record.Gzip, 0)
		b.Append(time.Now().UnixMilli(), nil, nil)
		code := make(chan int16)
		go func() {
			code <- call[*protocol.ProduceResponse](bob, &protocol.ProduceRequest{
				Acks: 1, TimeoutMs: 1000, TopicData: []protocol.ProduceRequestTopicProduceData{{
					TopicId:       n.Image().Topic("t").ID,
					PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: b.Build()}},
				}},
			}).Responses[0].PartitionResponses[0].ErrorCode
		}()
		synctest.Wait()
		admin.revokeAll("User:bob")
		for _, pass := range passes {
			pass.Leave()
		}
		if got := protocol.Error(<-code); got != protocol.ErrTopicAuthorizationFailed {
			t.Errorf("got %v", got)
		}
	})
}

// openFetchSession returns the ID of a new session with the given number of partitions, or 0.
func openFetchSession(n *saslNode, c *saslConn, partitions int) int32 {
	m := newLongFetch(n, c).(*protocol.FetchRequest)
	m.MaxWaitMs = 0
	m.SessionEpoch = 0
	for i := 1; i < partitions; i++ {
		m.Topics[0].Partitions = append(m.Topics[0].Partitions, protocol.FetchRequestFetchPartition{Partition: int32(i)})
	}
	return call[*protocol.FetchResponse](c, m).SessionId
}

func newIncrementalFetch(session, epoch, maxWaitMs int32) *protocol.FetchRequest {
	m := protocol.NewFetchRequest()
	m.SessionId = session
	m.SessionEpoch = epoch
	m.MaxWaitMs = maxWaitMs
	m.MinBytes = 1
	return m
}

func TestTenantCannotTakeAllFetchSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, config.Map{"max.incremental.fetch.session.cache.slots": "3"})
		call[*protocol.CreateAclsResponse](admin, grantAll("User:carol"))
		bob, carol := n.dialAs(t, "bob"), n.dialAs(t, "carol")
		bobs := []int32{openFetchSession(n, bob, 5), openFetchSession(n, bob, 5), openFetchSession(n, bob, 5)}
		carols := openFetchSession(n, carol, 1)
		if carols == 0 {
			t.Fatal("the second tenant got no session")
		}
		// Kafka would now let a larger session evict carol's, which is in use but old and the smallest.
		time.Sleep(3 * time.Minute)
		for _, id := range bobs {
			call[*protocol.FetchResponse](bob, newIncrementalFetch(id, 1, 0))
		}
		call[*protocol.FetchResponse](carol, newIncrementalFetch(carols, 1, 0))
		openFetchSession(n, bob, 10)
		if code := call[*protocol.FetchResponse](carol, newIncrementalFetch(carols, 2, 0)).ErrorCode; code != 0 {
			t.Errorf("after another tenant opened a larger session: %v", protocol.Error(code))
		}
	})
}

// A closed session is not charged, so a fetch must not keep it.
func TestFetchEndsWithItsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, nil)
		bob, begin := n.dialAs(t, "bob"), time.Now()
		session := openFetchSession(n, bob, 1)
		bob.pipeline(0, newIncrementalFetch(session, 1, 60_000))
		call[*protocol.FetchResponse](n.dialAs(t, "bob"), newIncrementalFetch(session, -1, 0))
		if bob.receive(protocol.Fetch) == nil || time.Since(begin) > time.Second {
			t.Errorf("no response, or a late one, after %v", time.Since(begin))
		}
	})
}

func TestTenantCannotTakeAllShareSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, config.Map{"group.share.max.share.sessions": "3", "group.share.max.size": "3"})
		call[*protocol.CreateAclsResponse](admin, grantAll("User:carol"))
		var got []protocol.Error
		for i, user := range []string{"bob", "bob", "bob", "bob", "carol", "carol"} {
			resp := call[*protocol.ShareFetchResponse](n.dialAs(t, user), &protocol.ShareFetchRequest{
				GroupId: &user, MemberId: new(strconv.Itoa(i)), MaxRecords: 1, BatchSize: 1,
			})
			got = append(got, protocol.Error(resp.ErrorCode))
		}
		const full = protocol.ErrShareSessionLimitReached
		if want := []protocol.Error{0, 0, 0, full, 0, full}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

// A request that waits for its tenant's memory must not use the ACLs from before the wait.
func TestMemoryWaitIsFollowedByAuthorization(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, smallShares)
		hog := newLongFetch(n, nil).(*protocol.FetchRequest)
		hog.MaxWaitMs = 10_000
		hog.Topics[0].Partitions = slices.Repeat(hog.Topics[0].Partitions, 5000)
		for i := 0; i < 10 && n.server.Stats().MemoryWaiting == 0; i++ { // takes the share and the overdraft
			n.dialAs(t, "bob").pipeline(0, hog)
		}
		resource := protocol.DescribeConfigsRequestDescribeConfigsResource{ResourceType: 2, ResourceName: "t"}
		describe := func(times int) *saslConn {
			c := n.dialAs(t, "bob")
			c.pipeline(0, &protocol.DescribeConfigsRequest{
				Resources: slices.Repeat([]protocol.DescribeConfigsRequestDescribeConfigsResource{resource}, times),
			})
			return c
		}
		inDecoder, inHandler := describe(1000), describe(20)
		if waiting := n.server.Stats().MemoryWaiting; waiting != 3 {
			t.Fatalf("%d requests wait for memory, want 3", waiting)
		}
		admin.revokeAll("User:bob")
		resp, _ := inDecoder.receive(protocol.DescribeConfigs).(*protocol.DescribeConfigsResponse)
		if resp == nil || protocol.Error(resp.Results[0].ErrorCode) != protocol.ErrTopicAuthorizationFailed {
			t.Error("a request that waited before it ran was not denied")
		}
		if inHandler.receive(protocol.DescribeConfigs) != nil {
			t.Error("a request that waited while it ran got a response")
		}
	})
}
