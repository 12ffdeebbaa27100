package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Status codes of StreamsGroupHeartbeat (KIP-1071).
const (
	statusStaleTopology          int8 = 0
	statusMissingSourceTopics    int8 = 1
	statusIncorrectlyPartitioned int8 = 2
	// StatusMissingInternalTopics means that repartition or changelog topics have yet to be created.
	StatusMissingInternalTopics int8 = 3
	statusShutdownApplication   int8 = 4
	statusAssignmentDelayed     int8 = 5
	statusMissingClientTags     int8 = 6
)

type streamsStatus = protocol.StreamsGroupHeartbeatResponseStatus

func newStatus(code int8, format string, args ...any) *streamsStatus {
	return &streamsStatus{StatusCode: code, StatusDetail: fmt.Sprintf(format, args...)}
}

// configuredTopology is a topology applied to the existing topics. It is immutable.
type configuredTopology struct {
	notReadyStatus *streamsStatus   // why tasks cannot be assigned, or nil
	missing        []internalTopic  // topics to create, with their partition counts
	partitions     map[string]int32 // count by internal topic
	tasks          map[string]int32 // count by subtopology; nil if notReadyStatus is set
}

// has reports whether the task exists.
func (c *configuredTopology) has(t taskID) bool {
	return t.partition >= 0 && t.partition < c.tasks[t.subtopology]
}

// configureTopics derives the partition counts of the internal topics and the number of tasks. existing returns a
// topic's partition count, or 0 if it does not exist.
//
// Missing or mismatched topics are not errors, because they can be fixed while the members wait; they set
// notReadyStatus. The steps follow Kafka's InternalTopicManager: source topics, repartition topics, copartitioning, and
// then changelogs, which have one partition per task.
func (t *topology) configureTopics(existing func(topic string) int32) (*configuredTopology, error) {
	var missing []string
	for _, s := range t.Subtopologies {
		missing = append(missing, slices.DeleteFunc(slices.Clone(s.SourceTopics), func(name string) bool {
			return existing(name) > 0
		})...)
	}
	if len(missing) > 0 {
		status := newStatus(statusMissingSourceTopics, "Source topics %s are missing.", summarizeTopics(missing))
		return &configuredTopology{notReadyStatus: status}, nil
	}
	counts, err := t.repartitionCounts(existing)
	if err != nil {
		return nil, err
	}
	c := &configuredTopology{partitions: counts}
	count := func(topic string) int32 { return cmp.Or(existing(topic), counts[topic]) }
	for i := range t.Subtopologies {
		for _, g := range t.Subtopologies[i].CopartitionGroups {
			if c.notReadyStatus = c.copartition(&t.Subtopologies[i], g, count); c.notReadyStatus != nil {
				return c, nil
			}
		}
	}
	tasks := make(map[string]int32)
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		for _, name := range t.inputs[s.SubtopologyId] {
			tasks[s.SubtopologyId] = max(tasks[s.SubtopologyId], count(name))
		}
		for _, topic := range s.StateChangelogTopics {
			counts[topic.Name] = tasks[s.SubtopologyId]
		}
	}
	c.missing, c.notReadyStatus = c.checkInternalTopics(t, existing)
	if c.notReadyStatus == nil {
		c.tasks = tasks
	}
	return c, nil
}

// copartition gives the repartition topics of a copartition group the count of its source topics. Without source
// topics, the count is the one that the topology fixes, or else the largest. Topics that are joined must have the same
// count, or equal keys would reach different tasks.
func (c *configuredTopology) copartition(s *subtopology, g protocol.StreamsGroupTopologyValueCopartitionGroup,
	count func(string) int32,
) *streamsStatus {
	fixedPartitionCounts := make(map[string]int32) // the topics that determine the count
	for _, i := range g.SourceTopics {
		fixedPartitionCounts[s.SourceTopics[i]] = count(s.SourceTopics[i])
	}
	var n int32
	for _, i := range g.RepartitionSourceTopics {
		topic := &s.RepartitionSourceTopics[i]
		n = max(n, count(topic.Name))
		if topic.Partitions != 0 && len(g.SourceTopics) == 0 {
			fixedPartitionCounts[topic.Name] = count(topic.Name)
		}
	}
	if counts := slices.Compact(slices.Sorted(maps.Values(fixedPartitionCounts))); len(counts) == 1 {
		n = counts[0]
	} else if len(counts) > 1 {
		var list []string
		for _, name := range slices.Sorted(maps.Keys(fixedPartitionCounts)) {
			list = append(list, fmt.Sprintf("%s=%d", name, fixedPartitionCounts[name]))
		}
		return newStatus(statusIncorrectlyPartitioned, "Following topics do not have the same number of partitions: [{%s}]",
			strings.Join(list, ", "))
	}
	for _, i := range g.RepartitionSourceTopics {
		topic := &s.RepartitionSourceTopics[i]
		if topic.Partitions != 0 && count(topic.Name) != n {
			return newStatus(statusIncorrectlyPartitioned, "Number of partitions [%d] of repartition topic [%s] "+
				"doesn't match number of partitions [%d] of the source topic.", count(topic.Name), topic.Name, n)
		}
		c.partitions[topic.Name] = cmp.Or(topic.Partitions, n)
	}
	return nil
}

// checkInternalTopics compares the internal topics with the existing ones. It returns those to create, and a status
// unless all exist with the derived counts.
func (c *configuredTopology) checkInternalTopics(t *topology, existing func(string) int32,
) (missing []internalTopic, _ *streamsStatus) {
	seen := make(map[string]bool)
	for _, s := range t.Subtopologies {
		for _, topic := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			topic.Partitions = c.partitions[topic.Name]
			switch found := existing(topic.Name); {
			case found == 0 && !seen[topic.Name]:
				missing = append(missing, topic)
				seen[topic.Name] = true
			case found != 0 && found != topic.Partitions:
				return nil, newStatus(statusIncorrectlyPartitioned,
					"Existing topic %s has different number of partitions: expected %d, found %d", topic.Name,
					topic.Partitions, found)
			}
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	return missing, newStatus(StatusMissingInternalTopics, "Internal topics are missing: %s",
		summarizeTopics(topicNames(missing)))
}

// summarizeTopics lists the first three of the sorted names.
func summarizeTopics(names []string) string {
	names = sortedNames(names)
	if len(names) <= 3 {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d additional topics", strings.Join(names[:3], ", "), len(names)-3)
}

// topicsToCreate returns the missing internal topics in the form of a CreateTopics request.
func (c *configuredTopology) topicsToCreate() (out []protocol.CreateTopicsRequestCreatableTopic) {
	for _, t := range c.missing {
		topic := protocol.CreateTopicsRequestCreatableTopic{
			Name: t.Name, NumPartitions: t.Partitions, ReplicationFactor: cmp.Or(t.ReplicationFactor, -1),
		}
		for _, kv := range t.TopicConfigs {
			topic.Configs = append(topic.Configs,
				protocol.CreateTopicsRequestCreatableTopicConfig{Name: kv.Key, Value: &kv.Value})
		}
		out = append(out, topic)
	}
	return out
}
