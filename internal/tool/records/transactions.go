package records

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Limits on the search for the markers of the transactions above the last stable offset.
const (
	markerSearchBytes = 4 << 20
	markerSearchTime  = time.Second
)

// TransactionState is the outcome of a record's transaction when the record was read. It is empty for a record outside
// a transaction. Only pages and tails set it.
type TransactionState string

// The states of a transaction.
const (
	TransactionCommitted TransactionState = "committed"
	TransactionAborted   TransactionState = "aborted"
	TransactionOpen      TransactionState = "open"
	// TransactionUnknown means that the record is above the last stable offset, where brokers do not list aborted
	// transactions, and that the search for its marker reached a limit.
	TransactionUnknown TransactionState = "unknown"
)

// Marker is the control record that ends a producer's transaction in a partition.
type Marker struct {
	Partition  int32            `json:"partition"`
	Offset     int64            `json:"offset"`
	ProducerID int64            `json:"producer_id"`
	Outcome    TransactionState `json:"outcome"` // committed or aborted
}

// readMarker returns the marker that a batch holds, if it is an intact one.
func readMarker(partition int32, b record.Batch) (Marker, bool) {
	if !b.IsControl() || b.CheckCRC() != nil {
		return Marker{}, false
	}
	m, ok, err := record.ReadMarker(b)
	if !ok || err != nil {
		return Marker{}, false
	}
	marker := Marker{partition, int64(b.BaseOffset()), int64(m.ProducerID), TransactionAborted}
	if m.Type == record.Commit {
		marker.Outcome = TransactionCommitted
	}
	return marker, true
}

// noteMarker keeps the marker in a batch, if it is its producer's first.
func (s *partitionScan) noteMarker(b record.Batch) {
	marker, ok := readMarker(s.id, b)
	if _, seen := s.markers[marker.ProducerID]; !ok || seen {
		return
	}
	if s.markers == nil {
		s.markers = map[int64]Marker{}
	}
	s.markers[marker.ProducerID] = marker
}

// markerSearch finds the outcomes of one partition's records.
type markerSearch struct {
	from      int64               // the lowest offset of the records
	undecided map[int64][]*Record // by producer ID
}

// resolveTransactions searches the log for the markers of the page's records in TransactionUnknown. One transaction that
// stays open holds back the last stable offset, while later ones commit and abort. A failure leaves the state unknown.
func (r *scanner) resolveTransactions(ctx context.Context) {
	searches := newMarkerSearches(r.page.Records)
	if len(searches) == 0 {
		return
	}
	var windows []window
	for _, s := range r.scans {
		if search := searches[s.id]; search != nil {
			windows = append(windows, window{OffsetRange: OffsetRange{search.from, s.end}, partition: s.id, leader: s.leader})
		}
	}
	f := windowFetcher{
		wire: r.wire, topic: &r.topic, partitionMaxBytes: int32(max(markerSearchBytes/8/len(windows), 8<<10)),
		maxBytes: r.MaxBytes / 2, stallTimeout: func() time.Duration { return markerSearchTime },
	}
	maxBytes := r.page.Bytes + markerSearchBytes
	deadline := time.Now().Add(markerSearchTime)
	_, _ = f.fetch(ctx, windows, func(in batches) error {
		searches[in.partition].examine(in)
		r.page.Bytes += int64(len(in.records))
		if r.page.Bytes > maxBytes || time.Now().After(deadline) {
			return ErrStop
		}
		return nil
	})
}

// newMarkerSearches returns a search for each partition that has records in TransactionUnknown.
func newMarkerSearches(all []*Record) map[int32]*markerSearch {
	searches := map[int32]*markerSearch{}
	for _, r := range all {
		if r.Transaction != TransactionUnknown {
			continue
		}
		search := searches[r.partition]
		if search == nil {
			search = &markerSearch{from: r.Offset, undecided: map[int64][]*Record{}}
			searches[r.partition] = search
		}
		search.from = min(search.from, r.Offset)
		search.undecided[r.ProducerID] = append(search.undecided[r.ProducerID], r)
	}
	return searches
}

// examine applies the markers among the next batches. At the end of the log, the remaining transactions are open.
func (m *markerSearch) examine(in batches) {
	for rest := in.records; len(rest) > 0; {
		var b record.Batch
		b, rest, _ = record.Next(rest) // the fetcher has checked the framing
		if marker, ok := readMarker(in.partition, b); ok {
			m.apply(marker)
		}
	}
	if in.next < in.end {
		return
	}
	for _, open := range m.undecided {
		for _, r := range open {
			r.Transaction = TransactionOpen
		}
	}
}

// apply gives a marker's outcome to its producer's undecided records before it.
func (m *markerSearch) apply(marker Marker) {
	var later []*Record
	for _, r := range m.undecided[marker.ProducerID] {
		if r.Offset < marker.Offset {
			r.Transaction = marker.Outcome
		} else {
			later = append(later, r)
		}
	}
	m.undecided[marker.ProducerID] = later
}
