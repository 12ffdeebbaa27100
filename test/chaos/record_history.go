package chaos

import (
	"bytes"
	"math"
	"slices"
	"sync"
)

// Anomaly is a kind of wrong history.
type Anomaly string

const (
	Lost       Anomaly = "lost"       // acknowledged, or served once, and gone
	Duplicated Anomaly = "duplicated" // sent once, there twice
	// at another offset than acknowledged, or out of its producer's order
	Reordered Anomaly = "reordered"
	Changed   Anomaly = "changed" // not the bytes that were sent
	// an offset between start and high watermark without its record
	Hole         Anomaly = "hole"
	Phantom      Anomaly = "phantom"      // never sent, or sent elsewhere
	Inconsistent Anomaly = "inconsistent" // two records acknowledged at one offset
	// a high watermark or log start offset below one seen before
	WentBack Anomaly = "went back"
)

// Violation is one contradiction between a history and what a broker serves.
type Violation struct {
	Kind Anomaly
	Text string
}

func (p Violation) String() string { return string(p.Kind) + ": " + p.Text }

// Stream is a sequence of records sent to one partition by one producer.
type Stream struct {
	id        int32
	to        Partition
	mayRepeat bool    // its producer retries without being idempotent
	sent      []int64 // moments at which each record was sent
}

// ack is an offset a record was acknowledged, or served, at.
type ack struct {
	offset int64
	record RecordID
	at     int64 // moment
}

// partitionHistory is what a history knows of a partition.
type partitionHistory struct {
	acks     []ack
	start    int64 // the largest log start offset seen
	mayStart int64 // the largest that was asked for
	high     int64 // the largest high watermark seen
}

// RecordHistory remembers what was sent, acknowledged and served. Moments are numbers that never
// fall: those of a workload that is crashed in hindsight are the operations of its file system,
// else all are 0.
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
func (l *RecordHistory) NewStream(to Partition, mayRepeat bool) *Stream {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &Stream{id: int32(len(l.streams)), to: to, mayRepeat: mayRepeat}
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

// Send notes that the next n records of a stream are on their way and returns the first.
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

// AskStart notes that a log start offset was asked for, and startAt that it was acknowledged.
func (l *RecordHistory) AskStart(tp Partition, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.partitionLocked(tp)
	a.mayStart = max(a.mayStart, offset)
}

func (l *RecordHistory) StartAt(tp Partition, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.partitionLocked(tp)
	a.start, a.mayStart = max(a.start, offset), max(a.mayStart, offset)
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

// Partitions lists those that something is known of.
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

// EndOfTime is a moment after all others.
const EndOfTime = math.MaxInt64

// Expectation is how to judge a view.
type Expectation struct {
	At        int64 // what was acknowledged until then must be there, what was sent later can't be
	Lossy     bool  // the end of the log may be gone, if nothing before it is
	NoLater   int   // acks that count, if the view was taken while more came in; 0: all
	FreeStart bool  // the log start offset may be any that was asked for
}

// Acked is the number of acknowledgements so far, for judgement.noLater.
func (l *RecordHistory) Acked(tp Partition) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.partitionLocked(tp).acks)
}

// Check compares a view with what it must and may be.
func (l *RecordHistory) Check(tp Partition, v PartitionView, j Expectation) []Violation {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.partitionLocked(tp)
	c := recordCheck{l: l, tp: tp, a: a, v: v, j: j, at: make(map[RecordID]int64, len(v.Records))}
	c.bounds()
	c.served()
	c.acknowledged()
	return c.found
}

// Adopt makes what was served a fact: it must be served ever after.
func (l *RecordHistory) Adopt(tp Partition, v PartitionView) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.partitionLocked(tp)
	a.acks = a.acks[:0]
	for _, s := range v.Records {
		r, _ := s.Read()
		a.acks = append(a.acks, ack{s.Offset, r, 0})
	}
	a.start, a.high = max(a.start, v.Start), max(a.high, v.High)
	a.mayStart = max(a.mayStart, a.start)
}
