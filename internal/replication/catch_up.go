package replication

import "time"

const (
	// minCatchUpBytes takes a follower about half a millisecond to receive and append.
	minCatchUpBytes = 128 << 10
	// catchUpRate, in bytes per second, converts a round-trip time to the bytes that take about as long.
	catchUpRate = 256 << 20
	// catchUpLimitDuration is how long catch-up stays limited after the last uncommitted records.
	catchUpLimitDuration = 10 * time.Second
)

// catchUpLimit limits the already committed records in the responses of one session. All partitions share the
// follower's connection, so producers of its in-sync partitions wait while it receives and appends those records.
// The limit adds about one round trip to their latency, and does not apply without such producers.
type catchUpLimit struct {
	lastUncommittedSend time.Time     // when uncommitted records were last sent
	roundTrip           time.Duration // shortest time from a response to the next long poll; 0 if unknown
}

// recordRoundTrip records the time from a response to the next long poll.
func (c *catchUpLimit) recordRoundTrip(d time.Duration) {
	if c.roundTrip == 0 || d < c.roundTrip {
		c.roundTrip = max(d, 1)
	}
}

// computeLimit returns the limit for a response of at most maxBytes.
func (c *catchUpLimit) computeLimit(now time.Time, maxBytes int) int {
	if now.Sub(c.lastUncommittedSend) > catchUpLimitDuration {
		return maxBytes
	}
	return min(max(minCatchUpBytes, int(min(c.roundTrip, time.Second).Seconds()*catchUpRate)), maxBytes)
}

// maxBytesFor returns the most bytes to read for a partition. One that is catching up also gets as much as its log
// has grown, so that the limit cannot keep it out of the ISR.
func (a *responseBuilder) maxBytesFor(sp *sessionPartition) int {
	n := min(sp.maxBytes, a.remainingBytes)
	if sp.catchingUp {
		return int(min(int64(n), int64(max(a.catchUpBytes, 0))+sp.extraBytes))
	}
	return n
}

// chargeRead deducts a partition's records from the response's limits.
func (a *responseBuilder) chargeRead(sp *sessionPartition, res *readResult) {
	a.remainingBytes -= int(res.Bytes)
	if !sp.catchingUp {
		if sp.logBytes, sp.extraBytes = 0, 0; res.Bytes > 0 {
			a.catchUp.lastUncommittedSend = a.now
		}
		return
	}
	a.catchUpBytes -= int(max(res.Bytes-sp.extraBytes, 0))
	if res.Bytes > 0 {
		sp.extraBytes, a.sentCatchUp = max(sp.extraBytes-res.Bytes, 0), true
	} else if res.More && res.throttleDelay == 0 && !sp.Paused && len(a.topics) > 0 {
		a.catchUpBytes = 0 // the next batch did not fit; do not try thousands of other partitions
	}
	if sp.logBytes > 0 {
		sp.extraBytes += max(res.LogBytes-sp.logBytes, 0)
	}
	sp.logBytes = res.LogBytes
}
