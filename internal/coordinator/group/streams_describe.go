package group

import (
	"cmp"
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// StreamsGroupDescribe describes a streams group. Internal topics have their derived partition counts once all topics
// are ready. It fails with GROUP_ID_NOT_FOUND if the group is missing or of another kind, or with an error from
// coordinator.Do.
func (c *Coordinator) StreamsGroupDescribe(ctx context.Context,
	id string,
) (protocol.StreamsGroupDescribeResponseDescribedGroup, error) {
	return view(ctx, c, id, func(m *StateMachine) (d protocol.StreamsGroupDescribeResponseDescribedGroup, err error) {
		g, err := lookUp[*streamsGroup](m, id, streamsKind)
		if err != nil {
			return d, err
		}
		d.GroupState = g.state()
		d.GroupEpoch = g.epoch
		d.AssignmentEpoch = g.assignmentEpoch
		d.AssignorName = orNil(config.StreamsAssignor(m.options.groupConfig(id)))
		if g.topology != nil {
			l := g.configuredTopology
			if l == nil { // no heartbeat since the group was loaded
				l, _ = g.topology.configureTopics(partitionCounts(m.options.Store.Image().Visible()))
			}
			d.Topology = g.topology.describe(l)
		}
		for _, id := range g.memberIDs() {
			d.Members = append(d.Members, g.members[id].describe(g.target[id], g.taskOffsets[id]))
		}
		return d, nil
	})
}

// describe describes the topology. l may be nil.
func (t *topology) describe(l *configuredTopology) *protocol.StreamsGroupDescribeResponseTopology {
	type topicInfo = protocol.StreamsGroupDescribeResponseTopicInfo
	describeTopics := func(topics []internalTopic) (out []topicInfo) {
		for _, topic := range topics {
			info := topicInfo{Name: topic.Name, Partitions: topic.Partitions, ReplicationFactor: topic.ReplicationFactor}
			if l != nil && l.notReadyStatus == nil {
				info.Partitions = l.partitions[topic.Name]
			}
			for _, c := range topic.TopicConfigs {
				info.TopicConfigs = append(info.TopicConfigs, protocol.StreamsGroupDescribeResponseKeyValue(c))
			}
			out = append(out, info)
		}
		slices.SortFunc(out, func(a, b topicInfo) int { return cmp.Compare(a.Name, b.Name) })
		return out
	}
	d := &protocol.StreamsGroupDescribeResponseTopology{
		Epoch: t.Epoch, Subtopologies: []protocol.StreamsGroupDescribeResponseSubtopology{},
	}
	for _, s := range t.Subtopologies {
		d.Subtopologies = append(d.Subtopologies, protocol.StreamsGroupDescribeResponseSubtopology{
			SubtopologyId: s.SubtopologyId, SourceTopics: sortedNames(s.SourceTopics),
			RepartitionSinkTopics:   sortedNames(s.RepartitionSinkTopics),
			StateChangelogTopics:    describeTopics(s.StateChangelogTopics),
			RepartitionSourceTopics: describeTopics(s.RepartitionSourceTopics),
		})
	}
	return d
}

func (m *streamsMember) describe(target tasks, offsets taskOffsets) protocol.StreamsGroupDescribeResponseMember {
	d := protocol.StreamsGroupDescribeResponseMember{
		MemberId: m.id, MemberEpoch: m.epoch, InstanceId: orNil(m.instance), RackId: orNil(m.rack),
		ClientId: m.clientID, ClientHost: m.clientHost, TopologyEpoch: m.topologyEpoch, ProcessId: m.process,
		UserEndpoint: (*protocol.StreamsGroupDescribeResponseEndpoint)(m.endpoint),
		TaskOffsets:  describeTaskOffsets(offsets.current), TaskEndOffsets: describeTaskOffsets(offsets.end),
		Assignment: describeTasks(m.assigned.roles()), TargetAssignment: describeTasks(target),
	}
	for _, tag := range m.tags {
		d.ClientTags = append(d.ClientTags, protocol.StreamsGroupDescribeResponseKeyValue(tag))
	}
	return d
}

func describeTasks(t tasks) protocol.StreamsGroupDescribeResponseAssignment {
	encode := encodeTasks[protocol.StreamsGroupDescribeResponseTaskIds]
	return protocol.StreamsGroupDescribeResponseAssignment{
		ActiveTasks: encode(t, active), StandbyTasks: encode(t, standby), WarmupTasks: encode(t, warmup),
	}
}

func describeTaskOffsets(offsets map[taskID]int64) (out []protocol.StreamsGroupDescribeResponseTaskOffset) {
	for _, task := range sortedTasks(offsets) {
		out = append(out, protocol.StreamsGroupDescribeResponseTaskOffset{
			SubtopologyId: task.subtopology, Partition: task.partition, Offset: offsets[task],
		})
	}
	return out
}
