package records

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// LineParser parses pieces of input into records, which alias the input. A nil key or value is null.
type LineParser struct {
	KeyDelimiter []byte // if empty, the whole record is the value
	Key          []byte // default key
	Null         []byte // a key or value equal to this is null; nil disables this
	Headers      []kgo.RecordHeader
	Partition    int32 // -1: by key, or round-robin
	JSON         bool
	// UseJSONPartition makes the partition field of a JSON record take precedence over Partition.
	UseJSONPartition bool
	// EncodeKey and EncodeValue, if not nil, convert what is not null. With JSON, their field may then be any JSON value.
	EncodeKey, EncodeValue EncodeFunc

	now time.Time // default timestamp
}

// An EncodeFunc converts a JSON text to the bytes to send, which must not alias it.
type EncodeFunc func(text []byte) ([]byte, error)

func (p *LineParser) parse(text []byte, r *kgo.Record) (err error) {
	if !p.JSON {
		p.parseLine(text, r)
	} else if err := p.parseJSON(text, r); err != nil {
		return err
	}
	if p.EncodeKey != nil && r.Key != nil {
		if r.Key, err = p.EncodeKey(r.Key); err != nil {
			return fmt.Errorf("key: %w", err)
		}
	}
	if p.EncodeValue != nil && r.Value != nil {
		if r.Value, err = p.EncodeValue(r.Value); err != nil {
			return fmt.Errorf("value: %w", err)
		}
	}
	return nil
}

func (p *LineParser) parseLine(text []byte, r *kgo.Record) {
	*r = kgo.Record{Key: p.Key, Value: text, Headers: p.Headers, Partition: p.Partition, Timestamp: p.now}
	if len(p.KeyDelimiter) > 0 {
		if at := bytes.Index(text, p.KeyDelimiter); at >= 0 {
			r.Key, r.Value = text[:at], text[at+len(p.KeyDelimiter):]
		}
	}
	if p.Null != nil {
		r.Key, r.Value = p.orNull(r.Key), p.orNull(r.Value)
	}
}

func (p *LineParser) orNull(b []byte) []byte {
	if bytes.Equal(b, p.Null) {
		return nil
	}
	return b
}

// ParseHeaders parses key=value arguments, preserving order and duplicate keys. It fails if one has no = or an
// empty key.
func ParseHeaders(args []string) ([]kgo.RecordHeader, error) {
	var list []kgo.RecordHeader
	for _, w := range args {
		key, value, ok := strings.Cut(w, "=")
		if !ok || key == "" {
			return nil, fmt.Errorf("%q is not of the form key=value", w)
		}
		list = append(list, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}
	return list, nil
}
