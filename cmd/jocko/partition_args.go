package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// partitionsHelp is the text of `jocko help partitions`.
const partitionsHelp = `Commands print a partition as Kafka does: orders-3 is partition 3 of the topic orders. An argument
that selects partitions accepts these forms:

  orders                    all partitions of the topic
  orders-3                  one partition
  orders-0,orders-3         several
  orders:3, orders:0,3      the same, as in Kafka's tools
  logs-1:all                all partitions of a topic whose name ends in a number

A name such as logs-1 can be a topic or a partition of logs. It means the one that exists. If both
exist, or ACLs hide whether the topic does, the command fails and changes nothing. The forms with a
colon mean the same in every cluster, so use them in scripts.

A command that needs exactly one partition always reads logs-1 as a partition, and also accepts the
topic and the number as two arguments. A command that needs a topic always reads it as a topic.`

// newPartitionsHelp returns a help topic, which is not runnable.
func newPartitionsHelp() *cobra.Command {
	return &cobra.Command{Use: "partitions", Short: "How to name partitions in arguments", Long: partitionsHelp}
}

const partitionSelectionHelp = "a `topic`, or partitions like orders-3 (see jocko help partitions); may be repeated"

// partitionSelection holds parsed arguments that select topics or partitions.
type partitionSelection struct {
	scopes []client.TopicScope // of the arguments with a colon
	names  []string            // of the others; only the cluster can tell whether orders-3 is a topic or a partition
}

// parseSelection parses arguments in the forms of partitionsHelp.
func parseSelection(args []string) (s partitionSelection, err error) {
	for _, arg := range args {
		topic, list, hasColon := strings.Cut(arg, ":")
		names := strings.Split(topic, ",")
		switch {
		case slices.Contains(names, ""):
			return s, fmt.Errorf("%q: missing topic name", arg)
		case !hasColon:
			s.names = append(s.names, names...)
		case list == "all":
			s.scopes = append(s.scopes, client.TopicScope{Topic: topic})
		default:
			partitions, err := parsePartitions(strings.Split(list, ","))
			if err != nil {
				return s, fmt.Errorf("%q: %w", arg, err)
			}
			s.scopes = append(s.scopes, client.TopicScope{Topic: topic, Partitions: partitions})
		}
	}
	return s, nil
}

// parseSelectionOrNumbers is like parseSelection, but also accepts a topic followed by partition numbers.
func parseSelectionOrNumbers(args []string) (partitionSelection, error) {
	if len(args) < 2 || strings.Contains(args[0], ":") {
		return parseSelection(args)
	}
	if _, isName := client.ParsePartitionName(args[1]); isName || strings.Contains(args[1], ":") {
		return parseSelection(args)
	}
	partitions, err := parsePartitions(args[1:])
	return partitionSelection{scopes: []client.TopicScope{{Topic: args[0], Partitions: partitions}}}, err
}

// parseOnePartition parses the arguments of a command that needs exactly one partition: orders-3, orders:3 or orders 3.
func parseOnePartition(args []string) (protocol.TopicPartition, error) {
	if tp, ok := client.ParsePartitionName(args[0]); ok && len(args) == 1 && topicName.MatchString(args[0]) {
		return tp, nil
	}
	s, err := parseSelectionOrNumbers(args)
	if err != nil {
		return protocol.TopicPartition{}, &usageError{err}
	}
	if len(s.names) > 0 || len(s.scopes) != 1 || len(s.scopes[0].Partitions) != 1 {
		return protocol.TopicPartition{}, usagef("%q: want one partition, such as orders-3", strings.Join(args, " "))
	}
	return protocol.TopicPartition{Topic: s.scopes[0].Topic, Partition: s.scopes[0].Partitions[0]}, nil
}

// parsePartitions parses partition numbers and returns them sorted, without duplicates.
func parsePartitions(args []string) ([]int32, error) {
	var ids []int32
	for _, w := range args {
		id, err := strconv.ParseInt(w, 10, 32)
		if err != nil || id < 0 {
			return nil, fmt.Errorf("%q is not a partition number", w)
		}
		ids = append(ids, int32(id))
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// topics returns every topic that the selection can refer to, without a request.
func (s partitionSelection) topics() []string {
	topics := slices.Clone(s.names)
	for _, name := range s.names {
		if tp, ok := client.ParsePartitionName(name); ok {
			topics = append(topics, tp.Topic)
		}
	}
	for _, scope := range s.scopes {
		topics = append(topics, scope.Topic)
	}
	return topics
}

// resolve returns a scope for each topic or partition of the selection, or nil if it is empty. It does not check that they
// exist. It fails like client.ResolveNames.
func (s partitionSelection) resolve(ctx context.Context, adm client.Client) ([]client.TopicScope, error) {
	named, err := client.ResolveNames(ctx, adm, s.names)
	return slices.Concat(s.scopes, named), err
}

// lookup returns the selected partitions by topic. It fails like resolve and client.LookupScopes.
func (s partitionSelection) lookup(ctx context.Context, adm client.Client) (map[string][]int32, error) {
	scopes, err := s.resolve(ctx, adm)
	if err != nil {
		return nil, err
	}
	return client.LookupScopes(ctx, adm, scopes)
}

// lookupOneTopic is like lookup for a selection that is not empty. It also fails if that spans several topics.
func (s partitionSelection) lookupOneTopic(ctx context.Context, adm client.Client) (topic string, partitions []int32, err error) {
	found, err := s.lookup(ctx, adm)
	if err != nil {
		return "", nil, err
	}
	topics := slices.Sorted(maps.Keys(found))
	if len(topics) != 1 {
		return "", nil, usagef("want partitions of one topic, not of %s", strings.Join(topics, " and "))
	}
	return topics[0], found[topics[0]], nil
}

// listPartitions returns the state of the selected partitions, or of all partitions if the selection is empty. It fails
// like lookup and client.ListPartitions.
func (s partitionSelection) listPartitions(ctx context.Context, adm client.Client) ([]client.PartitionState, error) {
	selected, err := s.lookup(ctx, adm)
	if err != nil {
		return nil, err
	}
	states, err := client.ListPartitions(ctx, adm, slices.Collect(maps.Keys(selected))...)
	if len(selected) == 0 {
		return states, err
	}
	return slices.DeleteFunc(states, func(p client.PartitionState) bool {
		_, isSelected := slices.BinarySearch(selected[p.Topic], p.Partition)
		return !isSelected
	}), err
}
