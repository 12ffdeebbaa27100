package diskmonitor

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

const (
	// logInterval is the minimum time between two log lines about deletions from one topic.
	logInterval = 30 * time.Second
	// historyRetention is how long a topic's entry is kept after its last early deletion.
	historyRetention = 30 * 24 * time.Hour
)

// history records the early deletions made for this broker's disks.
type history struct {
	logger *slog.Logger
	added  timing.Signal // signaled when an entry has unchecked ranges

	mu          sync.Mutex
	entries     map[historyKey]*historyEntry
	bytes       map[retention.Reason]int64 // since startup
	lastFailure time.Time
}

type historyKey struct{ dir, topicID, reason string }

type historyEntry struct {
	retention.TopicDeletions
	// unchecked holds the deleted ranges not yet compared with committed offsets.
	unchecked map[int32]retention.OffsetRange

	lastLogged                     time.Time
	unloggedBytes, unloggedOffsets int64
}

func newHistory(logger *slog.Logger) *history {
	return &history{
		logger: logger, added: timing.NewSignal(), entries: make(map[historyKey]*historyEntry),
		bytes: make(map[retention.Reason]int64),
	}
}

// add records a successful deletion for the disk whose first log directory is dir.
func (h *history) add(self metadata.BrokerID, dir string, d *deletion, now time.Time) {
	if d.oldStart >= d.NewStart {
		return // another broker was first, and has recorded it
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	key := historyKey{dir, d.log.topic.ID.String(), d.Reason.String()}
	e := h.entries[key]
	if e == nil {
		e = &historyEntry{TopicDeletions: retention.TopicDeletions{
			Broker: int32(self), Topic: d.log.topic.Name, TopicID: key.topicID, Reason: key.reason, First: now,
		}}
		h.entries[key] = e
	}
	e.Last = now
	e.Bytes += d.Bytes
	e.Partitions = extendRange(e.Partitions, d)
	e.unchecked = extendRange(e.unchecked, d)
	e.unloggedBytes += d.Bytes
	e.unloggedOffsets += d.NewStart - d.oldStart
	h.bytes[d.Reason] += d.Bytes
	h.added.Notify()
}

// extendRange adds a deletion to the range of its partition. ranges may be nil.
func extendRange(ranges map[int32]retention.OffsetRange, d *deletion) map[int32]retention.OffsetRange {
	if ranges == nil {
		ranges = make(map[int32]retention.OffsetRange)
	}
	partition := d.log.TP().Partition
	from := d.oldStart
	if r, found := ranges[partition]; found {
		from = min(from, r.From)
	}
	ranges[partition] = retention.OffsetRange{From: from, To: d.NewStart}
	return ranges
}

// logPending logs the deletions of each topic whose last log line is at least interval old.
func (h *history) logPending(interval time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, e := range h.entries {
		if e.unloggedOffsets > 0 && time.Since(e.lastLogged) >= interval {
			h.logger.Warn("records deleted early, before their retention limit", "topic", e.Topic, "reason", e.Reason,
				"broker", e.Broker, "dir", key.dir, "bytes", e.unloggedBytes, "offsets", e.unloggedOffsets)
			e.lastLogged = time.Now()
			e.unloggedBytes = 0
			e.unloggedOffsets = 0
		}
	}
}

// logFailure logs a failed deletion, at most once per logInterval. The next pass retries it.
func (h *history) logFailure(d *deletion) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.lastFailure) >= logInterval {
		h.lastFailure = time.Now()
		h.logger.Warn("early deletion failed", "topic", d.log.TP().Topic, "partition", d.log.TP().Partition,
			"error", d.err)
	}
}

// listDeletions returns a copy of the history of the disk whose first log directory is dir, ordered
// by topic. It drops entries that are too old or whose topic was deleted.
func (m *Monitor) listDeletions(dir string) (list []retention.TopicDeletions) {
	h := m.history
	img := m.Store.Image()
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, e := range h.entries {
		t := img.Topic(e.Topic)
		switch obsolete := t == nil || t.ID.String() != e.TopicID || m.Now().Sub(e.Last) > historyRetention; {
		case obsolete && e.unloggedOffsets == 0:
			delete(h.entries, key)
		case !obsolete && key.dir == dir:
			d := e.TopicDeletions
			d.Partitions = maps.Clone(d.Partitions)
			d.Unread = maps.Clone(d.Unread)
			list = append(list, d)
		}
	}
	slices.SortFunc(list, func(a, b retention.TopicDeletions) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Reason, b.Reason))
	})
	return list
}

// DeletedBytes returns the bytes deleted early for a reason since startup.
func (m *Monitor) DeletedBytes(r retention.Reason) int64 {
	m.history.mu.Lock()
	defer m.history.mu.Unlock()
	return m.history.bytes[r]
}
