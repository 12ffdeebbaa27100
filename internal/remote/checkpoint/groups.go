package checkpoint

import (
	"cmp"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// This file turns the groups that a cut has read into the positions of a checkpoint. Where a coordinator was unavailable, a group keeps
// the position that it has in the previous checkpoint. Its consumers then receive some records again after a restore, but skip none.

const flawNoShareOffsets = "a share coordinator was unavailable, so the start offsets of some share groups are older than the checkpoint"

// groupOffsets are positions by topic and group.
type groupOffsets map[metadata.TopicID]map[string][]archive.Offset

// add makes the group a reader of the topic, even without offsets. A restore starts a group at the oldest record where it has none.
func (g groupOffsets) add(topic metadata.TopicID, group string, offsets ...archive.Offset) {
	if g[topic] == nil {
		g[topic] = make(map[string][]archive.Offset)
	}
	g[topic][group] = append(g[topic][group], offsets...)
}

// listGroups returns the groups of the coordinators that have responded.
func (c *cut) listGroups() []group.Summary {
	return slices.Concat(slices.Collect(maps.Values(c.groups))...)
}

// lacksCoordinatorOf reports whether the group coordinator of a group has not responded.
func (c *cut) lacksCoordinatorOf(id string) bool {
	t := c.before.Topic(group.Topic)
	if t == nil {
		return false
	}
	_, hasResponded := c.groups[coordinator.PartitionFor(id, len(t.Partitions))]
	return !hasResponded
}

// listUnreadShareTopics returns the topics of the round in which the start offset of a share group could not be read.
func (c *cut) listUnreadShareTopics() (names []string) {
	for _, g := range c.listGroups() {
		for _, p := range g.SharePartitions {
			if t := c.img.TopicByID(p.TopicId); !p.IsRead && t != nil && c.round.selects(c.img, t) {
				names = append(names, t.Name)
			}
		}
	}
	return names
}

// checkShareGroups adds a flaw for each topic that lacks the start offset of a share group.
func (c *cut) checkShareGroups() {
	for _, name := range c.listUnreadShareTopics() {
		c.topicFlaws[name] = cmp.Or(c.topicFlaws[name], flawNoShareOffsets)
	}
}

// findOffsetsMs returns the checkpoint's archive.Checkpoint.OffsetsMs.
func (r *round) findOffsetsMs() int64 {
	t := r.cut.before.Topic(group.Topic)
	lacksGroupCoordinator := t != nil && len(r.cut.groups) < len(t.Partitions)
	if lacksGroupCoordinator || len(r.cut.listUnreadShareTopics()) > 0 {
		return r.previous.OffsetsMs
	}
	return r.checkpoint.CutMs
}

// listOffsets returns the committed offsets of all groups at the cut.
func (r *round) listOffsets() groupOffsets {
	offsets := r.inheritOffsets(func(t *archive.Topic) map[string][]archive.Offset { return t.Groups })
	for _, g := range r.cut.listGroups() {
		for _, o := range g.Offsets {
			id := o.TopicId // The name may be outdated, because the topic has just been hidden or shown.
			if t := r.cut.img.Topic(o.Topic); t != nil {
				id = cmp.Or(id, t.ID)
			}
			if o.CommittedOffset >= 0 {
				offsets.add(id, g.GroupId, archive.Offset{Partition: o.Partition, Offset: o.CommittedOffset, Metadata: []byte(o.Metadata)})
			}
		}
	}
	return offsets
}

// listShareOffsets returns the start offsets of all share groups at the cut.
func (r *round) listShareOffsets() groupOffsets {
	offsets := r.inheritOffsets(func(t *archive.Topic) map[string][]archive.Offset { return t.ShareGroups })
	previous := r.previous.TopicsByID()
	for _, g := range r.cut.listGroups() {
		for _, p := range g.SharePartitions {
			switch {
			case !p.IsRead:
				offsets.add(p.TopicId, g.GroupId, findShareOffset(previous[p.TopicId], g.GroupId, p.Partition)...)
			case p.StartOffset >= 0:
				offsets.add(p.TopicId, g.GroupId, archive.Offset{Partition: p.Partition, Offset: p.StartOffset})
			}
		}
	}
	return offsets
}

// findShareOffset returns the start offset that a share group has in a partition of a topic, or no offset. The topic may be nil.
func findShareOffset(t *archive.Topic, group string, partition int32) []archive.Offset {
	if t == nil {
		return nil
	}
	offsets := t.ShareGroups[group]
	if i := slices.IndexFunc(offsets, func(o archive.Offset) bool { return o.Partition == partition }); i >= 0 {
		return offsets[i : i+1]
	}
	return nil
}

// inheritOffsets returns the previous checkpoint's positions of the groups whose group coordinator has not responded. groupsOf selects
// the kind of group.
func (r *round) inheritOffsets(groupsOf func(*archive.Topic) map[string][]archive.Offset) groupOffsets {
	offsets := make(groupOffsets)
	for _, t := range r.previous.Topics {
		for id, earlier := range groupsOf(t) {
			if r.cut.lacksCoordinatorOf(id) {
				offsets.add(t.ID.UUID, id, earlier...)
			}
		}
	}
	return offsets
}
