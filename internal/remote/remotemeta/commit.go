package remotemeta

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
)

const (
	// FailoverTime is how long an election or the loading of a coordinator may take.
	FailoverTime = 10 * time.Second
	// RecordsPerUpdate bounds one entry of the metadata log.
	RecordsPerUpdate = 2000
)

var (
	// ErrOtherLeaderEpoch is why the controller commits nothing from a deposed leader. The current leader continues from the position
	// that was committed before its election, so a later commit by the deposed leader would fork the chain.
	ErrOtherLeaderEpoch = errors.New("the partition's leader epoch has changed")
	// ErrBackupReset is why the controller commits nothing for an earlier backup. It has a Kafka error code, because it is no fault of
	// the bucket.
	ErrBackupReset = protocol.Reject(protocol.ErrNotLeaderOrFollower, "the backup was reset; uploads continue in the new backup")
	// ErrMetadataBehind means that this node has not applied the metadata to which another node's message refers.
	ErrMetadataBehind = protocol.Reject(protocol.ErrRequestTimedOut, "the node has not received the latest metadata in time; the request is repeated")
)

// A Committer is this node's controller, which commits records only while it is the active one.
type Committer interface {
	// UpdateBackup commits the records that decide returns for the latest image. See controller.Controller.UpdateBackup.
	UpdateBackup(ctx context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error
}

// ConfirmController returns an error unless this node is the active controller. After a success, the node's image has every
// committed record.
func ConfirmController(ctx context.Context, c Committer) error {
	return c.UpdateBackup(ctx, func(*metadata.Image) ([]metadata.Record, error) { return nil, nil })
}

// CommitEach commits the records that decide returns for each item. It splits the items among several entries of the
// metadata log, so a failure can leave some of them committed. decide receives the latest image, on the controller's
// goroutine. After a timeout, decide may still run although CommitEach has returned.
func CommitEach[T any](ctx context.Context, c Committer, items []T, decide func(*metadata.Image, T) []metadata.Record) error {
	for chunk := range slices.Chunk(items, RecordsPerUpdate) {
		err := c.UpdateBackup(ctx, func(img *metadata.Image) (records []metadata.Record, _ error) {
			for _, item := range chunk {
				records = append(records, decide(img, item)...)
			}
			return records, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// RecordProgress returns the records that commit a partition's next state.
func RecordProgress(id PartitionID, next archive.Progress) []metadata.Record {
	return []metadata.Record{next.Record(id.TopicId, id.Partition)}
}

// NewCommitPoint describes a commit on top of an image, which must have a backup.
func NewCommitPoint(img *metadata.Image) archive.CommitPoint {
	return archive.CommitPoint{MetadataIndex: int64(img.Index()), NextCheckpoint: img.Backup().ClaimedNumber + 1}
}
