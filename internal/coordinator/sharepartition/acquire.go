package sharepartition

import (
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// maxLockOvershoot is by how many records a window may exceed the limit on record locks to acquire a whole batch. It
// keeps the durable state, up to 20 bytes per offset, within one record batch of the share coordinator.
const maxLockOvershoot = 10_000

// An acquisition collects the records that one fetch acquires from one window, in offset order.
type acquisition struct {
	member    string
	deadline  time.Time // of the locks
	strict    bool      // never exceed remaining (KIP-1206); otherwise acquire whole batches
	batchSize int64     // a range of at least this size ends at the next batch boundary
	remaining int64     // how many more records to acquire
	ranges    []protocol.ShareFetchResponseAcquiredRecords
}

// acquire acquires available records of the log batch that has the offsets from first to last, and reports whether
// there were any. first must not be above the window's end.
func (w *window) acquire(a *acquisition, first, last int64, cfg *groupConfig) (acquired bool) {
	// Unless the limit is strict, a batch that was begun is finished: the response contains all of it anyway.
	for next := first; next <= last && (a.remaining > 0 || acquired && !a.strict); {
		at, ok := w.nextAvailable(next, cfg)
		if !ok || at > last {
			break
		}
		s := span{first: at, last: last}
		switch {
		case at < w.end: // a redelivery, which does not grow the window
			available := w.spansFrom(at)[0]
			s.last = min(last, available.last)
			s.count = available.count
		case a.strict:
			s.last = min(last, at+w.remainingLocks(cfg)-1)
		default:
			s.last = min(last, at+w.remainingLocks(cfg)+maxLockOvershoot-1)
		}
		if a.strict {
			s.last = min(s.last, at+a.remaining-1)
		}
		limit, suspect := redeliveryLimit(s.count, last-first+1, cfg)
		// Suspect records are never delivered together with others, so they wait for the next fetch.
		if suspect && len(a.ranges) > 0 {
			a.remaining = 0
			break
		}
		s.last = min(s.last, at+limit-1)
		w.acquireSpan(a, s, !acquired)
		acquired = true
		next = s.last + 1
		if suspect {
			a.remaining = 0
			break
		}
	}
	return acquired
}

// redeliveryLimit returns how many records of a batch to deliver together after count failed deliveries. One record
// that crashes its consumer must not take the others to the delivery limit. As in Kafka, from half of that limit on,
// records are suspect: each attempt delivers half as many and nothing else, and the last one delivers a single record.
func redeliveryLimit(count int16, batchSize int64, cfg *groupConfig) (limit int64, suspect bool) {
	threshold := max(2, (cfg.deliveryLimit+1)/2)
	switch {
	case count < threshold:
		return batchSize, false
	case count >= cfg.deliveryLimit-1:
		return 1, true
	}
	return max(1, batchSize>>(count-threshold+1)), true
}

// acquireSpan acquires the available offsets of s. newBatch reports that they are the first of their log batch. The
// acquisition is not durable. If the leader fails, the records are available again and this delivery is not counted.
func (w *window) acquireSpan(a *acquisition, s span, newBatch bool) {
	d := delivery{state: share.Acquired, count: s.count + 1, member: a.member, deadline: a.deadline}
	if s.first == w.end {
		w.extend(s.last+1, d)
	} else {
		w.splitRange(s.first, s.last)[0].delivery = d
	}
	a.remaining -= s.size()
	if n := len(a.ranges); n > 0 {
		r := &a.ranges[n-1]
		full := newBatch && !a.strict && r.LastOffset-r.FirstOffset+1 >= a.batchSize
		if r.LastOffset+1 == s.first && r.DeliveryCount == d.count && !full {
			r.LastOffset = s.last
			return
		}
	}
	a.ranges = append(a.ranges, protocol.ShareFetchResponseAcquiredRecords{
		FirstOffset: s.first, LastOffset: s.last, DeliveryCount: d.count,
	})
}
