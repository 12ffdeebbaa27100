package records

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// TopicSelector selects topics by name and by pattern.
type TopicSelector struct {
	Names    []string
	Patterns []*regexp.Regexp
}

// readTopic is a topic and the partitions to read from it.
type readTopic struct {
	topicRef
	partitions []int32
}

// find resolves the selected topics. A non-nil only restricts the partitions and requires a single topic.
func (c *TopicSelector) find(ctx context.Context, adm client.Client, only []int32) ([]readTopic, error) {
	names, err := c.match(ctx, adm)
	if err != nil {
		return nil, err
	}
	if only != nil && len(names) > 1 {
		return nil, errors.New("--partition requires a single topic")
	}
	scopes := make([]client.TopicScope, len(names))
	for i, name := range names {
		scopes[i] = client.TopicScope{Topic: name, Partitions: only}
	}
	found, err := client.LookupTopics(ctx, adm, scopes)
	topics := make([]readTopic, len(found))
	for i, t := range found {
		topics[i] = readTopic{topicRef{t.Name, t.ID}, t.Partitions}
	}
	return topics, err
}

// listPartitions returns the partitions to read from all topics, in their order.
func listPartitions(topics []readTopic) (ids []protocol.TopicPartition) {
	for _, t := range topics {
		for _, p := range t.partitions {
			ids = append(ids, protocol.TopicPartition{Topic: t.name, Partition: p})
		}
	}
	return ids
}

// match returns the explicit names, followed by the sorted names that match a pattern.
func (c *TopicSelector) match(ctx context.Context, adm client.Client) ([]string, error) {
	names := slices.Clone(c.Names)
	if len(c.Patterns) == 0 {
		return names, nil
	}
	all, err := adm.ListTopics(ctx) // excludes internal topics
	if err != nil {
		return nil, err
	}
	for _, name := range all.Names() {
		hit := slices.ContainsFunc(c.Patterns,
			func(re *regexp.Regexp) bool { return re.MatchString(name) })
		if hit && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("no topic matches: %w", kerr.UnknownTopicOrPartition)
	}
	return names, nil
}

func indexTopics(topics []readTopic) map[string]*topicRef {
	byName := make(map[string]*topicRef, len(topics))
	for i := range topics {
		byName[topics[i].name] = &topics[i].topicRef
	}
	return byName
}
