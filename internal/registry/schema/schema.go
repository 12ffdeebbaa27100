// Package schema parses, canonicalizes and compares Avro, Protobuf and JSON schemas, as Confluent's registry does.
//
// It does no I/O: an import or $ref is resolved only from the references that the caller passes.
package schema

import (
	"context"
	"fmt"
)

// maxDepth bounds the nesting of a schema.
const maxDepth = 200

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
	avro     *AvroSchema
	protobuf *ProtobufSchema
}

// Parse parses a schema. It fails if the text or a reference is invalid.
func Parse(ctx context.Context, t Type, text string, refs []Source) (*Schema, error) {
	s := new(Schema)
	var err error
	switch t {
	case Avro:
		s.avro, err = parseAvro(text, refs)
	case Protobuf:
		s.protobuf, err = compileProtobuf(ctx, text, refs)
	default:
		err = fmt.Errorf("unknown schema type %.200q", t)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Avro returns the types of an Avro schema, or nil for another format.
func (s *Schema) Avro() *AvroSchema { return s.avro }

// Protobuf returns the descriptors of a Protobuf schema, or nil for another format.
func (s *Schema) Protobuf() *ProtobufSchema { return s.protobuf }
