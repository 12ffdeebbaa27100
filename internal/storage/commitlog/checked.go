package commitlog

import (
	"slices"
	"sort"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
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
	// maxReadahead is how far beyond a read the kernel is assumed to load pages, in bytes.
	maxReadahead = 16 << 20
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
	return timing.WaitedMs(now, since) <= d.Milliseconds()
}

// expireChecks renews or forgets the checks of the segment, whose file is f, once per checkLifetime. It also forgets
// those of the evicted bytes that a read of [from, to) may bring back, so it must precede every such read.
func (v *view) expireChecks(f vfs.File, from, to int64) {
	l, s := v.log, v.seg
	var evicted [][2]int64
	if v.size >= minRenewedBytes {
		evicted = v.findEvictedChecks(f, from, to)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.env.nowMs()
	l.lastReadMs = now
	if !isRecent(now, s.renewedAt, checkLifetime) {
		s.renewedAt = now
		if !s.canRenewChecks(f, now) {
			s.forgetChecks()
			s.checkedAt = now
			s.writtenAt = time.Now()
			s.wasEvicted = false
		}
	}
	// Until their first renewal the checks stand, because some systems report everything as evicted.
	if s.renewedAt == s.checkedAt {
		s.wasEvicted = s.wasEvicted || len(evicted) > 0
		return
	}
	for _, r := range evicted {
		s.checked.remove(r[0], r[1])
	}
}

// findEvictedChecks returns the checked bytes of the segment's file f that a read of [from, to) may load again.
func (v *view) findEvictedChecks(f vfs.File, from, to int64) (evicted [][2]int64) {
	var buf [2][2]int64
	v.log.mu.Lock()
	isChecked := v.seg.checked.covers(from, to)
	candidates := v.seg.checked.appendWithin(buf[:0], from, min(to+maxReadahead, v.size))
	v.log.mu.Unlock()
	// The kernel reads ahead when it misses a page, and at the first use of a page that it read ahead, which is not yet
	// checked.
	if isChecked && vfs.IsCached(f, from, to) {
		return nil
	}
	for _, r := range candidates {
		evicted = append(evicted, findEvicted(f, r[0], r[1])...)
	}
	return evicted
}

// readBounds returns file positions that enclose all that a read of maxBytes at offset from touches, even if its first
// batch is larger. It uses only the index.
func (v *view) readBounds(from record.Offset, maxBytes int) (begin, end int64) {
	if e, ok := floorOffset(v.entries, v.seg.clampRelative(from)); ok {
		begin = int64(e.pos())
	}
	latestStart := v.indexedPositionAfter(begin)
	end = v.indexedPositionAfter(latestStart + min(max(int64(maxBytes), 0), v.size))
	return begin, min(end+scanBufferSize, v.size)
}

// indexedPositionAfter returns the position of the first indexed batch after pos, or the size of the segment.
func (v *view) indexedPositionAfter(pos int64) int64 {
	i := sort.Search(len(v.entries), func(i int) bool { return int64(v.entries[i].pos()) > pos })
	if i == len(v.entries) {
		return v.size
	}
	return int64(v.entries[i].pos())
}

// canRenewChecks reports whether the cached bytes of the segment's file f are those that were checked.
func (s *segment) canRenewChecks(f vfs.File, now int64) bool {
	if s.size < minRenewedBytes || s.wasEvicted || !isRecent(now, s.checkedAt, maxCheckLifetime) {
		return false
	}
	return vfs.IsUnmodifiedSince(f, s.writtenAt) && vfs.IsCached(f, s.size-1, s.size)
}

// findEvicted returns ranges that include all of the bytes [begin, end) of f that are not in the page cache.
func findEvicted(f vfs.File, begin, end int64) (ranges [][2]int64) {
	if vfs.IsCached(f, begin, end) {
		return nil
	}
	const step = 1 << 20
	for from := begin; from < end; from += step {
		to := min(from+step, end)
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

// appendWithin appends the checked parts of [from, to) to dst.
func (c *checkedRanges) appendWithin(dst [][2]int64, from, to int64) [][2]int64 {
	clip := func(begin, end int64) {
		if begin < to && from < end {
			dst = append(dst, [2]int64{max(begin, from), min(end, to)})
		}
	}
	clip(c.from, c.to)
	for _, r := range c.others {
		clip(r[0], r[1])
	}
	return dst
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
