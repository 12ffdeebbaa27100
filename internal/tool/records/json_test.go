package records

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestJSONInput parses random records encoded by encoding/json, with escapes and optional whitespace.
func TestJSONInput(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	texts := []string{"", "a", `q"\`, "\n\t\x01", "é", "日本\U0001f600", "<&>", " x ", ",]}:"}
	for range 3000 {
		fields := map[string]any{"value": texts[rnd.IntN(len(texts))]}
		var key, header any
		if rnd.IntN(3) > 0 {
			key = texts[rnd.IntN(len(texts))]
			fields["key"] = key
		}
		if rnd.IntN(3) > 0 {
			header = texts[rnd.IntN(len(texts))]
			fields["headers"] = []any{map[string]any{"key": header, "value": nil}}
		}
		if rnd.IntN(3) > 0 {
			fields["timestamp"], fields["partition"], fields["topic"] = rnd.Int64(), 3, nil
		}
		line, err := json.Marshal(fields)
		if err != nil {
			t.Fatal(err)
		}
		if rnd.IntN(2) == 0 {
			var spaced bytes.Buffer
			if err := json.Indent(&spaced, line, " ", "\t"); err != nil {
				t.Fatal(err)
			}
			line = append(spaced.Bytes(), " \r"...)
		}
		p := LineParser{Syntax: SyntaxRecords, Partition: -1}
		var m kgo.Record
		if err := p.parse(line, &m); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		same := string(m.Value) == fields["value"] && (m.Key == nil) == (key == nil) &&
			(key == nil || string(m.Key) == key) && (len(m.Headers) == 1) == (header != nil) &&
			(header == nil || m.Headers[0].Key == header && m.Headers[0].Value == nil)
		if at, ok := fields["timestamp"]; !same || ok && m.Timestamp.UnixMilli() != at {
			t.Fatalf("%s parsed incorrectly as %+v", line, m)
		}
	}
}

// TestJSONInputErrors checks the error for each kind of invalid input.
func TestJSONInputErrors(t *testing.T) {
	for line, want := range map[string]string{
		``:                                     "empty line, want a JSON object",
		` `:                                    "empty line, want a JSON object",
		`x`:                                    "invalid JSON at character 1",
		`{"value":"a"} {}`:                     "invalid JSON at character 15",
		`{"value"`:                             "input is truncated",
		`{`:                                    "the JSON spans several lines",
		`[]`:                                   "want an object, not an array",
		`"x"`:                                  "want an object, not a string",
		`null`:                                 "want an object, not null",
		`{}`:                                   "neither key nor value",
		`{"headers":[]}`:                       "neither key nor value",
		`{"Value":"a"}`:                        `unknown field "Value": want topic, `,
		`{"value":"a","":1}`:                   `unknown field "": want`,
		`{"value":1}`:                          "value: want a string, an object, an array or null, not a number",
		`{"id":7}`:                             "use --format jsonl or --key-field",
		`{"key":true}`:                         "key: want a string, an object, an array or null, not true or false",
		`{"key":"a","key":"b"}`:                "key: duplicate field",
		`{"key":"a","key_base64":"Yg=="}`:      "key and key_base64 are mutually exclusive",
		`{"value_base64":"?"}`:                 "value_base64: invalid base64",
		"{\"value\":\"\xff\"}":                 "value: invalid UTF-8",
		`{"value":"a","timestamp":1767366245}`: "timestamp 1767366245 is in 1970, so retention would delete the record: want milliseconds, as in 1767366245000",
		`{"value":"a","timestamp":1.5}`:        "timestamp: 1.5 is not a 64-bit integer",
		`{"value":"a","timestamp":1e30}`:       "timestamp: 1e30 is not a 64-bit integer",
		`{"value":"a","timestamp":"now"}`:      "timestamp: want an integer or null, not a string",
		`{"value":"a","topic":1}`:              "topic: want a string or null, not a number",
		`{"value":"a","headers":{}}`:           "headers: want an array, not an object",
		`{"value":"a","headers":[1]}`:          "header 1: want an object, not a number",
		`{"value":"a","headers":[{}]}`:         "header 1: missing key",
		`{"value":"a","headers":[{"key":"k","x":1}]}`: `header 1: unknown field "x"`,
	} {
		p := LineParser{Syntax: SyntaxRecords, Partition: -1}
		var m kgo.Record
		if err := p.parse([]byte(line), &m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v; want %q", line, err, want)
		}
	}
}

// BenchmarkJSONInput measures parsing one input line.
func BenchmarkJSONInput(b *testing.B) {
	line := []byte(`{"topic":"t","partition":0,"offset":7,"timestamp":1,` +
		`"timestamp_type":"create","key":"k","value":"` + strings.Repeat("x",
		100) + `","headers":[]}`)
	p := LineParser{Syntax: SyntaxRecords, Partition: -1}
	var m kgo.Record
	b.SetBytes(int64(len(line)))
	b.ReportAllocs()
	for b.Loop() {
		if err := p.parse(line, &m); err != nil {
			b.Fatal(err)
		}
	}
}

func TestByteOrderMarkIsKeptOnlyInRawLines(t *testing.T) {
	const line = "\ufeff{}"
	unchanged := func(d Data) ([]byte, error) { return d.Text, nil }
	for want, parser := range map[string]*LineParser{line: {}, "{}": {EncodeValue: unchanged}} {
		var r kgo.Record
		if err := parser.parse([]byte(line), &r); err != nil || string(r.Value) != want {
			t.Errorf("got %q, %v; want %q", r.Value, err, want)
		}
	}
}
