package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"unicode"
	"unicode/utf8"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/serde"
)

const (
	// A key or value is truncated to previewBytes in a list, and to detailBytes on its own.
	previewBytes = 256
	detailBytes  = 64 << 10
	headerBytes  = 1 << 10
	maxHeaders   = 200
)

type recordView struct {
	Partition   int32        `json:"partition"`
	Offset      int64        `json:"offset"`
	Timestamp   int64        `json:"timestamp"` // Unix milliseconds
	AppendTime  bool         `json:"append_time"`
	Key         *payload     `json:"key"`   // null for a null key
	Value       *payload     `json:"value"` // null for a tombstone
	HeaderCount int          `json:"header_count"`
	Headers     []headerView `json:"headers,omitempty"` // only for a single record; at most maxHeaders
	// Transaction is committed, aborted, open or unknown, and absent outside a transaction.
	Transaction records.TransactionState `json:"transaction,omitempty"`
	ProducerID  int64                    `json:"producer_id"` // -1 if the producer was not idempotent
}

type headerView struct {
	Key   *payload `json:"key"`
	Value *payload `json:"value"`
}

// payload is a key or a value. Its contents are strings, so that the browser never parses them.
type payload struct {
	Size int `json:"size"` // bytes
	// Format is text, json or binary or, if it was decoded, avro, protobuf, json-schema, msgpack, cbor, int16, int32 or int64.
	Format    string `json:"format"`
	SchemaID  int    `json:"schema_id,omitempty"`
	Text      string `json:"text"`      // the start of the text or of the decoded JSON; empty if binary
	Raw       []byte `json:"raw"`       // the first bytes
	Truncated bool   `json:"truncated"` // Text or Raw is incomplete
	Error     string `json:"error,omitempty"`
}

// newDeserializer parses the names of two formats, each auto by default. The error has status 400.
func (c *Console) newDeserializer(call *call, keyFormat, valueFormat string) (serde.Deserializer, error) {
	key, keyErr := serde.ParseFormat(cmp.Or(keyFormat, string(serde.Auto)))
	value, valueErr := serde.ParseFormat(cmp.Or(valueFormat, string(serde.Auto)))
	if err := cmp.Or(keyErr, valueErr); err != nil {
		return serde.Deserializer{}, invalidf("%v", err)
	}
	return serde.Deserializer{Key: key, Value: value, Registry: c.decoderFor(call.session), MaxBytes: c.sizes.decoded}, nil
}

// newRecordView converts a record for a list or, if detailed is set, for its own page. If the headers are malformed, it
// returns an error together with the rest of the view.
func newRecordView(ctx context.Context, d serde.Deserializer, r *records.Record, detailed bool) (recordView, error) {
	limit := previewBytes
	if detailed {
		limit = detailBytes
	}
	decoded := d.Decode(ctx, r)
	v := recordView{
		Partition: r.Partition(), Offset: r.Offset, Transaction: r.Transaction, ProducerID: r.ProducerID,
		Key:   newPayload(r.Key, decoded.Key, decoded.KeyDecoding, limit),
		Value: newPayload(r.Value, decoded.Value, decoded.ValueDecoding, limit),
	}
	v.Timestamp, v.AppendTime = r.Timestamp()
	err := r.EachHeader(func(key, value []byte) {
		v.HeaderCount++
		if detailed && v.HeaderCount <= maxHeaders {
			v.Headers = append(v.Headers, headerView{Key: newHeaderPayload(key), Value: newHeaderPayload(value)})
		}
	})
	return v, err
}

func newHeaderPayload(data []byte) *payload {
	return newPayload(data, data, records.Decoding{}, headerBytes)
}

// newPayload returns data and its text, which decoding produced, truncated to limit bytes. It returns nil for nil.
func newPayload(data, text []byte, decoding records.Decoding, limit int) *payload {
	if data == nil {
		return nil
	}
	p := &payload{Size: len(data), Format: "binary", Raw: data[:min(len(data), limit)], Truncated: len(data) > limit}
	if errors.Is(decoding.Err, context.DeadlineExceeded) {
		p.Error = "the time limit for decoding was reached"
	} else if serde.FailureOf(decoding) != nil {
		p.Error = client.ErrorText(decoding.Err)
	}
	switch {
	case decoding.Format != "":
		p.Format = decoding.Format
		p.SchemaID = decoding.SchemaID
		if p.Format == "json" { // which here means JSON without a schema
			p.Format = "json-schema"
		}
	case !isText(data):
		return p
	case json.Valid(data):
		p.Format = "json"
	default:
		p.Format = "text"
	}
	p.Text = string(bytes.ToValidUTF8(text[:min(len(text), limit)], nil)) // drops a character that was cut in two
	p.Truncated = p.Truncated || len(text) > limit
	return p
}

// isText reports whether data is UTF-8 without control characters other than white space and ANSI escapes.
func isText(data []byte) bool {
	isBinary := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) && r != '\x1b' }
	return utf8.Valid(data) && !bytes.ContainsFunc(data, isBinary)
}
