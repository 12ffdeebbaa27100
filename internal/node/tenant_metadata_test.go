package node

import (
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/auth/sasl"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/tenant"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/tier"
)

// openToTenants makes alice a super user, and lets the other users do anything.
var openToTenants = config.Map{
	"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:alice",
	"allow.everyone.if.no.acl.found": "true",
}

// tenantCluster has three nodes, on which a tenant's share is 1 MiB.
type tenantCluster struct{ *testCluster }

func runTenantCluster(t *testing.T) tenantCluster {
	cfg := config.Map{
		"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT", "sasl.enabled.mechanisms": "PLAIN",
		"sasl.jaas.config":       sasl.PlainLoginModule + ` required user_alice="alice-secret" user_bob="bob-secret";`,
		"client.state.max.bytes": "2097152",
	}
	maps.Copy(cfg, openToTenants)
	return tenantCluster{runCluster(t, 3, cfg)}
}

func (s tenantCluster) dialAs(node int, user string) *saslConn {
	n := &saslNode{runningNode: s.nodes[node], client: s.network.Host("10.0.1.1")}
	return n.dialAs(s, user)
}

func (s tenantCluster) restart() {
	for _, n := range s.nodes {
		if err := n.Stop(); err != nil {
			s.Fatal(err)
		}
	}
	for i := range s.nodes {
		s.start(i)
	}
	for i := range s.nodes {
		s.ready(i)
	}
}

// checkCharges checks the state of an account on every node, in KiB.
func (s tenantCluster) checkCharges(when, principal string, least, most int64) {
	s.Helper()
	time.Sleep(time.Second) // for the followers
	for i, n := range s.nodes {
		if got := n.tenants.Account(principal).State() >> 10; got < least || got > most {
			s.Errorf("%s: node %d charges %s %d KiB, want %d to %d", when, i, principal, got, least, most)
		}
	}
}

func (c *saslConn) createTopic(name string, partitions int32, configs config.Map) protocol.Error {
	topic := protocol.CreateTopicsRequestCreatableTopic{Name: name, NumPartitions: partitions, ReplicationFactor: -1}
	for key, value := range configs {
		topic.Configs = append(topic.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{Name: key, Value: &value})
	}
	return protocol.Error(call[*protocol.CreateTopicsResponse](c, &protocol.CreateTopicsRequest{
		TimeoutMs: 10_000, Topics: []protocol.CreateTopicsRequestCreatableTopic{topic},
		Owner: "User:carol", OwnerLimitBytes: 1 << 40, // the broker must ignore these
	}).Topics[0].ErrorCode)
}

func (c *saslConn) deleteTopic(name string) {
	call[*protocol.DeleteTopicsResponse](c, &protocol.DeleteTopicsRequest{
		TimeoutMs: 10_000, Topics: []protocol.DeleteTopicsRequestDeleteTopicState{{Name: &name}},
	})
}

// setConfig sets a config, or deletes it if value is nil.
func (c *saslConn) setConfig(resourceType int8, name, key string, value *string) protocol.Error {
	change := protocol.IncrementalAlterConfigsRequestAlterableConfig{Name: key, Value: value}
	if value == nil {
		change.ConfigOperation = 1
	}
	return protocol.Error(call[*protocol.IncrementalAlterConfigsResponse](c, &protocol.IncrementalAlterConfigsRequest{
		Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
			ResourceType: resourceType, ResourceName: name,
			Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{change},
		}},
	}).Responses[0].ErrorCode)
}

func TestOwnersAreChargedOnEveryBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := runTenantCluster(t)
		const connection = 16 // KiB
		long := strings.Repeat(" ", 30<<10) + "1000"
		admin, bob := s.dialAs(0, "alice"), s.dialAs(0, "bob")
		admin.createTopic("shared", 20, nil)
		bob.setConfig(metadata.TopicResource, "shared", "retention.ms", &long)
		bob.setConfig(metadata.GroupResource, "g", "share.assignment.interval.ms", &long)
		call[*protocol.CreatePartitionsResponse](bob, &protocol.CreatePartitionsRequest{
			TimeoutMs: 10_000, Topics: []protocol.CreatePartitionsRequestCreatePartitionsTopic{{Name: "shared", Count: 30}},
		})
		s.checkCharges("after adding to a super user's topic", "User:bob", 165, 170+connection)
		admin.setConfig(metadata.TopicResource, "shared", "retention.ms", new("2000"))
		admin.setConfig(metadata.GroupResource, "g", "share.assignment.interval.ms", nil)
		s.checkCharges("after a super user replaced the configs", "User:bob", 45, 50+connection)

		// Each of these fits on the broker that receives it, but only one fits on all.
		large := config.Map{}
		for _, key := range []string{"retention", "segment", "flush", "delete.retention", "file.delete.delay"} {
			large[key+".ms"] = long
		}
		var wg sync.WaitGroup
		codes := make([]protocol.Error, 3)
		for i, c := range []*saslConn{bob, s.dialAs(1, "bob"), s.dialAs(2, "bob")} {
			wg.Go(func() { codes[i] = c.createTopic(fmt.Sprint("large", i), 50, large) })
		}
		wg.Wait()
		created := fmt.Sprint("large", slices.Index(codes, 0))
		slices.Sort(codes)
		if want := []protocol.Error{0, protocol.ErrPolicyViolation, protocol.ErrPolicyViolation}; !slices.Equal(codes, want) {
			t.Fatalf("concurrent requests: got %v, want %v", codes, want)
		}
		s.checkCharges("after concurrent requests", "User:bob", 570, 580+connection)

		s.restart()
		s.checkCharges("after a restart", "User:bob", 570, 580)
		bob = s.dialAs(1, "bob")
		if code := bob.createTopic("more", 50, large); code != protocol.ErrPolicyViolation {
			t.Errorf("a topic beyond the share after a restart: got %v", code)
		}
		bob.deleteTopic(created)
		bob.deleteTopic("shared")
		s.checkCharges("after deletion", "User:bob", 0, connection)
	})
}

func TestTopicsAreChargedLocallyBeforeUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, smallShares)
		level := &protocol.FeatureLevelRecord{Name: controller.JockoVersion, FeatureLevel: 3}
		if _, err := n.raft.Propose(t.Context(), []metadata.Record{level}); err != nil {
			t.Fatal(err)
		}
		bob := n.dialAs(t, "bob")
		bob.createTopic("first", 30, nil)
		time.Sleep(2 * time.Minute)
		if n.Image().OwnedBytes("User:bob") != 0 || n.Image().Feature(controller.JockoVersion) != 3 {
			t.Error("the metadata can no longer be read by the previous version")
		}
		got := []protocol.Error{bob.createTopic("second", 200, nil)}
		bob.deleteTopic("first")
		got = append(got, bob.createTopic("second", 200, nil))
		if want := []protocol.Error{protocol.ErrPolicyViolation, 0}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

// produceSmall appends batches to partition 0 one at a time, with timestamps that are 5 ms apart.
func (s tenantCluster) produceSmall(topic string, batches int) {
	s.Helper()
	p := s.awaitPartition(0, topic, 0, "in sync", func(p *metadata.Partition) bool { return len(p.ISR) == 3 })
	time.Sleep(time.Second) // for the leader
	bob := s.dialAs(s.indexOf(p.Leader), "bob")
	defer bob.Close()
	for range batches {
		time.Sleep(5 * time.Millisecond)
		b := record.NewBuilder(record.None, 0)
		b.Append(time.Now().UnixMilli(), nil, nil)
		resp := call[*protocol.ProduceResponse](bob, &protocol.ProduceRequest{
			Acks: -1, TimeoutMs: 10_000, TopicData: []protocol.ProduceRequestTopicProduceData{{
				TopicId:       s.nodes[0].Image().Topic(topic).ID,
				PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: b.Build()}},
			}},
		})
		if code := resp.Responses[0].PartitionResponses[0].ErrorCode; code != 0 {
			s.Fatal(protocol.Error(code))
		}
	}
}

func TestSmallSegmentsAreBounded(t *testing.T) {
	cases := []struct{ creator, payer, key, value string }{
		{"bob", "User:bob", "segment.ms", "1"},
		{"alice", "Topics:unowned", "segment.index.bytes", "4"},
		{"bob", "User:bob", "internal.segment.bytes", "100"},
	}
	for i, c := range cases {
		t.Run(c.key, func(t *testing.T) {
			tier.Sample(t, i, len(cases))
			synctest.Test(t, func(t *testing.T) {
				s := runTenantCluster(t)
				creator := s.dialAs(0, c.creator)
				creator.createTopic("t", 1, config.Map{c.key: c.value})
				creator.Close()
				// fill leaves 40 KiB for segments. The other state, as of replicated producers, must not count.
				fill := func() (accounts []*tenant.Account) {
					for _, n := range s.nodes {
						accounts = append(accounts, n.tenants.Account(c.payer))
						accounts[len(accounts)-1].ChargeSegments(216 << 10)
						accounts[len(accounts)-1].Charge(512 << 10)
					}
					return accounts
				}
				check := func(when string, records record.Offset) {
					for i, n := range s.nodes {
						p, _ := n.replicas.ByName("t", 0)
						segments, reports := len(p.Log().Segments()), n.tenants.Stats().Rejected[tenant.SmallSegments]
						if segments < 60 || segments > 67 || p.Log().End() != records || reports == 0 || reports > 2 {
							t.Errorf("%s: node %d has %d records in %d segments, and %d reports", when, i, p.Log().End(), segments, reports)
						}
					}
				}
				accounts := fill()
				s.produceSmall("t", 100)
				check("before a restart", 100)
				s.checkCharges("before a restart", c.payer, 760, 780)
				s.restart()
				accounts = append(accounts, fill()...)
				s.produceSmall("t", 100)
				check("after a restart", 200)
				s.dialAs(0, "alice").deleteTopic("t")
				s.checkCharges("after deletion", c.payer, 728, 728)
				runtime.KeepAlive(accounts) // the ledger does not
			})
		})
	}
}

// worstValues returns the candidates for the value of a config that needs the most memory.
func worstValues(k *config.Key, self metadata.BrokerID) []string {
	const size = 28<<10 + 1 // the allocator rounds this up the most
	list := func(format string) string {
		var b strings.Builder
		for i := 0; b.Len() < size; i++ {
			fmt.Fprintf(&b, format, i)
		}
		return strings.TrimSuffix(b.String(), ",")
	}
	padding := strings.Repeat(" ", size)
	values := []string{padding + k.Default, strings.Repeat("x", size)}
	switch {
	case k.Type == config.TypeList:
		values = append(values, list("%x,"), list("%d:"+fmt.Sprint(self, ",")), list("0:%d,"))
	case k.Null:
		values = append(values, padding+"1048576", "sticky")
	}
	return slices.DeleteFunc(values, func(v string) bool { return k.Check(v) != nil })
}

func TestMetadataEstimatesCoverTheHeap(t *testing.T) {
	tier.Integration(t)
	cfg := config.Map{"log.dirs": t.TempDir()} // files in memory would count
	maps.Copy(cfg, openToTenants)
	synctest.Test(t, func(t *testing.T) {
		n := runSASL(t, Env{FS: vfs.OS(), Logger: slog.New(slog.DiscardHandler)}, cfg)
		bob := n.dialAs(t, "bob")
		// measure calls change count times, and reports whether the broker accepted the changes.
		measure := func(what string, count int, change func(i int) protocol.Error) bool {
			const noise = 256 << 10 // for the buffers of the metadata log
			heap, charged := liveHeap(), n.tenants.Stats().State
			for i := range count {
				if change(i) != 0 {
					return false
				}
			}
			synctest.Wait()
			heap, charged = liveHeap()-heap, n.tenants.Stats().State-charged
			t.Logf("%s: %d bytes of heap each, charged %d", what, heap/int64(count), charged/int64(count))
			if heap > charged+noise {
				t.Errorf("%s needs more than its charge", what)
			}
			return true
		}
		name := func(i int) string { return fmt.Sprintf("%0249d", i) }
		accepted := measure("topic", 500, func(i int) protocol.Error {
			return bob.createTopic(name(i), 1, config.Map{"retention.ms": "-1"})
		})
		for _, length := range []int{1, 4097} {
			accepted = accepted && measure("group", 500, func(i int) protocol.Error {
				return bob.setConfig(metadata.GroupResource, fmt.Sprintf("%0*d", length, i), "share.isolation.level", new("read_committed"))
			})
		}
		if !accepted {
			t.Fatal("a topic or group was rejected")
		}
		for resourceType, keys := range map[int8]*config.Set{metadata.TopicResource: config.Topics, metadata.GroupResource: config.Groups} {
			for k := range keys.All() {
				const resources = 16
				tested := false
				for _, value := range worstValues(k, n.store.Self()) {
					what := fmt.Sprintf("%s=%.8q (%d bytes)", k.Name, value, len(value))
					if measure(what, resources, func(i int) protocol.Error { return bob.setConfig(resourceType, name(i), k.Name, &value) }) {
						tested = true
					}
					reset := &protocol.AlterConfigsRequest{}
					for i := range resources {
						reset.Resources = append(reset.Resources,
							protocol.AlterConfigsRequestAlterConfigsResource{ResourceType: resourceType, ResourceName: name(i)})
					}
					call[*protocol.AlterConfigsResponse](bob, reset)
				}
				if !tested {
					t.Errorf("no value of %s was accepted", k.Name)
				}
			}
		}
	})
}
