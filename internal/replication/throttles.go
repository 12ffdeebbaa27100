package replication

import (
	"time"

	"github.com/travisjeffery/jocko/internal/throttle"
)

// Throttles limits replication to throttled replicas outside the ISR (KIP-73). Other partitions are not delayed. ISR
// members are never delayed either, but their traffic is charged.
type Throttles struct {
	Leader   throttle.Rate // leader.replication.throttled.rate: bytes sent
	Follower throttle.Rate // follower.replication.throttled.rate: bytes fetched
}

// delayIfThrottled suspends a partition and returns true if the follower throttle is exceeded.
func (f *fetcher) delayIfThrottled(fs *fetchState) bool {
	d := f.Follower.Delay()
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
