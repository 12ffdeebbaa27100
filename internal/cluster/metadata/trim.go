package metadata

import (
	"iter"

	"github.com/benbjohnson/immutable"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// trims holds the last TrimRecord of each partition (decision 0086). A record stays after its release, because a replica may not have
// deleted the records yet.
type trims struct {
	// trimsByTopic has a slice for each topic, indexed by partition. A partition without a record has nil, or is beyond the slice's end.
	trimsByTopic *immutable.SortedMap[TopicID, []*protocol.TrimRecord]
}

func emptyTrims() trims {
	return trims{immutable.NewSortedMap[TopicID, []*protocol.TrimRecord](idComparer{})}
}

// Trim returns the last trim of a partition, or nil. The caller must not modify the record.
func (i *Image) Trim(topic TopicID, partition int32) *protocol.TrimRecord {
	if all, _ := i.trimsByTopic.Get(topic); partition >= 0 && int(partition) < len(all) {
		return all[partition]
	}
	return nil
}

// HeldTrims yields the trims whose records the logs still keep for the backup.
func (i *Image) HeldTrims() iter.Seq[*protocol.TrimRecord] {
	return func(yield func(*protocol.TrimRecord) bool) {
		for r := range i.allTrims() {
			if r.ReleasedTo < r.Start && !yield(r) {
				return
			}
		}
	}
}

func (i *Image) allTrims() iter.Seq[*protocol.TrimRecord] {
	return func(yield func(*protocol.TrimRecord) bool) {
		for partitions := range values(i.trimsByTopic) {
			for _, r := range partitions {
				if r != nil && !yield(r) {
					return
				}
			}
		}
	}
}

// trim applies a TrimRecord.
func (b *builder) trim(r *protocol.TrimRecord) error {
	if !b.hasTopic(r.TopicId) || r.Partition < 0 {
		return unknownTopicError(r.TopicId)
	}
	kept := new(*r)
	b.image.trimsByTopic = setForPartition(b.image.trimsByTopic, &b.ownsTrims, r.TopicId, r.Partition, kept)
	b.touched.trims = append(b.touched.trims, kept)
	return nil
}

func (i *Image) yieldHidden(yield func(Record) bool) bool {
	for r := range i.allTrims() {
		if !yield(r) {
			return false
		}
	}
	return yieldValues(i.hidden, yield)
}

// diffHidden reports the hidden topics as changed if either image has any, and the trims that differ.
func diffHidden(t *touched, a, b *Image) {
	t.hidden = a.hidden.Len()+b.hidden.Len() > 0
	for r := range b.allTrims() {
		if before := a.Trim(r.TopicId, r.Partition); before == nil || *before != *r {
			t.trims = append(t.trims, r)
		}
	}
}
