package schema

import (
	"fmt"
	"strings"
	"testing"
)

// mustParseNew also validates the schema, and checks that its canonical texts are fixed points.
func mustParseNew(t testing.TB, typ Type, text string, refs ...Source) *Schema {
	t.Helper()
	s := mustParse(t, typ, text, refs...)
	if err := s.Validate(); err != nil {
		t.Fatalf("%.2000s: %v", text, err)
	}
	stored := mustParse(t, typ, s.Text(), refs...)
	normalized := mustParse(t, typ, s.Normalized(), refs...)
	for _, c := range [][2]string{
		{stored.Text(), s.Text()},
		{stored.Normalized(), s.Normalized()},
		{normalized.Text(), s.Normalized()},
		{normalized.Normalized(), s.Normalized()},
	} {
		if c[0] != c[1] {
			t.Fatalf("parsing changes\n%.4000s\nto\n%.4000s", c[1], c[0])
		}
	}
	for form, reparsed := range map[Form]*Schema{Canonical: stored, Normal: normalized} {
		want, _ := s.Identity(form)
		if got, _ := reparsed.Identity(Canonical); got != want {
			t.Fatalf("storing in form %d changes the identity of %.4000s", form, text)
		}
	}
	return s
}

func record(name, fields string) string {
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, fields)
}

// oneField returns a record whose only field has the given attributes.
func oneField(attributes string) string { return record("R", `{"name":"f",`+attributes+`}`) }

// Which schemas get one ID in Confluent's registry.
func TestIdentity(t *testing.T) {
	const always, ifNormalized, never = "always", "if normalized", "never"
	for _, c := range []struct {
		typ        Type
		a, b, same string
	}{
		{Avro, `"float"`, `{"type":"float"}`, always},
		{Avro, oneField(`"type":"int","doc":"d"`), `{"fields":[{"doc":"d","type":"int","name":"f"}], "name":"R","type":"record"}`, always},
		{Avro, record("n.R", `{"name":"f","type":["null","n.R"]}`), `{"namespace":"n",` + oneField(`"type":["null","R"]`)[1:], always},
		{Avro, oneField(`"type":"double","default":1.50`), oneField(`"type":"double","default":15e-1,"order":"ascending"`), always},
		{Avro, `{"type":"int","a":1,"b":{"x":1,"y":2}}`, `{"type":"int","b":{"y":2,"x":1},"a":1}`, ifNormalized},
		{Avro, oneField(`"type":"int","aliases":["a","b"]`), oneField(`"type":"int","aliases":["b","a"]`), ifNormalized},
		{Avro, oneField(`"type":"int","doc":"a"`), oneField(`"type":"int","doc":"b"`), never},
		{Avro, oneField(`"type":"int","default":1`), oneField(`"type":"int","default":2`), never},
		{Avro, `["int","null"]`, `["null","int"]`, never},
		{Protobuf, proto3 + `message M{int32 a=1;}`, proto3 + "// c\nmessage M {\n\tint32 a = 0x1; /* d */ }", always},
		{Protobuf, proto3 + `message M { int32 a = 1; int32 b = 2; }`, proto3 + `message M { int32 b = 2; int32 a = 1; }`, ifNormalized},
		{Protobuf, proto3 + `package p; message M { M m = 1; }`, proto3 + `package p; message M { .p.M m = 1; }`, ifNormalized},
		{Protobuf, `option go_package = "g"; option java_package = "j";`, `option java_package = "j"; option go_package = "g";`, ifNormalized},
		{Protobuf, `message A {} message B {}`, `message B {} message A {}`, never},
		{Protobuf, `enum E { A = 0; B = 1; }`, `enum E { B = 1; A = 0; }`, never},
		{JSON, `{"type":"string","title":"é"}`, "{ \"type\" : \"string\",\n\"title\": \"\\u00e9\" }", always},
		{JSON, `{"title":"t","properties":{"a":{},"b":{}}}`, `{"properties":{"b":{},"a":{}},"title":"t"}`, ifNormalized},
		{JSON, `{"description":"a"}`, `{"description":"b"}`, never},
	} {
		a := mustParseNew(t, c.typ, c.a)
		b := mustParseNew(t, c.typ, c.b)
		if (a.Text() == b.Text()) != (c.same == always) || (a.Normalized() == b.Normalized()) != (c.same != never) {
			t.Errorf("want the same %s:\n%s\n%s\n%s\n%s", c.same, a.Text(), b.Text(), a.Normalized(), b.Normalized())
		}
	}
}

func TestAvroText(t *testing.T) {
	const unit = `{"type":"enum","name":"Unit","namespace":"m","symbols":["KG"],"default":"KG"}`
	refs := []Source{{"m.Unit", unit}, {"m.Weight", record("m.Weight", `{"name":"unit","type":`+unit+`}`)}}
	s := mustParseNew(t, Avro, `{"aliases":["n.Old","o.Older"],"z":"<\u001f>","doc":"d","name":"n.R","type":"record","fields":[
		{"p":1e10,"aliases":["x"],"order":"descending","default":"KG","doc":"u","type":"m.Unit","name":"a"},
		{"name":"b","type":["null","Later"],"default":null},
		{"name":"c","type":{"size":2,"name":"Later","type":"fixed"}}, // a comment
		{"name":"d","type":{"logicalType":"date","type":"int"}},
		{"name":"e","type":{"type":"map","values":{"type":"fixed","name":"F","namespace":"","size":1}}}]}`, refs...)
	const want = `{"type":"record","name":"R","namespace":"n","doc":"d","fields":[` +
		`{"name":"a","type":"m.Unit","doc":"u","default":"KG","order":"descending","aliases":["x"],"p":1.0E10},` +
		`{"name":"b","type":["null",{"type":"fixed","name":"Later","size":2}],"default":null},{"name":"c","type":"Later"},` +
		`{"name":"d","type":{"type":"int","logicalType":"date"}},` +
		`{"name":"e","type":{"type":"map","values":{"type":"fixed","name":"F","namespace":"","size":1}}}],` +
		`"z":"<\u001F>","aliases":["Old","o.Older"]}`
	if s.Text() != want {
		t.Errorf("got\n%s\nwant\n%s", s.Text(), want)
	}
	for format, want := range map[string]string{"resolved": strings.Replace(want, `"m.Unit"`, unit, 1), "serialized": want} {
		if got, err := s.Format(format); got != want {
			t.Errorf("%s: got\n%s, %v\nwant\n%s", format, got, err, want)
		}
	}
	for _, text := range []string{`"m.Weight"`, `["m.Unit","m.Weight"]`} {
		if got := mustParseNew(t, Avro, text, refs...).Text(); got != text {
			t.Errorf("got %s, want %s", got, text)
		}
	}
}

func TestAvroCodecHasValidDefaults(t *testing.T) {
	s := mustParse(t, Avro, record("R", `{"name":"a","type":"int","default":"x"},{"name":"b","type":["null","int"],"default":2},
		{"name":"c","type":{"type":"enum","name":"E","symbols":["A"]},"default":"B"}`))
	codec, err := s.Avro().Codec()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := codec.Encode(map[string]any{"a": 1, "c": "A"}); string(got) != "\x02\x02\x04\x00" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestInvalidSchemas(t *testing.T) {
	const stored, malformed = true, false
	for _, c := range []struct {
		typ       Type
		parses    bool
		text, err string
	}{
		{"XML", malformed, `<a/>`, "unknown schema type"},
		{Avro, malformed, ``, "invalid JSON"},
		{Avro, malformed, `"int" 1`, "text follows"},
		{Avro, malformed, "\"\xff\"", "UTF-8"},
		{Avro, malformed, `null`, "want a type"},
		{Avro, malformed, `{"type":"array"}`, `no "items"`},
		{Avro, malformed, oneField(`"type":"Missing"`), `"Missing" is not defined`},
		{Avro, malformed, oneField(`"type":{"type":"fixed","name":"F"}`), `field "f": fixed "F" needs a "size"`},
		{Avro, malformed, oneField(`"type":{"type":"enum","name":"R","symbols":[]}`), "two different definitions"},
		{Avro, malformed, record("R", `{"name":"a","type":"int"},{"name":"a","type":"int"}`), "duplicate"},
		{Avro, malformed, `{"type":"enum","name":"E","symbols":["A","A"]}`, "duplicate"},
		{Avro, malformed, `["int","int"]`, "duplicate"},
		{Avro, malformed, `[["int"]]`, "union"},
		{Avro, stored, oneField(`"type":"int","default":null`), `field "f" is null, which is not a valid int`},
		{Avro, stored, oneField(`"type":"int","default":2147483648`), "not a valid int"},
		{Avro, stored, oneField(`"type":["null","int"],"default":"null"`), "not a valid union [null, int]"},
		{Avro, stored, oneField(`"type":` + record("S", `{"name":"a","type":"int"}`) + `,"default":{}`), "not a valid record S"},
		{Avro, stored, oneField(`"type":"R","default":{}`), "too complex"},
		{Avro, stored, record("a-b", ""), `invalid name "a-b"`},
		{Avro, stored, `{"type":"enum","name":"E","symbols":["A"],"default":"B"}`, "not among its symbols"},
		{Protobuf, malformed, `message M {`, "syntax error"},
		{Protobuf, malformed, `abcd`, "neither a .proto file nor"},
		{Protobuf, malformed, proto3 + `message M { N n = 1; }`, "unknown type N"},
		{Protobuf, malformed, proto3 + `import "n.proto"; message M { N n = 1; }`, `"n.proto" is not among`},
		{Protobuf, stored, ` `, "empty"},
		{Protobuf, stored, ``, "empty"},
		{Protobuf, stored, `import "n.proto";`, `"n.proto" is not among`},
		{Protobuf, stored, proto3 + `message M { int32 a = 1; int32 b = 1; }`, "conflicting fields"},
		{Protobuf, stored, proto3 + `message M { reserved 1; int32 a = 1; }`, "reserved"},
		{Protobuf, stored, proto3 + `message M { required int32 a = 1; }`, "required"},
		{Protobuf, stored, `message M { repeated AEntry a = 1; message AEntry { option map_entry = true; } }`, "invalid map"},
		{JSON, malformed, `{"a":}`, "invalid JSON"},
		{JSON, malformed, `{"a":1,}`, "invalid JSON"},
		{JSON, malformed, `"string"`, "an object or a boolean"},
		{JSON, malformed, `{"maximum":1e999999999}`, "exponent"},
		{JSON, stored, `{"properties":{"a":{"type":"text"}}}`, `#/properties/a/type: unknown type "text"`},
		{JSON, stored, `{"type":"object","properties":[]}`, "#/properties: want an object"},
		{JSON, stored, `{"type":"object","required":"a"}`, "want an array of strings"},
		{JSON, stored, `{"oneOf":[1]}`, "#/oneOf/0: want a schema"},
		{JSON, stored, `{"minLength":"1"}`, "want a number"},
		{JSON, stored, `{"pattern":"(a"}`, "missing closing )"},
		{JSON, stored, `{"$ref":"#/definitions/a"}`, "does not exist"},
		{JSON, stored, `{"$ref":"http://127.0.0.1/a.json"}`, "not among"},
		{JSON, stored, `{"$ref":"#/a","a":{"$ref":"#"}}`, "cycle"},
	} {
		s, err := Parse(t.Context(), c.typ, c.text, nil)
		if (err == nil) != c.parses {
			t.Errorf("%s: Parse returns %v", c.text, err)
		}
		if err == nil {
			err = s.Validate()
			mustCompare(t, s, s)
		}
		if !strings.Contains(fmt.Sprint(err), c.err) {
			t.Errorf("%s: got %v, want %s", c.text, err, c.err)
		}
	}
}

// Confluent accepts these, although a specification or meta-schema may not.
func TestUnusualSchemasAreValid(t *testing.T) {
	for typ, texts := range map[Type][]string{
		Avro: {
			record("db-1.public.é", ""),
			oneField(`"type":"double","default":"NaN"`),
			oneField(`"type":"double","default":"+Infinity"`),
			oneField(`"type":"float","default":"1.5"`),
			oneField(`"type":["null","string"],"default":"a"`),
			oneField(`"type":{"type":"bytes","logicalType":"decimal","precision":4,"scale":2},"default":"0.00"`),
			record("n.R", `{"name":"a","type":{"type":"fixed","name":"map","size":1}},{"name":"b","type":"n.map"}`),
			record("n.R", `{"name":"a","type":{"type":"fixed","name":"R","namespace":"","size":1}},{"name":"b","type":".R"}`),
			`{"type":"error","name":"E","fields":[]}`,
			`{"type":"string","logicalType":"uuid"}`,
			`{"type":"int","logicalType":"uuid"}`,
		},
		Protobuf: {
			proto3 + `import "google/type/money.proto"; import "confluent/type/decimal.proto"; import "google/protobuf/struct.proto";
				message M { google.type.Money m = 1; confluent.type.Decimal d = 2; google.protobuf.Value v = 3; }`,
			proto3 + `import "confluent/type/variant.proto"; import "confluent/types/decimal.proto";
				message M { confluent.type.Variant v = 1; confluent.type.Decimal d = 2; }`,
			proto3 + `message M { int32 foo_bar = 1; int32 fooBar = 2; optional int32 _a = 3; map<int32, bytes> _b_1 = 4; }`,
			proto3 + `package message.option; message M { M map = 1; string string = 2; repeated .message.option.M l = 3; }`,
			`edition = "2023"; import "google/protobuf/go_features.proto"; option features.(pb.go).legacy_unmarshal_json_enum = true;`,
		},
		JSON: {
			`{` + draft4 + `"type":"object","required":[],"properties":{"a":{"type":"string","required":true}}}`,
			`{"enum":[1,1],"definitions":{"unused":{"$ref":"missing.json"}}}`,
			`{"$ref":"http://json-schema.org/draft-07/schema#"}`,
			`{"properties":{"a":{"pattern":"[\\p{IsLatin}&&[^a]]++\\h(?<n>x)\\k<n>"},"b":{"pattern":"^[\\w-\\.]+\\u00e9(?!x)$"}}}`,
			`{"$id":"urn:a","properties":{"$id":{"$ref":"#/$defs/a%20b"},"self":{"$ref":"urn:a"}},"$defs":{"a b":{"$id":"#/$defs/x"}}}`,
			`{` + draft2020 + `"$dynamicAnchor":"node","items":{"$dynamicRef":"#node"}}`,
		},
	} {
		for _, text := range texts {
			s := mustParseNew(t, typ, text)
			if reasons := mustCompare(t, s, mustParse(t, typ, s.Text())); reasons != nil {
				t.Errorf("%s is incompatible with itself: %q", text, reasons)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(oneField(`"type":["null",{"type":"enum","name":"a.E","symbols":["A"],"aliases":["F"]},"R"],"default":null,"p":1.0`))
	f.Add(`{"properties":{"a":{"oneOf":[{"$ref":"#"},{"type":["string","null"],"enum":["a"]}]}},"patternProperties":{"^a":false}}`)
	for _, text := range protoFiles {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for typ, refs := range map[Type][]Source{Avro: nil, Protobuf: {optionsFile}, JSON: nil} {
			s, err := Parse(t.Context(), typ, text, refs)
			if err != nil {
				continue
			}
			reasons, _ := CheckCompatibility(t.Context(), s, s)
			if s.Validate() == nil {
				mustParseNew(t, typ, text, refs...)
				if reasons != nil {
					t.Errorf("incompatible with itself: %q", reasons)
				}
			}
		}
	})
}
