package schemaregistry

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/avro"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/travisjeffery/jocko/internal/registry/schema"
)

const (
	maxSampleBytes = 64 << 10
	maxSampleDepth = 32
	// A small schema can describe a value of exponential size. The work is counted in bytes that are read or written.
	maxSampleWork, workPerValue = 16 << 20, 1 << 10

	sampleUUID = `"00000000-0000-4000-8000-000000000000"`
)

// Sample returns compact JSON that Encode accepts, for a user to edit. It fails if it finds none, as for a schema whose
// values are all large, or a JSON Schema with intricate constraints.
func (e *Encoder) Sample() (string, error) {
	err := errors.New("its required parts are too large, recursive or unsupported")
	for _, optionalDepth := range []int{maxSampleDepth, 2, 0} {
		text := e.sample(&sampler{now: time.Now().UTC(), optionalDepth: optionalDepth})
		if text == "" {
			continue
		}
		if _, err = e.Encode([]byte(text)); err == nil {
			return text, nil
		}
	}
	return "", fmt.Errorf("cannot generate a sample for this schema: %w", err)
}

// sampler generates one value. Its methods return JSON, or "" if they find no value.
type sampler struct {
	now           time.Time
	optionalDepth int   // optional parts are omitted below this depth
	path          []any // the types that enclose the current value
	work          int
}

func (s *sampler) wantsOptional() bool { return len(s.path) <= s.optionalDepth }

// visit calls generate within the bounds. A type has no value inside itself, so recursion ends at the nearest optional part.
func (s *sampler) visit(typ any, generate func() string) string {
	s.work += workPerValue
	if s.work > maxSampleWork || len(s.path) == maxSampleDepth || slices.Contains(s.path, typ) {
		return ""
	}
	s.path = append(s.path, typ)
	text := generate()
	s.path = s.path[:len(s.path)-1]
	s.work += len(text)
	if s.work > maxSampleWork || len(text) > maxSampleBytes {
		return ""
	}
	return text
}

// quote returns a JSON string, which for bytes is in base64.
func quote[T ~string | []byte](v T) string {
	text, _ := json.Marshal(v) // cannot fail for these types
	return string(text)
}

// formatMember returns a member of an object, or "" without a value.
func formatMember(name, value string) string {
	if value == "" {
		return ""
	}
	return quote(name) + ":" + value
}

func formatObject(members ...string) string { return "{" + strings.Join(members, ",") + "}" }

func (s *sampler) sampleAvro(root *schema.AvroSchema, n *avro.SchemaNode) string {
	if definition := root.Definition(n); definition != nil {
		n = definition
	}
	sampleOptional := func(n *avro.SchemaNode) string {
		if !s.wantsOptional() {
			return ""
		}
		return s.sampleAvro(root, n)
	}
	return s.visit(n, func() string {
		switch n.Type {
		case "union":
			return s.sampleAvroUnion(root, n)
		case "array":
			return "[" + sampleOptional(n.Items) + "]"
		case "map":
			return formatObject(formatMember("key", sampleOptional(n.Values)))
		case "record", "error":
			var members []string
			for i := range n.Fields {
				value := s.sampleAvro(root, &n.Fields[i].Type)
				if value == "" {
					return ""
				}
				members = append(members, formatMember(n.Fields[i].Name, value))
			}
			return formatObject(members...)
		}
		return s.sampleAvroScalar(n)
	})
}

func (s *sampler) sampleAvroUnion(root *schema.AvroSchema, n *avro.SchemaNode) string {
	isNullable := slices.ContainsFunc(n.Branches, func(b avro.SchemaNode) bool { return b.Type == "null" })
	for i := range n.Branches {
		if isNullable && !s.wantsOptional() {
			break
		}
		if value := s.sampleAvro(root, &n.Branches[i]); value != "" && value != "null" {
			return value
		}
	}
	if isNullable {
		return "null"
	}
	return ""
}

func (s *sampler) sampleAvroScalar(n *avro.SchemaNode) string {
	switch {
	case n.Type == "null":
		return "null"
	case n.Type == "boolean":
		return "false"
	case n.Type == "enum" && len(n.Symbols) > 0:
		return quote(n.Symbols[0])
	case n.LogicalType == "uuid" && (n.Type == "string" || n.Size == 16):
		return sampleUUID
	case n.Type == "string":
		return `"text"`
	case (n.Type == "bytes" || n.Type == "fixed") && !isDecimal(n):
		return quote(make([]byte, min(max(n.Size, 0), maxSampleBytes)))
	}
	return "0"
}

func (s *sampler) sampleMessage(m protoreflect.MessageDescriptor) string {
	return s.visit(m.FullName(), func() string {
		if m.FullName().Parent() == "google.protobuf" { // the well-known types have their own JSON
			switch m.Name() {
			case "Timestamp":
				return quote(s.now.Format(time.RFC3339))
			case "Duration":
				return `"1s"`
			case "Any", "Struct":
				return "{}"
			case "ListValue":
				return "[]"
			case "Value", "StringValue", "FieldMask":
				return `"text"`
			case "BytesValue":
				return `""`
			case "BoolValue":
				return "false"
			case "Int32Value", "Int64Value", "UInt32Value", "UInt64Value", "FloatValue", "DoubleValue":
				return "0"
			}
		}
		var members []string
		isSet := make(map[protoreflect.OneofDescriptor]bool)
		s.work += m.Fields().Len()
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			isRequired := f.Cardinality() == protoreflect.Required
			oneof := f.ContainingOneof()
			if !isRequired && !s.wantsOptional() || oneof != nil && isSet[oneof] {
				continue
			}
			if value := s.sampleField(f); value != "" {
				members = append(members, formatMember(f.TextName(), value))
				isSet[oneof] = true
			} else if isRequired {
				return ""
			}
		}
		return formatObject(members...)
	})
}

func (s *sampler) sampleField(f protoreflect.FieldDescriptor) string {
	value := "0"
	switch {
	case f.IsMap():
		key := strings.Trim(s.sampleField(f.MapKey()), `"`)
		value = formatObject(formatMember(key, s.sampleField(f.MapValue())))
	case f.Message() != nil:
		value = s.sampleMessage(f.Message())
	case f.Enum() != nil && f.Enum().Values().Len() > 0:
		value = quote(f.Enum().Values().Get(0).Name())
	case f.Kind() == protoreflect.StringKind:
		value = `"text"`
	case f.Kind() == protoreflect.BytesKind:
		value = `"AA=="` // Kafka Connect cannot read a decimal without bytes.
	case f.Kind() == protoreflect.BoolKind:
		value = "false"
	}
	s.work += len(value)
	switch {
	case s.work > maxSampleWork:
		return ""
	case f.IsList():
		return "[" + value + "]"
	}
	return value
}
