package chaos

import (
	"fmt"
	"time"
)

// EventKind is the type of a GroupEvent.
type EventKind string

const (
	JoinGroup              EventKind = "JoinGroup"
	SyncGroup              EventKind = "SyncGroup"
	Heartbeat              EventKind = "Heartbeat"
	ConsumerGroupHeartbeat EventKind = "ConsumerGroupHeartbeat"
	OffsetCommit           EventKind = "OffsetCommit"
	OffsetFetch            EventKind = "OffsetFetch"
	// ConsumerGroupDescribe describes one member, or the group if Member is empty.
	ConsumerGroupDescribe EventKind = "ConsumerGroupDescribe"
	// Assigned and Revoked are callbacks from the member's client.
	Assigned EventKind = "assigned"
	Revoked  EventKind = "revoked"
	// LostAll means that the member lost its membership or was killed.
	LostAll EventKind = "lost"
)

// GroupEvent is a request, a response (Request is then set) or a client callback. Events are added in real-time
// order.
type GroupEvent struct {
	At     time.Duration
	Group  string
	Member string
	Kind   EventKind
	// Epoch is the generation or member epoch, or the group epoch in a description.
	Epoch         int32
	Partitions    []int32
	HasPartitions bool // Partitions is valid, and nil means none
	Offsets       map[int32]int64
	Code          int16
	Request       *GroupEvent

	floor        int32           // requests only: highest epoch seen when sent
	floorOffsets map[int32]int64 // requests only: offsets acknowledged when sent
	since        int             // requests only: number of ownership changes when sent
}

func (s *GroupEvent) String() string {
	arrow := "->"
	if s.Request != nil {
		arrow = "<-"
	}
	out := fmt.Sprintf("%10.3f %s %s %s %s epoch %d", s.At.Seconds(), s.Group, shortID(s.Member),
		arrow, s.Kind, s.Epoch)
	if s.HasPartitions {
		out += fmt.Sprint(" ", s.Partitions)
	}
	if len(s.Offsets) > 0 {
		out += fmt.Sprint(" ", s.Offsets)
	}
	if s.Code != 0 {
		out += fmt.Sprint(" ", CodeError(s.Code))
	}
	return out
}

// shortID returns the distinguishing suffix of a member ID.
func shortID(member string) string { return member[max(0, len(member)-8):] }
