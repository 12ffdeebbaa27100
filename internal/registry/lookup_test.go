package registry_test

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/protoutil"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"
)

const isProtobuf = `"schemaType":"PROTOBUF"`

// A speller writes a schema. Its choices decide what the schema means, and everything else is drawn again for each text.
type speller struct {
	t       *rapid.T
	choices []int
	used    []int // how many options each choice has had so far
	// isLookup allows the forms in which clients send a schema, but users do not register it.
	isLookup bool
}

// choose returns one of several texts that differ in meaning.
func (s *speller) choose(options ...string) string {
	i := len(s.used)
	s.used = append(s.used, len(options))
	if i == len(s.choices) {
		s.choices = append(s.choices, rapid.IntRange(0, len(options)-1).Draw(s.t, "choice"))
	}
	return options[s.choices[i]]
}

// spell returns one of several texts that mean the same.
func (s *speller) spell(spellings ...string) string {
	return rapid.SampledFrom(spellings).Draw(s.t, "spelling")
}

func (s *speller) shuffle(separator string, parts ...string) string {
	return strings.Join(rapid.Permutation(parts).Draw(s.t, "order"), separator+s.spell("", " ", "\n\t"))
}

func (s *speller) object(members ...string) string { return "{" + s.shuffle(",", members...) + "}" }

func (s *speller) number() string {
	return s.choose(s.spell("1000000", "1e6", "1E+6", "1000000.0"), s.spell("0.0000001", "1e-7", "1.0E-7"), s.spell("-1.5", "-15e-1"), "1000001")
}

func (s *speller) text() string { return s.choose(s.spell(`"é"`, `"\u00e9"`), `"e"`, `"é "`) }

func (s *speller) avro() string {
	field := func(name, typ string, more ...string) string {
		return s.object(append(more, `"name":"`+name+`"`, `"type":`+typ)...)
	}
	version := s.choose("1", "2")
	money := s.spell(`"Money"`, `"shop.Money"`)
	references := `"references":[{"name":"shop.Money","subject":"money","version":` + version + `}]`
	if s.isLookup && rapid.Bool().Draw(s.t, "written out") {
		money = s.object(`"type":"fixed"`, `"name":`+money, `"size":8`, `"doc":"`+version+`"`)
		references = `"references":[]`
	}
	decimal := s.object(`"type":"bytes"`, `"logicalType":"decimal"`, `"precision":9`, `"scale":`+s.choose("2", "3", "2.0"))
	state := s.object(`"type":"enum"`, `"name":"State"`, `"symbols":`+s.choose(`["A","B"]`, `["B","A"]`), `"default":`+s.choose(`"A"`, `"B"`))
	a := field("a", s.spell(`"double"`, `{"type":"double"}`), `"default":`+s.number(), `"doc":`+s.text())
	b := field("b", s.choose(`["null","Order"]`, `["Order","null"]`), `"aliases":[`+s.shuffle(",", `"x"`, s.choose(`"y"`, `"z"`))+"]")
	fields := []string{
		s.choose(a+","+b, b+","+a), field("c", money), field("d", decimal), field("e", state, `"order":`+s.choose(`"ascending"`, `"ignore"`)),
		field("f", `"long"`, `"default":`+s.choose("9007199254740992", "9007199254740993")),
	}
	return body(s.object(`"type":"record"`, s.spell(`"name":"shop.Order"`, `"namespace":"shop","name":"Order"`), `"doc":`+s.text(),
		`"limits":`+s.object(`"low":`+s.number(), `"unit":`+s.text()), `"fields":[`+strings.Join(fields, ",")+"]"), references)
}

func (s *speller) json() string {
	price := s.object(`"type":`+s.choose(`"number"`, `"integer"`), `"maximum":`+s.number(), `"default":`+s.number())
	pair := s.object(`"items":`+s.choose(`[true,false]`, `[false,true]`), `"default":[`+s.object(`"a":`+s.number(), `"b":`+s.choose(`1`, `"1"`))+"]")
	id := s.object(`"const":` + s.choose("9007199254740992", "9007199254740993"))
	properties := s.object(`"price":`+price, `"pair":`+pair, `"id":`+id)
	return body(s.object(`"description":`+s.text(), `"required":`+s.choose(`[]`, `["id"]`), `"properties":`+properties), `"schemaType":"JSON"`)
}

func (s *speller) protobuf() string {
	// Registries also accept options that nothing defines.
	definition := s.choose("", `extend google.protobuf.FieldOptions { optional Rule rule = 5000; }`)
	first, limit := s.text(), s.number()
	rule := s.spell(
		"(rule) = "+s.object("in: ["+first+`, "x"]`, "max: "+limit),
		"(rule) = "+s.object("in: "+first+" in: 'x'", "max: "+limit),
		s.shuffle(",", "(rule).in = "+first+`, (rule).in = "x"`, "(rule).max = "+limit))
	const (
		entry    = `repeated TagsEntry tags = 4; message TagsEntry { option map_entry = true; optional string key = 1; optional string value = 2; }`
		mapField = `map<string, string> tags = 4;`
		refund   = "message Refund {}"
		payment  = "message Payment {}"
	)
	order := s.shuffle("",
		"optional double a = 1 ["+s.shuffle(",", "default = "+s.number(), "json_name = "+s.text(), "deprecated = true", rule)+"];",
		s.choose("optional ", "repeated ")+s.spell("Payment", "Order.Payment", ".shop.Order.Payment")+" b = "+s.choose(s.spell("2", "0x2"), "3")+";",
		s.choose(s.spell(mapField+refund+payment, refund+payment+entry), entry+refund+payment, refund+entry+payment, mapField+payment+refund),
		"enum State { "+s.choose("A = 0; B = 1;", "B = 1; A = 0;")+" }", "enum Kind { C = 0; } /* a comment */")
	order = "message Order {" + order + "}"
	const ruleType = "message Rule { repeated string in = 1; optional double max = 2; }"
	return body(s.spell("", `syntax = "proto2";`)+"package shop;"+s.shuffle("", definition, s.choose(order+ruleType, ruleType+order),
		`import "google/protobuf/descriptor.proto";`, `import "google/protobuf/any.proto";`, `option go_package = "g";`,
		"option java_package = "+s.text()+";", "service S { rpc Get("+s.spell("Order", ".shop.Order")+") returns (Rule); }"), isProtobuf)
}

func TestSchemasAreFoundByMeaning(t *testing.T) {
	for name, generate := range map[string]func(*speller) string{"Avro": (*speller).avro, "JSON": (*speller).json, "Protobuf": (*speller).protobuf} {
		t.Run(name, func(t *testing.T) {
			e := startRegistry(t)
			e.expect("PUT /config", `{"compatibility":"NONE"}`)
			for _, doc := range []string{"1", "2"} {
				e.expect("POST /subjects/money/versions", body(`{"type":"fixed","name":"shop.Money","size":8,"doc":"`+doc+`"}`))
			}
			subjects := 0
			rapid.Check(t, func(rt *rapid.T) {
				subjects++
				checkVersionsAreFound(rt, e, fmt.Sprint("POST /subjects/s", subjects), generate)
			})
		})
	}
}

// checkVersionsAreFound registers schemas that each differ from the previous one in one choice, and looks them up.
func checkVersionsAreFound(t *rapid.T, e endpoint, lookup string, generate func(*speller) string) {
	s := &speller{t: t}
	expect := func(request, want string) {
		s.used = nil
		text := generate(s)
		if _, got, err := e.send(request, text); !strings.Contains(got, want) {
			t.Fatalf("%s %s: got %s, %v, want %s", request, text, got, err, want)
		}
	}
	var versions [][]int
	for range 4 {
		if versions != nil {
			i := rapid.IntRange(0, len(s.used)-1).Draw(t, "changed")
			s.choices[i] = (s.choices[i] + rapid.IntRange(1, s.used[i]-1).Draw(t, "step")) % s.used[i]
			if slices.ContainsFunc(versions, func(choices []int) bool { return slices.Equal(choices, s.choices) }) {
				continue
			}
			s.isLookup = true
			expect(lookup, `"error_code":40403`)
		}
		s.isLookup = false
		expect(lookup+"/versions", fmt.Sprintf(`"version":%d,"id"`, len(versions)+1))
		versions = append(versions, slices.Clone(s.choices))
	}
	for i, choices := range versions {
		s = &speller{t: t, choices: choices, isLookup: true}
		expect(lookup+s.spell("", "/versions"), fmt.Sprintf(`"version":%d,"id"`, i+1))
	}
}

// Another registry may have given each spelling a version, which its clients must keep getting.
func TestExactMatchIsPreferred(t *testing.T) {
	e := startRegistry(t)
	e.expect("PUT /mode", `{"mode":"IMPORT"}`)
	texts := []string{`{"type":"int", "a":1,"b":2}`, `{"type":"int", "b":2,"a":1}`, `{"type":"int", "b":2.0,"a":1}`}
	for i, text := range texts {
		e.expect("POST /subjects/s/versions", body(text, fmt.Sprint(`"id":`, i+1)))
	}
	const owner = `"metadata":{"properties":{"owner":"sales"}}`
	e.expect("POST /subjects/s/versions", body(texts[0], `"id":4`, owner))
	for i, text := range texts {
		e.expect("POST /subjects/s", body(text), fmt.Sprint(`"id":`, i+1))
		e.expect("POST /subjects/s", body(" "+text), fmt.Sprint(`"id":`, i+1))
	}
	e.expect("POST /subjects/s?normalize=true", body(texts[1]), `"id":1`)
	e.expect("POST /subjects/s", body(`{"type":"int","a":1.0,"b":2}`), `"id":3`)
	e.expect("POST /subjects/s", body(texts[1], owner), `"id":4`)
}

// Otherwise a team could never move a type into a shared subject.
func TestNewReferencesMakeAVersion(t *testing.T) {
	e := startRegistry(t)
	writtenOut := body(avroRecord(`{"name":"price","type":` + moneySchema + `}`))
	e.expect("POST /subjects/orders/versions", writtenOut, `"id":1`)
	e.expect("POST "+moneyPath+"/versions", body(moneySchema))
	e.expect("POST /subjects/orders/versions", body(avroRecord(moneyField), refersToMoney), `"version":2,"id":3`)
	e.expect("POST /subjects/orders", writtenOut, `"id":1`)
}

// compileDescriptor returns what Python's serializer sends for a file.
func compileDescriptor(t *testing.T, name, text string) string {
	accessor := protocompile.SourceAccessorFromMap(map[string]string{name: text})
	compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{Accessor: accessor}}
	files, err := compiler.Compile(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := proto.Marshal(protoutil.ProtoFromFileDescriptor(files[0]))
	if err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(raw)
}

func TestNormalizingClientsGetTheirMessageIndexes(t *testing.T) {
	e := startRegistry(t)
	const file = `syntax = "proto3"; message Order { map<string, string> tags = 1; message Refund {} message Payment {} }`
	python := body(compileDescriptor(t, "order.proto", file), isProtobuf)
	e.expect("POST /subjects/s/versions", python, `"id":1`, "message TagsEntry")
	java := body(e.expect("GET /schemas/ids/1/schema", ""), isProtobuf)

	// Java's serializer stops counting the entry when it normalizes. Python's does not.
	e.expectError("POST /subjects/s?normalize=true", java, 40403)
	e.expectError("POST /subjects/s", body(file, isProtobuf), 40403)
	e.expect("POST /subjects/s/versions?normalize=true", java, `"id":2`, "map<string, string>")
	e.expect("POST /subjects/s/versions", body(file, isProtobuf), `"id":2`)
	e.expect("POST /subjects/s/versions?normalize=true", python, `"id":1`)
	javaSerialized := body(compileDescriptor(t, "default", file), isProtobuf)
	e.expect("POST /subjects/s/versions?normalize=true", javaSerialized, `"id":2`)
	e.expect("PUT /config", `{"normalize":true}`)
	e.expect("POST /subjects/s/versions", java, `"id":1`)
}

// The second text of each pair is how Confluent's Java classes print the first.
func TestJavaSpellingsOfProtobuf(t *testing.T) {
	e := startRegistry(t)
	const meta = `package io.confluent; import "confluent/meta.proto"; `
	for i, pair := range [][2]string{
		{`message M { optional bytes b = 1 [default = "none"]; }`, `message M { optional bytes b = 1 [default = none]; }`},
		{meta + `option (.confluent.file_meta).tags = "PII";`, meta + `option (confluent.file_meta) = { tags: ["PII"] };`},
	} {
		e.expect(fmt.Sprintf("POST /subjects/s%d/versions", i), body(pair[0], isProtobuf))
		e.expect(fmt.Sprintf("POST /subjects/s%d", i), body(pair[1], isProtobuf))
	}
	// Java cannot parse a plus sign.
	e.expect("POST /subjects/large/versions", body(`message M { optional double d = 1 [default = 1e30]; }`, isProtobuf), "1e30")

	// Confluent's registry has normalized this one.
	e.expect("POST /subjects/sorted/versions", body(`enum E { option allow_alias = true; BAD = -1; NIL = 0; ZERO = 0; }`, isProtobuf))
	original := body(`enum E { option allow_alias = true; ZERO = 0; NIL = 0; BAD = -1; }`, isProtobuf)
	e.expectError("POST /subjects/sorted", original, 40403)
	e.expect("POST /subjects/sorted?normalize=true", original, `"version":1`)
	e.expect("POST /subjects/sorted/versions?normalize=true", original, `"version":2`)
}
