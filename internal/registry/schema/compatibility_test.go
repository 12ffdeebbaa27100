package schema

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

func mustParse(t testing.TB, typ Type, text string, refs ...Source) *Schema {
	t.Helper()
	s, err := Parse(t.Context(), typ, text, refs)
	if err != nil {
		t.Fatalf("%.2000s: %v", text, err)
	}
	return s
}

func mustCompare(t testing.TB, reader, writer *Schema) []string {
	t.Helper()
	reasons, err := CheckCompatibility(t.Context(), reader, writer)
	if err != nil {
		t.Fatal(err)
	}
	return reasons
}

// The file has the BACKWARD verdicts of Confluent Schema Registry 8.2.3 for generated pairs of schemas.
func TestConfluentVerdicts(t *testing.T) {
	text, err := os.ReadFile("testdata/verdicts.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var v struct {
			Type           Type
			Name, Old, New string
			Backward       bool
		}
		if err := json.Unmarshal([]byte(line), &v); err != nil {
			t.Fatal(err)
		}
		reasons := mustCompare(t, mustParse(t, v.Type, v.New), mustParse(t, v.Type, v.Old))
		if v.Backward != (len(reasons) == 0) {
			t.Errorf("%s %s: want compatible = %v, got %q", v.Type, v.Name, v.Backward, reasons)
		}
	}
}

// A change is an old and a new schema, and for each direction a part of the reason why it is incompatible, or "".
type change struct{ old, new, backward, forward string }

func checkChanges(t *testing.T, typ Type, wrap func(string) string, changes []change) {
	t.Helper()
	for _, c := range changes {
		before := mustParseNew(t, typ, wrap(c.old))
		after := mustParseNew(t, typ, wrap(c.new))
		for direction, d := range map[string]struct {
			reasons []string
			want    string
		}{
			"backward": {mustCompare(t, after, before), c.backward},
			"forward":  {mustCompare(t, before, after), c.forward},
		} {
			got := strings.Join(d.reasons, "\n")
			if (got == "") != (d.want == "") || !strings.Contains(got, d.want) || strings.Contains(got, "%!") {
				t.Errorf("%s to %s, %s: got %q, want %q", c.old, c.new, direction, got, d.want)
			}
		}
	}
}

func TestAvroRules(t *testing.T) {
	enum := func(rest string) string { return `{"type":"enum","name":"E",` + rest + `}` }
	const a = `{"name":"a","type":"int"}`
	checkChanges(t, Avro, identity, []change{
		{`"long"`, `"float"`, "", "type long cannot read the writer schema's type float"},
		{`{"type":"map","values":"float"}`, `{"type":"map","values":"double"}`, "", "{}: "},
		{`"int"`, `["null","long"]`, "", "cannot read"},
		{`["int","string"]`, `["bytes","null","int"]`, "", "no branch for the writer schema's type null"},
		{enum(`"symbols":["A"]`), enum(`"symbols":["B","A"]`), "", `lacks the symbol "B"`},
		{enum(`"symbols":["A"],"default":"A"`), enum(`"symbols":["B"],"default":"B"`), "", ""},
		{`{"type":"fixed","name":"F","size":1}`, `{"type":"fixed","name":"F","size":2}`, "2 bytes in the reader", "1 bytes in the reader"},
		{record("a.R", ""), record("b.R", ""), "", ""},
		{record("a.R", ""), `{"aliases":["a.R"],` + record("b.S", "")[1:], "", "nor an alias"},
		{record("a.R", ""), `{"aliases":["R"],` + record("b.S", "")[1:], "nor an alias", "nor an alias"},
		{record("R", a), record("R", `{"name":"b","type":"long","aliases":["a"]}`), "", "a: the field is missing"},
		{record("R", a+`,{"name":"b","type":"int"}`), record("R", `{"name":"b","type":"int","aliases":["a"]}`), "matches both", "no default"},
		{
			oneField(`"type":["null","R",{"type":"array","items":` + record("S", "") + `}]`),
			oneField(`"type":["null","R",{"type":"array","items":` + record("S", a) + `}]`), "f[].a: the field is missing", "",
		},
	})
}

func TestProtobufRules(t *testing.T) {
	checkChanges(t, Protobuf, func(body string) string { return "message A {} message B {} message M { " + body + " }" }, []change{
		{`optional uint64 a = 1;`, `optional bool b = 1;`, "", ""},
		{`optional sint32 a = 1; optional fixed32 b = 2;`, `optional sint64 a = 1; optional sfixed32 b = 2;`, "", ""},
		{`optional fixed32 a = 1;`, `optional fixed64 a = 1;`, "M.a: field 1 is fixed64 in the reader", "is fixed32"},
		{`optional float a = 1;`, `optional double a = 1;`, "double", "float"},
		{`optional A a = 1;`, `optional B a = 1;`, "message B", "message A"},
		{`optional A a = 1;`, `optional bytes a = 1;`, "bytes", "message A"},
		{`optional A a = 1; optional string s = 2;`, `repeated .A a = 1; repeated bytes s = 2;`, "", ""},
		{`optional int32 a = 1;`, `repeated int32 a = 1;`, "numeric field 1 is repeated", "numeric field 1 is optional"},
		{``, `required int32 a = 1;`, "required in the reader", "required in the writer"},
		{`optional int32 a = 1;`, `required int32 a = 1;`, "required in the reader", ""},
		{`enum E { X = 0; } optional E e = 1;`, `enum F { Y = 1; } optional F e = 1;`, "", ""},
		{`message N { message O {} }`, `message N {}`, "M.N.O: the writer schema's message is missing", ""},
		{`map<int32, A> a = 1;`, `map<int64, A> b = 1;`, "", ""},
		{`map<int32, A> a = 1;`, `map<string, A> a = 1;`, "map<string, message A>", "map<int32"},
		{`map<int32, A> a = 1;`, `map<int32, B> a = 1;`, "map<int32, message B>", "map<int32"},
		{`repeated AEntry a = 1; message AEntry { option map_entry = true; optional int32 key = 1; optional A value = 2; }`, `map<int32, A> a = 1;`, "", ""},
		{`optional group G = 1 { optional int32 a = 1; }`, `optional group G = 1 { optional string a = 1; }`, "M.G.a", "M.G.a"},
		{`oneof o { int32 a = 1; }`, `oneof o { int32 a = 1; int32 b = 2; }`, "", "M.b: field 2 of the writer schema's oneof o is missing"},
		{`oneof o { int32 a = 1; }`, `oneof o { string a = 1; }`, "string", "int32"},
		{`optional int32 a = 1; optional int32 b = 2;`, `oneof o { int32 a = 1; int32 b = 2; }`, "M.o: ", ""},
		{`oneof o { int32 a = 1; } optional int32 b = 2;`, `oneof o { int32 a = 1; int32 b = 2; }`, "can set both", "missing from that oneof"},
	})
}

func TestReferencedTypesAreCompared(t *testing.T) {
	for typ, c := range map[Type]struct{ root, ref, want string }{
		Avro:     {oneField(`"type":"S"`), record("S", `{"name":"a","type":"%s"}`), "f.a: "},
		Protobuf: {`import "s"; message R { optional S f = 1; }`, `message S { optional %s a = 1; optional S next = 2; }`, "R.f.a: "},
		JSON:     {`{"properties":{"f":{"$ref":"s"}}}`, `{"properties":{"a":{"type":"%s"}}}`, "f.a: "},
	} {
		other := map[Type]string{Avro: "int", Protobuf: "int32", JSON: "integer"}[typ]
		writer := mustParseNew(t, typ, c.root, Source{"s", strings.Replace(c.ref, "%s", "string", 1)})
		reader := mustParseNew(t, typ, c.root, Source{"s", strings.Replace(c.ref, "%s", other, 1)})
		if reasons := mustCompare(t, reader, writer); len(reasons) != 1 || !strings.HasPrefix(reasons[0], c.want) {
			t.Errorf("%s: got %q", typ, reasons)
		}
		if reasons := mustCompare(t, mustParse(t, JSON, "true"), writer); (reasons == nil) != (typ == JSON) {
			t.Errorf("a JSON reader of %s: got %q", typ, reasons)
		}
	}
}

func TestJSONRules(t *testing.T) {
	const (
		a      = `"properties":{"a":{"type":"string"}}`
		closed = `"type":"object","additionalProperties":false`
		text   = `{"type":"string"}`
		number = `{"type":"number"}`
		whole  = `{"type":"integer"}`
	)
	changes := []change{
		{`"type":"string"`, `"title":"anything"`, "", "string in the reader schema, but any value"},
		{`"type":"integer"`, `"type":"number"`, "", "integer in the reader"},
		{`"type":"string","format":"date","description":"a"`, `"type":"string","format":"time","default":""`, "", ""},
		{`"type":"string","pattern":"a"`, `"type":"string"`, "", "pattern"},
		{`"pattern":"a"`, `"pattern":"b"`, "pattern", "pattern"},
		{`"multipleOf":0.3`, `"multipleOf":0.1`, "", "multiple of 0.3"},
		{`"multipleOf":2`, `"type":"number"`, "", "multiple of 2"},
		{`"maximum":1e2`, `"maximum":100.0`, "", ""},
		{`"enum":[1,{"a":1,"b":2}]`, `"enum":[{"b":2,"a":1},1.0,null]`, "", "value null"},
		{`"type":"string","enum":["a"]`, `"type":"string","enum":["a","b"]`, "", `value "b"`},
		{`"const":1`, `"const":2`, "value 1", "value 2"},
		{`"not":` + number, `"not":` + whole, "", `"not" excludes`},
		{`"type":["string"]`, `"type":"string"`, "", ""},
		{`"type":["string","null"]`, `"type":["null","boolean","string"]`, "", "fewer alternatives"},
		{`"oneOf":[` + text + `,` + whole + `]`, `"anyOf":[` + number + `,` + text + `]`, "", "oneOf(string, integer)"},
		{`"anyOf":[` + whole + `,` + number + `]`, `"anyOf":[` + number + `,` + whole + `]`, "", ""},
		{`"anyOf":[` + text + `,` + text + `]`, `"anyOf":[` + text + `]`, "", ""},
		{`"allOf":[` + text + `,{"maxLength":1}]`, `"allOf":[` + text + `]`, "", "more constraints"},
		{`"oneOf":[{"type":"null"},{` + closed + `}]`, `"oneOf":[{"type":"null"},{` + closed + `,` + a + `}]`, "", "a: the writer schema has"},
		{`"type":"object"`, a, `a: the reader schema adds this property, but the writer schema has an open content model`, ""},
		{`"type":"object"`, `"properties":{"a":true}`, "", ""},
		{closed, closed + `,` + a, "", "closed content model"},
		{closed, closed + `,"properties":{"a":false}`, "", ""},
		{closed, closed + `,"required":["a"],` + a, "a: the reader schema requires", "closed content model"},
		{closed, closed + `,"required":["a"],"properties":{"a":{"default":1}}`, "", "closed content model"},
		{`"additionalProperties":` + whole, `"additionalProperties":` + number, "", "(additional properties): "},
		{`"patternProperties":{"^a":` + text + `}`, `"patternProperties":{"^a":` + text + `},` + a, "", ""},
		{`"patternProperties":{"^a":` + whole + `}`, `"patternProperties":{"^a":` + whole + `},` + a, "a: the type", "a: the type"},
		{`"dependencies":{"a":["b","c"]}`, `"dependencies":{"a":["c"]}`, "", "a: the property depends"},
		{draft2019 + `"dependentRequired":{"a":["b"]}`, `"type":"object"`, "", "a: the property depends"},
		{`"dependencies":{"a":{"minProperties":2}}`, `"type":"object"`, "", "dependent schema"},
		{`"dependencies":{"a":{"minProperties":2}}`, draft2020 + `"dependentSchemas":{"a":{"minProperties":1}}`, "", "(dependency of a)"},
		{`"items":` + whole, `"items":` + number, "", "[]: "},
		{`"items":` + whole, `"type":"array"`, "", `all "items"`},
		{`"uniqueItems":true`, `"uniqueItems":false`, "", "unique"},
		{`"items":[` + text + `,` + text + `]`, `"items":[` + text + `]`, "", "[1]: the reader schema adds this item"},
		{`"items":[],"additionalItems":false`, `"items":[` + text + `],"additionalItems":false`, "", "[0]: the writer schema has"},
		{`"items":[],"additionalItems":` + whole, draft2020 + `"prefixItems":[` + number + `],"items":` + whole, "", "[0]: the type"},
		{`"items":[],"additionalItems":false`, `"items":[]`, "", "allows additional items"},
		{`"properties":{"a":{"$ref":"#"},"b":` + whole + `}`, `"properties":{"a":{"$ref":"#"},"b":` + number + `}`, "", "b: the type"},
		{`"$ref":"#/d","maxLength":1,"d":` + text, `"type":"string"`, "", ""},
		{draft2020 + `"$ref":"#/d","maxLength":1,"d":` + text, `"type":"string"`, "", "allOf"},
	}
	for kind, keywords := range map[string][][2]string{
		"string": {{"minLength", "maxLength"}}, "array": {{"minItems", "maxItems"}}, "object": {{"minProperties", "maxProperties"}},
		"number": {{"minimum", "maximum"}, {"exclusiveMinimum", "exclusiveMaximum"}},
	} {
		for _, k := range keywords {
			bare := `"type":"` + kind + `"`
			lower := bare + `,"` + k[0] + `":`
			upper := bare + `,"` + k[1] + `":`
			changes = append(changes, change{lower + "2", lower + "1", "", k[0] + " is 2"}, change{lower + "2", bare, "", k[0]},
				change{upper + "1", upper + "2", "", k[1] + " is 1"}, change{upper + "1", bare, "", k[1]})
		}
	}
	checkChanges(t, JSON, func(keywords string) string { return "{" + keywords + "}" }, changes)
}
