package records

import (
	"bytes"
	"fmt"
	"strings"
)

// LineParser parses input records into messages. The messages alias the input.
type LineParser struct {
	KeyDelimiter []byte // if empty, the whole record is the value
	Key          []byte // default key
	Null         []byte // a key or value equal to this is null; nil disables this
	Headers      []Header
	Partition    int32 // -1: by key, or round-robin
	JSON         bool
	now          int64 // default timestamp
}

func (p *LineParser) parse(record []byte, m *Message) error {
	if p.JSON {
		return p.parseJSON(record, m)
	}
	m.key, m.value, m.headers, m.partition, m.timestamp = p.Key, record, p.Headers, p.Partition,
		p.now
	if len(p.KeyDelimiter) > 0 {
		if at := bytes.Index(record, p.KeyDelimiter); at >= 0 {
			m.key, m.value = record[:at], record[at+len(p.KeyDelimiter):]
		}
	}
	if p.Null != nil {
		m.key, m.value = p.orNull(m.key), p.orNull(m.value)
	}
	return nil
}

func (p *LineParser) orNull(b []byte) []byte {
	if bytes.Equal(b, p.Null) {
		return nil
	}
	return b
}

// ParseHeaders parses key=value arguments, preserving order and duplicate keys.
func ParseHeaders(args []string) ([]Header, error) {
	var list []Header
	for _, w := range args {
		key, value, ok := strings.Cut(w, "=")
		if !ok || key == "" {
			return nil, fmt.Errorf("%q is not of the form key=value", w)
		}
		list = append(list, Header{key, []byte(value)})
	}
	return list, nil
}
