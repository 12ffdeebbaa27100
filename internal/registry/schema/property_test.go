package schema

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/avro"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"pgregory.net/rapid"
)

// choices drives the generator of a schema. Each choice has a key, so changing one mutates one part of the schema.
type choices struct {
	t      *rapid.T
	values map[string]int
	keys   []string
}

func (c *choices) pick(key string, n int) int {
	if _, ok := c.values[key]; !ok {
		c.values[key] = rapid.IntRange(0, n-1).Draw(c.t, key)
		c.keys = append(c.keys, key)
	}
	return c.values[key] % n
}

func pickFrom(c *choices, key string, options ...string) string {
	return options[c.pick(key, len(options))]
}

// checkMutations calls read for each valid mutation of a generated schema that is called compatible.
func checkMutations(t *testing.T, typ Type, generate func(*choices) string, read func(t *rapid.T, reader, writer *Schema)) {
	var compatible, incompatible int
	rapid.Check(t, func(rt *rapid.T) {
		c := &choices{t: rt, values: make(map[string]int)}
		parse := func() *Schema {
			s, err := Parse(t.Context(), typ, generate(c), nil)
			if err != nil || s.Validate() != nil {
				return nil
			}
			return s
		}
		writer := parse()
		if writer == nil {
			rt.Skip("invalid schema")
		}
		for range 10 {
			key := rapid.SampledFrom(c.keys).Draw(rt, "mutated")
			before := c.values[key]
			c.values[key] += rapid.IntRange(1, 20).Draw(rt, "offset")
			reader := parse()
			switch {
			case reader == nil || reader.Text() == writer.Text():
			case mustCompare(t, reader, writer) == nil:
				compatible++
				rt.Logf("writer %s\nreader %s", writer.Text(), reader.Text())
				read(rt, reader, writer)
				continue // Compatible mutations accumulate.
			default:
				incompatible++
			}
			c.values[key] = before
		}
	})
	if !t.Failed() && min(compatible, incompatible) < 50 {
		t.Errorf("only %d compatible and %d incompatible mutations", compatible, incompatible)
	}
}

// generateAvro returns a type and a valid default. It avoids two exceptions: a union has at most one branch of each
// kind with the same name, and no two fields have a name or alias in common.
func generateAvro(c *choices, path string, depth int, inUnion bool) (text, zero string) {
	kinds := []string{"int", "long", "float", "double", "string", "bytes", "null", "boolean", "enum", "fixed"}
	if depth < 3 {
		kinds = append([]string{"record", "record", "union", "array", "map"}, kinds...)
	}
	kind := pickFrom(c, path, kinds...)
	if depth == 0 || kind == "union" && inUnion {
		kind = "record"
	}
	name := func() string {
		return fmt.Sprintf(pickFrom(c, path+"name", `"name":"%s"`, `"name":"n.%s"`, `"name":"%s_"`, `"name":"%s_","aliases":["%[1]s"]`), path)
	}
	var parts []string
	switch kind {
	case "record":
		zeros := make(map[string]json.RawMessage)
		for _, f := range []string{"a", "b", "c"} {
			if c.pick(path+f+"present", 4) == 3 {
				continue
			}
			typ, zero := generateAvro(c, path+f, depth+1, false)
			field := f + pickFrom(c, path+f+"renamed", "", "2")
			alias := ""
			if field != f {
				alias = pickFrom(c, path+f+"alias", `,"aliases":["`+f+`"]`, "")
			}
			parts = append(parts, fmt.Sprintf(`{"name":%q,"type":%s%s%s}`, field, typ, alias, pickFrom(c, path+f+"default", "", `,"default":`+zero)))
			zeros[field] = json.RawMessage(zero)
		}
		encoded, _ := json.Marshal(zeros)
		return fmt.Sprintf(`{"type":"record",%s,"fields":[%s]}`, name(), strings.Join(parts, ",")), string(encoded)
	case "union":
		for i := range 1 + c.pick(path+"branches", 3) {
			branch, branchZero := generateAvro(c, fmt.Sprint(path, i), depth+1, true)
			if !slices.Contains(parts, branch) {
				parts = append(parts, branch)
			}
			if i == 0 {
				zero = branchZero
			}
		}
		return "[" + strings.Join(parts, ",") + "]", zero
	case "array", "map":
		element, _ := generateAvro(c, path+"e", depth+1, false)
		if kind == "map" {
			return `{"type":"map","values":` + element + "}", "{}"
		}
		return `{"type":"array","items":` + element + "}", "[]"
	case "enum":
		symbols := pickFrom(c, path+"symbols", `"A"`, `"B","A"`, `"A","C"`, `"A","B","C"`)
		return fmt.Sprintf(`{"type":"enum",%s,"symbols":[%s]%s}`, name(), symbols, pickFrom(c, path+"fallback", "", `,"default":"A"`)), `"A"`
	case "fixed":
		size := 1 + c.pick(path+"size", 2)
		return fmt.Sprintf(`{"type":"fixed",%s,"size":%d}`, name(), size), `"` + strings.Repeat("x", size) + `"`
	case "string", "bytes":
		return `"` + kind + `"`, `""`
	case "null":
		return `"null"`, "null"
	case "boolean":
		return `"boolean"`, "true"
	}
	return `"` + kind + `"`, "0"
}

// drawAvro appends the binary encoding of a random value. Bytes are UTF-8, since they may become a string.
func drawAvro(t *rapid.T, out []byte, n *avro.SchemaNode) []byte {
	small := func(limit int) int {
		v := rapid.IntRange(0, limit-1).Draw(t, n.Type)
		out = append(out, byte(2*v)) // zigzag
		return v
	}
	switch n.Type {
	case "boolean":
		out = append(out, 1)
	case "int", "long":
		small(60)
	case "float":
		out = append(out, "abcd"...)
	case "double":
		out = append(out, "abcdefgh"...)
	case "string", "bytes":
		text := strings.Repeat("x", small(4))
		out = append(out, text...)
	case "fixed":
		out = append(out, strings.Repeat("x", n.Size)...)
	case "enum":
		small(len(n.Symbols))
	case "union":
		branch := small(len(n.Branches))
		out = drawAvro(t, out, &n.Branches[branch])
	case "array":
		out = append(drawAvro(t, append(out, 2), n.Items), 0)
	case "map":
		out = append(drawAvro(t, append(out, 2, 2, 'k'), n.Values), 0)
	case "record":
		for i := range n.Fields {
			out = drawAvro(t, out, &n.Fields[i].Type)
		}
	}
	return out
}

func TestCompatibleAvroIsReadable(t *testing.T) {
	generate := func(c *choices) string {
		text, _ := generateAvro(c, "R", 0, false)
		return text
	}
	checkMutations(t, Avro, generate, func(t *rapid.T, reader, writer *Schema) {
		resolved, err := avro.Resolve(avro.MustParse(writer.Text()), avro.MustParse(reader.Text()))
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			var value any
			if rest, err := resolved.Decode(drawAvro(t, nil, writer.Avro().Root), &value); err != nil || len(rest) > 0 {
				t.Fatalf("%v, with %d bytes left", err, len(rest))
			}
		}
	})
}

func generateProtobuf(c *choices) string {
	syntax := pickFrom(c, "syntax", "proto3", "proto2")
	text := fmt.Sprintf("syntax = %q; enum E { X = 0; Y = 1; }", syntax)
	for _, message := range []string{"M", "N"} {
		members := make(map[string]string) // by oneof
		for number := 1; number <= 4; number++ {
			key := fmt.Sprint(message, number)
			typ := pickFrom(c, key+"type", strings.Fields("int32 string N M int64 bytes E bool uint32 uint64 sint32 sint64 "+
				"fixed32 sfixed32 fixed64 sfixed64 float double")...)
			field := fmt.Sprintf("%s%d = %d;", pickFrom(c, key+"name", "f", "g"), number, number)
			switch form := pickFrom(c, key+"form", "optional", "repeated", "o", "absent", "plain", "map", "p"); form {
			case "absent":
			case "o", "p":
				members[form] += typ + " " + field
			case "map":
				members[""] += fmt.Sprintf("map<%s, %s> %s", pickFrom(c, key+"key", "string", "int32", "int64", "sint32"), typ, field)
			default:
				if form == "plain" && syntax == "proto3" {
					form = ""
				} else if form == "plain" && len(typ) > 1 { // A required message could have no finite value.
					form = "required"
				} else if form == "plain" {
					form = "optional"
				}
				members[""] += form + " " + typ + " " + field
			}
		}
		text += "message " + message + " {" + members[""]
		for _, oneof := range []string{"o", "p"} {
			if members[oneof] != "" {
				text += "oneof " + oneof + " {" + members[oneof] + "}"
			}
		}
		text += "}"
	}
	return text
}

// drawMessage sets every field. Numbers are 1, which every narrower type holds, and bytes are UTF-8.
func drawMessage(t *rapid.T, m protoreflect.Message, depth int) protoreflect.Value {
	value := func(f protoreflect.FieldDescriptor) protoreflect.Value {
		if f.Message() != nil {
			return drawMessage(t, dynamicpb.NewMessage(f.Message()), depth+1)
		}
		return protoreflect.ValueOf(map[string]any{
			"bool": true, "enum": protoreflect.EnumNumber(1), "string": "x", "bytes": []byte("x"), "float": float32(1), "double": 1.0,
			"int32": int32(1), "sint32": int32(1), "sfixed32": int32(1), "uint32": uint32(1), "fixed32": uint32(1),
			"int64": int64(1), "sint64": int64(1), "sfixed64": int64(1), "uint64": uint64(1), "fixed64": uint64(1),
		}[f.Kind().String()])
	}
	for i := range m.Descriptor().Fields().Len() {
		switch f := m.Descriptor().Fields().Get(i); {
		case depth >= 2 && f.Message() != nil:
		case oneofName(f) != "" && rapid.Bool().Draw(t, "skip"):
		case !isRequired(f) && rapid.IntRange(0, 3).Draw(t, "unset") == 3:
		case f.IsMap():
			m.Mutable(f).Map().Set(value(f.MapKey()).MapKey(), value(f.MapValue()))
		case f.IsList():
			m.Mutable(f).List().Append(value(f))
		default:
			m.Set(f, value(f))
		}
	}
	return protoreflect.ValueOfMessage(m)
}

// checkRead fails unless each written value whose field number the reader has was read with the same meaning.
func checkRead(t *rapid.T, read, written protoreflect.Message) {
	only := func(f protoreflect.FieldDescriptor, v protoreflect.Value) (element protoreflect.Value) {
		switch {
		case f.IsList():
			return v.List().Get(0)
		case f.IsMap():
			for _, value := range v.Map().Range {
				return value
			}
		}
		return v
	}
	meaning := strings.NewReplacer("true", "1", "[120]", "x")
	for w, value := range written.Range {
		r := read.Descriptor().Fields().ByNumber(w.Number())
		if r == nil || w.IsPacked() && !r.IsList() && !r.HasPresence() { // the exception for packed fields
			continue
		}
		if !read.Has(r) {
			t.Fatalf("%s is lost", w.FullName())
		}
		got := only(r, read.Get(r))
		want := only(w, value)
		if m, ok := want.Interface().(protoreflect.Message); ok {
			checkRead(t, got.Message(), m)
		} else if meaning.Replace(got.String()) != meaning.Replace(want.String()) {
			t.Fatalf("%s is %v, want %v", w.FullName(), got, want)
		}
	}
}

// hasOneofException reports whether a field changes its oneof together with its type, or joins another oneof.
func hasOneofException(reader, writer protoreflect.MessageDescriptor) bool {
	for number, w := range fieldsByNumber(writer) {
		r := reader.Fields().ByNumber(number)
		if r != nil && oneofName(r) != oneofName(w) &&
			(describeType(r) != describeType(w) || w.IsPacked() || oneofName(r) != "" && oneofName(w) != "") {
			return true
		}
	}
	return false
}

func TestCompatibleProtobufIsReadable(t *testing.T) {
	checkMutations(t, Protobuf, generateProtobuf, func(t *rapid.T, reader, writer *Schema) {
		readers := reader.Protobuf().File.Messages()
		writers := writer.Protobuf().File.Messages()
		if hasOneofException(readers.Get(0), writers.Get(0)) || hasOneofException(readers.Get(1), writers.Get(1)) {
			return
		}
		for i := range writers.Len() {
			written := drawMessage(t, dynamicpb.NewMessage(writers.Get(i)), 0).Message()
			data, err := proto.Marshal(written.Interface())
			if err != nil {
				t.Fatal(err)
			}
			read := dynamicpb.NewMessage(readers.Get(i))
			if err := proto.Unmarshal(data, read); err != nil {
				t.Fatal(err)
			}
			checkRead(t, read, written)
		}
	})
}
