package schemaregistry

import (
	"fmt"
	"net/http"
	"path"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
)

func TestSample(t *testing.T) {
	jsonText := func(text string) sr.Schema { return sr.Schema{Type: sr.TypeJSON, Schema: text} }
	record := func(name string, types ...string) string {
		var fields []string
		for i, typ := range types {
			fields = append(fields, fmt.Sprintf(`{"name":"%c","type":%s}`, 'a'+i, typ))
		}
		return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))
	}
	tuple := func(items ...string) sr.Schema {
		return jsonText(fmt.Sprintf(`{"type":"array","minItems":%d,"items":[%s]}`, len(items), strings.Join(items, ",")))
	}
	// Each level doubles the size of a value.
	hugeAvro := record("R0", `"int"`)
	hugeProtobuf := "message M28 {}"
	hugeJSON := `"28":{}`
	for i := range 28 {
		hugeAvro = record(fmt.Sprint("R", i+1), hugeAvro, fmt.Sprintf(`"R%d"`, i))
		hugeProtobuf = fmt.Sprintf("message M%d { M%d a = 1; M%[2]d b = 2; } %s", 27-i, 28-i, hugeProtobuf)
		hugeJSON += fmt.Sprintf(`,"%d":{"type":"array","minItems":2,"items":{"$ref":"#/definitions/%d"}}`, i, i+1)
	}
	wellKnown := ""
	for file := range strings.FieldsSeq("timestamp duration any struct field_mask wrappers empty") {
		wellKnown += `import "google/protobuf/` + file + `.proto";`
	}
	wellKnown += "message M {"
	for i, name := range strings.Fields("Timestamp Duration Any Struct Value ListValue NullValue FieldMask BytesValue BoolValue Int64Value Empty") {
		wellKnown += fmt.Sprintf("google.protobuf.%s %c = %d;", name, 'a'+i, i+1)
	}
	const none = "cannot generate a sample"
	for _, c := range []struct {
		schema                sr.Schema
		reference, referenced string
		want                  string // a part of the sample or of the error
	}{
		{schema: avroText(`"bytes"`), want: `""`},
		{
			schema: avroText(record("R", `["null","string"]`, `["R","null"]`, `{"type":"array","items":"R"}`, `{"type":"map","values":"double"}`)),
			want:   `{"a":"text","b":null,"c":[],"d":{"key":0}}`,
		},
		{
			schema: avroText(record("R", `{"type":"enum","name":"E","symbols":["X"]}`, `"E"`, `{"type":"fixed","name":"F","size":2}`,
				`{"type":"bytes","logicalType":"decimal","precision":2,"scale":2}`, `{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`,
				`{"type":"long","logicalType":"timestamp-micros"}`, `{"type":"int","logicalType":"date"}`)),
			want: `{"a":"X","b":"X","c":"AAA=","d":0,"e":` + sampleUUID,
		},
		{schema: avroText(record("R", `"S"`)), reference: "S", referenced: record("S", `"boolean"`), want: `{"a":{"a":false}}`},
		{schema: avroText(record("R", `"R"`)), want: none},
		{schema: avroText(`{"type":"fixed","name":"F","size":2000000000}`), want: none},
		{schema: avroText(hugeAvro), want: none},
		{schema: avroText(record("R", `["null",`+hugeAvro+`]`)), want: `{"a":null}`},

		{
			schema: protoText(`message M { oneof o { M a = 1; E b = 2; bytes c = 3; } map<bool, string> d = 4; repeated M e_f = 5; } enum E { X = 0; }`),
			want:   `{"b":"X","d":{"false":"text"},"e_f":[]}`,
		},
		{schema: protoText(wellKnown + "}"), want: `Z","b":"1s","c":{},"d":{},"e":"text","f":[],"g":"NULL_VALUE","h":"text","i":"","j":false,"k":0,"l":{}}`},
		{
			schema:    protoText(`import "s.proto"; message M { S s = 1; }`),
			reference: "s.proto", referenced: `syntax = "proto2"; message S { required int64 n = 1; }`, want: `{"s":{"n":0}}`,
		},
		{schema: protoText(hugeProtobuf), want: `{"a":{"a":{},"b":{}},"b":{"a":{},"b":{}}}`},

		{schema: jsonText(`{}`), want: `"text"`},
		{
			schema: jsonText(`{"required":["x"],"properties":{"z":{"enum":[7]},"a":{"oneOf":[{"type":"null"},{"type":"boolean"}]},"no":false}}`),
			want:   `{"z":7,"a":false,"x":"text"}`,
		},
		{schema: jsonText(`{"type":["object","null"],"required":["next"],"properties":{"next":{"$ref":"#"}}}`), want: `{"next":null}`},
		{
			schema:    jsonText(`{"allOf":[{"$ref":"s.json"},{"properties":{"b":{"const":{"c": 1}}}}]}`),
			reference: "s.json", referenced: `{"properties":{"a":{"$ref":"#/definitions/a.b~1c"}},"definitions":{"a.b/c":{"type":"integer"}}}`,
			want: `{"a":0,"b":{"c":1}}`,
		},
		{
			schema: tuple(`{"type":"integer","exclusiveMinimum":0,"multipleOf":5}`, `{"type":"integer","maximum":-3}`,
				`{"type":"number","minimum":0.25,"maximum":0.75}`, `{"type":"number","minimum":0.01,"multipleOf":0.01}`),
			want: `[5,-3,0.5,1]`,
		},
		{
			schema: tuple(`{"pattern":"^(ab|c)-[A-Z]{2}\\d+$","minLength":7}`, `{"maxLength":2}`, `{"format":"email"}`, `{"format":"date-time"}`),
			want:   `["ab-AA00","te","user@example.com","2`,
		},
		{schema: jsonText(`{"type":"integer","examples":["wrong"]}`), want: "0"},
		{schema: jsonText(`{"not":{"type":"string"}}`), want: none},
		{schema: jsonText(`{"type":"array","minItems":2000000000}`), want: none},
		{schema: jsonText(`{"$ref":"#/definitions/0","definitions":{` + hugeJSON + `}}`), want: none},
	} {
		if c.reference != "" {
			c.schema.References = []sr.SchemaReference{{Name: c.reference, Subject: "s", Version: 1}}
		}
		schemas := map[string]sr.Schema{"7": c.schema, "1": {Type: c.schema.Type, Schema: c.referenced}}
		d, _ := newTestDecoder(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			serveSchema(schemas[path.Base(r.URL.Path)])(w, r)
		}))
		e, err := d.registry.NewEncoder(t.Context(), Selector{ID: 7})
		if err != nil {
			t.Fatalf("%.200s: %v", c.schema.Schema, err)
		}
		got, err := e.Sample()
		if !strings.Contains(fmt.Sprint(got, err), c.want) || (err != nil) != (c.want == none) {
			t.Errorf("%.200s: got %.300s, %v; want %s", c.schema.Schema, got, err, c.want)
		}
	}
}
