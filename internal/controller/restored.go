package controller

import (
	"math"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// What the metadata gives only once are leader epochs and producer ids. If it was restored from an older
// copy, it would give some of them again. Replicas find by the epoch where their logs part, and couldn't
// any more. The first batches of a new producer would pass for an older one's, which are written already,
// and be lost.
//
// Brokers know it from their logs, and say so when they register. One log is evidence for all partitions:
// those of brokers that register later may have been written to by then. So the numbers jump, over more
// than brokers that haven't been heard are likely to know.

// LaterEpoch is a partition whose log knows a later leader epoch than the metadata.
type LaterEpoch = protocol.BrokerRegistrationRequestLaterEpoch

const (
	epochGap      = 1000
	producerIDGap = 1 << 32
)

// afterRestore returns what makes up for metadata that is older than the logs of a broker: nothing, as a
// rule.
func afterRestore(img *metadata.Image, m *protocol.BrokerRegistrationRequest) []metadata.Record {
	records := raiseEpochs(img, m.LaterEpochs)
	last := m.LastProducerId
	if last > math.MaxInt64/2 { // a client's invention
		last = -1
	}
	if len(records) > 0 || last >= img.NextProducerID() {
		records = append(records, &protocol.ProducerIdsRecord{
			BrokerId: -1, BrokerEpoch: -1,
			NextProducerId: max(last, img.NextProducerID()) + producerIDGap,
		})
	}
	return records
}

// raiseEpochs has all partitions go on in new leader epochs if a log knows a later one than the
// metadata.
func raiseEpochs(img *metadata.Image, later []LaterEpoch) (records []metadata.Record) {
	type partition struct {
		topic metadata.TopicID
		index int32
	}
	known := make(map[partition]int32)
	for _, l := range later {
		t := img.TopicByID(l.TopicId)
		if t != nil && l.PartitionIndex >= 0 && int(l.PartitionIndex) < len(t.Partitions) &&
			l.LeaderEpoch > int32(t.Partitions[l.PartitionIndex].LeaderEpoch) &&
			l.LeaderEpoch < math.MaxInt32/2 { // else the log is damaged there
			known[partition{l.TopicId, l.PartitionIndex}] = l.LeaderEpoch
		}
	}
	if len(known) == 0 { // as ever, or another broker has said so before
		return nil
	}
	return laterEpochs(img, func(t *metadata.Topic, p *metadata.Partition) int32 { return known[partition{t.ID, p.ID}] })
}

// laterEpochs has all partitions go on in new leader epochs, above those that are known of each.
func laterEpochs(img *metadata.Image, known func(*metadata.Topic, *metadata.Partition) int32) (records []metadata.Record) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			r := p.Record(t.ID)
			r.LeaderEpoch = max(r.LeaderEpoch, known(t, p)) + epochGap
			r.PartitionEpoch++
			records = append(records, r)
		}
	}
	return records
}

// AfterLoss returns what makes up for the loss of other nodes with a part of the metadata log, where one goes on alone.
// All other brokers are fenced, as if they had just died. Partitions go on in new leader epochs, and producers in new
// ids, because a lost disk may come back with records of epochs and ids that would be given again.
func AfterLoss(img *metadata.Image, left metadata.BrokerID) (records []metadata.Record, err error) {
	defaults := config.NewBroker(nil)
	for b := range img.Brokers() {
		if b.ID == left || b.Fenced {
			continue
		}
		var fenced []metadata.Record
		fenced, img, err = complete(img, fenceBroker(img, b), func(*metadata.Image) *config.Broker { return defaults })
		if err != nil {
			return nil, err
		}
		records = append(records, fenced...)
	}
	for _, r := range laterEpochs(img, func(*metadata.Topic, *metadata.Partition) int32 { return 0 }) {
		// If the broker that is left has crashed, its partitions would wait for the lost ones.
		if p := r.(*protocol.PartitionRecord); p.Leader == int32(left) {
			p.EligibleLeaderReplicas, p.LastKnownElr = nil, nil
		}
		records = append(records, r)
	}
	return append(records, &protocol.ProducerIdsRecord{
		BrokerId: -1, BrokerEpoch: -1, NextProducerId: img.NextProducerID() + producerIDGap,
	}), nil
}
