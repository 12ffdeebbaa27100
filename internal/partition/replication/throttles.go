package replication

import (
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/partition/replica"
)

// Throttles limits replication to replicas outside the ISR that are listed as throttled (KIP-73) or are being added by a
// reassignment. Other partitions are not delayed. ISR members are never delayed either, but their traffic is charged.
type Throttles struct {
	Leader   throttle.Rate // leader.replication.throttled.rate: bytes sent
	Follower throttle.Rate // follower.replication.throttled.rate: bytes fetched

	reassignmentSent, reassignmentFetched throttle.Rate
}

// SetReassignmentRate sets reassignment.throttled.rate, in bytes per second.
func (t *Throttles) SetReassignmentRate(rate int64) {
	t.reassignmentSent.Set(rate)
	t.reassignmentFetched.Set(rate)
}

// sent returns the limit for bytes sent under a throttle, or nil for replica.NoThrottle.
func (t *Throttles) sent(kind replica.Throttle) *throttle.Rate {
	return [...]*throttle.Rate{replica.ConfiguredThrottle: &t.Leader, replica.ReassignmentThrottle: &t.reassignmentSent}[kind]
}

// fetched is like sent for bytes fetched.
func (t *Throttles) fetched(kind replica.Throttle) *throttle.Rate {
	return [...]*throttle.Rate{replica.ConfiguredThrottle: &t.Follower, replica.ReassignmentThrottle: &t.reassignmentFetched}[kind]
}

// delayIfThrottled suspends a partition and returns true if the follower throttle is exceeded.
func (f *fetcher) delayIfThrottled(fs *fetchState, kind replica.Throttle) bool {
	d := f.fetched(kind).Delay()
	if d > 0 {
		fs.busy.Store(true)
		time.AfterFunc(d, fs.resume)
	}
	return d > 0
}

// throttleFor schedules one recheck of the partition after d, however often it grows in the meantime. It reports
// whether a new delay started.
func (sp *sessionPartition) throttleFor(d time.Duration) bool {
	now := time.Now()
	if now.Before(sp.throttledUntil) {
		return false
	}
	sp.throttledUntil = now.Add(d)
	time.AfterFunc(d, sp.watch.Mark)
	return true
}

// charge records replicated bytes against a throttle. enforced is false for ISR members.
func charge(rate *throttle.Rate, bytes int, enforced bool) {
	if enforced {
		rate.Record(bytes)
	} else {
		rate.RecordExempt(bytes)
	}
}
