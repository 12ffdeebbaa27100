package group

import (
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// expiryTimer triggers the next offset expiry sweep, or the next step of a running one.
var expiryTimer = coordinator.TimerKey{Kind: "expiry"}

// scheduleExpiry schedules the periodic sweep for expired offsets.
func (m *StateMachine) scheduleExpiry() {
	interval := config.OffsetsRetentionCheckIntervalMs.In(m.options.Config())
	m.sh.After(expiryTimer, interval, func() ([]coordinator.Record, error) {
		s := m.newSweep(expiryTimer, m.expireOffsets)
		s.onDone, s.onRejected = m.scheduleExpiry, m.scheduleExpiry
		return s.step()
	})
}

// expireOffsets returns tombstones for up to limit of a group's offsets that have been unused for the retention
// time, and for the group itself if it is empty and has no offsets left. It also returns the number of offsets
// scanned.
func (m *StateMachine) expireOffsets(id string, limit int) (records []coordinator.Record, scanned int) {
	g := m.groups[id]
	if g == nil || g.kind() == shareKind { // as in Kafka, share groups do not expire
		return nil, 0
	}
	if config.IsRetentionHeld(m.options.Config()) {
		return nil, 0
	}
	retention := config.OffsetsRetentionMinutes.In(m.options.Config())
	now := m.sh.ExpiryTime(retention).UnixMilli()
	kept := len(m.offsets.producers[id]) > 0
	for p, o := range m.offsets.byGroup[id] {
		if len(records) == limit {
			kept = true
			break
		}
		scanned++
		if m.expired(g, p, &o, now, retention) {
			records = append(records, offsetTombstone(id, p))
		} else {
			kept = true
		}
	}
	m.options.Offsets.Expired.Add(len(records))
	if !kept && g.empty() {
		records = append(records, g.tombstones()...)
	}
	return records, scanned
}

func (m *StateMachine) expired(g group, p protocol.TopicPartition, o *offset, now int64,
	retention time.Duration,
) bool {
	since, expires := g.expiry(o)
	if !expires || g.subscribed(p.Topic) || m.offsets.hasPending(g.id(), p) || m.isMirrored(o) || m.options.Store.Image().IsDeleted(o.topicID) {
		return false
	}
	if o.leaderEpoch == copiedEpoch { // the group may have been idle here for long, but not in the mirror's source
		since = max(since, o.committed)
	}
	if o.expires >= 0 {
		return now >= o.expires
	}
	return now-since >= retention.Milliseconds()
}
