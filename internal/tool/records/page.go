package records

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// pageLookupRetries outlasts a leader election or the creation of a topic, and takes 750 ms while a broker is down.
const pageLookupRetries = 4

// OffsetRange is the half-open range [From, To).
type OffsetRange struct{ From, To int64 }

// Selection is what pages and tails have in common: which records to return, and how much work to spend on them.
type Selection struct {
	Topic      string
	Partitions []int32 // nil selects all
	Committed  bool    // skip records of open and aborted transactions
	Limit      int     // maximum number of records; must be positive
	// Match selects records; nil matches all. It may fail only with the error of its context, which ends with the scan's time.
	Match func(context.Context, *Record) (bool, error)
	// Interrupt, if not nil, fails the scan with its error. Unlike the context of the call, it lets a request to a broker
	// finish, because canceling one closes a connection that others may be using.
	Interrupt context.Context
	// MaxBytes and MaxTime end a scan that has made progress. MaxBytes counts fetched and decompressed bytes, and may be
	// exceeded by one fetch response and one decompressed batch. MaxTime may be exceeded by one fetch. Finding the
	// outcomes of transactions takes up to a second and 4 MiB more.
	MaxBytes int64
	MaxTime  time.Duration
}

// PageQuery selects one page of a topic's records.
type PageQuery struct {
	Selection
	// Start is where to begin. AtLatest reads backward from the end of the log; any other position reads forward. An
	// offset outside a partition's log is clamped to it.
	Start Start
	// Remaining, if not nil, holds the only offsets to read. An earlier page's Remaining continues that page.
	Remaining map[int32]OffsetRange
}

// Page is the result of ReadPage.
type Page struct {
	// Records are in offset order within a partition, descending if read backward. Partitions are merged by timestamp.
	Records []*Record
	// Remaining holds the offsets that later pages must cover. It is empty on the last page. It lacks the partitions that
	// were unavailable when the first page began.
	Remaining    map[int32]OffsetRange
	Unavailable  map[int32]error // why partitions were not read, or not completely; the text names no partition
	Scanned      int64           // records examined
	Bytes        int64           // as counted for MaxBytes
	LimitReached bool            // MaxBytes or MaxTime ended the scan
	Warnings     []string        // about batches that cannot be decoded
}

// ReadPage reads a bounded number of records without joining a group. Following Remaining until it is empty returns
// each matching record exactly once, except for those that Unavailable and Warnings report.
//
// A partition whose leader is absent, fails or hangs delays the others by a second or two. ReadPage fails with
// kerr.UnknownTopicOrPartition for a missing topic or partition, if a broker rejects the user's credentials or
// permissions, if no broker returns metadata, if it has made no progress five seconds after MaxTime, and with the error
// of ctx or of Interrupt.
func ReadPage(ctx context.Context, adm client.Client, q PageQuery) (*Page, error) {
	l := q.newLookup(adm, pageLookupRetries)
	if q.Remaining == nil && !q.Start.Absolute && q.Start.At >= 0 {
		l.timestamp = &q.Start.At
	}
	topic, err := l.run(ctx)
	if err != nil {
		return nil, err
	}
	s := newScanner(adm, q.Selection, topic, q.Start == Start{At: client.AtLatest})
	for _, p := range topic.partitions {
		rest, continues := q.Remaining[p.id]
		switch {
		case continues:
			s.addRange(p, rest)
		case q.Remaining == nil:
			s.addRange(p, q.firstRange(p))
		}
	}
	return s.run(ctx)
}

func (s *Selection) newLookup(adm client.Client, retries int) *lookup {
	return &lookup{wire: adm.Wire, topic: s.Topic, partitions: s.Partitions, committed: s.Committed, retries: retries}
}

// firstRange returns the offsets of a partition that all pages together cover.
func (q *PageQuery) firstRange(p partitionState) OffsetRange {
	switch {
	case p.err != nil:
		return OffsetRange{}
	case q.Start.Absolute:
		return OffsetRange{q.Start.At, p.end}
	case q.Start.At < 0: // the oldest or the newest
		return OffsetRange{p.start, p.end}
	case p.atTime < 0:
		return OffsetRange{}
	}
	return OffsetRange{p.atTime, p.end}
}
