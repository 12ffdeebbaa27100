package schemaregistry

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/travisjeffery/jocko/internal/registry/schema"
)

const (
	// Estimates of the bytes that decoding allocates.
	messageCost = 256
	valueCost   = 48
)

// protobufSchema decodes Protobuf payloads.
type protobufSchema struct{ *schema.ProtobufSchema }

// cutMessage returns the message that a payload's indexes select, and the bytes after them.
func (s protobufSchema) cutMessage(payload []byte) (protoreflect.MessageDescriptor, []byte, error) {
	indexes, payload, err := new(sr.ConfluentHeader).DecodeIndex(payload, maxDepth)
	if err != nil {
		return nil, nil, errors.New("invalid message indexes")
	}
	descriptor, err := s.Message(indexes)
	return descriptor, payload, err
}

func (s protobufSchema) decode(payload []byte, maxBytes int) (text []byte, err error) {
	// The library panics on some descriptors that protoc would reject, such as a redefined well-known type.
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("unsupported schema: %v", r)
		}
	}()
	descriptor, payload, err := s.cutMessage(payload)
	if err != nil {
		return nil, err
	}
	check := protobufChecker{types: s.Types, maxCost: maxBytes}
	if err := check.checkMessage(descriptor, payload, 0); err != nil {
		return nil, err
	}
	message := dynamicpb.NewMessage(descriptor)
	if err := (proto.UnmarshalOptions{Resolver: s.Types, AllowPartial: !check.hasRequired}).Unmarshal(payload, message); err != nil {
		return nil, err
	}
	// Each search for missing required fields would visit the whole message again.
	text, err = protojson.MarshalOptions{Resolver: s.Types, UseProtoNames: true, EmitDefaultValues: true, AllowPartial: true}.Marshal(message)
	if err != nil {
		return nil, err
	}
	return CompactJSON(text) // protojson varies its whitespace on purpose.
}

// protobufChecker scans a payload before the library decodes it. The library does not limit its memory, restarts its
// recursion limit inside each Any, and omits unknown fields from JSON.
type protobufChecker struct {
	types   *dynamicpb.Types
	cost    int // estimated bytes
	maxCost int
	// hasRequired is set if the type of a message in the payload has a required field.
	hasRequired bool
}

func (c *protobufChecker) checkMessage(m protoreflect.MessageDescriptor, b []byte, depth int) error {
	if depth > maxDepth {
		return errTooDeep
	}
	c.cost += messageCost
	c.hasRequired = c.hasRequired || m.RequiredNumbers().Len() > 0
	for i := range m.Fields().Len() { // Default values are printed too.
		c.cost += len(m.Fields().Get(i).Name()) + 8
	}
	var anyURL, anyValue []byte
	isAny := m.FullName() == "google.protobuf.Any"
	for len(b) > 0 && c.cost <= c.maxCost {
		number, wireType, size := protowire.ConsumeField(b)
		if size < 0 {
			return protowire.ParseError(size)
		}
		_, _, tagSize := protowire.ConsumeTag(b)
		value := b[tagSize:size]
		b = b[size:]
		switch wireType {
		case protowire.BytesType:
			value, _ = protowire.ConsumeBytes(value)
		case protowire.StartGroupType:
			value, _ = protowire.ConsumeGroup(number, value)
		}
		field := m.Fields().ByNumber(number)
		if field == nil {
			extension, err := c.types.FindExtensionByNumber(m.FullName(), number)
			if err != nil {
				return fmt.Errorf("message %s has no field %d", m.FullName(), number)
			}
			field = extension.TypeDescriptor()
		}
		if err := c.checkField(field, wireType, value, depth); err != nil {
			return err
		}
		if isAny && number == 1 {
			anyURL = value
		} else if isAny {
			anyValue = value
		}
	}
	if c.cost > c.maxCost {
		return newTooLargeError(c.maxCost)
	}
	if len(anyURL)+len(anyValue) == 0 {
		return nil
	}
	inner, err := c.types.FindMessageByURL(string(anyURL)) // only a name; nothing is requested
	if err != nil {
		return fmt.Errorf("type %.200q of an Any is not in the schema or its imports", anyURL)
	}
	return c.checkMessage(inner.Descriptor(), anyValue, depth+1)
}

func (c *protobufChecker) checkField(f protoreflect.FieldDescriptor, wireType protowire.Type, value []byte, depth int) error {
	want := wireTypeOf(f.Kind())
	packed := f.IsList() && wireType == protowire.BytesType && want != protowire.BytesType && f.Message() == nil
	if wireType != want && !packed {
		return fmt.Errorf("field %s has wire type %d, want %d", f.FullName(), wireType, want)
	}
	switch {
	case f.Message() != nil:
		return c.checkMessage(f.Message(), value, depth+1)
	case f.Kind() == protoreflect.StringKind:
		c.cost += valueCost + escapedSize(value)
		return nil
	case want == protowire.BytesType:
		c.cost += valueCost + len(value)
		return nil
	}
	for len(value) > 0 && c.cost <= c.maxCost {
		size := protowire.ConsumeFieldValue(f.Number(), want, value)
		if size < 0 {
			return protowire.ParseError(size)
		}
		if f.Enum() != nil {
			number, _ := protowire.ConsumeVarint(value)
			if v := f.Enum().Values().ByNumber(protoreflect.EnumNumber(number)); v != nil {
				c.cost += len(v.Name())
			}
		}
		c.cost += valueCost
		value = value[size:]
	}
	return nil
}

func wireTypeOf(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	}
	return protowire.VarintType
}
