//go:build differential

package interop

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// consumerScenarios cover consumer groups, whose coordinator computes the assignment (KIP-848).
var consumerScenarios = []scenario{
	{"consumer-life", consumerLifecycle},
	{"consumer-epochs", consumerEpochs},
	{"consumer-odd", consumerInvalidHeartbeats},
	{"consumer-regex", consumerRegex},
	{"consumer-two", consumerTwoMembers},
	{"consumer-static", consumerStatic},
	{"consumer-offsets", consumerOffsets},
	{"consumer-full", consumerGroupFull},
	{"consumer-enormous", consumerLargeSubscription},
	{"consumer-expired", consumerExpired},
	{"upgrade", consumerUpgrade},
	{"mixed", consumerMixed},
	{"types", consumerTypes},
}

// consumer is a runner's state for one member of a consumer group.
type consumer struct {
	p         *runner
	group, id string
	instance  *string
	epoch     int32
	owned     []kmsg.ConsumerGroupHeartbeatRequestTopic
	assignor  *string
}

// newConsumer returns a member that has not joined yet. From version 1 on, members generate their own IDs, so both
// brokers see the same one.
func (p *runner) newConsumer(group string) *consumer {
	var id [16]byte
	for i := range id {
		id[i] = byte(p.rnd.Uint32())
	}
	return &consumer{p: p, group: group, id: base64.RawURLEncoding.EncodeToString(id[:])}
}

// heartbeatRequest builds a heartbeat that changes nothing.
func (c *consumer) heartbeatRequest() *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = c.group, c.id, c.epoch, c.instance
	req.RebalanceTimeoutMillis = -1
	return anyVersion(c.p, req)
}

// fullHeartbeatRequest builds a heartbeat with all fields set, like a member's first.
func (c *consumer) fullHeartbeatRequest(topics ...string) *kmsg.ConsumerGroupHeartbeatRequest {
	req := c.heartbeatRequest()
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.ServerAssignor = 8_000, topics,
		c.assignor
	req.Topics = c.owned
	if req.Topics == nil {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	return req
}

func (c *consumer) handleResponse(resp *kmsg.ConsumerGroupHeartbeatResponse) *kmsg.ConsumerGroupHeartbeatResponse {
	if resp.ErrorCode != 0 {
		return resp
	}
	c.epoch = resp.MemberEpoch
	if resp.MemberID != nil {
		c.id = *resp.MemberID
	}
	if resp.Assignment != nil {
		c.owned = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range resp.Assignment.Topics {
			o := kmsg.NewConsumerGroupHeartbeatRequestTopic()
			o.TopicID, o.Partitions = t.TopicID, t.Partitions
			c.owned = append(c.owned, o)
		}
	}
	return resp
}

func (c *consumer) send(req *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
	return c.handleResponse(request[*kmsg.ConsumerGroupHeartbeatResponse](c.p, req))
}

// join joins the group. At version 0, the broker generates the member ID if it is empty.
func (c *consumer) join(topics ...string) {
	req := c.fullHeartbeatRequest(topics...)
	if req.Version == 0 && c.p.rnd.IntN(2) == 0 {
		req.MemberID = ""
	}
	c.send(req)
}

func (c *consumer) heartbeat() { c.send(c.heartbeatRequest()) }

// ackAssignment reports the member's owned partitions to the coordinator.
func (c *consumer) ackAssignment() {
	req := c.heartbeatRequest()
	req.Topics = c.owned
	c.send(req)
}

// leave sends epoch -1, or -2 for a static member that will rejoin.
func (c *consumer) leave(epoch int32) {
	req := c.heartbeatRequest()
	req.MemberEpoch = epoch
	c.p.send(req)
}

func (p *runner) consumerGroupDescribeRequest(groups ...string) *kmsg.ConsumerGroupDescribeRequest {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = groups
	return anyVersion(p, req)
}

// readConsumerGroup reads a consumer group's members and offsets.
func (p *runner) readConsumerGroup(group string) {
	p.send(p.consumerGroupDescribeRequest(group))
	p.send(p.offsetFetchRequest(group, false))
}

func consumerLifecycle(p *runner) {
	c := p.newConsumer(p.scoped("g"))
	c.assignor = oneOf(p, nil, kmsg.StringPtr("uniform"), kmsg.StringPtr("range"))
	c.join("alpha")
	c.ackAssignment()
	c.heartbeat()
	p.send(p.consumerGroupDescribeRequest(c.group))
	p.send(c.commitRequest("alpha", 1, 5))
	p.send(p.offsetFetchRequest(c.group, true, "alpha"))
	more := c.heartbeatRequest()
	more.SubscribedTopicNames = []string{"alpha", "beta"}
	c.send(more)
	c.ackAssignment()
	p.send(p.consumerGroupDescribeRequest(c.group))
	less := c.heartbeatRequest()
	less.SubscribedTopicNames = []string{"beta"}
	c.send(less)
	c.ackAssignment()
	c.heartbeat()
	p.readConsumerGroup(c.group)
	p.send(p.describeGroupsRequest(c.group))
	c.leave(-1)
	c.heartbeat()
	p.readConsumerGroup(c.group)
	p.send(p.deleteGroupsRequest(c.group))
	p.readConsumerGroup(c.group)
}

// commitRequest builds the member's commit of one offset.
func (c *consumer) commitRequest(topic string, partition int32,
	offset int64,
) *kmsg.OffsetCommitRequest {
	req := c.p.simpleCommitRequest(c.group, topic, partition, offset)
	req.MemberID, req.Generation, req.InstanceID = c.id, c.epoch, c.instance
	return req
}

// consumerEpochs sends heartbeats and commits with various wrong epochs.
func consumerEpochs(p *runner) {
	c := p.newConsumer(p.scoped("g"))
	c.join("alpha")
	c.ackAssignment()
	bump := c.heartbeatRequest()
	bump.SubscribedTopicNames = []string{"alpha", "gamma"}
	c.send(bump)
	for _, epoch := range []int32{c.epoch - 1, c.epoch + 1, c.epoch - 2, -3, 1000, -1 << 31} {
		other := *c
		other.epoch = epoch
		switch req := other.heartbeatRequest(); p.rnd.IntN(3) {
		case 0:
			p.send(req)
		case 1:
			req.Topics = c.owned
			p.send(req)
		default:
			p.send(other.fullHeartbeatRequest("alpha"))
		}
		p.send(other.commitRequest("alpha", 0, 4))
		as := p.offsetFetchRequest(c.group, true, "alpha")
		as.Groups[0].MemberID, as.Groups[0].MemberEpoch = &c.id, epoch
		p.send(withVersion(p, as, 9, 10))
	}
	unknown := p.newConsumer(c.group)
	unknown.epoch = c.epoch
	unknown.heartbeat()
	p.send(unknown.commitRequest("alpha", 0, 4))
	rejoin := *c
	rejoin.epoch = 0
	rejoin.send(rejoin.fullHeartbeatRequest("alpha", "gamma"))
	c.heartbeat()
	p.readConsumerGroup(c.group)
}

// consumerInvalidHeartbeats sends heartbeats with invalid fields.
func consumerInvalidHeartbeats(p *runner) {
	c := p.newConsumer(p.scoped("g"))
	mutations := []func(*kmsg.ConsumerGroupHeartbeatRequest){
		func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.Group = oneOf(p, "", " ") },
		func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberID = "" },
		func(r *kmsg.ConsumerGroupHeartbeatRequest) {
			r.RebalanceTimeoutMillis = oneOf[int32](p, -1,
				0, -2)
		},
		func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.Topics = nil },
		func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicNames = nil },
		func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicNames = []string{} },
		func(r *kmsg.ConsumerGroupHeartbeatRequest) {
			r.SubscribedTopicNames = []string{"missing", "", "bad/name", "alpha", "alpha"}
		},
		func(r *kmsg.ConsumerGroupHeartbeatRequest) {
			r.ServerAssignor = kmsg.StringPtr(oneOf(p, "sticky", "", "Range"))
		},
		func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.InstanceID = kmsg.StringPtr("") },
		func(r *kmsg.ConsumerGroupHeartbeatRequest) {
			r.RackID = kmsg.StringPtr(oneOf(p, "",
				"rack-1"))
		},
		func(r *kmsg.ConsumerGroupHeartbeatRequest) {
			r.MemberEpoch = oneOf[int32](p, -1, -2, -3,
				5)
		},
		func(r *kmsg.ConsumerGroupHeartbeatRequest) {
			t := kmsg.NewConsumerGroupHeartbeatRequestTopic()
			t.TopicID, t.Partitions = p.topicID(oneOf(p, "alpha", "missing")), []int32{0, 9, -1}
			r.Topics = append(r.Topics, t)
		},
		func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicRegex = kmsg.StringPtr("") },
	}
	for i, mutate := range mutations {
		one := p.newConsumer(p.scoped(fmt.Sprint("g", i)))
		req := one.fullHeartbeatRequest("alpha")
		mutate(req)
		p.send(req)
		p.send(p.consumerGroupDescribeRequest(one.group))
	}
	c.join("alpha")
	for range 4 {
		req := c.heartbeatRequest()
		mutations[2+p.rnd.IntN(len(mutations)-2)](req)
		p.send(req)
	}
	p.readConsumerGroup(c.group)
}

// consumerRegex subscribes with valid and invalid regular expressions.
func consumerRegex(p *runner) {
	for i, regex := range []string{
		"alpha|beta", "al.*", "^gamma$", ".*nothing.*", "(", "[a-", "(a+)+$", "(?=alpha)a.*",
		`\p{L}lpha`, "a{1,5000}", "", "(?i)ALPHA",
	} {
		c := p.newConsumer(p.scoped(fmt.Sprint("g", i)))
		req := c.fullHeartbeatRequest()
		req.Version, req.SubscribedTopicNames, req.SubscribedTopicRegex = 1, nil, &regex
		if i > 2 && p.rnd.IntN(4) == 0 {
			req.SubscribedTopicNames = []string{"delta"}
		}
		resp := c.send(req)
		if resp.ErrorCode != 0 || i > 2 {
			continue
		}
		requestUntilReady(p, c.heartbeatRequest(), func(r *kmsg.ConsumerGroupHeartbeatResponse) bool {
			c.handleResponse(r)
			return len(c.owned) > 0
		})
		c.ackAssignment()
		p.send(withVersion(p, p.consumerGroupDescribeRequest(c.group), 1, 1))
		change := c.heartbeatRequest()
		change.Version, change.SubscribedTopicRegex = 1, kmsg.StringPtr(oneOf(p, "", "bet.", "["))
		c.send(change)
	}
}

// consumerTwoMembers moves partitions from one member to another.
func consumerTwoMembers(p *runner) {
	a, b := p.newConsumer(p.scoped("g")), p.newConsumer(p.scoped("g"))
	a.assignor = oneOf(p, kmsg.StringPtr("uniform"), kmsg.StringPtr("range"))
	b.assignor = a.assignor
	a.send(a.fullHeartbeatRequest("alpha"))
	a.ackAssignment()
	b.send(b.fullHeartbeatRequest("alpha"))
	p.send(p.consumerGroupDescribeRequest(a.group))
	b.heartbeat()
	a.heartbeat()
	p.send(b.commitRequest("alpha", 0, 2))
	p.send(a.commitRequest("alpha", 0, 3))
	a.ackAssignment()
	p.send(p.consumerGroupDescribeRequest(a.group))
	b.heartbeat()
	b.ackAssignment()
	a.heartbeat()
	p.readConsumerGroup(a.group)
	oneOf(p, a, b).leave(-1)
	a.heartbeat()
	b.heartbeat()
	a.heartbeat()
	b.heartbeat()
	p.readConsumerGroup(a.group)
}

// consumerStatic has static members leave temporarily, rejoin and get fenced.
func consumerStatic(p *runner) {
	a := p.newConsumer(p.scoped("g"))
	a.instance = kmsg.StringPtr("one")
	a.send(a.fullHeartbeatRequest("alpha"))
	a.ackAssignment()
	duplicate := p.newConsumer(a.group)
	duplicate.instance = a.instance
	duplicate.send(duplicate.fullHeartbeatRequest("alpha"))
	impostor := *a
	impostor.id = duplicate.id
	impostor.heartbeat()
	p.send(impostor.commitRequest("alpha", 0, 1))
	noInstance := *a
	noInstance.instance = nil
	noInstance.heartbeat()
	unknown := *a
	unknown.instance = kmsg.StringPtr("two")
	unknown.heartbeat()
	p.send(unknown.commitRequest("alpha", 0, 1))
	p.send(p.consumerGroupDescribeRequest(a.group))
	a.leave(-2)
	p.send(p.consumerGroupDescribeRequest(a.group))
	a.heartbeat()
	duplicate.send(duplicate.fullHeartbeatRequest("alpha"))
	duplicate.ackAssignment()
	a.heartbeat()
	p.send(a.commitRequest("alpha", 0, 7))
	p.send(duplicate.commitRequest("alpha", 0, 8))
	p.readConsumerGroup(a.group)
	dynamic := p.newConsumer(a.group)
	dynamic.leave(-2)
	duplicate.leave(oneOf[int32](p, -1, -2))
	p.readConsumerGroup(a.group)
}

// consumerOffsets commits to a consumer group as a member and as a non-member, and sends it classic requests.
func consumerOffsets(p *runner) {
	c := p.newConsumer(p.scoped("g"))
	c.join("alpha")
	c.ackAssignment()
	for range 4 {
		p.send(c.commitRequest("alpha", oneOf[int32](p, 0, 1, 2, 3), oneOf[int64](p, 1, -1, 50)))
		p.send(p.simpleCommitRequest(c.group, "alpha", 0, 3))
		as := p.offsetFetchRequest(c.group, p.rnd.IntN(2) == 0, "alpha")
		as.Groups[0].MemberID, as.Groups[0].MemberEpoch = &c.id, c.epoch
		p.send(withVersion(p, as, 9, 10))
	}
	classic := p.newMember(c.group)
	classic.id, classic.generation = c.id, c.epoch
	classic.heartbeat()
	p.send(classic.syncRequest(nil))
	p.send(p.offsetDeleteRequest(c.group, "alpha", 0))
	p.send(p.offsetDeleteRequest(c.group, "beta", 0))
	c.leave(-1)
	p.send(p.simpleCommitRequest(c.group, "alpha", 0, 44))
	p.send(p.offsetDeleteRequest(c.group, "alpha", 1))
	p.readConsumerGroup(c.group)
}

// consumerGroupFull exceeds group.consumer.max.size.
func consumerGroupFull(p *runner) {
	var last *consumer
	for range 5 {
		last = p.newConsumer(p.scoped("g"))
		last.send(last.fullHeartbeatRequest("alpha"))
	}
	last.heartbeat()
	p.send(p.consumerGroupDescribeRequest(last.group))
}

// consumerLargeSubscription subscribes to up to a megabyte of nonexistent topic names.
func consumerLargeSubscription(p *runner) {
	c := p.newConsumer(p.scoped("g"))
	for _, n := range []int{1000, 3500, 4400} {
		names := []string{"alpha"}
		for i := range n {
			names = append(names, fmt.Sprintf("%s-%d", strings.Repeat("t", 230), i))
		}
		c.send(c.fullHeartbeatRequest(names...))
		c.heartbeat()
	}
	p.send(p.consumerGroupDescribeRequest(c.group))
	c.leave(-1)
	long := p.newConsumer(p.scoped("long"))
	long.id = strings.Repeat("i", oneOf(p, 100, 5_000, 32_000))
	long.send(long.fullHeartbeatRequest("alpha"))
	p.send(p.consumerGroupDescribeRequest(long.group))
}
