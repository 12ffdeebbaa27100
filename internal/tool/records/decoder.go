package records

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Record is a decoded record. Its slices are valid until the next record is decoded.
type Record struct {
	topic       string
	partition   int32
	Offset      int64
	timestamp   int64        // Unix milliseconds
	appendTime  bool         // the timestamp type is LogAppendTime
	Codec       record.Codec // of the record's batch
	Key, Value  []byte
	headerCount int
	rawHeaders  []byte // encoded; see EachHeader

	Transaction TransactionState
	ProducerID  int64 // valid if Transaction is not empty

	// KeyDecoding and ValueDecoding are set by package serde.
	KeyDecoding, ValueDecoding Decoding
}

// Decoding is the outcome of converting a key or value to JSON. It is zero for data that was left unchanged on purpose.
type Decoding struct {
	Format    string // if not empty, the data was replaced with one compact JSON value
	HasSchema bool   // the schema came from a registry
	SchemaID  int
	Err       error     // why the data was not replaced
	Original  *Original // of data that was replaced; nil unless it was requested
}

// Position returns the record's topic, partition and offset, for messages.
func (r *Record) Position() string {
	return fmt.Sprintf("%s, offset %d", client.PartitionName(r.topic, r.partition), r.Offset)
}

// set replaces the record with one that franz-go decoded.
func (r *Record) set(from *kgo.Record) {
	*r = Record{
		topic: from.Topic, partition: from.Partition, Offset: from.Offset, Key: from.Key, Value: from.Value,
		timestamp: from.Timestamp.UnixMilli(), appendTime: from.Attrs.TimestampType() == 1, headerCount: len(from.Headers),
		rawHeaders: r.rawHeaders[:0], Codec: record.Codec(from.Attrs.CompressionType()),
	}
	for _, h := range from.Headers {
		r.rawHeaders = append(record.AppendVarint(r.rawHeaders, int64(len(h.Key))), h.Key...)
		r.rawHeaders = record.AppendField(r.rawHeaders, h.Value)
	}
}

// AppendFields appends the record's key, value and headers as record.Builder.AppendEncoded takes them.
func (r *Record) AppendFields(dst []byte) []byte {
	dst = record.AppendField(record.AppendField(dst, r.Key), r.Value)
	return append(record.AppendVarint(dst, int64(r.headerCount)), r.rawHeaders...)
}

// Size returns the bytes of the key, the value and the headers.
func (r *Record) Size() int { return len(r.Key) + len(r.Value) + len(r.rawHeaders) }

// clone returns a copy that does not alias the fetch response. Null keys and values stay nil.
func (r *Record) clone() *Record {
	c := *r
	c.Key, c.Value, c.rawHeaders = bytes.Clone(r.Key), bytes.Clone(r.Value), bytes.Clone(r.rawHeaders)
	return &c
}

// EstimateJSONSize returns roughly how many bytes AppendJSON appends for the record, at most.
func (r *Record) EstimateJSONSize() int {
	size := 256 + len(r.topic) + 40*r.headerCount
	for _, data := range [][]byte{r.Key, r.Value, r.rawHeaders} {
		size += len(data) * 4 / 3 // as base64
		if utf8.Valid(data) || r.headerCount > 0 {
			for _, c := range data {
				if c < ' ' || c == '"' || c == '\\' {
					size += len(`\u0000`)
				}
			}
		}
	}
	return size
}

// Partition returns the partition that the record was read from.
func (r *Record) Partition() int32 { return r.partition }

// Timestamp returns the record's timestamp in Unix milliseconds, and whether its type is LogAppendTime.
func (r *Record) Timestamp() (millis int64, appendTime bool) { return r.timestamp, r.appendTime }

var errMalformed = errors.New("malformed record in batch")

// ErrStop stops consuming or decoding early. It does not indicate a failure.
var ErrStop = errors.New("stop requested")

// decoder verifies the checksums of fetched batches and decodes their records.
type decoder struct {
	committed    bool // skip aborted transactions
	decompressor kgo.Decompressor
	record       Record
	// onError, if not nil, receives each error in a batch, including f's, with the offset after that batch. If it
	// returns nil, decoding continues there.
	onError func(err error, next int64) error
	// onSkip, if not nil, receives the intact batches whose records are not decoded: markers, and aborted ones.
	onSkip func(record.Batch)
	// batchSink, if not nil, is offered each batch that lies wholly in the range. f does not get the records of a batch that it takes.
	batchSink BatchSink
}

// decode calls f for each record in the offset range [in.from, in.end).
func (d *decoder) decode(in batches, f func(*Record) error) error {
	transactions := abortedTransactions{list: in.aborted, open: map[int64]bool{}}
	for rest := in.records; len(rest) > 0; {
		b, after, err := record.Next(rest)
		if err != nil {
			return fmt.Errorf("%s: %w", client.PartitionName(in.topic, in.partition), err)
		}
		rest = after
		if in.end >= 0 && int64(b.BaseOffset()) >= in.end {
			break
		}
		err = b.CheckCRC()
		if err == nil {
			err = d.decodeOrSkip(b, in, &transactions, f)
		}
		if err == nil {
			continue
		}
		err = fmt.Errorf("%s: %w", client.PartitionName(in.topic, in.partition), err)
		if d.onError != nil {
			err = d.onError(err, int64(b.NextOffset()))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *decoder) decodeOrSkip(b record.Batch, in batches, transactions *abortedTransactions, f func(*Record) error) error {
	switch {
	case b.IsControl():
		transactions.control(b)
	case !b.IsTransactional():
		return d.batch(b, in, "", f)
	case !in.stable:
		return d.batch(b, in, TransactionUnknown, f)
	case !transactions.aborted(b):
		return d.batch(b, in, TransactionCommitted, f)
	case !d.committed:
		return d.batch(b, in, TransactionAborted, f)
	}
	if d.onSkip != nil {
		d.onSkip(b)
	}
	return nil
}

func (d *decoder) batch(b record.Batch, in batches, state TransactionState, f func(*Record) error) error {
	if d.batchSink != nil && int64(b.BaseOffset()) >= in.from && int64(b.NextOffset()) <= in.end {
		isTaken, err := d.batchSink.OfferBatch(in.partition, b, func(examine func(*Record) error) error { return d.eachRecord(b, in, state, examine) })
		if isTaken || err != nil {
			return err
		}
	}
	return d.eachRecord(b, in, state, f)
}

func (d *decoder) eachRecord(b record.Batch, in batches, state TransactionState, f func(*Record) error) error {
	payload := b.Payload()
	if codec := b.Codec(); codec != record.None {
		var err error
		if payload, err = d.decompressor.Decompress(payload,
			kgo.CompressionCodecType(codec)); err != nil {
			return fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
		}
	}
	r := &d.record
	*r = Record{
		topic: in.topic, partition: in.partition,
		appendTime: b.TimestampType() == record.LogAppendTime, Codec: b.Codec(),
		Transaction: state, ProducerID: int64(b.ProducerID()),
	}
	base, timestamp := int64(b.BaseOffset()), b.BaseTimestamp()
	if r.appendTime {
		timestamp = b.MaxTimestamp()
	}
	for range b.Count() {
		rest, err := d.next(payload, base, timestamp)
		if err != nil {
			return fmt.Errorf("batch at offset %d: %w", base, err)
		}
		payload = rest
		if r.Offset < in.from {
			continue
		}
		if in.end >= 0 && r.Offset >= in.end {
			break
		}
		if err := f(r); err != nil {
			return err
		}
	}
	return nil
}

// next decodes the first record of b into d.record and returns the remaining bytes.
func (d *decoder) next(b []byte, base, timestamp int64) ([]byte, error) {
	size, b, ok := record.CutVarint(b)
	if !ok || size < 1 || size > int64(len(b)) {
		return nil, errMalformed
	}
	body, rest := b[1:size], b[size:] // without the attributes
	r := &d.record
	timeDelta, body, ok1 := record.CutVarint(body)
	offsetDelta, body, ok2 := record.CutVarint(body)
	key, body, ok3 := cutBytes(body)
	value, body, ok4 := cutBytes(body)
	headers, body, ok5 := record.CutVarint(body)
	if !(ok1 && ok2 && ok3 && ok4 && ok5) || headers < 0 || headers > int64(len(body)) {
		return nil, errMalformed
	}
	r.Offset, r.timestamp = base+offsetDelta, timestamp
	if !r.appendTime {
		r.timestamp += timeDelta
	}
	r.Key, r.Value, r.headerCount, r.rawHeaders = key, value, int(headers), body
	return rest, nil
}

// EachHeader calls f with the record's headers, in order. A nil value is null. It fails at a malformed header, after
// calling f with those before it.
func (r *Record) EachHeader(f func(key, value []byte)) error {
	b := r.rawHeaders
	for range r.headerCount {
		key, after, ok := cutBytes(b)
		value, after, ok2 := cutBytes(after)
		if !ok || !ok2 {
			return fmt.Errorf("%s: %w", r.Position(), errMalformed)
		}
		f(key, value)
		b = after
	}
	return nil
}

// cutBytes decodes a length-prefixed byte string. It returns nil for null and an empty slice for length 0.
func cutBytes(b []byte) (v, rest []byte, ok bool) {
	n, b, ok := record.CutVarint(b)
	switch {
	case !ok || n < -1 || n > int64(len(b)):
		return nil, nil, false
	case n == -1:
		return nil, b, true
	}
	return b[:n:n], b[n:], true
}

// abortedTransactions identifies the batches of aborted transactions in a read_committed fetch. The response lists
// each by producer ID and first offset, and a control batch later in the log ends it.
type abortedTransactions struct {
	list []kmsg.FetchResponseTopicPartitionAbortedTransaction
	open map[int64]bool // by producer id
}

func (t *abortedTransactions) aborted(b record.Batch) bool {
	if !b.IsTransactional() {
		return false
	}
	id := int64(b.ProducerID())
	for i, a := range t.list {
		if a.ProducerID == id && a.FirstOffset <= int64(b.LastOffset()) {
			t.open[id] = true
			t.list = append(t.list[:i:i], t.list[i+1:]...)
			break
		}
	}
	return t.open[id]
}

// control ends the producer's transaction. A fetch may start at the marker, so the transaction may still be listed.
func (t *abortedTransactions) control(b record.Batch) {
	t.aborted(b)
	delete(t.open, int64(b.ProducerID()))
}
