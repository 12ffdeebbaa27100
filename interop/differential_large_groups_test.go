//go:build differential

package interop

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// TestDifferentialLargeGroups forms classic groups whose record exceeds the default max.message.bytes, with each of Kafka's remedies.
func TestDifferentialLargeGroups(t *testing.T) {
	for name, c := range map[string]struct {
		members, topics int
		configs         map[string]string
		isTooLarge      bool
	}{
		"no remedy":   {members: 60, topics: 400, configs: map[string]string{}, isTooLarge: true},
		"compression": {members: 60, topics: 400, configs: map[string]string{"offsets.topic.compression.codec": "1"}},
		"higher limit with an authorizer": {members: 20, topics: 9000, configs: map[string]string{
			"message.max.bytes": "20000000", "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"allow.everyone.if.no.acl.found": "true",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			c.configs["group.initial.rebalance.delay.ms"], c.configs["offsets.topic.num.partitions"] = "0", "1"
			c.configs["transaction.state.log.num.partitions"], c.configs["share.coordinator.state.topic.num.partitions"] = "1", "1"
			c.configs["transaction.state.log.min.isr"], c.configs["share.coordinator.state.topic.min.isr"] = "1", "1"
			d := &differential{t: t, found: map[string]*difference{}, took: map[int16]time.Duration{}, accepted: acceptedForTarget()}
			d.theirs = startSideWith(t, "kafka", brokers.Kafka, c.configs)
			d.ours = startSideWith(t, "ours", kind(), c.configs)
			d.apis = d.theirs.fetchAPIVersions(t)
			d.prepare()
			d.findCoordinators()
			defer d.report()
			test := &coordinatorTest{differential: d, sentByVersion: map[version]int{}}
			test.runRound(0, []scenario{{"large-group", func(p *runner) {
				if isAssigned := formLargeGroup(p, c.members, c.topics); isAssigned == c.isTooLarge {
					t.Errorf("%s: the last member has its assignment: %v", p.s.name, isAssigned)
				}
			}}})
		})
	}
}

// formLargeGroup lets members subscribe to that many topics each, and reports whether the last one gets its assignment.
func formLargeGroup(p *runner, size, topics int) bool {
	var names []string
	for i := range topics {
		names = append(names, fmt.Sprintf("company.department.application.events.topic-%05d", i))
	}
	members := make([]*classicMember, size)
	joins := make([]*pendingRequest, size)
	assignments := make(map[string][]byte)
	for i := range members {
		m := p.newMember(p.scoped("g"))
		m.rebalance, m.session, m.protocols = 60_000, 120_000, protocolsOf(subscription(names...), "range")
		members[i] = m
		if i == 0 {
			m.joinAndSync()
		} else {
			joins[i] = m.beginJoin()
		}
		assignments[m.id] = assignment("alpha", int32(i))
	}
	leader := members[0]
	requestUntilReady(p, p.describeGroupsRequest(leader.group), func(r *kmsg.DescribeGroupsResponse) bool { return len(r.Groups[0].Members) == size })
	leader.join()
	for i, m := range members[1:] {
		m.handleJoinResponse(await[*kmsg.JoinGroupResponse](joins[i+1]))
	}
	p.send(leader.syncRequest(assignments))
	last := request[*kmsg.SyncGroupResponse](p, members[size-1].syncRequest(nil))
	return last.ErrorCode == 0 && len(last.MemberAssignment) > 0
}
