package chaos

import (
	"fmt"
	"time"
)

// EventKind is what an event of a history tells.
type EventKind string

const (
	JoinGroup              EventKind = "JoinGroup"
	SyncGroup              EventKind = "SyncGroup"
	Heartbeat              EventKind = "Heartbeat"
	ConsumerGroupHeartbeat EventKind = "ConsumerGroupHeartbeat"
	OffsetCommit           EventKind = "OffsetCommit"
	OffsetFetch            EventKind = "OffsetFetch"
	// of one member, or with no member of the group
	ConsumerGroupDescribe EventKind = "ConsumerGroupDescribe"
	// what the member itself was told by its client
	Assigned EventKind = "assigned"
	Revoked  EventKind = "revoked"
	// its client found that it is no longer a member, or it was killed
	LostAll EventKind = "lost"
)

// GroupEvent is one line of a history: a request as it left for the broker, its answer as it came
// back (of is its request then), or what a member knows of itself. Steps are taken in the order of
// real time.
type GroupEvent struct {
	At     time.Duration
	Group  string
	Member string
	What   EventKind
	// generation or member epoch: sent in a request, given in an answer; a described group's
	Epoch      int32
	Partitions []int32
	Told       bool // partitions are told: nil means none then
	Offsets    map[int32]int64
	Code       int16
	Of         *GroupEvent

	floor        int32           // of a request: the largest epoch seen when it left
	floorOffsets map[int32]int64 // of a request: the offsets acknowledged when it left
	since        int             // of a request: how many changes of owners there had been
}

func (s *GroupEvent) String() string {
	arrow := "->"
	if s.Of != nil {
		arrow = "<-"
	}
	out := fmt.Sprintf("%10.3f %s %s %s %s epoch %d", s.At.Seconds(), s.Group, short(s.Member),
		arrow, s.What, s.Epoch)
	if s.Told {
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

// short is the end of a member id, which begins with what all have in common.
func short(member string) string { return member[max(0, len(member)-8):] }
