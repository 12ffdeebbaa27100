//go:build differential

package interop

import (
	"bytes"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// classicScenarios cover classic groups, whose members compute the assignment.
var classicScenarios = []scenario{
	{"life", classicLifecycle},
	{"first-join", classicFirstJoin},
	{"strangers", classicUnknownMembers},
	{"stale-generations", classicStaleGenerations},
	{"two-members", classicTwoMembers},
	{"rejoins", classicRejoins},
	{"silent", classicMissedRebalance},
	{"expired", classicExpired},
	{"protocols", classicProtocols},
	{"timeouts", classicTimeouts},
	{"enormous", classicLargeMetadata},
	{"full", classicGroupFull},
	{"sync-states", classicSyncStates},
	{"static", classicStatic},
	{"static-fenced", classicStaticFenced},
	{"static-leaves", classicStaticLeaves},
	{"batch-leave", classicBatchLeave},
}

func classicLifecycle(p *runner) {
	group := p.scoped("g")
	m := p.newMember(group)
	m.join()
	p.send(p.describeGroupsRequest(group))
	m.syncAll()
	m.heartbeat()
	p.send(m.commitRequest("alpha", 0, 10))
	p.send(m.commitRequest("alpha", 2, 12))
	p.send(p.offsetFetchRequest(group, true, "alpha"))
	p.send(p.describeGroupsRequest(group))
	m.leave()
	p.readGroup(group)
	p.send(p.listGroupsRequest(nil, nil))
	p.send(p.deleteGroupsRequest(group))
	p.readGroup(group)
}

// classicFirstJoin joins an empty group at the versions before and after member ids were required.
func classicFirstJoin(p *runner) {
	for i := range 5 {
		m := p.newMember(p.scoped(fmt.Sprint("g", i)))
		req := m.joinRequest()
		req.RebalanceTimeoutMillis = 5_000
		withVersion(p, req, int16(2*i), int16(2*i+1))
		if req.Version >= 8 {
			req.Reason = kmsg.StringPtr("because")
		}
		resp := m.handleJoinResponse(request[*kmsg.JoinGroupResponse](p, req))
		if resp.ErrorCode == 79 {
			req.MemberID = m.id
			m.handleJoinResponse(request[*kmsg.JoinGroupResponse](p, req))
		}
		m.syncAll()
		p.send(p.describeGroupsRequest(m.group))
		m.leave()
	}
}

// classicUnknownMembers sends requests for members and groups that do not exist.
func classicUnknownMembers(p *runner) {
	m := p.newMember(p.scoped("g"))
	m.joinAndSync()
	for _, id := range []string{"", "nobody", m.id + "x", string(bytes.Repeat([]byte("y"), 3000))} {
		for _, group := range []string{m.group, p.scoped("none"), ""} {
			other := *m
			other.id, other.group = id, group
			switch p.rnd.IntN(6) {
			case 0:
				if id != "" {
					p.send(other.joinRequest())
				}
			case 1:
				p.send(other.syncRequest(map[string][]byte{id: {1}}))
			case 2:
				other.leave()
			case 3:
				p.send(other.commitRequest("alpha", 0, 1))
			default:
				other.heartbeat()
			}
		}
	}
	m.heartbeat()
	p.readGroup(m.group)
}

func classicStaleGenerations(p *runner) {
	m := p.newMember(p.scoped("g"))
	m.joinAndSync()
	for _, generation := range []int32{0, -1, -2, m.generation + 1, m.generation - 1, 1<<31 - 1} {
		other := *m
		other.generation = generation
		other.heartbeat()
		p.send(other.commitRequest("alpha", 1, int64(generation)&0xff))
		p.send(other.syncRequest(nil))
	}
	m.instance = kmsg.StringPtr("not-static")
	m.heartbeat()
	p.send(m.commitRequest("alpha", 1, 9))
	m.instance = nil
	p.readGroup(m.group)
	m.leave()
	m.heartbeat()
}

// classicTwoMembers has a second member join and one member leave.
func classicTwoMembers(p *runner) {
	a, b := p.newMember(p.scoped("g")), p.newMember(p.scoped("g"))
	a.joinAndSync()
	joinB := b.beginJoin()
	a.heartbeatUntilRebalance()
	p.send(p.describeGroupsRequest(a.group))
	p.send(a.commitRequest("alpha", 0, 7))
	p.send(a.syncRequest(nil))
	a.join()
	b.handleJoinResponse(await[*kmsg.JoinGroupResponse](joinB))
	p.send(a.commitRequest("alpha", 0, 8))
	a.heartbeat()
	syncB := p.begin(b.syncRequest(nil))
	p.send(a.syncRequest(map[string][]byte{a.id: assignment("alpha", 0, 1), b.id: assignment("alpha",
		2)}))
	await[*kmsg.SyncGroupResponse](syncB)
	a.heartbeat()
	b.heartbeat()
	p.send(p.describeGroupsRequest(a.group))
	p.send(b.commitRequest("alpha", 2, 9))
	p.send(p.deleteGroupsRequest(a.group))
	oneOf(p, a, b).leave()
	p.send(p.describeGroupsRequest(a.group))
	a.heartbeat()
	b.heartbeat()
	p.readGroup(a.group)
}

// classicRejoins has the only member rejoin with unchanged and with changed metadata.
func classicRejoins(p *runner) {
	m := p.newMember(p.scoped("g"))
	m.joinAndSync()
	m.join()
	m.heartbeat()
	m.syncAll()
	m.protocols = protocolsOf(subscription("alpha", "beta"), "range")
	m.join()
	p.send(m.syncRequest(map[string][]byte{m.id: assignment("beta", 0), "nobody": assignment("alpha",
		0)}))
	p.send(m.syncRequest(nil))
	m.join()
	m.join()
	p.readGroup(m.group)
	m.leave()
	m.id = ""
	m.join()
	p.readGroup(m.group)
}

// classicMissedRebalance has a member fail to rejoin during a rebalance.
func classicMissedRebalance(p *runner) {
	a, b := p.newMember(p.scoped("g")), p.newMember(p.scoped("g"))
	a.rebalance, b.rebalance = 400, 400
	a.joinAndSync()
	b.handleJoinResponse(await[*kmsg.JoinGroupResponse](b.beginJoin()))
	a.heartbeat()
	p.send(a.commitRequest("alpha", 0, 3))
	p.send(b.syncRequest(map[string][]byte{b.id: assignment("alpha", 0)}))
	b.heartbeat()
	p.readGroup(a.group)
}

// classicExpired lets a member's session time out.
func classicExpired(p *runner) {
	m := p.newMember(p.scoped("g"))
	m.session, m.rebalance = 150, 5_000
	m.joinAndSync()
	requestUntilReady(p, p.describeGroupsRequest(m.group), func(r *kmsg.DescribeGroupsResponse) bool {
		return r.Groups[0].State == "Empty"
	})
	m.heartbeat()
	p.send(m.commitRequest("alpha", 0, 3))
	p.send(m.joinRequest())
	p.readGroup(m.group)
}

func classicProtocols(p *runner) {
	a := p.newMember(p.scoped("g"))
	a.joinAndSync()
	for _, names := range [][]string{{"sticky"}, {}, {""}, {"sticky", "range"}} {
		b := p.newMember(a.group)
		b.protocols = protocolsOf(subscription("alpha"), names...)
		req := b.joinRequest()
		if p.rnd.IntN(3) == 0 {
			req.ProtocolType = oneOf(p, "connect", "", "Consumer")
		}
		if len(names) < 2 || req.ProtocolType != "consumer" {
			p.send(req)
		}
	}
	sync := a.syncRequest(nil)
	sync.ProtocolType = oneOf(p, nil, kmsg.StringPtr("connect"), kmsg.StringPtr(""))
	p.send(withVersion(p, sync, 5, 5))
	sync = a.syncRequest(nil)
	sync.Protocol = oneOf(p, nil, kmsg.StringPtr("roundrobin"), kmsg.StringPtr(""))
	p.send(withVersion(p, sync, 5, 5))
	for _, kind := range []string{"", "connect"} {
		c := p.newMember(p.scoped("of-" + kind))
		req := c.joinRequest()
		req.ProtocolType = kind
		if c.handleJoinResponse(request[*kmsg.JoinGroupResponse](p, req)).ErrorCode != 79 {
			// Kafka rejects a join before it has committed the new group's record.
			requestUntilReady(p, p.describeGroupsRequest(c.group), func(r *kmsg.DescribeGroupsResponse) bool {
				return r.Groups[0].State != "Dead"
			})
		}
	}
	p.send(p.simpleCommitRequest(p.scoped("simple"), "alpha", 0, 4))
	p.send(p.listGroupsRequest(nil, nil))
	a.heartbeat()
}

// classicTimeouts joins with session and rebalance timeouts that are too small, too large or unset.
func classicTimeouts(p *runner) {
	for i, ms := range []int32{0, -1, 99, 100, 1_800_000, 1_800_001, -1 << 31, 1<<31 - 1} {
		m := p.newMember(p.scoped(fmt.Sprint("g", i)))
		m.session = ms
		if i%2 == 0 {
			m.rebalance = oneOf[int32](p, 0, -1, 1<<31-1, 10)
		}
		resp := request[*kmsg.JoinGroupResponse](p, m.joinRequest())
		// A group can be described only once its first record is committed, which MEMBER_ID_REQUIRED does not wait
		// for. A member with a short timeout may already have expired.
		if resp.ErrorCode != 79 && i != 3 && m.rebalance >= 8_000 {
			p.send(p.describeGroupsRequest(m.group))
		}
	}
}

// classicLargeMetadata uses metadata and assignments up to and above the size limit of a group's record.
func classicLargeMetadata(p *runner) {
	size := oneOf(p, 1000, 300_000, 500_000)
	m := p.newMember(p.scoped("g"))
	m.protocols = protocolsOf(bytes.Repeat([]byte{7}, size), "range")
	m.join()
	p.send(m.syncRequest(map[string][]byte{m.id: bytes.Repeat([]byte{9}, oneOf(p, 1000, 400_000))}))
	m.heartbeat()
	p.send(p.describeGroupsRequest(m.group))
	m.join()
	p.send(m.syncRequest(map[string][]byte{m.id: bytes.Repeat([]byte{9}, 1_100_000)}))
	m.heartbeat()
	p.send(p.describeGroupsRequest(m.group))
	var names []string
	for i := range 2000 {
		names = append(names, fmt.Sprintf("protocol-%d", i))
	}
	many := p.newMember(p.scoped("many"))
	many.protocols = protocolsOf([]byte("meta"), names...)
	many.joinAndSync()
	p.send(p.describeGroupsRequest(many.group))
}

// classicGroupFull exceeds group.max.size.
func classicGroupFull(p *runner) {
	first := p.newMember(p.scoped("g"))
	first.rebalance = 5_000
	first.joinAndSync()
	var waiting []*pendingRequest
	var members []*classicMember
	for range 3 {
		m := p.newMember(first.group)
		waiting = append(waiting, m.beginJoin())
		members = append(members, m)
		requestUntilReady(p, p.describeGroupsRequest(first.group), func(r *kmsg.DescribeGroupsResponse) bool {
			return len(r.Groups[0].Members) == len(members)+1
		})
	}
	first.join()
	for i, w := range waiting {
		members[i].handleJoinResponse(await[*kmsg.JoinGroupResponse](w))
	}
	fifth := p.newMember(first.group)
	fifth.join()
	p.send(p.describeGroupsRequest(first.group))
	fifth.heartbeat()
}

// classicSyncStates sends every kind of request between a JoinGroup and its SyncGroup.
func classicSyncStates(p *runner) {
	m := p.newMember(p.scoped("g"))
	p.send(m.syncRequest(nil))
	m.join()
	m.heartbeat()
	p.send(m.commitRequest("alpha", 0, 1))
	p.send(p.simpleCommitRequest(m.group, "alpha", 0, 1))
	p.send(p.deleteGroupsRequest(m.group))
	p.send(p.offsetDeleteRequest(m.group, "alpha", 0, 1))
	p.readGroup(m.group)
	p.send(m.syncRequest(nil))
	p.readGroup(m.group)
	m.join()
	m.leave()
	p.send(m.syncRequest(nil))
	p.readGroup(m.group)
}
