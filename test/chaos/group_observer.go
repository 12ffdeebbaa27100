package chaos

import (
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// GroupObserver converts a member's proxied traffic into history events. It assumes a single topic.
type GroupObserver struct {
	history *GroupHistory
	begin   time.Time
}

// Observe records a request, or its response if x has one.
func (g *GroupObserver) Observe(x *exchange) {
	switch x.key {
	case protocol.JoinGroup, protocol.SyncGroup, protocol.Heartbeat,
		protocol.ConsumerGroupHeartbeat, protocol.OffsetCommit, protocol.OffsetFetch:
	default:
		return
	}
	if x.response == nil {
		if x.event = requestEvent(x); x.event != nil {
			x.event.At = time.Since(g.begin)
			g.history.Add(x.event)
		}
		return
	}
	if x.event == nil {
		return
	}
	if s := responseEvent(x); s != nil {
		s.At, s.Request, s.Group, s.Kind = time.Since(g.begin), x.event, x.event.Group, x.event.Kind
		if s.Member == "" {
			s.Member = x.event.Member
		}
		g.history.Add(s)
	}
}

// decodeRequest reads a frame's body into m, a request.
func decodeRequest(x *exchange) protocol.Message {
	d := protocol.NewDecoder(append([]byte(nil), x.request...))
	var h protocol.RequestHeader
	m := x.key.NewRequest()
	if h.Decode(d) != nil || m.Decode(d, x.version) != nil {
		return nil
	}
	return m
}

func requestEvent(x *exchange) *GroupEvent {
	switch m := decodeRequest(x).(type) {
	case *protocol.JoinGroupRequest:
		return &GroupEvent{Group: m.GroupId, Member: m.MemberId, Kind: JoinGroup}
	case *protocol.SyncGroupRequest:
		return &GroupEvent{
			Group: m.GroupId, Member: m.MemberId, Kind: SyncGroup,
			Epoch: m.GenerationId,
		}
	case *protocol.HeartbeatRequest:
		return &GroupEvent{
			Group: m.GroupId, Member: m.MemberId, Kind: Heartbeat,
			Epoch: m.GenerationId,
		}
	case *protocol.ConsumerGroupHeartbeatRequest:
		s := &GroupEvent{
			Group: m.GroupId, Member: m.MemberId, Kind: ConsumerGroupHeartbeat,
			Epoch:         m.MemberEpoch,
			HasPartitions: m.TopicPartitions != nil,
		}
		for _, t := range m.TopicPartitions {
			s.Partitions = append(s.Partitions, t.Partitions...)
		}
		return s
	case *protocol.OffsetCommitRequest:
		s := &GroupEvent{
			Group: m.GroupId, Member: m.MemberId, Kind: OffsetCommit,
			Epoch: m.GenerationIdOrMemberEpoch, Offsets: map[int32]int64{},
		}
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				s.Offsets[p.PartitionIndex] = p.CommittedOffset
			}
		}
		return s
	case *protocol.OffsetFetchRequest:
		if len(m.Groups) == 1 {
			return &GroupEvent{Group: m.Groups[0].GroupId, Kind: OffsetFetch}
		}
		return &GroupEvent{Group: m.GroupId, Kind: OffsetFetch}
	}
	return nil
}

func responseEvent(x *exchange) *GroupEvent {
	d := protocol.NewDecoder(append([]byte(nil), x.response...))
	if _, err := protocol.DecodeResponseHeader(d, x.key, x.version); err != nil {
		return nil
	}
	m := x.key.NewResponse()
	if m.Decode(d, x.version) != nil {
		return nil
	}
	switch m := m.(type) {
	case *protocol.JoinGroupResponse:
		return &GroupEvent{Member: m.MemberId, Epoch: m.GenerationId, Code: m.ErrorCode}
	case *protocol.SyncGroupResponse:
		s := &GroupEvent{Code: m.ErrorCode, Epoch: x.event.Epoch, HasPartitions: true}
		s.Partitions = classicAssignment(m.Assignment)
		return s
	case *protocol.HeartbeatResponse:
		return &GroupEvent{Code: m.ErrorCode, Epoch: x.event.Epoch}
	case *protocol.ConsumerGroupHeartbeatResponse:
		s := &GroupEvent{Code: m.ErrorCode, Epoch: m.MemberEpoch, HasPartitions: m.Assignment != nil}
		if m.Assignment != nil {
			for _, t := range m.Assignment.TopicPartitions {
				s.Partitions = append(s.Partitions, t.Partitions...)
			}
		}
		return s
	case *protocol.OffsetCommitResponse:
		return commitEvent(x.event, m)
	case *protocol.OffsetFetchResponse:
		return fetchEvent(m)
	}
	return nil
}

// classicAssignment are the partitions in what a leader assigned.
func classicAssignment(b []byte) (partitions []int32) {
	if len(b) < 2 {
		return nil
	}
	d := protocol.NewDecoder(append([]byte(nil), b...))
	version := d.Int16()
	var a protocol.ConsumerProtocolAssignment
	if a.Decode(d, min(version, 3)) != nil {
		return nil
	}
	for _, t := range a.AssignedPartitions {
		partitions = append(partitions, t.Partitions...)
	}
	return partitions
}

// commitEvent has the offsets that were accepted.
func commitEvent(rq *GroupEvent, m *protocol.OffsetCommitResponse) *GroupEvent {
	s := &GroupEvent{Epoch: rq.Epoch, Offsets: map[int32]int64{}}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				s.Offsets[p.PartitionIndex] = rq.Offsets[p.PartitionIndex]
			} else {
				s.Code = p.ErrorCode
			}
		}
	}
	if len(s.Offsets) > 0 {
		s.Code = 0
	}
	return s
}

func fetchEvent(m *protocol.OffsetFetchResponse) *GroupEvent {
	s := &GroupEvent{Offsets: map[int32]int64{}, Code: m.ErrorCode}
	if len(m.Groups) == 1 {
		s.Code = m.Groups[0].ErrorCode
		for _, t := range m.Groups[0].Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					s.Offsets[p.PartitionIndex] = p.CommittedOffset
				}
			}
		}
	}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				s.Offsets[p.PartitionIndex] = p.CommittedOffset
			}
		}
	}
	return s
}
