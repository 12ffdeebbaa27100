package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

const (
	// One call scans for at most this long. The user continues from where it stopped.
	maxScanTime = 5 * time.Second

	pageRecords = 50
	maxExported = 10_000
)

// recordQuery is the body of the call that reads a page of records.
type recordQuery struct {
	recordSelection
	From string   `json:"from"` // newest, oldest, offset or time
	At   position `json:"at"`   // the offset or the time
	Next string   `json:"next"` // recordPage.Next of the previous page
}

// recordList is what a page and a step of a live tail have in common.
type recordList struct {
	Records     []recordView            `json:"records"`
	Unread      int64                   `json:"unread"` // offsets that later calls cover
	Unavailable []unavailablePartitions `json:"unavailable"`
	// Undecoded counts the records that the search or the filter rejected after they had failed to decode.
	Undecoded int64    `json:"undecoded"`
	Warnings  []string `json:"warnings"`
}

// unavailablePartitions are partitions that could not be read, for the same reason.
type unavailablePartitions struct {
	Partitions []int32 `json:"partitions"`
	Reason     string  `json:"reason"`
}

// recordPage is one page of records.
type recordPage struct {
	recordList
	Next         string `json:"next"` // an opaque cursor for recordQuery; empty on the last page
	Scanned      int64  `json:"scanned"`
	LimitReached bool   `json:"limit_reached"` // the scan reached a limit
}

// parseStart returns where the first page starts. The error has status 400.
func (in recordQuery) parseStart() (start records.Start, err error) {
	switch in.From {
	case "newest":
		start.At = client.AtLatest
	case "oldest":
		start.At = client.AtEarliest
	case "offset":
		start.Absolute = true
		start.At, err = in.At.offset()
	case "time":
		start.At, err = in.At.time()
	default:
		err = invalidf("unknown start position %q", in.From)
	}
	return start, err
}

// parseQuery validates and converts the body of a call.
func (c *Console) parseQuery(call *call, in recordQuery) (*selector, records.PageQuery, error) {
	var q records.PageQuery
	start, err := in.parseStart()
	if err != nil {
		return nil, q, err
	}
	s, err := c.newSelector(call, in.recordSelection)
	if err != nil {
		return nil, q, err
	}
	q = records.PageQuery{Selection: s.Selection, Start: start}
	return s, q, decodeCursor(in.Next, &q.Remaining)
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

// awaitScanRate waits until all scans together are within scanBytesPerSec. The caller then records what it scans.
func (c *Console) awaitScanRate(ctx context.Context) error {
	for delay := c.scanRate.Delay(); delay > 0; delay = c.scanRate.Delay() {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return errBusy
		}
	}
	return nil
}

// readPage reads records within the limits of one call.
func (c *Console) readPage(ctx context.Context, call *call, q records.PageQuery) (*records.Page, error) {
	if err := c.awaitScanRate(ctx); err != nil {
		return nil, err
	}
	q.MaxBytes = int64(c.sizes.scan)
	q.MaxTime = maxScanTime
	page, err := records.ReadPage(ctx, call.adm, q)
	if err == nil {
		c.scanRate.Record(int(page.Bytes))
	}
	return page, err
}

// readRecords returns one page of a topic's records.
func (c *Console) readRecords(ctx context.Context, call *call, in recordQuery) (*recordPage, error) {
	s, q, err := c.parseQuery(call, in)
	if err != nil {
		return nil, err
	}
	q.Limit = pageRecords
	page, err := c.readPage(ctx, call, q)
	if err != nil {
		return nil, err
	}
	out := &recordPage{recordList: s.newList(call.attended, page, maxScanTime), Scanned: page.Scanned, LimitReached: page.LimitReached}
	if out.Unread > 0 {
		out.Next = encodeCursor(page.Remaining)
	}
	return out, nil
}

// newList converts a page for the browser. The records that are left after decodeTime are shown undecoded.
func (s *selector) newList(ctx context.Context, page *records.Page, decodeTime time.Duration) recordList {
	list := recordList{Unavailable: groupUnavailable(page.Unavailable), Undecoded: s.undecoded, Warnings: page.Warnings}
	for _, r := range page.Remaining {
		list.Unread += r.To - r.From
	}
	ctx, cancel := context.WithTimeout(ctx, decodeTime)
	defer cancel()
	for _, r := range page.Records {
		view, err := newRecordView(ctx, s.deserializer, r, false)
		list.Records = append(list.Records, view)
		if err != nil {
			list.Warnings = append(list.Warnings, err.Error())
		}
	}
	return list
}

// groupUnavailable groups partitions by the text of their errors, in the order of the partitions.
func groupUnavailable(errs map[int32]error) []unavailablePartitions {
	var groups []unavailablePartitions
	for _, id := range slices.Sorted(maps.Keys(errs)) {
		reason := client.UnavailabilityText(errs[id])
		i := slices.IndexFunc(groups, func(g unavailablePartitions) bool { return g.Reason == reason })
		if i < 0 {
			i = len(groups)
			groups = append(groups, unavailablePartitions{Reason: reason})
		}
		groups[i].Partitions = append(groups[i].Partitions, id)
	}
	return groups
}

// recordExport is the body of the call that downloads records.
type recordExport struct {
	recordQuery
	// Ranges, if not empty, replaces Next. It selects the rows of a live tail.
	Ranges []partitionRange `json:"ranges"`
	// Original leaves keys and values undecoded and writes the oldest record first, so that the file can be produced.
	Original bool `json:"original"`
}

// partitionRange is the offsets from First to Last, inclusive.
type partitionRange struct {
	Partition int32 `json:"partition"`
	First     int64 `json:"first,string"`
	Last      int64 `json:"last,string"`
}

var errTooLargeForJSON = invalidf("the record is too large for JSON: download its key and value, or use `jocko consume`")

// exportRecords returns records in the format of `jocko consume --format json`.
func (c *Console) exportRecords(ctx context.Context, call *call, in recordExport) (*attachment, error) {
	s, q, err := c.parseQuery(call, in.recordQuery)
	if err != nil {
		return nil, err
	}
	q.Limit = maxExported
	if len(in.Ranges) > 0 {
		q.Remaining = map[int32]records.OffsetRange{}
	}
	for _, r := range in.Ranges {
		q.Remaining[r.Partition] = records.OffsetRange{From: r.First, To: r.Last + 1}
	}
	page, err := c.readPage(ctx, call, q)
	if err != nil {
		return nil, err
	}
	var lines [][]byte
	size := 0
	for _, r := range page.Records {
		if !in.Original {
			r = new(s.deserializer.Decode(call.attended, r))
		}
		size += r.EstimateJSONSize()
		if size > c.sizes.response || call.attended.Err() != nil {
			break
		}
		line, err := records.AppendJSON(nil, r)
		if err != nil {
			return nil, err
		}
		lines = append(lines, line)
	}
	if len(lines) == 0 && size > c.sizes.response {
		return nil, errTooLargeForJSON
	}
	if in.Original && q.Start == (records.Start{At: client.AtLatest}) {
		slices.Reverse(lines)
	}
	complete := len(lines) == len(page.Records) && len(page.Remaining)+len(page.Unavailable)+len(page.Warnings) == 0
	return &attachment{name: q.Topic + ".jsonl", data: slices.Concat(lines...), incomplete: !complete}, nil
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
		Selection: records.Selection{Topic: call.param("topic"), Partitions: []int32{id}, Limit: 1},
		Remaining: map[int32]records.OffsetRange{id: {From: offset, To: offset + 1}},
	})
	switch {
	case err != nil:
		return nil, err
	case page.Unavailable[id] != nil:
		return nil, fmt.Errorf("partition %d is unavailable: %w", id, page.Unavailable[id])
	case len(page.Warnings) > 0:
		return nil, errors.New(page.Warnings[0])
	case len(page.Records) == 0:
		return nil, statusErrorf(http.StatusNotFound, "partition %d has no record at offset %d", id, offset)
	}
	return page.Records[0], nil
}

// describeRecord returns one record, decoded as the parameters key_format and value_format select.
func (c *Console) describeRecord(ctx context.Context, call *call) (*recordView, error) {
	d, err := c.newDeserializer(call, call.param("key_format"), call.param("value_format"))
	if err != nil {
		return nil, err
	}
	r, err := c.readRecord(ctx, call)
	if err != nil {
		return nil, err
	}
	view, err := newRecordView(call.attended, d, r, true)
	return &view, err
}

// downloadRecord returns the original bytes of a record's key or value, as the parameter part selects. Otherwise it
// returns the record as JSON, decoded as by describeRecord.
func (c *Console) downloadRecord(ctx context.Context, call *call) (*attachment, error) {
	d, err := c.newDeserializer(call, call.param("key_format"), call.param("value_format"))
	if err != nil {
		return nil, err
	}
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
	r = new(d.Decode(call.attended, r))
	if r.EstimateJSONSize() > c.sizes.response {
		return nil, errTooLargeForJSON
	}
	data, err := records.AppendJSON(nil, r)
	return &attachment{name: name + ".json", data: data}, err
}

type newRecord struct {
	Topic     string          `json:"topic"`
	Partition *int32          `json:"partition"` // null selects one by key, as Kafka's producer does
	Record    json.RawMessage `json:"record"`    // as for `jocko produce --format json`
	// KeySchema and ValueSchema, unless null, encode the key or the value of Record, whose text is then JSON.
	KeySchema   *schemaregistry.Selector `json:"key_schema"`
	ValueSchema *schemaregistry.Selector `json:"value_schema"`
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
	if r.Key, err = encodeData(ctx, c, "key", in.KeySchema, r.Key); err != nil {
		return nil, err
	}
	if r.Value, err = encodeData(ctx, c, "value", in.ValueSchema, r.Value); err != nil {
		return nil, err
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
	producer, err := c.session.connect(ctx, kgo.RecordPartitioner(partitioner), kgo.ProducerBatchMaxBytes(2*maxRecordBodyBytes),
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
