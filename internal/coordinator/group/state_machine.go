package group

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// StateMachine holds the groups and committed offsets of one partition of Topic. It implements
// coordinator.StateMachine.
type StateMachine struct {
	sh      *coordinator.Shard
	options *Options
	groups  map[string]group
	offsets offsets
	// lastEpochs holds the deleted share groups, by ID.
	lastEpochs map[string]lastEpoch
	loaded     bool // loading is done; further records come from its own operations

	ctx    context.Context // canceled on unload
	cancel context.CancelFunc

	// Soft state of consumer, share and streams groups.
	sessions    map[memberKey]*session
	resolving   map[string]bool // groups whose regular expressions are being resolved
	topicHashes topicHashes
	downgraded  *classicGroup // set from installDowngrade until its record is replayed

	// Reused by RecordFor for the most frequent record type.
	offsetKey   protocol.OffsetCommitKey
	offsetValue protocol.OffsetCommitValue
}

// kind is a group type as named by ListGroups.
type kind string

const (
	classicKind  kind = "classic"
	consumerKind kind = "consumer"
	shareKind    kind = "share"
	streamsKind  kind = "streams"
)

// group is the view of a group of any kind used by the offset code and the APIs common to all. Its methods
// do not modify persisted state.
type group interface {
	id() string
	kind() kind
	state() string        // Kafka's name: Empty, Stable, PreparingRebalance, Assigning, ...
	protocolType() string // "" where the group has none
	empty() bool          // no members
	memberCount() int

	// checkCommit validates a commit and returns an additional per-partition check, or nil.
	checkCommit(c committer) (partitionCheck, error)
	// checkFetch validates an offset fetch. member is nil if the request has no member ID.
	checkFetch(member *string, epoch int32) error
	checkOffsetDelete() error
	checkDelete() error
	// subscribed reports whether any member is, or may be, subscribed to topic.
	subscribed(topic string) bool
	// expiry returns the time in ms from which an offset counts as unused, or false if the group's offsets do not
	// expire.
	expiry(o *offset) (since int64, expires bool)
	// tombstones returns the records that delete the group, but not its offsets.
	tombstones() []coordinator.Record
	// onCommit is called after a member's commit is accepted. It renews a classic member's session.
	onCommit(member string)
}

// committer identifies the sender of an offset commit.
type committer struct {
	member     string
	instance   *string
	epoch      int32 // generation or member epoch
	txn        bool  // in a transaction
	apiVersion int16
}

func newStateMachine(sh *coordinator.Shard, o *Options) *StateMachine {
	ctx, cancel := context.WithCancel(context.Background())
	return &StateMachine{
		ctx: ctx, cancel: cancel,
		sh: sh, options: o, groups: make(map[string]group), offsets: newOffsets(), lastEpochs: make(map[string]lastEpoch),
		sessions: make(map[memberKey]*session), resolving: make(map[string]bool),
	}
}

// RecordFor implements coordinator.StateMachine. The key and value for offsets are reused between calls.
func (m *StateMachine) RecordFor(keyType int16) (key, value protocol.Record) {
	switch keyType {
	case 0, 1: // offset commit; types 0 and 1 have the same layout
		return &m.offsetKey, &m.offsetValue
	case 2:
		return new(protocol.GroupMetadataKey), new(protocol.GroupMetadataValue)
	case 3:
		return new(protocol.ConsumerGroupMetadataKey), new(protocol.ConsumerGroupMetadataValue)
	case 4:
		return new(protocol.ConsumerGroupPartitionMetadataKey),
			new(protocol.ConsumerGroupPartitionMetadataValue)
	case 5:
		return new(protocol.ConsumerGroupMemberMetadataKey),
			new(protocol.ConsumerGroupMemberMetadataValue)
	case 6:
		return new(protocol.ConsumerGroupTargetAssignmentMetadataKey),
			new(protocol.ConsumerGroupTargetAssignmentMetadataValue)
	case 7:
		return new(protocol.ConsumerGroupTargetAssignmentMemberKey),
			new(protocol.ConsumerGroupTargetAssignmentMemberValue)
	case 8:
		return new(protocol.ConsumerGroupCurrentMemberAssignmentKey),
			new(protocol.ConsumerGroupCurrentMemberAssignmentValue)
	case 16:
		return new(protocol.ConsumerGroupRegularExpressionKey),
			new(protocol.ConsumerGroupRegularExpressionValue)
	case lastEpochRecordType:
		return new(protocol.ShareGroupLastEpochKey), new(protocol.ShareGroupLastEpochValue)
	}
	if keyType >= firstStreamsRecord {
		return streamsRecordFor(keyType)
	}
	return shareRecordFor(keyType)
}

// Replay implements coordinator.StateMachine.
func (m *StateMachine) Replay(at coordinator.Position, key, value protocol.Record) {
	switch k := key.(type) {
	case *protocol.OffsetCommitKey:
		v, _ := value.(*protocol.OffsetCommitValue)
		m.replayOffset(at, k, v)
	case *protocol.GroupMetadataKey:
		v, _ := value.(*protocol.GroupMetadataValue)
		m.replayClassic(k, v)
	case *protocol.ShareGroupLastEpochKey:
		m.replayLastEpoch(k, value)
	default:
		m.replayEpochGroup(key, value)
	}
}

// EndTxn implements coordinator.StateMachine.
func (m *StateMachine) EndTxn(at coordinator.Position, commit bool) {
	m.offsets.endTxn(at.ProducerID, commit)
}

// Loaded implements coordinator.StateMachine. It restarts all sessions.
func (m *StateMachine) Loaded() {
	m.loaded = true
	m.onClassicLoaded()
	m.onEpochGroupsLoaded()
	m.scheduleExpiry()
	m.scheduleLastEpochExpiry()
	// Topics may have been deleted during loading, or before the previous state machine was discarded.
	if len(m.options.deleted.pending(m.sh.Index)) > 0 {
		m.sh.After(purgeTimer, 0, m.purgeDeletedTopics)
	}
	m.resumeMoves()
}

// Unloaded implements coordinator.StateMachine.
func (m *StateMachine) Unloaded() {
	m.cancel()
	m.onClassicUnloaded()
	m.onEpochGroupsUnloaded()
}

// group returns a group, or GROUP_ID_NOT_FOUND.
func (m *StateMachine) group(id string) (group, error) {
	if g := m.groups[id]; g != nil {
		return g, nil
	}
	return nil, protocol.Reject(protocol.ErrGroupIdNotFound, "Group "+id+" not found.")
}
