//go:build differential

package interop

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// classicMember is a runner's state for one member of a classic group.
type classicMember struct {
	p          *runner
	group, id  string
	instance   *string
	generation int32
	rebalance  int32 // ms
	session    int32 // ms
	protocols  []kmsg.JoinGroupRequestProtocol
}

// newMember returns a member that has not joined yet. Its timeouts outlast a scenario.
func (p *runner) newMember(group string) *classicMember {
	return &classicMember{
		p: p, group: group, generation: -1, rebalance: 8_000, session: 30_000,
		protocols: protocolsOf(subscription("alpha"), "range", "roundrobin"),
	}
}

func (p *runner) newStatic(group, instance string) *classicMember {
	m := p.newMember(group)
	m.instance = &instance
	return m
}

func protocolsOf(metadata []byte, names ...string) []kmsg.JoinGroupRequestProtocol {
	var out []kmsg.JoinGroupRequestProtocol
	for _, name := range names {
		protocol := kmsg.NewJoinGroupRequestProtocol()
		protocol.Name, protocol.Metadata = name, metadata
		out = append(out, protocol)
	}
	return out
}

// subscription is a consumer's metadata in JoinGroup.
func subscription(topics ...string) []byte {
	meta := kmsg.NewConsumerMemberMetadata()
	meta.Version, meta.Topics = 1, topics
	return meta.AppendTo(nil)
}

// assignment is a consumer's assignment in SyncGroup.
func assignment(topic string, partitions ...int32) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	t := kmsg.NewConsumerMemberAssignmentTopic()
	t.Topic, t.Partitions = topic, partitions
	a.Topics = append(a.Topics, t)
	return a.AppendTo(nil)
}

// joinRequest builds the member's JoinGroup at a random version that supports its fields.
func (m *classicMember) joinRequest() *kmsg.JoinGroupRequest {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.MemberID, req.InstanceID = m.group, m.id, m.instance
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = m.session, m.rebalance
	req.ProtocolType, req.Protocols = "consumer", m.protocols
	if m.instance != nil {
		return withVersion(m.p, req, 5, 9)
	}
	return withVersion(m.p, req, 1, 9)
}

// join joins the group, repeating the request after MEMBER_ID_REQUIRED.
func (m *classicMember) join() *kmsg.JoinGroupResponse {
	resp := request[*kmsg.JoinGroupResponse](m.p, m.joinRequest())
	m.handleJoinResponse(resp)
	if resp.ErrorCode == 79 {
		retry := m.joinRequest()
		retry.Version = max(retry.Version, 4)
		resp = request[*kmsg.JoinGroupResponse](m.p, retry)
		m.handleJoinResponse(resp)
	}
	return resp
}

// beginJoin obtains a member ID if necessary and starts a join that waits for other members.
func (m *classicMember) beginJoin() *pendingRequest {
	req := m.joinRequest()
	if m.id == "" && m.instance == nil {
		req.Version = max(req.Version, 4)
		m.handleJoinResponse(request[*kmsg.JoinGroupResponse](m.p, req))
		retry := m.joinRequest()
		retry.Version = req.Version
		return m.p.begin(retry)
	}
	return m.p.begin(req)
}

func (m *classicMember) handleJoinResponse(resp *kmsg.JoinGroupResponse) *kmsg.JoinGroupResponse {
	if resp.ErrorCode == 79 || resp.ErrorCode == 0 {
		m.id = resp.MemberID
	}
	if resp.ErrorCode == 0 {
		m.generation = resp.Generation
	}
	return resp
}

// syncRequest builds the member's SyncGroup. A leader passes the assignments of all members.
func (m *classicMember) syncRequest(to map[string][]byte) *kmsg.SyncGroupRequest {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.MemberID, req.Generation, req.InstanceID = m.group, m.id, m.generation,
		m.instance
	req.ProtocolType, req.Protocol = kmsg.StringPtr("consumer"), kmsg.StringPtr("range")
	for id, a := range to {
		ga := kmsg.NewSyncGroupRequestGroupAssignment()
		ga.MemberID, ga.MemberAssignment = id, a
		req.GroupAssignment = append(req.GroupAssignment, ga)
	}
	if m.instance != nil {
		return withVersion(m.p, req, 3, 5)
	}
	return anyVersion(m.p, req)
}

// syncAll syncs a single-member group, assigning all partitions to the member.
func (m *classicMember) syncAll() {
	m.p.send(m.syncRequest(map[string][]byte{m.id: assignment("alpha", 0, 1, 2)}))
}

// joinAndSync makes the member the only member of a stable group.
func (m *classicMember) joinAndSync() {
	m.join()
	m.syncAll()
}

func (m *classicMember) heartbeatRequest() *kmsg.HeartbeatRequest {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID, req.Generation, req.InstanceID = m.group, m.id, m.generation,
		m.instance
	if m.instance != nil {
		return withVersion(m.p, req, 3, 4)
	}
	return anyVersion(m.p, req)
}

func (m *classicMember) heartbeat() { m.p.send(m.heartbeatRequest()) }

// heartbeatUntilRebalance sends heartbeats until one returns REBALANCE_IN_PROGRESS.
func (m *classicMember) heartbeatUntilRebalance() {
	requestUntilReady(m.p, m.heartbeatRequest(), func(r *kmsg.HeartbeatResponse) bool { return r.ErrorCode == 27 })
}

func (m *classicMember) leaveRequest() *kmsg.LeaveGroupRequest {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = m.group, m.id
	one := kmsg.NewLeaveGroupRequestMember()
	one.MemberID, one.InstanceID = m.id, m.instance
	req.Members = append(req.Members, one)
	if m.instance != nil {
		return withVersion(m.p, req, 3, 5)
	}
	return anyVersion(m.p, req)
}

func (m *classicMember) leave() { m.p.send(m.leaveRequest()) }

// commitRequest builds the member's commit of one offset.
func (m *classicMember) commitRequest(topic string, partition int32,
	offset int64,
) *kmsg.OffsetCommitRequest {
	req := m.p.simpleCommitRequest(m.group, topic, partition, offset)
	req.MemberID, req.Generation, req.InstanceID = m.id, m.generation, m.instance
	if m.instance != nil {
		return withVersion(m.p, req, 7, 10)
	}
	return req
}

// simpleCommitRequest builds a non-member commit of one offset.
func (p *runner) simpleCommitRequest(group, topic string, partition int32,
	offset int64,
) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation, req.RetentionTimeMillis = group, -1, -1
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic, t.TopicID = topic, p.topicID(topic)
	op := kmsg.NewOffsetCommitRequestTopicPartition()
	op.Partition, op.Offset, op.LeaderEpoch = partition, offset, oneOf[int32](p, -1, 0, 5)
	op.Metadata = oneOf(p, nil, kmsg.StringPtr(""), kmsg.StringPtr("some text"))
	t.Partitions = append(t.Partitions, op)
	req.Topics = append(req.Topics, t)
	return anyVersion(p, req)
}

// topicID returns the broker's ID for a topic, or an unused ID if the topic is unknown.
func (p *runner) topicID(topic string) [16]byte {
	if id, known := p.s.ids[topic]; known {
		return id
	}
	return [16]byte{0xde, 0xad, 0xbe, 0xef, 3}
}

// offsetFetchRequest builds a request for a group's committed offsets in partitions 0 to 2 of the given topics, or
// for all offsets if no topic is given.
func (p *runner) offsetFetchRequest(group string, stable bool, topics ...string) *kmsg.OffsetFetchRequest {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.RequireStable = group, stable
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.MemberEpoch = group, -1
	for _, topic := range topics {
		t := kmsg.NewOffsetFetchRequestTopic()
		t.Topic, t.Partitions = topic, []int32{0, 1, 2}
		req.Topics = append(req.Topics, t)
		gt := kmsg.NewOffsetFetchRequestGroupTopic()
		gt.Topic, gt.TopicID, gt.Partitions = topic, p.topicID(topic), t.Partitions
		g.Topics = append(g.Topics, gt)
	}
	req.Groups = append(req.Groups, g)
	if len(topics) == 0 {
		return withVersion(p, req, 2, 10) // before version 2, null means no topics
	}
	return anyVersion(p, req)
}

// readGroup reads a group's members and offsets.
func (p *runner) readGroup(group string) {
	p.send(p.describeGroupsRequest(group))
	p.send(p.offsetFetchRequest(group, false))
}

func (p *runner) describeGroupsRequest(groups ...string) *kmsg.DescribeGroupsRequest {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = groups
	return anyVersion(p, req)
}

func (p *runner) deleteGroupsRequest(groups ...string) *kmsg.DeleteGroupsRequest {
	req := kmsg.NewPtrDeleteGroupsRequest()
	req.Groups = groups
	return anyVersion(p, req)
}

func (p *runner) listGroupsRequest(states, types []string) *kmsg.ListGroupsRequest {
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter, req.TypesFilter = states, types
	return anyVersion(p, req)
}
