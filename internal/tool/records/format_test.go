package records

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// newConsumed converts a record as a consumer does.
func newConsumed(m kgo.Record) *Record {
	m.Topic, m.Partition, m.Offset = "orders", 3, 42
	r := new(Record)
	r.set(&m)
	return r
}

func TestTemplate(t *testing.T) {
	full := kgo.Record{
		Key: []byte("k"), Value: []byte("v\xffw"), Timestamp: time.UnixMilli(1700000000123),
		Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "b", Value: nil}},
	}
	for _, test := range []struct {
		format string
		m      kgo.Record
		want   string
	}{
		{`%t/%p/%o %k=%s @%T\n`, full, "orders/3/42 k=v\xffw @1700000000123\n"},
		{`%K %S`, full, "1 3"},
		{`%R`, full, "\x00\x00\x00\x03"},
		{`%h`, full, "a=1,b=NULL"},
		{`100%% \x41\t%s`, full, "100% A\tv\xffw"},
		{`%k|%s|%K|%S|%R|%h`, kgo.Record{}, "NULL|NULL|-1|-1|\xff\xff\xff\xff|"},
		{`%k|%s|%K|%S`, kgo.Record{Key: []byte{}, Value: []byte{}}, "||0|0"},
	} {
		f, err := NewTemplate(test.format, []byte("NULL"))
		if err != nil {
			t.Fatalf("%s: %v", test.format, err)
		}
		if got, err := f(nil, newConsumed(test.m)); string(got) != test.want || err != nil {
			t.Errorf("%s: %q, %v; want %q", test.format, got, err, test.want)
		}
	}
	for _, format := range []string{`%`, `%x`, `\q`, `a%`} {
		if _, err := NewTemplate(format, nil); err == nil {
			t.Errorf("%s: want an error", format)
		}
	}
}

func TestDelimited(t *testing.T) {
	f := NewDelimited(":", "\r\n", []byte("~"))
	dst, _ := f(nil, newConsumed(kgo.Record{Key: []byte("k"), Value: []byte("v")}))
	dst, _ = f(dst, newConsumed(kgo.Record{}))
	if want := "k:v\r\n~:~\r\n"; string(dst) != want {
		t.Errorf("got %q; want %q", dst, want)
	}
}

func TestJSONSchema(t *testing.T) {
	m := kgo.Record{
		Key: nil, Value: []byte("a\"\\\n\x01é\u2028"), Timestamp: time.UnixMilli(5),
		Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{0xff}}, {Key: "n", Value: nil}, {Key: "\xff", Value: []byte{}}},
	}
	got, err := AppendJSON(nil, newConsumed(m))
	want := `{"topic":"orders","partition":3,"offset":42,"timestamp":5,` +
		`"timestamp_type":"create","key":null,"value":"a\"\\\n\u0001é` + "\u2028" +
		`","headers":[{"key":"h","value_base64":"/w=="},{"key":"n","value":null},` +
		`{"key_base64":"/w==","value":""}]}` + "\n"
	if string(got) != want || err != nil {
		t.Errorf("got %s, %v\nwant %s", got, err, want)
	}
}

// TestJSONRoundTrip formats random text and binary records as JSON and parses them as produce does. Each line must
// also be valid JSON and UTF-8.
func TestJSONRoundTrip(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	nonUTF8 := 0
	for range 5000 {
		m := anyMessage(rnd)
		line, err := AppendJSON(nil, newConsumed(m))
		if err != nil || !json.Valid(line) || !utf8.Valid(line) ||
			bytes.IndexByte(line, '\n') != len(line)-1 {
			t.Fatalf("%q: %v", line, err)
		}
		p := LineParser{Syntax: SyntaxRecords, Partition: -1}
		var got kgo.Record
		if err := p.parse(line, &got); err != nil {
			t.Fatal(err)
		}
		if !sameBytes(got.Key, m.Key) || !sameBytes(got.Value, m.Value) ||
			!sameHeaders(got.Headers, m.Headers) || !got.Timestamp.Equal(m.Timestamp) {
			t.Fatalf("%+v round-tripped to %+v via %s", m, got, line)
		}
		for _, h := range m.Headers {
			if !utf8.ValidString(h.Key) {
				nonUTF8++
			}
		}
	}
	if nonUTF8 < 500 {
		t.Errorf("got %d non-UTF-8 header keys, want at least 500", nonUTF8)
	}
}

// anyMessage returns a random record whose fields are null, empty, text or binary with similar probability.
func anyMessage(rnd *rand.Rand) kgo.Record {
	randomBytes := func() []byte {
		b := make([]byte, 1+rnd.IntN(12))
		for i := range b {
			b[i] = byte(rnd.IntN(256))
		}
		if rnd.IntN(2) == 0 {
			return []byte(string([]rune(string(b)))) // UTF-8
		}
		return b
	}
	orNull := func() []byte {
		switch rnd.IntN(4) {
		case 0:
			return nil
		case 1:
			return []byte{}
		}
		return randomBytes()
	}
	m := kgo.Record{
		Key: orNull(), Value: orNull(), Timestamp: time.UnixMilli(rnd.Int64() - rnd.Int64()),
		Partition: -1,
	}
	for range rnd.IntN(4) {
		h := kgo.RecordHeader{Value: orNull()}
		if rnd.IntN(4) > 0 {
			h.Key = string(randomBytes())
		}
		m.Headers = append(m.Headers, h)
	}
	return m
}

func TestLineParser(t *testing.T) {
	var m kgo.Record
	for _, test := range []struct {
		p          LineParser
		line       string
		key, value []byte
	}{
		{LineParser{}, "a:b", nil, []byte("a:b")},
		{LineParser{KeyDelimiter: []byte(":")}, "a:b:c", []byte("a"), []byte("b:c")},
		{LineParser{KeyDelimiter: []byte(":")}, "none", nil, []byte("none")},
		{
			LineParser{KeyDelimiter: []byte("::"), Key: []byte("d")},
			"a:b", []byte("d"),
			[]byte("a:b"),
		},
		{LineParser{KeyDelimiter: []byte(":"), Null: []byte{}}, ":", nil, nil},
		{LineParser{KeyDelimiter: []byte(":"), Null: []byte("~")}, "k:~", []byte("k"), nil},
		{LineParser{KeyDelimiter: []byte(":")}, ":", []byte{}, []byte{}},
	} {
		if err := test.p.parse([]byte(test.line), &m); err != nil || !sameBytes(m.Key, test.key) ||
			!sameBytes(m.Value, test.value) {
			t.Errorf("%+v: %q is %q %q, %v", test.p, test.line, m.Key, m.Value, err)
		}
	}
	p := LineParser{Syntax: SyntaxRecords}
	for _, line := range []string{
		"", "x", `{"value":1}`, `{"value_base64":"?"}`, `[]`,
		`{"headers":[{"key_base64":"?"}]}`,
	} {
		if err := p.parse([]byte(line), &m); err == nil {
			t.Errorf("%q: want an error", line)
		}
	}
}

// TestDecodeCorruptRecords checks that the decoder never panics on corrupt records.
func TestDecodeCorruptRecords(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 9))
	for range 3000 {
		b := buildBatch(record.None, randomRecords(rnd, 3)...).Payload()
		for range 1 + rnd.IntN(4) {
			b[rnd.IntN(len(b))] = byte(rnd.IntN(256))
		}
		b = b[:rnd.IntN(len(b)+1)]
		var d decoder
		for len(b) > 0 {
			rest, err := d.next(b, 0, 0)
			if err != nil {
				break
			}
			_, _ = AppendJSON(nil, &d.record)
			b = rest
		}
	}
}
