package schemaregistry

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/travisjeffery/jocko/internal/registry/schema"
)

// protobufEncoder converts Protobuf's JSON mapping to the binary encoding of one message.
type protobufEncoder struct {
	schema  *schema.ProtobufSchema
	message protoreflect.MessageDescriptor
}

// findMessage returns the message with a name, or the first for "", and its indexes in the wire format.
func findMessage(s *schema.ProtobufSchema, name string) (protoreflect.MessageDescriptor, []int, error) {
	var names []string
	for parents := [][]int{nil}; len(parents) > 0; parents = parents[1:] {
		siblings := s.File.Messages()
		if parent, _ := s.Message(parents[0]); parent != nil {
			siblings = parent.Messages()
		}
		for i := range siblings.Len() {
			indexes := append(slices.Clone(parents[0]), i)
			m, err := s.Message(indexes)
			if err != nil { // the entry of a map
				continue
			}
			relative := strings.TrimPrefix(string(m.FullName()), string(s.File.Package())+".")
			if name == "" || name == relative || name == string(m.FullName()) {
				return m, indexes, nil
			}
			names = append(names, relative)
			parents = append(parents, indexes)
		}
	}
	if len(names) == 0 {
		return nil, nil, errors.New("the schema has no message")
	}
	return nil, nil, fmt.Errorf("the schema has no message %.200q: want one of %.500s", name, strings.Join(names, ", "))
}

// protojsonPrefix matches the start of the library's errors. Its spaces vary on purpose, and its position is in the
// compacted text.
var protojsonPrefix = regexp.MustCompile(`^proto:[\s\x{a0}]*(syntax error )?(\(line \d+:\d+\): )?`)

func (e protobufEncoder) appendPayload(dst, text []byte) (_ []byte, err error) {
	defer func() { // as in protobufSchema.decode
		if r := recover(); r != nil {
			err = fmt.Errorf("unsupported schema: %v", r)
		}
	}()
	message := dynamicpb.NewMessage(e.message)
	if err := (protojson.UnmarshalOptions{Resolver: e.schema.Types, RecursionLimit: maxDepth}).Unmarshal(text, message); err != nil {
		return nil, fmt.Errorf("message %s: %.500s", e.message.FullName(), protojsonPrefix.ReplaceAllString(err.Error(), ""))
	}
	// Equal keys must have equal bytes, for partitioning and compaction. Unmarshal has checked the required fields.
	return proto.MarshalOptions{Deterministic: true, AllowPartial: true}.MarshalAppend(dst, message)
}
