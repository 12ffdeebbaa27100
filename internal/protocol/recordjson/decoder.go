package recordjson

import (
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/travisjeffery/jocko/internal/protocol/schema"
)

// topicFiles maps each internal topic to a predicate for the schema files of its records.
var topicFiles = map[string]func(file string) bool{
	"__consumer_offsets": func(file string) bool {
		return strings.HasSuffix(file, "offset_commit") || file == "record_group_metadata" ||
			strings.HasPrefix(file, "record_consumer_group_") ||
			strings.HasPrefix(file, "record_share_group_") ||
			strings.HasPrefix(file, "record_streams_group_")
	},
	"__transaction_state": func(file string) bool { return file == "record_transaction_log" },
	"__share_group_state": func(file string) bool {
		return file == "record_share_snapshot" || file == "record_share_update"
	},
}

// tombstone stands for a null value.
const tombstone = "<DELETE>"

// messages parses the schema files once.
var messages = sync.OnceValues(schema.Load)

// Decoder prints the records of one internal topic.
type Decoder struct {
	keys, values map[int16]*schema.Message // by record type
	nested       map[string]*schema.Message
}

// For returns the decoder for topic and reports whether it is an internal topic.
func For(topic string) (*Decoder, bool) {
	inTopic, ok := topicFiles[topic]
	if !ok {
		return nil, false
	}
	all, err := messages()
	if err != nil {
		panic("BUG: " + err.Error()) // the files are part of the binary
	}
	d := &Decoder{
		keys: map[int16]*schema.Message{}, values: map[int16]*schema.Message{},
		nested: map[string]*schema.Message{},
	}
	for _, m := range all {
		switch {
		case m.Kind == schema.RecordKey && inTopic(m.File):
			d.keys[m.Key] = m
		case m.Kind == schema.RecordValue && inTopic(m.File):
			d.values[m.Key] = m
		case m.Kind == schema.Data:
			d.nested[m.Name] = m
		}
	}
	return d, true
}

// Format formats a record's key and value. If decoding fails, keyText is the message that Kafka's tool prints and
// valueText is empty.
func (d *Decoder) Format(offset int64, key, value []byte) (keyText, valueText string) {
	keyText, valueText, err := d.format(key, value)
	switch unknown, ok := err.(unknownType); {
	case err == nil:
		return keyText, valueText
	case ok:
		return fmt.Sprintf("Unknown record type %d at offset %d, skipping.", unknown, offset), ""
	}
	return fmt.Sprintf("Error at offset %d, skipping. %v", offset, err), ""
}

func (d *Decoder) format(key, value []byte) (keyText, valueText string, err error) {
	kind, keyText, err := d.key(key)
	if err == nil {
		valueText, err = d.value(kind, value)
	}
	return keyText, valueText, err
}

// unknownType is the record type of a key that no schema has.
type unknownType int16

func (t unknownType) Error() string { return fmt.Sprintf("unknown record type %d", int16(t)) }

// decodeError is a decoding error worded as in Kafka's tool.
type decodeError string

func (p decodeError) Error() string { return string(p) }

// key prints a key, whose first two bytes are the type of the record.
func (d *Decoder) key(b []byte) (kind int16, text string, err error) {
	r := &reader{b: b}
	kind = int16(r.uint(2))
	if r.err != nil {
		return 0, "", decodeError("Could not read version from key's buffer.")
	}
	m, ok := d.keys[kind]
	if !ok {
		return 0, "", unknownType(kind)
	}
	p := printer{reader: r, m: m}
	data := p.fields(nil, m.Fields)
	if r.err != nil {
		return 0, "", truncatedError(kind, "key")
	}
	return kind, `{"type":"` + strconv.Itoa(int(kind)) + `","data":` + string(data) + "}", nil
}

// value prints a value, whose first two bytes are the version of its schema. It may be null.
func (d *Decoder) value(kind int16, b []byte) (string, error) {
	if b == nil {
		return tombstone, nil
	}
	m, ok := d.values[kind]
	if !ok {
		return "", unknownType(kind)
	}
	r := &reader{b: b}
	version := int16(r.uint(2))
	if r.err != nil {
		return "", decodeError("Could not read version from value's buffer.")
	}
	if !m.Versions.Contains(version) {
		return "", decodeError(
			fmt.Sprintf("Found an unknown record version %d for %d type", version, kind),
		)
	}
	p := printer{reader: r, m: m, version: version, nested: d.nested}
	data := p.fields(nil, m.Fields)
	if r.err != nil {
		return "", truncatedError(version, "value")
	}
	return `{"version":"` + strconv.Itoa(int(version)) + `","data":` + string(data) + "}", nil
}

// truncatedError returns the error for a key or value that is shorter than its schema.
func truncatedError(version int16, part string) error {
	return decodeError(
		fmt.Sprintf("Could not read record with version %d from %s's buffer.", version, part),
	)
}
