package upload

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// This file has the leader's part of a cut (decision 0082), in which the leader reports the position of each partition.

// closeWait is how long a leader waits for the replication of the last records, after it has closed a partition.
const closeWait = time.Second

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
	for i, id := range req.Partitions {
		var err error
		uploads[i], err = u.findAndPin(partitionID(id), req)
		resp.Partitions[i].Problem = failure.Describe(err)
	}

	replicating, cancel := context.WithTimeout(ctx, closeWait)
	defer cancel()
	for i, p := range uploads {
		if p == nil {
			continue
		}
		if req.CloseMs > 0 {
			p.writer.awaitReplication(replicating)
		}
		resp.Partitions[i] = p.writer.readPosition()
		if req.PinningRound != 0 {
			resp.Partitions[i].Content = u.findContent(p)
		}
	}
	return resp, nil
}

// awaitReplication waits until the high watermark has reached the log's end, or until ctx ends.
func (w *chainWriter) awaitReplication(ctx context.Context) {
	_ = rpc.Retry(ctx, func() (retry bool, _ error) { // After a timeout, the remaining records have not been acknowledged with acks=all.
		log := w.replica.Log()
		_, end, err := w.replica.BoundsAsLeader(w.epoch) // This waits for an append in progress.
		return err == nil && log != nil && log.HighWatermark() < end, nil
	})
}

// readPosition returns the partition's position. Any goroutine may call it.
func (w *chainWriter) readPosition() reading {
	log := w.replica.Log()
	if log == nil {
		return reading{Problem: errReplicaOffline.Error()}
	}
	// The start and the last stable offset are read before the end, so that neither exceeds it.
	start, _, err := w.replica.BoundsAsLeader(w.epoch) // This waits for a deletion in progress.
	if err != nil {
		return reading{Problem: "the backup waits for the broker to lead the partition: " + err.Error()}
	}
	start = max(start, w.replica.RequestedStart(w.epoch))
	stable := log.LastStable()
	end, err := w.readHighWatermark()
	if err != nil {
		return reading{Problem: err.Error()}
	}
	return reading{LeaderEpoch: int32(w.epoch), Start: int64(start), End: int64(end), LastEpoch: int32(log.EpochFor(end - 1)), Stable: int64(stable)}
}
