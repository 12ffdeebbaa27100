package schemaregistry

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/registry/schema"
	"github.com/travisjeffery/jocko/internal/tool/csvjson"
)

// Selector names the schema with which to encode.
type Selector struct {
	Subject string `json:"subject"`
	Version int    `json:"version"` // may be Latest
	ID      int    `json:"id"`      // if not 0, it replaces Subject and Version
	// Message is the name of a Protobuf message, with or without its package. The default is the schema's first.
	Message string `json:"message"`
	// RejectsAmbiguity makes a value that fits several branches of an Avro union an error. Otherwise, the first branch applies.
	RejectsAmbiguity bool `json:"-"`
}

func (s Selector) String() string {
	if s.ID != 0 {
		return fmt.Sprintf("schema %d", s.ID)
	}
	return "subject " + s.Subject
}

// Encoder converts JSON to the wire format of one schema. It is not safe for concurrent use.
type Encoder struct {
	ID int // of the schema
	// Messages holds the names of a Protobuf schema's top-level messages, in the order of their definitions.
	Messages []string
	// Columns has the types of the top-level fields, for reading CSV.
	Columns map[string]csvjson.Type

	header []byte
	// appendPayload appends the encoding of compact JSON.
	appendPayload func(dst, text []byte) ([]byte, error)
	sample        func(*sampler) string
}

// NewEncoder loads a schema and its references. It fails if the schema or the message does not exist.
func (c *Client) NewEncoder(ctx context.Context, s Selector) (*Encoder, error) {
	e, err := c.newEncoder(ctx, s)
	if err != nil {
		return nil, fmt.Errorf("%v: %w", s, err)
	}
	return e, nil
}

func (c *Client) newEncoder(ctx context.Context, s Selector) (_ *Encoder, err error) {
	var v Version
	if s.ID != 0 {
		v, err = c.GetByID(ctx, s.ID)
	} else {
		v, err = c.Get(ctx, s.Subject, s.Version)
	}
	if err != nil {
		return nil, err
	}
	parsed, sources, err := c.parse(ctx, v.Definition)
	if err != nil {
		return nil, err
	}
	if s.Message != "" && parsed.Type() != schema.Protobuf {
		return nil, fmt.Errorf("a message can be selected only in Protobuf, but the schema's type is %s", v.Type)
	}
	e := &Encoder{ID: v.ID}
	var indexes []int
	switch parsed.Type() {
	case schema.Avro:
		a := newAvroEncoder(parsed.Avro())
		a.rejectsAmbiguity = s.RejectsAmbiguity
		e.appendPayload, e.Columns = a.appendPayload, a.listColumns(v.Text)
		e.sample = func(s *sampler) string { return s.sampleAvro(parsed.Avro(), parsed.Avro().Root) }
	case schema.Protobuf:
		p := protobufEncoder{schema: parsed.Protobuf()}
		if p.message, indexes, err = findMessage(p.schema, s.Message); err != nil {
			return nil, err
		}
		for i := range p.schema.File.Messages().Len() {
			e.Messages = append(e.Messages, string(p.schema.File.Messages().Get(i).FullName()))
		}
		e.appendPayload, e.Columns = p.appendPayload, p.listColumns()
		e.sample = func(s *sampler) string { return s.sampleMessage(p.message) }
	default:
		e.Columns = listJSONColumns(v.Text)
		e.appendPayload = func(dst, text []byte) ([]byte, error) {
			return append(dst, text...), parsed.ValidateJSON(text)
		}
		e.sample = func(s *sampler) string { return s.sampleJSON(sources, jsonNode{v.Text, v.Text}) }
	}
	e.header, err = new(sr.ConfluentHeader).AppendEncode(nil, v.ID, indexes)
	return e, err
}

// Encode converts one JSON value, in the form that a Decoder returns, to a key or a value that the caller owns. It fails if
// the JSON is invalid or does not match the schema, and the error then names the field.
func (e *Encoder) Encode(text []byte) ([]byte, error) {
	compact, err := CompactJSON(text)
	if err != nil {
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	return e.appendPayload(append(make([]byte, 0, len(e.header)+len(compact)), e.header...), compact)
}

// parse loads the references of a schema and parses it.
func (c *Client) parse(ctx context.Context, d Definition) (*schema.Schema, []schema.Source, error) {
	s, err := c.convert(ctx, d)
	if err != nil {
		return nil, nil, err
	}
	sources, err := c.loadReferences(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	parsed, err := schema.Parse(ctx, schema.Type(s.Type.String()), d.Text, sources)
	if err != nil {
		return nil, nil, fmt.Errorf("invalid %s schema: %w", d.Type, err)
	}
	return parsed, sources, nil
}

// Canonicalize returns a schema as a subject stores it or would store it, so that a Diff does not show its formatting. It
// fails for an invalid schema.
func (c *Client) Canonicalize(ctx context.Context, subject string, d Definition) (Definition, error) {
	if existing, err := c.Lookup(ctx, subject, d); err != nil {
		return d, err
	} else if existing != nil {
		return existing.Definition, nil
	}
	s, err := c.convert(ctx, d)
	if err != nil {
		return d, err
	}
	d = newVersion(sr.SubjectSchema{Schema: s}).Definition
	parsed, _, err := c.parse(ctx, d)
	if err != nil {
		return d, err
	}
	d.Text = parsed.Text()
	return d, nil
}
