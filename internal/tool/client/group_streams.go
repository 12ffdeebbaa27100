package client

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// StreamsMember holds the details of a member of a streams group. Tasks are named as in Kafka Streams:
// SUBTOPOLOGY_PARTITION.
type StreamsMember struct {
	Process       string   `json:"process"`  // ID of the application instance
	Endpoint      string   `json:"endpoint"` // application.server; empty if not set
	Active        []string `json:"active"`
	Standby       []string `json:"standby"` // including warm-up tasks
	TargetActive  []string `json:"target_active"`
	TargetStandby []string `json:"target_standby"`
}

// describeStreamsGroup describes a streams group (KIP-1071), without its offsets. A member's assignment holds the
// input partitions of its active tasks.
func describeStreamsGroup(ctx context.Context, adm Client, memory *budget, name string, coordinator Broker) (Group, error) {
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{name}}
	resp, err := req.RequestWith(ctx, memory.meter(adm.ToBroker(coordinator)))
	if err != nil || len(resp.Groups) != 1 {
		return Group{}, orMissingResult(err)
	}
	g := &resp.Groups[0]
	if err := CodeError(g.ErrorCode, g.ErrorMessage); err != nil {
		return Group{}, err
	}
	inputs, err := lookupInputs(ctx, adm, g.Topology)
	if err != nil {
		return Group{}, err
	}
	if err := memory.charge(inputs.estimateExpansion(g.Members)); err != nil {
		return Group{}, err
	}
	d := Group{
		Group: name, Type: GroupStreams, State: g.State, Coordinator: coordinator.ID, ProtocolType: GroupStreams,
		Epoch: &g.Epoch, AssignmentEpoch: &g.AssignmentEpoch, Members: []GroupMember{},
	}
	if g.AssignorName != nil {
		d.Assignor = *g.AssignorName
	}
	for _, m := range g.Members {
		have, target := &m.Assignment, &m.TargetAssignment
		details := &StreamsMember{
			Process: m.ProcessID, Active: taskNames(have.ActiveTasks), Standby: taskNames(have.StandbyTasks, have.WarmupTasks),
			TargetActive: taskNames(target.ActiveTasks), TargetStandby: taskNames(target.StandbyTasks, target.WarmupTasks),
		}
		if e := m.UserEndpoint; e != nil {
			details.Endpoint = net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
		}
		d.Members = append(d.Members, GroupMember{
			Member: m.MemberID, Instance: m.InstanceID, Client: m.ClientID, Host: hostText(m.ClientHost),
			Protocol: GroupStreams, Epoch: new(m.MemberEpoch), Topics: inputs.names, Streams: details,
			Assignment: inputs.partitionsOf(have.ActiveTasks), Target: inputs.partitionsOf(target.ActiveTasks),
		})
	}
	return d, nil
}

// topologyInputs are the source and repartition topics of a topology.
type topologyInputs struct {
	names         []string // sorted
	bySubtopology map[string][]string
	topics        kadm.TopicDetails
}

func lookupInputs(ctx context.Context, adm Client,
	t *kmsg.StreamsGroupDescribeResponseGroupTopology,
) (in topologyInputs, err error) {
	in.names, in.bySubtopology = []string{}, map[string][]string{}
	if t == nil || len(t.Subtopologies) == 0 {
		return in, nil
	}
	for _, s := range t.Subtopologies {
		in.bySubtopology[s.SubtopologyID] = s.SourceTopics
		for _, topic := range s.RepartitionSourceTopics {
			in.bySubtopology[s.SubtopologyID] = append(in.bySubtopology[s.SubtopologyID], topic.Topic)
		}
	}
	in.names = slices.Concat(slices.Collect(maps.Values(in.bySubtopology))...)
	slices.Sort(in.names)
	in.topics, err = adm.ListTopicsWithInternal(ctx, in.names...)
	return in, err
}

// estimateExpansion returns the bytes that a description needs beyond the response: the metadata of the inputs, their names
// for each member, and a name and the input partitions for each task.
func (in *topologyInputs) estimateExpansion(members []kmsg.StreamsGroupDescribeResponseGroupMember) (bytes int) {
	for _, topic := range in.topics {
		bytes += len(topic.Partitions) * elementBytes
	}
	for i := range members {
		have, target := &members[i].Assignment, &members[i].TargetAssignment
		bytes += len(in.names) * elementBytes
		for _, t := range slices.Concat(have.ActiveTasks, target.ActiveTasks) {
			bytes += len(t.Partitions) * len(in.bySubtopology[t.SubtopologyID]) * elementBytes
		}
		for _, t := range slices.Concat(have.ActiveTasks, have.StandbyTasks, have.WarmupTasks,
			target.ActiveTasks, target.StandbyTasks, target.WarmupTasks) {
			bytes += len(t.Partitions) * len(t.SubtopologyID)
		}
	}
	return bytes
}

// partitionsOf returns the existing input partitions of tasks. A subtopology's topics may differ in size.
func (in *topologyInputs) partitionsOf(tasks []kmsg.TaskIDs) []TopicPartitions {
	set := kadm.TopicsSet{}
	for _, t := range tasks {
		for _, topic := range in.bySubtopology[t.SubtopologyID] {
			for _, p := range t.Partitions {
				if _, exists := in.topics[topic].Partitions[p]; exists {
					set.Add(topic, p)
				}
			}
		}
	}
	return sortedPartitions(set)
}

func taskNames(lists ...[]kmsg.TaskIDs) []string {
	names := []string{}
	for _, t := range slices.Concat(lists...) {
		for _, p := range t.Partitions {
			names = append(names, fmt.Sprintf("%s_%d", t.SubtopologyID, p))
		}
	}
	return names
}
