package chaos

import (
	"fmt"
)

type recordCheck struct {
	history   *RecordHistory
	tp        Partition
	partition *partitionHistory
	v         PartitionView
	expect    Expectation
	at        map[RecordID]int64 // where each record was served first
	found     []Violation
}

// maxViolations limits the number of reported violations.
const maxViolations = 20

func (c *recordCheck) add(kind Anomaly, format string, args ...any) {
	if len(c.found) < maxViolations {
		c.found = append(c.found, Violation{kind, c.tp.String() + ": " + fmt.Sprintf(format,
			args...)})
	}
}

func (c *recordCheck) checkBounds() {
	v := c.v
	if v.High < v.Start || v.Start < 0 {
		c.add(Hole, "log start %d, high watermark %d", v.Start, v.High)
	}
	if v.High < c.partition.high && !c.expect.Lossy {
		c.add(Regressed, "high watermark %d was %d", v.High, c.partition.high)
	}
	if v.Start < c.partition.start && !c.expect.AllowStartRegression {
		c.add(Regressed, "log start %d was %d", v.Start, c.partition.start)
	}
	if v.Start > c.partition.requestedStart {
		c.add(Lost, "log start offset is %d, but deletion was requested only up to %d", v.Start, c.partition.requestedStart)
	}
}

// checkServed validates the served records in order.
func (c *recordCheck) checkServed() {
	next := c.v.Start
	last := make(map[int32]int32)
	for _, s := range c.v.Records {
		if s.Offset < c.v.Start { // start of a batch that straddles the log start offset
			continue
		}
		if s.Offset != next {
			c.add(Hole, "offset %d follows %d", s.Offset, next-1)
		}
		next = s.Offset + 1
		r, intact := s.Identify()
		if !intact {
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
			if !c.history.streams[r.Stream].mayDuplicate {
				c.add(Duplicated, "record %d/%d at offsets %d and %d", r.Stream, r.Number, first,
					s.Offset)
			}
			continue
		}
		c.at[r] = s.Offset
		if before, ok := last[r.Stream]; ok && r.Number < before &&
			!c.history.streams[r.Stream].mayDuplicate {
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
	if int(r.Stream) >= len(c.history.streams) || r.Stream < 0 || r.Number < 0 {
		return false
	}
	s := c.history.streams[r.Stream]
	return s.to == c.tp && int(r.Number) < len(s.sent) && s.sent[r.Number] <= c.expect.At
}

// checkAcknowledged verifies that every acknowledged record is served at its offset.
func (c *recordCheck) checkAcknowledged() {
	acks := c.partition.acks
	if c.expect.AckLimit > 0 {
		acks = acks[:c.expect.AckLimit]
	}
	owner := make(map[int64]RecordID, len(acks))
	served := make(map[int64]RecordID, len(c.v.Records))
	for _, s := range c.v.Records {
		if r, intact := s.Identify(); intact {
			served[s.Offset] = r
		}
	}
	for _, k := range acks {
		if k.at > c.expect.At {
			continue
		}
		if other, taken := owner[k.offset]; taken && other != k.record {
			c.add(Inconsistent, "records %v and %v were both acknowledged at offset %d", other,
				k.record, k.offset)
		}
		owner[k.offset] = k.record
		if k.offset < c.v.Start || c.expect.Lossy && k.offset >= c.v.High ||
			served[k.offset] == k.record {
			continue
		}
		if elsewhere, ok := c.at[k.record]; ok {
			c.add(Reordered, "record %v, acknowledged at offset %d, is at %d", k.record, k.offset,
				elsewhere)
		} else {
			c.add(Lost, "record %v, acknowledged at offset %d (log is %d to %d)", k.record,
				k.offset, c.v.Start, c.v.High)
		}
	}
}
