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
//   - In a backed-up partition, the controller commits the new start offset instead, and the logs keep the records until a checkpoint
//     has them. Where that does not apply (see TrimKeeper), the request waits for a checkpoint that is about to upload the records,
//     for half of timeout.ms and 10 seconds at most.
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
	var pending, kept []deletion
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
			d := deletion{result: result, offset: record.Offset(t.Partitions[j].Offset)}
			if err == nil {
				d.part, err = b.findTrimmable(t.Name, result.PartitionIndex)
			}
			switch {
			case err != nil:
			case b.keepsTrimmed(d.part):
				kept = append(kept, d)
			default:
				if d.offset, err = b.deletePartitionRecords(uploading, d.part, d.offset); err == nil {
					pending = append(pending, d)
				}
			}
			result.ErrorCode = b.code(err)
		}
		resp.Topics = append(resp.Topics, out)
	}
	b.hideRecords(ctx, kept, rq.deadline(max(m.TimeoutMs, minHideWaitMs)))
	b.finishDeletions(ctx, pending, rq.deadline(m.TimeoutMs))
	return resp
}

// A TrimKeeper saves the records that clients delete. remote.Storage implements and documents the methods.
type TrimKeeper interface {
	KeepsTrimmed(*replica.Partition) bool
	HideRecords(context.Context, []protocol.HideRecordsRequestTrim) error
	AwaitUploads(context.Context, []*replica.Partition)
}

func (b *Broker) keepsTrimmed(part *replica.Partition) bool {
	return b.Backup != nil && b.Backup.KeepsTrimmed(part)
}

// minHideWaitMs is the least time that DeleteRecords waits for the controller. Kafka deletes the records even with a timeout of 0.
const minHideWaitMs = 1000

// hideRecords has the controller commit the deletions in backed-up partitions, and sets their results.
func (b *Broker) hideRecords(ctx context.Context, deletions []deletion, deadline time.Time) {
	var trims []protocol.HideRecordsRequestTrim
	for i, d := range deletions {
		trim, isNeeded, err := d.part.PlanTrim(d.offset)
		deletions[i].offset, d.result.ErrorCode = record.Offset(trim.Start), b.code(err)
		if isNeeded {
			trims = append(trims, trim)
		}
	}
	// If the controller has responded, it ignores a trim only because the partition has another leader epoch by now.
	var failure error = protocol.ErrNotLeaderOrFollower
	if len(trims) > 0 {
		tenant.EndTurn(ctx)
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		if b.Backup.HideRecords(ctx, trims) != nil {
			failure = protocol.ErrRequestTimedOut
		}
	}
	for _, d := range deletions {
		switch start := d.part.Start(); {
		case d.result.ErrorCode != 0:
		case start >= d.offset:
			d.result.LowWatermark = int64(start)
		default:
			d.result.ErrorCode = b.code(failure)
		}
	}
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
			if err == nil && part.Pin().IsActive() && !b.keepsTrimmed(part) && rq.hasPermission(toDeleteTopic, t.Name) {
				pinned = append(pinned, part)
			}
		}
	}
	if len(pinned) > 0 {
		tenant.EndTurn(ctx)
		b.Backup.AwaitUploads(ctx, pinned)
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

// findTrimmable returns a partition from which clients may delete records.
func (b *Broker) findTrimmable(topic string, index int32) (*replica.Partition, error) {
	part, err := b.Replicas.ByName(topic, index)
	switch {
	case err != nil:
		return nil, err
	case metadata.IsInternal(topic):
		return nil, protocol.ErrInvalidTopicException
	}
	return part, part.CheckNotBeingCopied()
}

// deletePartitionRecords waits for a pinned partition until uploading ends. A checkpoint may have pinned it since the request's first wait.
func (b *Broker) deletePartitionRecords(uploading context.Context, part *replica.Partition, before record.Offset) (record.Offset, error) {
	for uploading.Err() == nil {
		if offset, err := part.DeleteUnpinnedRecords(before); !errors.Is(err, replica.ErrPinned) {
			return offset, err
		}
		tenant.EndTurn(uploading)
		b.Backup.AwaitUploads(uploading, []*replica.Partition{part})
	}
	return part.DeleteRecords(before)
}
