package records

import (
	"bytes"
	"cmp"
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
// does not send topic, offset and timestamp_type, which describe where the record was consumed.
func (p *LineParser) parseJSON(record []byte, r *kgo.Record) error {
	*r = kgo.Record{Partition: p.Partition, Headers: p.Headers, Timestamp: p.now}
	c, err := newJSONCursor(record)
	if err != nil {
		return err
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
			_, isPresent, err := c.integer()
			pair.key.IsConsumed, pair.value.IsConsumed = isPresent, isPresent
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
	if line := string(bytes.TrimSpace(b)); line == "{" || line == "[" {
		return errors.New("the JSON spans several lines: want one object on each line, as jq -c prints it")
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
	return unquote(c.token())
}

// unquote returns the contents of a JSON string, which alias it unless it contains escapes.
func unquote(quoted []byte) ([]byte, error) {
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

// optionalText reads a string, or null as nil.
func (c *jsonCursor) optionalText() ([]byte, error) {
	if c.null() {
		return nil, nil
	}
	return c.text()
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
