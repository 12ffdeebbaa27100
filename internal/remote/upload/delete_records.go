package upload

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/partition/replica"
)

// AwaitUploads moves the uploads of pinned partitions to the front, and waits until none of the partitions is pinned, or until ctx ends.
// A client's DeleteRecords calls it, because the checkpoint would otherwise lack records that its groups have not consumed: Kafka Streams
// deletes from its repartition topics right after a commit.
func (u *Uploader) AwaitUploads(ctx context.Context, partitions []*replica.Partition) {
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
