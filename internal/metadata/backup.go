package metadata

import (
	"iter"
	"slices"

	"github.com/benbjohnson/immutable"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// backups holds the state of the online backup, each part as the record that last set it.
type backups struct {
	backup   *protocol.BackupRecord
	archives *immutable.SortedMap[TopicID, []*protocol.ArchiveRecord] // by partition; may be short, and have nil
	restores *immutable.SortedMap[TopicID, *protocol.RestoreRecord]
	mayTier  bool // a partition is or was tiered
}

func emptyBackups() backups {
	return backups{
		archives: immutable.NewSortedMap[TopicID, []*protocol.ArchiveRecord](idComparer{}),
		restores: immutable.NewSortedMap[TopicID, *protocol.RestoreRecord](idComparer{}),
	}
}

// Backup returns the cluster's backup, or nil if it never had one.
func (i *Image) Backup() *protocol.BackupRecord { return i.backup }

// Archive returns how much of a partition is in the bucket. Only TopicId and Partition are set if nothing is.
func (i *Image) Archive(topic TopicID, partition int32) protocol.ArchiveRecord {
	if all, _ := i.archives.Get(topic); partition >= 0 && int(partition) < len(all) && all[partition] != nil {
		return *all[partition]
	}
	return protocol.ArchiveRecord{TopicId: topic, Partition: partition}
}

// Tier returns the chain of a tiered partition, or nil. The caller must not modify it. Without tiered partitions, it costs nothing.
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

func isTiered(r *protocol.ArchiveRecord) bool { return r != nil && r.IsTiered }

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
func (b *builder) backup(r *protocol.BackupRecord) {
	if b.image.backup != nil && b.image.backup.Id != r.Id {
		earlier := slices.Collect(b.image.Archives())
		b.image.archives = emptyBackups().archives
		for _, a := range earlier {
			if a.IsTiered { // no disk may have its records
				kept := *a
				kept.FirstCheckpoint = 1
				_ = b.archive(&kept) // its topic exists
			}
		}
	}
	b.image.backup = new(*r)
}

func (b *builder) archive(r *protocol.ArchiveRecord) error {
	if !b.hasTopic(r.TopicId) || r.Partition < 0 {
		return unknownTopicError(r.TopicId)
	}
	all, _ := b.image.archives.Get(r.TopicId)
	if b.ownsArchives != r.TopicId { // the records of a topic are adjacent
		all = slices.Clone(all)
		b.ownsArchives = r.TopicId
	}
	for len(all) <= int(r.Partition) {
		all = append(all, nil)
	}
	all[r.Partition] = new(*r)
	b.image.mayTier = b.image.mayTier || r.IsTiered
	b.image.archives = b.image.archives.Set(r.TopicId, all)
	return nil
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
