// Package epochs implements the leader epoch cache, which maps leader epochs to the offsets they wrote. Replicas
// compare epochs to find where their logs diverge.
//
// In a Cache, both the epochs and their start offsets increase strictly.
package epochs

import (
	"slices"
	"sort"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Entry is a leader epoch and its start offset.
type Entry struct {
	Epoch record.LeaderEpoch
	Start record.Offset
}

// Cache holds the leader epochs of a log.
type Cache struct {
	Entries []Entry // never changed in place

	saved []Entry // contents of the checkpoint file
	dirty bool    // the file's contents are unknown, so it must be rewritten
}

// Load initializes the cache from the checkpoint file's entries. ok is false if the file was unreadable.
func (c *Cache) Load(entries []Entry, ok bool) {
	c.Entries = entries
	c.saved = entries
	c.dirty = !ok
}

// MarkDirty forces the next Save to rewrite the checkpoint file.
func (c *Cache) MarkDirty() { c.dirty = true }

// Save returns the epochs that start below the log end offset if they differ from the checkpoint file, and marks
// them as saved. It omits epochs without records, which the next startup would drop anyway.
func (c *Cache) Save(end record.Offset) (entries []Entry, needed bool) {
	entries = c.Entries[:c.countBelow(end)]
	if !c.dirty && slices.Equal(entries, c.saved) {
		return nil, false
	}
	c.saved = entries
	c.dirty = false
	return entries, true
}

// countBelow returns the number of epochs that start below o.
func (c *Cache) countBelow(o record.Offset) int {
	return sort.Search(len(c.Entries), func(i int) bool { return c.Entries[i].Start >= o })
}

// Sentinel values for an unknown epoch.
const (
	noEpoch  = record.NoLeaderEpoch
	noOffset = record.Offset(-1)
)

// Latest returns the newest epoch, or -1 if the cache is empty.
func (c *Cache) Latest() record.LeaderEpoch {
	if n := len(c.Entries); n > 0 {
		return c.Entries[n-1].Epoch
	}
	return noEpoch
}

// Assign records that epoch starts at start. It removes conflicting entries, which are left by leaders that never
// wrote. An epoch that already has records keeps its original start offset.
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

// Reconcile corrects the cache to match a batch found in the log. The checkpoint file may be older than the records
// and miss later truncations or assignments. Offsets below the first entry are not compared, because that entry may
// start at a log start offset inside a batch.
func (c *Cache) Reconcile(epoch record.LeaderEpoch, first, last record.Offset) {
	mismatch := epoch > c.Latest()
	for _, o := range [...]record.Offset{first, last} {
		known := c.At(o)
		mismatch = mismatch || known != noEpoch && known != epoch
	}
	if mismatch {
		c.Assign(epoch, first)
	}
}

// End implements OffsetForLeaderEpoch. It returns the largest known epoch at or below the requested one, and its end
// offset.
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
	case i == len(c.Entries): // newer than all known epochs
		return noEpoch, noOffset
	case i == 0: // older than all known epochs
		return epoch, c.Entries[0].Start
	}
	return c.Entries[i-1].Epoch, c.Entries[i].Start
}

// At returns the epoch that wrote offset o, or -1 if unknown.
func (c *Cache) At(o record.Offset) record.LeaderEpoch {
	i := sort.Search(len(c.Entries), func(i int) bool { return c.Entries[i].Start > o })
	if i == 0 {
		return noEpoch
	}
	return c.Entries[i-1].Epoch
}

// StartOf returns the start offset of an epoch and reports whether the epoch is known.
func (c *Cache) StartOf(epoch record.LeaderEpoch) (record.Offset, bool) {
	for _, e := range c.Entries {
		if e.Epoch == epoch {
			return e.Start, true
		}
	}
	return noOffset, false
}

// TruncateEnd drops the epochs that start at or after the new log end offset.
func (c *Cache) TruncateEnd(end record.Offset) {
	if n := c.countBelow(end); n < len(c.Entries) {
		c.Entries = slices.Clone(c.Entries[:n])
	}
}

// TruncateStart drops the epochs that end before the new log start offset, and moves the start of the epoch that
// contains it.
func (c *Cache) TruncateStart(start record.Offset) {
	i := sort.Search(len(c.Entries), func(i int) bool { return c.Entries[i].Start > start })
	if i == 0 || i == 1 && c.Entries[0].Start == start {
		return
	}
	c.Entries = slices.Clone(c.Entries[i-1:])
	c.Entries[0].Start = start
}

// Clear removes all entries.
func (c *Cache) Clear() { c.Entries = nil }
