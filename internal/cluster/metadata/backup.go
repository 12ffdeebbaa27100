package metadata

import (
	"iter"
	"slices"

	"github.com/benbjohnson/immutable"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// backups holds the state of the online backup and of restores, each part as the record that last set it.
type backups struct {
	backup *protocol.BackupRecord
	// archives has a slice for each topic, indexed by partition. A partition without a record has nil, or is beyond the slice's end.
	archives *immutable.SortedMap[TopicID, []*protocol.ArchiveRecord]
	restores *immutable.SortedMap[TopicID, *protocol.RestoreRecord]
	// mayTier is set once any partition has been tiered. It saves every fetch a lookup in a cluster without tiered storage.
	mayTier bool
}

func emptyBackups() backups {
	return backups{
		archives: immutable.NewSortedMap[TopicID, []*protocol.ArchiveRecord](idComparer{}),
		restores: immutable.NewSortedMap[TopicID, *protocol.RestoreRecord](idComparer{}),
	}
}

// Backup returns the cluster's backup, or nil if it never had one.
func (i *Image) Backup() *protocol.BackupRecord { return i.backup }

// Archive returns how much of a partition is in the bucket. For a partition without a record, the state is
// protocol.ArchiveNone.
func (i *Image) Archive(topic TopicID, partition int32) protocol.ArchiveRecord {
	if all, _ := i.archives.Get(topic); partition >= 0 && int(partition) < len(all) && all[partition] != nil {
		return *all[partition]
	}
	return protocol.ArchiveRecord{TopicId: topic, Partition: partition}
}

// Tier returns the committed chain of a tiered partition, or nil if the partition is not tiered. The caller must not modify
// the chain.
func (i *Image) Tier(topic TopicID, partition int32) *protocol.ArchiveRecordChain {
	if !i.mayTier {
		return nil
	}
	if all, _ := i.archives.Get(topic); partition >= 0 && int(partition) < len(all) && isTiered(all[partition]) {
		return &all[partition].Chain
	}
	return nil
}

// HasTier reports whether a partition of the topic is tiered.
func (i *Image) HasTier(topic TopicID) bool {
	all, _ := i.archives.Get(topic)
	return i.mayTier && slices.ContainsFunc(all, isTiered)
}

func isTiered(r *protocol.ArchiveRecord) bool {
	return r != nil && (r.State == protocol.ArchiveTiered || r.State == protocol.ArchiveTieredBroken)
}

// Archives yields the records of all partitions that have one.
func (i *Image) Archives() iter.Seq[*protocol.ArchiveRecord] {
	return func(yield func(*protocol.ArchiveRecord) bool) {
		for partitions := range values(i.archives) {
			for _, r := range partitions {
				if r != nil && !yield(r) {
					return
				}
			}
		}
	}
}

// backup applies a BackupRecord. It retains the record's slices.
//
// A new ID means that the operator has run `jocko backup reset`. The partitions then lose their positions, and are uploaded
// again. Only tiered partitions keep their chains, because the disks may no longer have the records. Those chains are in the
// new backup from its first checkpoint on.
func (b *builder) backup(r *protocol.BackupRecord) {
	if b.image.backup != nil && b.image.backup.Id != r.Id {
		earlier := slices.Collect(b.image.Archives())
		b.image.archives = emptyBackups().archives
		for _, a := range earlier {
			if isTiered(a) {
				kept := *a
				kept.FirstCheckpoint = 1 // Checkpoint 0 of the new backup is empty, and only marks the bucket.
				_ = b.archive(&kept)     // It fails only for an unknown topic.
			}
		}
	}
	b.image.backup = new(*r)
}

func (b *builder) archive(r *protocol.ArchiveRecord) error {
	if !b.hasTopic(r.TopicId) || r.Partition < 0 {
		return unknownTopicError(r.TopicId)
	}
	kept := *r
	kept.Chain.Open, kept.Missing = append([]byte(nil), r.Chain.Open...), append([]byte(nil), r.Missing...) // They alias the decoder's buffer.
	b.image.mayTier = b.image.mayTier || isTiered(r)
	b.image.archives = setForPartition(b.image.archives, &b.ownsArchives, r.TopicId, r.Partition, &kept)
	return nil
}

// setForPartition returns byTopic with record as the entry of one partition. It copies the topic's slice first, unless *owned names that
// topic. The records of a topic are adjacent, so one copy serves all of them.
func setForPartition[R any](byTopic *immutable.SortedMap[TopicID, []*R], owned *TopicID, topic TopicID, partition int32, record *R,
) *immutable.SortedMap[TopicID, []*R] {
	all, _ := byTopic.Get(topic)
	if *owned != topic {
		all = slices.Clone(all)
		*owned = topic
	}
	for len(all) <= int(partition) {
		all = append(all, nil)
	}
	all[partition] = record
	return byTopic.Set(topic, all)
}

func (i *Image) yieldBackups(yield func(Record) bool) bool {
	if i.backup != nil && !yield(i.backup) {
		return false
	}
	for r := range i.Archives() {
		if !yield(r) {
			return false
		}
	}
	return yieldValues(i.restores, yield)
}
