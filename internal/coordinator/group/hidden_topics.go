package group

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// An offset is stored under the name of its topic, and a topic changes its name when it is hidden or shown (decision 0086). A sweep then
// moves the offsets to the new name. The backup still finds those of a deleted topic, while a namesake can have offsets of its own.
// Until the sweep has reached an offset, its topic ID shows where it belongs.

var moveTimer = coordinator.TimerKey{Kind: "move"}

// moveRetryBackoff is the delay before another sweep, if an open transaction or the log has kept offsets from moving.
const moveRetryBackoff = time.Second

// maxMovedMetadataBytes ends a sweep early, so that the records of each step fit in one batch.
const maxMovedMetadataBytes = 256 << 10

// isHidden reports whether an offset belongs to a topic that clients do not see.
func isHidden(img *metadata.Image, p protocol.TopicPartition, o *offset) bool {
	if o.topicID == (protocol.UUID{}) {
		return false
	}
	return img.Hidden(o.topicID) != nil || metadata.IsHiddenName(p.Topic) && img.TopicByID(o.topicID) == nil
}

// findUnmoved returns the offset that a group still has under the hidden name of a restored topic.
func (m *StateMachine) findUnmoved(group string, p FetchPartition) (offset, bool) {
	offsets := m.offsets.byGroup[group]
	if len(offsets) == 0 || m.options.Store.Image().LastBegunRestore(p.TopicID) == nil {
		return offset{}, false
	}
	o, ok := offsets[protocol.TopicPartition{Topic: metadata.HiddenName(p.Topic, p.TopicID), Partition: p.Partition}]
	return o, ok
}

// listPendingDeleted returns the deleted topic of each offset that an open transaction has for a group.
func (m *StateMachine) listPendingDeleted(img *metadata.Image, group string) (topics []protocol.UUID) {
	for producer := range m.offsets.producers[group] {
		for _, o := range m.offsets.pending[producer][group] {
			if img.IsDeleted(o.topicID) {
				topics = append(topics, o.topicID)
			}
		}
	}
	return topics
}

// resumeMoves finds the topics whose offsets an earlier coordinator has not moved, and moves them.
func (m *StateMachine) resumeMoves() {
	img := m.options.Store.Image()
	var renamed []*metadata.Topic
	for hidden := range img.DeletedTopics() {
		renamed = append(renamed, &metadata.Topic{ID: hidden.TopicId, Name: hidden.Name})
	}
	for _, offsets := range m.offsets.byGroup {
		for p, o := range offsets {
			if metadata.IsHiddenName(p.Topic) && img.Hidden(o.topicID) == nil {
				renamed = append(renamed, &metadata.Topic{ID: o.topicID, Name: p.Topic})
			}
		}
	}
	if len(renamed) > 0 {
		m.options.renamed.add(m.sh.Index, renamed)
	}
	if len(m.options.renamed.pending(m.sh.Index)) > 0 {
		m.sh.After(moveTimer, 0, m.moveOffsets)
	}
}

// moveOffsets starts a sweep that moves the offsets of all renamed topics that are pending for this shard.
func (m *StateMachine) moveOffsets() ([]coordinator.Record, error) {
	m.sh.Cancel(moveTimer)
	sweep := &offsetMove{m: m, renamed: m.options.renamed.pending(m.sh.Index)}
	if len(sweep.renamed) == 0 {
		return nil, nil
	}
	retry := func() { m.sh.After(moveTimer, moveRetryBackoff, m.moveOffsets) }
	s := m.newSweep(moveTimer, sweep.moveGroup)
	s.onRejected = retry
	s.onDone = func() {
		if sweep.isIncomplete {
			retry()
		} else {
			m.options.renamed.remove(m.sh.Index, sweep.renamed)
		}
	}
	return s.step()
}

// An offsetMove is one sweep of moveOffsets.
type offsetMove struct {
	m *StateMachine
	// renamed has the previous name of each topic.
	renamed deletedTopics
	// isIncomplete means that an offset had to stay where it is.
	isIncomplete bool
	// metadataBytes is the size of the metadata of the offsets that have moved.
	metadataBytes int
}

// findTopicID returns the ID of the renamed topic under whose previous name an offset is stored.
func (s *offsetMove) findTopicID(p protocol.TopicPartition, o *offset) (_ protocol.UUID, isRenamed bool) {
	if o.topicID != (protocol.UUID{}) {
		return o.topicID, s.renamed[o.topicID] == p.Topic
	}
	for id, name := range s.renamed { // the offset's record predates topic IDs
		if name == p.Topic {
			return id, true
		}
	}
	return protocol.UUID{}, false
}

// moveGroup returns the records that move about limit offsets of a group. The offsets of a replaced topic go first, because those of the
// restored topic take their keys.
func (s *offsetMove) moveGroup(group string, limit int) (records []coordinator.Record, scanned int) {
	img := s.m.options.Store.Image()
	offsets := s.m.offsets.byGroup[group]
	for producer := range s.m.offsets.producers[group] {
		for p, o := range s.m.offsets.pending[producer][group] {
			_, isRenamed := s.findTopicID(p, &o)
			s.isIncomplete = s.isIncomplete || isRenamed
		}
	}
	var leaving, arriving []protocol.TopicPartition
	for p, o := range offsets {
		switch _, isRenamed := s.findTopicID(p, &o); {
		case !isRenamed:
		case metadata.IsHiddenName(p.Topic):
			arriving = append(arriving, p)
		default:
			leaving = append(leaving, p)
		}
	}
	slices.SortFunc(leaving, protocol.TopicPartition.Compare)
	slices.SortFunc(arriving, protocol.TopicPartition.Compare)

	for _, p := range slices.Concat(leaving, arriving) {
		o := offsets[p]
		o.topicID, _ = s.findTopicID(p, &o)
		to := p
		if t := img.TopicByID(o.topicID); t != nil {
			to.Topic = t.Name
		}
		present, isTaken := offsets[to]
		switch {
		case len(records) >= limit:
			return records, len(offsets)
		case s.metadataBytes > maxMovedMetadataBytes:
			s.isIncomplete = true
			return records, len(offsets)
		case s.m.offsets.hasPending(group, p), s.m.offsets.hasPending(group, to): // A tombstone would also delete the transaction's offset.
			s.isIncomplete = true
			continue
		case to == p: // The topic has been removed meanwhile.
		case !isTaken || present.topicID != o.topicID:
			records = append(records, movedOffsetRecord(group, to, &o))
			s.metadataBytes += len(o.metadata)
		}
		records = append(records, offsetTombstone(group, p))
	}
	return records, len(offsets)
}

func movedOffsetRecord(group string, to protocol.TopicPartition, o *offset) coordinator.Record {
	return coordinator.Record{
		Key: &protocol.OffsetCommitKey{Group: group, Topic: to.Topic, Partition: to.Partition},
		Value: &protocol.OffsetCommitValue{
			Offset: o.offset, LeaderEpoch: o.leaderEpoch, Metadata: o.metadata, TopicId: o.topicID,
			CommitTimestamp: o.committed, ExpireTimestamp: -1,
		},
		Version: 4,
	}
}
