package node

import (
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// fillConfigs sets group configs until not even a small one fits in a metadata.configs.max.bytes of 1 MiB.
func fillConfigs(t *testing.T, c *saslConn) {
	for length := 16 << 10; length > 0; length /= 4 {
		var code protocol.Error
		for i := 0; i < 100 && code == 0; i++ {
			code = c.setConfig(metadata.GroupResource, fmt.Sprintf("%0*d", length, i), "share.auto.offset.reset", new("latest"))
		}
		if code != protocol.ErrPolicyViolation {
			t.Fatalf("got %v, want POLICY_VIOLATION", code)
		}
	}
}

func TestConfigLimitIsVisibleWhileItActs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, config.Map{"metadata.configs.max.bytes": "1048576"})
		bob, configs := n.dialAs(t, "bob"), config.Map{"retention.ms": "1000", "segment.ms": "1000"}
		bob.createTopic("first", 1, configs)
		fillConfigs(t, bob)
		if faults := n.listServiceFaults(); len(faults) > 0 {
			t.Errorf("a single burst is reported as %v", faults)
		}
		time.Sleep(10 * time.Second)
		got := []protocol.Error{
			bob.createTopic("next", 1, configs), admin.createTopic("next", 1, configs), bob.createTopic("plain", 1, nil),
			bob.setConfig(metadata.TopicResource, "first", "retention.ms", new("2000")),
		}
		bob.deleteTopic("first")
		got = append(got, bob.createTopic("next", 1, configs))
		if want := []protocol.Error{protocol.ErrPolicyViolation, protocol.ErrPolicyViolation, 0, 0, 0}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		faults := n.listServiceFaults()
		if len(faults) != 1 || !regexp.MustCompile(`User:bob .* raise metadata.configs.max.bytes`).MatchString(faults[0].Detail) {
			t.Errorf("got the faults %v", faults)
		}
		n.checkOutput(t, `msg="client limit reached" principal=User:bob limit=configs`, `jocko_tenant_rejections_total{limit="configs"} 10`)
		time.Sleep(61 * time.Second)
		if faults := n.listServiceFaults(); len(faults) > 0 {
			t.Errorf("a minute later: got %v", faults)
		}
	})
}

func TestProducerLimitRejectsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, config.Map{"producer.state.max.bytes": "1048576"})
		bob := n.dialAs(t, "bob")
		bob.createTopic("jobs", 10, nil)
		synctest.Wait()
		for id := range record.ProducerID(500) {
			if code := bob.produceToAll(n.Image().Topic("jobs"), newSingleRecordBatch(id, 0)); code != 0 {
				t.Fatal(code)
			}
			time.Sleep(time.Millisecond)
		}
		time.Sleep(14 * time.Minute)
		if faults := n.listServiceFaults(); len(faults) != 1 || !strings.Contains(faults[0].Detail, "producer.state.max.bytes") {
			t.Errorf("got the faults %v", faults)
		}
		time.Sleep(3 * time.Minute)
		if faults := n.listServiceFaults(); len(faults) > 0 {
			t.Errorf("after the eviction: got %v", faults)
		}
		n.checkOutput(t, "jocko_producer_evictions_total 1320")
	})
}

func TestSessionKeepsFewUnusablePartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, nil)
		admin.deleteTopic("t")
		admin.createTopic("t", 100, nil)
		bob := n.dialAs(t, "bob")
		if unknown, denied := openFetchSession(n, bob, 200), openFetchSession(n, n.dialAs(t, "carol"), 100); unknown != 0 || denied != 0 {
			t.Errorf("got the session %d for unknown partitions, and %d for denied ones", unknown, denied)
		}
		session, epoch := openFetchSession(n, bob, 105), int32(1)
		for ; epoch < 100; epoch++ {
			m := newIncrementalFetch(session, epoch, 0)
			m.Topics = []protocol.FetchRequestFetchTopic{
				{TopicId: protocol.UUID{byte(epoch)}, Partitions: make([]protocol.FetchRequestFetchPartition, 1)},
			}
			if call[*protocol.FetchResponse](bob, m).ErrorCode != 0 {
				break
			}
		}
		if epoch < 5 || epoch > 20 {
			t.Errorf("the session ended with unknown topic number %d", epoch)
		}
	})
}

func TestFetchBeyondSessionMemoryIsThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, config.Map{"fetch.session.memory.max.bytes": "1048576"})
		admin.deleteTopic("t")
		admin.createTopic("t", 100, nil)
		bob := n.dialAs(t, "bob")
		for i := 0; openFetchSession(n, bob, 100) != 0; i++ {
			if i > 30 {
				t.Fatal("the sessions are not limited")
			}
		}
		poll := func(c *saslConn, wantWait time.Duration, wantThrottleMs int32) {
			t.Helper()
			m, begin := newWideFetch(n, 100), time.Now()
			m.MaxWaitMs = 1000
			if got := call[*protocol.FetchResponse](c, m).ThrottleTimeMs; got != wantThrottleMs || time.Since(begin) != wantWait {
				t.Errorf("got a throttle time of %d ms after %v", got, time.Since(begin))
			}
		}
		poll(bob, 0, 500)
		poll(admin, time.Second, 0)
		time.Sleep(3 * time.Minute) // the sessions are now idle
		for range 30 {
			poll(bob, time.Second, 0)
		}
		n.checkOutput(t, `msg="client limit reached" principal=User:bob limit=sessions`)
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

// newWideFetch returns a fetch without a session for the first partitions of topic t.
func newWideFetch(n *saslNode, partitions int) *protocol.FetchRequest {
	m := newLongFetch(n, nil).(*protocol.FetchRequest)
	m.Topics[0].Partitions = slices.Repeat(m.Topics[0].Partitions, partitions)
	for i := range partitions {
		m.Topics[0].Partitions[i].Partition = int32(i)
	}
	return m
}

// openFetchSession returns the ID of a new session with the given number of partitions, or 0.
func openFetchSession(n *saslNode, c *saslConn, partitions int) int32 {
	m := newWideFetch(n, partitions)
	m.MaxWaitMs = 0
	m.SessionEpoch = 0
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
		n, admin := runTenants(t, config.Map{"request.memory.max.bytes": "16777216"})
		shard, err := n.groups.Shard("g")
		if err != nil {
			t.Fatal(err)
		}
		shard.Submit(func() ([]coordinator.Record, error) {
			time.Sleep(3 * time.Second)
			return nil, nil
		})
		hog := newCommit(n, "g", "", 5000)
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

func TestHugeRequestNeedsPermissionToWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, config.Map{"request.memory.max.bytes": "16777216"})
		for user, wantClosed := range map[string]bool{"bob": false, "carol": true} {
			c := n.dialAs(t, user)
			if _, err := c.Write([]byte{4, 0, 0, 0, 0, 0}); err != nil { // the start of a Produce request of 64 MiB
				t.Fatal(err)
			}
			if got := c.isClosed(); got != wantClosed {
				t.Errorf("%s: closed: %v", user, got)
			}
		}
	})
}
