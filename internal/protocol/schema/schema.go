// Package schema parses the message definitions from which internal/protocol is generated.
//
// The text files beside it hold one API each (request and response), or the key and value of one
// kind of record. Indentation, two spaces a level, nests fields:
//
//	request FetchRequest key 1 versions 4-18 flexible 12+
//	  MaxBytes int32 3+ default 0x7fffffff
//	  Topics []FetchTopic 0+
//	    Topic string 0-12
//	  struct Name 0+
//	    Field int32 0+
//
// A field line has a name, a type and a version range, followed by these optional clauses in
// order: "nullable" with versions, "default" with a value, "tag" with a number and versions, "json"
// with the Go type whose JSON a bytes field holds. A struct's fields follow the first field of its
// type, or a "struct" line at the end of the message when several fields share it. Lines of the form
// "code Name 1" below a field name its values, and become constants.
//
// The type @Name is the data message of that name, from any file, so that several messages share one Go type. A tagged
// field of the type "retired" stands for a field that an earlier release sent: it decodes to true whatever it holds.
//
// Lines that begin with "#" document the message, field or code below them; blank lines separate
// messages. Jocko's extensions are recognized by their numbers: see Message.IsExtension and
// Field.IsExtension.
//
// The main type is Message. A parsed Message is complete: every struct it names is in Structs.
// An open-ended field range such as "3+" is implicitly limited to the message's own versions.
package schema

import (
	"embed"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strconv"
	"strings"
)

//go:embed *.txt
var files embed.FS

// Versions is a closed range of versions; an open end is math.MaxInt16. Empty ranges have Min >
// Max.
type Versions struct{ Min, Max int16 }

// None is the empty range.
var None = Versions{Min: math.MaxInt16, Max: -1}

// Contains reports whether version v lies in the range.
func (r Versions) Contains(v int16) bool { return v >= r.Min && v <= r.Max }

// Empty reports whether no version lies in the range.
func (r Versions) Empty() bool { return r.Min > r.Max }

// Covers reports whether every version of o lies in the range.
func (r Versions) Covers(o Versions) bool { return o.Empty() || (r.Min <= o.Min && r.Max >= o.Max) }

// Intersect returns the versions that lie in both ranges.
func (r Versions) Intersect(o Versions) Versions {
	out := Versions{max(r.Min, o.Min), min(r.Max, o.Max)}
	if out.Empty() {
		return None
	}
	return out
}

func (r Versions) String() string {
	switch {
	case r.Empty():
		return "none"
	case r.Max == math.MaxInt16:
		return fmt.Sprintf("%d+", r.Min)
	case r.Min == r.Max:
		return strconv.Itoa(int(r.Min))
	}
	return fmt.Sprintf("%d-%d", r.Min, r.Max)
}

// Kind is the kind of a message definition.
type Kind string

// The kinds of messages.
const (
	Request  Kind = "request"
	Response Kind = "response"
	// key of a record of an internal topic; Key is its type prefix
	RecordKey   Kind = "record-key"
	RecordValue Kind = "record-value" // value of such a record; Key is that of its key
	Metadata    Kind = "metadata"     // record of the cluster's metadata; Key is its type
	Data        Kind = "data"         // anything else; Key is -1
)

// Message is one definition: a request, a response, a record.
type Message struct {
	Kind     Kind
	Name     string // Kafka's name, such as FetchRequest
	Key      int16  // API key or record type; -1 where there is none
	Versions Versions
	Flexible Versions
	Fields   []Field
	Structs  []Struct // every struct of the message, in order of first mention
	Doc      []string
	File     string // the schema file without its extension
}

// Struct is a nested structure of a message.
type Struct struct {
	Name     string
	Versions Versions // those of the field or of the struct line that defines it
	Fields   []Field
	Common   bool // defined on a struct line of its own
	// Shared is the data message that defines the struct, or nil. Load sets it, and Fields is then empty.
	Shared *Message
}

// Field is one field of a message or of a struct.
type Field struct {
	Name string
	// element type for arrays: bool, int8 ... string, bytes, records, uuid, or a struct's name
	Type     string
	Array    bool
	Struct   bool // Type names a Struct, or a data message if IsShared
	IsShared bool
	Versions Versions
	Nullable Versions
	Default  string // as written; empty when HasDefault is false
	Tagged   Versions
	Tag      int // -1 when the field is never tagged

	HasDefault bool
	Doc        []string

	JSON  string // the Go type, as package.Name, whose JSON the field holds; empty for other fields
	Codes []Code // the field's named values
}

// Code is a named value of a field that selects an operation.
type Code struct {
	Name  string // of the generated constant
	Value int16
	Doc   []string
}

// Jocko's extensions use numbers far above Kafka's, which leaves Kafka room to grow.
const (
	FirstExtensionKey    = 200
	FirstOperationKey    = 300 // of the admin operations, which travel in the API Admin
	FirstExtensionRecord = 100
	FirstExtensionTag    = 1000
)

// IsExtension reports whether the message is an API or a metadata record that Kafka does not have.
func (m *Message) IsExtension() bool {
	isAPI := m.Kind == Request || m.Kind == Response
	return isAPI && m.Key >= FirstExtensionKey || m.Kind == Metadata && m.Key >= FirstExtensionRecord
}

// IsExtension reports whether the field is a tagged field that Kafka does not have.
func (f *Field) IsExtension() bool { return f.Tag >= FirstExtensionTag }

// Struct returns the struct with the given name. It panics if there is none, which Parse rules out for field types.
func (m *Message) Struct(name string) *Struct {
	for i := range m.Structs {
		if m.Structs[i].Name == name {
			return &m.Structs[i]
		}
	}
	panic("BUG: " + m.Name + " has no struct " + name)
}

const callHeadersFile = "call_headers.txt"

// LoadCallHeaders returns the tagged fields of the inter-node request and response headers, as two messages. It fails
// like Parse.
func LoadCallHeaders() ([]*Message, error) { return loadFile(callHeadersFile) }

func loadFile(name string) ([]*Message, error) {
	text, err := files.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return Parse(strings.TrimSuffix(name, ".txt"), string(text))
}

// Load parses every schema file and returns the messages by file name, then by position. The files are embedded, so it
// fails only after an invalid edit, with the error of Parse.
func Load() ([]*Message, error) {
	names, err := fs.Glob(files, "*.txt")
	if err != nil {
		return nil, err
	}
	var out []*Message
	for _, name := range names {
		if name == errorsFile || name == callHeadersFile {
			continue
		}
		ms, err := loadFile(name)
		if err != nil {
			return nil, err
		}
		out = append(out, ms...)
	}
	return out, linkSharedStructs(out)
}

// linkSharedStructs gives each message a Struct for every data message that it uses. A data message must have a single,
// flexible version, because it is encoded in the same way in every version of the messages that contain it.
func linkSharedStructs(messages []*Message) error {
	shareable := make(map[string]*Message)
	for _, m := range messages {
		if m.Kind == Data && m.Versions == (Versions{}) && m.Flexible.Contains(0) {
			shareable[m.Name] = m
		}
	}
	for _, m := range messages {
		fields := slices.Clone(m.Fields)
		for _, s := range m.Structs {
			fields = append(fields, s.Fields...)
		}
		for _, f := range fields {
			if !f.IsShared {
				continue
			}
			if shareable[f.Type] == nil {
				return fmt.Errorf("%s.txt: %s: %s is not a data message with the flexible version 0", m.File, m.Name, f.Type)
			}
			m.Structs = append(m.Structs, Struct{Name: f.Type, Versions: f.Versions, Shared: shareable[f.Type]})
		}
	}
	return nil
}
