package schema

import (
	"context"
	"encoding/base64"
	"slices"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/protoutil"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

const proto3 = `syntax = "proto3"; `

var optionsFile = Source{"acme/options.proto", `syntax = "proto2"; package acme; import "google/protobuf/descriptor.proto";
	enum Level { LOW = 0; HIGH = 1; }
	message Rule { optional int32 min = 1; repeated string in = 2; optional Rule not = 3; optional Level level = 4;
		optional double ratio = 5; optional bytes raw = 6; map<string, int32> weights = 7; extensions 100; }
	extend Rule { optional bool strict = 100; }
	extend google.protobuf.FieldOptions { optional Rule rule = 5000; repeated string tag = 5001; }
	extend google.protobuf.MethodOptions { optional string route = 5000; }
	extend google.protobuf.OneofOptions { optional bool needed = 5000; }`}

var protoFiles = map[string]string{
	"proto3": proto3 + `package shop.v1;
		import "google/protobuf/timestamp.proto"; import public "acme/options.proto"; import "confluent/meta.proto";
		option java_package = "com.shop"; option go_package = "shop/v1"; option optimize_for = SPEED;
		enum State { NEW = 0; option allow_alias = true; PAID = 2 [deprecated = true]; DONE = 2; BAD = -1; reserved 5 to max; }
		message Order { // a comment with a {
			reserved 20, 10 to 12; reserved "old";
			optional string note_text = 3 [json_name = "n", (.acme.tag) = "b", (.acme.tag) = 'a"\n' "é"];
			oneof payment { option (.acme.needed) = true; Card card = 6; string iban = 5; }
			message Card { enum Kind { VISA = 0; } Kind kind = 1; }
			map<string, Card> cards_by_id = 4;
			int64 id = 1 [(.acme.rule).min = -1, (.acme.rule).not = { in: ["x", "y"] level: HIGH ratio: -inf raw: "\xff\0"
				weights { key: "b" value: 1 } weights < key: "a" > [acme.strict]: true }];
			google.protobuf.Timestamp at = 2 [(confluent.field_meta) = { doc: "when", params: [{ key: "k", value: "v" }] }];
			repeated State history = 7 [packed = false];
		}
		service Orders { rpc Get(Order) returns (stream Order.Card) { option (.acme.route) = "/"; } rpc Put(stream Order) returns (Order) {} }`,
	"proto2": `package p; message M {
			message N { extend M { optional N n = 101; } }
			required string s = 1 [default = "a\"b"]; optional bytes b = 2 [default = "\001\xfe'"];
			optional double d = 3 [default = 1e30]; optional float f = 4 [default = nan]; optional E e = 5 [default = B];
			optional float g = 8 [default = 0.1]; optional uint64 u = 9 [default = 0xffffffffffffffff];
			repeated group Item = 6 { optional int32 n = 1; }
			oneof o { group Choice = 7 { } }
			extensions 100 to max;
		}
		enum E { B = 2; A = 1; }
		extend M { repeated int32 more = 100; }`,
	"editions": `edition = "2023"; package shop.acme; import "acme/options.proto"; option features.field_presence = IMPLICIT;
		message M { reserved old; int32 a = 1 [features.field_presence = LEGACY_REQUIRED, (.acme.tag) = "hidden by the package"];
			M m = 2 [features.message_encoding = DELIMITED]; map<string, string> tags = 3 [features.utf8_validation = NONE]; }`,
}

// compileDescriptor returns the descriptor that a client's generated code has for a file.
func compileDescriptor(t *testing.T, text string) *descriptorpb.FileDescriptorProto {
	t.Helper()
	meta, _ := builtinImport("confluent/meta.proto")
	sources := map[string]string{"a.proto": text, optionsFile.Name: optionsFile.Text, "confluent/meta.proto": meta}
	resolver := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(sources)}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(resolver)}
	files, err := compiler.Compile(context.Background(), "a.proto")
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return protoutil.ProtoFromFileDescriptor(files[0])
}

func encodeDescriptor(t *testing.T, file *descriptorpb.FileDescriptorProto) string {
	t.Helper()
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(file)
	if err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(raw)
}

func TestProtobufTextAndDescriptorAreOneSchema(t *testing.T) {
	for name, text := range protoFiles {
		t.Run(name, func(t *testing.T) {
			fromText := mustParseNew(t, Protobuf, text, optionsFile)
			fromDescriptor := mustParseNew(t, Protobuf, encodeDescriptor(t, compileDescriptor(t, text)), optionsFile)
			serialized, err := fromText.Format("serialized")
			if err != nil {
				t.Fatal(err)
			}
			recompiled := encodeDescriptor(t, compileDescriptor(t, fromText.Normalized()))
			for _, s := range []*Schema{
				fromDescriptor, mustParseNew(t, Protobuf, serialized, optionsFile), mustParseNew(t, Protobuf, recompiled, optionsFile),
			} {
				if s.Normalized() != fromText.Normalized() {
					t.Errorf("got\n%s\nwant\n%s", s.Normalized(), fromText.Normalized())
				}
				if reasons := mustCompare(t, s, fromText); reasons != nil {
					t.Error(reasons)
				}
			}
		})
	}
}

// Printing loses nothing: a file whose declarations are in the canonical order compiles to the same descriptor.
func TestProtobufTextKeepsMeaning(t *testing.T) {
	for name, text := range protoFiles {
		elements := func(text string) map[protoreflect.FullName]string {
			found := make(map[protoreflect.FullName]string)
			forEachElement(compileDescriptor(t, text), func(name protoreflect.FullName, m proto.Message) {
				switch m.(type) {
				case *fieldProto, *descriptorpb.EnumValueDescriptorProto, *descriptorpb.OneofDescriptorProto:
					raw, _ := proto.MarshalOptions{Deterministic: true}.Marshal(m)
					found[name] = string(raw)
				}
			})
			return found
		}
		s := mustParseNew(t, Protobuf, text, optionsFile)
		for _, printed := range []string{s.Text(), s.Normalized()} {
			got := elements(printed)
			for element, want := range elements(text) {
				if got[element] != want {
					t.Errorf("%s: %s is %q, want %q", name, element, got[element], want)
				}
			}
		}
	}
}

func TestProtobufLayout(t *testing.T) {
	const source = proto3 + `package p; import "google/protobuf/empty.proto"; option java_package = "j";
		enum E { X = 0; } /* c */ message M { oneof o { E e = 3; } message N {} map<string,N> m = 2; int32 a = 1 [deprecated=true]; }`
	const head = "syntax = \"proto3\";\npackage p;\n\nimport \"google/protobuf/empty.proto\";\n\noption java_package = \"j\";\n\n"
	const tail = "}\nenum E {\n  X = 0;\n}\n"
	fromDescriptor := mustParseNew(t, Protobuf, encodeDescriptor(t, compileDescriptor(t, source)))
	for got, want := range map[string]string{
		mustParseNew(t, Protobuf, source).Text(): `message M {
  map<string, N> m = 2;
  int32 a = 1 [deprecated = true];

  oneof o {
    E e = 3;
  }

  message N {}
`,
		fromDescriptor.Text(): `message M {
  map<string, .p.M.N> m = 2;
  int32 a = 1 [deprecated = true];

  oneof o {
    .p.E e = 3;
  }

  message N {}
`,
		fromDescriptor.Normalized(): `message M {
  int32 a = 1 [deprecated = true];
  map<string, .p.M.N> m = 2;

  oneof o {
    .p.E e = 3;
  }

  message N {}
`,
	} {
		if got != head+want+tail {
			t.Errorf("got\n%s\nwant\n%s", got, head+want+tail)
		}
	}
}

// A client that registers text counts the declared messages, and one that registers a descriptor also the map entries.
func TestMessageIndexesSurviveStorage(t *testing.T) {
	const text = proto3 + `message Z {} enum E { X = 0; } message M { map<int32, int32> m = 1; message B {} message A {} }`
	for source, want := range map[string][]int{text: {1, 1}, encodeDescriptor(t, compileDescriptor(t, text)): {1, 2}} {
		s := mustParseNew(t, Protobuf, source)
		serialized, _ := s.Format("serialized")
		for _, stored := range []string{source, s.Text(), serialized} {
			p := mustParse(t, Protobuf, stored).Protobuf()
			m, err := p.Message(want)
			if err != nil || m.FullName() != "M.A" || !slices.Equal(p.Indexes(m), want) {
				t.Errorf("%s: indexes %v select %v, %v", stored, want, m, err)
			}
		}
	}
}

func TestProtobufReferencesImportEachOther(t *testing.T) {
	refs := []Source{
		{"google/protobuf/any.proto", proto3 + `package google.protobuf; message Any { string type_url = 1; bytes value = 2; }`},
		{"a.proto", encodeDescriptor(t, compileDescriptor(t, proto3+`import "google/protobuf/any.proto"; message A { google.protobuf.Any a = 1; }`))},
		{"b.proto", proto3 + `import public "a.proto"; message B { A a = 1; }`},
		{"c.proto", proto3 + `import "a.proto"; import "b.proto"; message C { A a = 1; B b = 2; }`},
	}
	s := mustParseNew(t, Protobuf, proto3+`import "b.proto"; import "c.proto"; import "google/protobuf/api.proto";
		message M { A a = 1; C c = 2; google.protobuf.Api api = 3; }`, refs...)
	serialized, _ := s.Format("serialized")
	if got := mustParseNew(t, Protobuf, serialized, refs...).Normalized(); got != s.Normalized() {
		t.Errorf("got\n%s\nwant\n%s", got, s.Normalized())
	}
}

func TestUndefinedProtobufOptionsAreKept(t *testing.T) {
	s := mustParseNew(t, Protobuf, `message M { map<int32, M> m = 2; optional M a = 1 [(confluent.field_meta) = { tags: ["PII"] }];
		optional int32 n = 3 [default = 7]; }`)
	if !strings.Contains(s.Text(), `"PII"`) || !strings.Contains(s.Normalized(), "optional .M a = 1 [(confluent.field_meta)") {
		t.Errorf("got\n%s\n%s", s.Text(), s.Normalized())
	}
	if n := s.Protobuf().File.Messages().Get(0).Fields().ByName("n"); n.Default().Int() != 7 {
		t.Errorf("the default is %v", n.Default())
	}
}

func TestPackagesOfConnectors(t *testing.T) {
	for _, name := range []string{"shop-db.public.orders", "shop.public.2024_sales", "1-a.2", "7"} {
		key := Source{"key.proto", "package /* c */ " + name + "; message Key {}"}
		s := mustParseNew(t, Protobuf, `package `+name+`; import "key.proto"; message Row { optional Key a = 1; map<int32, .`+name+`.Row> b = 2;
			optional double c = 3 [default = -1.5e-3, json_name = "a-b.c"]; optional double d = 4 [default = 1.e+3]; }`, key)
		serialized, _ := s.Format("serialized")
		if got := mustParseNew(t, Protobuf, serialized, key).Normalized(); got != s.Normalized() || strings.Contains(got, "ESCAPED") {
			t.Errorf("got\n%s\nwant\n%s", got, s.Normalized())
		}
		if m, _ := s.Protobuf().Message([]int{0}); string(m.Fields().Get(0).Message().FullName()) != name+".Key" {
			t.Errorf("the field's type is %s", m.Fields().Get(0).Message().FullName())
		}
	}
}

// ProtobufConverter sends such a descriptor, and needs the options for a decimal's scale.
func TestDescriptorKeepsConfluentOptionsWithoutImport(t *testing.T) {
	file := compileDescriptor(t, proto3+`import "confluent/meta.proto"; message M { bytes b = 1 [(confluent.field_meta).doc = "kept"]; }`)
	file.Dependency = nil
	if got := mustParseNew(t, Protobuf, encodeDescriptor(t, file)).Text(); !strings.Contains(got, "kept") {
		t.Errorf("got\n%s", got)
	}
}
