package schema

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// repeat repeats a template, in which <i> is the index and <j> the next one.
func repeat(n int, template string) string {
	var text strings.Builder
	for i := range n {
		text.WriteString(strings.ReplaceAll(strings.ReplaceAll(template, "<i>", fmt.Sprint(i)), "<j>", fmt.Sprint(i+1)))
	}
	return text.String()
}

func repeatList(n int, template string) string {
	return strings.TrimSuffix(repeat(n, template+","), ",")
}

func nest(n int, before, inner, after string) string {
	return strings.Repeat(before, n) + inner + strings.Repeat(after, n)
}

func TestLargeSchemas(t *testing.T) {
	for name, c := range map[string]struct {
		typ  Type
		text string
	}{
		"Avro fields":       {Avro, record("R", repeatList(5000, `{"name":"f<i>","type":["null","string","R"],"default":null}`))},
		"Avro union":        {Avro, "[" + repeatList(2000, record("a.b.R<i>", `{"name":"f","type":"int"}`)) + "]"},
		"Avro nesting":      {Avro, repeat(60, `{"type":"record","name":"R<i>","fields":[{"name":"f","type":["null",`) + `"int"` + strings.Repeat("]}]}", 60)},
		"Protobuf fields":   {Protobuf, proto3 + "message M {" + repeat(3000, "optional M f<i> = <j> [deprecated = true];") + "}"},
		"Protobuf messages": {Protobuf, proto3 + repeat(1000, "message M<i> { map<string, M<j>> m = 1; }") + "message M1000 {}"},
		"JSON properties":   {JSON, `{"properties":{` + repeatList(5000, `"p<i>":{"type":["string","null"],"pattern":"^a<i>$"}`) + `}}`},
		"JSON constants":    {JSON, `{"oneOf":[` + repeatList(5000, `{"const":<i>}`) + `]}`},
		"JSON events":       {JSON, `{"oneOf":[` + repeatList(1000, `{"properties":{"kind":{"const":<i>},"next":{"$ref":"#"}}}`) + `]}`},
		"JSON doubling":     {JSON, doublingJSON("", "oneOf", 100, "{}")},
	} {
		t.Run(name, func(t *testing.T) {
			s := mustParse(t, c.typ, c.text)
			if err := s.Validate(); err != nil {
				t.Fatal(err)
			}
			if reasons := mustCompare(t, s, mustParse(t, c.typ, s.Normalized())); reasons != nil {
				t.Error(reasons)
			}
		})
	}
}

func TestManyProtobufReferences(t *testing.T) {
	refs := []Source{{"f300", proto3 + "message M300 {}"}}
	for i := 299; i >= 0; i-- {
		text := fmt.Sprintf(`import "f%d"; message M%d { M%[1]d next = 1; string text = 2; }`, i+1, i)
		refs = append(refs, Source{fmt.Sprint("f", i), proto3 + text})
	}
	s := mustParse(t, Protobuf, proto3+repeat(300, `import "f<i>"; message N<i> { M<i> m = 1; }`), refs...)
	if err := s.Validate(); err != nil || mustCompare(t, s, s) != nil {
		t.Errorf("invalid or incompatible: %v", err)
	}
}

func TestManyAlternativesCanBeReordered(t *testing.T) {
	events := func(n int, index func(int) int) *Schema {
		event := func(i int) string { return fmt.Sprintf(`{"properties":{"kind":{"const":%d}}}`, index(i)) }
		return mustParse(t, JSON, `{"oneOf":[`+join(n, event)+`]}`)
	}
	if reasons := mustCompare(t, events(2001, func(i int) int { return 2000 - i }), events(2000, func(i int) int { return i })); reasons != nil {
		t.Error(reasons)
	}
}

func TestHostileSchemas(t *testing.T) {
	long := strings.Repeat("n", 1<<20)
	var diamonds []Source
	for i := range 60 {
		text := fmt.Sprintf(`import public "a%d"; import public "b%[1]d";`, i+1)
		diamonds = append(diamonds, Source{fmt.Sprint("a", i), text}, Source{fmt.Sprint("b", i), text})
	}
	doubling := record("R0", "")
	for i := 1; i < 60; i++ {
		doubling = record(fmt.Sprint("R", i), fmt.Sprintf(`{"name":"a","type":%s,"default":{}},{"name":"b","type":"R%d","default":{}}`, doubling, i-1))
	}
	for name, c := range map[string]struct {
		typ       Type
		text, err string
		refs      []Source
	}{
		"Avro arrays":        {typ: Avro, text: strings.Repeat("[", 1<<20), err: "levels deep"},
		"Avro nesting":       {typ: Avro, text: nest(500, `{"type":"array","items":`, `"int"`, "}"), err: "levels deep"},
		"Avro chain":         {typ: Avro, text: "[" + repeat(1000, record("R<i>", `{"name":"f","type":"R<j>"}`)+",") + record("R1000", "") + "]", err: "levels deep"},
		"Avro namespace":     {typ: Avro, text: record(long+".R", repeatList(1000, `{"name":"f<i>","type":"R"}`)), err: "names qualified"},
		"Avro types":         {typ: Avro, text: "[" + repeatList(maxAvroTypes, `"int"`) + "]", err: "100000 types"},
		"Avro defaults":      {typ: Avro, text: doubling, err: "too complex"},
		"Protobuf nesting":   {typ: Protobuf, text: nest(1e5, "message M {", "", "}"), err: "levels deep"},
		"Protobuf literal":   {typ: Protobuf, text: `option (a) = /* } */ {` + nest(1e5, `s: "}" a <`, "", ">") + "};", err: "levels deep"},
		"Protobuf tokens":    {typ: Protobuf, text: strings.Repeat(";", 4<<20), err: "tokens"},
		"Protobuf package":   {typ: Protobuf, text: "message " + long + " {}", err: "more than 1024 bytes"},
		"Protobuf values":    {typ: Protobuf, text: "enum E {" + repeat(maxMembers+1, "V<i> = 0;") + "}", err: "more than 20000"},
		"Protobuf maps":      {typ: Protobuf, text: "message M {" + repeat(5000, "map<int32, M> f<i> = <j>;") + "}", err: "too complex"},
		"Protobuf oneofs":    {typ: Protobuf, text: proto3 + "message M {" + repeat(15000, "optional M f<i> = <j>;") + "}", err: "too complex"},
		"Protobuf option":    {typ: Protobuf, text: "option (a)" + strings.Repeat(".b", 1000) + " = 1;", err: "64 parts"},
		"Protobuf features":  {typ: Protobuf, text: repeat(15000, "option features.a = 1;"), err: "too many options"},
		"Protobuf type":      {typ: Protobuf, text: "message M { optional " + long + " a = 1; }", err: "unknown type"},
		"Protobuf cycle":     {Protobuf, `import "a";`, "cycle", []Source{{"a", `import "b";`}, {"b", `import "a";`}}},
		"Protobuf diamonds":  {Protobuf, `import "a0"; message M { optional N n = 1; }`, "too complex", diamonds},
		"JSON nesting":       {typ: JSON, text: nest(1e5, `{"not":`, "{}", "}"), err: "levels deep"},
		"JSON base":          {typ: JSON, text: `{"$id":"` + long + `/","allOf":[` + repeatList(100, `{"$id":"<i>"}`) + `]}`, err: "too complex"},
		"JSON deep and long": {typ: JSON, text: nest(400, `{"properties":{"`+long[:1000]+`":`, "1", "}}"), err: "want a schema"},
	} {
		t.Run(name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			s, err := Parse(t.Context(), c.typ, c.text, c.refs)
			if err == nil {
				err = s.Validate()
			}
			runtime.ReadMemStats(&after)
			if message := fmt.Sprint(err); !strings.Contains(message, c.err) || len(message) > 2000 {
				t.Errorf("got %.3000s, want %s", message, c.err)
			}
			if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 512<<20 {
				t.Errorf("allocated %d MiB", allocated>>20)
			}
		})
	}
}

func TestSlowComparisonsFail(t *testing.T) {
	cycle := func(n int) string {
		return fmt.Sprintf(`{"$ref":"#/d0",%s,"d%d":{"$ref":"#/d0"}}`, repeatList(n, `"d<i>":{"items":{"$ref":"#/d<j>"}}`), n)
	}
	for name, c := range map[string]struct {
		typ            Type
		reader, writer string
	}{
		"coprime cycles": {JSON, cycle(1000), cycle(1001)},
		"changed and reversed alternatives": {
			JSON, `{"oneOf":[` + repeatList(2000, `{"pattern":"<i>","title":"t"}`) + `]}`,
			`{"oneOf":[` + join(2000, func(i int) string { return fmt.Sprintf(`{"pattern":"%d"}`, 1999-i) }) + `]}`,
		},
		"backtracking": {JSON, `{"patternProperties":{"^(?=a)(a|aa|a+)*\\1$":{}}}`, `{"properties":{"` + strings.Repeat("a", 100) + `!":{}}}`},
	} {
		t.Run(name, func(t *testing.T) {
			reasons, err := CheckCompatibility(t.Context(), mustParse(t, c.typ, c.reader), mustParse(t, c.typ, c.writer))
			if !errors.Is(err, ErrTooComplex) {
				t.Errorf("got %q, %v", reasons, err)
			}
		})
	}
}

func TestCanceledContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for typ, text := range map[Type]string{Avro: `"int"`, Protobuf: "message M {}", JSON: "{}"} {
		s := mustParse(t, typ, text)
		_, parseErr := Parse(ctx, typ, text, nil)
		_, compareErr := CheckCompatibility(ctx, s, s)
		if !errors.Is(parseErr, context.Canceled) || !errors.Is(compareErr, context.Canceled) {
			t.Errorf("%s: got %v and %v", typ, parseErr, compareErr)
		}
	}
}
