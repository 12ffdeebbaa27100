package node

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/test/tier"
)

func TestTenantHasOneMetadataWriteRateThroughAllBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const valueBytes, duration = 30 << 10, 20 * time.Second
		s := runTenantCluster(t)
		admin := s.dialAs(0, "alice")
		admin.createTopic("t", 1, nil)
		var written atomic.Int64
		var churn sync.WaitGroup
		end := time.Now().Add(duration)
		for node := range s.nodes {
			bob := s.dialAs(node, "bob")
			churn.Go(func() {
				for i := 0; time.Now().Before(end) && written.Load() < 20<<20; i++ {
					value := strings.Repeat(" ", valueBytes) + fmt.Sprint(1000+3*i+node)
					switch code := bob.setConfig(metadata.TopicResource, "t", "retention.ms", &value); code {
					case 0:
						written.Add(valueBytes)
					case protocol.ErrThrottlingQuotaExceeded:
						if time.Now().Before(end) {
							t.Errorf("node %d rejected a change without a delay", node)
						}
					default:
						t.Errorf("node %d: got %v", node, code)
						return
					}
				}
			})
		}
		time.Sleep(duration / 2)
		begin := time.Now()
		created := admin.createTopic("other", 1, nil)
		producer := call[*protocol.InitProducerIdResponse](s.dialAs(1, "bob"),
			&protocol.InitProducerIdRequest{ProducerId: -1, ProducerEpoch: -1})
		if took := time.Since(begin); created != 0 || producer.ErrorCode != 0 || took >= time.Second {
			t.Errorf("another user's topic got %v and a producer ID %v, in %v", created, protocol.Error(producer.ErrorCode), took)
		}
		churn.Wait()
		// A burst of 30 seconds, and 20 seconds at 256 KiB/s.
		if got := written.Load(); got < 11<<20 || got > 14<<20 {
			t.Errorf("%d KiB were written", got>>10)
		}
	})
}

func TestThrottledChangeIsRejectedBeforeItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, nil)
		call[*protocol.CreateAclsResponse](admin, grantAll("User:carol"))
		bob, carol := n.dialAs(t, "bob"), n.dialAs(t, "carol")
		account := n.tenants.Account("User:bob")
		account.CountMetadataWrite(14 << 20) // 26 seconds beyond the burst
		begin := time.Now()
		if code := carol.createTopic("c", 1, nil); code != 0 || time.Since(begin) > 0 {
			t.Errorf("another tenant got %v after %v", code, time.Since(begin))
		}
		producer := call[*protocol.InitProducerIdResponse](bob, &protocol.InitProducerIdRequest{ProducerId: -1, ProducerEpoch: -1})
		if producer.ErrorCode != 0 || time.Since(begin) > 0 {
			t.Errorf("a block of producer IDs got %v after %v", protocol.Error(producer.ErrorCode), time.Since(begin))
		}
		code := bob.createTopic("b", 1, nil)
		if took := time.Since(begin); code != protocol.ErrThrottlingQuotaExceeded || took < 8*time.Second || took >= 10*time.Second {
			t.Errorf("with a timeout of 10 s: got %v after %v", code, took)
		}
		if got := n.tenants.Count(tenant.MetadataWrites); got != 1 {
			t.Errorf("%d rejections were counted", got)
		}
		code = bob.setConfig(metadata.TopicResource, "t", "retention.ms", new("1000"))
		if took := time.Since(begin); code != 0 || took < 26*time.Second || took > 28*time.Second {
			t.Errorf("the next change got %v after %v", code, took)
		}
	})
}

func TestOrdinaryChangesAreNotThrottled(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, nil)
		bob := n.dialAs(t, "bob")
		begin := time.Now()
		if code := bob.createTopic("large", 10_000, nil); code != 0 {
			t.Fatal(code)
		}
		for i := range 2000 {
			if code := bob.setConfig(metadata.TopicResource, "t", "retention.ms", new(fmt.Sprint(1000+i))); code != 0 {
				t.Fatal(code)
			}
		}
		if took := time.Since(begin); took >= time.Second {
			t.Errorf("the changes took %v", took)
		}
	})
}

func TestGroupsDoNotKeepOldImagesAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, config.Map{"group.initial.rebalance.delay.ms": "60000"})
		bob, waiting := n.dialAs(t, "bob"), n.dialAs(t, "bob")
		admin.setConfig(metadata.TopicResource, "t", "retention.ms", new("1000"))
		old := weak.Make(n.Image())
		heartbeat := protocol.NewConsumerGroupHeartbeatRequest()
		heartbeat.GroupId, heartbeat.MemberId, heartbeat.RebalanceTimeoutMs = "idle", "member", 60_000
		heartbeat.SubscribedTopicNames = []string{"t"}
		heartbeat.TopicPartitions = []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{}
		if code := call[*protocol.ConsumerGroupHeartbeatResponse](bob, heartbeat).ErrorCode; code != 0 {
			t.Fatal(protocol.Error(code))
		}
		join := &protocol.JoinGroupRequest{
			GroupId: "rebalancing", GroupInstanceId: new("static"), SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 60_000,
			ProtocolType: "consumer", Protocols: []protocol.JoinGroupRequestProtocol{{Name: "range"}},
		}
		var joining sync.WaitGroup
		joining.Go(func() {
			if code := call[*protocol.JoinGroupResponse](waiting, join).ErrorCode; code != 0 {
				t.Errorf("JoinGroup: %v", protocol.Error(code))
			}
		})
		synctest.Wait()
		admin.setConfig(metadata.TopicResource, "t", "retention.ms", new("2000"))
		time.Sleep(35 * time.Second) // for the disk monitor's next pass
		runtime.GC()
		if old.Value() != nil {
			t.Error("the replaced image is still reachable")
		}
		joining.Wait()
	})
}

// TestMetadataLogStaysSmallUnderChurn uses a super user, who has no write rate, while one node is down.
func TestMetadataLogStaysSmallUnderChurn(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		s := runTenantCluster(t)
		s.conf[config.MetadataSnapshotBytes.Name] = "1048576"
		s.restart()
		down := (s.indexOf(s.nodes[0].controllerClient.Active()) + 1) % 3
		admin := s.dialAs((down+1)%3, "alice")
		admin.createTopic("t", 1, nil)
		s.kill(down, vfs.Written, 1)
		var value string
		for i := range 1000 { // 30 MiB, in fewer entries than are kept by count
			value = strings.Repeat(" ", 30<<10) + fmt.Sprint(1000+i)
			if code := admin.setConfig(metadata.TopicResource, "t", "retention.ms", &value); code != 0 {
				t.Fatal(code)
			}
		}
		s.start(down)
		s.ready(down)
		time.Sleep(time.Second)
		for i, n := range s.nodes {
			stats, err := n.raft.DiskStats()
			if err != nil || stats.LogBytes > 14<<20 {
				t.Errorf("node %d has %d KiB of metadata log; error %v", i, stats.LogBytes>>10, err)
			}
			if n.Image().Config(metadata.Resource{Type: metadata.TopicResource, Name: "t"})["retention.ms"] != value {
				t.Errorf("node %d lacks the last change", i)
			}
		}
	})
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
