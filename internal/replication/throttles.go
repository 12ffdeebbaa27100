package replication

import (
	"time"

	"github.com/travisjeffery/jocko/internal/throttle"
)

// Throttles bound the copying to replicas that aren't in sync, of partitions whose topics ask for it
// (KIP-73). Other partitions don't wait for these, and replicas in sync never wait; what is copied to them
// counts.
type Throttles struct {
	Leading   throttle.Rate // leader.replication.throttled.rate: what this broker sends
	Following throttle.Rate // follower.replication.throttled.rate: what it fetches
}

// throttled has a partition rest, and returns true, if it may not be fetched now.
func (f *fetcher) throttled(of *following) bool {
	d := f.Following.Rest()
	if d > 0 {
		of.busy.Store(true)
		time.AfterFunc(d, of.again)
	}
	return d > 0
}

// rest has a partition looked at again after a while, once however often it grows meanwhile. It reports whether
// the rest begins now.
func (sh *share) rest(d time.Duration) bool {
	now := time.Now()
	if now.Before(sh.rested) {
		return false
	}
	sh.rested = now.Add(d)
	time.AfterFunc(d, sh.watch.Mark)
	return true
}

// charge counts bytes that were copied to a replica which waits for a throttle, or to one in sync.
func charge(rate *throttle.Rate, bytes int, waits bool) {
	if waits {
		rate.Take(bytes)
	} else {
		rate.Pass(bytes)
	}
}
