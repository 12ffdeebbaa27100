package records

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// Data is the key or the value of one input record, before any encoding with a schema. It is not null.
type Data struct {
	// Part is "key" or "value".
	Part string
	Form Form
	// Text is a line's text, the text of a JSON value, or the bytes of a _base64 field.
	Text []byte
	// IsConsumed means that the JSON record has an offset, as every record that consume prints has.
	IsConsumed bool
	// Decoding is what the JSON record states about the way that consume decoded the data. It is zero if consume did not.
	Decoding Decoding
}

// Form is the way in which the input gives a key or a value.
type Form int

// The forms.
const (
	FormLine   Form = iota // text between delimiters, or the argument of --key
	FormJSON               // the field key or value
	FormBase64             // the field key_base64 or value_base64
)

// IsString reports whether the data is a JSON string.
func (d *Data) IsString() bool { return d.Form == FormJSON && d.Text[0] == '"' }

// Bytes returns the bytes to send if no schema encodes the data. For data that consume has decoded, those are the original
// bytes. It fails if such data was edited or lacks them, and for a bare number or boolean.
func (d *Data) Bytes() ([]byte, error) {
	switch {
	case d.Form != FormJSON:
		return d.Text, nil
	case d.Decoding.Original != nil:
		isEdited, err := d.IsEdited()
		if isEdited && d.isPlainJSON() {
			return compact(d.Text), nil
		}
		if isEdited {
			return nil, fmt.Errorf("the %[1]s was edited after it was decoded as %[2]s, and only a schema can encode it again: "+
				"select one with --%[1]s-schema, or replace the field %[1]s with %[1]s_base64", d.Part, d.Decoding.Format)
		}
		return d.Decoding.Original.Bytes, err
	case d.Decoding.HasSchema:
		return nil, fmt.Errorf("the %[1]s was decoded with a schema, and the record lacks %[1]s_original: "+
			"encode it with --%[1]s-format schema, or consume it again", d.Part)
	case d.isPlainJSON():
		return compact(d.Text), nil
	case d.Decoding.Format != "":
		return nil, fmt.Errorf("the %[1]s was decoded as %[2]s, and the record lacks %[1]s_original: consume it again", d.Part, d.Decoding.Format)
	case !d.IsString():
		return nil, fmt.Errorf("want a string, an object, an array or null, not %s", (&jsonCursor{b: d.Text}).kindName())
	}
	return unquote(d.Text)
}

// isPlainJSON reports whether the JSON text is itself the data. That holds for what consume has printed with the format json, and for
// an object or an array that nothing has decoded.
func (d *Data) isPlainJSON() bool {
	if d.Decoding.Format == "" {
		return d.Text[0] == '{' || d.Text[0] == '['
	}
	return d.Decoding.Format == "json" && !d.Decoding.HasSchema
}

// compact returns a copy of valid JSON without white space.
func compact(text []byte) []byte {
	var out bytes.Buffer
	_ = json.Compact(&out, text) // It fails only for invalid JSON.
	return out.Bytes()
}

// IsEdited reports whether a JSON value differs from the one that consume printed. Decoding.Original must not be nil.
//
// It fails if the only difference is in digits that a float64 lacks. Many JSON tools round such numbers, so either result
// could be wrong without anyone noticing.
func (d *Data) IsEdited() (bool, error) {
	got, want := checksumJSON(d.Text), d.Decoding.Original.checksum
	if got.rounded == want.rounded && got.exact != want.exact {
		return false, fmt.Errorf("only the last digits of a large number have changed, as when jq 1.6 or JavaScript rounds it: "+
			"use a tool that keeps the digits or, if the change is intended, remove %[1]s_original and add --%[1]s-format schema", d.Part)
	}
	return got != want, nil
}

// jsonData collects the fields of a JSON object that describe a key or a value.
type jsonData struct {
	Data           // Text is nil for null
	isPresent bool // the object has the plain field or the one with the suffix _base64
}

// readField reads the field whose name is the part's followed by suffix.
func (d *jsonData) readField(c *jsonCursor, suffix string) error {
	switch suffix {
	case "_format":
		format, err := c.optionalText()
		d.Decoding.Format = string(format)
		return err
	case "_schema_id":
		id, isPresent, err := c.integer()
		d.Decoding.SchemaID, d.Decoding.HasSchema = int(id), isPresent
		return err
	case "_original":
		var err error
		d.Decoding.Original, err = c.original()
		return err
	case "_error":
		_, err := c.optionalText()
		return err
	}
	if d.isPresent {
		return fmt.Errorf("%s and %[1]s_base64 are mutually exclusive", d.Part)
	}
	d.isPresent = true
	if c.null() {
		return nil
	}
	if suffix == "" {
		d.Form, d.Text = FormJSON, c.verbatim()
		return nil
	}
	var err error
	d.Form = FormBase64
	d.Text, err = c.base64()
	return err
}

// resolve returns the bytes to send, which are nil for null. encode may be nil.
func (d *jsonData) resolve(encode EncodeFunc) (data []byte, err error) {
	// A schema may encode JSON's null, which is then no tombstone.
	const null = "null"
	if original := d.Decoding.Original; d.isPresent && d.Text == nil && original != nil && original.checksum == checksumJSON([]byte(null)) {
		d.Form, d.Text = FormJSON, []byte(null)
	}
	switch {
	case d.Text == nil:
		return nil, nil
	case encode == nil:
		data, err = d.Bytes()
	default:
		data, err = encode(d.Data)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", d.Part, err)
	}
	return data, nil
}

// jsonPair is the key and the value of a record or of a header.
type jsonPair struct{ key, value jsonData }

func newJSONPair() jsonPair {
	return jsonPair{key: jsonData{Data: Data{Part: "key"}}, value: jsonData{Data: Data{Part: "value"}}}
}

// readField reads a field whose name begins with key or value.
func (p *jsonPair) readField(c *jsonCursor, name string) error {
	if suffix, ok := strings.CutPrefix(name, "key"); ok {
		return p.key.readField(c, suffix)
	}
	return p.value.readField(c, strings.TrimPrefix(name, "value"))
}

// base64 reads a string and decodes it. The result is not nil.
func (c *jsonCursor) base64() ([]byte, error) {
	text, err := c.text()
	if err != nil {
		return nil, err
	}
	if text, err = base64.StdEncoding.AppendDecode([]byte{}, text); err != nil {
		return nil, errors.New("invalid base64")
	}
	return text, nil
}
