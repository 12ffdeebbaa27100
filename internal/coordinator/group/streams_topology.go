package group

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

type (
	subtopology   = protocol.StreamsGroupTopologyValueSubtopology
	internalTopic = protocol.StreamsGroupTopologyValueTopicInfo
)

// Limits of a topology. They bound the work of configureTopics on the shard's goroutine.
const (
	maxSubtopologies = 1000
	// maxTopologyEntries counts each mention of a topic, including those in copartition groups.
	maxTopologyEntries = 10_000
)

// topology is the topology of a Kafka Streams application: subtopologies, connected by repartition topics. It is
// immutable.
type topology struct {
	protocol.StreamsGroupTopologyValue                         // with the subtopologies in numerical order
	readers                            map[string]*subtopology // by source or repartition topic
	inputs                             map[string][]string     // source and repartition topics by subtopology
	required                           []string                // source, repartition and changelog topics, sorted
}

// newTopology indexes a topology, without validating it. Subtopology IDs are decimal numbers in practice, so sorting by
// length and then by text puts them in numerical order.
func newTopology(v protocol.StreamsGroupTopologyValue) *topology {
	v.Subtopologies = slices.SortedStableFunc(slices.Values(v.Subtopologies), func(a, b subtopology) int {
		return cmp.Or(cmp.Compare(len(a.SubtopologyId), len(b.SubtopologyId)), cmp.Compare(a.SubtopologyId, b.SubtopologyId))
	})
	t := &topology{StreamsGroupTopologyValue: v, readers: make(map[string]*subtopology), inputs: make(map[string][]string)}
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		t.inputs[s.SubtopologyId] = slices.Concat(s.SourceTopics, topicNames(s.RepartitionSourceTopics))
		for _, name := range t.inputs[s.SubtopologyId] {
			t.readers[name] = s
		}
		t.required = append(t.required, topicNames(s.StateChangelogTopics)...)
	}
	t.required = sortedNames(slices.AppendSeq(t.required, maps.Keys(t.readers)))
	return t
}

func topicNames(topics []internalTopic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	return names
}

// equal compares the encoded records, so that no field is overlooked.
func (t *topology) equal(o *topology) bool {
	a, b := protocol.NewEncoder(), protocol.NewEncoder()
	t.Encode(a, 0)
	o.Encode(b, 0)
	return bytes.Equal(a.Bytes(), b.Bytes())
}

func invalidTopology(format string, args ...any) error {
	return protocol.Reject(protocol.ErrStreamsInvalidTopology, fmt.Sprintf(format, args...))
}

// parseTopology converts and validates the topology of a heartbeat. It returns STREAMS_INVALID_TOPOLOGY unless the
// topology can be configured for any source topics.
func parseTopology(in *protocol.StreamsGroupHeartbeatRequestTopology) (*topology, error) {
	if in.Epoch < 0 {
		return nil, invalidTopology("The topology epoch is %d, but must not be negative.", in.Epoch)
	}
	if len(in.Subtopologies) > maxSubtopologies {
		return nil, invalidTopology("The topology has %d subtopologies, but at most %d are allowed.",
			len(in.Subtopologies), maxSubtopologies)
	}
	v := protocol.StreamsGroupTopologyValue{Epoch: in.Epoch}
	entries := 0
	for _, s := range in.Subtopologies {
		entries += len(s.SourceTopics) + len(s.RepartitionSinkTopics) + len(s.RepartitionSourceTopics) +
			len(s.StateChangelogTopics)
		for _, g := range s.CopartitionGroups {
			entries += max(1, len(g.SourceTopics)+len(g.RepartitionSourceTopics))
		}
		if entries > maxTopologyEntries {
			return nil, invalidTopology("The topology refers to topics more than %d times.", maxTopologyEntries)
		}
		out := subtopology{
			SubtopologyId: s.SubtopologyId, SourceTopics: s.SourceTopics, RepartitionSinkTopics: s.RepartitionSinkTopics,
			StateChangelogTopics:    convertInternalTopics(s.StateChangelogTopics),
			RepartitionSourceTopics: convertInternalTopics(s.RepartitionSourceTopics),
		}
		for _, g := range s.CopartitionGroups {
			out.CopartitionGroups = append(out.CopartitionGroups, protocol.StreamsGroupTopologyValueCopartitionGroup(g))
		}
		v.Subtopologies = append(v.Subtopologies, out)
	}
	t := newTopology(v)
	return t, t.validate()
}

func convertInternalTopics(in []protocol.StreamsGroupHeartbeatRequestTopicInfo) (out []internalTopic) {
	for _, t := range in {
		topic := internalTopic{Name: t.Name, Partitions: t.Partitions, ReplicationFactor: t.ReplicationFactor}
		for _, c := range t.TopicConfigs {
			topic.TopicConfigs = append(topic.TopicConfigs, protocol.StreamsGroupTopologyValueTopicConfig(c))
		}
		out = append(out, topic)
	}
	return out
}

// validate returns STREAMS_INVALID_TOPOLOGY for a defect that no source topics could fix. Whether the partition counts
// can be derived does not depend on their values, so it assumes one partition per source topic.
func (t *topology) validate() error {
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		if i > 0 && t.Subtopologies[i-1].SubtopologyId == s.SubtopologyId {
			return invalidTopology("Subtopology %s is defined twice.", s.SubtopologyId)
		}
		if err := t.validateSubtopology(s); err != nil {
			return err
		}
	}
	_, err := t.repartitionCounts(func(string) int32 { return 1 })
	return err
}

func (t *topology) validateSubtopology(s *subtopology) error {
	for _, topic := range s.StateChangelogTopics {
		if topic.Partitions != 0 {
			return invalidTopology("Changelog topic %s must have an undefined partition count, but it is set to %d.",
				topic.Name, topic.Partitions)
		}
	}
	for _, topic := range s.RepartitionSourceTopics {
		if topic.Partitions < 0 {
			return invalidTopology("Repartition topic %s has a negative partition count.", topic.Name)
		}
	}
	inputs := t.inputs[s.SubtopologyId]
	if len(inputs) == 0 {
		return invalidTopology("No source topics found for subtopology %s", s.SubtopologyId)
	}
	for _, name := range inputs {
		if t.readers[name] != s { // the group has only one committed offset per partition
			return invalidTopology("Topic %s is read by more than one subtopology.", name)
		}
	}
	outOfRange := func(indexes []int16, n int) bool {
		return slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= n })
	}
	for _, g := range s.CopartitionGroups {
		if outOfRange(g.SourceTopics, len(s.SourceTopics)) || len(g.SourceTopicRegex) > 0 ||
			outOfRange(g.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
			return invalidTopology("A copartition group of subtopology %s refers to an unknown topic.", s.SubtopologyId)
		}
	}
	return nil
}

// repartitionCounts returns the partition count of each repartition topic before copartitioning. Unless the topology
// fixes it, it is the largest count among the known inputs of the first subtopology that writes the topic. A cycle is
// valid if a count enters it from outside, as in a foreign-key join.
func (t *topology) repartitionCounts(sourceCount func(topic string) int32) (map[string]int32, error) {
	counts := make(map[string]int32)
	pending := make([]*subtopology, len(t.Subtopologies))
	for i := range t.Subtopologies {
		pending[i] = &t.Subtopologies[i]
		for _, topic := range pending[i].RepartitionSourceTopics {
			counts[topic.Name] = topic.Partitions
		}
	}
	// Propagate the counts until a pass resolves no further subtopology.
	for before := 0; before != len(pending); {
		before = len(pending)
		pending = slices.DeleteFunc(pending, func(s *subtopology) bool { return deriveSinkCounts(s, counts, sourceCount) })
	}
	for _, s := range pending {
		if slices.ContainsFunc(s.RepartitionSinkTopics, func(name string) bool { return counts[name] == 0 }) {
			return nil, invalidTopology("Failed to compute number of partitions for all repartition topics. " +
				"There may be loops in the topology that cannot be resolved.")
		}
	}
	for _, n := range counts {
		if n == 0 {
			return nil, invalidTopology("Failed to compute number of partitions for all repartition topics, " +
				"because a repartition source topic is never used as a sink topic.")
		}
	}
	return counts, nil
}

// deriveSinkCounts sets the unknown counts of a subtopology's sink topics. It reports false if no input has a count
// yet.
func deriveSinkCounts(s *subtopology, counts map[string]int32, sourceCount func(string) int32) bool {
	var n int32
	for _, name := range s.SourceTopics {
		n = max(n, sourceCount(name))
	}
	for _, topic := range s.RepartitionSourceTopics {
		n = max(n, counts[topic.Name])
	}
	if n == 0 {
		return false
	}
	for _, name := range s.RepartitionSinkTopics {
		counts[name] = cmp.Or(counts[name], n)
	}
	return true
}
