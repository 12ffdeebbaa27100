package timing

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// ClockTolerance is how far two clocks may differ and still agree.
	ClockTolerance = time.Hour
	// ClockProbation is how long a jump must last before a producer can confirm it. The producer may share the broker's host, and
	// therefore its wrong clock, which a time service usually corrects within minutes.
	ClockProbation = time.Hour
)

// A ClockState says whether an ExpiryClock follows the wall clock.
type ClockState int

// The states of an ExpiryClock.
const (
	ClockTrusted      ClockState = iota
	ClockBehind                  // the wall clock has jumped back, which deletes nothing early
	ClockUnconfirmed             // the wall clock has jumped ahead, or the node was stopped for long
	ClockContradicted            // the wall clock is ahead of the other nodes' clocks
)

// An ExpiryClock tells the time by which stored data expires. It is the wall clock, except that it ignores a jump until another clock has
// confirmed the new time. Meanwhile it continues from the time before the jump. It is safe for concurrent use.
//
// Each clock is held as its offset, which is its time in Unix ms when this one was created. Only a jump or a drift changes an offset.
type ExpiryClock struct {
	wall    func() time.Time
	created time.Time // for its monotonic reading

	// witnessedAt is the wall-clock time of the last producer that agreed with the wall clock, and witnessedOffset that clock's offset.
	witnessedAt, witnessedOffset atomic.Int64

	mu             sync.Mutex
	trustedOffset  int64
	wallOffset     int64     // at the last reading
	jumpedAt       time.Time // when the wall clock's last jump was noticed
	isContradicted bool      // by the last comparison with other nodes
}

// NewExpiryClock returns a clock that continues from lastTrusted, which is a result of Read in the node's previous run. If that is the
// zero time, the clock trusts the wall clock.
func NewExpiryClock(wall func() time.Time, lastTrusted time.Time) *ExpiryClock {
	c := &ExpiryClock{wall: wall, created: time.Now(), jumpedAt: time.Now(), wallOffset: wall().UnixMilli()}
	c.witnessedOffset.Store(math.MinInt64)
	c.trustedOffset = c.wallOffset
	if !lastTrusted.IsZero() {
		c.trustedOffset = lastTrusted.UnixMilli()
	}
	return c
}

// A ClockReading is the state of an ExpiryClock at one moment.
type ClockReading struct {
	State   ClockState
	Wall    time.Time
	Trusted time.Time // equal to Wall in the state ClockTrusted
}

// Read returns the clock's present state.
func (c *ExpiryClock) Read() ClockReading {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.readLocked()
}

// Now returns the time with which to judge whether something has exceeded its retention.
func (c *ExpiryClock) Now(retention time.Duration) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.readLocked()
	// Whatever was stored before the jump has had such a short retention in full, so later records need not wait for the probation.
	if now.State == ClockBehind || c.isWitnessedForLocked(retention) {
		return now.Wall
	}
	return now.Trusted
}

// Witness tells the clock the timestamp of a record that a producer has just sent. now is the wall-clock time. It takes no lock.
func (c *ExpiryClock) Witness(now time.Time, timestampMs int64) {
	nowMs := now.UnixMilli()
	// Most calls write nothing, so that the CPUs do not compete for the memory.
	if agree(nowMs, timestampMs) && nowMs/1000 != c.witnessedAt.Load()/1000 {
		c.witnessedAt.Store(nowMs)
		c.witnessedOffset.Store(c.offsetOf(now))
	}
}

// Compare tells the clock what the clocks of some other nodes have just read. A node that trusts its own clock can confirm this one, and
// all of the nodes together can contradict it.
func (c *ExpiryClock) Compare(others []ClockReading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readLocked()
	var latest time.Time
	for _, other := range others {
		if other.Wall.After(latest) {
			latest = other.Wall
		}
		if other.State == ClockTrusted && agree(c.wallOffset, c.offsetOf(other.Wall)) {
			c.trustedOffset = c.wallOffset
		}
	}
	c.isContradicted = len(others) > 0 && c.wallOffset-c.offsetOf(latest) > ClockTolerance.Milliseconds()
	if c.isContradicted {
		c.trustedOffset = min(c.trustedOffset, c.offsetOf(latest))
	}
}

func (c *ExpiryClock) readLocked() ClockReading {
	wall := c.wall().Round(0)
	offset := c.offsetOf(wall)
	if !agree(offset, c.wallOffset) {
		c.jumpedAt, c.isContradicted = time.Now(), false
	}
	c.wallOffset = offset
	if agree(offset, c.trustedOffset) || c.isWitnessedForLocked(ClockProbation) {
		c.trustedOffset = offset
		return ClockReading{State: ClockTrusted, Wall: wall, Trusted: wall}
	}
	now := ClockReading{State: ClockUnconfirmed, Wall: wall, Trusted: time.UnixMilli(wall.UnixMilli() - offset + c.trustedOffset)}
	switch {
	case offset < c.trustedOffset:
		now.State = ClockBehind
	case c.isContradicted:
		now.State = ClockContradicted
	}
	return now
}

// isWitnessedForLocked reports whether a producer agrees with the wall clock, no node contradicts it, and it has not jumped for d.
func (c *ExpiryClock) isWitnessedForLocked(d time.Duration) bool {
	return agree(c.wallOffset, c.witnessedOffset.Load()) && !c.isContradicted && time.Since(c.jumpedAt) >= d
}

func (c *ExpiryClock) offsetOf(now time.Time) int64 {
	return now.UnixMilli() - time.Since(c.created).Milliseconds()
}

func agree(aMs, bMs int64) bool {
	return aMs-ClockTolerance.Milliseconds() <= bMs && bMs <= aMs+ClockTolerance.Milliseconds()
}

// ExpiryTime is ExpiryClock.Now.
type ExpiryTime func(retention time.Duration) time.Time

// OrWall returns e, or the wall clock if e is nil.
func (e ExpiryTime) OrWall(wall func() time.Time) ExpiryTime {
	if e != nil {
		return e
	}
	return func(time.Duration) time.Time { return wall() }
}
