package replication

import "time"

const (
	// minCatchUpBytes takes a follower about half a millisecond to receive and append.
	minCatchUpBytes = 128 << 10
	// catchUpRate, in bytes per second, converts a round-trip time to the bytes that take about as long.
	catchUpRate = 128 << 20
	// maxLargeResponses is the number of consecutive large responses after which the round trip is measured again.
	maxLargeResponses = 8
	// catchUpLimitDuration is how long catch-up stays limited after the last uncommitted records.
	catchUpLimitDuration = 10 * time.Second
)

// catchUpLimit limits the already committed records in the responses of one session. All partitions share the
// follower's connection, so producers of its in-sync partitions wait while it receives and appends those records.
// The limit at most doubles their wait, unless that is below a millisecond, and does not apply without such producers.
type catchUpLimit struct {
	lastUncommittedSend time.Time
	uncommittedBytes    int           // in the last response that had any
	smallResponseSent   time.Time     // zero unless the last response was small enough to measure the round trip
	roundTrip           time.Duration // shortest time from a small response to the next long poll; 0 if unknown
	largeResponses      int           // since the last small one
}

// recordResponse records a response with the given bytes of records, of which uncommitted were not committed yet.
func (c *catchUpLimit) recordResponse(now time.Time, bytes, uncommitted int) {
	if uncommitted > 0 {
		c.lastUncommittedSend, c.uncommittedBytes = now, uncommitted
	}
	if bytes <= 2*minCatchUpBytes {
		c.smallResponseSent = now
		c.largeResponses = 0
	} else {
		c.largeResponses++
	}
}

// recordPoll records that a long poll is being processed.
func (c *catchUpLimit) recordPoll(now time.Time) {
	if c.smallResponseSent.IsZero() {
		return
	}
	if d := max(now.Sub(c.smallResponseSent), 1); c.roundTrip == 0 || d < c.roundTrip {
		c.roundTrip = d
	}
	c.smallResponseSent = time.Time{}
}

// computeLimit returns the limit for a response of at most maxBytes.
func (c *catchUpLimit) computeLimit(now time.Time, maxBytes int) int {
	if now.Sub(c.lastUncommittedSend) > catchUpLimitDuration {
		return maxBytes
	}
	perRoundTrip := int(min(c.roundTrip, time.Second).Seconds() * catchUpRate)
	if c.largeResponses >= maxLargeResponses {
		perRoundTrip = 0
	}
	return min(max(minCatchUpBytes, perRoundTrip, c.uncommittedBytes), maxBytes)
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
		sp.logBytes, sp.extraBytes = 0, 0
		a.uncommittedBytes += int(res.Bytes)
		return
	}
	a.catchUpBytes -= int(max(res.Bytes-sp.extraBytes, 0))
	if res.Bytes > 0 {
		sp.extraBytes = max(sp.extraBytes-res.Bytes, 0)
		a.sentCatchUp = true
	} else if res.More && res.throttleDelay == 0 && !sp.Paused && len(a.topics) > 0 {
		a.catchUpBytes = 0 // the next batch did not fit; do not try thousands of other partitions
	}
	if sp.logBytes > 0 {
		sp.extraBytes += max(res.LogBytes-sp.logBytes, 0)
	}
	sp.logBytes = res.LogBytes
}
