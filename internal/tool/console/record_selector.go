package console

import (
	"bytes"
	"cmp"
	"context"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/serde"
)

const maxSearchSize = 256

// recordSelection is the part of a request that selects and decodes records, wherever reading starts.
type recordSelection struct {
	Topic     string `json:"topic"`
	Partition *int32 `json:"partition"` // null selects all
	Search    string `json:"search"`    // text that the key, the value or a header contains, in any case
	Filter    string `json:"filter"`    // see records.ParseFilter
	Committed *bool  `json:"committed"` // null selects the console's isolation level
	// KeyFormat and ValueFormat are names of a serde.Format. The default is auto.
	KeyFormat   string `json:"key_format"`
	ValueFormat string `json:"value_format"`
}

// selector applies a recordSelection during one call.
type selector struct {
	records.Selection // without limits
	deserializer      serde.Deserializer
	search            []byte // in lower case
	filter            *records.Filter
	undecoded         int64 // see recordList.Undecoded
}

// newSelector validates a selection. The error has status 400. call.attended interrupts the scan.
func (c *Console) newSelector(call *call, in recordSelection) (*selector, error) {
	ctx := call.attended
	if len(in.Search) > maxSearchSize {
		return nil, invalidf("the search text is longer than %d bytes", maxSearchSize)
	}
	filter, err := records.ParseFilter(in.Filter)
	if err != nil {
		return nil, invalidf("%v", err)
	}
	deserializer, err := c.newDeserializer(call, in.KeyFormat, in.ValueFormat)
	if err != nil {
		return nil, err
	}
	committed := cmp.Or(in.Committed, new(!c.opt.ReadUncommitted))
	s := &selector{
		Selection:    records.Selection{Topic: in.Topic, Committed: *committed, Interrupt: ctx},
		deserializer: deserializer, search: bytes.ToLower([]byte(in.Search)), filter: filter,
	}
	if in.Partition != nil {
		s.Partitions = []int32{*in.Partition}
	}
	if in.Search != "" || in.Filter != "" {
		d := s.matchingDeserializer()
		s.Match = func(limit context.Context, r *records.Record) (bool, error) {
			decoded := d.Decode(ctx, r) // not within limit, or a record would be skipped while its schema is loading
			return s.match(limit, r, &decoded)
		}
	}
	return s, nil
}

// matchingDeserializer returns a deserializer that skips the parts of a record that matching does not read.
func (s *selector) matchingDeserializer() serde.Deserializer {
	d := s.deserializer
	if len(s.search) == 0 && !s.filter.ReadsKey() {
		d.Key = serde.None
	}
	if len(s.search) == 0 && !s.filter.ReadsValue() {
		d.Value = serde.None
	}
	return d
}

// match reports whether a record passes both the filter and the search. It fails like records.Filter.Match.
func (s *selector) match(ctx context.Context, stored, decoded *records.Record) (bool, error) {
	passes, err := s.filter.Match(ctx, decoded)
	if err != nil {
		return false, err
	}
	if passes && s.containsSearch(stored, decoded) {
		return true, nil
	}
	if hasFailed(decoded.KeyDecoding) || hasFailed(decoded.ValueDecoding) {
		s.undecoded++
	}
	return false, nil
}

// containsSearch reports whether a record has the search text in its key, its value or a header, as stored or as decoded.
func (s *selector) containsSearch(stored, decoded *records.Record) bool {
	if len(s.search) == 0 {
		return true
	}
	contains := func(data []byte) bool { return records.ContainsText(data, s.search) }
	found := contains(stored.Key) || contains(stored.Value) ||
		decoded.KeyDecoding.Format != "" && contains(decoded.Key) ||
		decoded.ValueDecoding.Format != "" && contains(decoded.Value)
	_ = stored.EachHeader(func(key, value []byte) { // the error is reported if the record is shown
		found = found || contains(key) || contains(value)
	})
	return found
}
