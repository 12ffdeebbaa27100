//go:build differential

package interop

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// consumerExpired lets a consumer member's session time out, using the minimum session timeout.
func consumerExpired(p *runner) {
	c := p.newConsumer(p.scoped("g"))
	c.join("alpha")
	c.useShortSession()
	requestUntilReady(p, p.consumerGroupDescribeRequest(c.group), func(r *kmsg.ConsumerGroupDescribeResponse) bool {
		return r.Groups[0].State == "Empty"
	})
	c.heartbeat()
	p.send(c.commitRequest("alpha", 0, 1))
	p.readConsumerGroup(c.group)
}

// consumerUpgrade converts a classic group to a consumer group and back.
func consumerUpgrade(p *runner) {
	group := p.scoped("g")
	m := p.newMember(group)
	m.joinAndSync()
	p.send(m.commitRequest("alpha", 0, 5))
	c := p.newConsumer(group)
	if p.rnd.IntN(2) == 0 {
		m.leave()
		c.send(c.fullHeartbeatRequest("alpha"))
		p.readConsumerGroup(group)
		c.ackAssignment()
		c.leave(-1)
		p.send(p.describeGroupsRequest(group))
		back := p.newMember(group)
		back.joinAndSync()
		p.readGroup(group)
		return
	}
	c.send(c.fullHeartbeatRequest("alpha"))
	p.send(p.consumerGroupDescribeRequest(group))
	m.heartbeatUntilRebalance()
	m.join()
	p.send(m.syncRequest(nil))
	c.heartbeat()
	c.ackAssignment()
	m.heartbeat()
	p.send(p.consumerGroupDescribeRequest(group))
	p.send(m.commitRequest("alpha", 0, 6))
	c.leave(-1)
	p.send(p.describeGroupsRequest(group))
	m.heartbeat()
	p.readGroup(group)
}

// consumerMixed lets a classic member join a consumer group.
func consumerMixed(p *runner) {
	c := p.newConsumer(p.scoped("g"))
	c.send(c.fullHeartbeatRequest("alpha"))
	c.ackAssignment()
	m := p.newMember(c.group)
	switch p.rnd.IntN(4) {
	case 0:
		m.protocols = protocolsOf([]byte{1, 2}, "range")
	case 1:
		m.protocols = protocolsOf(subscription("alpha", "beta"), "other")
	}
	m.join()
	p.send(m.syncRequest(nil))
	m.heartbeat()
	c.heartbeat()
	c.ackAssignment()
	m.heartbeat()
	m.join()
	p.send(m.syncRequest(nil))
	p.send(m.commitRequest("alpha", 0, 3))
	wrong := *m
	wrong.generation++
	wrong.heartbeat()
	p.send(wrong.commitRequest("alpha", 0, 3))
	p.send(wrong.syncRequest(nil))
	p.readConsumerGroup(c.group)
	m.leave()
	c.heartbeat()
	p.readConsumerGroup(c.group)
}

// consumerTypes sends requests of each group protocol to a group that uses the other.
func consumerTypes(p *runner) {
	classic, simple := p.newMember(p.scoped("connect")), p.scoped("simple")
	req := classic.joinRequest()
	req.ProtocolType = "connect"
	withVersion(p, req, 1, 3)
	classic.handleJoinResponse(request[*kmsg.JoinGroupResponse](p, req))
	p.send(p.simpleCommitRequest(simple, "alpha", 0, 1))
	for _, group := range []string{classic.group, simple, p.scoped("none")} {
		c := p.newConsumer(group)
		c.epoch = oneOf[int32](p, 1, -1)
		c.heartbeat()
		c.epoch = 0
		c.send(c.fullHeartbeatRequest("alpha"))
		p.send(p.consumerGroupDescribeRequest(group))
	}
	consumer := p.newConsumer(p.scoped("consumer"))
	consumer.join("beta")
	m := p.newMember(consumer.group)
	wrong := m.joinRequest()
	wrong.ProtocolType = oneOf(p, "connect", "")
	p.send(wrong)
	m.id, m.generation = "nobody", 1
	m.heartbeat()
	p.send(m.syncRequest(nil))
	m.leave()
	m.id, m.generation = consumer.id, consumer.epoch
	m.leave()
	p.readConsumerGroup(consumer.group)
}
