package upload

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// This file has the leader's part of a cut (decision 0082), in which the leader reports the position of each partition.

// settleWait is how long a leader waits until the log of a deleted topic is open again, and its last records are replicated.
const settleWait = time.Second

// A reading is a partition's position, as its leader reports it.
type reading = protocol.ReadPositionsResponsePartition

// handleReadPositions serves a round's ReadPositions request. It needs no bucket, and reads no file unless the request pins.
func (u *Uploader) handleReadPositions(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	req := request.(*protocol.ReadPositionsRequest)
	if u.opts.Store.WaitApplied(ctx, uint64(req.MetadataOffset)) != nil {
		return nil, remotemeta.ErrMetadataBehind
	}
	resp := &protocol.ReadPositionsResponse{Partitions: make([]reading, len(req.Partitions))}
	uploads := make([]*upload, len(req.Partitions))
	settling, cancel := context.WithTimeout(ctx, settleWait)
	defer cancel()
	img := u.opts.Store.Image()
	for i, id := range req.Partitions {
		isNextTopic := i == 0 || id.TopicId != req.Partitions[i-1].TopicId
		if isNextTopic && img.IsDeleted(id.TopicId) {
			u.opts.Replicas.Wait(settling, id.TopicId, settleWait)
		}
		var err error
		uploads[i], err = u.findAndPin(partitionID(id), req)
		resp.Partitions[i].Problem = failure.Describe(err)
	}

	for i, p := range uploads {
		if p == nil {
			continue
		}
		if p.writer.replica.IsDeleted() && !p.writer.awaitReplication(settling) {
			resp.Partitions[i].Problem = "the last records are not replicated yet: see `jocko cluster health`"
			continue
		}
		resp.Partitions[i] = p.writer.readPosition()
		if req.PinningRound != 0 {
			resp.Partitions[i].Content = u.findContent(p)
		}
	}
	return resp, nil
}

// awaitReplication waits until the high watermark has reached the log's end, and returns false if ctx ends first. A new leader's high
// watermark may be behind, and a producer with acks=1 has had its records acknowledged without it.
func (w *chainWriter) awaitReplication(ctx context.Context) (isReplicated bool) {
	_ = rpc.Retry(ctx, func() (retry bool, _ error) {
		log := w.replica.Log()
		_, end, err := w.replica.BoundsAsLeader(w.epoch)
		isReplicated = err != nil || log == nil || log.HighWatermark() >= end // readPosition reports the errors.
		return !isReplicated, nil
	})
	return isReplicated
}

// readPosition returns the partition's position. Any goroutine may call it.
func (w *chainWriter) readPosition() reading {
	log := w.replica.Log()
	if log == nil {
		return reading{Problem: errReplicaOffline.Error()}
	}
	// The start and the last stable offset are read before the end, so that neither exceeds it.
	var start record.Offset
	visibleStart, _, err := w.replica.BoundsAsLeader(w.epoch)
	if err == nil {
		start, err = w.replica.DeleteReleased(w.epoch) // This waits for a deletion in progress.
	}
	if err != nil {
		return reading{Problem: "the backup waits for the broker to lead the partition: " + err.Error()}
	}
	stable := log.LastStable()
	end, err := w.readHighWatermark()
	if err != nil {
		return reading{Problem: err.Error()}
	}
	at := reading{LeaderEpoch: int32(w.epoch), Start: int64(start), End: int64(end), LastEpoch: int32(log.EpochFor(end - 1)), Stable: int64(stable)}
	if visibleStart > start {
		at.TrimmedTo = int64(min(visibleStart, end))
	}
	return at
}
