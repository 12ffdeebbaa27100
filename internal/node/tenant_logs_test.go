package node

import (
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/tenant"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/tier"
)

// newSingleRecordBatch returns a producer's first batch, or one without a producer if id is negative.
func newSingleRecordBatch(id record.ProducerID, valueBytes int) []byte {
	b := record.NewBuilder(record.None, 0)
	if id >= 0 {
		b.SetProducer(id, 0, 0, false)
	}
	b.Append(time.Now().UnixMilli(), nil, make([]byte, valueBytes))
	return b.Build()
}

// produceToAll sends a batch to every partition of a topic with acks=1, and returns the first error.
func (c *saslConn) produceToAll(topic *metadata.Topic, batch []byte) protocol.Error {
	data := protocol.ProduceRequestTopicProduceData{TopicId: topic.ID}
	for _, p := range topic.Partitions {
		data.PartitionData = append(data.PartitionData, protocol.ProduceRequestPartitionProduceData{Index: p.ID, Records: batch})
	}
	resp := call[*protocol.ProduceResponse](c, &protocol.ProduceRequest{
		Acks: 1, TimeoutMs: 10_000, TopicData: []protocol.ProduceRequestTopicProduceData{data},
	})
	for _, p := range resp.Responses[0].PartitionResponses {
		if p.ErrorCode != 0 {
			return protocol.Error(p.ErrorCode)
		}
	}
	return 0
}

func TestSegmentOverheadIsBounded(t *testing.T) {
	cases := []struct {
		name                                        string
		producers, batches, valueBytes, maxSegments int
	}{
		{"snapshots", 1000, 150, 0, 75},
		{"partial blocks", 0, 400, 0, 300},
		{"records that outweigh the overhead", 0, 400, 16 << 10, 400},
	}
	for i, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			tier.Sample(t, i, len(cases))
			synctest.Test(t, func(t *testing.T) {
				env := Env{FS: vfs.NewVolatile(), Logger: slog.New(slog.DiscardHandler)}
				n := runSASL(t, env, openToTenants)
				bob := n.dialAs(t, "bob")
				bob.createTopic("t", 1, config.Map{"segment.ms": "1"})
				synctest.Wait()
				produce := func(id record.ProducerID) {
					if code := bob.produceToAll(n.Image().Topic("t"), newSingleRecordBatch(id, c.valueBytes)); code != 0 {
						t.Fatal(code)
					}
				}
				for id := range record.ProducerID(c.producers) {
					produce(id)
				}
				for range c.batches {
					time.Sleep(5 * time.Millisecond)
					produce(-1)
				}
				p, _ := n.replicas.ByName("t", 0)
				segments, reports := len(p.Log().Segments()), n.tenants.Stats().Rejected[tenant.SmallSegments]
				if segments > c.maxSegments || segments < c.maxSegments*9/10 || (reports > 0) != (segments < c.batches) {
					t.Errorf("%d segments and %d reports, want up to %d segments", segments, reports, c.maxSegments)
				}

				if err := n.Stop(); err != nil {
					t.Fatal(err)
				}
				n = runSASL(t, env, openToTenants)
				bob = n.dialAs(t, "bob")
				for id := range record.ProducerID(min(c.producers, 10)) {
					produce(id) // a retry
				}
				for range 10 {
					time.Sleep(5 * time.Millisecond)
					produce(-1)
				}
				p, _ = n.replicas.ByName("t", 0)
				if end := int(p.Log().End()); end != c.producers+c.batches+10 {
					t.Errorf("after a restart: the log ends at %d", end)
				}
				if added := len(p.Log().Segments()) - segments; reports > 0 && added > 1 {
					t.Errorf("after a restart: %d more segments", added)
				}
			})
		})
	}
}

func TestDeletedTopicsDoNotFailWrites(t *testing.T) {
	removalTimes := []time.Duration{0, time.Second} // writes outpace the slow one
	for i, removalTime := range removalTimes {
		t.Run(removalTime.String(), func(t *testing.T) {
			tier.Sample(t, i, len(removalTimes))
			synctest.Test(t, func(t *testing.T) {
				disk := vfs.NewVolatile()
				disk.SetCapacity(12 << 20)
				slow := vfs.NewFault(disk, func(op vfs.Op) error {
					if op.Kind == vfs.OpRemove && strings.Contains(op.Path, "-delete/") && strings.HasSuffix(op.Path, ".log") {
						time.Sleep(removalTime)
					}
					return nil
				})
				cfg := config.Map{"disk.reserve.percent": "15"}
				maps.Copy(cfg, openToTenants)
				n := runSASL(t, Env{FS: slow}, cfg)
				bob, carol := n.dialAs(t, "bob"), n.dialAs(t, "carol")
				carol.createTopic("kept", 1, nil)
				synctest.Wait()
				_, freeAtStart, _ := disk.Usage("/")
				for round := range 40 {
					bob.createTopic("t", 1, config.Map{"file.delete.delay.ms": "9000000000000"})
					synctest.Wait()
					filled := bob.produceToAll(n.Image().Topic("t"), newSingleRecordBatch(-1, 400<<10))
					bob.deleteTopic("t")
					other := carol.produceToAll(n.Image().Topic("kept"), newSingleRecordBatch(-1, 0))
					if filled != 0 || other != 0 {
						t.Fatalf("round %d: got %v, and %v for another tenant", round, filled, other)
					}
					synctest.Wait()
					_, free, _ := disk.Usage("/")
					if round == 3 && freeAtStart-free < 3*(400<<10) {
						t.Errorf("%d bytes are free: file.delete.delay.ms was ignored without need", free)
					}
					if removalTime == 0 && free < freeAtStart/2 {
						t.Fatalf("round %d: deleted files leave only %d bytes", round, free)
					}
				}
				time.Sleep(time.Minute) // for the removals
			})
		})
	}
}

// addProducers writes from new producer IDs until the leader still rejects one after a backoff.
func (s tenantCluster) addProducers(leader int, topic string) {
	bob := s.dialAs(leader, "bob")
	defer bob.Close()
	for id := range record.ProducerID(1000) {
		batch := newSingleRecordBatch(id, 0)
		code := bob.produceToAll(s.nodes[leader].Image().Topic(topic), batch)
		if code != 0 {
			time.Sleep(time.Second)
			code = bob.produceToAll(s.nodes[leader].Image().Topic(topic), batch)
		}
		if code == protocol.ErrNotEnoughReplicas {
			return
		}
		if code != 0 {
			s.Fatal(code)
		}
	}
	s.Fatal("no producer was rejected")
}

func TestProducersOnAFollowerAreBounded(t *testing.T) {
	cases := []struct{ creator, payer string }{{"bob", "User:bob"}, {"alice", "Topics:unowned"}}
	for i, c := range cases {
		t.Run(c.payer, func(t *testing.T) {
			tier.Sample(t, i, len(cases))
			synctest.Test(t, func(t *testing.T) {
				s := runTenantCluster(t)
				creator := s.dialAs(0, c.creator)
				for leader := 1; leader <= 2; leader++ {
					topic := protocol.CreateTopicsRequestCreatableTopic{Name: fmt.Sprint("t", leader), NumPartitions: -1, ReplicationFactor: -1}
					for p := range int32(8) {
						topic.Assignments = append(topic.Assignments, protocol.CreateTopicsRequestCreatableReplicaAssignment{
							PartitionIndex: p, BrokerIds: []int32{int32(s.nodes[leader].store.Self()), int32(s.nodes[0].store.Self())},
						})
					}
					call[*protocol.CreateTopicsResponse](creator,
						&protocol.CreateTopicsRequest{TimeoutMs: 10_000, Topics: []protocol.CreateTopicsRequestCreatableTopic{topic}})
				}
				creator.Close()
				check := func(when string, least, most int64) {
					time.Sleep(2 * tenant.GrantInterval)
					if got := s.nodes[0].tenants.Account(c.payer).State() >> 10; got < least || got > most {
						t.Errorf("%s: the follower charges %d KiB, want %d to %d", when, got, least, most)
					}
				}
				check("without producers", 0, 80)
				s.addProducers(1, "t1")
				check("one leader may use the whole share", 990, 1024)
				s.addProducers(2, "t2")
				check("another has only its base allowance", 1240, 1310)
				s.restart()
				check("after a restart", 1240, 1310)
				admin := s.dialAs(0, "alice")
				admin.deleteTopic("t1")
				admin.deleteTopic("t2")
				s.checkCharges("after deletion", c.payer, 0, 0)
			})
		})
	}
}
