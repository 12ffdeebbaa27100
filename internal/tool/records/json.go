package records

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// `produce --format json` reads the format that `consume --format json` writes. Data that is not UTF-8 goes in the
// field with the suffix _base64. A key or a value field is required, and a missing one is null. Unknown fields are
// rejected, because they are either typos or data that would be lost.
var (
	jsonRecordFields = []string{
		"topic", "partition", "offset", "timestamp", "timestamp_type", "headers",
		"key", "key_base64", "value", "value_base64",
		// These describe how consume decoded the record.
		"key_format", "key_schema_id", "key_original", "key_error",
		"value_format", "value_schema_id", "value_original", "value_error",
	}
	jsonPairFields = jsonRecordFields[6:10] // fields of a header
)

// CopyFileField is a field of the first line of a file that `jocko topic copy` has written.
const CopyFileField = "jocko_topic_copy"

// ParseRecord parses one record in the JSON format of `produce`. Its timestamp defaults to the current time. It fails
// for invalid JSON, for an unknown, duplicate or mistyped field, and if there is neither a key nor a value.
func ParseRecord(text []byte) (*kgo.Record, error) {
	r := new(kgo.Record)
	if err := (&LineParser{now: time.Now()}).parseJSON(text, r); err != nil {
		return nil, err
	}
	return r, nil
}

// SetFromJSON replaces the record with one that AppendJSON has written, and gives it a topic. The record may alias text. It fails like
// ParseRecord, and if the text lacks the record's partition or offset.
func (r *Record) SetFromJSON(topic string, text []byte) error {
	var parsed kgo.Record
	p := LineParser{Partition: -1, UseJSONPartition: true, now: time.UnixMilli(record.NoTimestamp)}
	if err := p.parseJSON(text, &parsed); err != nil {
		return err
	}
	if parsed.Partition < 0 || !p.isCopy {
		return errors.New("the record lacks its partition or its offset")
	}
	parsed.Topic = topic
	r.set(&parsed)
	return nil
}

// parseJSON reads the key, value, headers and timestamp, and the partition if UseJSONPartition is set. It validates but
// does not send topic, offset and timestamp_type, which describe where the record was consumed.
func (p *LineParser) parseJSON(text []byte, r *kgo.Record) error {
	*r = kgo.Record{Partition: p.Partition, Headers: p.Headers, Timestamp: p.now}
	c, err := newJSONCursor(text)
	if err != nil {
		return err
	}
	if isKcatRecord(*c) {
		return p.parseKcat(c, r)
	}
	pair := newJSONPair()
	err = c.object(jsonRecordFields, func(name string) error {
		switch name {
		case "topic", "timestamp_type":
			_, err := c.optionalText()
			return err
		case "partition":
			return p.readPartition(c, r)
		case "offset":
			offset, isPresent, err := c.integer()
			pair.key.IsConsumed, pair.value.IsConsumed = isPresent, isPresent
			r.Offset = offset
			return err
		case "timestamp":
			at, present, err := c.integer()
			if present {
				r.Timestamp = time.UnixMilli(at)
			}
			return err
		case "headers":
			return c.headers(r)
		}
		return pair.readField(c, name)
	})
	p.isCopy = pair.value.IsConsumed
	switch {
	case errors.As(err, new(unknownFieldError)) && new(jsonCursor{b: text}).seekPath(CopyFileField):
		return errors.New("jocko topic copy has written this file: load it with `jocko topic copy --from-file`")
	case errors.As(err, new(unknownFieldError)) && !pair.key.isPresent && !pair.value.isPresent && p.Syntax == SyntaxRecords:
		return fmt.Errorf("%w; to send each whole object as a value, use --format jsonl or --key-field", err)
	case err != nil:
		return err
	case !pair.key.isPresent && !pair.value.isPresent:
		return errors.New("the record has neither key nor value")
	case !pair.value.IsConsumed && client.IsUnixSeconds(r.Timestamp.UnixMilli()):
		return fmt.Errorf("timestamp %d is in 1970, so retention would delete the record: want milliseconds, as in %[1]d000", r.Timestamp.UnixMilli())
	}
	if r.Key, err = pair.key.resolve(p.EncodeKey); err != nil {
		return err
	}
	if r.Key == nil {
		if r.Key, err = encodeText(p.EncodeKey, "key", p.Key); err != nil {
			return err
		}
	}
	r.Value, err = pair.value.resolve(p.EncodeValue)
	return err
}

// readPartition reads the partition field. Null and -1 leave the choice to the producer.
func (p *LineParser) readPartition(c *jsonCursor, r *kgo.Record) error {
	partition, present, err := c.integer()
	switch {
	case err != nil || !present || !p.UseJSONPartition:
		return err
	case partition < -1 || partition > math.MaxInt32:
		return fmt.Errorf("%d is not a partition number", partition)
	}
	r.Partition = int32(partition)
	return nil
}

// headers reads a list of headers and appends them to those of r.
func (c *jsonCursor) headers(r *kgo.Record) error {
	if c.null() {
		return nil
	}
	r.Headers = r.Headers[:len(r.Headers):len(r.Headers)]
	return c.list(func() error {
		header, err := c.header()
		if err != nil {
			return fmt.Errorf("header %d: %w", len(r.Headers)+1, err)
		}
		r.Headers = append(r.Headers, header)
		return nil
	})
}

func (c *jsonCursor) header() (kgo.RecordHeader, error) {
	pair := newJSONPair()
	if err := c.object(jsonPairFields, func(name string) error { return pair.readField(c, name) }); err != nil {
		return kgo.RecordHeader{}, err
	}
	if !pair.key.isPresent {
		return kgo.RecordHeader{}, errors.New("missing key")
	}
	key, keyErr := pair.key.resolve(nil)
	value, valueErr := pair.value.resolve(nil)
	return kgo.RecordHeader{Key: string(key), Value: value}, cmp.Or(keyErr, valueErr)
}
