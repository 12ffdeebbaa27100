package schema

import (
	"crypto/sha256"
	"encoding/json"
	"math/big"
)

// An Identity has the hashes by which schemas of one format are compared. They may change between releases, so they
// must not be stored.
type Identity struct {
	// Text is the same for schemas with the same canonical text.
	Text [sha256.Size]byte
	// Meaning ignores the order of properties, options and Protobuf fields, the spelling of names and numbers, and
	// whether an Avro type is written out or comes from a reference. It covers defaults, docs and Protobuf's message
	// indexes, but not the content of a Protobuf import or of an external $ref.
	Meaning [sha256.Size]byte
}

// A Form is a way to store a schema. The forms differ in meaning only for some Protobuf schemas.
type Form int

// The forms.
const (
	// Canonical is the form of Text.
	Canonical Form = iota
	// Normal is the form of Normalized, in which map entries have no message indexes.
	Normal
	// ConfluentNormal is like Normal, but sorts all values of an enum, even if that changes its default.
	ConfluentNormal
)

// Identity returns the identity that the schema has once it is stored in a form. It fails if the schema is too large
// with its references written out.
func (s *Schema) Identity(form Form) (Identity, error) {
	meaning, err := s.printMeaning(form)
	if err != nil {
		return Identity{}, err
	}
	text := s.normalized
	if form == Canonical {
		text = s.text
		meaning += s.shiftedIndexes
	}
	return Identity{Text: sha256.Sum256([]byte(text)), Meaning: sha256.Sum256([]byte(meaning))}, nil
}

// IsRenumbered reports whether normalization changes the index of a Protobuf message.
func (s *Schema) IsRenumbered() bool { return s.shiftedIndexes != "" }

// byValue prints the same text for equal JSON values. The result is not JSON.
var byValue = jsonStyle{sorted: true, number: formatFraction}

func formatFraction(n json.Number) string {
	value, _ := new(big.Rat).SetString(string(n)) // decodeJSON has checked it
	return value.RatString()
}
