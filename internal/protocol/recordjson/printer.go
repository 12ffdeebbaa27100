package recordjson

import (
	"encoding/base64"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol/schema"
)

// printer reads one message and prints it.
type printer struct {
	*reader
	m       *schema.Message
	version int16
	nested  map[string]*schema.Message // schemas of messages embedded in bytes fields
	// consumers is set in a GroupMetadataValue whose protocol type is "consumer".
	consumers bool
}

func (p *printer) flexible() bool { return p.m.Flexible.Contains(p.version) }

// fields prints an object with its regular fields and the tagged fields that are present.
func (p *printer) fields(dst []byte, fields []schema.Field) []byte {
	printed := map[string]string{}
	for i := range fields {
		f := &fields[i]
		if f.Versions.Contains(p.version) && !f.Tagged.Contains(p.version) {
			printed[f.Name] = string(p.field(f))
		}
	}
	if p.flexible() {
		p.tags(fields, printed)
	}
	dst = append(dst, '{')
	first := true
	for i := range fields {
		text, ok := printed[fields[i].Name]
		if !ok {
			continue
		}
		if !first {
			dst = append(dst, ',')
		}
		first = false
		dst = append(appendText(dst, camel(fields[i].Name)), ':')
		dst = append(dst, text...)
	}
	return append(dst, '}')
}

// tags reads the tagged fields, and skips those that the schema doesn't have.
func (p *printer) tags(fields []schema.Field, printed map[string]string) {
	for range p.uvarint() {
		tag, size := p.uvarint(), p.uvarint()
		body := p.take(int(min(size, math.MaxInt32)))
		if p.err != nil {
			return
		}
		for i := range fields {
			f := &fields[i]
			if f.Tagged.Contains(p.version) && uint64(f.Tag) == tag {
				inner := *p
				inner.reader = &reader{b: body}
				printed[f.Name] = string(inner.tagged(f))
				p.err = inner.err
			}
		}
	}
}

// tagged prints a tagged field. There, a nullable struct is preceded by a varint.
func (p *printer) tagged(f *schema.Field) []byte {
	if f.Struct && !f.Array && f.Nullable.Contains(p.version) {
		if p.uvarint() == 0 {
			return []byte("null")
		}
		return p.value(nil, f, false)
	}
	return p.field(f)
}

func (p *printer) field(f *schema.Field) []byte {
	nullable := f.Nullable.Contains(p.version)
	if !f.Array {
		return p.value(nil, f, nullable)
	}
	n := p.length(p.flexible(), true)
	if n < 0 {
		return []byte("null")
	}
	dst := []byte{'['}
	for i := range n {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = p.value(dst, f, false)
		if p.err != nil {
			break
		}
	}
	return append(dst, ']')
}

// value prints a single value of the field's type.
func (p *printer) value(dst []byte, f *schema.Field, nullable bool) []byte {
	if f.Struct {
		return p.structure(dst, f, nullable)
	}
	switch f.Type {
	case "bool":
		return strconv.AppendBool(dst, p.uint(1) != 0)
	case "int8":
		return strconv.AppendInt(dst, int64(int8(p.uint(1))), 10)
	case "int16":
		return strconv.AppendInt(dst, int64(int16(p.uint(2))), 10)
	case "uint16":
		return strconv.AppendUint(dst, p.uint(2), 10)
	case "int32":
		return strconv.AppendInt(dst, int64(int32(p.uint(4))), 10)
	case "uint32":
		return strconv.AppendUint(dst, p.uint(4), 10)
	case "int64":
		return strconv.AppendInt(dst, int64(p.uint(8)), 10)
	case "float64":
		return strconv.AppendFloat(dst, math.Float64frombits(p.uint(8)), 'g', -1, 64)
	case "uuid":
		return appendText(dst, base64.RawURLEncoding.EncodeToString(p.take(16)))
	case "string":
		n := p.length(p.flexible(), false)
		if n < 0 {
			return append(dst, "null"...)
		}
		s := string(p.take(n))
		p.consumers = p.consumers || f.Name == "protocolType" && s == "consumer"
		return appendText(dst, s)
	case "bytes":
		return p.bytes(dst, f)
	}
	panic("BUG: no way to print a field of type " + f.Type)
}

// structure prints a nested object. A nullable one is preceded by a marker byte.
func (p *printer) structure(dst []byte, f *schema.Field, nullable bool) []byte {
	if nullable && int8(p.uint(1)) < 0 {
		return append(dst, "null"...)
	}
	return p.fields(dst, p.m.Struct(f.Type).Fields)
}

// embedded maps the bytes fields of a classic consumer group's members to the messages they contain.
var embedded = map[string]string{
	"subscription": "ConsumerProtocolSubscription",
	"assignment":   "ConsumerProtocolAssignment",
}

func (p *printer) bytes(dst []byte, f *schema.Field) []byte {
	n := p.length(p.flexible(), true)
	if n < 0 {
		return append(dst, "null"...)
	}
	b := p.take(n)
	if inner := p.nested[embedded[f.Name]]; p.consumers && inner != nil && len(b) > 0 {
		r := &reader{b: b}
		version := min(int16(r.uint(2)), inner.Versions.Max) // newer ones only add fields
		q := printer{reader: r, m: inner, version: version}
		text := q.fields(nil, inner.Fields)
		if r.err == nil {
			return append(dst, text...)
		}
	}
	return appendText(dst, base64.StdEncoding.EncodeToString(b))
}

// camel converts a field name to Kafka's JSON spelling.
func camel(name string) string { return strings.ToLower(name[:1]) + name[1:] }

// appendText quotes text as Kafka's JSON library does.
func appendText(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for _, c := range []byte(s) {
		switch at := strings.IndexByte("\"\\\n\r\t\b\f", c); {
		case at >= 0:
			dst = append(dst, '\\', `"\nrtbf`[at])
		case c < ' ':
			dst = fmt.Appendf(dst, `\u%04X`, c)
		default:
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}
