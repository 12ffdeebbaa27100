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

// Identities returns the identity of Text and that of Normalized. Their meanings differ only if normalization changes
// the index of a Protobuf message. It fails if the schema is too large with its references written out.
func (s *Schema) Identities() (plain, normalized Identity, _ error) {
	meaning, err := s.printMeaning()
	if err != nil {
		return plain, normalized, err
	}
	plain = Identity{Text: sha256.Sum256([]byte(s.text)), Meaning: sha256.Sum256([]byte(meaning + s.shiftedIndexes))}
	normalized = Identity{Text: sha256.Sum256([]byte(s.normalized)), Meaning: sha256.Sum256([]byte(meaning))}
	return plain, normalized, nil
}

// byValue prints the same text for equal JSON values. The result is not JSON.
var byValue = jsonStyle{sorted: true, number: formatFraction}

func formatFraction(n json.Number) string {
	value, _ := new(big.Rat).SetString(string(n)) // decodeJSON has checked it
	return value.RatString()
}
