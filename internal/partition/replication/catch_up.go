package replication

import (
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
)

const (
	// minCatchUpBytes takes a follower about half a millisecond to receive and append.
	minCatchUpBytes = 128 << 10
	// catchUpRate, in bytes per second, converts a round-trip time to the bytes that take about as long.
	catchUpRate = 128 << 20
	// maxLargeResponses is the number of consecutive large responses after which the round trip is measured again.
	maxLargeResponses = 8
	// catchUpReadTimeout is how long new records wait for old ones that must be read from the device.
	catchUpReadTimeout = time.Millisecond
)

// catchUpLimit limits the already committed records in the responses of one session. Its partitions share one
// connection, so producers of its in-sync partitions wait while the follower receives and appends those records.
// The limit at most doubles their wait, unless that is below a millisecond, and applies only while the broker has
// producers. It sets the size of the steps between which the follower pauses; see fetcher.pace.
type catchUpLimit struct {
	uncommittedBytes  int           // in the last response that had any
	smallResponseSent time.Time     // zero unless the last response was small enough to measure the round trip
	roundTrip         time.Duration // shortest time from a small response to the next long poll; 0 if unknown
	largeResponses    int           // since the last small one
}

// recordResponse records a response with the given bytes of records, of which uncommitted were not committed yet.
func (c *catchUpLimit) recordResponse(now time.Time, bytes, uncommitted int) {
	if uncommitted > 0 {
		c.uncommittedBytes = uncommitted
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
func (c *catchUpLimit) computeLimit(maxBytes int) int {
	perRoundTrip := int(min(c.roundTrip, time.Second).Seconds() * catchUpRate)
	if c.largeResponses >= maxLargeResponses {
		perRoundTrip = 0
	}
	return min(max(minCatchUpBytes, perRoundTrip, c.uncommittedBytes), maxBytes)
}

// catchUpQueue holds the partitions of a session that are catching up, in the order in which they are read. They get
// the space that new records leave in a response.
type catchUpQueue struct {
	urgent, others []*sessionPartition // see sessionPartition.urgent
	wasSkipped     bool                // new records filled the last response, so the queue comes first in the next
}

func (q *catchUpQueue) len() int { return len(q.urgent) + len(q.others) }

func (q *catchUpQueue) push(sp *sessionPartition) {
	switch {
	case sp.queued:
	case sp.urgent:
		q.urgent = append(q.urgent, sp)
	default:
		q.others = append(q.others, sp)
	}
	sp.queued = true
}

// pop removes and returns the next partition. The queue must not be empty.
func (q *catchUpQueue) pop() *sessionPartition {
	list := &q.others
	if len(q.urgent) > 0 {
		list = &q.urgent
	}
	sp := (*list)[0]
	(*list)[0] = nil
	*list = (*list)[1:]
	sp.queued = false
	return sp
}

// collectQueued adds queued partitions up to the response's limits.
func (a *responseBuilder) collectQueued() {
	for a.queue.len() > 0 && a.remainingBytes > 0 && a.catchUpBytes > 0 {
		if sp := a.queue.pop(); sp.awaitingResponse {
			a.collectPartition(sp, onDequeue)
		}
	}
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

// pace follows an append that started at began. It suspends a replica that is catching up for as long as the pacer
// requires. One that has reached the leader's high watermark is never suspended, because producers wait for it.
func (f *fetcher) pace(fs *fetchState, res appendResult, began time.Time) {
	if res.lag < 0 { // a producer may be waiting for these records
		f.Pacer.RecordProduce(began)
	}
	if res.lag <= 0 {
		fs.backlog = throttle.Backlog{}
		return
	}
	if res.urgent || !fs.backlog.AllowsPause(res.lag) {
		return
	}
	if pause := f.catchUpJob.Charge(time.Since(began)); pause > 0 {
		fs.busy.Store(true)
		time.AfterFunc(pause, fs.resume)
	}
}
