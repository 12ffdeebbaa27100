package schemaregistry

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

const (
	// rootFile names the schema itself, which has no name in the registry.
	rootFile = "<schema>"

	// maxBrackets bounds the nesting in a .proto file, and with it the compiler's recursion.
	maxBrackets = 20_000

	// Estimates of the bytes that decoding allocates.
	messageCost = 256
	valueCost   = 48
)

// protobufSchema is a compiled .proto file.
type protobufSchema struct {
	file  protoreflect.FileDescriptor
	types *dynamicpb.Types // of the file and its imports, for extensions and google.protobuf.Any
}

func compileProtobuf(ctx context.Context, text string, refs []source) (decodeFunc, error) {
	texts := make(map[string]string)
	for _, ref := range refs {
		texts[ref.name] = ref.text
	}
	texts[rootFile] = text
	resolve := func(name string) (protocompile.SearchResult, error) {
		text, ok := texts[name]
		if !ok {
			if text, ok = builtinImport(name); !ok {
				return protocompile.SearchResult{}, fmt.Errorf("import %.200q is not among the schema's references", name)
			}
		}
		file, err := parseProtobuf(name, text)
		return protocompile.SearchResult{Proto: file}, err
	}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(protocompile.ResolverFunc(resolve))}
	compiled, err := compiler.Compile(ctx, rootFile)
	if err != nil {
		return nil, err
	}
	var files protoregistry.Files
	if err := registerFiles(&files, compiled[0]); err != nil {
		return nil, err
	}
	return (&protobufSchema{compiled[0], dynamicpb.NewTypes(&files)}).decode, nil
}

// parseProtobuf parses a .proto file, or a base64 FileDescriptorProto, which is what some clients register.
func parseProtobuf(name, text string) (*descriptorpb.FileDescriptorProto, error) {
	if raw, err := base64.StdEncoding.DecodeString(text); err == nil {
		file := new(descriptorpb.FileDescriptorProto)
		err := proto.UnmarshalOptions{RecursionLimit: maxDepth}.Unmarshal(raw, file)
		file.Name = &name
		setJSONNames(file.MessageType)
		return file, err
	}
	if strings.Count(text, "{")+strings.Count(text, "[")+strings.Count(text, "<") > maxBrackets {
		return nil, fmt.Errorf("%.200s has more than %d blocks", name, maxBrackets)
	}
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, strings.NewReader(text), handler)
	if err != nil {
		return nil, err
	}
	// Confluent's registry prints maps as messages with the map_entry option, which validation would reject.
	result, err := parser.ResultFromAST(tree, false, handler)
	if err != nil {
		return nil, err
	}
	return result.FileDescriptorProto(), nil
}

// setJSONNames gives each field a JSON name, which the compiler requires and generated descriptors omit.
func setJSONNames(messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		for _, f := range m.Field {
			f.JsonName = f.Name
		}
		setJSONNames(m.NestedType)
	}
}

func registerFiles(files *protoregistry.Files, file protoreflect.FileDescriptor) error {
	if _, err := files.FindFileByPath(file.Path()); err == nil {
		return nil
	}
	for i := range file.Imports().Len() {
		if err := registerFiles(files, file.Imports().Get(i).FileDescriptor); err != nil {
			return err
		}
	}
	return files.RegisterFile(file)
}

func (s *protobufSchema) decode(payload []byte, maxBytes int) (text []byte, err error) {
	// The library panics on some descriptors that protoc would reject, such as a redefined well-known type.
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("unsupported schema: %v", r)
		}
	}()
	indexes, payload, err := new(sr.ConfluentHeader).DecodeIndex(payload, maxDepth)
	if err != nil {
		return nil, errors.New("invalid message indexes")
	}
	var descriptor protoreflect.MessageDescriptor
	messages := s.file.Messages()
	for _, i := range indexes {
		if i < 0 || i >= messages.Len() || messages.Get(i).IsMapEntry() {
			return nil, fmt.Errorf("schema has no message at indexes %v", indexes)
		}
		descriptor = messages.Get(i)
		messages = descriptor.Messages()
	}
	check := protobufChecker{types: s.types, maxCost: maxBytes}
	if err := check.checkMessage(descriptor, payload, 0); err != nil {
		return nil, err
	}
	message := dynamicpb.NewMessage(descriptor)
	if err := (proto.UnmarshalOptions{Resolver: s.types}).Unmarshal(payload, message); err != nil {
		return nil, err
	}
	text, err = protojson.MarshalOptions{Resolver: s.types, UseProtoNames: true, EmitDefaultValues: true}.Marshal(message)
	if err != nil {
		return nil, err
	}
	return compactJSON(text) // protojson varies its whitespace on purpose.
}

// protobufChecker scans a payload before the library decodes it. The library does not limit its memory, restarts its
// recursion limit inside each Any, and omits unknown fields from JSON.
type protobufChecker struct {
	types   *dynamicpb.Types
	cost    int // estimated bytes
	maxCost int
}

func (c *protobufChecker) checkMessage(m protoreflect.MessageDescriptor, b []byte, depth int) error {
	if depth > maxDepth {
		return errTooDeep
	}
	c.cost += messageCost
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
