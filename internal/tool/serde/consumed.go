package serde

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// The JSON that consume prints says less than the bytes did. The functions here keep a Serializer from guessing the rest.

// translateID returns the original bytes with the ID of encoder's schema, or nil if that is another schema than the original.
func (s *Serializer) translateID(ctx context.Context, original *records.Original, encoder *schemaregistry.Encoder) ([]byte, error) {
	fingerprint, err := s.findFingerprint(ctx, encoder.ID)
	if err != nil || fingerprint != original.Schema || !schemaregistry.HasHeader(original.Bytes) {
		return nil, err
	}
	translated := bytes.Clone(original.Bytes)
	binary.BigEndian.PutUint32(translated[1:], uint32(encoder.ID))
	return translated, nil
}

// findFingerprint is Client.Fingerprint with a cache.
func (s *Serializer) findFingerprint(ctx context.Context, id int) (string, error) {
	if fingerprint, isKnown := s.fingerprints[id]; isKnown {
		return fingerprint, nil
	}
	registry, err := s.registry()
	if err != nil {
		return "", err
	}
	fingerprint, err := registry.Fingerprint(ctx, id)
	if err == nil {
		s.fingerprints[id] = fingerprint
	}
	return fingerprint, err
}

// checkDigits fails if edited data has a number of the original, but with other digits beyond the precision of a float64.
func (s *Serializer) checkDigits(ctx context.Context, d *records.Data) error {
	if s.decoder == nil {
		registry, err := s.registry()
		if err != nil {
			return err
		}
		s.decoder = schemaregistry.NewDecoder(registry)
	}
	original, err := s.decoder.Decode(ctx, d.Decoding.Original.Bytes)
	if err != nil {
		return fmt.Errorf("cannot decode %s_original: %w", s.part, err)
	}
	before := listNumbers(original.JSON)
	for nearest, edited := range listNumbers(d.Text) {
		for _, digits := range edited {
			if before[nearest] != nil && !slices.Contains(before[nearest], digits) {
				return fmt.Errorf("the last digits of %v have changed, as when jq 1.6 or JavaScript rounds a number: use a tool that "+
					"keeps the digits or, if the change is intended, remove %[2]s_original and add --%[2]s-format schema", nearest, s.part)
			}
		}
	}
	return nil
}

// listNumbers returns the significant digits of each number in valid JSON, by the nearest float64.
func listNumbers(text []byte) map[float64][]string {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	numbers := make(map[float64][]string)
	for token, err := decoder.Token(); err == nil; token, err = decoder.Token() {
		if number, isNumber := token.(json.Number); isNumber {
			nearest, _ := number.Float64() // A number that is out of range is an infinity.
			numbers[nearest] = append(numbers[nearest], schemaregistry.SignificantDigits(string(number)))
		}
	}
	return numbers
}

// checkMessageIsUnique fails if JSON that fits the first message of the topic's Protobuf schema fits another of its messages too.
func (s *Serializer) checkMessageIsUnique(ctx context.Context, text []byte) error {
	messages := s.encoders[s.selector].Messages
	for _, message := range messages[min(1, len(messages)):] {
		selector := s.selector
		selector.Message = message
		encoder, err := s.findEncoder(ctx, selector)
		if err != nil {
			return err
		}
		if _, err := encoder.Encode(text); err == nil {
			return fmt.Errorf("it fits both of the messages %s and %s: select one with --%s-message", messages[0], message, s.part)
		}
	}
	return nil
}

// warnIfUnencoded warns once if a consumed record's plain text goes to a topic that has a schema. A copy keeps its bytes regardless.
func (s *Serializer) warnIfUnencoded(ctx context.Context, data []byte) {
	if s.hasCheckedPlainCopy || schemaregistry.HasHeader(data) {
		return
	}
	s.hasCheckedPlainCopy = true
	if hasSchema, _ := s.Load(ctx); hasSchema { // The copy does not depend on the registry.
		s.warn(fmt.Sprintf("the subject %s exists, but a consumed %s without a schema is copied unchanged, so a deserializer cannot read it; "+
			"--%[2]s-format schema encodes it", s.selector.Subject, s.part))
	}
}

// maxCheckedIDs bounds the requests for binary data, of which some begins like the wire format by chance.
const maxCheckedIDs = 100

// checkForeignID examines encoded data from a dump that has no schemas. It fails if the topic has a subject that lacks the data's schema ID,
// and otherwise warns if it cannot tell that the ID has the same meaning here.
func (s *Serializer) checkForeignID(ctx context.Context, data []byte) error {
	const longBytes = 8 // The output of Kafka's LongSerializer begins like the wire format.
	id := int(binary.BigEndian.Uint32(data[1:]))
	if s.checkedIDs[id] || len(s.checkedIDs) == maxCheckedIDs || len(data) == longBytes {
		return nil
	}
	s.checkedIDs[id] = true
	hasSchema, err := s.Load(ctx)
	if err != nil {
		return err
	}
	registry, _ := s.registry()                                                  // Load has connected.
	subjects, _ := registry.FindVersions(schemaregistry.IncludeDeleted(ctx), id) // An unknown ID is in no subject.
	switch _, isInSubject := subjects[s.selector.Subject]; {
	case isInSubject:
	case hasSchema:
		return fmt.Errorf("it has the schema ID %d, which the subject %s lacks, so consumers would misread it: use `jocko topic copy`, which "+
			"translates IDs, or add --%s-format none to send the bytes regardless", id, s.selector.Subject, s.part)
	case len(subjects) > 0:
		s.warn(fmt.Sprintf("a %s keeps the schema ID %d, which in this registry is that of %s; `jocko topic copy` translates IDs between registries",
			s.part, id, slices.Min(slices.Collect(maps.Keys(subjects)))))
	}
	return nil
}
