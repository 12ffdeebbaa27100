// Package share is the share coordinator (KIP-932). It stores the delivery state of each share partition, which is
// one topic partition in one share group, in __share_group_state.
//
// The main types are Coordinator, which serves the keys in the partitions of that topic that this broker leads, and
// Client, which sends operations to the coordinator of any key. A write is rejected if a later leader of the topic
// partition exists, or if the state was initialized again since it was read. The state epoch orders the group
// coordinator's initializations and deletions, so a delayed one changes nothing (decision 0051).
package share

import (
	"cmp"
	"strconv"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Topic is the internal topic that stores the state.
const Topic = metadata.ShareStateTopic

// groupTopic is the topic of the group coordinators, whose package imports this one.
const groupTopic = "__consumer_offsets"

// Feature names the feature that enables share groups at level 1 and dead-letter queues at level 2.
const Feature = "share.version"

// UninitializedOffset is the start offset of a share partition to which share.auto.offset.reset still applies.
const UninitializedOffset = -1

// RestoredStateEpoch is the state epoch with which a group coordinator initializes a key only if it has no state. State
// whose snapshot was lost has it too. It is below every group epoch.
const RestoredStateEpoch = 0

// Key identifies a share partition.
type Key struct {
	Group     string
	TopicID   protocol.UUID
	Partition int32
}

// String returns "group:topic-id:partition", which is the key's form in FindCoordinator and selects its partition of
// Topic.
func (k Key) String() string { return k.Group + k.suffix() }

func (k Key) suffix() string { return ":" + k.TopicID.String() + ":" + strconv.Itoa(int(k.Partition)) }

// A keyHasher hashes the String of keys. It remembers the last group, because one request can have an ID of 32 KiB and
// thousands of partitions. The zero value is ready to use.
type keyHasher struct {
	group     string
	groupHash coordinator.KeyHash
}

func (h *keyHasher) hash(k Key) coordinator.KeyHash { return h.hashGroup(k.Group).Add(k.suffix()) }

func (h *keyHasher) hashGroup(group string) coordinator.KeyHash {
	if group != h.group {
		h.group = group
		h.groupHash = coordinator.KeyHash(0).Add(group)
	}
	return h.groupHash
}

// The delivery states of a record, as stored.
const (
	Available    int8 = 0
	Acquired     int8 = 1 // never stored
	Acknowledged int8 = 2
	Archiving    int8 = 3 // waiting to be written to the dead-letter queue (KIP-1191)
	Archived     int8 = 4
)

// A Batch is the state of the offsets from FirstOffset to LastOffset, inclusive. It converts to and from the
// StateBatch types of package protocol.
type Batch struct {
	FirstOffset   int64
	LastOffset    int64
	DeliveryState int8
	DeliveryCount int16
}

// State is the durable state of a share partition.
type State struct {
	StateEpoch  int32 // set by Initialize
	LeaderEpoch int32 // of the topic partition
	StartOffset int64 // delivery is complete for all earlier offsets
	// DeliveryCompleteCount is the number of acknowledged or archived offsets from StartOffset on (KIP-1226), or -1.
	DeliveryCompleteCount int32
	// Batches is sorted and does not overlap. An offset that it omits is available and has never been delivered.
	Batches []Batch
}

// An Entry is one operation on one share partition. State holds the arguments before the operation and, for reads,
// the result after it.
type Entry struct {
	Key
	State
	// CoordinatorEpoch is the epoch of the group coordinator that sends an Initialize or a Delete, or -1 if the sender
	// is a client.
	CoordinatorEpoch int32
	Err              error
}

// wireBatch matches Batch and the StateBatch types.
type wireBatch interface {
	~struct {
		FirstOffset   int64
		LastOffset    int64
		DeliveryState int8
		DeliveryCount int16
	}
}

// ConvertBatches copies batches to another batch type. The result is not nil.
func ConvertBatches[To, From wireBatch](batches []From) []To {
	out := make([]To, len(batches))
	for i, b := range batches {
		out[i] = To(b)
	}
	return out
}

// mergeBatches applies updates, which may be in any order, to the sorted batches and drops the offsets below start.
// It modifies neither slice. Where batches overlap, the more advanced state wins, so a delayed or repeated write
// cannot undo a later one.
func mergeBatches(batches, updates []Batch, start int64) []Batch {
	for i := 1; i < len(updates); i++ {
		if updates[i].FirstOffset <= updates[i-1].LastOffset { // merge sort
			half := len(updates) / 2
			left := mergeBatches(nil, updates[:half], start)
			right := mergeBatches(nil, updates[half:], start)
			updates = mergeBatches(left, right, start)
			break
		}
	}
	return mergeSorted(batches, updates, start)
}

// mergeSorted merges two sorted lists, each without overlaps, from offset next on.
func mergeSorted(a, b []Batch, next int64) []Batch {
	var out []Batch
	for {
		a, b = skipBelow(a, next), skipBelow(b, next)
		// Make a the list whose first batch supplies the next offsets.
		if len(a) == 0 || len(b) > 0 && takesPrecedence(b[0], a[0], next) {
			a, b = b, a
		}
		if len(a) == 0 {
			return out
		}
		part := a[0]
		part.FirstOffset = max(part.FirstOffset, next)
		// End the part at the next boundary in b, where the precedence may change.
		if len(b) > 0 {
			if b[0].FirstOffset > part.FirstOffset {
				part.LastOffset = min(part.LastOffset, b[0].FirstOffset-1)
			} else {
				part.LastOffset = min(part.LastOffset, b[0].LastOffset)
			}
		}
		out = AppendBatch(out, part)
		next = part.LastOffset + 1
	}
}

func skipBelow(batches []Batch, offset int64) []Batch {
	for len(batches) > 0 && batches[0].LastOffset < offset {
		batches = batches[1:]
	}
	return batches
}

// takesPrecedence reports whether a starts before b, counting from offset next, or starts with it and is more advanced.
// A delivery that has ended (Acknowledged, Archiving or Archived) is more advanced than one that has not, whatever
// their counts. After that, the higher delivery count wins, and then the higher state.
func takesPrecedence(a, b Batch, next int64) bool {
	return cmp.Or(
		cmp.Compare(max(b.FirstOffset, next), max(a.FirstOffset, next)),
		cmp.Compare(min(a.DeliveryState, Acknowledged), min(b.DeliveryState, Acknowledged)),
		cmp.Compare(a.DeliveryCount, b.DeliveryCount),
		cmp.Compare(a.DeliveryState, b.DeliveryState),
	) > 0
}

// AppendBatch appends b, extending the last batch instead if b continues it with the same state.
func AppendBatch(batches []Batch, b Batch) []Batch {
	if n := len(batches); n > 0 {
		last := &batches[n-1]
		if last.LastOffset+1 == b.FirstOffset && last.DeliveryState == b.DeliveryState &&
			last.DeliveryCount == b.DeliveryCount {
			last.LastOffset = b.LastOffset
			return batches
		}
	}
	return append(batches, b)
}
