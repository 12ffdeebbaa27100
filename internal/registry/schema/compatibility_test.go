package schema

import (
	"encoding/json"
	"os"
	"regexp"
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

var endsWithNames = regexp.MustCompile(` \([A-Z_]+(, [A-Z_]+)*\)$`)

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
		for _, reason := range reasons {
			if !endsWithNames.MatchString(reason) {
				t.Errorf("%s %s: %q lacks Confluent's name", v.Type, v.Name, reason)
			}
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
		{`"dependencies":{"a":["b","c"]}`, `"dependencies":{"a":["c"]}`, "", "a: the reader schema requires other properties"},
		{draft2019 + `"dependentRequired":{"a":["b"]}`, `"type":"object"`, "", "a: the reader schema requires other properties"},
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

// Applications' tests assert on these names.
func TestReasonsHaveConfluentsNames(t *testing.T) {
	const a = `{"name":"a","type":"int"}`
	checkChanges(t, Avro, identity, []change{
		{`"int"`, `"string"`, "(TYPE_MISMATCH)", "(TYPE_MISMATCH)"},
		{record("R", ""), record("S", ""), "(NAME_MISMATCH)", "(NAME_MISMATCH)"},
		{record("R", ""), record("R", a), "(READER_FIELD_MISSING_DEFAULT_VALUE)", ""},
		{`["int"]`, `["int","null"]`, "", "(MISSING_UNION_BRANCH)"},
		{"[" + record("R", "") + "]", "[" + record("R", a) + "]", "(READER_FIELD_MISSING_DEFAULT_VALUE, MISSING_UNION_BRANCH)", ""},
		{`{"type":"enum","name":"E","symbols":["A"]}`, `{"type":"enum","name":"E","symbols":["A","B"]}`, "", "(MISSING_ENUM_SYMBOLS)"},
		{`{"type":"fixed","name":"F","size":1}`, `{"type":"fixed","name":"F","size":2}`, "(FIXED_SIZE_MISMATCH)", "(FIXED_SIZE_MISMATCH)"},
	})

	checkChanges(t, Protobuf, identity, []change{
		{`package a; message M {}`, `package b; message M {}`, "(PACKAGE_CHANGED)", "(PACKAGE_CHANGED)"},
		{`message M {}`, `message M {} message N {}`, "", "(MESSAGE_REMOVED)"},
	})
	checkChanges(t, Protobuf, func(body string) string { return "message A {} message B {} message M { " + body + " }" }, []change{
		{`optional int32 a = 1;`, `optional string a = 1;`, "(FIELD_SCALAR_KIND_CHANGED)", "(FIELD_SCALAR_KIND_CHANGED)"},
		{`optional int32 a = 1;`, `optional A a = 1;`, "(FIELD_KIND_CHANGED)", "(FIELD_KIND_CHANGED)"},
		{`map<int32, A> a = 1;`, `map<int32, B> a = 1;`, "(FIELD_NAMED_TYPE_CHANGED)", "(FIELD_NAMED_TYPE_CHANGED)"},
		{`optional int32 a = 1;`, `repeated int32 a = 1;`, "(FIELD_NUMERIC_LABEL_CHANGED)", "(FIELD_NUMERIC_LABEL_CHANGED)"},
		{``, `required int32 a = 1;`, "(REQUIRED_FIELD_ADDED)", "(REQUIRED_FIELD_REMOVED)"},
		{`optional int32 a = 1; optional int32 b = 2;`, `oneof o { int32 a = 1; int32 b = 2; }`, "(MULTIPLE_FIELDS_MOVED_TO_ONEOF)", ""},
		{`oneof o { int32 a = 1; } optional int32 b = 2;`, `oneof o { int32 a = 1; int32 b = 2; }`, "(FIELD_MOVED_TO_EXISTING_ONEOF)", "(ONEOF_FIELD_REMOVED)"},
	})

	const (
		object   = `"type":"object"`
		closed   = `"additionalProperties":false`
		property = `"properties":{"a":{"type":"string"}}`
		required = `"required":["a"],` + property
		partial  = `"additionalProperties":{"type":"null"}`
	)
	checkChanges(t, JSON, func(keywords string) string { return "{" + keywords + "}" }, []change{
		{`"type":"string"`, `"type":"null"`, "(TYPE_CHANGED)", "(TYPE_CHANGED)"},
		{`"type":"number"`, `"type":"integer"`, "(TYPE_NARROWED)", ""},
		{`"type":["string","null"]`, `"type":["string","null","boolean"]`, "", "(SUM_TYPE_NARROWED)"},
		{`"type":["string","null"]`, `"type":["string","boolean"]`, "(COMBINED_TYPE_SUBSCHEMAS_CHANGED)", "(COMBINED_TYPE_SUBSCHEMAS_CHANGED)"},
		{`"minLength":1`, `"maxLength":1`, "(MAX_LENGTH_ADDED)", "(MIN_LENGTH_ADDED)"},
		{`"minimum":1,"maximum":5`, `"minimum":2,"maximum":6`, "(MINIMUM_INCREASED)", "(MAXIMUM_DECREASED)"},
		{`"type":"string"`, `"pattern":"a"`, "(PATTERN_ADDED)", ""},
		{`"pattern":"a"`, `"pattern":"b"`, "(PATTERN_CHANGED)", "(PATTERN_CHANGED)"},
		{`"multipleOf":2`, `"multipleOf":4`, "(MULTIPLE_OF_EXPANDED)", ""},
		{`"multipleOf":2`, `"multipleOf":3`, "(MULTIPLE_OF_CHANGED)", "(MULTIPLE_OF_CHANGED)"},
		{`"enum":[1,2]`, `"enum":[1]`, "(ENUM_ARRAY_NARROWED)", ""},
		{`"enum":[1,2]`, `"enum":[1,3]`, "(ENUM_ARRAY_CHANGED)", "(ENUM_ARRAY_CHANGED)"},
		{object, property, "(OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL)", ""},
		{object, required, "(REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL)", ""},
		{property, required, "(REQUIRED_ATTRIBUTE_ADDED)", ""},
		{object, closed, "(ADDITIONAL_PROPERTIES_REMOVED)", ""},
		{object, partial, "(ADDITIONAL_PROPERTIES_NARROWED)", ""},
		{closed, closed + "," + required, "(REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL)", "(PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL)"},
		{
			partial, partial + "," + property,
			"PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
		},
		{`"dependencies":{"a":["b"]}`, `"dependencies":{"a":["b","c"]}`, "(DEPENDENCY_ARRAY_EXTENDED)", ""},
		{`"items":[]`, `"items":[{"type":"null"}]`, "(ITEM_ADDED_TO_OPEN_CONTENT_MODEL)", ""},
	})
}
