package controller

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestRecoveriesDoNotShareEpochs recovers each of three nodes from the same metadata.
func TestRecoveriesDoNotShareEpochs(t *testing.T) {
	img := imageWithRacks(t, "a", "b", "c")
	var ids []metadata.BrokerID
	for b := range img.Brokers() {
		ids = append(ids, b.ID)
	}
	topic := protocol.UUID{15: 9}
	img = mustApply(t, img, []metadata.Record{&protocol.TopicRecord{Name: "t", TopicId: topic}, newPartition(img, topic, 0, ids)})
	var lastEpoch, lastProducerID int64
	for _, survivor := range ids {
		records, err := QuorumLossRecords(img, survivor)
		if err != nil {
			t.Fatal(err)
		}
		recovered := mustApply(t, img, records)
		epoch, producerID := int64(recovered.Topic("t").Partitions[0].LeaderEpoch), recovered.NextProducerID()
		if epoch-lastEpoch < epochGap/2 || producerID-lastProducerID < producerIDGap {
			t.Errorf("node %d continues with leader epoch %d and producer ID %d, after %d and %d", survivor, epoch, producerID,
				lastEpoch, lastProducerID)
		}
		lastEpoch, lastProducerID = epoch, producerID
	}
}
