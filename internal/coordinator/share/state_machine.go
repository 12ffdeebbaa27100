package share

import (
	"math"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// stateMachine is the state in one partition of Topic. Each key has a snapshot record followed by update records.
type stateMachine struct {
	shard   *coordinator.Shard
	options *Options
	states  map[Key]*storedState
	end     record.Offset // after the last replayed record
	pruned  record.Offset // the log start offset that prune last set; 0 after a load

	deletions map[Key]deletion // of keys that are not in states
	hasher    keyHasher
}

// A deletion is remembered for deletionRetention, so that a delayed initialization does not create the state again.
type deletion struct {
	stateEpoch int32         // the highest that was deleted
	offset     record.Offset // of its record
	replayed   time.Time
}

// storedState is a key's latest snapshot with the later updates applied. Batches is replaced, never modified, so
// responses may share it.
type storedState struct {
	State
	snapshotEpoch  int32         // incremented with each snapshot of the key
	snapshotOffset record.Offset // the log must be kept from here on
	createdMs      int64         // when the snapshot's contents were created
	writtenMs      int64         // when the snapshot was written; later than createdMs if it was rewritten for pruning
	updates        int           // since the snapshot
	lacksSnapshot  bool          // it was rebuilt from updates, the first of which is at snapshotOffset
}

// RecordFor implements coordinator.StateMachine.
func (m *stateMachine) RecordFor(keyType int16) (key, value protocol.Record) {
	switch keyType {
	case (*protocol.ShareSnapshotKey)(nil).RecordType():
		return new(protocol.ShareSnapshotKey), new(protocol.ShareSnapshotValue)
	case (*protocol.ShareUpdateKey)(nil).RecordType():
		return new(protocol.ShareUpdateKey), new(protocol.ShareUpdateValue)
	}
	return nil, nil
}

// Replay implements coordinator.StateMachine.
func (m *stateMachine) Replay(at coordinator.Position, key, value protocol.Record) {
	m.end = at.Offset + 1
	switch k := key.(type) {
	case *protocol.ShareSnapshotKey:
		key := Key{k.GroupId, k.TopicId, k.Partition}
		v, ok := value.(*protocol.ShareSnapshotValue)
		if !ok {
			delete(m.states, key)
			return
		}
		delete(m.deletions, key)
		m.states[key] = &storedState{
			State: State{
				StateEpoch: v.StateEpoch, LeaderEpoch: v.LeaderEpoch, StartOffset: v.StartOffset,
				DeliveryCompleteCount: v.DeliveryCompleteCount, Batches: ConvertBatches[Batch](v.StateBatches),
			},
			snapshotEpoch: v.SnapshotEpoch, snapshotOffset: at.Offset,
			createdMs: v.CreateTimestamp, writtenMs: v.WriteTimestamp,
		}
	case *protocol.ShareUpdateKey:
		key := Key{k.GroupId, k.TopicId, k.Partition}
		s := m.states[key]
		v, ok := value.(*protocol.ShareUpdateValue)
		if ok && v.DeletedStateEpoch >= 0 {
			m.deletions[key] = deletion{stateEpoch: v.DeletedStateEpoch, offset: at.Offset, replayed: time.Now()}
			return
		}
		if !ok {
			return
		}
		if s == nil {
			// If its snapshot was pruned, a later snapshot or a tombstone follows. Otherwise the snapshot was lost, and the
			// updates are the group's progress: each has the start offset, and an offset without a batch is delivered again.
			s = &storedState{
				State:          State{StateEpoch: RestoredStateEpoch, StartOffset: UninitializedOffset},
				snapshotEpoch:  v.SnapshotEpoch,
				snapshotOffset: at.Offset,
				lacksSnapshot:  true,
			}
			m.states[key] = s
		}
		s.StartOffset = max(s.StartOffset, v.StartOffset)
		s.LeaderEpoch = max(s.LeaderEpoch, v.LeaderEpoch)
		s.DeliveryCompleteCount = v.DeliveryCompleteCount
		s.Batches = mergeBatches(s.Batches, ConvertBatches[Batch](v.StateBatches), s.StartOffset)
		s.updates++
	}
}

// EndTxn implements coordinator.StateMachine. Topic has no transactions.
func (m *stateMachine) EndTxn(coordinator.Position, bool) {}

// Loaded implements coordinator.StateMachine.
func (m *stateMachine) Loaded() {
	for key, s := range m.states {
		if s.lacksSnapshot {
			m.options.Logger.Warn("share partition snapshot was lost; resuming from its updates", "group", key.Group,
				"id", key.TopicID, "partition", key.Partition, "start_offset", s.StartOffset)
		}
	}
	m.repeatTask("snapshot", config.ShareCoordinatorColdPartitionSnapshotIntervalMs, m.snapshotIdleKeys)
	m.repeatTask("prune", config.ShareCoordinatorStateTopicPruneIntervalMs, m.prune)
}

// Unloaded implements coordinator.StateMachine.
func (m *stateMachine) Unloaded() {}

var (
	errNegativePartition   = protocol.Reject(protocol.ErrInvalidRequest, "The partition id cannot be a negative number.")
	errNegativeLeaderEpoch = protocol.Reject(protocol.ErrInvalidRequest, "The leader epoch cannot be a negative number.")
	errNegativeStateEpoch  = protocol.Reject(protocol.ErrInvalidRequest, "The state epoch cannot be a negative number.")
	errInvalidBatch        = protocol.Reject(protocol.ErrInvalidRequest, "A state batch has an invalid range or state.")
	errReadUninitialized   = protocol.Reject(protocol.ErrInvalidRequest,
		"Read operation on uninitialized share partition not allowed.")
	errWriteUninitialized = protocol.Reject(protocol.ErrInvalidRequest,
		"Write operation on uninitialized share partition not allowed.")
)

// initialize implements Coordinator.Initialize. The snapshot resets the leader epoch to 0.
func (m *stateMachine) initialize(key Key, args Entry) (State, []coordinator.Record, error) {
	old := m.states[key]
	switch {
	case args.StateEpoch < 0:
		return State{}, nil, errNegativeStateEpoch
	case m.isFromFormerCoordinator(&args):
		return State{}, nil, protocol.ErrFencedLeaderEpoch
	case old != nil && old.StateEpoch > args.StateEpoch:
		return State{}, nil, protocol.ErrFencedStateEpoch
	case args.CoordinatorEpoch >= 0 && m.wasDeleted(key, args.StateEpoch): // other senders reuse deleted epochs
		return State{}, nil, protocol.ErrFencedStateEpoch
	case !m.exists(key):
		return State{}, nil, protocol.ErrUnknownTopicOrPartition
	case old != nil && old.StateEpoch == args.StateEpoch: // a retry; the group may have consumed since the first attempt
		return State{}, nil, nil
	}
	if args.StateEpoch == RestoredStateEpoch && args.CoordinatorEpoch >= 0 {
		m.options.Logger.Warn("share partition state was lost; applying share.auto.offset.reset", "group", key.Group,
			"id", key.TopicID, "partition", key.Partition)
	}
	state := State{StateEpoch: args.StateEpoch, StartOffset: args.StartOffset}
	if args.StartOffset == UninitializedOffset {
		state.DeliveryCompleteCount = -1
	}
	return State{}, []coordinator.Record{m.newSnapshot(key, state, m.shard.Now().UnixMilli())}, nil
}

// read implements Coordinator.Read. A new leader epoch is written to the log, so the fence survives a coordinator
// failover. The response waits for that record, and therefore includes every write that was accepted from an earlier
// leader.
func (m *stateMachine) read(key Key, args Entry) (State, []coordinator.Record, error) {
	s := m.states[key]
	switch {
	case args.LeaderEpoch < 0:
		return State{}, nil, errNegativeLeaderEpoch
	case s == nil:
		return State{}, nil, errReadUninitialized
	case s.LeaderEpoch > args.LeaderEpoch, m.isFromFormerLeader(&args):
		return State{}, nil, protocol.ErrFencedLeaderEpoch
	case !m.exists(key):
		return State{}, nil, protocol.ErrUnknownTopicOrPartition
	case s.LeaderEpoch == args.LeaderEpoch:
		return s.State, nil, nil
	}
	fence := s.State
	fence.LeaderEpoch = args.LeaderEpoch
	fence.Batches = nil // an update lists only the batches that change
	return s.State, m.newUpdate(key, s, fence), nil
}

// write implements Coordinator.Write. Writes commute: the start offset never decreases, and mergeBatches keeps the more
// advanced state of each offset.
func (m *stateMachine) write(key Key, args Entry) (State, []coordinator.Record, error) {
	s := m.states[key]
	switch {
	case args.LeaderEpoch < 0:
		return State{}, nil, errNegativeLeaderEpoch
	case args.StateEpoch < 0:
		return State{}, nil, errNegativeStateEpoch
	case s == nil:
		return State{}, nil, errWriteUninitialized
	case s.LeaderEpoch > args.LeaderEpoch, m.isFromFormerLeader(&args):
		return State{}, nil, protocol.ErrFencedLeaderEpoch
	case s.StateEpoch != args.StateEpoch: // Kafka accepts a higher one, which can only belong to deleted state
		return State{}, nil, protocol.ErrFencedStateEpoch
	case !m.exists(key):
		return State{}, nil, protocol.ErrUnknownTopicOrPartition
	case slices.ContainsFunc(args.Batches, isInvalid):
		return State{}, nil, errInvalidBatch
	}
	switch { // writes may arrive out of order
	case args.StartOffset < s.StartOffset:
		args.StartOffset = s.StartOffset
		args.DeliveryCompleteCount = s.DeliveryCompleteCount
	case args.StartOffset == s.StartOffset:
		args.DeliveryCompleteCount = max(args.DeliveryCompleteCount, s.DeliveryCompleteCount)
	}
	args.StateEpoch, args.LeaderEpoch = s.StateEpoch, s.LeaderEpoch // only Initialize and Read change them
	return State{}, m.newUpdate(key, s, args.State), nil
}

// isInvalid reports whether b cannot be stored. The largest offset is excluded because merging computes LastOffset+1.
func isInvalid(b Batch) bool {
	return b.FirstOffset < 0 || b.FirstOffset > b.LastOffset || b.LastOffset == math.MaxInt64 ||
		b.DeliveryState < Available || b.DeliveryState > Archived
}

// delete implements Coordinator.Delete. One tombstone ends the snapshot and its updates. Earlier versions ignore an
// update without a snapshot, which is why an update records the deleted epoch.
func (m *stateMachine) delete(key Key, args Entry) (State, []coordinator.Record, error) {
	s := m.states[key]
	switch {
	case m.isFromFormerCoordinator(&args):
		return State{}, nil, protocol.ErrFencedLeaderEpoch
	case s != nil && args.StateEpoch >= 0 && s.StateEpoch > args.StateEpoch:
		return State{}, nil, protocol.ErrFencedStateEpoch
	case !m.exists(key):
		return State{}, nil, protocol.ErrUnknownTopicOrPartition
	}
	var records []coordinator.Record
	if s != nil {
		records = append(records, coordinator.Tombstone(snapshotKey(key)))
	}
	if args.StateEpoch >= 0 && !m.wasDeleted(key, args.StateEpoch) {
		r := coordinator.New(updateKey(key), &protocol.ShareUpdateValue{
			StartOffset: UninitializedOffset, DeliveryCompleteCount: -1, DeletedStateEpoch: args.StateEpoch,
		})
		records = append(records, r)
	}
	return State{}, records, nil
}

// readSummary implements Coordinator.ReadSummary. Unlike read, it fences no leader, so admin requests can use it.
func (m *stateMachine) readSummary(key Key, args Entry) (State, []coordinator.Record, error) {
	s := m.states[key]
	switch {
	case !m.exists(key):
		return State{}, nil, protocol.ErrUnknownTopicOrPartition
	case s == nil:
		return State{StartOffset: UninitializedOffset, DeliveryCompleteCount: -1}, nil, nil
	}
	summary := s.State
	var records []coordinator.Record
	if args.StateEpoch > s.StateEpoch {
		summary.StateEpoch = args.StateEpoch
		records = append(records, m.newSnapshot(key, summary, m.shard.Now().UnixMilli()))
	}
	summary.Batches = nil
	return summary, records, nil
}

// wasDeleted reports whether a recent deletion of the key covers a state epoch.
func (m *stateMachine) wasDeleted(key Key, stateEpoch int32) bool {
	d, found := m.deletions[key]
	return found && d.stateEpoch >= stateEpoch
}

// isFromFormerCoordinator reports whether this node's metadata has a later coordinator of the group than the sender.
// While the metadata is behind, the state epoch still orders the requests.
func (m *stateMachine) isFromFormerCoordinator(e *Entry) bool {
	t := m.options.Store.Image().Topic(groupTopic)
	if t == nil || e.CoordinatorEpoch < 0 {
		return false
	}
	return int32(t.Partitions[m.hasher.hashGroup(e.Group).Partition(len(t.Partitions))].LeaderEpoch) > e.CoordinatorEpoch
}

// isFromFormerLeader reports whether this node's metadata has a later leader of the topic partition than the sender.
// While the metadata is behind, that leader's first read fences the sender.
func (m *stateMachine) isFromFormerLeader(e *Entry) bool {
	img := m.options.Store.Image()
	if !partitionExists(img, e.Key) {
		return false
	}
	return int32(img.TopicByID(e.TopicID).Partitions[e.Partition].LeaderEpoch) > e.LeaderEpoch
}

// exists reports whether the key's topic partition is in this node's metadata image.
func (m *stateMachine) exists(key Key) bool { return partitionExists(m.options.Store.Image(), key) }

func snapshotKey(key Key) *protocol.ShareSnapshotKey {
	return &protocol.ShareSnapshotKey{GroupId: key.Group, TopicId: key.TopicID, Partition: key.Partition}
}

func updateKey(key Key) *protocol.ShareUpdateKey {
	return &protocol.ShareUpdateKey{GroupId: key.Group, TopicId: key.TopicID, Partition: key.Partition}
}

// newSnapshot returns the key's next snapshot record.
func (m *stateMachine) newSnapshot(key Key, s State, createdMs int64) coordinator.Record {
	v := &protocol.ShareSnapshotValue{
		StateEpoch: s.StateEpoch, LeaderEpoch: s.LeaderEpoch, StartOffset: s.StartOffset,
		DeliveryCompleteCount: s.DeliveryCompleteCount,
		CreateTimestamp:       createdMs, WriteTimestamp: m.shard.Now().UnixMilli(),
		StateBatches: ConvertBatches[protocol.ShareSnapshotValueStateBatch](s.Batches),
	}
	if old := m.states[key]; old != nil {
		v.SnapshotEpoch = old.snapshotEpoch + 1
	}
	return coordinator.New(snapshotKey(key), v)
}

// newUpdate returns the record that applies change to s: an update, or a snapshot if one is due. Snapshots bound the
// records that a load replays, and let prune delete the earlier ones.
func (m *stateMachine) newUpdate(key Key, s *storedState, change State) []coordinator.Record {
	if s.updates >= config.ShareCoordinatorSnapshotUpdateRecordsPerSnapshot.In(m.options.Config()) {
		change.Batches = mergeBatches(s.Batches, change.Batches, change.StartOffset)
		return []coordinator.Record{m.newSnapshot(key, change, m.shard.Now().UnixMilli())}
	}
	r := coordinator.New(
		updateKey(key),
		&protocol.ShareUpdateValue{
			SnapshotEpoch: s.snapshotEpoch, LeaderEpoch: change.LeaderEpoch, StartOffset: change.StartOffset,
			DeliveryCompleteCount: change.DeliveryCompleteCount, DeletedStateEpoch: -1,
			StateBatches: ConvertBatches[protocol.ShareUpdateValueStateBatch](
				mergeBatches(nil, change.Batches, change.StartOffset)),
		})
	return []coordinator.Record{r}
}
