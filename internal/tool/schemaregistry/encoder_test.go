package schemaregistry

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
)

// What is printed for a record of Confluent's serializers can be encoded again, as the same message.
func TestEncodeConfluentVectors(t *testing.T) {
	registry := srfake.NewRegistry()
	d, _ := newTestDecoder(t, registry.Handler())
	for _, v := range seedVectors(t, registry, true) {
		t.Run(v.Name, func(t *testing.T) {
			want, err := d.Decode(t.Context(), v.Data)
			if err != nil {
				t.Fatal(err)
			}
			selector := Selector{ID: want.SchemaID}
			header := v.Data[:5]
			if v.Format == "protobuf" {
				indexes, payload, _ := new(sr.ConfluentHeader).DecodeIndex(v.Data[5:], maxDepth)
				header = v.Data[:len(v.Data)-len(payload)]
				registered, _ := d.registry.GetByID(t.Context(), want.SchemaID)
				parsed, _, _ := d.registry.parse(t.Context(), registered.Definition)
				message, _ := parsed.Protobuf().Message(indexes)
				selector.Message = string(message.FullName())
			}
			e, err := d.registry.NewEncoder(t.Context(), selector)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := e.Sample(); err != nil {
				t.Error(err)
			}
			data, err := e.Encode(want.JSON)
			if err != nil {
				t.Fatalf("%s: %v", want.JSON, err)
			}
			got, err := d.Decode(t.Context(), data)
			if err != nil || !strings.HasPrefix(string(data), string(header)) {
				t.Fatalf("encoded as %x, want the header %x: %v", data, header, err)
			}
			if fmt.Sprint(parseJSON(t, got.JSON)) != fmt.Sprint(parseJSON(t, want.JSON)) {
				t.Errorf("got %s\nwant %s", got.JSON, want.JSON)
			}
		})
	}
}

func TestEncode(t *testing.T) {
	record := func(fields string) sr.Schema {
		return avroText(`{"type":"record","name":"R","fields":[` + fields + `]}`)
	}
	const decimal = `{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}`
	const line = `{"type":"record","name":"L","fields":[{"name":"n","type":"int","default":3}]}`
	price := record(`{"name":"p","type":` + decimal + `}`)
	lines := record(`{"name":"lines","type":["null",{"type":"array","items":` + line + `}]}`)
	messages := protoText(`package p; message A { map<string, int32> m = 1; message N { int32 n = 1; } } message B { string s = 1; }`)
	// Each level can be an R or an S, and only the innermost value is invalid.
	ambiguous := record(`{"name":"a","type":["R",{"type":"record","name":"S","fields":[{"name":"a","type":["R","S"]}]}]}`)
	for _, c := range []struct {
		schema                        sr.Schema
		message, text, want, wantText string // want is the payload, and wantText a part of the error
	}{
		{schema: avroText(`"long"`), text: "-9223372036854775808", want: long(-1 << 63)},
		{schema: avroText(`"int"`), text: "2147483648", wantText: "want int, not 2147483648"},
		{schema: avroText(`"boolean"`), text: "true", want: "\x01"},
		{schema: avroText(`"bytes"`), text: `"AP8="`, want: "\x00\xff"},
		{schema: avroText(`"float"`), text: "1e39", wantText: "want float"},
		{schema: avroText(`"string"`), text: "plain", wantText: "invalid JSON"},
		{schema: avroText(`"string"`), message: "A", wantText: "only in Protobuf"},
		{schema: avroText(`["null","int","long"]`), text: `{"long":5}`, want: long(2) + long(5)},
		{schema: avroText(`["null",{"type":"enum","name":"E","namespace":"a.b","symbols":["X"]}]`), text: `{"a.b.E":"X"}`, want: long(1) + long(0)},
		{schema: avroText(`["double","long"]`), text: "9007199254740993", want: long(1) + long(9007199254740993)},
		{schema: avroText(`["float","double"]`), text: "0.5", want: long(0) + "\x00\x00\x00\x3f"},
		{schema: avroText(`["float","double"]`), text: "16777217", want: long(1) + "\x00\x00\x00\x10\x00\x00\x70\x41"},
		{schema: avroText(`["bytes","string"]`), text: `"abcd"`, want: long(1) + long(4) + "abcd"},
		{schema: avroText(`["int","string"]`), text: "true", wantText: "want int or string, not true"},
		{schema: avroText(`{"type":"fixed","name":"F","size":2}`), text: `"AA=="`, wantText: "want 2 bytes, not 1"},
		{schema: avroText(`{"type":"map","values":"int"}`), text: `{"b":1,"a":2}`, want: "\x04\x02a\x04\x02b\x02\x00"},
		{schema: price, text: `{"p":-1.28}`, want: "\x02\x80"},
		{schema: price, text: `{"p":1.28}`, want: "\x04\x00\x80"},
		{schema: price, text: `{"p":1.281}`, wantText: "field p: want a decimal with at most 2 digits before the point and 2 after it"},
		{schema: price, text: `{"p":100}`, wantText: "field p: want a decimal"},
		{schema: price, text: `{"p":1e999999999}`, wantText: "too large"},
		{schema: price, text: `{}`, wantText: "field p: it is missing"},
		{schema: price, text: `{"q":1}`, wantText: "field q: record R has no such field"},
		{schema: lines, text: `{"lines":[{},{"n":1}]}`, want: "\x02\x04\x06\x02\x00"},
		{schema: lines, text: `{"lines":[{},{"n":"1"}]}`, wantText: `field lines[1].n: want int, not "1"`},
		{
			schema: record(`{"name":"a","type":` + line + `,"default":{"n":1}},{"name":"b","type":["null","L"],"default":null},` +
				`{"name":"c","type":` + decimal + `,"default":"\u00ff"},{"name":"d","type":"L","default":{}}`),
			text: `{}`, want: "\x02\x00\x02\xff\x06",
		},
		{schema: ambiguous, text: strings.Repeat(`{"a":`, 100) + "1" + strings.Repeat("}", 100), wantText: "too complex"},
		{schema: messages, text: `{}`, want: "\x00"},
		{schema: messages, message: "B", text: `{"s":"x"}`, want: long(1) + long(1) + field(1, "x")},
		{schema: messages, message: "p.A.N", text: `{"n":1}`, want: long(2) + long(0) + long(0) + "\x08\x01"},
		{schema: messages, message: "C", wantText: "want one of A, B, A.N"},
		{schema: messages, message: "B", text: `{"t":1}`, wantText: `message p.B: unknown field "t"`},
		{schema: messages, message: "B", text: `{"s":1}`, wantText: "string field s"},
	} {
		d, _ := newTestDecoder(t, serveSchema(c.schema))
		var got []byte
		e, err := d.registry.NewEncoder(t.Context(), Selector{ID: 7, Message: c.message})
		if err == nil {
			got, err = e.Encode([]byte(c.text))
		}
		want := string(encode(7, c.want))
		if c.wantText == "" && (err != nil || string(got) != want) || !strings.Contains(fmt.Sprint(err), c.wantText) {
			t.Errorf("%.80s with %s: got %x, %v; want %x, %q", c.text, c.schema.Schema, got, err, want, c.wantText)
		}
	}
}
