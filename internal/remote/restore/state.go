package restore

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// This file has all transitions of metadata.RestoreState. Each function returns the record that the controller commits.
//
//	From          To            Function           When
//	None or Done  Reserved      reserveTopic       A request wants to fill an existing topic.
//	Reserved      None or Done  cancelReservation  That request has failed.
//	Reserved      Loading       beginLoading       The leaders have confirmed that the topic never had a record.
//	None          Loading       beginLoading       A request creates the topic, in the same entry of the metadata log.
//	Loading       Loading       resumeLoading      The operator has repeated the request.
//	Loading       Done          finishLoading      All records and group offsets are stored.
//
// `jocko backup restore --cancel` needs no transition, because it deletes the topic together with its record.

// reserveTopic hides an existing topic. The record keeps the description of an earlier restore for cancelReservation.
func reserveTopic(img *metadata.Image, topic metadata.TopicID) *protocol.RestoreRecord {
	next := protocol.RestoreRecord{TopicId: topic}
	if earlier := img.LastBegunRestore(topic); earlier != nil {
		next = *earlier
	}
	next.State = protocol.RestoreReserved
	return &next
}

// cancelReservation returns a reserved topic to the state that it had before reserveTopic.
func cancelReservation(img *metadata.Image, topic metadata.TopicID) *protocol.RestoreRecord {
	earlier := img.LastBegunRestore(topic)
	if earlier == nil {
		return &protocol.RestoreRecord{TopicId: topic, State: protocol.RestoreNone}
	}
	next := *earlier
	next.State = protocol.RestoreDone
	return &next
}

// beginLoading makes the leaders of a local topic append the records that source has in the backup.
func beginLoading(topic metadata.TopicID, source archive.TopicVersion, req *Request) *protocol.RestoreRecord {
	checkpoint := source.Checkpoint
	next := &protocol.RestoreRecord{
		TopicId: topic, State: protocol.RestoreLoading, Url: req.Url, AcceptsLoss: req.AcceptLoss,
		BackupId: checkpoint.Name.Backup, Checkpoint: checkpoint.Name.Number, Predecessors: checkpoint.Predecessors,
		SourceTopicId: source.Topic.ID.UUID, FinalKey: findFinalKey(checkpoint.Name), HasSettings: len(req.Topics) == 0,
	}
	for _, p := range source.Topic.Partitions {
		next.Chains = append(next.Chains, protocol.RestoreRecordChain(p.Chain.Record()))
		next.Ends = append(next.Ends, p.Range().End)
	}
	return next
}

// findFinalKey returns the RestoreRecord.FinalKey for a checkpoint.
func findFinalKey(n archive.Name) string {
	if n.IsFinal() {
		return n.Key()
	}
	return ""
}

// findSource returns what a loading topic restores into one of its partitions.
func findSource(r *protocol.RestoreRecord, partition int32) archive.Partition {
	p := archive.Partition{Chain: archive.ChainOf(protocol.ArchiveRecordChain(r.Chains[partition]))}
	if len(r.Ends) > 0 {
		p.Excess = p.Chain.End - r.Ends[partition]
	}
	return p
}

// resumeLoading applies the options of a repeated request. Even if they are unchanged, the new record makes the leaders retry at once.
func resumeLoading(current protocol.RestoreRecord, req *Request) *protocol.RestoreRecord {
	current.Url = req.Url
	current.AcceptsLoss = current.AcceptsLoss || req.AcceptLoss
	return &current
}

// finishLoading shows the topic to clients. lostOffsets counts the offsets that the leaders skipped because of --accept-loss.
func finishLoading(current protocol.RestoreRecord, lostOffsets int64, now time.Time) *protocol.RestoreRecord {
	current.State = protocol.RestoreDone
	current.LostOffsets = lostOffsets
	current.DoneMs = now.UnixMilli()
	current.Chains, current.Ends = nil, nil // The record stays as long as the topic, and nothing needs the chains any more.
	return &current
}

func listLoading(img *metadata.Image) []*protocol.RestoreRecord {
	return slices.Collect(img.Restores(metadata.RestoreLoading))
}

func listReserved(img *metadata.Image) []*protocol.RestoreRecord {
	return slices.Collect(img.Restores(metadata.RestoreReserved))
}
