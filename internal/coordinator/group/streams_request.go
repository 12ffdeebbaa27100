package group

import (
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// StreamsHeartbeatResult is the result of StreamsGroupHeartbeat.
type StreamsHeartbeatResult struct {
	Response *protocol.StreamsGroupHeartbeatResponse
	// MissingTopics are the internal topics that the caller should create with the client's permissions. If there are
	// any, Response has the status StatusMissingInternalTopics. There are none for a member with an older topology
	// epoch: the group's topology is another client's, which must not borrow this member's permissions.
	MissingTopics []protocol.CreateTopicsRequestCreatableTopic
}

type streamsResponse = coordinator.Response[StreamsHeartbeatResult]

// StreamsGroupHeartbeat lets a member of a streams group join with its topology, report the tasks it owns, receive
// its assignment, and leave (KIP-1071). Problems with the topology's topics are statuses in the response, not errors.
//
// It rejects a heartbeat, without changing the group, with:
//   - INVALID_REQUEST or STREAMS_INVALID_TOPOLOGY, if the request is malformed or tries to change the topology
//   - GROUP_ID_NOT_FOUND or GROUP_MAX_SIZE_REACHED
//   - UNKNOWN_MEMBER_ID or FENCED_MEMBER_EPOCH, after which the member must rejoin with epoch 0
//   - UNRELEASED_INSTANCE_ID or FENCED_INSTANCE_ID, if another member has the instance ID
//   - TOPIC_AUTHORIZATION_FAILED, if a member with an older topology may not describe the topics of the group's
//
// Any other error is from coordinator.Do.
func (c *Coordinator) StreamsGroupHeartbeat(ctx context.Context, cl Client,
	req *protocol.StreamsGroupHeartbeatRequest,
) (_ StreamsHeartbeatResult, err error) {
	if err := checkStreamsHeartbeat(req); err != nil {
		return StreamsHeartbeatResult{}, err
	}
	if err := checkReportedTaskCount(req); err != nil {
		return StreamsHeartbeatResult{}, err
	}
	h := &streamsHeartbeat{req: req, client: cl}
	if req.Topology != nil {
		if h.topology, err = parseTopology(req.Topology); err != nil {
			return StreamsHeartbeatResult{}, err
		}
	}
	if req.ActiveTasks != nil {
		h.owned = decodeTasks(req.ActiveTasks, req.StandbyTasks, req.WarmupTasks)
	}
	return execute(ctx, c, req.GroupId, func(m *StateMachine, a *streamsResponse) ([]coordinator.Record, error) {
		if req.MemberEpoch < 0 {
			return m.leaveStreams(req, a)
		}
		h.m, h.img = m, m.options.Store.Image().Visible()
		if err := h.run(); err != nil {
			return nil, err
		}
		result := StreamsHeartbeatResult{Response: h.response()}
		if h.updated.topologyEpoch == h.topology.Epoch {
			result.MissingTopics = h.configuredTopology.topicsToCreate()
		}
		a.Set(result)
		return h.records, nil
	})
}

// checkStreamsHeartbeat performs the validation that does not depend on the group's state.
func checkStreamsHeartbeat(req *protocol.StreamsGroupHeartbeatRequest) error {
	if req.Topology != nil {
		for _, s := range req.Topology.Subtopologies {
			if len(s.SourceTopicRegex) > 0 {
				return invalid("Regular expressions for source topics are not supported yet.")
			}
		}
	}
	joins := req.MemberEpoch == 0
	switch {
	case blank(req.MemberId):
		return invalid("MemberId can't be empty.")
	case blank(req.GroupId):
		return invalid("GroupId can't be empty.")
	case isEmpty(req.InstanceId):
		return invalid("InstanceId can't be empty.")
	case isEmpty(req.RackId):
		return invalid("RackId can't be empty.")
	case joins:
		return checkStreamsJoin(req)
	case req.MemberEpoch == leaveStaticEpoch && req.InstanceId == nil:
		return invalid("InstanceId can't be null.")
	case req.MemberEpoch < leaveStaticEpoch:
		return invalid(fmt.Sprintf("MemberEpoch is %d, but must be greater than or equal to -2.", req.MemberEpoch))
	case (req.ActiveTasks == nil) != (req.StandbyTasks == nil), (req.ActiveTasks == nil) != (req.WarmupTasks == nil):
		return invalid("If one task-type is non-null, all must be non-null.")
	case req.Topology != nil:
		return invalid("Topology can only be provided when (re-)joining.")
	}
	return nil
}

// maxReportedTasks limits the owned tasks of a heartbeat, in all roles together, and each of its lists of task offsets.
// It bounds the heartbeat's memory and its work on the shard's goroutine.
const maxReportedTasks = 100_000

func checkReportedTaskCount(req *protocol.StreamsGroupHeartbeatRequest) error {
	owned := 0
	for _, lists := range [][]protocol.StreamsGroupHeartbeatRequestTaskIds{req.ActiveTasks, req.StandbyTasks, req.WarmupTasks} {
		for _, l := range lists {
			owned += len(l.Partitions)
		}
	}
	if n := max(owned, len(req.TaskOffsets), len(req.TaskEndOffsets)); n > maxReportedTasks {
		return invalid(fmt.Sprintf("The heartbeat reports %d tasks, but at most %d are allowed.", n, maxReportedTasks))
	}
	return nil
}

// checkStreamsJoin validates a heartbeat with epoch 0. Its task lists must be empty and not null, which would mean
// unchanged: a member that rejoins must have given up its tasks.
func checkStreamsJoin(req *protocol.StreamsGroupHeartbeatRequest) error {
	switch {
	case req.RebalanceTimeoutMs == -1:
		return invalid("RebalanceTimeoutMs must be provided in first request.")
	case req.ActiveTasks == nil || len(req.ActiveTasks) > 0:
		return invalid("ActiveTasks must be empty when (re-)joining.")
	case req.StandbyTasks == nil || len(req.StandbyTasks) > 0:
		return invalid("StandbyTasks must be empty when (re-)joining.")
	case req.WarmupTasks == nil || len(req.WarmupTasks) > 0:
		return invalid("WarmupTasks must be empty when (re-)joining.")
	case req.Topology == nil:
		return invalid("Topology must be non-null when (re-)joining.")
	}
	return nil
}

// leaveStreams handles the heartbeat of a leaving member. With epoch -2, a static member leaves temporarily and keeps
// its tasks until its session times out.
func (m *StateMachine) leaveStreams(req *protocol.StreamsGroupHeartbeatRequest,
	a *streamsResponse,
) (records []coordinator.Record, err error) {
	g, err := lookUp[*streamsGroup](m, req.GroupId, streamsKind)
	if err != nil {
		return nil, err
	}
	member, err := g.identify(sender{req.MemberId, req.InstanceId, req.MemberEpoch})
	if err != nil {
		return nil, err
	}
	if req.MemberEpoch == leaveStaticEpoch {
		next := *member
		next.epoch = leaveStaticEpoch
		next.assigned = make(assignedTasks, len(member.assigned))
		next.revoking = nil
		// Reset the assignment epochs, because the member that replaces this one starts again at epoch 0.
		for task, held := range member.assigned {
			next.assigned[task] = assignedTask{role: held.role}
		}
		records = []coordinator.Record{streamsCurrentRecord(g.groupID, &next)}
	} else if records, err = g.fence(m, member.id); err != nil {
		return nil, err
	}
	g.noteShutdownRequest(req)
	a.Set(StreamsHeartbeatResult{Response: &protocol.StreamsGroupHeartbeatResponse{
		MemberId: member.id, MemberEpoch: req.MemberEpoch, AcceptableRecoveryLag: -1, Status: []streamsStatus{},
	}})
	return records, nil
}

// noteShutdownRequest remembers the first member that requests the application's shutdown, until the group is empty.
func (g *streamsGroup) noteShutdownRequest(req *protocol.StreamsGroupHeartbeatRequest) {
	if req.ShutdownApplication && g.shutdownBy == "" {
		g.shutdownBy = req.MemberId
	}
}
