package group

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// lastEpochRecordType is far above Kafka's record types. Earlier versions skip it.
const lastEpochRecordType = 1000

// expiredGroups is the key of the highest lastEpoch that has expired. No share group has this ID.
const expiredGroups = ""

// maxExpiredEpochs limits the records of one operation.
const maxExpiredEpochs = 1000

// lastEpoch is the epoch of a share group when it was deleted. The group epoch is the state epoch of its partitions, so
// a later group with the same ID must continue from it. Otherwise a delayed request for the deleted group's state would
// apply to its own.
type lastEpoch struct {
	epoch     int32
	deletedMs int64
}

// createShareGroup returns a new group whose epoch no earlier group with its ID has had.
func (m *StateMachine) createShareGroup(id string) *shareGroup {
	g := newShareGroup(id)
	g.epoch = max(g.epoch, m.lastEpochs[id].epoch+1, m.lastEpochs[expiredGroups].epoch+1)
	return g
}

func lastEpochRecord(id string, last lastEpoch) coordinator.Record {
	return coordinator.New(&protocol.ShareGroupLastEpochKey{GroupId: id},
		&protocol.ShareGroupLastEpochValue{Epoch: last.epoch, DeleteTimestamp: last.deletedMs})
}

func (m *StateMachine) replayLastEpoch(key *protocol.ShareGroupLastEpochKey, value protocol.Record) {
	v, ok := value.(*protocol.ShareGroupLastEpochValue)
	if !ok {
		delete(m.lastEpochs, key.GroupId)
		return
	}
	m.lastEpochs[key.GroupId] = lastEpoch{epoch: v.Epoch, deletedMs: v.DeleteTimestamp}
}

// scheduleLastEpochExpiry runs expireLastEpochs periodically.
func (m *StateMachine) scheduleLastEpochExpiry() {
	interval := config.OffsetsRetentionCheckIntervalMs.In(m.options.Config())
	m.sh.After(coordinator.TimerKey{Kind: "last epochs"}, interval, func() ([]coordinator.Record, error) {
		m.scheduleLastEpochExpiry()
		return m.expireLastEpochs(), nil
	})
}

// expireLastEpochs replaces the last epochs that are older than offsets.retention.minutes with their maximum, so that
// deleted groups do not accumulate.
func (m *StateMachine) expireLastEpochs() []coordinator.Record {
	retention := config.OffsetsRetentionMinutes.In(m.options.Config())
	cutoff := m.sh.ExpiryTime(retention).Add(-retention).UnixMilli()
	highest := m.lastEpochs[expiredGroups]
	var tombstones []coordinator.Record
	for _, id := range slices.Sorted(maps.Keys(m.lastEpochs)) {
		last := m.lastEpochs[id]
		if id != expiredGroups && last.deletedMs <= cutoff && len(tombstones) < maxExpiredEpochs {
			highest.epoch = max(highest.epoch, last.epoch)
			tombstones = append(tombstones, coordinator.Tombstone(&protocol.ShareGroupLastEpochKey{GroupId: id}))
		}
	}
	if len(tombstones) == 0 {
		return nil
	}
	return append([]coordinator.Record{lastEpochRecord(expiredGroups, highest)}, tombstones...)
}
