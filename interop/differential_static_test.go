//go:build differential

package interop

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// classicStatic replaces a static member with one that has the same instance ID (KIP-345).
func classicStatic(p *runner) {
	group := p.scoped("g")
	a := p.newStatic(group, "one")
	a.joinAndSync()
	a.heartbeat()
	p.send(p.describeGroupsRequest(group))
	replacement := p.newStatic(group, "one")
	if p.rnd.IntN(2) == 0 {
		replacement.protocols = protocolsOf(subscription("beta"), "range") // this rebalances
	}
	replacement.join()
	replacement.heartbeat()
	p.send(p.describeGroupsRequest(group))
	replacement.syncAll()
	replacement.heartbeat()
	a.heartbeat()
	p.send(a.commitRequest("alpha", 0, 1))
	p.send(a.syncRequest(nil))
	p.send(replacement.commitRequest("alpha", 0, 2))
	p.readGroup(group)
	a.leave()
	replacement.leave()
	p.readGroup(group)
}

// classicStaticFenced uses instance ids with the ids of other members.
func classicStaticFenced(p *runner) {
	group := p.scoped("g")
	a := p.newStatic(group, "one")
	a.joinAndSync()
	for _, wrong := range []struct {
		id       string
		instance *string
	}{
		{"nobody", a.instance},
		{a.id, kmsg.StringPtr("two")},
		{a.id, kmsg.StringPtr("")},
		{"", a.instance},
		{a.id, nil},
	} {
		m := *a
		m.id, m.instance = wrong.id, wrong.instance
		m.heartbeat()
		p.send(m.commitRequest("alpha", 0, 5))
		p.send(m.syncRequest(nil))
		if wrong.id != "" {
			m.rebalance = 300
			if m.instance != nil && p.rnd.IntN(2) == 0 {
				p.send(m.joinRequest())
			} else {
				m.leave()
			}
		}
	}
	a.heartbeat()
	p.readGroup(group)
}

// classicStaticLeaves removes static members by instance ID only, as an administrator does.
func classicStaticLeaves(p *runner) {
	group := p.scoped("g")
	a := p.newStatic(group, "one")
	a.joinAndSync()
	byInstance := func(id string, instance *string) {
		m := *a
		m.id, m.instance = id, instance
		p.send(withVersion(p, m.leaveRequest(), 3, 5))
	}
	byInstance("", kmsg.StringPtr("two"))
	byInstance("nobody", kmsg.StringPtr("one"))
	byInstance(a.id, kmsg.StringPtr("two"))
	p.readGroup(group)
	byInstance("", kmsg.StringPtr("one"))
	p.readGroup(group)
	a.heartbeat()
	byInstance("", kmsg.StringPtr("one"))
	b := p.newStatic(group, "one")
	b.joinAndSync()
	p.readGroup(group)
}

// classicBatchLeave names several members in one LeaveGroup, and the same one twice.
func classicBatchLeave(p *runner) {
	group := p.scoped("g")
	a := p.newStatic(group, "one")
	a.joinAndSync()
	b := p.newStatic(group, "two")
	joinB := b.beginJoin()
	a.heartbeatUntilRebalance()
	a.join()
	b.handleJoinResponse(await[*kmsg.JoinGroupResponse](joinB))
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = group
	for _, m := range []struct {
		id       string
		instance *string
	}{
		{"", a.instance},
		{"nobody", nil},
		{a.id, nil},
		{"", kmsg.StringPtr("three")},
		{b.id, b.instance},
	} {
		one := kmsg.NewLeaveGroupRequestMember()
		one.MemberID, one.InstanceID, one.Reason = m.id, m.instance, kmsg.StringPtr("batch")
		req.Members = append(req.Members, one)
	}
	p.send(withVersion(p, req, 3, 5))
	p.readGroup(group)
	for _, name := range []string{group, p.scoped("none")} {
		empty := kmsg.NewPtrLeaveGroupRequest()
		empty.Group = name
		p.send(withVersion(p, empty, 3, 5))
	}
}
