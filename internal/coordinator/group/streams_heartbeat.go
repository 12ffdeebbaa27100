package group

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"weak"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// streamsHeartbeat holds the state of one heartbeat while it is processed.
type streamsHeartbeat struct {
	m      *StateMachine
	g      *streamsGroup
	req    *protocol.StreamsGroupHeartbeatRequest
	client Client
	img    *metadata.Image
	config config.Lookup // of the group
	memberChange[*streamsMember]

	owned              tasks     // reported by the client, or nil
	topology           *topology // the request's, if any, until selectTopology replaces it with the group's
	configuredTopology *configuredTopology
	hash               int64 // of the topology's topics
	taskOffsets        taskOffsets
	status             []streamsStatus
}

// run updates the member, which may bump the group epoch, computes a new target assignment if one is due, and
// reconciles the member with its target.
func (h *streamsHeartbeat) run() (err error) {
	req := h.req
	h.g, h.records, err = groupToJoin(h.m, req.GroupId, streamsKind, req.MemberEpoch == 0, newStreamsGroup)
	if err != nil {
		return err
	}
	h.config = h.m.options.groupConfig(req.GroupId)
	if req.MemberEpoch == 0 {
		if err := h.g.checkSize(h.m.options, req.MemberId, orEmpty(req.InstanceId)); err != nil {
			return err
		}
	}
	from := sender{req.MemberId, req.InstanceId, req.MemberEpoch}
	if err := h.g.admit(&h.memberChange, from, h.ownsSubset); err != nil {
		return err
	}
	reassign := h.updateMember()
	for _, step := range []func() error{h.selectTopology, h.configureTopics, h.checkOwnedTasks, h.updateTaskOffsets} {
		if err := step(); err != nil {
			return err
		}
	}
	h.maybeBumpEpoch(reassign)
	before := h.updated
	if err := h.reconcile(); err != nil {
		return err
	}
	if err := h.m.sh.Check(h.records); err != nil {
		return err
	}
	h.updateSoftState(before)
	return nil
}

// ownsSubset reports whether the client listed its tasks and has only ones that are assigned to m. Its previous epoch
// is then acceptable, because it has merely missed a response (KIP-848).
func (h *streamsHeartbeat) ownsSubset(m *streamsMember) bool {
	for task, r := range h.owned {
		if m.assigned[task].role != r {
			return false
		}
	}
	return h.owned != nil
}

// updateMember applies the request to the member and reports whether the change calls for a new assignment. A static
// member may restart with another client ID or endpoint without causing one.
func (h *streamsHeartbeat) updateMember() (reassign bool) {
	req := h.req
	old := h.member
	next := *h.member
	next.update(h.client, req.InstanceId, req.RackId, req.RebalanceTimeoutMs)
	setIfPresent(&next.process, req.ProcessId)
	if req.Topology != nil {
		next.topologyEpoch = req.Topology.Epoch
	}
	// A null field means unchanged, except in a join, where it means that there is no endpoint.
	if req.UserEndpoint != nil || req.MemberEpoch == 0 {
		next.endpoint = (*protocol.StreamsGroupMemberMetadataValueEndpoint)(req.UserEndpoint)
	}
	if req.ClientTags != nil {
		next.tags = sortedTags(req.ClientTags)
	}
	h.updated = &next
	isNew := h.g.members[h.g.storedID(&h.memberChange)] == nil
	reassign = isNew || next.topologyEpoch != old.topologyEpoch ||
		next.rack != old.rack || next.process != old.process || !slices.Equal(next.tags, old.tags)
	if !reassign && next.sameClient(&old.baseMember) && next.sameEndpoint(old) {
		return false
	}
	h.records = append(h.records, streamsMemberRecord(h.g.groupID, h.updated))
	return reassign || req.InstanceId == nil
}

func (m *streamsMember) sameEndpoint(o *streamsMember) bool {
	return m.endpoint == o.endpoint || m.endpoint != nil && o.endpoint != nil && *m.endpoint == *o.endpoint
}

type clientTag = protocol.StreamsGroupMemberMetadataValueKeyValue

// sortedTags converts client tags and sorts them by key, so that a different order does not count as a change.
func sortedTags[T ~struct{ Key, Value string }](in []T) []clientTag {
	out := make([]clientTag, len(in))
	for i, tag := range in {
		out[i] = clientTag(tag)
	}
	slices.SortStableFunc(out, func(a, b clientTag) int { return cmp.Compare(a.Key, b.Key) })
	return out
}

// selectTopology stores the first member's topology. Later members must have the same one, or an older epoch and
// permission to describe the topics of the stored one, whose names the responses contain.
func (h *streamsHeartbeat) selectTopology() error {
	stored := h.g.topology
	switch {
	case stored == nil && h.topology == nil: // the first member's records were partially written
		return protocol.Reject(protocol.ErrFencedMemberEpoch, "The group has no topology. The member must rejoin.")
	case stored == nil:
		h.records = append(h.records, topologyRecord(h.g.groupID, h.topology))
		return nil
	case h.topology != nil && h.topology.Epoch >= stored.Epoch && !h.topology.equal(stored):
		return invalid("Topology updates are not supported yet.")
	case h.topology != nil && h.topology.Epoch < stored.Epoch && !h.canDescribeAll(stored.required):
		return protocol.Reject(protocol.ErrTopicAuthorizationFailed,
			"The group's topology uses topics that the client is not authorized to describe.")
	}
	h.topology = stored
	if h.updated.topologyEpoch < stored.Epoch {
		h.addStatus(statusStaleTopology, "The member's topology epoch %d is behind the group's topology epoch %d.",
			h.updated.topologyEpoch, stored.Epoch)
	}
	return nil
}

func (h *streamsHeartbeat) canDescribeAll(topics []string) bool {
	return h.client.CanDescribe == nil ||
		!slices.ContainsFunc(topics, func(topic string) bool { return !h.client.CanDescribe(h.img, topic) })
}

func (h *streamsHeartbeat) addStatus(code int8, format string, args ...any) {
	h.status = append(h.status, *newStatus(code, format, args...))
}

// configureTopics reuses the group's configured topology unless the topology's topics have changed.
func (h *streamsHeartbeat) configureTopics() (err error) {
	h.configuredTopology = h.g.configuredTopology
	h.hash = h.g.metadataHash
	if h.g.checkedImage.Value() != h.img {
		h.hash = h.m.topicHashes.hash(h.topology.required, h.img)
	}
	if h.configuredTopology == nil || h.hash != h.g.metadataHash {
		h.configuredTopology, err = h.topology.configureTopics(partitionCounts(h.img))
	}
	return err
}

// partitionCounts returns a function that gives a topic's partition count in img, or 0 if it does not exist.
func partitionCounts(img *metadata.Image) func(topic string) int32 {
	return func(name string) int32 {
		if t := img.Topic(name); t != nil {
			return int32(len(t.Partitions))
		}
		return 0
	}
}

// checkOwnedTasks rejects a heartbeat that reports a task outside the topology. While the topics are not ready, the
// number of tasks is unknown and any task passes.
func (h *streamsHeartbeat) checkOwnedTasks() error {
	if h.configuredTopology.notReadyStatus != nil {
		return nil
	}
	for _, task := range sortedTasks(h.owned) {
		switch n, ok := h.configuredTopology.tasks[task.subtopology]; {
		case !ok:
			return invalid(fmt.Sprintf("Subtopology %s does not exist in the topology.", task.subtopology))
		case !h.configuredTopology.has(task):
			return invalid(fmt.Sprintf("Task %d for subtopology %s is invalid. Number of tasks for this subtopology: %d",
				task.partition, task.subtopology, n))
		}
	}
	return nil
}

// updateTaskOffsets applies the reported task offsets. It keeps only those of existing tasks, which bounds their memory:
// a client also reports what earlier topologies left in its state directory.
func (h *streamsHeartbeat) updateTaskOffsets() error {
	h.taskOffsets = h.g.taskOffsets[h.updated.id]
	decode := func(into *map[taskID]int64, reported []protocol.StreamsGroupHeartbeatRequestTaskOffset) error {
		if reported == nil { // unchanged since the last heartbeat
			return nil
		}
		*into = make(map[taskID]int64) // the group keeps the old map if the heartbeat is rejected
		for _, o := range reported {
			task := taskID{o.SubtopologyId, o.Partition}
			if _, repeated := (*into)[task]; repeated {
				return invalid(fmt.Sprintf("Task offsets contain a duplicate entry for subtopology %s and partition %d.",
					task.subtopology, task.partition))
			}
			if h.configuredTopology.has(task) {
				(*into)[task] = o.Offset
			}
		}
		return nil
	}
	if err := decode(&h.taskOffsets.current, h.req.TaskOffsets); err != nil {
		return err
	}
	return decode(&h.taskOffsets.end, h.req.TaskEndOffsets)
}

// maybeBumpEpoch increments the group epoch if reassign is set, or if the topics or the assignment configs changed.
func (h *streamsHeartbeat) maybeBumpEpoch(reassign bool) {
	last := &h.g.metadata
	next := h.g.metadata
	next.MetadataHash = h.hash
	next.ValidatedTopologyEpoch = -1
	if h.configuredTopology.notReadyStatus == nil {
		next.ValidatedTopologyEpoch = h.topology.Epoch
	}
	next.LastAssignmentConfigs = []protocol.StreamsGroupMetadataValueLastAssignmentConfig{
		{Key: "num.standby.replicas", Value: strconv.Itoa(config.GroupStreamsNumStandbyReplicas.In(h.config))},
	}
	if tags := config.GroupStreamsRackAwareAssignmentTags.In(h.config); len(tags) > 0 {
		next.LastAssignmentConfigs = append(next.LastAssignmentConfigs, protocol.StreamsGroupMetadataValueLastAssignmentConfig{
			Key: "rack.aware.assignment.tags", Value: strings.Join(tags, ","),
		})
	}
	if reassign || next.MetadataHash != last.MetadataHash || next.ValidatedTopologyEpoch != last.ValidatedTopologyEpoch ||
		!slices.Equal(next.LastAssignmentConfigs, last.LastAssignmentConfigs) {
		h.epoch++
		next.Epoch = h.epoch
		h.records = append(h.records, streamsGroupRecord(h.g.groupID, next))
	}
}

// initialDelayTimer is armed while a group that was empty waits for more members before its first assignment.
func initialDelayTimer(group string) coordinator.TimerKey {
	return coordinator.TimerKey{Kind: "streams initial delay", ID: group}
}

// startsInitialDelay reports whether this is the first member of an empty group. The delay lets the application's other
// threads join, so that tasks are not assigned and immediately moved.
func (h *streamsHeartbeat) startsInitialDelay() bool {
	return h.g.empty() && config.GroupStreamsInitialRebalanceDelayMs.In(h.config) > 0
}

// reconcile moves the member toward its target assignment, first computing a new target if one is due.
func (h *streamsHeartbeat) reconcile() (err error) {
	r := taskReconciliation{
		member: h.updated, storedID: h.g.storedID(&h.memberChange), taskOwners: h.g.taskOwners, owned: h.owned,
	}
	if h.startsInitialDelay() || h.m.sh.Armed(initialDelayTimer(h.g.groupID)) {
		r.epoch = h.g.assignmentEpoch
		h.addStatus(statusAssignmentDelayed, "Assignment delayed due to the configured initial rebalance delay.")
	} else {
		r.epoch, r.target, err = h.g.resolveTarget(h.m, &h.memberChange, h.assign)
		if err != nil {
			return err
		}
		if r.epoch < h.epoch {
			h.addStatus(statusAssignmentDelayed, "Assignment delayed due to the configured assignment interval.")
		}
	}
	next, err := r.next()
	if err == nil && !next.sameState(h.updated) {
		h.updated = next
		h.records = append(h.records, streamsCurrentRecord(h.g.groupID, next))
	}
	return err
}

// assign computes the target assignment. It is empty while the topics are not ready.
func (h *streamsHeartbeat) assign(members []*streamsMember, previous []tasks) ([]memberTarget[tasks], error) {
	in := taskAssignorInput{standbys: config.GroupStreamsNumStandbyReplicas.In(h.config)}
	for i, m := range members {
		offsets := h.g.taskOffsets[m.id]
		if m == h.updated { // its offsets are not stored yet
			offsets = h.taskOffsets
		}
		in.members = append(in.members, taskAssignorMember{m.process, previous[i], offsets.current})
	}
	for _, s := range h.topology.Subtopologies {
		list := &in.stateless
		if len(s.StateChangelogTopics) > 0 {
			list = &in.stateful
		}
		for p := range h.configuredTopology.tasks[s.SubtopologyId] {
			*list = append(*list, taskID{s.SubtopologyId, p})
		}
	}
	return assignSticky(&in), nil
}

// updateSoftState updates timers and other soft state once the heartbeat can no longer be rejected. before is the
// member prior to reconciliation.
func (h *streamsHeartbeat) updateSoftState(before *streamsMember) {
	g, m := h.g, h.m
	g.checkedImage = weak.Make(h.img)
	g.configuredTopology = h.configuredTopology
	g.taskOffsets[h.updated.id] = h.taskOffsets
	g.noteShutdownRequest(h.req)
	if !h.updated.sameEndpoint(h.member) || h.updated.endpoint != nil && h.tasksChanged() {
		g.endpointEpoch++
	}
	m.touch(g.groupID, h.updated.id, m.sessionTimeout(g))
	if h.updated != before {
		m.scheduleRevocationTimeout(g.groupID, &h.updated.baseMember)
	}
	if id := g.groupID; h.startsInitialDelay() && !m.sh.Armed(initialDelayTimer(id)) {
		m.sh.After(initialDelayTimer(id), config.GroupStreamsInitialRebalanceDelayMs.In(h.config),
			func() ([]coordinator.Record, error) { return m.assignAfterInitialDelay(id) })
	}
}

// assignAfterInitialDelay computes a group's first target assignment. If the topics have changed since the last
// heartbeat, it leaves that to the next one.
func (m *StateMachine) assignAfterInitialDelay(id string) ([]coordinator.Record, error) {
	g, ok := m.groups[id].(*streamsGroup)
	if !ok || g.empty() || g.topology == nil {
		return nil, nil
	}
	h := streamsHeartbeat{m: m, g: g, img: m.options.Store.Image().Visible(), config: m.options.groupConfig(id), topology: g.topology}
	if err := h.configureTopics(); err != nil || h.hash != g.metadataHash {
		return nil, err
	}
	member := g.members[g.memberIDs()[0]] // any member, unchanged
	h.member = member
	h.updated = member
	h.epoch = g.epoch
	h.taskOffsets = g.taskOffsets[member.id]
	_, _, err := g.resolveTarget(m, &h.memberChange, h.assign)
	return h.records, err
}
