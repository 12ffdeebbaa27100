package schema

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// An object is a JSON object that keeps the order of its keys, which is part of a schema's identity. The other values
// are []any, string, json.Number, bool and nil. A nil *object is empty.
type object struct {
	members []member
	index   map[string]int // only of a large object
}

type member struct {
	key   string
	value any
}

func (o *object) all() []member {
	if o == nil {
		return nil
	}
	return o.members
}

// find returns the position of a key, or -1.
func (o *object) find(key string) int {
	if o == nil || o.index == nil {
		return slices.IndexFunc(o.all(), func(m member) bool { return m.key == key })
	}
	if i, ok := o.index[key]; ok {
		return i
	}
	return -1
}

func (o *object) has(key string) bool { return o.find(key) >= 0 }

// get returns the value of a key, or nil.
func (o *object) get(key string) any {
	if i := o.find(key); i >= 0 {
		return o.members[i].value
	}
	return nil
}

// set adds a key. A repeated key keeps its first position and its last value, as in Java.
func (o *object) set(key string, value any) {
	if i := o.find(key); i >= 0 {
		o.members[i].value = value
		return
	}
	o.members = append(o.members, member{key, value})
	if o.index != nil {
		o.index[key] = len(o.members) - 1
	} else if len(o.members) > 16 {
		o.index = make(map[string]int)
		for i, m := range o.members {
			o.index[m.key] = i
		}
	}
}

// valueOf returns the value of a key if it has type T, and otherwise zero.
func valueOf[T any](o *object, key string) T {
	v, _ := o.get(key).(T)
	return v
}

var (
	errNotUTF8     = errors.New("invalid JSON: the text is not UTF-8")
	errJSONTooDeep = fmt.Errorf("nested more than %d levels deep", maxJSONDepth)
)

// decodeJSON parses exactly one JSON value.
func decodeJSON(text string) (any, error) {
	if !utf8.ValidString(text) {
		return nil, errNotUTF8
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	v, err := decodeValue(d, 0)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if err == nil && strings.Trim(text[d.InputOffset():], " \t\r\n") != "" {
		err = errors.New("text follows the value")
	}
	if err != nil {
		return nil, fmt.Errorf("invalid JSON at byte %d: %w", d.InputOffset(), err)
	}
	return v, nil
}

func decodeValue(d *json.Decoder, depth int) (any, error) {
	if depth > maxJSONDepth {
		return nil, errJSONTooDeep
	}
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	switch token {
	case json.Delim('['):
		list := []any{}
		for d.More() {
			v, err := decodeValue(d, depth+1)
			if err != nil {
				return nil, err
			}
			list = append(list, v)
		}
		_, err := d.Token()
		return list, err
	case json.Delim('{'):
		o := new(object)
		for d.More() {
			key, err := d.Token()
			if err != nil {
				return nil, err
			}
			v, err := decodeValue(d, depth+1)
			if err != nil {
				return nil, err
			}
			name, _ := key.(string)
			o.set(name, v)
		}
		_, err := d.Token()
		return o, err
	}
	if n, isNumber := token.(json.Number); isNumber {
		return n, checkNumber(n)
	}
	return token, nil
}

func checkNumber(n json.Number) error {
	if !isBoundedNumber(n) {
		return fmt.Errorf("the number %.40s has too many digits or too large an exponent", n)
	}
	return nil
}

// isBoundedNumber reports whether exact arithmetic on n is cheap. It is true of every float64.
func isBoundedNumber(n json.Number) bool {
	i := strings.IndexAny(string(n), "eE")
	if i < 0 {
		return len(n) <= 1000
	}
	exponent, err := strconv.Atoi(string(n[i+1:]))
	return err == nil && len(n) <= 1000 && -400 <= exponent && exponent <= 400
}

// jsonStyle says how to print a value. The output is always compact, with the escapes that Java writes.
type jsonStyle struct {
	sorted bool                     // keys
	number func(json.Number) string // nil keeps the digits
}

func (s jsonStyle) format(v any) string { return string(s.append(nil, v)) }

func (s jsonStyle) append(out []byte, v any) []byte {
	switch v := v.(type) {
	case *object:
		return append(s.appendMembers(append(out, '{'), v.all()), '}')
	case []any:
		out = append(out, '[')
		for i, element := range v {
			if i > 0 {
				out = append(out, ',')
			}
			out = s.append(out, element)
		}
		return append(out, ']')
	case string:
		return appendString(out, v)
	case json.Number:
		if s.number != nil {
			return append(out, s.number(v)...)
		}
		return append(out, v...)
	case bool:
		return strconv.AppendBool(out, v)
	}
	return append(out, "null"...)
}

// appendMembers continues the object that out has opened.
func (s jsonStyle) appendMembers(out []byte, members []member) []byte {
	if s.sorted {
		members = slices.SortedFunc(slices.Values(members), func(a, b member) int { return strings.Compare(a.key, b.key) })
	}
	for _, m := range members {
		out = s.append(appendKey(out, m.key), m.value)
	}
	return out
}

// appendKey starts a member of the object that out has opened.
func appendKey(out []byte, key string) []byte {
	if out[len(out)-1] != '{' {
		out = append(out, ',')
	}
	return append(appendString(out, key), ':')
}

func appendString(out []byte, s string) []byte {
	out = append(out, '"')
	for _, c := range []byte(s) {
		if c >= ' ' && c != '"' && c != '\\' {
			out = append(out, c)
		} else if i := strings.IndexByte("\"\\\b\t\n\f\r", c); i >= 0 {
			out = append(out, '\\', `"\btnfr`[i])
		} else {
			out = fmt.Appendf(out, `\u%04X`, c)
		}
	}
	return append(out, '"')
}
