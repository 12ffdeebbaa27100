// Package schema parses, canonicalizes and compares Avro, Protobuf and JSON schemas, as Confluent's registry does.
//
// It does no I/O: an import or $ref is resolved only from the references that the caller passes. Time and memory are
// bounded by the size of the input, which the caller limits to a few MiB.
package schema

import (
	"context"
	"fmt"
	"strings"
)

const (
	// maxDepth bounds the nesting of types and of Protobuf blocks.
	maxDepth = 200
	// maxJSONDepth bounds the nesting of JSON values. Java's parser has the same limit.
	maxJSONDepth = 1000
	// maxExpandedBytes bounds the text that is derived from a schema, in which each name is qualified.
	maxExpandedBytes = 32 << 20
)

var (
	errTooDeep  = fmt.Errorf("the schema is nested more than %d levels deep", maxDepth)
	errTooLarge = fmt.Errorf("the schema exceeds %d MiB with its names qualified", maxExpandedBytes>>20)
)

// Type is a schema's format, as the REST API names it.
type Type string

// The formats.
const (
	Avro     Type = "AVRO"
	Protobuf Type = "PROTOBUF"
	JSON     Type = "JSON"
)

// Source is a referenced schema and the name by which it is imported. A list of sources is transitive, and each follows
// those that it refers to.
type Source struct{ Name, Text string }

// Schema is a parsed schema. It is immutable and safe for concurrent use.
type Schema struct {
	typ              Type
	text, normalized string
	validate         func() error
	// printMeaning returns the same text for all spellings of the normalized schema.
	printMeaning func(Form) (string, error)
	// shiftedIndexes lists the Protobuf messages whose index in text differs from that in normalized.
	shiftedIndexes string

	// The one of typ is set.
	avro     *AvroSchema
	protobuf *ProtobufSchema
	json     *jsonSchema
}

// Parse parses a schema. Protobuf text may be a base64 FileDescriptorProto.
//
// It accepts whatever a registry may have stored, such as invalid Avro defaults and undefined Protobuf options; see
// Validate. It fails if the text or a reference is malformed, uses an undefined type or exceeds a bound, or if ctx ends.
func Parse(ctx context.Context, t Type, text string, refs []Source) (*Schema, error) {
	s, err := parse(ctx, t, text, refs)
	return s, shorten(err)
}

func parse(ctx context.Context, t Type, text string, refs []Source) (*Schema, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	switch t {
	case Avro:
		return parseAvro(ctx, text, refs)
	case Protobuf:
		return parseProtobuf(ctx, text, refs)
	case JSON:
		return parseJSON(ctx, text, refs)
	}
	return nil, fmt.Errorf("unknown schema type %.200q: want AVRO, PROTOBUF or JSON", t)
}

// shortError omits the middle of a long message. The libraries quote names of any length.
type shortError struct{ error }

func shorten(err error) error {
	if err == nil {
		return nil
	}
	return shortError{err}
}

func (e shortError) Error() string {
	const kept = 600 // bytes at each end
	text := e.error.Error()
	if len(text) <= 2*kept {
		return text
	}
	return strings.ToValidUTF8(text[:kept]+" ... "+text[len(text)-kept:], "")
}

func (e shortError) Unwrap() error { return e.error }

// Type returns the schema's format.
func (s *Schema) Type() Type { return s.typ }

// Validate makes the checks that apply only to a new schema, and returns the first failure:
//
//   - Avro: names, and that each default is a value of its type.
//   - Protobuf: that each import exists, and that a client can load the descriptor. Options may be undefined.
//   - JSON: the types of keywords, the syntax of patterns, and that each $ref has a target.
func (s *Schema) Validate() error { return shorten(s.validate()) }

// Text returns the canonical text, which is stored and defines the schema's identity. It has no comments or optional
// white space, and names references instead of including them. Parsing it gives the same Text.
func (s *Schema) Text() string { return s.text }

// Normalized is like Text, but also removes differences in order and spelling that have no meaning. A Protobuf file
// has the same result as text and as a descriptor. Its messages keep their order, but as in Confluent's registry a map is
// written as map<K, V>, so message indexes no longer count the entry messages of a descriptor.
func (s *Schema) Normalized() string { return s.normalized }

// Format returns the text for the REST parameter of that name: "resolved" is an Avro schema that includes its
// references, and "serialized" is a Protobuf schema as a base64 FileDescriptorProto. Any other format returns Text.
func (s *Schema) Format(format string) (string, error) {
	if s.typ == Avro && format == "resolved" {
		return s.avro.print(avroPrinter{})
	}
	if s.typ == Protobuf && format == "serialized" {
		return s.protobuf.serialize()
	}
	return s.text, nil
}

// Avro returns the types of an Avro schema, or nil for another format.
func (s *Schema) Avro() *AvroSchema { return s.avro }

// Protobuf returns the descriptors of a Protobuf schema, or nil for another format.
func (s *Schema) Protobuf() *ProtobufSchema { return s.protobuf }
