package console

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

const (
	// One call scans at most this much. The user continues from where it stopped.
	maxScanBytes = 32 << 20
	maxScanTime  = 5 * time.Second

	pageRecords   = 50
	maxExported   = 10_000
	maxSearchSize = 256
	// maxFileBytes bounds a JSON download, which may be many times as large as its records.
	maxFileBytes = 96 << 20

	// A key or value is truncated to previewBytes in a list, and to detailBytes on its own.
	previewBytes = 256
	detailBytes  = 64 << 10
	headerBytes  = 1 << 10
	maxHeaders   = 200
)

// recordQuery is the body of the calls that read or export records.
type recordQuery struct {
	Topic     string `json:"topic"`
	Partition *int32 `json:"partition"` // null selects all
	From      string `json:"from"`      // newest, oldest, offset or time
	At        int64  `json:"at,string"` // the offset, or Unix milliseconds
	Search    string `json:"search"`    // text that the key, the value or a header contains, in any case
	Committed bool   `json:"committed"`
	Next      string `json:"next"`  // recordPage.Next of the previous page
	After     string `json:"after"` // recordPage.End of the previous poll of a live tail
}

// recordPage is one page of records.
type recordPage struct {
	Records []recordView `json:"records"`
	// Next and End are opaque cursors for recordQuery. Next is empty on the last page.
	Next         string   `json:"next"`
	End          string   `json:"end"`
	Unread       int64    `json:"unread"` // offsets that later pages cover
	Scanned      int64    `json:"scanned"`
	LimitReached bool     `json:"limit_reached"` // the scan reached a limit
	Warnings     []string `json:"warnings"`
}

type recordView struct {
	Partition   int32        `json:"partition"`
	Offset      int64        `json:"offset"`
	Timestamp   int64        `json:"timestamp"` // Unix milliseconds
	AppendTime  bool         `json:"append_time"`
	Key         *payload     `json:"key"`   // null for a null key
	Value       *payload     `json:"value"` // null for a tombstone
	HeaderCount int          `json:"header_count"`
	Headers     []headerView `json:"headers,omitempty"` // only for a single record; at most maxHeaders
}

type headerView struct {
	Key   *payload `json:"key"`
	Value *payload `json:"value"`
}

// payload is a key or a value. Its contents are strings, so that the browser never parses them.
type payload struct {
	Size int `json:"size"` // bytes
	// Format is text, json or binary or, if the schema registry decoded it, avro, protobuf or json-schema.
	Format    string `json:"format"`
	SchemaID  int    `json:"schema_id,omitempty"`
	Text      string `json:"text"`      // the start of the text or of the decoded JSON; empty if binary
	Raw       []byte `json:"raw"`       // the first bytes
	Truncated bool   `json:"truncated"` // Text or Raw is incomplete
	Error     string `json:"error,omitempty"`
}

// newPayload returns data truncated to limit bytes, or nil for nil. registry may be nil.
func newPayload(ctx context.Context, registry *schemaregistry.Decoder, data []byte, limit int) *payload {
	if data == nil {
		return nil
	}
	p := &payload{Size: len(data), Format: "binary", Raw: data[:min(len(data), limit)], Truncated: len(data) > limit}
	text := data
	switch decoded, err := decodeWithSchema(ctx, registry, data); {
	case err == nil:
		p.Format = decoded.Format
		p.SchemaID = decoded.SchemaID
		text = decoded.JSON
		if p.Format == "json" { // which here means JSON without a schema
			p.Format = "json-schema"
		}
	case !errors.Is(err, schemaregistry.ErrNotEncoded):
		p.Error = client.ErrorText(err)
		return p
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

// decodeWithSchema decodes data with its schema. It returns schemaregistry.ErrNotEncoded if there is no registry, or if
// data does not start with the magic byte 0 of Confluent's wire format.
func decodeWithSchema(ctx context.Context, registry *schemaregistry.Decoder, data []byte) (schemaregistry.Value, error) {
	if registry == nil || len(data) == 0 || data[0] != 0 {
		return schemaregistry.Value{}, schemaregistry.ErrNotEncoded
	}
	if ctx.Err() != nil { // decoding with a cached schema does not check ctx
		return schemaregistry.Value{}, errors.New("the time limit for decoding was reached")
	}
	return registry.Decode(ctx, data)
}

// isText reports whether data is UTF-8 without control characters other than white space and ANSI escapes.
func isText(data []byte) bool {
	isBinary := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) && r != '\x1b' }
	return utf8.Valid(data) && !bytes.ContainsFunc(data, isBinary)
}

// newRecordView converts a record for a list or, if detailed is set, for its own page. If the headers are malformed, it
// returns an error together with the rest of the view.
func (c *Console) newRecordView(ctx context.Context, r *records.Record, detailed bool) (recordView, error) {
	limit := previewBytes
	if detailed {
		limit = detailBytes
	}
	v := recordView{
		Partition: r.Partition(), Offset: r.Offset,
		Key: newPayload(ctx, c.opt.Registry, r.Key, limit), Value: newPayload(ctx, c.opt.Registry, r.Value, limit),
	}
	v.Timestamp, v.AppendTime = r.Timestamp()
	err := r.EachHeader(func(key, value []byte) {
		v.HeaderCount++
		if detailed && v.HeaderCount <= maxHeaders {
			v.Headers = append(v.Headers, headerView{
				Key: newPayload(ctx, nil, key, headerBytes), Value: newPayload(ctx, nil, value, headerBytes),
			})
		}
	})
	return v, err
}

// newMatcher returns a filter for the records that contain text in their key, their value or a header, as stored or
// as decoded.
func (c *Console) newMatcher(ctx context.Context, text string) func(*records.Record) bool {
	lower := bytes.ToLower([]byte(text))
	contains := func(data []byte) bool { return bytes.Contains(bytes.ToLower(data), lower) }
	containsDecoded := func(data []byte) bool {
		decoded, err := decodeWithSchema(ctx, c.opt.Registry, data)
		return err == nil && contains(decoded.JSON)
	}
	return func(r *records.Record) bool {
		found := contains(r.Key) || contains(r.Value) || containsDecoded(r.Key) || containsDecoded(r.Value)
		_ = r.EachHeader(func(key, value []byte) { found = found || contains(key) || contains(value) }) // reported if shown
		return found
	}
}

// parseQuery validates and converts the body of a call.
func (c *Console) parseQuery(ctx context.Context, in recordQuery, limit int) (q records.PageQuery, err error) {
	start, ok := map[string]records.Start{
		"newest": {At: client.AtLatest}, "oldest": {At: client.AtEarliest},
		"offset": {At: in.At, Absolute: true}, "time": {At: in.At},
	}[in.From]
	switch {
	case !ok:
		return q, invalidf("unknown start position %q", in.From)
	case in.At < 0:
		return q, invalidf("the offset or time must not be negative")
	case len(in.Search) > maxSearchSize:
		return q, invalidf("the search text is longer than %d bytes", maxSearchSize)
	}
	q = records.PageQuery{Topic: in.Topic, Start: start, Committed: in.Committed, Limit: limit}
	if in.Partition != nil {
		q.Partitions = []int32{*in.Partition}
	}
	if in.Search != "" {
		q.Match = c.newMatcher(ctx, in.Search)
	}
	err = errors.Join(decodeCursor(in.Next, &q.Remaining), decodeCursor(in.After, &q.After))
	return q, err
}

// encodeCursor encodes the position of a scan. The browser keeps it, so the console has no state per scan. It need not
// be signed, because it only selects offsets that are read with the user's own permissions.
func encodeCursor(v any) string {
	text, _ := json.Marshal(v) // maps of integers
	return string(text)
}

// decodeCursor is the inverse of encodeCursor. An empty cursor leaves v unchanged.
func decodeCursor(text string, v any) error {
	if text == "" {
		return nil
	}
	return decodeJSON([]byte(text), v)
}

// readPage reads records within the limits of one call. All calls together are limited to scanBytesPerSec.
func (c *Console) readPage(ctx context.Context, call *call, q records.PageQuery) (*records.Page, error) {
	for delay := c.scanRate.Delay(); delay > 0; delay = c.scanRate.Delay() {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return nil, errBusy
		}
	}
	q.MaxBytes = maxScanBytes
	q.MaxTime = maxScanTime
	page, err := records.ReadPage(ctx, call.adm, q)
	if err == nil {
		c.scanRate.Record(int(page.Bytes))
	}
	return page, err
}

// readRecords returns one page of a topic's records, or the new records of a live tail.
func (c *Console) readRecords(ctx context.Context, call *call, in recordQuery) (*recordPage, error) {
	q, err := c.parseQuery(ctx, in, pageRecords)
	if err != nil {
		return nil, err
	}
	page, err := c.readPage(ctx, call, q)
	if err != nil {
		return nil, err
	}
	out := &recordPage{Scanned: page.Scanned, LimitReached: page.LimitReached, Warnings: page.Warnings}
	// Keep the position of a partition that is offline, so that a live tail resumes there.
	for partition, end := range q.After {
		if _, known := page.Ends[partition]; !known {
			page.Ends[partition] = end
		}
	}
	out.End = encodeCursor(page.Ends)
	for _, r := range page.Remaining {
		out.Unread += r.To - r.From
	}
	if out.Unread > 0 {
		out.Next = encodeCursor(page.Remaining)
	}
	// Decoding has its own time limit. After it, the remaining records are shown undecoded.
	ctx, cancel := context.WithTimeout(ctx, maxScanTime)
	defer cancel()
	for _, r := range page.Records {
		view, err := c.newRecordView(ctx, r, false)
		out.Records = append(out.Records, view)
		if err != nil {
			out.Warnings = append(out.Warnings, err.Error())
		}
	}
	return out, nil
}

var errTooLargeForJSON = invalidf("the record is too large for JSON: download its key and value, or use `jocko consume`")

// exportRecords returns records in the lossless format of `jocko consume --format json`.
func (c *Console) exportRecords(ctx context.Context, call *call, in recordQuery) (*attachment, error) {
	q, err := c.parseQuery(ctx, in, maxExported)
	if err != nil {
		return nil, err
	}
	page, err := c.readPage(ctx, call, q)
	if err != nil {
		return nil, err
	}
	file := &attachment{name: q.Topic + ".jsonl", incomplete: len(page.Remaining)+len(page.Warnings) > 0}
	size := 0
	for i, r := range page.Records {
		size += r.EstimateJSONSize()
		if size <= maxFileBytes {
			continue
		}
		if i == 0 {
			return nil, errTooLargeForJSON
		}
		page.Records = page.Records[:i]
		file.incomplete = true
		break
	}
	if q.Start == (records.Start{At: client.AtLatest}) {
		slices.Reverse(page.Records) // so that producing the file keeps the order
	}
	for _, r := range page.Records {
		if file.data, err = records.AppendJSON(file.data, r); err != nil {
			return nil, err
		}
	}
	return file, nil
}

// readRecord returns the record that the parameters topic, partition and offset name.
func (c *Console) readRecord(ctx context.Context, call *call) (*records.Record, error) {
	partition, err1 := strconv.ParseInt(call.param("partition"), 10, 32)
	offset, err2 := strconv.ParseInt(call.param("offset"), 10, 64)
	if err1 != nil || err2 != nil {
		return nil, invalidf("the partition and the offset must be numbers")
	}
	id := int32(partition)
	page, err := c.readPage(ctx, call, records.PageQuery{
		Topic: call.param("topic"), Partitions: []int32{id}, Limit: 1,
		Remaining: map[int32]records.OffsetRange{id: {From: offset, To: offset + 1}},
	})
	switch {
	case err != nil:
		return nil, err
	case len(page.Warnings) > 0:
		return nil, errors.New(page.Warnings[0])
	case len(page.Records) == 0:
		return nil, statusErrorf(http.StatusNotFound, "partition %d has no record at offset %d", id, offset)
	}
	return page.Records[0], nil
}

func (c *Console) describeRecord(ctx context.Context, call *call) (*recordView, error) {
	r, err := c.readRecord(ctx, call)
	if err != nil {
		return nil, err
	}
	view, err := c.newRecordView(ctx, r, true)
	return &view, err
}

// downloadRecord returns a record's whole key or value, as the parameter part selects, or else the record as JSON.
func (c *Console) downloadRecord(ctx context.Context, call *call) (*attachment, error) {
	r, err := c.readRecord(ctx, call)
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("%s-%d-%d", call.param("topic"), r.Partition(), r.Offset)
	switch call.param("part") {
	case "key":
		return &attachment{name: name + "-key.bin", data: r.Key}, nil
	case "value":
		return &attachment{name: name + "-value.bin", data: r.Value}, nil
	}
	if r.EstimateJSONSize() > maxFileBytes {
		return nil, errTooLargeForJSON
	}
	data, err := records.AppendJSON(nil, r)
	return &attachment{name: name + ".json", data: data}, err
}

type newRecord struct {
	Topic     string          `json:"topic"`
	Partition *int32          `json:"partition"` // null selects one by key, as Kafka's producer does
	Record    json.RawMessage `json:"record"`    // as for `jocko produce --format json`
}

type recordPosition struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
}

// produceRecord sends one record. It uses a client of its own, so that no record is still being retried afterwards.
func produceRecord(ctx context.Context, c *call, in newRecord) (*recordPosition, error) {
	if err := checkNotInternal(in.Topic); err != nil {
		return nil, err
	}
	r, err := records.ParseRecord(in.Record)
	if err != nil {
		return nil, invalidf("%v", err)
	}
	r.Topic = in.Topic
	partitioner := kgo.StickyKeyPartitioner(nil)
	var only []int32 // the partition that must exist, if one is selected
	if in.Partition != nil {
		r.Partition = *in.Partition
		partitioner = kgo.ManualPartitioner()
		only = []int32{*in.Partition}
	}
	if _, _, err := client.LookupTopic(ctx, c.adm, in.Topic, only); err != nil {
		return nil, err
	}
	producer, err := c.session.connect(ctx, kgo.RecordPartitioner(partitioner), kgo.ProducerBatchMaxBytes(2*maxBodyBytes),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.AllowIdempotentProduceCancellation())
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	if err := producer.Wire.ProduceSync(ctx, r).FirstErr(); err != nil {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("the record may or may not have been written: %w", err)
		}
		return nil, err
	}
	return &recordPosition{Partition: r.Partition, Offset: r.Offset}, nil
}
