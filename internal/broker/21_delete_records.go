package broker

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// DeleteRecords (key 21, KIP-107)
//
//   - Advances each partition's log start offset to the given offset, or to the high watermark for -1. The next
//     retention pass deletes the segments entirely below it.
//   - Responds when the new start offset is on disk (Kafka writes it within a minute) and all live replicas have it,
//     so that neither a crash nor a failover restores deleted records. The response has the low watermark, the
//     smallest log start offset among those replicas.
//   - If a checkpoint of the backup is about to upload the records, it first waits for that, for half of timeout.ms and 10 seconds
//     at most.
//   - After timeout.ms it returns REQUEST_TIMED_OUT with the current low watermark. The replicas still delete the
//     records when they learn the new offset.
//   - Errors: OFFSET_OUT_OF_RANGE beyond the high watermark, POLICY_VIOLATION for a compact-only or mirrored topic,
//     INVALID_TOPIC_EXCEPTION for an internal topic.
//
// v2 flexible.
func (b *Broker) deleteRecords(ctx context.Context, rq *Request,
	m *protocol.DeleteRecordsRequest,
) *protocol.DeleteRecordsResponse {
	uploading, cancel := context.WithDeadline(ctx, rq.deadline(min(m.TimeoutMs/2, maxUploadWaitMs)))
	defer cancel()
	b.awaitUploadsBeforeDeletion(uploading, rq, m)
	resp := &protocol.DeleteRecordsResponse{}
	var pending []deletion
	for i := range m.Topics {
		t := &m.Topics[i]
		out := protocol.DeleteRecordsResponseDeleteRecordsTopicResult{
			Name:       t.Name,
			Partitions: make([]protocol.DeleteRecordsResponseDeleteRecordsPartitionResult, len(t.Partitions)),
		}
		for j := range t.Partitions {
			result := &out.Partitions[j]
			result.PartitionIndex, result.LowWatermark = t.Partitions[j].PartitionIndex, -1
			err := rq.check(toDeleteTopic, t.Name)
			if err == nil {
				d := deletion{result: result}
				if d.part, d.offset, err = b.deletePartitionRecords(uploading, t.Name, &t.Partitions[j]); err == nil {
					pending = append(pending, d)
				}
			}
			result.ErrorCode = b.code(err)
		}
		resp.Topics = append(resp.Topics, out)
	}
	b.finishDeletions(ctx, pending, rq.deadline(m.TimeoutMs))
	return resp
}

// maxUploadWaitMs is how long DeleteRecords waits for the backup to upload the records of a checkpoint.
const maxUploadWaitMs = 10_000

// awaitUploadsBeforeDeletion waits for the backup of those partitions that the client may delete from, and that a checkpoint has pinned.
// It waits for all of them at once, so that their uploads run concurrently.
func (b *Broker) awaitUploadsBeforeDeletion(ctx context.Context, rq *Request, m *protocol.DeleteRecordsRequest) {
	var pinned []*replica.Partition
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			part, err := b.Replicas.ByName(t.Name, p.PartitionIndex)
			if err == nil && part.Pin().IsActive() && rq.hasPermission(toDeleteTopic, t.Name) {
				pinned = append(pinned, part)
			}
		}
	}
	if len(pinned) > 0 {
		tenant.EndTurn(ctx)
		b.AwaitUploads(ctx, pinned)
	}
}

// deletion is a partition whose log start offset was advanced.
type deletion struct {
	part   *replica.Partition
	offset record.Offset // records below this offset are deleted
	result *protocol.DeleteRecordsResponseDeleteRecordsPartitionResult
}

// finishDeletions waits until the new log start offsets are on disk and on the other replicas. It runs after all
// offsets were advanced, so that one write covers a whole log dir and the replicas catch up concurrently.
func (b *Broker) finishDeletions(ctx context.Context, pending []deletion, deadline time.Time) {
	for _, d := range pending {
		if err := d.part.FlushStart(); err != nil {
			d.result.ErrorCode = b.code(err)
		}
	}
	for _, d := range pending {
		if d.result.ErrorCode == 0 {
			low, err := d.part.AwaitDeleted(ctx, d.offset, deadline)
			d.result.LowWatermark, d.result.ErrorCode = int64(low), b.code(err)
		}
	}
}

// deletePartitionRecords waits for a pinned partition until uploading ends. A checkpoint may have pinned it since the request's first wait.
func (b *Broker) deletePartitionRecords(uploading context.Context, topic string,
	p *protocol.DeleteRecordsRequestDeleteRecordsPartition,
) (*replica.Partition, record.Offset, error) {
	part, err := b.Replicas.ByName(topic, p.PartitionIndex)
	if err != nil {
		return nil, -1, err
	}
	if metadata.IsInternal(topic) {
		return nil, -1, protocol.ErrInvalidTopicException
	}
	if err := part.CheckNotBeingCopied(); err != nil {
		return nil, -1, err
	}
	for uploading.Err() == nil {
		if offset, err := part.DeleteUnpinnedRecords(record.Offset(p.Offset)); !errors.Is(err, replica.ErrPinned) {
			return part, offset, err
		}
		tenant.EndTurn(uploading)
		b.AwaitUploads(uploading, []*replica.Partition{part})
	}
	offset, err := part.DeleteRecords(record.Offset(p.Offset))
	return part, offset, err
}
