package metadata

import (
	"fmt"
	"iter"

	"github.com/benbjohnson/immutable"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// mirrors holds the mirrors and their topics, each as the record that last set it.
type mirrors struct {
	mirrorsByName  *immutable.SortedMap[string, *protocol.MirrorRecord]
	mirroredTopics *immutable.SortedMap[TopicID, *protocol.MirroredTopicRecord]
}

func emptyMirrors() mirrors {
	return mirrors{
		mirrorsByName:  immutable.NewSortedMap[string, *protocol.MirrorRecord](nil),
		mirroredTopics: immutable.NewSortedMap[TopicID, *protocol.MirroredTopicRecord](idComparer{}),
	}
}

// Mirror returns the named mirror, or nil.
func (i *Image) Mirror(name string) *protocol.MirrorRecord {
	r, _ := i.mirrorsByName.Get(name)
	return r
}

// Mirrors yields the mirrors in name order.
func (i *Image) Mirrors() iter.Seq[*protocol.MirrorRecord] { return values(i.mirrorsByName) }

// MirrorCount returns the number of mirrors, including promoted ones.
func (i *Image) MirrorCount() int { return i.mirrorsByName.Len() }

// MirroredTopic returns a topic's place in a mirror, or nil for an ordinary topic.
func (i *Image) MirroredTopic(id TopicID) *protocol.MirroredTopicRecord {
	r, _ := i.mirroredTopics.Get(id)
	return r
}

// MirroredTopics yields the topics of a mirror that are not promoted yet, in topic ID order.
func (i *Image) MirroredTopics(mirror string) iter.Seq2[*Topic, *protocol.MirroredTopicRecord] {
	return func(yield func(*Topic, *protocol.MirroredTopicRecord) bool) {
		for r := range values(i.mirroredTopics) {
			if r.Mirror == mirror && !yield(i.TopicByID(r.TopicId), r) {
				return
			}
		}
	}
}

// IsBeingCopied reports whether a mirror or a restore is the only writer of a topic. Both append batches that already have their
// offsets, so a record from a client would take an offset that the copy needs.
func (i *Image) IsBeingCopied(id TopicID) bool {
	return i.MirroredTopic(id) != nil || i.IsRestoring(id)
}

// CheckNotBeingCopied returns the error for a client that tries to change a topic for which IsBeingCopied holds, or that is
// hidden, and otherwise nil.
// The error is UNKNOWN_TOPIC_OR_PARTITION during a restore, which clients retry, and POLICY_VIOLATION for a mirror, which no client
// retries. jocko apply parses the first sentence of both messages.
func (i *Image) CheckNotBeingCopied(topic string) error {
	t := i.Topic(topic)
	if t == nil {
		return nil
	}
	if i.IsRestoring(t.ID) {
		return protocol.Reject(protocol.ErrUnknownTopicOrPartition, fmt.Sprintf("Topic %s is being restored: see `jocko backup status`.", topic))
	}
	if t.IsHidden() {
		return protocol.ErrUnknownTopicOrPartition
	}
	if r := i.MirroredTopic(t.ID); r != nil {
		return protocol.Reject(protocol.ErrPolicyViolation, fmt.Sprintf(
			"Topic %[1]s is a read-only copy in mirror %[2]s. Change it in the source, or run `jocko mirror promote %[2]s %[1]s`.", topic, r.Mirror))
	}
	return nil
}

// mirror applies a MirrorRecord. It retains the record's slices.
func (b *builder) mirror(r *protocol.MirrorRecord) {
	b.touched.mirrors = true
	if r.Id == (protocol.UUID{}) {
		b.image.mirrorsByName = b.image.mirrorsByName.Delete(r.Name)
	} else {
		b.image.mirrorsByName = b.image.mirrorsByName.Set(r.Name, new(*r))
	}
}

// mirroredTopic applies a MirroredTopicRecord. It retains the record's slices.
func (b *builder) mirroredTopic(r *protocol.MirroredTopicRecord) error {
	if !b.hasTopic(r.TopicId) {
		return unknownTopicError(r.TopicId)
	}
	b.touched.mirroredTopics = append(b.touched.mirroredTopics, r.TopicId)
	if r.Mirror == "" {
		b.image.mirroredTopics = b.image.mirroredTopics.Delete(r.TopicId)
	} else {
		b.image.mirroredTopics = b.image.mirroredTopics.Set(r.TopicId, new(*r))
	}
	return nil
}

func (i *Image) yieldMirrors(yield func(Record) bool) bool {
	return yieldValues(i.mirrorsByName, yield) && yieldValues(i.mirroredTopics, yield)
}

// diffMirrors reports whatever the images do not share as changed.
func diffMirrors(t *touched, a, b *Image) {
	t.mirrors = a.mirrorsByName != b.mirrorsByName && a.MirrorCount()+b.MirrorCount() > 0
	for topic := range b.Topics() {
		if a.MirroredTopic(topic.ID) != b.MirroredTopic(topic.ID) {
			t.mirroredTopics = append(t.mirroredTopics, topic.ID)
		}
	}
}
