package console

import (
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
	undecoded         int64 // see recordList.Undecoded
}

// newSelector validates a selection. The error has status 400. call.attended interrupts the scan.
func (c *Console) newSelector(call *call, in recordSelection) (*selector, error) {
	ctx := call.attended
	if len(in.Search) > maxSearchSize {
		return nil, invalidf("the search text is longer than %d bytes", maxSearchSize)
	}
	deserializer, err := c.newDeserializer(call, in.KeyFormat, in.ValueFormat)
	if err != nil {
		return nil, err
	}
	committed := cmp.Or(in.Committed, new(!c.opt.ReadUncommitted))
	s := &selector{
		Selection:    records.Selection{Topic: in.Topic, Committed: *committed, Interrupt: ctx},
		deserializer: deserializer,
	}
	if in.Partition != nil {
		s.Partitions = []int32{*in.Partition}
	}
	query := serde.Query{Search: in.Search, Filter: in.Filter}
	if query.IsEmpty() {
		return s, nil
	}
	matcher, err := serde.NewMatcher(query, deserializer)
	if err != nil {
		return nil, invalidf("%v", err)
	}
	s.Match = func(limit context.Context, r *records.Record) (bool, error) {
		verdict, err := matcher.Match(ctx, limit, r) // Within limit, a record would be skipped while its schema is loading.
		if err == nil && !verdict.IsMatch && verdict.DecodeErr != nil {
			s.undecoded++
		}
		return verdict.IsMatch, err
	}
	return s, nil
}
