package records

import (
	"bytes"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// kcatFields are the fields that `kcat -J` prints. It writes binary data unescaped in its strings.
var kcatFields = []string{
	"topic", "partition", "offset", "tstype", "ts", "broker", "headers", "key", "payload",
	"key_schema_id", "value_schema_id", "key_error", "payload_error", // only for Avro that it has decoded
}

// isKcatRecord reports whether the cursor is at an object that kcat has printed.
func isKcatRecord(c jsonCursor) bool {
	has := func(name string) bool { return new(c).seekPath(name) }
	return bytes.Contains(c.b, []byte(`"payload"`)) && has("payload") && has("offset")
}

// parseKcat reads the key, value, headers and timestamp of a record that kcat has printed, and the partition if UseJSONPartition is set.
func (p *LineParser) parseKcat(c *jsonCursor, r *kgo.Record) error {
	p.isCopy = true
	key, value := p.Key, []byte(nil)
	err := c.object(kcatFields, func(name string) error {
		switch name {
		case "partition":
			return p.readPartition(c, r)
		case "ts":
			at, isPresent, err := c.integer()
			if isPresent {
				r.Timestamp = time.UnixMilli(at)
			}
			return err
		case "headers":
			return c.kcatHeaders(r)
		case "key":
			if data := c.kcatData(); data != nil {
				key = data
			}
		case "payload":
			value = c.kcatData()
		case "key_error", "payload_error":
			return errors.New("kcat could not decode the record, and has printed none of its data")
		default:
			c.skipValue()
		}
		return nil
	})
	if err != nil {
		return err
	}
	if r.Key, err = encodeKcatData(p.EncodeKey, "key", key); err != nil {
		return err
	}
	r.Value, err = encodeKcatData(p.EncodeValue, "value", value)
	return err
}

// encodeKcatData is encodeText for data that comes from a topic.
func encodeKcatData(encode EncodeFunc, part string, data []byte) ([]byte, error) {
	if encode == nil {
		return data, nil
	}
	return encodeText(func(d Data) ([]byte, error) {
		d.IsConsumed = true
		return encode(d)
	}, part, data)
}

// kcatData consumes a value. It returns nil for null, the bytes of a string, and the JSON of anything else.
func (c *jsonCursor) kcatData() []byte {
	if c.null() {
		return nil
	}
	text := c.verbatim()
	if text[0] != '"' {
		return text
	}
	return unescapeJSON(text[1 : len(text)-1])
}

// kcatHeaders appends headers to those of r. kcat 1.7 prints a list of names and values in turn, and later versions print an object.
func (c *jsonCursor) kcatHeaders(r *kgo.Record) error {
	var parts [][]byte
	switch c.kind() {
	case '{':
		_ = c.each('}', func() error { // The function never fails.
			parts = append(parts, c.memberName(), c.kcatData())
			return nil
		})
	default:
		err := c.list(func() error {
			parts = append(parts, c.kcatData())
			return nil
		})
		if err != nil {
			return err
		}
	}
	if len(parts)%2 != 0 {
		return errors.New("want a name and a value for each header")
	}
	r.Headers = r.Headers[:len(r.Headers):len(r.Headers)]
	for i := 0; i < len(parts); i += 2 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(parts[i]), Value: parts[i+1]})
	}
	return nil
}
