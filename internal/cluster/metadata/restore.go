package metadata

import (
	"iter"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A RestoreState says how far the restore of a topic from an online backup has come. The topic's RestoreRecord stores the state.
// Only the active controller changes it, with the transitions in remote/restore/state.go.
type RestoreState int8

const (
	// RestoreNone is the state of an ordinary topic, which has no RestoreRecord.
	RestoreNone = RestoreState(protocol.RestoreNone)
	// RestoreReserved means that a restore wants to fill a topic that already exists. The topic is hidden from clients, so that no
	// producer can write to it while the controller checks that it never had a record. A reservation changes only the state:
	// the other fields of the record stay empty, or keep describing an earlier restore of the topic.
	RestoreReserved = RestoreState(protocol.RestoreReserved)
	// RestoreLoading means that the leaders append the backup's records. The topic is hidden from clients, because a consumer that
	// saw a partial topic would reset its offset.
	RestoreLoading = RestoreState(protocol.RestoreLoading)
	// RestoreDone means that the topic has its records and group offsets, and is an ordinary topic again. The record remains, so
	// that a repeated command can tell that it has nothing to do.
	RestoreDone = RestoreState(protocol.RestoreDone)
)

// RestoreState returns the state of a topic. It returns RestoreNone if the topic does not exist.
func (i *Image) RestoreState(topic TopicID) RestoreState {
	if r, ok := i.restores.Get(topic); ok {
		return RestoreState(r.State)
	}
	return RestoreNone
}

// IsRestoring reports whether a topic is reserved or loading. Clients must not see such a topic.
func (i *Image) IsRestoring(topic TopicID) bool {
	state := i.RestoreState(topic)
	return state == RestoreReserved || state == RestoreLoading
}

// LastBegunRestore returns the record of the last restore that reached RestoreLoading on a topic, whether or not that restore is done.
// It returns nil if there was none, even if the topic is reserved for one. The caller must not modify the record.
func (i *Image) LastBegunRestore(topic TopicID) *protocol.RestoreRecord {
	r, exists := i.restores.Get(topic)
	hasBegunLoading := exists && r.BackupId != "" // A record gets its source when it enters RestoreLoading.
	if !hasBegunLoading {
		return nil
	}
	return r
}

// Restores yields the records of the topics that are in the given state, in topic ID order.
func (i *Image) Restores(state RestoreState) iter.Seq[*protocol.RestoreRecord] {
	return func(yield func(*protocol.RestoreRecord) bool) {
		for r := range values(i.restores) {
			if RestoreState(r.State) == state && !yield(r) {
				return
			}
		}
	}
}

// restore applies a RestoreRecord. It retains the record's slices.
func (b *builder) restore(r *protocol.RestoreRecord) error {
	if !b.hasTopic(r.TopicId) {
		return unknownTopicError(r.TopicId)
	}
	b.touched.restores = append(b.touched.restores, r.TopicId)
	if RestoreState(r.State) == RestoreNone {
		b.image.restores = b.image.restores.Delete(r.TopicId)
	} else {
		b.image.restores = b.image.restores.Set(r.TopicId, new(*r))
	}
	return nil
}

// diffRestores reports a topic as changed if either image is restoring it.
func diffRestores(t *touched, a, b *Image) {
	for topic := range b.Topics() {
		if a.IsRestoring(topic.ID) || b.IsRestoring(topic.ID) {
			t.restores = append(t.restores, topic.ID)
		}
	}
}
