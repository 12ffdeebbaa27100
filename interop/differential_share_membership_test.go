//go:build differential

package interop

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareMembershipScenarios cover the members of share groups and the administration of their offsets (KIP-932).
var shareMembershipScenarios = []scenario{
	{"sharers-life", sharersLifecycle},
	{"sharers-odd", sharersInvalidHeartbeats},
	{"sharers-offsets", sharersOffsets},
}

// shareMember is a runner's state for one member of a share group.
type shareMember struct {
	p     *runner
	id    string
	epoch int32
}

func (m *shareMember) heartbeatRequest(topics ...string) *kmsg.ShareGroupHeartbeatRequest {
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.GroupID, req.MemberID, req.MemberEpoch, req.SubscribedTopicNames = m.p.scoped("g"), m.id, m.epoch, topics
	return anyVersion(m.p, req)
}

func (m *shareMember) heartbeat(topics ...string) {
	if resp := request[*kmsg.ShareGroupHeartbeatResponse](m.p, m.heartbeatRequest(topics...)); resp.ErrorCode == 0 {
		m.epoch = resp.MemberEpoch
	}
}

// subscribe subscribes to topics of which one is new to the group, and waits for the assignment that follows their
// initialization.
func (m *shareMember) subscribe(topics ...string) {
	m.heartbeat(topics...)
	m.epoch = requestUntilReady(m.p, m.heartbeatRequest(), func(r *kmsg.ShareGroupHeartbeatResponse) bool {
		return r.Assignment != nil
	}).MemberEpoch
}

func (m *shareMember) leave() {
	m.epoch = -1
	m.heartbeat()
}

func (p *runner) describeShareGroups(groups ...string) {
	req := kmsg.NewPtrShareGroupDescribeRequest()
	req.GroupIDs, req.IncludeAuthorizedOperations = groups, p.rnd.IntN(2) == 0
	p.send(anyVersion(p, req))
}

// describeShareOffsets describes partition 0 of the topics, or all partitions if there are none.
func (p *runner) describeShareOffsets(topics ...string) {
	group := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: p.scoped("g")}
	for _, t := range topics {
		group.Topics = append(group.Topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: t, Partitions: []int32{0}})
	}
	p.send(anyVersion(p, &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{group}}))
}

func (p *runner) alterShareOffset(group, topic string, partition int32, offset int64) {
	p.send(&kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: offset}},
	}}})
}

func (p *runner) deleteShareOffsets(group string, topics ...string) {
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group}
	for _, t := range topics {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: t})
	}
	p.send(req)
}

func sharersLifecycle(p *runner) {
	group, a, b := p.scoped("g"), &shareMember{p: p, id: "a"}, &shareMember{p: p, id: "b"}
	a.subscribe("gamma", "unknown")
	b.heartbeat("gamma", "unknown")
	a.heartbeat()
	b.subscribe("alpha")
	p.describeShareGroups(group, p.scoped("none"), "")
	p.send(withVersion(p, p.listGroupsRequest(nil, []string{"share"}), 5, 5))
	p.describeShareOffsets()
	p.alterShareOffset(group, "alpha", 0, 0)
	p.deleteShareOffsets(group, "alpha")
	p.send(p.deleteGroupsRequest(group))
	a.leave()
	b.leave()
	p.describeShareGroups(group)

	// The ID is taken even while the group is empty.
	p.newMember(group).join()
	p.newConsumer(group).join("alpha")
	p.newStreamsMember("s", reading("0", "alpha")).join()
	p.send(p.simpleCommitRequest(group, "alpha", 0, 1))
	p.send(p.offsetDeleteRequest(group, "alpha", 0))
	p.readGroup(group)

	p.send(p.deleteGroupsRequest(group))
	p.describeShareGroups(group)
	p.describeShareOffsets()
}

func sharersInvalidHeartbeats(p *runner) {
	type heartbeat = *kmsg.ShareGroupHeartbeatRequest
	m := &shareMember{p: p, id: "a"}
	m.subscribe("gamma")
	p.send(p.simpleCommitRequest(p.scoped("simple"), "alpha", 0, 1))
	for _, change := range []func(heartbeat){
		func(r heartbeat) { r.MemberEpoch++ },
		func(r heartbeat) { r.MemberEpoch -= 2 },
		func(r heartbeat) { r.MemberEpoch = -2 },
		func(r heartbeat) { r.MemberEpoch = 0 },
		func(r heartbeat) { r.MemberEpoch, r.SubscribedTopicNames = 0, []string{"gamma"} },
		func(r heartbeat) { r.MemberID = "" },
		func(r heartbeat) { r.MemberID = "unknown" },
		func(r heartbeat) { r.MemberID = strings.Repeat("m", 37) },
		func(r heartbeat) { r.MemberID, r.MemberEpoch = "unknown", -1 },
		func(r heartbeat) { r.GroupID = "" },
		func(r heartbeat) { r.GroupID = p.scoped("none") },
		func(r heartbeat) {
			r.GroupID, r.MemberEpoch, r.SubscribedTopicNames = p.scoped("simple"), 0, []string{"gamma"}
		},
		func(r heartbeat) { r.RackID = kmsg.StringPtr("") },
		func(r heartbeat) { r.RackID = kmsg.StringPtr("rack") },
		func(r heartbeat) { r.SubscribedTopicNames = []string{} },
	} {
		req := m.heartbeatRequest()
		change(req)
		p.send(req)
	}
	p.describeShareGroups(p.scoped("g"), p.scoped("simple"))
}

func sharersOffsets(p *runner) {
	group := p.scoped("g")
	p.deleteShareOffsets(group, "alpha")
	p.describeShareOffsets("alpha", "unknown")
	sharePartition{p: p, partition: p.partition}.produce(3, 2)
	p.alterShareOffset(group, p.topic, p.partition, 2)
	p.alterShareOffset(group, "gamma", 0, 0)
	p.alterShareOffset(group, "gamma", 1, 0)
	p.alterShareOffset(group, "unknown", 0, 0)
	p.alterShareOffset("", "gamma", 0, 0)
	p.describeShareGroups(group)
	p.describeShareOffsets()
	p.deleteShareOffsets(group, "gamma", "alpha", "unknown")
	p.deleteShareOffsets("", "gamma")
	p.describeShareOffsets("gamma")
	p.describeShareOffsets()
	p.send(p.simpleCommitRequest(p.scoped("simple"), "alpha", 0, 1))
	p.alterShareOffset(p.scoped("simple"), "gamma", 0, 0)
	p.deleteShareOffsets(p.scoped("simple"), "gamma")
}
