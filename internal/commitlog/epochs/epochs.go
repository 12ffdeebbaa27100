// Package epochs knows which leader epoch wrote which offsets of a log: what replicas compare to find
// where their logs part.
//
// Its main type is Cache. Its invariant: epochs and the offsets where they begin both grow.
package epochs

import (
	"slices"
	"sort"

	"github.com/travisjeffery/jocko/internal/record"
)

// Entry says that the leader of an epoch wrote from an offset on.
type Entry struct {
	Epoch record.LeaderEpoch
	Start record.Offset
}

// Cache is the leader epochs of a log.
type Cache struct {
	Entries []Entry // never changed in place

	saved   []Entry // what the log's file of epochs holds
	unknown bool    // what the file holds
}

// Loaded notes what the log's file holds; ok is false where that can't be read.
func (c *Cache) Loaded(entries []Entry, ok bool) {
	c.Entries, c.saved, c.unknown = entries, entries, !ok
}

// Unsure has the file written again: nobody knows what it holds.
func (c *Cache) Unsure() { c.unknown = true }

// Save returns the epochs that wrote below the log's end, if the file holds others. They count as saved then.
// An epoch that has written nothing isn't worth a file: a start would drop it.
func (c *Cache) Save(end record.Offset) (entries []Entry, needed bool) {
	entries = c.Entries[:c.below(end)]
	if !c.unknown && slices.Equal(entries, c.saved) {
		return nil, false
	}
	c.saved, c.unknown = entries, false
	return entries, true
}

// below is how many epochs began below an offset.
func (c *Cache) below(o record.Offset) int {
	return sort.Search(len(c.Entries), func(i int) bool { return c.Entries[i].Start >= o })
}

// The answers where no epoch is known.
const (
	noEpoch  = record.NoLeaderEpoch
	noOffset = record.Offset(-1)
)

// Latest is the newest epoch that is known, -1 without one.
func (c *Cache) Latest() record.LeaderEpoch {
	if n := len(c.Entries); n > 0 {
		return c.Entries[n-1].Epoch
	}
	return noEpoch
}

// Assign notes that epoch writes from start on. Entries that contradict it go: leaders that never
// wrote have left them. An epoch that wrote before, and goes on at start, keeps where it began.
func (c *Cache) Assign(epoch record.LeaderEpoch, start record.Offset) {
	n := len(c.Entries)
	if epoch < 0 || n > 0 && c.Entries[n-1].Epoch == epoch && c.Entries[n-1].Start <= start {
		return
	}
	for n > 0 && (c.Entries[n-1].Epoch > epoch || c.Entries[n-1].Start >= start) {
		n--
	}
	c.Entries = slices.Clone(c.Entries[:n])
	if n == 0 || c.Entries[n-1].Epoch != epoch {
		c.Entries = append(c.Entries, Entry{epoch, start})
	}
}

// Learn compares the cache with a batch that was found in the log, and believes the batch. The file
// may be older than the records: what was truncated, or assigned, since it was written isn't in it.
// It says nothing of batches below the first known epoch, which begins within one where the log
// does.
func (c *Cache) Learn(epoch record.LeaderEpoch, first, last record.Offset) {
	wrong := epoch > c.Latest()
	for _, o := range [...]record.Offset{first, last} {
		known := c.At(o)
		wrong = wrong || known != noEpoch && known != epoch
	}
	if wrong {
		c.Assign(epoch, first)
	}
}

// End answers OffsetForLeaderEpoch: the largest known epoch not above the asked one, and where it
// ends.
func (c *Cache) End(epoch record.LeaderEpoch,
	logEnd record.Offset,
) (record.LeaderEpoch, record.Offset) {
	if epoch == noEpoch {
		return noEpoch, noOffset
	}
	if epoch == c.Latest() {
		return epoch, logEnd
	}
	i := sort.Search(len(c.Entries), func(i int) bool { return c.Entries[i].Epoch > epoch })
	switch {
	case i == len(c.Entries): // later than all that is known
		return noEpoch, noOffset
	case i == 0: // earlier than all that is known
		return epoch, c.Entries[0].Start
	}
	return c.Entries[i-1].Epoch, c.Entries[i].Start
}

// At is the epoch that wrote an offset.
func (c *Cache) At(o record.Offset) record.LeaderEpoch {
	i := sort.Search(len(c.Entries), func(i int) bool { return c.Entries[i].Start > o })
	if i == 0 {
		return noEpoch
	}
	return c.Entries[i-1].Epoch
}

// StartOf is where an epoch began.
func (c *Cache) StartOf(epoch record.LeaderEpoch) (record.Offset, bool) {
	for _, e := range c.Entries {
		if e.Epoch == epoch {
			return e.Start, true
		}
	}
	return noOffset, false
}

// TruncateEnd drops epochs that began at or after the log's new end.
func (c *Cache) TruncateEnd(end record.Offset) {
	if n := c.below(end); n < len(c.Entries) {
		c.Entries = slices.Clone(c.Entries[:n])
	}
}

// TruncateStart drops epochs that ended before the log's new start; the one that wrote the start
// begins there.
func (c *Cache) TruncateStart(start record.Offset) {
	i := sort.Search(len(c.Entries), func(i int) bool { return c.Entries[i].Start > start })
	if i == 0 || i == 1 && c.Entries[0].Start == start {
		return
	}
	c.Entries = slices.Clone(c.Entries[i-1:])
	c.Entries[0].Start = start
}

// Clear forgets everything.
func (c *Cache) Clear() { c.Entries = nil }
