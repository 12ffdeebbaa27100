package controller

import (
	"context"
	"math"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Leader epochs and producer IDs must never be reused, but metadata restored from an older backup would reuse them.
// Replicas could then no longer detect log divergence by epoch, and a new producer's first batches would be dropped
// as duplicates of an older producer's.
//
// Brokers detect this from their logs and report it when they register. One such log is evidence for all partitions,
// and by the time other brokers register theirs may have been written to. So all epochs and the producer ID jump by
// more than those brokers are likely to have seen.

// LaterEpoch is a partition whose log has a higher leader epoch than the metadata.
type LaterEpoch = protocol.BrokerRegistrationRequestLaterEpoch

const (
	epochGap      = 1000
	producerIDGap = 1 << 32
)

// restoreRecords returns the records that compensate for metadata older than a broker's logs. Normally there are
// none.
func restoreRecords(img *metadata.Image, m *protocol.BrokerRegistrationRequest) []metadata.Record {
	records := raiseEpochs(img, m.LaterEpochs)
	if len(records) > 0 {
		records = append(records, holdRetention(img, config.HoldAfterMetadataLoss)...)
	}
	last := m.LastProducerId
	if last > math.MaxInt64/2 { // made up by a client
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

// raiseEpochs bumps the leader epoch of all partitions if any log has a higher epoch than the metadata.
func raiseEpochs(img *metadata.Image, later []LaterEpoch) (records []metadata.Record) {
	known := make(map[protocol.TopicIDPartition]int32)
	for _, l := range later {
		t := img.TopicByID(l.TopicId)
		if t != nil && l.PartitionIndex >= 0 && int(l.PartitionIndex) < len(t.Partitions) &&
			l.LeaderEpoch > int32(t.Partitions[l.PartitionIndex].LeaderEpoch) &&
			l.LeaderEpoch < math.MaxInt32/2 { // a higher value indicates corruption
			known[protocol.TopicIDPartition{TopicID: l.TopicId, Partition: l.PartitionIndex}] = l.LeaderEpoch
		}
	}
	if len(known) == 0 { // the normal case, or another broker has already reported it
		return nil
	}
	return bumpAllEpochs(img, epochGap, func(t *metadata.Topic, p *metadata.Partition) int32 {
		return known[protocol.TopicIDPartition{TopicID: t.ID, Partition: p.ID}]
	})
}

// bumpAllEpochs raises every partition's leader epoch to gap above the highest known one.
func bumpAllEpochs(img *metadata.Image, gap int32, known func(*metadata.Topic, *metadata.Partition) int32) (records []metadata.Record) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			r := p.Record(t.ID)
			r.LeaderEpoch = max(r.LeaderEpoch, known(t, p)) + gap
			r.PartitionEpoch++
			records = append(records, r)
		}
	}
	return records
}

// StartGeneration starts the generation that follows a restore from a backup of generation parent, unless that has
// happened. It returns NOT_CONTROLLER if this node is not the active controller. After that or REQUEST_TIMED_OUT, the
// change may still be committed.
func (c *Controller) StartGeneration(ctx context.Context, parent protocol.UUID) error {
	_, err := submit(ctx, c, func(img *metadata.Image) ([]metadata.Record, struct{}) {
		return generationRecords(img, parent, c.NewID()), struct{}{}
	})
	return err
}

// generationRecords returns the records that start generation id, or nil unless the current one is parent.
func generationRecords(img *metadata.Image, parent, id protocol.UUID) (records []metadata.Record) {
	if img.Generation().ID != parent {
		return nil
	}
	for n := range img.Nodes() {
		if n.BackupDirectory != (protocol.UUID{}) { // it refers to an earlier restore
			r := n.Record()
			r.BackupDirectoryId = protocol.UUID{}
			records = append(records, r)
		}
	}
	records = append(records, holdRetention(img, config.HoldAfterRestore)...)
	return append(records, &protocol.ClusterRecord{
		ClusterId: img.ClusterID(), Generation: id, ParentGeneration: parent, BackupBrokerEpoch: img.LastBrokerEpoch(),
	})
}

// findBackupDirectory returns the BackupDirectory of a node that joins with a new metadata directory. Once that node
// registers, the broker epoch no longer shows whether the directory that it replaces has run in this generation.
func findBackupDirectory(img *metadata.Image, joining *metadata.Node) (directory protocol.UUID) {
	replaced := img.Node(joining.ID)
	switch {
	case replaced == nil || img.Generation().ID == protocol.UUID{} || replaced.BackupDirectory == joining.Directory:
		return protocol.UUID{}
	case replaced.BackupDirectory == protocol.UUID{} && !img.HasRunInGeneration(joining.ID):
		return replaced.Directory
	}
	return replaced.BackupDirectory
}

// QuorumLossRecords returns the records that let one surviving node continue after the other nodes, and possibly the
// tail of the metadata log, were lost. All other brokers are fenced. Leader epochs and producer IDs jump ahead,
// because a lost disk may return with records that use the values that would be assigned next. It fails only if
// metadata.Image.Apply rejects its own records, which is a bug. It commits nothing.
func QuorumLossRecords(img *metadata.Image, survivor metadata.BrokerID) (records []metadata.Record, err error) {
	defaults := config.NewBroker(nil)
	for b := range img.Brokers() {
		if b.ID == survivor || b.Fenced {
			continue
		}
		var fenced []metadata.Record
		fenced, img, err = withDerivedRecords(img, fenceBroker(img, b), func(*metadata.Image) *config.Broker { return defaults })
		if err != nil {
			return nil, err
		}
		records = append(records, fenced...)
	}
	// An operator may recover a second node from the same metadata, so each node jumps to a range of its own.
	gaps := int32(survivor%1000) + 1
	for _, r := range bumpAllEpochs(img, gaps*epochGap, func(*metadata.Topic, *metadata.Partition) int32 { return 0 }) {
		// Otherwise, after an unclean shutdown of the survivor, its partitions would wait for the lost brokers.
		if p := r.(*protocol.PartitionRecord); p.Leader == int32(survivor) {
			p.EligibleLeaderReplicas, p.LastKnownElr = nil, nil
		}
		records = append(records, r)
	}
	records = append(records, holdRetention(img, config.HoldAfterMetadataLoss)...)
	return append(records, &protocol.ProducerIdsRecord{
		BrokerId: -1, BrokerEpoch: -1, NextProducerId: img.NextProducerID() + int64(gaps)*producerIDGap,
	}), nil
}
