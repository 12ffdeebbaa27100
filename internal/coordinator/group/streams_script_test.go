package group

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/script"
)

// Script commands for streams groups:
//
//	streams-hb GROUP member=a epoch=0 [topology=T] [topology-epoch=1] [process=p] [instance=i] [endpoint=host]
//	     [endpoint-epoch=1] [active=0:0,1;1:0] [standby=1:1] [offsets=1:0=5] [rebalance=30s] [shutdown]
//	describe-streams GROUP
//
// A topology lists subtopologies, separated by ";" and numbered from 0. Each lists its topics, separated by ",": x is
// a source, <r a repartition source (<r/3 with a fixed count), >r a repartition sink and +c a changelog. A leading "="
// copartitions the inputs. The process defaults to the member ID.
func init() {
	commands["streams-hb"] = (*rig).streamsHeartbeat
	commands["describe-streams"] = (*rig).describeStreams
	for typ := range int16(7) {
		printers[firstStreamsRecord+typ] = printStreamsRecord
	}
	states = append(states, showStreams)
	checks = append(checks, checkTaskOwners)
}

func parseTopologyText(text string) *protocol.StreamsGroupHeartbeatRequestTopology {
	t := &protocol.StreamsGroupHeartbeatRequestTopology{}
	for i, topics := range strings.Split(text, ";") {
		s := protocol.StreamsGroupHeartbeatRequestSubtopology{SubtopologyId: strconv.Itoa(i)}
		topics, copartitioned := strings.CutPrefix(topics, "=")
		var g protocol.StreamsGroupHeartbeatRequestCopartitionGroup
		for _, word := range splitNonEmpty(topics, ",") {
			name, count, _ := strings.Cut(word[1:], "/")
			n, _ := strconv.Atoi(count)
			info := protocol.StreamsGroupHeartbeatRequestTopicInfo{Name: name, Partitions: int32(n)}
			switch word[0] {
			case '<':
				g.RepartitionSourceTopics = append(g.RepartitionSourceTopics, int16(len(s.RepartitionSourceTopics)))
				s.RepartitionSourceTopics = append(s.RepartitionSourceTopics, info)
			case '>':
				s.RepartitionSinkTopics = append(s.RepartitionSinkTopics, name)
			case '+':
				s.StateChangelogTopics = append(s.StateChangelogTopics, info)
			default:
				g.SourceTopics = append(g.SourceTopics, int16(len(s.SourceTopics)))
				s.SourceTopics = append(s.SourceTopics, word)
			}
		}
		if copartitioned {
			s.CopartitionGroups = append(s.CopartitionGroups, g)
		}
		t.Subtopologies = append(t.Subtopologies, s)
	}
	return t
}

func parseTasks(text string) []protocol.StreamsGroupHeartbeatRequestTaskIds {
	out := []protocol.StreamsGroupHeartbeatRequestTaskIds{}
	for _, t := range parseOwned(text) {
		out = append(out, protocol.StreamsGroupHeartbeatRequestTaskIds{SubtopologyId: topicName(t.TopicId), Partitions: t.Partitions})
	}
	return out
}

func newStreamsRequest(c script.Command) *protocol.StreamsGroupHeartbeatRequest {
	rq := protocol.NewStreamsGroupHeartbeatRequest()
	rq.GroupId, rq.MemberId, rq.MemberEpoch = c.Arg(0), c.Options["member"], int32(c.Int("epoch", 0))
	rq.InstanceId, rq.ShutdownApplication = c.Null("instance"), c.Has("shutdown")
	rq.EndpointInformationEpoch = int32(c.Int("endpoint-epoch", 0))
	if text, ok := c.Options["topology"]; ok {
		rq.Topology = parseTopologyText(text)
		rq.Topology.Epoch = int32(c.Int("topology-epoch", 0))
		rq.RebalanceTimeoutMs, rq.ProcessId = millis(c, "rebalance", 30*time.Second), new(cmp.Or(c.Options["process"], rq.MemberId))
	}
	if rq.Topology != nil || c.Null("active") != nil || c.Null("standby") != nil {
		rq.ActiveTasks, rq.StandbyTasks, rq.WarmupTasks = parseTasks(c.Options["active"]), parseTasks(c.Options["standby"]), parseTasks("")
	}
	if host := c.Null("endpoint"); host != nil {
		rq.UserEndpoint = &protocol.StreamsGroupHeartbeatRequestEndpoint{Host: *host, Port: 1}
	}
	for _, text := range splitNonEmpty(c.Options["offsets"], ";") {
		var o protocol.StreamsGroupHeartbeatRequestTaskOffset
		_, _ = fmt.Sscanf(text, "%1s:%d=%d", &o.SubtopologyId, &o.Partition, &o.Offset)
		rq.TaskOffsets = append(rq.TaskOffsets, o)
	}
	return rq
}

func (r *rig) streamsHeartbeat(c script.Command) string {
	rq := newStreamsRequest(c)
	return r.async(func() string {
		result, err := r.c.StreamsGroupHeartbeat(context.Background(), Client{ID: "client", Host: "/127.0.0.1", Version: 1}, rq)
		if err != nil {
			return rq.MemberId + ": " + errorText(err)
		}
		resp := result.Response
		out := fmt.Sprintf("%s: epoch %d", resp.MemberId, resp.MemberEpoch)
		if resp.ActiveTasks != nil {
			out += ", has " + printTasks(decodeTasks(resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks))
		}
		for _, s := range resp.Status {
			out += fmt.Sprintf("\n  status %d: %s", s.StatusCode, s.StatusDetail)
		}
		for _, t := range result.MissingTopics {
			out += fmt.Sprintf("\n  create %s with %d partitions", t.Name, t.NumPartitions)
		}
		for _, e := range resp.PartitionsByUserEndpoint {
			out += fmt.Sprintf("\n  endpoint epoch %d: %s active %v standby %v", resp.EndpointInformationEpoch,
				e.UserEndpoint.Host, e.ActivePartitions, e.StandbyPartitions)
		}
		return out
	})
}

func printTasks(t tasks) string {
	held := make(assignedTasks)
	for task, r := range t {
		held[task] = assignedTask{role: r}
	}
	return printAssigned(held)
}

// printAssigned prints each task, followed by s for a standby or by the epoch of an active task if that is not 0.
func printAssigned(h assignedTasks) string {
	var out []string
	for _, task := range sortedTasks(h) {
		text := task.String() + [...]string{active: "", standby: "s", warmup: "w"}[h[task].role]
		if h[task].epoch != 0 {
			text += fmt.Sprint("@", h[task].epoch)
		}
		out = append(out, text)
	}
	return cmp.Or(strings.Join(out, ","), "nothing")
}

func showStreamsMember(m *streamsMember) string {
	out := fmt.Sprintf("epoch %d<-%d %v has %s", m.epoch, m.previous, m.state, printAssigned(m.assigned))
	if len(m.revoking) > 0 {
		out += " revokes " + printAssigned(m.revoking)
	}
	return out
}

func printStreamsRecord(key, value protocol.Record) string {
	out := "none"
	switch v := value.(type) {
	case *protocol.StreamsGroupMetadataValue:
		out = fmt.Sprintf("epoch %d validated %d", v.Epoch, v.ValidatedTopologyEpoch)
	case *protocol.StreamsGroupTopologyValue:
		out = fmt.Sprint("epoch ", v.Epoch)
	case *protocol.StreamsGroupMemberMetadataValue:
		out = "process " + v.ProcessId
	case *protocol.StreamsGroupTargetAssignmentMetadataValue:
		out = fmt.Sprint("epoch ", v.AssignmentEpoch)
	case *protocol.StreamsGroupTargetAssignmentMemberValue:
		out = printTasks(decodeTasks(v.ActiveTasks, v.StandbyTasks, v.WarmupTasks))
	case *protocol.StreamsGroupCurrentMemberAssignmentValue:
		g := newStreamsGroup("")
		g.replayCurrent("", v)
		out = fmt.Sprintf("state %d: %s", v.State, showStreamsMember(g.members[""]))
	}
	return printKey(key) + " " + out
}

func showStreams(m *StateMachine, id string) []string {
	g, ok := m.groups[id].(*streamsGroup)
	if !ok {
		return nil
	}
	var topics []string
	if g.topology != nil {
		topics = g.topology.required
	}
	lines := []string{fmt.Sprintf("%s streams %s epoch=%d target=%d topics=%v", id, g.state(), g.epoch, g.assignmentEpoch, topics)}
	for _, mid := range g.memberIDs() {
		lines = append(lines, fmt.Sprintf("  %s in %s %s, target %s", mid, g.members[mid].process,
			showStreamsMember(g.members[mid]), printTasks(g.target[mid])))
	}
	return lines
}

func (r *rig) describeStreams(c script.Command) string {
	d, err := r.c.StreamsGroupDescribe(context.Background(), c.Arg(0))
	if err != nil {
		return errorText(err)
	}
	lines := []string{fmt.Sprintf("%s epoch=%d target=%d assignor=%s", d.GroupState, d.GroupEpoch, d.AssignmentEpoch, *d.AssignorName)}
	if d.Topology != nil {
		for _, s := range d.Topology.Subtopologies {
			lines = append(lines, fmt.Sprintf("  subtopology %v", s))
		}
	}
	for _, m := range d.Members {
		lines = append(lines, fmt.Sprintf("  %s epoch=%d has %v, target %v, offsets %v", m.MemberId, m.MemberEpoch,
			m.Assignment, m.TargetAssignment, m.TaskOffsets))
	}
	return strings.Join(lines, "\n")
}

// checkTaskOwners checks that no task is active twice and that taskOwners matches the members.
func checkTaskOwners(_ *rig, m *StateMachine) string {
	for id, g := range m.groups {
		g, ok := g.(*streamsGroup)
		if !ok {
			continue
		}
		actives, owners := make(map[taskID]int), 0
		for _, mb := range g.members {
			for _, held := range []assignedTasks{mb.assigned, mb.revoking} {
				owners += len(held)
				for task, h := range held {
					if h.role == active {
						actives[task]++
					}
					if actives[task] > 1 {
						return fmt.Sprintf("task %v of group %s is active twice", task, id)
					}
				}
			}
		}
		for _, list := range g.taskOwners {
			owners -= len(list)
		}
		if owners != 0 {
			return fmt.Sprintf("group %s has %d more tasks than owners", id, owners)
		}
	}
	return ""
}
