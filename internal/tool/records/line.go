package records

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// LineParser parses pieces of input into records, which alias the input. A nil key or value is null.
type LineParser struct {
	KeyDelimiter []byte // if empty, the whole record is the value
	Key          []byte // default key
	Null         []byte // a key or value equal to this is null; nil disables this
	Headers      []kgo.RecordHeader
	Partition    int32 // -1: by key, or round-robin
	Syntax       Syntax
	KeyField     string // the field of an object that has the key, or ""; see jsonCursor.seekPath
	// UseJSONPartition makes the partition field of a JSON record take precedence over Partition.
	UseJSONPartition bool
	// EncodeKey and EncodeValue, if not nil, convert what is not null. With JSON, their field may then be any JSON value.
	EncodeKey, EncodeValue EncodeFunc

	now             time.Time // default timestamp
	hasParsedObject bool
	isCopy          bool // the last record that was parsed comes from a topic
}

// An EncodeFunc converts a key or a value to the bytes to send, which may alias it.
type EncodeFunc func(Data) ([]byte, error)

func (p *LineParser) parse(text []byte, r *kgo.Record) (err error) {
	switch {
	case p.Syntax == SyntaxRecords:
		return p.parseJSON(text, r)
	case p.Syntax.IsStructured():
		return p.parseObject(text, r)
	}
	if p.EncodeValue != nil { // The line is text, and not the record's own bytes.
		text = bytes.TrimPrefix(text, byteOrderMark)
	}
	p.parseLine(text, r)
	if p.EncodeKey == nil && p.EncodeValue == nil {
		return nil
	}
	if r.Key, err = encodeText(p.EncodeKey, "key", r.Key); err != nil {
		return err
	}
	r.Value, err = encodeText(p.EncodeValue, "value", r.Value)
	return err
}

// encodeText applies encode, which may be nil, to a key or a value that is not from a JSON record. Null stays null.
func encodeText(encode EncodeFunc, part string, text []byte) ([]byte, error) {
	if encode == nil || text == nil {
		return text, nil
	}
	data, err := encode(Data{Part: part, Form: FormLine, Text: text})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", part, err)
	}
	return data, nil
}

// byteOrderMark is what Windows tools put at the start of each file. It begins any line of an input that joins several files.
var byteOrderMark = []byte("\ufeff")

// trimLine removes a byte order mark and the carriage return of a Windows line end, unless the input has exact bytes. It returns false
// for a blank line, which is no record unless it stands for null.
func (p *LineParser) trimLine(text []byte) (_ []byte, isRecord bool) {
	if p.Syntax == SyntaxBytes {
		return text, true
	}
	text = bytes.TrimSuffix(bytes.TrimPrefix(text, byteOrderMark), []byte("\r"))
	isEmptyNull := p.Null != nil && len(p.Null) == 0 && len(p.KeyDelimiter) == 0
	switch {
	case len(text) == 0:
		return text, isEmptyNull
	case p.Syntax.IsStructured() || p.EncodeValue != nil:
		return text, len(bytes.TrimSpace(text)) > 0
	}
	return text, true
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
		if err := client.CheckNewName("header", key); err != nil {
			return nil, err
		}
		list = append(list, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}
	return list, nil
}
