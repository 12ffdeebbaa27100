package registry

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"unique"
	"unsafe"

	"github.com/tidwall/gjson"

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
	subject := "null"
	if k.Subject != "" {
		subject = string(marshal(k.Subject))
	}
	rest := `"magic":0`
	if k.Type == schemaKey {
		rest = `"version":` + strconv.Itoa(int(k.Version)) + `,"magic":1`
	}
	return []byte(`{"keytype":"` + k.Type + `","subject":` + subject + "," + rest + "}")
}

// A definition is everything that a schema ID identifies.
type definition struct {
	Type schema.Type `json:"schemaType"`
	attachments
	Text string `json:"schema"`
}

// attachments are the parts of a definition that most schemas lack.
type attachments struct {
	References []schema.Reference `json:"references,omitempty"`
	Metadata   json.RawMessage    `json:"metadata,omitempty"`
	RuleSet    json.RawMessage    `json:"ruleSet,omitempty"` // only from another registry's records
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

var errInvalidJSON = errors.New("the key or the value is not a JSON object")

// parseObject uses gjson, with which a load takes half the time that encoding/json needs. The strings in the result
// share the memory of text.
func parseObject(text string) (gjson.Result, error) {
	object := gjson.Parse(text)
	if !object.IsObject() || !gjson.Valid(object.Raw) {
		return object, errInvalidJSON
	}
	return object, nil
}

// noSeq is the seq of a key that Redpanda did not write.
const noSeq = -1

// decodeKey also returns seq, the offset at which Redpanda expected the record.
func decodeKey(text []byte) (key recordKey, seq int64, _ error) {
	object, err := parseObject(string(text))
	key = recordKey{Type: object.Get("keytype").Str, Subject: object.Get("subject").Str, Version: int32(object.Get("version").Int())}
	if member := object.Get("seq"); member.Type == gjson.Number {
		return key, member.Int(), err
	}
	return key, noSeq, err
}

// decodeSchemaValue omits the subject and the version, which the key has. GUID and Text share memory with text, so
// they are valid only as long as it is.
func decodeSchemaValue(text []byte) (v schemaValue, _ error) {
	object, err := parseObject(unsafe.String(unsafe.SliceData(text), len(text)))
	if err != nil {
		return v, err
	}
	v.Type = schema.Avro
	for name, member := range object.ForEach {
		switch name.Str {
		case "id":
			v.ID = int32(member.Int())
		case "guid":
			v.GUID = member.Str
		case "md5": // Confluent's registry stores the GUID if it encrypts metadata
			sum, _ := base64.StdEncoding.DecodeString(member.Str) // an invalid GUID is computed again
			v.GUID = hex.EncodeToString(sum)
		case "schemaType":
			v.Type = unique.Make(cmp.Or(schema.Type(member.Str), schema.Avro)).Value()
		case "references":
			err = json.Unmarshal([]byte(member.Raw), &v.References)
		case "metadata":
			v.Metadata = []byte(member.Raw)
		case "ruleSet":
			v.RuleSet = []byte(member.Raw)
		case "schema":
			v.Text = member.Str
		case "deleted":
			v.Deleted = member.Bool()
		}
	}
	return v, err
}

func omitEmpty(text json.RawMessage) json.RawMessage {
	if isEmpty(text) {
		return nil
	}
	return text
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
