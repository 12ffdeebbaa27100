package group

import (
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func (h *streamsHeartbeat) tasksChanged() bool {
	return !maps.Equal(h.member.assigned, h.updated.assigned)
}

// response builds the response. It includes the tasks if the member joined, if they changed, or if the request shows
// that an earlier response was lost.
func (h *streamsHeartbeat) response() *protocol.StreamsGroupHeartbeatResponse {
	resp := &protocol.StreamsGroupHeartbeatResponse{
		MemberId: h.updated.id, MemberEpoch: h.updated.epoch, HeartbeatIntervalMs: h.m.heartbeatIntervalMs(&h.g.groupEpochs),
		TaskOffsetIntervalMs:  int32(config.GroupStreamsTaskOffsetIntervalMs.In(h.config).Milliseconds()),
		AcceptableRecoveryLag: config.GroupStreamsAcceptableRecoveryLag.In(h.config),
		Status:                h.statuses(),
	}
	if h.req.MemberEpoch == 0 || h.tasksChanged() || h.owned != nil && !maps.Equal(h.owned, h.updated.assigned.roles()) {
		assigned := h.updated.assigned.roles()
		encode := encodeTasks[protocol.StreamsGroupHeartbeatResponseTaskIds]
		resp.ActiveTasks = encode(assigned, active)
		resp.StandbyTasks = encode(assigned, standby)
		resp.WarmupTasks = encode(assigned, warmup)
	}
	if h.g.endpointEpoch != h.req.EndpointInformationEpoch {
		resp.PartitionsByUserEndpoint = h.endpoints()
	}
	if h.m.groups[h.g.groupID] == group(h.g) { // a new group starts again at 0 when its records are replayed
		resp.EndpointInformationEpoch = h.g.endpointEpoch
	}
	return resp
}

// statuses returns all statuses. The result is not nil, which would mean unchanged.
func (h *streamsHeartbeat) statuses() []streamsStatus {
	if h.configuredTopology.notReadyStatus != nil {
		h.status = append(h.status, *h.configuredTopology.notReadyStatus)
	}
	if h.g.shutdownBy != "" {
		h.addStatus(statusShutdownApplication, "Streams group member %s encountered a fatal error and "+
			"requested a shutdown for the entire application.", h.g.shutdownBy)
	}
	missing := slices.DeleteFunc(config.GroupStreamsRackAwareAssignmentTags.In(h.config), func(key string) bool {
		return slices.ContainsFunc(h.updated.tags, func(tag clientTag) bool { return tag.Key == key })
	})
	if len(missing) > 0 && h.client.Version >= 1 {
		h.addStatus(statusMissingClientTags, "Missing required client tags for rack-aware standby assignment: [%s]. "+
			"Configure them via 'client.tag.<tagKey>' in your Streams config.", strings.Join(missing, ", "))
	}
	return append([]streamsStatus{}, h.status...)
}

// endpoints returns the partitions of each member that serves interactive queries.
func (h *streamsHeartbeat) endpoints() []protocol.StreamsGroupHeartbeatResponseEndpointToPartitions {
	out := []protocol.StreamsGroupHeartbeatResponseEndpointToPartitions{}
	add := func(m *streamsMember) {
		if m.endpoint == nil {
			return
		}
		assigned := m.assigned.roles()
		for task, r := range assigned {
			assigned[task] = min(r, standby) // a warm-up task serves queries like a standby
		}
		out = append(out, protocol.StreamsGroupHeartbeatResponseEndpointToPartitions{
			UserEndpoint:     protocol.StreamsGroupHeartbeatResponseEndpoint(*m.endpoint),
			ActivePartitions: h.partitionsOf(assigned, active), StandbyPartitions: h.partitionsOf(assigned, standby),
		})
	}
	for _, id := range h.g.memberIDs() {
		if id != h.g.storedID(&h.memberChange) {
			add(h.g.members[id])
		}
	}
	add(h.updated)
	return out
}

// partitionsOf returns the input partitions of the tasks that have a role.
func (h *streamsHeartbeat) partitionsOf(assigned tasks, r role) (out []protocol.StreamsGroupHeartbeatResponseTopicPartition) {
	count := partitionCounts(h.img)
	for _, l := range encodeTasks[taskList](assigned, r) {
		for _, topic := range h.topology.inputs[l.SubtopologyId] {
			// A subtopology has as many tasks as its largest input has partitions, so a smaller input lacks the last
			// ones.
			if n, _ := slices.BinarySearch(l.Partitions, count(topic)); n > 0 {
				out = append(out, protocol.StreamsGroupHeartbeatResponseTopicPartition{Topic: topic, Partitions: l.Partitions[:n]})
			}
		}
	}
	return out
}
