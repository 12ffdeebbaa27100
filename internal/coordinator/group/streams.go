package group

import (
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// streamsGroup is a group that uses the streams protocol (KIP-1071). Its members are the threads of a Kafka Streams
// application, and it assigns them the tasks of the application's topology.
type streamsGroup struct {
	membership[streamsMember, *streamsMember, tasks]
	topology *topology // nil only until the record of a new group is replayed
	// metadata is the last epoch record. Its ValidatedTopologyEpoch is -1 while the topology's topics are not ready.
	metadata   protocol.StreamsGroupMetadataValue
	taskOwners map[taskID][]taskOwner

	// Soft state.
	configuredTopology *configuredTopology    // of the topology under checkedImage
	taskOffsets        map[string]taskOffsets // by member
	endpointEpoch      int32                  // advances when the partitions of an endpoint change
	shutdownBy         string                 // member that requested the application's shutdown, or ""
}

// streamsMember is a member of a streams group. It is immutable; updates create a copy.
type streamsMember struct {
	baseMember
	topologyEpoch int32
	process       string // ID of the application instance
	endpoint      *protocol.StreamsGroupMemberMetadataValueEndpoint
	tags          []protocol.StreamsGroupMemberMetadataValueKeyValue // sorted by key

	assigned assignedTasks
	revoking assignedTasks // pending revocation
}

// taskOffsets holds the sums of changelog offsets that a member last reported: of its local state, and of the
// changelogs' ends.
type taskOffsets struct{ current, end map[taskID]int64 }

// taskOwner is a member that is assigned a task or has yet to revoke it.
type taskOwner struct {
	member *streamsMember
	role   role
}

var streamsGroupType = groupType{
	kind:           streamsKind,
	sessionTimeout: config.GroupStreamsSessionTimeoutMs, heartbeatInterval: config.GroupStreamsHeartbeatIntervalMs,
	assignmentInterval: config.GroupStreamsAssignmentIntervalMs, maxSize: config.GroupStreamsMaxSize,
	memberKey: streamsMemberKey, targetKey: streamsTargetKey, currentKey: streamsCurrentKey,
	assignmentEpochRecord: streamsAssignmentEpochRecord,
}

var streamsEncoder = memberEncoder[*streamsMember, tasks]{streamsMemberRecord, streamsCurrentRecord, streamsTargetRecord}

func newStreamsGroup(id string) *streamsGroup {
	g := &streamsGroup{taskOwners: make(map[taskID][]taskOwner), taskOffsets: make(map[string]taskOffsets)}
	g.metadata.Default()
	g.init(id, &streamsGroupType, &streamsEncoder, g.indexTasks)
	return g
}

// indexTasks adds a member to the owners of its tasks (delta 1) or removes it (delta -1).
func (g *streamsGroup) indexTasks(m *streamsMember, delta int) {
	for _, held := range [...]assignedTasks{m.assigned, m.revoking} {
		for task, h := range held {
			if delta > 0 {
				g.taskOwners[task] = append(g.taskOwners[task], taskOwner{m, h.role})
				continue
			}
			g.taskOwners[task] = slices.DeleteFunc(g.taskOwners[task], func(h taskOwner) bool { return h.member == m })
			if len(g.taskOwners[task]) == 0 {
				delete(g.taskOwners, task)
			}
		}
	}
}

// state implements group. A group with members is NotReady until a heartbeat has found all topics of its topology
// usable.
func (g *streamsGroup) state() string {
	if !g.empty() && (g.topology == nil || g.topology.Epoch != g.metadata.ValidatedTopologyEpoch) {
		return stateNotReady
	}
	return g.membership.state()
}

// subscribed implements group. Changelog topics do not count, because they have no committed offsets.
func (g *streamsGroup) subscribed(topic string) bool {
	return !g.empty() && g.topology != nil && g.topology.readers[topic] != nil
}

// checkCommit accepts a commit in an older epoch for the partitions of active tasks that the member has held since
// then, even while it revokes them. A transaction that spans a rebalance therefore commits unless its task moved.
func (g *streamsGroup) checkCommit(c committer) (partitionCheck, error) {
	m, err := g.checkCommitEpoch(c)
	if m == nil {
		return nil, err
	}
	stale := func(format string, args ...any) error {
		return protocol.Reject(protocol.ErrStaleMemberEpoch, fmt.Sprintf(format, args...))
	}
	return func(_ protocol.UUID, topic string, partition int32) error {
		if !g.subscribed(topic) {
			return stale("Topic %s is not in the topology.", topic)
		}
		task := taskID{g.topology.readers[topic].SubtopologyId, partition}
		held := m.assigned[task]
		if held.role != active {
			held = m.revoking[task]
		}
		switch {
		case held.role != active:
			return stale("Task %v is not assigned or pending revocation for member.", task)
		case c.epoch < held.epoch:
			return stale("Received member epoch %d is older than assignment epoch %d for task %v.", c.epoch, held.epoch,
				task)
		}
		return nil
	}, nil
}

// tombstones ends with the group's own, unlike Kafka: if compaction removed that first, the topology record would
// recreate the group.
func (g *streamsGroup) tombstones() []coordinator.Record {
	return append(g.membershipTombstones(g.memberIDs()),
		coordinator.Tombstone(&protocol.StreamsGroupTopologyKey{GroupId: g.groupID}),
		coordinator.Tombstone(&protocol.StreamsGroupMetadataKey{GroupId: g.groupID}))
}

// fence implements epochGroup. The topics belong to the topology and not to a member, so the metadata hash is
// unchanged.
func (g *streamsGroup) fence(m *StateMachine, member string) ([]coordinator.Record, error) {
	next := g.metadata
	next.Epoch = g.epoch + 1
	records := g.removalRecords([]*streamsMember{g.members[member]}, streamsGroupRecord(g.groupID, next))
	return records, m.sh.Check(records)
}
