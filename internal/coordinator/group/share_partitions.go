package group

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// sharePartitions tracks the partitions for which the share coordinator may hold state of a group. A partition is
// recorded before its state is created and until that is deleted, so an interrupted operation leaves no orphaned
// state. Modify only a clone.
type sharePartitions struct {
	initializing assignment
	initialized  assignment               // these have state
	deleting     map[protocol.UUID]bool   // topics
	names        map[protocol.UUID]string // of the topics above
}

// decodeSharePartitions decodes a record. A tombstone, for which v is nil, yields no partitions.
func decodeSharePartitions(v *protocol.ShareGroupStatePartitionMetadataValue) sharePartitions {
	s := sharePartitions{}.clone()
	if v == nil {
		return s
	}
	for _, t := range v.InitializingTopics {
		s.initializing.add(t.TopicId, t.Partitions)
		s.names[t.TopicId] = t.TopicName
	}
	for _, t := range v.InitializedTopics {
		s.initialized.add(t.TopicId, t.Partitions)
		s.names[t.TopicId] = t.TopicName
	}
	for _, t := range v.DeletingTopics {
		s.deleting[t.TopicId] = true
		s.names[t.TopicId] = t.TopicName
	}
	return s
}

// record returns the record that replaces all of the group's partitions with s.
func (s sharePartitions) record(group string) coordinator.Record {
	encode := func(a assignment) (out []protocol.ShareGroupStatePartitionMetadataValueTopicPartitionsInfo) {
		for _, id := range sortedTopics(a) {
			out = append(out, protocol.ShareGroupStatePartitionMetadataValueTopicPartitionsInfo{
				TopicId: id, TopicName: s.names[id], Partitions: a[id],
			})
		}
		return out
	}
	v := &protocol.ShareGroupStatePartitionMetadataValue{
		InitializingTopics: encode(s.initializing), InitializedTopics: encode(s.initialized),
	}
	for _, id := range sortedTopics(s.deleting) {
		v.DeletingTopics = append(v.DeletingTopics,
			protocol.ShareGroupStatePartitionMetadataValueTopicInfo{TopicId: id, TopicName: s.names[id]})
	}
	return coordinator.New(&protocol.ShareGroupStatePartitionMetadataKey{GroupId: group}, v)
}

// clone copies the maps. The slices in them are shared, because they are replaced and never modified.
func (s sharePartitions) clone() sharePartitions {
	next := sharePartitions{
		make(assignment), make(assignment), make(map[protocol.UUID]bool), make(map[protocol.UUID]string),
	}
	maps.Copy(next.initializing, s.initializing)
	maps.Copy(next.initialized, s.initialized)
	maps.Copy(next.deleting, s.deleting)
	maps.Copy(next.names, s.names)
	return next
}

func (s sharePartitions) has(topic protocol.UUID) bool {
	_, ok := s.names[topic]
	return ok
}

// assignable returns the partitions that have state, except those whose reset may still take effect.
func (s sharePartitions) assignable() assignment {
	out := maps.Clone(s.initialized)
	for topic, partitions := range s.initializing {
		delete(out, topic)
		out.add(topic, without(s.initialized[topic], partitions))
	}
	return out
}

// listResetting returns the partitions of a topic whose reset has begun but is not known to be complete.
func (s sharePartitions) listResetting(topic protocol.UUID) []int32 {
	return without(s.initializing[topic], without(s.initializing[topic], s.initialized[topic]))
}

// mayHaveState reports whether the share coordinator may hold state for a partition.
func (s sharePartitions) mayHaveState(topic protocol.UUID, partition int32) bool {
	_, initialized := slices.BinarySearch(s.initialized[topic], partition)
	_, initializing := slices.BinarySearch(s.initializing[topic], partition)
	return initialized || initializing || s.deleting[topic]
}

// beginInitialization records the intent to create state. It supersedes an unfinished deletion of the topic. A
// partition that is being reset is both initializing and initialized.
func (s sharePartitions) beginInitialization(topic protocol.UUID, name string, partitions []int32) {
	s.initializing.add(topic, partitions)
	s.names[topic] = name
	delete(s.deleting, topic)
}

// completeInitialization ignores a topic that was deleted in the meantime.
func (s sharePartitions) completeInitialization(topic protocol.UUID, partitions []int32) {
	if !s.has(topic) {
		return
	}
	s.initialized.add(topic, partitions)
	rest := without(s.initializing[topic], slices.Sorted(slices.Values(partitions)))
	delete(s.initializing, topic)
	s.initializing.add(topic, rest)
}

// beginDeletion records the intent to delete a topic's state. Its partitions can no longer be assigned.
func (s sharePartitions) beginDeletion(topic protocol.UUID) {
	delete(s.initializing, topic)
	delete(s.initialized, topic)
	s.deleting[topic] = true
}

// dropTopic removes a topic whose state is gone, or will be deleted by the share coordinator because the topic is.
func (s sharePartitions) dropTopic(topic protocol.UUID) {
	delete(s.initializing, topic)
	delete(s.initialized, topic)
	delete(s.deleting, topic)
	delete(s.names, topic)
}

// add adds partitions, in any order, to a topic. It does not modify the topic's previous slice.
func (a assignment) add(topic protocol.UUID, partitions []int32) {
	if len(partitions) > 0 {
		all := slices.Concat(a[topic], partitions)
		slices.Sort(all)
		a[topic] = slices.Compact(all)
	}
}

// without returns the partitions that are not in sorted.
func without(partitions, sorted []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(partitions), func(p int32) bool {
		_, found := slices.BinarySearch(sorted, p)
		return found
	})
}

// allPartitions returns the indexes of a topic's partitions.
func allPartitions(t *metadata.Topic) []int32 {
	out := make([]int32, len(t.Partitions))
	for i := range out {
		out[i] = int32(i)
	}
	return out
}

// purge returns the record that drops deleted topics, if the group has any. The share coordinator deletes their
// state on its own.
func (g *shareGroup) purge(deleted deletedTopics) []coordinator.Record {
	next := g.partitions.clone()
	for id := range deleted {
		next.dropTopic(id)
	}
	if len(next.names) == len(g.partitions.names) {
		return nil
	}
	return []coordinator.Record{next.record(g.groupID)}
}

// equal ignores names, which follow from the topic IDs.
func (s sharePartitions) equal(o sharePartitions) bool {
	return sameAssignment(s.initializing, o.initializing) && sameAssignment(s.initialized, o.initialized) &&
		maps.Equal(s.deleting, o.deleting)
}
