package records

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// `produce --format json` reads the format that `consume --format json` writes. Data that is not UTF-8 goes in the
// field with the suffix _base64. A key or a value field is required, and a missing one is null. Unknown fields are
// rejected, because they are either typos or data that would be lost.
var (
	jsonRecordFields = []string{
		"topic", "partition", "offset", "timestamp", "timestamp_type", "headers",
		"key", "key_base64", "value", "value_base64",
	}
	jsonPairFields = jsonRecordFields[6:] // fields of a header

	// The fields that describe how consume decoded a record are accepted for a part that is encoded again.
	jsonKeyDecodingFields   = []string{"key_format", "key_schema_id"}
	jsonValueDecodingFields = []string{"value_format", "value_schema_id"}
)

// ParseRecord parses one record in the JSON format of `produce`. Its timestamp defaults to the current time. It fails
// for invalid JSON, for an unknown, duplicate or mistyped field, and if there is neither a key nor a value.
func ParseRecord(text []byte) (*kgo.Record, error) {
	r := new(kgo.Record)
	if err := (&LineParser{now: time.Now()}).parseJSON(text, r); err != nil {
		return nil, err
	}
	return r, nil
}

// parseJSON reads the key, value, headers and timestamp, and the partition if UseJSONPartition is set. It validates but
// ignores topic, offset and timestamp_type, which describe where the record was consumed.
func (p *LineParser) parseJSON(record []byte, r *kgo.Record) error {
	*r = kgo.Record{Partition: p.Partition, Headers: p.Headers, Timestamp: p.now}
	c, err := newJSONCursor(record)
	if err != nil {
		return err
	}
	var pair jsonPair
	fields := jsonRecordFields
	if p.EncodeKey != nil {
		pair.encodesKey = true
		fields = slices.Concat(fields, jsonKeyDecodingFields)
	}
	if p.EncodeValue != nil {
		pair.encodesValue = true
		fields = slices.Concat(fields, jsonValueDecodingFields)
	}
	err = c.object(fields, func(name string) error {
		switch name {
		case "topic", "timestamp_type", "key_format", "value_format":
			return c.skipText()
		case "partition":
			return p.readPartition(c, r)
		case "offset", "key_schema_id", "value_schema_id":
			_, _, err := c.integer()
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
	switch {
	case err != nil:
		return p.explainDecoded(record, err)
	case !pair.hasKey && !pair.hasValue:
		return errors.New("the record has neither key nor value")
	}
	r.Key, r.Value = pair.key, pair.value
	if r.Key == nil {
		r.Key = p.Key
	}
	return nil
}

// explainDecoded returns err, unless its likely cause is that consume has decoded a part which is not encoded again.
func (p *LineParser) explainDecoded(record []byte, err error) error {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(record, &fields) // it is a valid object
	part := ""
	if p.EncodeKey == nil && fields["key_schema_id"] != nil {
		part = "key"
	} else if p.EncodeValue == nil && fields["value_schema_id"] != nil {
		part = "value"
	}
	if part == "" {
		return err
	}
	return fmt.Errorf("the %s was decoded with a schema: produce it with --%[1]s-format schema or, to copy its bytes, "+
		"consume it with --%[1]s-format none", part)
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
		var pair jsonPair
		err := c.object(jsonPairFields, func(name string) error { return pair.readField(c, name) })
		if err != nil {
			return fmt.Errorf("header %d: %w", len(r.Headers)+1, err)
		}
		if !pair.hasKey {
			return fmt.Errorf("header %d: missing key", len(r.Headers)+1)
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(pair.key), Value: pair.value})
		return nil
	})
}

// jsonPair is the key and the value of a record or of a header.
type jsonPair struct {
	key, value       []byte // nil: null
	hasKey, hasValue bool
	// If a part is encoded, it is the text of any JSON value instead of the contents of a string.
	encodesKey, encodesValue bool
}

// readField reads key, key_base64, value or value_base64.
func (p *jsonPair) readField(c *jsonCursor, name string) error {
	plain, to, has, encodes := "key", &p.key, &p.hasKey, p.encodesKey
	if strings.HasPrefix(name, "value") {
		plain, to, has, encodes = "value", &p.value, &p.hasValue, p.encodesValue
	}
	if *has {
		return fmt.Errorf("%s and %s_base64 are mutually exclusive", plain, plain)
	}
	*has = true
	if c.null() {
		return nil
	}
	if encodes {
		if name != plain {
			return fmt.Errorf("a schema encodes only JSON, in the field %s", plain)
		}
		*to = c.verbatim()
		return nil
	}
	text, err := c.text()
	if err == nil && strings.HasSuffix(name, "_base64") {
		if text, err = base64.StdEncoding.AppendDecode([]byte{}, text); err != nil {
			return errors.New("invalid base64")
		}
	}
	*to = text
	return err
}

// jsonCursor reads a JSON text that is known to be valid, avoiding copies where possible.
type jsonCursor struct {
	b  []byte
	at int
}

// newJSONCursor returns a cursor over b, or an error if b is not a JSON object.
func newJSONCursor(b []byte) (*jsonCursor, error) {
	c := &jsonCursor{b: b}
	if !json.Valid(b) {
		return nil, invalidJSON(b)
	}
	if c.kind() != '{' {
		return nil, fmt.Errorf("want an object, not %s", c.kindName())
	}
	return c, nil
}

// invalidJSON returns an error that locates the syntax error in b.
func invalidJSON(b []byte) error {
	if len(bytes.TrimSpace(b)) == 0 {
		return errors.New("empty line, want a JSON object")
	}
	var syntax *json.SyntaxError
	var v any
	// Append a byte that is never valid. If the error is at that byte, b is valid but truncated.
	err := json.Unmarshal(append(slices.Clone(b), 0), &v)
	if errors.As(err, &syntax) && syntax.Offset <= int64(len(b)) {
		return fmt.Errorf("invalid JSON at character %d", syntax.Offset)
	}
	return errors.New("invalid JSON: input is truncated")
}

// kind skips whitespace and returns the first byte of the next value, which determines its type.
func (c *jsonCursor) kind() byte {
	for c.b[c.at] == ' ' || c.b[c.at] == '\t' || c.b[c.at] == '\n' || c.b[c.at] == '\r' {
		c.at++
	}
	return c.b[c.at]
}

func (c *jsonCursor) kindName() string {
	switch c.kind() {
	case '{':
		return "an object"
	case '[':
		return "an array"
	case '"':
		return "a string"
	case 't', 'f':
		return "true or false"
	case 'n':
		return "null"
	}
	return "a number"
}

// null consumes the next value if it is null, and reports whether it was.
func (c *jsonCursor) null() bool {
	if c.kind() != 'n' {
		return false
	}
	c.at += len("null")
	return true
}

// token returns the next string or number verbatim.
func (c *jsonCursor) token() []byte {
	quoted := c.kind() == '"'
	from := c.at
	if quoted {
		for c.at++; c.b[c.at] != '"'; c.at++ {
			if c.b[c.at] == '\\' {
				c.at++
			}
		}
		c.at++
		return c.b[from:c.at]
	}
	for c.at < len(c.b) && !bytes.ContainsRune([]byte(",]} \t\r\n"), rune(c.b[c.at])) {
		c.at++
	}
	return c.b[from:c.at]
}

// verbatim returns the text of the next value, of any type.
func (c *jsonCursor) verbatim() []byte {
	c.kind()
	from := c.at
	for depth := 0; depth > 0 || c.at == from; {
		switch c.kind() {
		case '{', '[':
			depth++
			c.at++
		case '}', ']':
			depth--
			c.at++
		case ',', ':':
			c.at++
		default:
			c.token()
		}
	}
	return c.b[from:c.at]
}

// text reads a string. The result aliases the input unless it contains escapes.
func (c *jsonCursor) text() ([]byte, error) {
	if c.kind() != '"' {
		return nil, fmt.Errorf("want a string or null, not %s", c.kindName())
	}
	quoted := c.token()
	plain := quoted[1 : len(quoted)-1]
	switch {
	case !utf8.Valid(plain):
		return nil, errors.New("invalid UTF-8: use the _base64 field for binary data")
	case bytes.IndexByte(plain, '\\') < 0:
		return plain[:len(plain):len(plain)], nil
	}
	var s string
	err := json.Unmarshal(quoted, &s)
	return []byte(s), err
}

// integer reads an integer or null. present is false for null.
func (c *jsonCursor) integer() (n int64, present bool, err error) {
	if c.null() {
		return 0, false, nil
	}
	if k := c.kind(); k != '-' && (k < '0' || k > '9') {
		return 0, false, fmt.Errorf("want an integer or null, not %s", c.kindName())
	}
	literal := c.token()
	if n, err = strconv.ParseInt(string(literal), 10, 64); err != nil {
		return 0, false, fmt.Errorf("%s is not a 64-bit integer", literal)
	}
	return n, true, nil
}

// skipText reads a string or null and drops it.
func (c *jsonCursor) skipText() error {
	if c.null() {
		return nil
	}
	_, err := c.text()
	return err
}

// object calls f with the name of each field, and f must read its value. Unknown and duplicate fields are errors.
func (c *jsonCursor) object(known []string, f func(name string) error) error {
	if c.kind() != '{' {
		return fmt.Errorf("want an object, not %s", c.kindName())
	}
	var seen uint
	return c.each('}', func() error {
		quoted := c.token()
		i := slices.Index(known, string(quoted[1:len(quoted)-1]))
		if i < 0 {
			return fmt.Errorf("unknown field %s: want %s", quoted, strings.Join(known, ", "))
		}
		if seen&(1<<i) != 0 {
			return fmt.Errorf("%s: duplicate field", known[i])
		}
		seen |= 1 << i
		c.kind() // the colon
		c.at++
		if err := f(known[i]); err != nil {
			return fmt.Errorf("%s: %w", known[i], err)
		}
		return nil
	})
}

// list calls f to read each element.
func (c *jsonCursor) list(f func() error) error {
	if c.kind() != '[' {
		return fmt.Errorf("want an array, not %s", c.kindName())
	}
	return c.each(']', f)
}

// each iterates over the elements of an object or array.
func (c *jsonCursor) each(end byte, f func() error) error {
	c.at++
	for c.kind() != end {
		if c.kind() == ',' {
			c.at++
		}
		c.kind()
		if err := f(); err != nil {
			return err
		}
	}
	c.at++
	return nil
}
