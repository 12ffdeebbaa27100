package upload

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// This file responds to the controller's rounds, which request uploads up to their cut.

// Package checkpoint derives the timeouts of a round from these two values, and from ProbeTimeout.
const (
	// ResponseWait is how long a leader delays its response to a round while partitions are still uploading.
	ResponseWait = time.Second
	// MinRoundTimeout is the shortest time that a round waits for uploads that make progress.
	MinRoundTimeout = 25 * time.Second
)

// A roundRequest is the controller's request to upload a partition for a round.
type roundRequest struct {
	goal       goal
	receivedAt time.Time
}

// A goal is what a round needs of a partition. Every chain has reached the zero value.
type goal struct {
	// metadataIndex is the index of the metadata log at the round's cut. The leader must have compared its chain with that metadata.
	metadataIndex int64
	// start and end are the partition's offsets at the cut. The chain must have followed the log's start, and must reach the end.
	start, end int64
}

// merge returns the goal that satisfies both. The final round of a deleted topic can run beside an ordinary round.
func (g goal) merge(other goal) goal {
	return goal{max(g.metadataIndex, other.metadataIndex), max(g.start, other.start), max(g.end, other.end)}
}

// covers reports whether a position that has reached g has also reached the other goal.
func (g goal) covers(other goal) bool { return g.merge(other) == g }

// handleUpload serves a round's UploadPartitions request. It schedules the partitions, waits up to ResponseWait for them, and returns
// their positions. The uploads continue after the response, and the round repeats the request for the partitions that are incomplete.
func (u *Uploader) handleUpload(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	req := request.(*protocol.UploadPartitionsRequest)
	if u.opts.Store.WaitApplied(ctx, uint64(req.MetadataOffset)) != nil {
		return nil, remotemeta.ErrMetadataBehind
	}
	err := u.guard.probe(ctx, req.CheckpointKey)
	if u.probeFailure.Update(err) {
		u.opts.Logger.Warn("cannot use the backup's bucket; retrying", "error", err)
	}
	if err != nil {
		return &protocol.UploadPartitionsResponse{Problem: err.Error()}, nil
	}

	resp := new(protocol.UploadPartitionsResponse)
	ctx, cancel := context.WithTimeout(ctx, ResponseWait)
	defer cancel()
	_ = rpc.Retry(ctx, func() (retry bool, _ error) { // A timeout is not an error, because the response shows what is incomplete.
		resp.Partitions = resp.Partitions[:0]
		for i, id := range req.Partitions {
			result := u.request(id, req.Round, req.MetadataOffset, req.Positions[i])
			resp.Partitions = append(resp.Partitions, result)
			retry = retry || !result.IsComplete
		}
		return retry, nil
	})
	resp.ObjectCount = u.objects.objectCount.Swap(0)
	for name, value := range topiccopy.ListDefaults(u.opts.Config(u.opts.Store.Image())) {
		resp.TopicDefaults = append(resp.TopicDefaults, protocol.UploadPartitionsResponseTopicDefault{Name: name, Value: value})
	}
	return resp, nil
}

// request schedules a turn for a partition that has not reached the position of a round's cut, and returns the partition's state.
func (u *Uploader) request(id partitionID, round, metadataIndex int64, at protocol.UploadPartitionsRequestPosition,
) protocol.UploadPartitionsResponsePartition {
	u.mu.Lock()
	defer u.mu.Unlock()
	p, err := u.findOrCreateLocked(id)
	if err != nil {
		return NewFailedResponse(err.Error())
	}
	log := p.writer.replica.Log()
	if log == nil {
		return NewFailedResponse(errReplicaOffline.Error())
	}
	if hasDiverged(log, at) {
		return protocol.UploadPartitionsResponsePartition{LeaderEpoch: int32(record.NoLeaderEpoch), HasDiverged: true}
	}

	wanted := goal{metadataIndex: metadataIndex, start: at.Start, end: at.End}
	if !p.requested.goal.covers(wanted) { // Each round gets a fresh attempt, so that it does not report an outdated error.
		p.retry.endBackoff()
	}
	p.requested = roundRequest{goal: p.requested.goal.merge(wanted), receivedAt: time.Now()}
	position := p.lastTurn.reached
	isComplete := p.lastTurn.completed.covers(wanted)
	if isComplete {
		p.unpin(round)
	} else {
		position = p.lastTurn.restorable
		p.keepPinned(round, record.Offset(at.Stable))
	}
	if !isComplete && p.retry.allowsTurn() {
		u.scheduleLocked(p)
	}
	return protocol.UploadPartitionsResponsePartition{
		LeaderEpoch: int32(p.writer.epoch), Chain: protocol.UploadPartitionsResponseChain(position.Record()),
		IsComplete: isComplete, Problem: failure.Describe(p.retry.err), CompactedTo: int64(p.lastTurn.compactedTo),
	}
}

// hasDiverged reports whether a leader's log has lost the records before a position, which only an unclean election causes.
func hasDiverged(log *commitlog.Log, at protocol.UploadPartitionsRequestPosition) bool {
	// The epoch is read before the start, because the log forgets the epochs below its start.
	lastEpoch := log.EpochFor(record.Offset(at.End - 1))
	hasOtherRecord := int64(log.Start()) < at.End && at.Start < at.End && int32(lastEpoch) != at.LastEpoch
	return int64(log.End()) < at.End || hasOtherRecord
}

// NewFailedResponse returns the state of a partition without a position. The controller commits nothing for it.
func NewFailedResponse(problem string) protocol.UploadPartitionsResponsePartition {
	return protocol.UploadPartitionsResponsePartition{LeaderEpoch: int32(record.NoLeaderEpoch), Problem: problem}
}
