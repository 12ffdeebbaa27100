package registry

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/registry/schema"
)

// This file has the records of _schemas, in the format of Confluent's registry. Keys and values are JSON objects; see
// docs/internals/format/schemas.md.

// Values of a key's keytype.
const (
	schemaKey        = "SCHEMA"
	configKey        = "CONFIG"
	modeKey          = "MODE"
	deleteSubjectKey = "DELETE_SUBJECT"
	clearSubjectKey  = "CLEAR_SUBJECT"
	noopKey          = "NOOP"
)

// A recordKey identifies a record for compaction. An empty subject is the global scope.
type recordKey struct {
	Type    string `json:"keytype"`
	Subject string `json:"subject"`
	Version int32  `json:"version"` // only of a schemaKey
}

// highestIDKey holds an ID that must not be assigned again although no schema has it. Other registries skip NOOP records.
var highestIDKey = recordKey{Type: noopKey, Subject: "__jocko_highest_id"}

// encode returns the bytes that Confluent's registry writes for the key.
func (k recordKey) encode() []byte {
	subject := []byte("null")
	if k.Subject != "" {
		subject = marshal(k.Subject)
	}
	if k.Type == schemaKey {
		return fmt.Appendf(nil, `{"keytype":"%s","subject":%s,"version":%d,"magic":1}`, k.Type, subject, k.Version)
	}
	return fmt.Appendf(nil, `{"keytype":"%s","subject":%s,"magic":0}`, k.Type, subject)
}

// A definition is everything that a schema ID identifies.
type definition struct {
	Type       schema.Type        `json:"schemaType"`
	References []schema.Reference `json:"references,omitempty"`
	Metadata   json.RawMessage    `json:"metadata,omitempty"`
	RuleSet    json.RawMessage    `json:"ruleSet,omitempty"` // only from another registry's records
	Text       string             `json:"schema"`
}

// A schemaValue is the value of a schemaKey. It is also how the REST API describes a version.
type schemaValue struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	ID      int32  `json:"id"`
	GUID    string `json:"guid,omitempty"`
	definition
	Deleted bool `json:"deleted"`
}

// A deleteSubjectValue soft-deletes the versions of a subject up to Version.
type deleteSubjectValue struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

type modeValue struct {
	Subject string `json:"subject,omitempty"`
	Mode    mode   `json:"mode"`
}

type highestIDValue struct {
	ID int32 `json:"id"`
}

func newRecord(key recordKey, value any) coordinator.Record {
	return coordinator.Record{Key: coordinator.Raw(key.encode()), Value: coordinator.Raw(marshal(value))}
}

// marshal encodes one of this package's types, which cannot fail. Like Confluent's registry, it does not escape HTML.
func marshal(v any) []byte {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(fmt.Sprintf("BUG: encoding a %T: %v", v, err))
	}
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}

// isEmpty reports whether a JSON value sets nothing. Clients send such values for the features that they do not use.
func isEmpty(text json.RawMessage) bool {
	var value any
	return len(text) == 0 || json.Unmarshal(text, &value) == nil && isEmptyValue(value)
}

func isEmptyValue(value any) bool {
	switch value := value.(type) {
	case map[string]any:
		for _, member := range value {
			if !isEmptyValue(member) {
				return false
			}
		}
		return true
	case []any:
		return len(value) == 0
	}
	return value == nil || value == false || value == ""
}
