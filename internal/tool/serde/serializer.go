package serde

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/travisjeffery/jocko/internal/tool/csvjson"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// Serializer converts the keys or the values of a producer's input to the bytes to send. It contacts the registry only
// when data needs a schema, and then once for each schema. It is not safe for concurrent use.
type Serializer struct {
	part     string                                 // key or value
	registry func() (*schemaregistry.Client, error) // returns the same client each time
	selector schemaregistry.Selector
	// isSelected means that the user has selected the schema, so it encodes all data. Otherwise, selector names the topic's
	// subject, which need not exist.
	isSelected bool

	warn func(text string)

	hasSubject          *bool // nil before the lookup
	hasCheckedPlainCopy bool
	encoders            map[schemaregistry.Selector]*schemaregistry.Encoder
	fingerprints        map[int]string          // by schema ID; "" if the cluster has no registry
	checkedIDs          map[int]bool            // see checkForeignID
	decoder             *schemaregistry.Decoder // nil before the first edited record
}

// schemaIdentity is a schema ID with the fingerprint that it had in the registry of a consumer.
type schemaIdentity struct {
	id          int
	fingerprint string
}

// NewSerializer returns a Serializer for a topic's part, which is "key" or "value". If selected is nil, the Serializer
// uses the latest version of the subject TOPIC-PART if that exists, and restores the bytes of consumed records.
func NewSerializer(topic, part string, selected *schemaregistry.Selector, registry func() (*schemaregistry.Client, error),
	warn func(text string),
) *Serializer {
	s := &Serializer{
		part: part, registry: registry, selector: schemaregistry.Selector{Subject: topic + "-" + part},
		encoders: map[schemaregistry.Selector]*schemaregistry.Encoder{}, fingerprints: map[int]string{}, checkedIDs: map[int]bool{}, warn: warn,
	}
	if selected != nil {
		s.selector, s.isSelected = *selected, true
	}
	return s
}

// Load loads the selected schema or the topic's, and reports whether there is one. It fails if a selected schema does not
// exist, and if it is unknown whether the topic has a schema.
func (s *Serializer) Load(ctx context.Context) (hasSchema bool, err error) {
	if s.hasSubject == nil && !s.isSelected {
		registry, err := s.registry()
		if err != nil {
			return false, err
		}
		exists, err := registry.HasSubject(ctx, s.selector.Subject)
		// In the cluster's own registry, WRITE on a topic permits reading its subjects, so the broker will reject this user.
		isDenied := registry.IsBuiltIn() && schemaregistry.IsForbidden(err)
		if err != nil && !isDenied {
			return false, fmt.Errorf("cannot determine whether the subject %s exists (--%s-format none sends the data unchanged): %w",
				s.selector.Subject, s.part, err)
		}
		s.hasSubject = &exists
	}
	if !s.isSelected && !*s.hasSubject {
		return false, nil
	}
	_, err = s.findEncoder(ctx, s.selector)
	return err == nil, err
}

// Columns returns the types of the fields of the schema. Load must have reported that there is one.
func (s *Serializer) Columns() map[string]csvjson.Type { return s.encoders[s.selector].Columns }

func (s *Serializer) findEncoder(ctx context.Context, selector schemaregistry.Selector) (*schemaregistry.Encoder, error) {
	if encoder := s.encoders[selector]; encoder != nil {
		return encoder, nil
	}
	registry, err := s.registry()
	if err != nil {
		return nil, err
	}
	encoder, err := registry.NewEncoder(ctx, selector)
	if err == nil {
		s.encoders[selector] = encoder
	}
	return encoder, err
}

// Encode returns the bytes to send. It fails if the data does not match its schema, if the registry is needed and
// unavailable, and if the registry gives the schema ID of a consumed record another meaning.
func (s *Serializer) Encode(ctx context.Context, d records.Data) ([]byte, error) {
	isDecoded := d.Decoding != records.Decoding{}
	switch {
	case s.isSelected:
		return s.encodeSelected(ctx, &d)
	case d.Form == records.FormBase64:
		return d.Text, nil
	case d.Decoding.HasSchema && d.Decoding.Original != nil:
		return s.restore(ctx, &d)
	case d.IsConsumed && d.Form == records.FormLine && schemaregistry.HasHeader(d.Text):
		return d.Text, s.checkForeignID(ctx, d.Text)
	case isDecoded:
		return d.Bytes()
	case d.IsConsumed && d.IsString(): // consume prints undecoded bytes as a string
		data, err := d.Bytes()
		s.warnIfUnencoded(ctx, data)
		return data, err
	}
	return s.encodeForTopic(ctx, &d)
}

// encodeSelected encodes with the schema that the user has selected. A consumed Protobuf message keeps its type.
func (s *Serializer) encodeSelected(ctx context.Context, d *records.Data) ([]byte, error) {
	if d.Form == records.FormBase64 {
		return nil, fmt.Errorf("a schema encodes only JSON, in the field %s", s.part)
	}
	selector := s.selector
	selector.RejectsAmbiguity = d.Decoding.HasSchema
	encoder, err := s.findEncoder(ctx, selector)
	if err != nil {
		return nil, err
	}
	original := d.Decoding.Original
	if original != nil {
		isEdited, err := d.IsEdited()
		if err != nil {
			return nil, err
		}
		if !isEdited && selector.Message == "" {
			if translated, err := s.translateID(ctx, original, encoder); err != nil || translated != nil {
				return translated, err
			}
		}
	}
	switch {
	case selector.Message != "" || len(encoder.Messages) == 0:
	case original != nil && original.Message != "":
		selector.Message = original.Message
		if encoder, err = s.findEncoder(ctx, selector); err != nil {
			return nil, fmt.Errorf("%w; select a message with --%s-message", err, s.part)
		}
	case d.Decoding.Format == "protobuf" && len(encoder.Messages) > 1:
		return nil, fmt.Errorf("the record does not name its Protobuf message, and the schema has several: select one with --%s-message", s.part)
	}
	encoded, err := encoder.Encode(d.Text)
	if err != nil && d.IsConsumed && d.IsString() && !d.Decoding.HasSchema { // consume prints plain JSON as a string
		if unquoted, _ := d.Bytes(); json.Valid(unquoted) {
			return encoder.Encode(unquoted)
		}
	}
	return encoded, err
}

// restore returns the original bytes of data that a consumer has decoded with a schema. If the data was edited since, it
// encodes the data with the same schema and message.
func (s *Serializer) restore(ctx context.Context, d *records.Data) ([]byte, error) {
	original := d.Decoding.Original
	isEdited, err := d.IsEdited()
	if err != nil {
		return nil, err
	}
	if err := s.checkIdentity(ctx, schemaIdentity{d.Decoding.SchemaID, original.Schema}); err != nil {
		return nil, fmt.Errorf("%w. Encode the %[2]s with this topic's schema (--%[2]s-format schema), "+
			"or send the original bytes regardless (--%[2]s-format none)", err, s.part)
	}
	if !isEdited {
		return original.Bytes, nil
	}
	encoder, err := s.findEncoder(ctx, schemaregistry.Selector{ID: d.Decoding.SchemaID, Message: original.Message, RejectsAmbiguity: true})
	if err != nil {
		return nil, fmt.Errorf("the %s was edited, so it must be encoded again: %w", s.part, err)
	}
	if err := s.checkDigits(ctx, d); err != nil {
		return nil, err
	}
	return encoder.Encode(d.Text)
}

// checkIdentity fails unless a schema ID has the same schema in the registry, or there is no registry.
func (s *Serializer) checkIdentity(ctx context.Context, want schemaIdentity) error {
	fingerprint, err := s.findFingerprint(ctx, want.id)
	switch {
	case errors.Is(err, schemaregistry.ErrUnknownSchema):
		return fmt.Errorf("this registry has no schema %d, so consumers could not read the original bytes", want.id)
	case errors.Is(err, schemaregistry.ErrNotEncoded): // The cluster has no registry, so the ID has no other meaning.
		s.fingerprints[want.id] = ""
	case err != nil:
		return fmt.Errorf("cannot check schema %d: %w", want.id, err)
	case fingerprint != "" && fingerprint != want.fingerprint:
		return fmt.Errorf("schema %d is a different schema in this registry, so consumers would misread the original bytes", want.id)
	}
	return nil
}

// encodeForTopic encodes with the topic's schema, if the topic has one and the data is not already in the wire format.
func (s *Serializer) encodeForTopic(ctx context.Context, d *records.Data) ([]byte, error) {
	var unencoded []byte
	if d.Form == records.FormLine || d.IsString() {
		var err error
		if unencoded, err = d.Bytes(); err != nil || schemaregistry.HasHeader(unencoded) {
			return unencoded, err
		}
	}
	hasSchema, err := s.Load(ctx)
	switch {
	case err != nil:
		return nil, err
	case !hasSchema && unencoded != nil:
		return unencoded, nil
	case !hasSchema:
		return d.Bytes()
	}
	encoder := s.encoders[s.selector]
	text := d.Text
	encoded, err := encoder.Encode(text)
	if err != nil && d.IsString() { // The schema is not that of a string, so the string holds the JSON to encode.
		text = unencoded
		encoded, err = encoder.Encode(text)
	}
	if err != nil {
		return nil, fmt.Errorf("%w (the schema is that of the subject %s; --%s-format none sends the data unchanged)", err, s.selector.Subject, s.part)
	}
	return encoded, s.checkMessageIsUnique(ctx, text)
}
