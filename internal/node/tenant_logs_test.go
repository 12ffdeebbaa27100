package node

import (
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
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
