package schemaregistry

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tidwall/gjson"
	"github.com/twmb/avro"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/travisjeffery/jocko/internal/tool/csvjson"
)

// These functions set Encoder.Columns. They omit a field that may have several types, so its values decide.

// columnTypes has the names of types in Avro and in JSON Schema, and those of Avro's logical types.
var columnTypes = map[string]csvjson.Type{
	"string": {Kind: csvjson.Text}, "enum": {Kind: csvjson.Text}, "bytes": {Kind: csvjson.Text}, "fixed": {Kind: csvjson.Text},
	"int": {Kind: csvjson.Number}, "long": {Kind: csvjson.Number}, "float": {Kind: csvjson.Number}, "double": {Kind: csvjson.Number},
	"integer": {Kind: csvjson.Number}, "number": {Kind: csvjson.Number}, "decimal": {Kind: csvjson.Number}, "boolean": {Kind: csvjson.Boolean},
	"record": {Kind: csvjson.JSON}, "map": {Kind: csvjson.JSON}, "array": {Kind: csvjson.JSON}, "object": {Kind: csvjson.JSON},
	"date": {Kind: csvjson.Date}, "timestamp-millis": {Kind: csvjson.Time, Unit: time.Millisecond},
	"timestamp-micros": {Kind: csvjson.Time, Unit: time.Microsecond}, "timestamp-nanos": {Kind: csvjson.Time, Unit: time.Nanosecond},
}

// addColumn adds a field that may have the named types.
func addColumn(columns map[string]csvjson.Type, field string, typeNames []string) {
	others := slices.DeleteFunc(slices.Clone(typeNames), func(name string) bool { return name == "null" })
	if len(others) != 1 {
		return
	}
	t := columnTypes[others[0]]
	switch isNullable := len(typeNames) > 1; {
	case isNullable:
		t.Missing = csvjson.Null
	case t.Kind != csvjson.Text:
		t.Missing = csvjson.Omitted
	}
	columns[field] = t
}

// listColumns also needs the schema's text, because the parsed schema lacks the logical types of dates and times.
func (e *avroEncoder) listColumns(schemaText string) map[string]csvjson.Type {
	columns := make(map[string]csvjson.Type)
	fieldTexts := gjson.Get(schemaText, "fields")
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
		for j, branch := range branches {
			branch = e.resolve(branch)
			logicalType := branch.LogicalType
			for _, path := range []string{fmt.Sprintf("%d.type.logicalType", i), fmt.Sprintf("%d.type.%d.logicalType", i, j)} {
				logicalType = cmp.Or(logicalType, fieldTexts.Get(path).Str)
			}
			if _, isKnown := columnTypes[logicalType]; isKnown {
				typeNames = append(typeNames, logicalType)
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
