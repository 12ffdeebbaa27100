package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/travisjeffery/jocko/internal/base/jsontext"
)

// jsonCursor reads a JSON text, avoiding copies where possible. Its results have a meaning only if the text is valid. With any other
// text, kind, null, token, each, field, memberName and skipValue still end, and do not panic.
type jsonCursor struct {
	b  []byte
	at int
}

// newJSONCursor returns a cursor over b, or an error if b is not a JSON object.
func newJSONCursor(b []byte) (*jsonCursor, error) {
	c := &jsonCursor{b: b}
	if !jsontext.Valid(b) {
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

// kind skips whitespace and returns the first byte of the next value, which determines its type. It returns 0 at the end.
func (c *jsonCursor) kind() byte {
	for ; c.at < len(c.b); c.at++ {
		if b := c.b[c.at]; b > ' ' {
			return b
		}
	}
	return 0
}

func (c *jsonCursor) advance(bytes int) { c.at = min(c.at+bytes, len(c.b)) }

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
	c.advance(len("null"))
	return true
}

// token returns the next string or number verbatim.
func (c *jsonCursor) token() []byte {
	isQuoted := c.kind() == '"'
	b, from, at := c.b, c.at, c.at+1
	for ; isQuoted && at < len(b) && b[at] != '"'; at++ {
		if b[at] == '\\' {
			at++
		}
	}
	if isQuoted {
		at++
	}
	for !isQuoted && at < len(b) && b[at] > ' ' && b[at] != ',' && b[at] != ']' && b[at] != '}' {
		at++
	}
	c.at = min(at, len(b))
	return b[from:c.at]
}

// verbatim returns the text of the next value, of any type.
func (c *jsonCursor) verbatim() []byte {
	c.kind()
	from := c.at
	c.skipValue()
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
	return unescapeJSON(plain), nil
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

type unknownFieldError struct{ error }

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
			return unknownFieldError{fmt.Errorf("unknown field %s: want %s", quoted, strings.Join(known, ", "))}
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
	for kind := c.kind(); kind != end && kind != 0; kind = c.kind() {
		if kind == ',' {
			c.at++
		}
		if err := f(); err != nil {
			return err
		}
	}
	c.advance(1)
	return nil
}

// field consumes a value. It returns nil for null, the contents of a string, and the JSON of anything else.
func (c *jsonCursor) field() []byte {
	if c.null() {
		return nil
	}
	if c.kind() != '"' {
		return c.verbatim()
	}
	quoted := c.token()
	plain := quoted[1:max(len(quoted)-1, 1)]
	if bytes.IndexByte(plain, '\\') < 0 {
		return plain[:len(plain):len(plain)]
	}
	return unescapeJSON(plain)
}

// memberName consumes the name of an object's member and the colon after it.
func (c *jsonCursor) memberName() []byte {
	name := c.field()
	c.kind()
	c.advance(1)
	return name
}

// skipValue consumes a value. It does not recurse, because the value may be deeply nested.
func (c *jsonCursor) skipValue() {
	for depth := 0; ; {
		switch c.kind() {
		case 0:
			return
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
		if depth <= 0 {
			return
		}
	}
}
