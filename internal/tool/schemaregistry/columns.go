package schemaregistry

import (
	"slices"

	"github.com/tidwall/gjson"
	"github.com/twmb/avro"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/travisjeffery/jocko/internal/tool/csvjson"
)

// These functions set Encoder.Columns. They omit a field that may have several types, so its values decide.

func newColumnType(kind csvjson.Kind, isNullable bool) csvjson.Type {
	switch {
	case isNullable:
		return csvjson.Type{Kind: kind, Missing: csvjson.Null}
	case kind == csvjson.Text:
		return csvjson.Type{Kind: kind, Missing: csvjson.EmptyText}
	}
	return csvjson.Type{Kind: kind, Missing: csvjson.Omitted}
}

// kindsByTypeName has the type names of both Avro and JSON Schema.
var kindsByTypeName = map[string]csvjson.Kind{
	"string": csvjson.Text, "enum": csvjson.Text, "bytes": csvjson.Text, "fixed": csvjson.Text, "boolean": csvjson.Boolean,
	"int": csvjson.Number, "long": csvjson.Number, "float": csvjson.Number, "double": csvjson.Number, "integer": csvjson.Number,
	"number": csvjson.Number, "record": csvjson.JSON, "map": csvjson.JSON, "array": csvjson.JSON, "object": csvjson.JSON,
}

// addColumn adds a field that may have the named types.
func addColumn(columns map[string]csvjson.Type, field string, typeNames []string) {
	isNull := func(name string) bool { return name == "null" }
	if others := slices.DeleteFunc(slices.Clone(typeNames), isNull); len(others) == 1 {
		columns[field] = newColumnType(kindsByTypeName[others[0]], len(typeNames) > 1)
	}
}

func (e *avroEncoder) listColumns() map[string]csvjson.Type {
	columns := make(map[string]csvjson.Type)
	fields := e.resolve(e.schema.Root).Fields
	for i := range fields {
		branches := []*avro.SchemaNode{&fields[i].Type}
		if union := branches[0]; union.Type == "union" {
			branches = nil
			for j := range union.Branches {
				branches = append(branches, &union.Branches[j])
			}
		}
		var typeNames []string
		for _, branch := range branches {
			if branch = e.resolve(branch); isDecimal(branch) {
				typeNames = append(typeNames, "number")
			} else {
				typeNames = append(typeNames, branch.Type)
			}
		}
		addColumn(columns, fields[i].Name, typeNames)
	}
	return columns
}

func listJSONColumns(schemaText string) map[string]csvjson.Type {
	columns := make(map[string]csvjson.Type)
	for name, property := range gjson.Get(schemaText, "properties").ForEach {
		var typeNames []string
		for _, path := range []string{"type", "oneOf.#.type", "anyOf.#.type"} {
			for _, typeName := range property.Get(path).Array() {
				typeNames = append(typeNames, typeName.Str)
			}
		}
		addColumn(columns, name.Str, typeNames)
	}
	return columns
}

func (e protobufEncoder) listColumns() map[string]csvjson.Type {
	columns := make(map[string]csvjson.Type)
	for i := range e.message.Fields().Len() {
		field := e.message.Fields().Get(i)
		t := csvjson.Type{Kind: chooseProtobufKind(field), Missing: csvjson.Omitted}
		columns[field.JSONName()], columns[string(field.Name())] = t, t
	}
	return columns
}

func chooseProtobufKind(field protoreflect.FieldDescriptor) csvjson.Kind {
	if field.IsList() || field.IsMap() {
		return csvjson.JSON
	}
	switch field.Kind() {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.EnumKind:
		return csvjson.Text
	case protoreflect.BoolKind:
		return csvjson.Boolean
	case protoreflect.MessageKind, protoreflect.GroupKind:
		switch message := field.Message(); {
		case message.ParentFile().Path() == "google/protobuf/wrappers.proto":
			return chooseProtobufKind(message.Fields().Get(0))
		case message.FullName() == "google.protobuf.Timestamp", message.FullName() == "google.protobuf.Duration":
			return csvjson.Text
		}
		return csvjson.JSON
	}
	return csvjson.Number
}
