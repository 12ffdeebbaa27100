//go:build differential

package interop

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupScenarios cover admin requests that find, list, describe, configure and delete groups.
var groupScenarios = []scenario{
	{"find", groupFind},
	{"list", groupList},
	{"describe", groupDescribe},
	{"delete", groupDelete},
	{"configs", groupConfigs},
	{"config-effect", groupConfigEffect},
}

func groupFind(p *runner) {
	names := []string{
		p.scoped("g"), "", "a b", strings.Repeat("n", 300), "t:1:0",
		"AAAAAAAAAAAAAAAAAAAAAQ:x:0",
	}
	for _, kind := range []int8{0, 1, 0, 1, 2, 3, -1} {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorKey, req.CoordinatorType = oneOf(p, names...), kind
		for range p.rnd.IntN(4) {
			req.CoordinatorKeys = append(req.CoordinatorKeys, oneOf(p, names...))
		}
		if kind == 2 && p.rnd.IntN(2) == 0 {
			req.CoordinatorKeys = []string{p.scoped("g") + ":AAAAAAAAAAAAAAAAAAAAAQ"}
		}
		p.send(anyVersion(p, req))
	}
}

// groupList lists groups in several states and of both types by every filter.
func groupList(p *runner) {
	m := p.newMember(p.scoped("stable"))
	m.joinAndSync()
	p.newMember(p.scoped("joining")).join()
	p.send(p.simpleCommitRequest(p.scoped("simple"), "alpha", 0, 1))
	c := p.newConsumer(p.scoped("consumer"))
	c.join("alpha")
	gone := p.newConsumer(p.scoped("consumer-empty"))
	gone.join("beta")
	gone.leave(-1)
	for _, states := range [][]string{
		nil,
		{"Stable"},
		{"Empty", "CompletingRebalance"},
		{"stable"},
		{"EMPTY"},
		{"nonsense"},
		{""},
		{"Assigning", "Reconciling"},
		{"Dead", "PreparingRebalance"},
	} {
		types := oneOf(p, nil, []string{"classic"}, []string{"consumer"},
			[]string{"Consumer", "CLASSIC"}, []string{"share"}, []string{"nonsense"}, []string{""})
		p.send(p.listGroupsRequest(states, types))
	}
	p.send(withVersion(p, p.listGroupsRequest(nil, []string{"consumer"}), 5, 5))
	p.send(withVersion(p, p.listGroupsRequest(nil, []string{"classic"}), 5, 5))
}

func groupDescribe(p *runner) {
	m := p.newMember(p.scoped("stable"))
	m.joinAndSync()
	p.send(p.simpleCommitRequest(p.scoped("simple"), "alpha", 0, 1))
	c := p.newConsumer(p.scoped("consumer"))
	c.join("alpha")
	names := []string{m.group, p.scoped("simple"), c.group, p.scoped("none"), ""}
	req := p.describeGroupsRequest(names...)
	req.IncludeAuthorizedOperations = true
	p.send(req)
	p.send(p.describeGroupsRequest(names...))
	p.send(p.describeGroupsRequest(m.group, m.group))
	p.send(p.describeGroupsRequest())
	p.send(p.consumerGroupDescribeRequest(names...))
	with := p.consumerGroupDescribeRequest(c.group, c.group)
	with.IncludeAuthorizedOperations = true
	p.send(with)
	p.send(p.consumerGroupDescribeRequest())
}

func groupDelete(p *runner) {
	m := p.newMember(p.scoped("stable"))
	m.joinAndSync()
	c := p.newConsumer(p.scoped("consumer"))
	c.join("alpha")
	simple := p.scoped("simple")
	p.send(p.simpleCommitRequest(simple, "alpha", 0, 1))
	p.send(p.deleteGroupsRequest(m.group, c.group, p.scoped("none"), "", simple))
	p.readGroup(simple)
	p.readGroup(m.group)
	p.send(p.deleteGroupsRequest())
	p.send(p.deleteGroupsRequest(simple, simple))
	m.leave()
	c.leave(-1)
	p.send(p.deleteGroupsRequest(m.group, c.group, m.group))
	p.readGroup(m.group)
	p.send(p.consumerGroupDescribeRequest(c.group))
	p.send(p.listGroupsRequest(nil, nil))
}

// groupResource is the config resource type of a group.
const groupResource = kmsg.ConfigResourceType(32)

func (p *runner) alterConfigRequest(group, name string, value *string,
	op kmsg.IncrementalAlterConfigOp,
) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = groupResource, group
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	c.Name, c.Value, c.Op = name, value, op
	r.Configs = append(r.Configs, c)
	req.Resources = append(req.Resources, r)
	return anyVersion(p, req)
}

// describeConfigsRequest builds a request for the named configs of a group, or all of them if none is named. It
// includes synonyms at random.
func (p *runner) describeConfigsRequest(group string, names ...string) *kmsg.DescribeConfigsRequest {
	req := kmsg.NewPtrDescribeConfigsRequest()
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.ConfigNames = groupResource, group, names
	req.Resources = append(req.Resources, r)
	req.IncludeSynonyms = p.rnd.IntN(2) == 0
	return anyVersion(p, req)
}

func groupConfigs(p *runner) {
	group := p.scoped("g")
	keys := []string{
		"consumer.session.timeout.ms", "consumer.heartbeat.interval.ms",
		"consumer.assignment.interval.ms", "share.session.timeout.ms", "unknown.key", "",
		"retention.ms",
	}
	values := []string{"50000", "5000", "1", "0", "-1", "abc", "", "60001", "299", "15001"}
	p.send(p.describeConfigsRequest(group))
	for range 10 {
		op := oneOf(p, kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpSet,
			kmsg.IncrementalAlterConfigOpSet,
			kmsg.IncrementalAlterConfigOpDelete, kmsg.IncrementalAlterConfigOpAppend)
		req := p.alterConfigRequest(oneOf(p, group, group, group, ""), oneOf(p, keys[:3]...),
			kmsg.StringPtr(oneOf(p, values...)), op)
		if p.rnd.IntN(4) == 0 {
			req.Resources[0].Configs[0].Name = oneOf(p, keys...)
		}
		req.ValidateOnly = p.rnd.IntN(5) == 0
		p.send(req)
		p.readConfigsAfterDelay(group)
	}
	p.send(p.alterConfigRequest(group, keys[0], nil, kmsg.IncrementalAlterConfigOpSet))
	p.send(p.describeConfigsRequest("", keys[0]))
	p.send(p.describeConfigsRequest(group, "unknown.key", keys[1]))
}

// readConfigsAfterDelay reads a group's configs once the broker has had time to receive a change from its
// controller.
func (p *runner) readConfigsAfterDelay(group string) {
	sleep(100 * time.Millisecond)
	p.send(p.describeConfigsRequest(group))
}

// useShortSession sets the group's session timeout to the minimum, with a shorter heartbeat interval, and sends
// heartbeats until the member receives the new interval.
func (c *consumer) useShortSession() {
	set := kmsg.IncrementalAlterConfigOpSet
	req := c.p.alterConfigRequest(c.group, "consumer.session.timeout.ms", kmsg.StringPtr("300"), set)
	interval := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	interval.Name, interval.Value, interval.Op = "consumer.heartbeat.interval.ms",
		kmsg.StringPtr("100"), set
	req.Resources[0].Configs = append(req.Resources[0].Configs, interval)
	c.p.send(req)
	requestUntilReady(c.p, c.heartbeatRequest(), func(r *kmsg.ConsumerGroupHeartbeatResponse) bool {
		return r.HeartbeatIntervalMillis == 100
	})
	// Kafka may have applied the configs in the middle of that heartbeat, after it had started a session of the old length.
	c.heartbeat()
}

// groupConfigEffect changes a consumer group's heartbeat interval and checks that its members receive it.
func groupConfigEffect(p *runner) {
	c := p.newConsumer(p.scoped("g"))
	c.join("alpha")
	p.send(p.alterConfigRequest(c.group, "consumer.heartbeat.interval.ms", kmsg.StringPtr("777"),
		kmsg.IncrementalAlterConfigOpSet))
	requestUntilReady(p, c.heartbeatRequest(), func(r *kmsg.ConsumerGroupHeartbeatResponse) bool {
		return r.HeartbeatIntervalMillis == 777
	})
	p.send(p.alterConfigRequest(c.group, "consumer.heartbeat.interval.ms", nil,
		kmsg.IncrementalAlterConfigOpDelete))
	requestUntilReady(p, c.heartbeatRequest(), func(r *kmsg.ConsumerGroupHeartbeatResponse) bool {
		return r.HeartbeatIntervalMillis != 777
	})
	c.useShortSession()
	requestUntilReady(p, p.consumerGroupDescribeRequest(c.group), func(r *kmsg.ConsumerGroupDescribeResponse) bool {
		return len(r.Groups) == 1 && len(r.Groups[0].Members) == 0
	})
	c.heartbeat()
}
