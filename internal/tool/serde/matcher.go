package serde

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strconv"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// Query selects records by their contents. A record must satisfy each field that is not empty.
type Query struct {
	// Keys has the alternatives for the key. Each matches those bytes, a key that is decoded to that text or JSON, and, if it is an
	// integer, the output of Kafka's IntegerSerializer and LongSerializer.
	Keys   []string
	Search string // text that the key, the value or a header contains, in any case
	Filter string // see records.ParseFilter
}

// IsEmpty reports whether every record satisfies the query.
func (q Query) IsEmpty() bool { return len(q.Keys) == 0 && q.Search == "" && q.Filter == "" }

// Matcher applies a Query to stored records. It is safe for concurrent use.
type Matcher struct {
	deserializer Deserializer // skips the parts of a record that the query does not read
	keys         []string
	storedKeys   map[string]bool // the bytes that match without decoding
	search       []byte          // in lower case
	filter       *records.Filter
}

// NewMatcher returns a Matcher that decodes records like d. It fails like records.ParseFilter.
func NewMatcher(q Query, d Deserializer) (*Matcher, error) {
	filter, err := records.ParseFilter(q.Filter)
	if err != nil {
		return nil, err
	}
	d.KeepsOriginal = false
	if q.Search == "" && !filter.ReadsKey() && len(q.Keys) == 0 {
		d.Key = None
	}
	if q.Search == "" && !filter.ReadsValue() {
		d.Value = None
	}
	m := &Matcher{deserializer: d, keys: q.Keys, storedKeys: map[string]bool{}, search: bytes.ToLower([]byte(q.Search)), filter: filter}
	for _, key := range q.Keys {
		m.storedKeys[key] = true
		if n, err := strconv.ParseInt(key, 10, 64); err == nil {
			m.storedKeys[string(binary.BigEndian.AppendUint64(nil, uint64(n)))] = true
			if n == int64(int32(n)) {
				m.storedKeys[string(binary.BigEndian.AppendUint32(nil, uint32(n)))] = true
			}
		}
	}
	return m, nil
}

// Verdict is the result of Matcher.Match.
type Verdict struct {
	IsMatch bool
	// DecodeErr is why a key or a value was examined as it is stored. An unknown schema ID does not count, because binary data may
	// start with a zero byte by chance.
	DecodeErr error
	// LacksSchema means that a key or a value starts like Confluent's wire format, but no registry has its schema.
	LacksSchema bool
}

// Match examines a record. ctx bounds the wait for a schema, and limit the filter's work. It fails like records.Filter.Match.
func (m *Matcher) Match(ctx, limit context.Context, stored *records.Record) (v Verdict, err error) {
	decoded := stored
	if m.deserializer.MayDecode(stored) { // Decode would copy the record to the heap
		decoded = new(m.deserializer.Decode(ctx, stored))
		v.DecodeErr = cmp.Or(FailureOf(decoded.KeyDecoding), FailureOf(decoded.ValueDecoding))
		v.LacksSchema = v.DecodeErr == nil &&
			(lacksSchema(m.deserializer.Key, decoded.Key) || lacksSchema(m.deserializer.Value, decoded.Value))
	}
	if m.hasKey(stored, decoded) {
		v.IsMatch, err = m.filter.Match(limit, decoded)
		v.IsMatch = v.IsMatch && m.containsSearch(stored, decoded)
	}
	return v, err
}

// FailureOf returns the error of a decoding, unless that is an unknown schema ID.
func FailureOf(decoding records.Decoding) error {
	if errors.Is(decoding.Err, schemaregistry.ErrUnknownSchema) {
		return nil
	}
	return decoding.Err
}

func lacksSchema(format Format, afterDecoding []byte) bool {
	return format != None && schemaregistry.HasHeader(afterDecoding)
}

func (m *Matcher) hasKey(stored, decoded *records.Record) bool {
	switch {
	case len(m.keys) == 0:
		return true
	case stored.Key == nil:
		return false
	}
	return m.storedKeys[string(stored.Key)] || decoded.KeyDecoding.Format != "" &&
		slices.ContainsFunc(m.keys, func(key string) bool { return records.EqualsJSON(decoded.Key, key) })
}

// containsSearch reports whether a record has the search text in its key, its value or a header, as stored or as decoded.
func (m *Matcher) containsSearch(stored, decoded *records.Record) bool {
	if len(m.search) == 0 {
		return true
	}
	contains := func(data []byte) bool { return records.ContainsText(data, m.search) }
	found := contains(stored.Key) || contains(stored.Value) ||
		decoded.KeyDecoding.Format != "" && contains(decoded.Key) ||
		decoded.ValueDecoding.Format != "" && contains(decoded.Value)
	_ = stored.EachHeader(func(key, value []byte) { // the error is reported if the record is shown
		found = found || contains(key) || contains(value)
	})
	return found
}
