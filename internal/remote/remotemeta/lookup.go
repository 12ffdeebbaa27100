// Package remotemeta reads and commits what the metadata log records about the bucket: the backup, and the committed position of each
// partition. Packages upload, checkpoint and restore share these functions. The package has no state.
package remotemeta

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// A PartitionID is a topic ID and a partition index.
type PartitionID = protocol.UploadPartitionsRequestPartition

// ListPartitions returns the IDs of a topic's partitions, in the order of their indexes.
func ListPartitions(t *metadata.Topic) (ids []PartitionID) {
	for _, p := range t.Partitions {
		ids = append(ids, PartitionID{TopicId: t.ID, Partition: p.ID})
	}
	return ids
}

// FindPartition returns a partition's metadata, or nil if its topic was deleted.
func FindPartition(img *metadata.Image, id PartitionID) *metadata.Partition {
	if t := img.TopicByID(id.TopicId); t != nil && id.Partition >= 0 && int(id.Partition) < len(t.Partitions) {
		return t.Partitions[id.Partition]
	}
	return nil
}

// FindProgress returns what the controller has committed about a partition's objects.
func FindProgress(img *metadata.Image, id PartitionID) archive.Progress {
	return archive.ProgressOf(img.Archive(id.TopicId, id.Partition))
}

// FindChainID returns the directory of a partition's chain in the image's backup.
func FindChainID(img *metadata.Image, id PartitionID, c archive.Chain) archive.ChainID {
	return archive.ChainID{Backup: img.Backup().Id, Topic: id.TopicId, Partition: id.Partition, Number: c.Number}
}

// IsInEpoch reports whether a partition exists and has the given leader epoch.
func IsInEpoch(img *metadata.Image, id PartitionID, epoch record.LeaderEpoch) bool {
	p := FindPartition(img, id)
	return p != nil && p.LeaderEpoch == epoch
}

// PartitionName returns the name by which messages refer to a partition, such as orders-0.
func PartitionName(topic string, index int32) string { return fmt.Sprintf("%s-%d", topic, index) }

// TopicResource returns the key of a topic's configs.
func TopicResource(name string) metadata.Resource {
	return metadata.Resource{Type: metadata.TopicResource, Name: name}
}

// OwnBackupID returns the ID of the cluster's backup, or "" if the cluster has none.
func OwnBackupID(img *metadata.Image) string {
	if b := img.Backup(); b != nil {
		return b.Id
	}
	return ""
}
