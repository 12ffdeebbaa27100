//go:build differential

package interop

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// streamsScenarios cover streams groups (KIP-1071). They use topologies for which a balanced and sticky assignment is
// unique.
var streamsScenarios = []scenario{
	{"streams-life", streamsLifecycle},
	{"streams-odd", streamsInvalidHeartbeats},
	{"streams-topics", streamsInternalTopics},
	{"streams-two", streamsTwoMembers},
	{"streams-standby", streamsStandby},
	{"streams-static", streamsStatic},
	{"streams-types", streamsTypes},
}

type (
	subtopology      = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	copartitionGroup = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// streamsMember is a runner's state for one member of a streams group.
type streamsMember struct {
	p                    *runner
	group, id            string
	instance             *string
	endpoint             *kmsg.StreamsGroupHeartbeatRequestUserEndpoint
	topology             []subtopology
	epoch, endpointEpoch int32
	active, standby      []kmsg.TaskIDs
}

func (p *runner) newStreamsMember(id string, topology ...subtopology) *streamsMember {
	return &streamsMember{p: p, group: p.scoped("g"), id: id, topology: topology}
}

func reading(id string, topics ...string) subtopology {
	return subtopology{SubtopologyID: id, SourceTopics: topics}
}

// stateful gives s a state store whose changelog is beta, which exists and has one partition.
func stateful(s subtopology) subtopology {
	s.StateChangelogTopics = []kmsg.TopicInfo{{Topic: "beta"}}
	return s
}

func (m *streamsMember) heartbeatRequest() *kmsg.StreamsGroupHeartbeatRequest {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = m.group, m.id, m.epoch, m.instance
	req.EndpointInformationEpoch = m.endpointEpoch
	return anyVersion(m.p, req)
}

// ownedRequest builds a heartbeat that reports the last assignment as owned.
func (m *streamsMember) ownedRequest() *kmsg.StreamsGroupHeartbeatRequest {
	req, none := m.heartbeatRequest(), []kmsg.TaskIDs{}
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = append(none, m.active...), append(none, m.standby...), none
	return req
}

func (m *streamsMember) joinRequest() *kmsg.StreamsGroupHeartbeatRequest {
	m.epoch, m.active, m.standby = 0, nil, nil
	req := m.ownedRequest()
	req.RebalanceTimeoutMillis, req.ProcessID, req.UserEndpoint = 8_000, kmsg.StringPtr("process of "+m.id), m.endpoint
	req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: m.topology}
	return req
}

func (m *streamsMember) handleResponse(resp *kmsg.StreamsGroupHeartbeatResponse) {
	if resp.ErrorCode == 0 {
		m.epoch, m.endpointEpoch = resp.MemberEpoch, resp.EndpointInformationEpoch
	}
	if resp.ActiveTasks != nil {
		m.active, m.standby = resp.ActiveTasks, resp.StandbyTasks
	}
}

func (m *streamsMember) send(req *kmsg.StreamsGroupHeartbeatRequest) {
	m.handleResponse(request[*kmsg.StreamsGroupHeartbeatResponse](m.p, req))
}

func (m *streamsMember) join()      { m.send(m.joinRequest()) }
func (m *streamsMember) heartbeat() { m.send(m.heartbeatRequest()) }
func (m *streamsMember) ack()       { m.send(m.ownedRequest()) }

func (m *streamsMember) leave(epoch int32) {
	req := m.heartbeatRequest()
	req.MemberEpoch = epoch
	m.p.send(req)
}

func (m *streamsMember) commit(topic string, epoch int32) {
	req := m.p.simpleCommitRequest(m.group, topic, 0, 1)
	req.MemberID, req.Generation = m.id, epoch
	m.p.send(withVersion(m.p, req, 9, 10))
}

func (p *runner) describeStreams(groups ...string) {
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups, req.IncludeAuthorizedOperations = groups, p.rnd.IntN(2) == 0
	req.IncludeTopologyDescription = p.rnd.IntN(2) == 0
	p.send(anyVersion(p, req))
}

func streamsLifecycle(p *runner) {
	m := p.newStreamsMember("a", reading("0", "alpha", "gamma"), stateful(reading("1", "delta")))
	m.endpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "a", Port: 1}
	m.join()
	m.ack()
	req := m.heartbeatRequest()
	req.TaskOffsets = []kmsg.TaskOffset{{SubtopologyID: "1", Offset: 5}}
	req.TaskEndOffsets = []kmsg.TaskOffset{{SubtopologyID: "1", Offset: 9}}
	req.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: "z"}}
	req.EndpointInformationEpoch = 7
	m.send(req)
	p.describeStreams(m.group, p.scoped("none"), "")
	p.send(withVersion(p, p.listGroupsRequest([]string{"stable"}, []string{"Streams"}), 5, 5))
	m.commit("alpha", m.epoch)
	p.send(p.offsetDeleteRequest(m.group, "alpha", 0))
	p.send(p.deleteGroupsRequest(m.group))
	update := kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateRequest()
	update.Group, update.MemberID = m.group, m.id
	p.send(update)
	req = m.heartbeatRequest()
	req.ShutdownApplication = true
	m.send(req)
	m.leave(-1)
	p.describeStreams(m.group)
	p.readGroup(m.group)
	m.join()
	m.leave(-1)
	p.send(p.offsetDeleteRequest(m.group, "alpha", 0))
	p.send(p.deleteGroupsRequest(m.group))
	p.describeStreams(m.group)
}

func streamsInvalidHeartbeats(p *runner) {
	type heartbeat = *kmsg.StreamsGroupHeartbeatRequest
	with := func(topology ...subtopology) func(heartbeat) {
		return func(r heartbeat) { r.Topology.Subtopologies = topology }
	}
	repartition := []kmsg.TopicInfo{{Topic: "loop"}}
	for _, change := range []func(heartbeat){
		func(r heartbeat) { r.MemberID = "" },
		func(r heartbeat) { r.Group = "" },
		func(r heartbeat) { r.InstanceID = kmsg.StringPtr("") },
		func(r heartbeat) { r.RebalanceTimeoutMillis = -1 },
		func(r heartbeat) { r.Topology = nil },
		func(r heartbeat) { r.WarmupTasks = nil },
		func(r heartbeat) { r.MemberEpoch = 1 },
		func(r heartbeat) { r.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0"}} },
		with(reading("0", "__consumer_offsets")),
		with(reading("0", "a b")),
		with(reading("0")),
		with(subtopology{SubtopologyID: "0", SourceTopicRegex: []string{".*"}}),
		with(subtopology{SourceTopics: []string{"alpha"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "c", NumPartitions: 3}}}),
		with(subtopology{RepartitionSourceTopics: repartition}),
		with(subtopology{RepartitionSourceTopics: repartition, RepartitionSinkTopics: []string{"loop"}}),
	} {
		req := p.newStreamsMember("x", reading("0", "alpha")).joinRequest()
		change(req)
		p.send(req)
	}
	m := p.newStreamsMember("a", reading("0", "alpha"))
	m.heartbeatWithEpoch(1)
	req := m.joinRequest()
	req.Topology.Epoch = 1
	m.send(req)
	for _, change := range []func(heartbeat){
		func(r heartbeat) { r.MemberEpoch++ },
		func(r heartbeat) { r.MemberEpoch-- },
		func(r heartbeat) { r.MemberEpoch = -2 },
		func(r heartbeat) { r.MemberEpoch = -3 },
		func(r heartbeat) { r.MemberID = "unknown" },
		func(r heartbeat) { r.StandbyTasks = nil },
		func(r heartbeat) { r.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "9", Partitions: []int32{0}}} },
		func(r heartbeat) { r.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{3}}} },
		func(r heartbeat) { r.TaskOffsets = []kmsg.TaskOffset{{SubtopologyID: "0"}, {SubtopologyID: "0"}} },
	} {
		req := m.ownedRequest()
		change(req)
		p.send(req)
	}
	for epoch := int32(2); epoch > 0; epoch-- { // the topology cannot be updated
		req := p.newStreamsMember("b", reading("0", "gamma")).joinRequest()
		req.Topology.Epoch = epoch
		p.send(req)
	}
	p.describeStreams(m.group)
}

func (m *streamsMember) heartbeatWithEpoch(epoch int32) {
	req := m.ownedRequest()
	req.MemberEpoch = epoch
	m.p.send(req)
}

// streamsInternalTopics joins with topologies whose topics are missing or do not fit.
func streamsInternalTopics(p *runner) {
	join := func(name string, topology ...subtopology) *streamsMember {
		m := p.newStreamsMember("a", topology...)
		m.group = p.scoped(name)
		m.join()
		return m
	}
	both := reading("0", "alpha", "gamma")
	both.CopartitionGroups = []copartitionGroup{{SourceTopics: []int16{0, 1}}}
	p.describeStreams(join("missing", reading("0", "alpha", "m1", "m2", "m3", "m4")).group,
		join("copartitioned", both).group, join("changelog", stateful(reading("0", "alpha"))).group)

	// A repartition topic follows the topic it is copartitioned with rather than its writer.
	joined, fixed := p.scoped("joined"), p.scoped("fixed")
	first, second := reading("0", "gamma"), reading("1", "alpha")
	first.RepartitionSinkTopics = []string{joined, fixed}
	second.RepartitionSourceTopics = []kmsg.TopicInfo{{Topic: joined}}
	second.CopartitionGroups = []copartitionGroup{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}}
	second.StateChangelogTopics = []kmsg.TopicInfo{{
		Topic: p.scoped("store"), Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}},
	}}
	m := join("created", first, second, subtopology{
		SubtopologyID: "2", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: fixed, NumPartitions: 2, ReplicationFactor: 1}},
	})
	// Each heartbeat that sees some of the new topics bumps the epoch, so wait for all of them.
	topics := kmsg.NewPtrMetadataRequest()
	for _, name := range []string{joined, fixed, p.scoped("store")} {
		topics.Topics = append(topics.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	requestUntilReady(p, withVersion(p, topics, 9, 9), func(r *kmsg.MetadataResponse) bool {
		return !slices.ContainsFunc(r.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode != 0 })
	})
	m.handleResponse(requestUntilReady(p, m.heartbeatRequest(), func(r *kmsg.StreamsGroupHeartbeatResponse) bool {
		return len(r.Status) == 0
	}))
	p.describeStreams(m.group)
}

// streamsTwoMembers moves a task and commits in old epochs before, during and after its revocation.
func streamsTwoMembers(p *runner) {
	topology := []subtopology{stateful(reading("0", "gamma")), reading("1", "delta")}
	a, b := p.newStreamsMember("a", topology...), p.newStreamsMember("b", topology...)
	b.endpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "b", Port: 2}
	a.join()
	a.ack()
	first := a.epoch
	b.join()
	a.heartbeat()
	p.describeStreams(a.group)
	a.commit("delta", first)
	b.heartbeat()
	a.ack()
	b.heartbeat()
	for _, topic := range []string{"gamma", "delta", "alpha"} {
		a.commit(topic, first)
	}
	a.commit("gamma", first-1)
	a.commit("gamma", a.epoch+1)
	a.heartbeatWithEpoch(first) // the previous epoch
	p.describeStreams(a.group)
	b.leave(-1)
	a.heartbeat()
}

// streamsStandby adds a standby task and promotes it.
func streamsStandby(p *runner) {
	topology := stateful(reading("0", "gamma"))
	a, b := p.newStreamsMember("a", topology), p.newStreamsMember("b", topology)
	b.endpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "b", Port: 2}
	a.join()
	b.join()
	a.ack()
	for _, kv := range [][2]string{{"streams.num.standby.replicas", "2"}, {"streams.rack.aware.assignment.tags", "zone"}} {
		p.send(p.alterConfigRequest(a.group, kv[0], &kv[1], kmsg.IncrementalAlterConfigOpSet))
		epoch := b.epoch
		b.handleResponse(requestUntilReady(p, b.heartbeatRequest(), func(r *kmsg.StreamsGroupHeartbeatResponse) bool {
			return r.MemberEpoch > epoch
		}))
	}
	p.describeStreams(a.group)
	a.leave(-1)
	b.ack()
	p.describeStreams(a.group)
}

func streamsStatic(p *runner) {
	topology := reading("0", "alpha")
	a, next := p.newStreamsMember("a", topology), p.newStreamsMember("next", topology)
	a.instance, next.instance = kmsg.StringPtr("i"), kmsg.StringPtr("i")
	a.join()
	next.join()
	a.leave(-2)
	p.describeStreams(a.group)
	req := next.joinRequest()
	req.ProcessID = kmsg.StringPtr(oneOf(p, "process of a", "another process"))
	next.send(req)
	a.heartbeat()
	next.commit("alpha", 1)
	p.describeStreams(a.group)
	next.leave(-1)
	next.heartbeat()
}

// streamsTypes migrates a group from the classic protocol and back, which requires it to be empty.
func streamsTypes(p *runner) {
	m := p.newStreamsMember("a", reading("0", "alpha"))
	classic := p.newMember(m.group)
	classic.joinAndSync()
	m.join()
	p.describeStreams(m.group)
	classic.leave()
	p.send(p.simpleCommitRequest(m.group, "alpha", 0, 7))
	m.join()
	p.readGroup(m.group)
	p.newMember(m.group).join()
	p.newConsumer(m.group).join("alpha")
	p.send(p.simpleCommitRequest(m.group, "alpha", 0, 8))
	m.leave(-1)
	p.newConsumer(m.group).join("alpha")
	p.newMember(m.group).joinAndSync()
	p.readGroup(m.group)
}
