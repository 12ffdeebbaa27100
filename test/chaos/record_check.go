package chaos

import (
	"fmt"
)

type recordCheck struct {
	l     *RecordHistory
	tp    Partition
	a     *partitionHistory
	v     PartitionView
	j     Expectation
	at    map[RecordID]int64 // where each record was served first
	found []Violation
}

// maxViolations is how many are worth reading.
const maxViolations = 20

func (c *recordCheck) add(kind Anomaly, format string, args ...any) {
	if len(c.found) < maxViolations {
		c.found = append(c.found, Violation{kind, c.tp.String() + ": " + fmt.Sprintf(format,
			args...)})
	}
}

func (c *recordCheck) bounds() {
	v := c.v
	if v.High < v.Start || v.Start < 0 {
		c.add(Hole, "log start %d, high watermark %d", v.Start, v.High)
	}
	if v.High < c.a.high && !c.j.Lossy {
		c.add(WentBack, "high watermark %d was %d", v.High, c.a.high)
	}
	if v.Start < c.a.start && !c.j.FreeStart {
		c.add(WentBack, "log start %d was %d", v.Start, c.a.start)
	}
	if v.Start > c.a.mayStart {
		c.add(Lost, "log start %d, at most %d was asked for", v.Start, c.a.mayStart)
	}
}

// served judges the records one after the other.
func (c *recordCheck) served() {
	next := c.v.Start
	last := make(map[int32]int32)
	for _, s := range c.v.Records {
		if s.Offset < c.v.Start { // the rest of a batch that deleting records cut into
			continue
		}
		if s.Offset != next {
			c.add(Hole, "offset %d follows %d", s.Offset, next-1)
		}
		next = s.Offset + 1
		r, whole := s.Read()
		if !whole {
			c.add(Changed, "offset %d: %d bytes are not those of record %d/%d", s.Offset,
				len(s.Value), r.Stream, r.Number)
			continue
		}
		if !c.wasSent(r) {
			c.add(Phantom, "offset %d holds record %d/%d, which was not sent to it", s.Offset,
				r.Stream, r.Number)
			continue
		}
		if first, twice := c.at[r]; twice {
			if !c.l.streams[r.Stream].mayRepeat {
				c.add(Duplicated, "record %d/%d at offsets %d and %d", r.Stream, r.Number, first,
					s.Offset)
			}
			continue
		}
		c.at[r] = s.Offset
		if before, ok := last[r.Stream]; ok && r.Number < before &&
			!c.l.streams[r.Stream].mayRepeat {
			c.add(Reordered, "offset %d: record %d/%d after %d", s.Offset, r.Stream, r.Number,
				before)
		}
		last[r.Stream] = r.Number
	}
	if next < c.v.High {
		c.add(Hole, "records end at offset %d, the high watermark is %d", next, c.v.High)
	}
}

func (c *recordCheck) wasSent(r RecordID) bool {
	if int(r.Stream) >= len(c.l.streams) || r.Stream < 0 || r.Number < 0 {
		return false
	}
	s := c.l.streams[r.Stream]
	return s.to == c.tp && int(r.Number) < len(s.sent) && s.sent[r.Number] <= c.j.At
}

// acknowledged looks for every record that must be there.
func (c *recordCheck) acknowledged() {
	acks := c.a.acks
	if c.j.NoLater > 0 {
		acks = acks[:c.j.NoLater]
	}
	owner := make(map[int64]RecordID, len(acks))
	served := make(map[int64]RecordID, len(c.v.Records))
	for _, s := range c.v.Records {
		if r, whole := s.Read(); whole {
			served[s.Offset] = r
		}
	}
	for _, k := range acks {
		if k.at > c.j.At {
			continue
		}
		if other, taken := owner[k.offset]; taken && other != k.record {
			c.add(Inconsistent, "records %v and %v were both acknowledged at offset %d", other,
				k.record, k.offset)
		}
		owner[k.offset] = k.record
		if k.offset < c.v.Start || c.j.Lossy && k.offset >= c.v.High ||
			served[k.offset] == k.record {
			continue
		}
		if elsewhere, there := c.at[k.record]; there {
			c.add(Reordered, "record %v, acknowledged at offset %d, is at %d", k.record, k.offset,
				elsewhere)
		} else {
			c.add(Lost, "record %v, acknowledged at offset %d (log is %d to %d)", k.record,
				k.offset, c.v.Start, c.v.High)
		}
	}
}
