package records

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/travisjeffery/jocko/internal/base/jsontext"
)

// FormatHelp describes the template syntax of NewTemplate.
const FormatHelp = `%s value, %S its length, %R its length as 4 big-endian bytes, %k key, %K its
length, %h headers, %t topic, %p partition, %o offset, %T timestamp (ms), %% a percent sign, and
the escapes \n \r \t \0 \\ \xHH. The length of null is -1.`

// Formatter appends a record's text to dst.
type Formatter func(dst []byte, r *Record) ([]byte, error)

// NewTemplate compiles a printf-like format. Null keys and values are printed as the null argument. It fails for an
// unknown verb or escape, and for a trailing % or backslash.
func NewTemplate(format string, null []byte) (Formatter, error) {
	var parts []Formatter
	var text []byte
	literal := func() {
		if len(text) > 0 {
			t := text
			parts = append(parts, func(dst []byte, _ *Record) ([]byte, error) {
				return append(dst, t...), nil
			})
			text = nil
		}
	}
	for i := 0; i < len(format); i++ {
		switch c := format[i]; {
		case c == '\\':
			b, size, err := escapeAt(format[i:])
			if err != nil {
				return nil, err
			}
			text = append(text, b)
			i += size - 1
		case c != '%':
			text = append(text, c)
		case strings.HasPrefix(format[i:], "%%"):
			text = append(text, '%')
			i++
		default:
			literal()
			i++
			if i == len(format) {
				return nil, fmt.Errorf("trailing %%: write %%%% for a percent sign")
			}
			part := verb(format[i], null)
			if part == nil {
				return nil, fmt.Errorf("unknown %%%c: want %s", format[i], FormatHelp)
			}
			parts = append(parts, part)
		}
	}
	literal()
	return func(dst []byte, r *Record) (_ []byte, err error) {
		for _, part := range parts {
			if dst, err = part(dst, r); err != nil {
				return nil, err
			}
		}
		return dst, nil
	}, nil
}

// verb returns the formatter for a % verb, or nil if the verb is unknown.
func verb(letter byte, null []byte) Formatter {
	infallible := func(f func(dst []byte, r *Record) []byte) Formatter {
		return func(dst []byte, r *Record) ([]byte, error) { return f(dst, r), nil }
	}
	number := func(f func(r *Record) int64) Formatter {
		return infallible(func(dst []byte, r *Record) []byte {
			return strconv.AppendInt(dst, f(r), 10)
		})
	}
	switch letter {
	case 's':
		return infallible(func(dst []byte, r *Record) []byte { return appendOr(dst, r.Value, null) })
	case 'k':
		return infallible(func(dst []byte, r *Record) []byte { return appendOr(dst, r.Key, null) })
	case 'S':
		return number(func(r *Record) int64 { return length(r.Value) })
	case 'K':
		return number(func(r *Record) int64 { return length(r.Key) })
	case 'R':
		return infallible(func(dst []byte, r *Record) []byte {
			return binary.BigEndian.AppendUint32(dst, uint32(length(r.Value)))
		})
	case 't':
		return infallible(func(dst []byte, r *Record) []byte { return append(dst, r.topic...) })
	case 'p':
		return number(func(r *Record) int64 { return int64(r.partition) })
	case 'o':
		return number(func(r *Record) int64 { return r.Offset })
	case 'T':
		return number(func(r *Record) int64 { return r.timestamp })
	case 'h':
		return func(dst []byte, r *Record) ([]byte, error) { return appendHeaders(dst, r, null) }
	}
	return nil
}

func appendOr(dst, b, null []byte) []byte {
	if b == nil {
		return append(dst, null...)
	}
	return append(dst, b...)
}

func length(b []byte) int64 {
	if b == nil {
		return -1
	}
	return int64(len(b))
}

// appendHeaders appends headers as key=value,key=value without escaping, so commas are ambiguous. AppendJSON is not.
func appendHeaders(dst []byte, r *Record, null []byte) ([]byte, error) {
	first := true
	err := r.EachHeader(func(key, value []byte) {
		if !first {
			dst = append(dst, ',')
		}
		first = false
		dst = append(append(dst, key...), '=')
		dst = appendOr(dst, value, null)
	})
	return dst, err
}

// NewDelimited returns a formatter that prints each value followed by delimiter. If keyDelimiter is not empty, the
// key and keyDelimiter precede the value.
func NewDelimited(keyDelimiter, delimiter string, null []byte) Formatter {
	return func(dst []byte, r *Record) ([]byte, error) {
		if keyDelimiter != "" {
			dst = append(appendOr(dst, r.Key, null), keyDelimiter...)
		}
		return append(appendOr(dst, r.Value, null), delimiter...), nil
	}
}

// AppendJSON appends a record as one line of JSON. It is lossless: data that is not UTF-8 is base64-encoded in a
// field with the suffix _base64, which replaces the plain field. The field transaction marks a record whose
// Transaction is neither empty nor committed. It fails if a header is malformed.
func AppendJSON(dst []byte, r *Record) ([]byte, error) {
	dst = append(dst, `{"topic":`...)
	dst = jsontext.AppendString(dst, []byte(r.topic))
	dst = append(dst, `,"partition":`...)
	dst = strconv.AppendInt(dst, int64(r.partition), 10)
	dst = append(dst, `,"offset":`...)
	dst = strconv.AppendInt(dst, r.Offset, 10)
	dst = append(dst, `,"timestamp":`...)
	dst = strconv.AppendInt(dst, r.timestamp, 10)
	dst = append(dst, `,"timestamp_type":"`...)
	if r.appendTime {
		dst = append(dst, "append"...)
	} else {
		dst = append(dst, "create"...)
	}
	dst = append(dst, `",`...)
	if r.Transaction != "" && r.Transaction != TransactionCommitted {
		dst = fmt.Appendf(dst, `"transaction":%q,`, r.Transaction)
	}
	dst = appendJSONData(dst, "key", r.Key, &r.KeyDecoding)
	dst = append(dst, ',')
	dst = appendJSONData(dst, "value", r.Value, &r.ValueDecoding)
	dst = append(dst, `,"headers":[`...)
	first := true
	err := r.EachHeader(func(key, value []byte) {
		if !first {
			dst = append(dst, ',')
		}
		first = false
		dst = append(dst, '{')
		dst = appendJSONField(dst, "key", key)
		dst = append(dst, ',')
		dst = appendJSONField(dst, "value", value)
		dst = append(dst, '}')
	})
	return append(dst, "]}\n"...), err
}

// appendJSONData appends a key or value. Decoded data is embedded as JSON and followed by its format, any schema ID
// and any Original.
func appendJSONData(dst []byte, name string, b []byte, decoding *Decoding) []byte {
	if decoding.Format != "" {
		dst = fmt.Appendf(dst, `"%[1]s":%[2]s,"%[1]s_format":%[3]q`, name, b, decoding.Format)
		if decoding.HasSchema {
			dst = fmt.Appendf(dst, `,"%s_schema_id":%d`, name, decoding.SchemaID)
		}
		if decoding.Original != nil {
			dst = appendOriginal(dst, name, decoding.Original, b)
		}
		return dst
	}
	dst = appendJSONField(dst, name, b)
	if decoding.Err != nil {
		dst = appendJSONField(append(dst, ','), name+"_error", []byte(strings.ToValidUTF8(decoding.Err.Error(), "?")))
	}
	return dst
}

func appendJSONField(dst []byte, name string, b []byte) []byte {
	dst = append(append(dst, '"'), name...)
	switch {
	case b == nil:
		return append(dst, `":null`...)
	case utf8.Valid(b):
		return jsontext.AppendString(append(dst, `":`...), b)
	}
	dst = append(dst, `_base64":"`...)
	dst = base64.StdEncoding.AppendEncode(dst, b)
	return append(dst, '"')
}
