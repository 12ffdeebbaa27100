package metadata

import (
	"fmt"
	"iter"
	"strings"

	"github.com/benbjohnson/immutable"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A hidden topic is replicated, led and uploaded like any other, but does not exist for clients (decision 0086). It is either a deleted
// topic that the backup has not saved yet, or a restored topic that has not replaced its namesake yet. Its Topic.Name is a HiddenName,
// so the name that clients know is free for another topic.

// hiddenSeparator is in every hidden name, and in no name that CheckTopicName accepts.
const hiddenSeparator = "~"

// HiddenName returns the name that a topic has while it is hidden, such as orders~lcsnJH-mRFKymjplAAAACQ.
func HiddenName(name string, id TopicID) string {
	suffix := hiddenSeparator + id.String()
	return name[:min(len(name), maxTopicName-len(suffix))] + suffix
}

// IsHiddenName reports whether a name is a result of HiddenName.
func IsHiddenName(name string) bool { return strings.Contains(name, hiddenSeparator) }

// IsHidden reports whether the topic is hidden.
func (t *Topic) IsHidden() bool { return IsHiddenName(t.Name) }

// hiddenTopics holds the record that has last described each hidden topic.
type hiddenTopics struct {
	hidden *immutable.SortedMap[TopicID, *protocol.HiddenTopicRecord]
	// omitsHidden is set in a result of Visible, and visible caches that result in a published image.
	omitsHidden bool
	visible     *Image
}

func emptyHiddenTopics() hiddenTopics {
	return hiddenTopics{hidden: immutable.NewSortedMap[TopicID, *protocol.HiddenTopicRecord](idComparer{})}
}

// Visible returns the image as clients may see it: Topic, TopicByID, Topics and the counts omit the hidden topics. The result must
// not be passed to Apply.
func (i *Image) Visible() *Image {
	switch {
	case i.visible != nil:
		return i.visible
	case i.omitsHidden, i.hidden.Len() == 0:
		return i
	}
	visible := *i
	visible.omitsHidden = true
	for r := range i.HiddenTopics() {
		visible.partitions -= len(i.TopicByID(r.TopicId).Partitions)
	}
	return &visible
}

// show returns a topic, which may be nil, unless the image omits it.
func (i *Image) show(t *Topic) *Topic {
	if i.omitsHidden && t != nil && t.IsHidden() {
		return nil
	}
	return t
}

// Hidden returns the record of a hidden topic, or nil for any other topic. The caller must not modify the record.
func (i *Image) Hidden(id TopicID) *protocol.HiddenTopicRecord {
	r, _ := i.hidden.Get(id)
	return r
}

// HiddenTopics yields the records of all hidden topics, in topic ID order.
func (i *Image) HiddenTopics() iter.Seq[*protocol.HiddenTopicRecord] { return values(i.hidden) }

// IsDeleted reports whether a topic was deleted, and waits for the backup.
func (i *Image) IsDeleted(id TopicID) bool {
	r := i.Hidden(id)
	return r != nil && r.State == protocol.HiddenDeleted
}

// DeletedTopics yields the records of the topics for which IsDeleted holds.
func (i *Image) DeletedTopics() iter.Seq[*protocol.HiddenTopicRecord] {
	return func(yield func(*protocol.HiddenTopicRecord) bool) {
		for r := range i.HiddenTopics() {
			if r.State == protocol.HiddenDeleted && !yield(r) {
				return
			}
		}
	}
}

// Replacement returns the record of the hidden topic that is being restored in order to take a name, or nil.
func (i *Image) Replacement(name string) *protocol.HiddenTopicRecord {
	for r := range i.HiddenTopics() {
		if r.State == protocol.HiddenReplacement && r.Name == name {
			return r
		}
	}
	return nil
}

// KnownName returns the name by which users know a topic, even if the topic is hidden.
func (i *Image) KnownName(t *Topic) string {
	if r := i.Hidden(t.ID); r != nil {
		return r.Name
	}
	return t.Name
}

// hiddenTopic applies a HiddenTopicRecord.
func (b *builder) hiddenTopic(r *protocol.HiddenTopicRecord) error {
	t := b.findTopic(r.TopicId)
	if t == nil {
		return unknownTopicError(r.TopicId)
	}
	b.touched.hidden = true
	name := r.Name
	if r.State == protocol.HiddenNone {
		b.image.hidden = b.image.hidden.Delete(r.TopicId)
	} else {
		name = HiddenName(r.Name, r.TopicId)
		b.image.hidden = b.image.hidden.Set(r.TopicId, new(*r))
	}
	if r.State == protocol.HiddenDeleted {
		b.image.mirroredTopics = b.image.mirroredTopics.Delete(r.TopicId)
	}
	if t.Name == name {
		return nil
	}
	return b.rename(r.TopicId, name)
}

// rename gives a topic and its configs another name. The replicas then reopen their logs, so each partition begins a new leader epoch.
func (b *builder) rename(id TopicID, name string) error {
	if b.created[name] || b.image.Topic(name) != nil {
		return fmt.Errorf("topic %s exists", name)
	}
	t, err := b.edit(id)
	if err != nil {
		return err
	}
	for key, value := range b.image.Config(Resource{TopicResource, t.Name}) {
		b.config(&protocol.ConfigRecord{ResourceType: TopicResource, ResourceName: name, Name: key, Value: &value})
	}
	b.releaseName(t.Name)
	t.Name = name
	b.created[name] = true
	for i, p := range t.Partitions {
		next := *p
		next.LeaderEpoch++
		next.PartitionEpoch++
		t.Partitions[i] = &next
	}
	return nil
}
