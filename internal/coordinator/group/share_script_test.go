package group

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/script"
)

// Script commands for share groups:
//
//	share-hb GROUP member=a epoch=0 [topics=x,y] [rack=r]
//	describe-share GROUP
//	alter-share GROUP TOPIC PARTITION OFFSET
//	delete-share GROUP TOPIC
//	share-coordinator [fail=PARTITION] [hang]   make calls fail for one partition index, or block until the next command
//	share-coordinator stored-epoch=N            fence the calls with a lower state epoch
func init() {
	commands["share-hb"] = (*rig).shareHeartbeat
	commands["describe-share"] = (*rig).describeShare
	commands["alter-share"] = func(r *rig, c script.Command) string {
		partition, _ := strconv.Atoi(c.Arg(2))
		offset, _ := strconv.ParseInt(c.Arg(3), 10, 64)
		o, coordinator := &ShareOffset{TopicID: topicID(c.Arg(1)), Partition: int32(partition), Offset: offset}, r.c
		return r.async(func() string {
			err := coordinator.AlterShareOffsets(r.t.Context(), c.Arg(0), []*ShareOffset{o})
			return fmt.Sprintf("group %s, partition %s", errorName(err), errorName(o.Err))
		})
	}
	commands["delete-share"] = func(r *rig, c script.Command) string {
		id, coordinator := topicID(c.Arg(1)), r.c
		return r.async(func() string {
			errs, err := coordinator.DeleteShareOffsets(r.t.Context(), c.Arg(0), []protocol.UUID{id})
			return fmt.Sprintf("group %s, topic %s", errorName(err), errorName(errs[id]))
		})
	}
	commands["share-coordinator"] = func(r *rig, c script.Command) string { r.shares.configure(c); return "" }
	for typ := range int16(6) {
		printers[firstShareRecord+typ] = printShareRecord
	}
	printers[lastEpochRecordType] = printShareRecord
	states = append(states, showShare)
	checks = append(checks, checkShareState)
}

// shareStore stands in for the share coordinators. It prints the calls.
type shareStore struct {
	r       *rig
	mu      sync.Mutex
	exists  map[share.Key]bool
	failing *int32
	hang    chan struct{}
	// storedEpoch is the state epoch of every key.
	storedEpoch int32
}

func (s *shareStore) configure(c script.Command) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hang != nil {
		close(s.hang)
	}
	s.hang, s.failing = nil, nil
	s.storedEpoch = int32(c.Int("stored-epoch", 0))
	if c.Has("hang") {
		s.hang = make(chan struct{})
	}
	if index := int32(c.Int("fail", -1)); index >= 0 {
		s.failing = &index
	}
}

func (s *shareStore) Initialize(ctx context.Context, entries []share.Entry) {
	s.call(ctx, entries, true)
}

func (s *shareStore) Delete(ctx context.Context, entries []share.Entry) { s.call(ctx, entries, false) }

func (s *shareStore) ReadSummary(_ context.Context, entries []share.Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range entries {
		e := &entries[i]
		if s.failing != nil && *s.failing == e.Partition {
			e.Err = protocol.ErrCoordinatorNotAvailable
		}
		s.r.printf("state of %s:%d: summary epoch=%d: %s", topicName(e.TopicID), e.Partition, e.StateEpoch, errorName(e.Err))
		e.StateEpoch = max(e.StateEpoch, s.storedEpoch)
	}
}

func (s *shareStore) call(ctx context.Context, entries []share.Entry, exists bool) {
	s.mu.Lock()
	hang := s.hang
	s.mu.Unlock()
	if hang != nil {
		select {
		case <-hang:
		case <-ctx.Done():
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.exists == nil {
		s.exists = make(map[share.Key]bool)
	}
	for i := range entries {
		e := &entries[i]
		unavailable := ctx.Err() != nil || s.failing != nil && *s.failing == e.Partition
		if !unavailable && e.StateEpoch == share.RestoredStateEpoch && s.exists[e.Key] { // periodic, so it is not printed
			e.Err = protocol.ErrFencedStateEpoch
			continue
		}
		if unavailable {
			e.Err = protocol.ErrCoordinatorNotAvailable
		} else if e.StateEpoch < s.storedEpoch {
			e.Err = protocol.ErrFencedStateEpoch
		} else {
			s.exists[e.Key] = exists
		}
		call := fmt.Sprintf("delete epoch=%d", e.StateEpoch)
		if exists {
			call = fmt.Sprintf("initialize epoch=%d offset=%d", e.StateEpoch, e.StartOffset)
		}
		s.r.printf("state of %s:%d: %s: %s", topicName(e.TopicID), e.Partition, call, errorName(e.Err))
	}
}

// checkShareState checks that every initialized partition has state, and that every group knows all its state.
func checkShareState(r *rig, m *StateMachine) string {
	r.shares.mu.Lock()
	defer r.shares.mu.Unlock()
	for key, exists := range r.shares.exists {
		g, _ := m.groups[key.Group].(*shareGroup)
		if exists && r.store.Image().TopicByID(key.TopicID) != nil && (g == nil || !g.partitions.has(key.TopicID)) {
			return fmt.Sprintf("orphaned state: %v", key)
		}
	}
	for id, g := range m.groups {
		if g, ok := g.(*shareGroup); ok {
			for p := range g.partitions.initialized.all() {
				if !r.shares.exists[share.Key{Group: id, TopicID: p.topic, Partition: p.index}] {
					return fmt.Sprintf("%s-%d is assignable but has no state", topicName(p.topic), p.index)
				}
			}
		}
	}
	return ""
}

func (r *rig) shareHeartbeat(c script.Command) string {
	rq := &protocol.ShareGroupHeartbeatRequest{
		GroupId: c.Arg(0), MemberId: c.Options["member"], MemberEpoch: int32(c.Int("epoch", 0)), RackId: c.Null("rack"),
	}
	if names, ok := c.Options["topics"]; ok {
		rq.SubscribedTopicNames = append([]string{}, splitNonEmpty(names, ",")...)
	}
	return r.async(func() string {
		resp, err := r.c.ShareGroupHeartbeat(context.Background(), Client{ID: "client", Host: "/127.0.0.1"}, rq)
		if err != nil {
			return rq.MemberId + ": " + errorText(err)
		}
		out := fmt.Sprintf("%s: epoch %d", *resp.MemberId, resp.MemberEpoch)
		if resp.Assignment != nil {
			out += ", has " + printAssignment(decodeAssignment(resp.Assignment.TopicPartitions))
		}
		return out
	})
}

func splitNonEmpty(s, separator string) []string {
	if s == "" {
		return nil
	}
	return strings.Split(s, separator)
}

func errorText(err error) string {
	code, text := errorFields(err)
	return strings.TrimSpace(codeName(code) + " " + orEmpty(text))
}

func (r *rig) describeShare(c script.Command) string {
	d, err := r.c.ShareGroupDescribe(context.Background(), c.Arg(0))
	if err != nil {
		return errorText(err)
	}
	lines := []string{fmt.Sprintf("%s epoch=%d target=%d assignor=%s", d.GroupState, d.GroupEpoch, d.AssignmentEpoch,
		d.AssignorName)}
	for _, m := range d.Members {
		a := make(assignment)
		for _, tp := range m.Assignment.TopicPartitions {
			a[topicID(tp.TopicName)] = tp.Partitions
		}
		lines = append(lines, fmt.Sprintf("  %s epoch=%d rack=%s topics=%v has %s", m.MemberId, m.MemberEpoch,
			orNull(m.RackId), m.SubscribedTopicNames, printAssignment(a)))
	}
	return strings.Join(lines, "\n")
}

// printKey prints a record key as the group, the type without its prefix and the member.
func printKey(key protocol.Record) string {
	name := strings.NewReplacer("*protocol.", "", "ShareGroup", "", "StreamsGroup", "", "Key", "").Replace(fmt.Sprintf("%T", key))
	group, member, _ := strings.Cut(strings.Trim(fmt.Sprint(key), "&{}"), " ")
	return strings.TrimSpace(group + " " + name + " " + member)
}

func printShareRecord(key, value protocol.Record) string {
	out := "none"
	switch v := value.(type) {
	case *protocol.ShareGroupMetadataValue:
		out = fmt.Sprint("epoch ", v.Epoch)
	case *protocol.ShareGroupLastEpochValue:
		out = fmt.Sprint("epoch ", v.Epoch)
	case *protocol.ShareGroupMemberMetadataValue:
		out = fmt.Sprint(v.SubscribedTopicNames)
	case *protocol.ShareGroupTargetAssignmentMetadataValue:
		out = fmt.Sprint("epoch ", v.AssignmentEpoch)
	case *protocol.ShareGroupTargetAssignmentMemberValue:
		out = printAssignment(decodeAssignment(v.TopicPartitions))
	case *protocol.ShareGroupCurrentMemberAssignmentValue:
		out = fmt.Sprintf("epoch %d<-%d has %s", v.MemberEpoch, v.PreviousMemberEpoch,
			printAssignment(decodeAssignment(v.AssignedPartitions)))
	case *protocol.ShareGroupStatePartitionMetadataValue:
		out = printSharePartitions(decodeSharePartitions(v))
	}
	return printKey(key) + " " + out
}

func printSharePartitions(s sharePartitions) string {
	var deleting []string
	for _, id := range sortedTopics(s.deleting) {
		deleting = append(deleting, s.names[id])
	}
	return fmt.Sprintf("initializing %s, initialized %s, deleting %v", printAssignment(s.initializing),
		printAssignment(s.initialized), deleting)
}

func showShare(m *StateMachine, id string) []string {
	g, ok := m.groups[id].(*shareGroup)
	if !ok {
		return nil
	}
	lines := []string{fmt.Sprintf("%s share %s epoch=%d target=%d, %s", id, g.state(), g.epoch, g.assignmentEpoch,
		printSharePartitions(g.partitions))}
	for _, mid := range g.memberIDs() {
		mb := g.members[mid]
		lines = append(lines, fmt.Sprintf("  %s epoch %d<-%d topics=%v has %s, target %s", mid, mb.epoch, mb.previous,
			mb.topics, printAssignment(mb.assigned), printAssignment(g.target[mid])))
	}
	return lines
}
