package commitlog

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/vfs"
)

// Verifying a range costs about as much as sending it. The purpose is to catch what happens to bytes on the device, so
// a check stays valid while the page cache holds the very bytes that were checked.

const (
	// checkLifetime is how long bytes count as verified without evidence that they are unchanged.
	checkLifetime = 10 * time.Second
	// maxCheckLifetime bounds the renewals. They cannot see that another process has read evicted pages back, or has
	// written between two appends that are less than writerCheckInterval apart.
	maxCheckLifetime = 10 * time.Minute
	// writerCheckInterval is the pause after which an append first looks for another process's write.
	writerCheckInterval = time.Second
	// minRenewedBytes is the size below which a segment is simply verified again.
	minRenewedBytes = 4 << 20
)

// forgetChecks makes reads verify all existing batches again.
func (s *segment) forgetChecks() { s.checked = checkedRanges{from: s.size, to: s.size} }

// detectOtherWriter forgets the checks if another process may have changed the segment's file f. It must precede a
// write, which would hide that.
func (s *segment) detectOtherWriter(f vfs.File) {
	if time.Since(s.writtenAt) > writerCheckInterval && (s.size < minRenewedBytes || !vfs.IsUnmodifiedSince(f, s.writtenAt)) {
		s.forgetChecks()
	}
}

// isRecent reports whether now is at most d after since. Both are in Unix ms, and the clock may have been set back.
func isRecent(now, since int64, d time.Duration) bool {
	return since <= now && now-since <= d.Milliseconds()
}

// expireChecks renews or forgets the checks of the segment, whose file is f, once per checkLifetime. It must precede a
// read, which would bring evicted pages back.
func (v *view) expireChecks(f vfs.File) {
	l, s := v.log, v.seg
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.env.nowMs()
	l.lastReadMs = now
	if isRecent(now, s.renewedAt, checkLifetime) {
		return
	}
	if s.size < minRenewedBytes || !isRecent(now, s.checkedAt, maxCheckLifetime) || !vfs.IsUnmodifiedSince(f, s.writtenAt) {
		s.forgetChecks()
		s.checkedAt = now
		s.writtenAt = time.Now()
	} else {
		size := s.size
		l.mu.Unlock() // a large segment takes a few milliseconds
		evicted := findEvicted(f, size)
		l.mu.Lock()
		for _, r := range evicted {
			s.checked.remove(r[0], r[1])
		}
	}
	s.renewedAt = now
}

// findEvicted returns ranges that include all of the first size bytes of f that are not in the page cache.
func findEvicted(f vfs.File, size int64) (ranges [][2]int64) {
	const step = 1 << 20
	for from := int64(0); from < size; from += step {
		to := min(from+step, size)
		switch last := len(ranges) - 1; {
		case vfs.IsCached(f, from, to):
		case last >= 0 && ranges[last][1] == from:
			ranges[last][1] = to
		default:
			ranges = append(ranges, [2]int64{from, to})
		}
	}
	return ranges
}

// checkedRanges tracks the byte ranges of a segment that were verified recently, by an append, recovery or an earlier
// read.
type checkedRanges struct {
	from, to int64 // the range that grows with appends: [from, to)
	others   [][2]int64
}

// maxCheckedRanges bounds the memory used under random reads. Beyond it, a new range displaces the oldest, which must
// be verified again.
const maxCheckedRanges = 16

func (c *checkedRanges) covers(from, to int64) bool {
	if c.from <= from && to <= c.to {
		return true
	}
	for _, r := range c.others {
		if r[0] <= from && to <= r[1] {
			return true
		}
	}
	return false
}

// add records a verified range, merging adjacent and overlapping ranges.
func (c *checkedRanges) add(from, to int64) {
	kept := c.others[:0]
	for _, r := range c.others {
		if r[1] < from || to < r[0] {
			kept = append(kept, r)
			continue
		}
		from, to = min(from, r[0]), max(to, r[1])
	}
	c.others = kept
	if c.from < c.to && from <= c.to && c.from <= to {
		c.from, c.to = min(from, c.from), max(to, c.to)
		return
	}
	if len(c.others) >= maxCheckedRanges {
		c.others = append(c.others[:0], c.others[1:]...)
	}
	c.others = append(c.others, [2]int64{from, to})
}

// remove drops the bytes [from, to).
func (c *checkedRanges) remove(from, to int64) {
	if c.from < to && from < c.to {
		c.others = append(c.others, [2]int64{c.from, from})
		c.from = min(to, c.to)
	}
	for i, r := range c.others {
		if r[0] < to && from < r[1] {
			c.others[i][1] = from
			c.others = append(c.others, [2]int64{to, r[1]})
		}
	}
	c.others = slices.DeleteFunc(c.others, func(r [2]int64) bool { return r[0] >= r[1] })
}

// truncate drops all ranges at or above position to.
func (c *checkedRanges) truncate(to int64) {
	c.to = min(c.to, to)
	if c.to <= c.from {
		c.from, c.to = to, to
	}
	kept := c.others[:0]
	for _, r := range c.others {
		if r[0] < to {
			kept = append(kept, [2]int64{r[0], min(r[1], to)})
		}
	}
	c.others = kept
}
