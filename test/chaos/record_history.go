package chaos

import (
	"bytes"
	"math"
	"slices"
	"sync"
)

// Anomaly is a kind of consistency violation.
type Anomaly string

const (
	Lost       Anomaly = "lost"       // acknowledged or served earlier, but missing
	Duplicated Anomaly = "duplicated" // sent once, stored twice
	// Reordered means that a record is not at its acknowledged offset or is out of producer order.
	Reordered Anomaly = "reordered"
	Changed   Anomaly = "changed" // not the bytes that were sent
	// Hole means that an offset between the log start offset and the high watermark has no record.
	Hole         Anomaly = "hole"
	Phantom      Anomaly = "phantom"      // never sent, or sent elsewhere
	Inconsistent Anomaly = "inconsistent" // two records acknowledged at one offset
	// Regressed means that the high watermark or log start offset decreased.
	Regressed Anomaly = "went back"
)

// Violation is one contradiction between a history and what a broker serves.
type Violation struct {
	Kind Anomaly
	Text string
}

func (p Violation) String() string { return string(p.Kind) + ": " + p.Text }

// Stream is a sequence of records sent to one partition by one producer.
type Stream struct {
	id           int32
	to           Partition
	mayDuplicate bool    // its producer retries without being idempotent
	sent         []int64 // logical send time of each record
}

// ack is the offset at which a record was acknowledged or served.
type ack struct {
	offset int64
	record RecordID
	at     int64 // logical time
}

// partitionHistory is what a history knows of a partition.
type partitionHistory struct {
	acks           []ack
	start          int64 // the largest log start offset seen
	requestedStart int64 // the largest log start offset requested
	high           int64 // the largest high watermark seen
}

// RecordHistory records what was sent, acknowledged and served. Times are logical and never decrease: workloads
// whose crash point is chosen afterward use the file system's operation count, and all others use 0.
type RecordHistory struct {
	mu          sync.Mutex
	streams     []*Stream
	byPartition map[Partition]*partitionHistory
}

// NewRecordHistory returns an empty history.
func NewRecordHistory() *RecordHistory {
	return &RecordHistory{byPartition: make(map[Partition]*partitionHistory)}
}

// NewStream begins a stream.
func (l *RecordHistory) NewStream(to Partition, mayDuplicate bool) *Stream {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &Stream{id: int32(len(l.streams)), to: to, mayDuplicate: mayDuplicate}
	l.streams = append(l.streams, s)
	l.partitionLocked(to)
	return s
}

func (l *RecordHistory) partitionLocked(tp Partition) *partitionHistory {
	a := l.byPartition[tp]
	if a == nil {
		a = &partitionHistory{}
		l.byPartition[tp] = a
	}
	return a
}

// Send records that the next n records of s are in flight and returns the ID of the first.
func (l *RecordHistory) Send(s *Stream, n int, at int64) RecordID {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := RecordID{s.id, int32(len(s.sent))}
	for range n {
		s.sent = append(s.sent, at)
	}
	return first
}

// Acknowledge notes that n records from first on were acknowledged at consecutive offsets.
func (l *RecordHistory) Acknowledge(to Partition, first RecordID, n int, offset, at int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.partitionLocked(to)
	for i := range n {
		a.acks = append(a.acks, ack{
			offset + int64(i),
			RecordID{first.Stream, first.Number + int32(i)},
			at,
		})
	}
}

// RequestLogStart records that a DeleteRecords request for offset was sent.
func (l *RecordHistory) RequestLogStart(tp Partition, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.partitionLocked(tp)
	a.requestedStart = max(a.requestedStart, offset)
}

// ConfirmLogStart records that the broker acknowledged offset as the log start offset.
func (l *RecordHistory) ConfirmLogStart(tp Partition, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.partitionLocked(tp)
	a.start, a.requestedStart = max(a.start, offset), max(a.requestedStart, offset)
}

// Forget drops what is known of a topic that is being deleted.
func (l *RecordHistory) Forget(topic string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for tp := range l.byPartition {
		if tp.Topic == topic {
			delete(l.byPartition, tp)
		}
	}
	for _, s := range l.streams {
		if s.to.Topic == topic {
			s.to, s.sent = Partition{}, nil
		}
	}
}

// Partitions returns the partitions in the history, sorted.
func (l *RecordHistory) Partitions() []Partition {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []Partition
	for tp := range l.byPartition {
		out = append(out, tp)
	}
	slices.SortFunc(out, func(a, b Partition) int {
		if a.Topic != b.Topic {
			return bytes.Compare([]byte(a.Topic), []byte(b.Topic))
		}
		return int(a.Index - b.Index)
	})
	return out
}

// EndOfTime is a logical time after all others.
const EndOfTime = math.MaxInt64

// Expectation controls how Check validates a view.
type Expectation struct {
	At                   int64 // records acknowledged by then must be present; records sent later must not
	Lossy                bool  // a suffix of the log may be missing
	AckLimit             int   // number of acks to check if more arrived while reading; 0 means all
	AllowStartRegression bool  // the log start offset may be any that was requested
}

// Acked returns the number of acknowledgements so far, for Expectation.AckLimit.
func (l *RecordHistory) Acked(tp Partition) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.partitionLocked(tp).acks)
}

// Check validates a view against the history.
func (l *RecordHistory) Check(tp Partition, v PartitionView, expect Expectation) []Violation {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.partitionLocked(tp)
	c := recordCheck{history: l, tp: tp, partition: a, v: v, expect: expect, at: make(map[RecordID]int64, len(v.Records))}
	c.checkBounds()
	c.checkServed()
	c.checkAcknowledged()
	return c.found
}

// Adopt treats the records in v as acknowledged, so later views must contain them.
func (l *RecordHistory) Adopt(tp Partition, v PartitionView) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.partitionLocked(tp)
	a.acks = a.acks[:0]
	for _, s := range v.Records {
		r, _ := s.Identify()
		a.acks = append(a.acks, ack{s.Offset, r, 0})
	}
	a.start, a.high = max(a.start, v.Start), max(a.high, v.High)
	a.requestedStart = max(a.requestedStart, a.start)
}
