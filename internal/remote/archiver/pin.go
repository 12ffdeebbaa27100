package archiver

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// This file has the leader's part of a cut (decision 0082). The leader reports its position, and pins the records below that position
// until they are uploaded. See replica.Pin.

const (
	// pinTime is how long a pin lasts after the last request of its round. It exceeds the longest time between two such requests.
	pinTime = 30 * time.Second
	// closeWait is how long a leader waits for the replication of the last records, after it has closed a partition.
	closeWait = time.Second
)

// A reading is a partition's position, as its leader reports it.
type reading = protocol.ReadPositionsResponsePartition

// handleReadPositions serves a round's ReadPositions request. It needs no bucket, and reads no file unless the request pins.
func (u *uploader) handleReadPositions(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	req := request.(*protocol.ReadPositionsRequest)
	if u.archiver.Store.WaitApplied(ctx, uint64(req.MetadataOffset)) != nil {
		return nil, errMetadataBehind
	}
	resp := &protocol.ReadPositionsResponse{Partitions: make([]reading, len(req.Partitions))}
	uploads := make([]*upload, len(req.Partitions))
	for i, id := range req.Partitions {
		var err error
		uploads[i], err = u.findAndPin(partitionID(id), req)
		resp.Partitions[i].Problem = describeError(err)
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

// findAndPin returns the upload of a partition that this broker leads, and pins the partition if the request says so.
func (u *uploader) findAndPin(id partitionID, req *protocol.ReadPositionsRequest) (*upload, error) {
	u.mu.Lock()
	p, err := u.findOrCreateLocked(id)
	u.mu.Unlock()
	if err != nil || req.PinningRound == 0 {
		return p, err
	}
	log := p.writer.replica.Log()
	if log == nil {
		return nil, errReplicaOffline
	}
	stable := log.LastStable()

	u.mu.Lock()
	defer u.mu.Unlock()
	pin := p.writer.replica.Pin()
	pin.Round, pin.Until, pin.CompactBelow = req.PinningRound, time.Now().Add(pinTime), stable
	if req.CloseMs > 0 {
		pin.ClosedUntil = time.Now().Add(time.Duration(req.CloseMs) * time.Millisecond)
		u.hurryLocked(p)
	}
	p.writer.replica.SetPin(pin)
	return p, nil
}

// keepPinned extends the pin of a round that still waits for the upload. If the partition has no pin, as on a leader that was elected after
// the cut, it sets one at the cut's last stable offset. The caller must hold uploader.mu.
func (p *upload) keepPinned(round int64, stable record.Offset) {
	pin := p.writer.replica.Pin()
	if !pin.IsActive() {
		pin.Round, pin.CompactBelow = round, stable
	}
	if pin.Round == round && time.Until(pin.Until) < pinTime-time.Second {
		pin.Until = time.Now().Add(pinTime)
		p.writer.replica.SetPin(pin)
	}
}

// unpin ends the pin of a round whose upload is complete. A closed partition stays closed. The caller must hold uploader.mu.
func (p *upload) unpin(round int64) {
	if pin := p.writer.replica.Pin(); pin.Round == round {
		p.writer.replica.SetPin(replica.Pin{ClosedUntil: pin.ClosedUntil})
		p.isUrgent = false
	}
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

// findContent returns what a partition holds. It reads the log only until it has seen one record.
func (u *uploader) findContent(p *upload) int8 {
	log := p.writer.replica.Log()
	if log == nil || !log.Config().Compact {
		return protocol.ContentOrdinary
	}
	u.mu.Lock()
	content := p.content
	u.mu.Unlock()
	if content == protocol.ContentCompacted || content == protocol.ContentSourcePositions {
		return content
	}

	content = classifyFirstRecord(log)
	u.mu.Lock()
	defer u.mu.Unlock()
	p.content = content
	return content
}

// classifyFirstRecord returns the content of a compacted log. Kafka Connect requires that its topic of source positions is compacted, but
// the operator chooses the name, so only the keys identify that topic.
func classifyFirstRecord(log *commitlog.Log) int8 {
	const searchedBytes = 16 << 10
	// If the read fails, the content stays unknown, and the upload reports the error.
	batches, _, _ := log.ReadBytes(nil, log.Start(), searchedBytes, log.HighWatermark(), atLeastOneBatch)
	for b, rest, err := record.Next(batches); err == nil; b, rest, err = record.Next(rest) {
		if b.IsControl() || b.Count() == 0 {
			continue
		}
		r := record.Read(b, record.NoLimits)
		defer r.Close()
		if r.Next() && isSourcePositionKey(r.Record().Key) {
			return protocol.ContentSourcePositions
		}
		return protocol.ContentCompacted
	}
	return protocol.ContentUnknown
}

// isSourcePositionKey reports whether a key has the form in which Kafka Connect stores a position: a JSON array with the connector's name
// and the source's partition, such as ["orders",{"table":"orders"}].
func isSourcePositionKey(key []byte) bool {
	var parts []json.RawMessage
	return json.Unmarshal(key, &parts) == nil && len(parts) == 2 && bytes.HasPrefix(parts[0], []byte(`"`))
}

// AwaitUploads moves the uploads of pinned partitions to the front, and waits until none of the partitions is pinned, or until ctx ends.
// A client's DeleteRecords calls it, because the checkpoint would otherwise lack records that its groups have not consumed: Kafka Streams
// deletes from its repartition topics right after a commit.
func (a *Archiver) AwaitUploads(ctx context.Context, partitions []*replica.Partition) {
	u := a.uploader
	_ = rpc.Retry(ctx, func() (retry bool, _ error) { // After a timeout, the round finds the records missing, and marks the topic as inexact.
		u.mu.Lock()
		defer u.mu.Unlock()
		for _, local := range partitions {
			if !local.Pin().IsActive() {
				continue
			}
			retry = true
			if p := u.uploads[partitionID{TopicId: local.TopicID, Partition: local.Index}]; p != nil {
				u.hurryLocked(p)
			}
		}
		return retry, nil
	})
}
