package controller

import (
	"cmp"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// topicPolicy enforces topic.policy for one request. The controller does that, because every way of creating or
// changing a topic ends here, and because concurrent requests must not exceed a total together. Coordinators' topics
// are exempt.
type topicPolicy struct {
	img    *metadata.Image
	broker config.Lookup
	policy *config.Policy
	totals map[string]*partitionTotal // by pattern; counted on first use
}

// partitionTotal is the number of partitions of the topics that match a pattern.
type partitionTotal struct {
	matches    func(topic string) bool
	partitions int
}

func newTopicPolicy(img *metadata.Image, broker config.Lookup) *topicPolicy {
	return &topicPolicy{img, broker, config.TopicPolicyIn(broker), make(map[string]*partitionTotal)}
}

// isExemptFromPolicy reports whether a topic is a coordinator's or a schema registry's, whose settings are not a choice.
func isExemptFromPolicy(topic string) bool { return metadata.IsInternal(topic) || topic == "_schemas" }

// checkNewTopic returns POLICY_VIOLATION unless a topic may be created with the given overrides and replicas.
func (p *topicPolicy) checkNewTopic(topic string, own config.Map, assignment [][]metadata.BrokerID, isManual bool) error {
	if isExemptFromPolicy(topic) {
		return nil
	}
	replicas := len(assignment[0])
	return cmp.Or(
		p.checkGrowth(topic, 0, len(assignment), isManual),
		toPolicyViolation(p.policy.CheckReplicationFactor(topic, replicas)),
		toPolicyViolation(p.policy.CheckConfigs(topic, nil, own, p.broker, replicas)))
}

// checkGrowth returns POLICY_VIOLATION unless partitions may be added to a topic.
func (p *topicPolicy) checkGrowth(topic string, existing, added int, isManual bool) error {
	if isExemptFromPolicy(topic) {
		return nil
	}
	total := func(pattern string, matches func(string) bool) int {
		return p.countPartitions(pattern, matches) + added
	}
	return toPolicyViolation(cmp.Or(p.policy.CheckPartitions(topic, existing+added, isManual), p.policy.CheckTotals(topic, total)))
}

// checkConfigChange returns POLICY_VIOLATION unless a resource that exists may have the given overrides.
func (p *topicPolicy) checkConfigChange(r metadata.Resource, after config.Map) error {
	if r.Type != metadata.TopicResource || isExemptFromPolicy(r.Name) {
		return nil
	}
	before := config.Map(p.img.Config(r))
	replicas := p.img.Topic(r.Name).Partitions[0].EstablishedReplicas()
	return toPolicyViolation(p.policy.CheckConfigs(r.Name, &before, after, p.broker, replicas))
}

// countPartitions returns the total of a pattern, including what the request has added so far.
func (p *topicPolicy) countPartitions(pattern string, matches func(topic string) bool) int {
	total := p.totals[pattern]
	if total == nil {
		total = &partitionTotal{matches: matches}
		for t := range p.img.Visible().Topics() {
			if matches(t.Name) && !isExemptFromPolicy(t.Name) {
				total.partitions += len(t.Partitions)
			}
		}
		p.totals[pattern] = total
	}
	return total.partitions
}

// addPartitions adds the accepted records of a topic to the totals. Checking the topic has counted all that it matches.
func (p *topicPolicy) addPartitions(topic string, records []metadata.Record) {
	added := distributionOf(nil).with(records).partitions
	for _, total := range p.totals {
		if total.matches(topic) && !isExemptFromPolicy(topic) {
			total.partitions += added
		}
	}
}

func toPolicyViolation(err error) error {
	if err == nil {
		return nil
	}
	return protocol.Reject(protocol.ErrPolicyViolation, err.Error())
}
