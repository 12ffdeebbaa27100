package records

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// parseObject makes a JSON object the value of a record, and takes the key from its KeyField.
func (p *LineParser) parseObject(text []byte, r *kgo.Record) (err error) {
	text = bytes.TrimSpace(text)
	c, err := newJSONCursor(text)
	if err != nil {
		return err
	}
	if !utf8.Valid(text) {
		return errors.New("the text is not UTF-8")
	}
	if p.Syntax == SyntaxDetect && !p.hasParsedObject && isPrintedRecord(*c) {
		return errors.New("this is a record as kcat or jocko consume prints it: load it with --json instead of --key-field, " +
			"or add --format jsonl to send each whole line as a value")
	}
	p.hasParsedObject = true
	*r = kgo.Record{Headers: p.Headers, Partition: p.Partition, Timestamp: p.now}
	if p.KeyField != "" {
		if r.Key, err = p.readKeyField(*c); err != nil {
			return err
		}
	}
	if r.Key == nil {
		if r.Key, err = encodeText(p.EncodeKey, "key", p.Key); err != nil {
			return err
		}
	}
	r.Value, err = encodeText(p.EncodeValue, "value", text)
	return err
}

func isPrintedRecord(c jsonCursor) bool {
	has := func(name string) bool { return new(c).seekPath(name) }
	return has("topic") && has("partition") && has("offset") && has("key") && (has("payload") || has("value"))
}

// readKeyField returns the key that an object has in its KeyField. It returns nil if the field is null or empty.
func (p *LineParser) readKeyField(object jsonCursor) ([]byte, error) {
	c := object
	if !c.seekPath(p.KeyField) {
		var names []string
		_ = object.each('}', func() error { // The function never fails.
			names = append(names, string(object.memberName()))
			object.skipValue()
			return nil
		})
		return nil, fmt.Errorf("there is no field %q for the key; the fields are %.500s", p.KeyField, strings.Join(names, ", "))
	}
	field := c.verbatim()
	plain := (&jsonCursor{b: field}).field()
	switch {
	case len(plain) == 0:
		return nil, nil
	case p.EncodeKey == nil && (field[0] == '{' || field[0] == '['): // Equal keys must have equal bytes.
		return compact(field), nil
	case p.EncodeKey == nil:
		return plain, nil
	}
	key, err := encodeText(p.EncodeKey, "key", field)
	if isNumber(field) && err != nil { // CSV has no types, so the schema may be that of a string.
		if quoted, quotedErr := encodeText(p.EncodeKey, "key", fmt.Appendf(nil, "%q", field)); quotedErr == nil {
			return quoted, nil
		}
	}
	return key, err
}

// seekPath moves from an object to the value of a member, and reports whether there is one. Dots in the path separate the names of
// nested members, unless a member has the dot in its name.
func (c *jsonCursor) seekPath(path string) bool {
	if c.kind() != '{' {
		return false
	}
	for c.at++; c.kind() != '}'; c.skipValue() {
		if c.kind() == ',' {
			c.at++
		}
		name := c.memberName()
		if len(name) > len(path) || path[:len(name)] != string(name) {
			continue
		}
		rest := path[len(name):]
		if inner := *c; rest == "" || rest[0] == '.' && inner.seekPath(rest[1:]) {
			*c = inner
			return true
		}
	}
	return false
}
