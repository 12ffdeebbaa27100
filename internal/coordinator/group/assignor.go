package group

import (
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// assignor is a server-side assignor, which computes a consumer group's target assignment (KIP-848). assign is a
// pure function that returns one target per input member, in input order. As in Kafka, it fails if a member
// subscribes to a topic that does not exist.
type assignor struct {
	name   string
	assign func(in *assignorInput) ([]assignorTarget, error)
}

// assignors lists Kafka's assignors in the order of group.consumer.assignors. The first is the default.
var assignors = []assignor{
	{"uniform", assignUniform},
	{"range", assignRange},
}

// assignorByName returns the named assignor and whether it exists.
func assignorByName(name string) (assignor, bool) {
	for _, a := range assignors {
		if a.name == name {
			return a, true
		}
	}
	return assignor{}, false
}

// assignment holds a member's partitions by topic, in ascending order and without empty topics. Its map and slices
// are immutable once published, so an unchanged assignment can be shared.
type assignment map[protocol.UUID][]int32

// topicPartitions is the layout of all messages and records that list a topic's partitions.
type topicPartitions = struct {
	TopicId    protocol.UUID
	Partitions []int32
}

func encodeAssignment[P ~topicPartitions](a assignment) []P {
	out := make([]P, 0, len(a))
	for _, topic := range sortedTopics(a) {
		out = append(out, P{topic, a[topic]})
	}
	return out
}

func decodeAssignment[P ~topicPartitions](topics []P) assignment {
	a := make(assignment, len(topics))
	for _, t := range topics {
		if tp := topicPartitions(t); len(tp.Partitions) > 0 {
			a[tp.TopicId] = sortedPartitions(tp.Partitions)
		}
	}
	return a
}

// assignorInput is an assignor's view of a group.
type assignorInput struct {
	Members []assignorMember // sorted by ID
	// Partitions returns a topic's partition count, or 0 if it does not exist.
	Partitions func(topic protocol.UUID) int32
}

// assignorMember is a group member. Members with the same subscription may share one Topics slice, which speeds up
// comparison.
type assignorMember struct {
	ID         string
	InstanceID string // "" for a dynamic member
	Rack       string // "" for none; Kafka's assignors ignore it too
	// Topics holds the topics subscribed by name or regex, sorted and deduplicated.
	Topics   []protocol.UUID
	Assigned assignment // previous target assignment
}

// assignorTarget is a member's target partitions.
type assignorTarget = memberTarget[assignment]

// assignorTopics numbers a group's subscribed topics so that assignors can use slices instead of maps.
type assignorTopics struct {
	ids         []protocol.UUID // by number
	partitions  []int32         // count by topic number
	subscribers []int32         // count by topic number
	number      map[protocol.UUID]int32
	// byMember holds each member's topic numbers in subscription order. Equal slices are shared.
	byMember    [][]int32
	homogeneous bool // all members subscribe to the same topics
}

// numberAssignorTopics numbers the subscribed topics. It fails if one does not exist.
func numberAssignorTopics(in *assignorInput) (*assignorTopics, error) {
	ts := &assignorTopics{
		number:      make(map[protocol.UUID]int32),
		byMember:    make([][]int32, len(in.Members)),
		homogeneous: true,
	}
	for i := range in.Members {
		if i > 0 && sameTopics(in.Members[i-1].Topics, in.Members[i].Topics) {
			ts.byMember[i] = ts.byMember[i-1]
		} else if err := ts.addMember(in, i); err != nil {
			return nil, err
		}
		for _, t := range ts.byMember[i] {
			ts.subscribers[t]++
		}
	}
	return ts, nil
}

func (ts *assignorTopics) addMember(in *assignorInput, i int) error {
	ts.homogeneous = i == 0
	numbers := make([]int32, len(in.Members[i].Topics))
	for k, id := range in.Members[i].Topics {
		t, known := ts.number[id]
		if !known {
			n := in.Partitions(id)
			if n <= 0 {
				return fmt.Errorf("member %q subscribes to unknown topic %v",
					in.Members[i].ID, id)
			}
			t = int32(len(ts.ids))
			ts.number[id] = t
			ts.ids, ts.partitions, ts.subscribers = append(ts.ids, id), append(ts.partitions, n),
				append(ts.subscribers, 0)
		}
		numbers[k] = t
	}
	ts.byMember[i] = numbers
	return nil
}

// sameTopics reports whether a and b are equal, with a fast path for identical slices.
func sameTopics(a, b []protocol.UUID) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(a, b))
}

// sameAssignment reports whether two assignments have the same partitions.
func sameAssignment(a, b assignment) bool {
	if len(a) != len(b) {
		return false
	}
	for topic, partitions := range a {
		if !slices.Equal(partitions, b[topic]) {
			return false
		}
	}
	return true
}
