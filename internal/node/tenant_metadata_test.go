package node

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/test/tier"
)

// openToTenants makes alice a super user, and lets the other users do anything.
var openToTenants = config.Map{
	"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:alice",
	"allow.everyone.if.no.acl.found": "true",
}

// tenantCluster has three nodes with the users alice and bob.
type tenantCluster struct{ *testCluster }

func runTenantCluster(t *testing.T) tenantCluster {
	cfg := config.Map{
		"listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT", "sasl.enabled.mechanisms": "PLAIN",
		"sasl.jaas.config": sasl.PlainLoginModule + ` required user_alice="alice-secret" user_bob="bob-secret";`,
	}
	maps.Copy(cfg, openToTenants)
	return tenantCluster{runCluster(t, 3, cfg)}
}

func (s tenantCluster) dialAs(node int, user string) *saslConn {
	n := &saslNode{runningNode: s.nodes[node], client: s.network.Host("10.0.1.1")}
	return n.dialAs(s, user)
}

func (c *saslConn) createTopic(name string, partitions int32, configs config.Map) protocol.Error {
	topic := protocol.CreateTopicsRequestCreatableTopic{Name: name, NumPartitions: partitions, ReplicationFactor: -1}
	for key, value := range configs {
		topic.Configs = append(topic.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{Name: key, Value: &value})
	}
	return protocol.Error(call[*protocol.CreateTopicsResponse](c, &protocol.CreateTopicsRequest{
		TimeoutMs: 10_000, Topics: []protocol.CreateTopicsRequestCreatableTopic{topic},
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

func TestConfigEstimatesCoverTheHeap(t *testing.T) {
	tier.Integration(t)
	cfg := config.Map{"log.dirs": t.TempDir()} // files in memory would count
	maps.Copy(cfg, openToTenants)
	synctest.Test(t, func(t *testing.T) {
		n := runSASL(t, Env{FS: vfs.OSWithSpareSpace(), Logger: slog.New(slog.DiscardHandler)}, cfg)
		bob := n.dialAs(t, "bob")
		// measure calls change count times, and reports whether the broker accepted the changes.
		measure := func(what string, count int, change func(i int) protocol.Error) bool {
			const noise = 256 << 10 // for the buffers of the metadata log
			heap, charged := liveHeap(), n.Image().ConfigBytes()
			for i := range count {
				if change(i) != 0 {
					return false
				}
			}
			synctest.Wait()
			heap, charged = liveHeap()-heap, n.Image().ConfigBytes()-charged
			t.Logf("%s: %d bytes of heap each, charged %d", what, heap/int64(count), charged/int64(count))
			if heap > charged+noise {
				t.Errorf("%s needs more than its charge", what)
			}
			return true
		}
		name := func(i int) string { return fmt.Sprintf("%0249d", i) }
		accepted := true
		for i := range 16 {
			accepted = accepted && bob.createTopic(name(i), 1, nil) == 0
		}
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
