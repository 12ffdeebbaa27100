package schemaregistry

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/ast"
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
	// implicit has the entry messages of the text's map fields, which Confluent's message indexes do not count.
	implicit map[protoreflect.FullName]bool
}

func compileProtobuf(ctx context.Context, text string, refs []source) (decodeFunc, error) {
	texts := make(map[string]string)
	for _, ref := range refs {
		texts[ref.name] = ref.text
	}
	texts[rootFile] = text
	s := &protobufSchema{implicit: make(map[protoreflect.FullName]bool)}
	standardImports := protocompile.WithStandardImports(protocompile.CompositeResolver{})
	var missing atomic.Pointer[string] // the compiler resolves imports concurrently
	resolve := func(name string) (protocompile.SearchResult, error) {
		text, ok := texts[name]
		if !ok {
			text, ok = builtinImport(name)
		}
		if !ok {
			if standard, err := standardImports.FindFileByPath(name); err == nil {
				return standard, nil
			}
			// It may define only options. If a field needs it, linking fails.
			missing.Store(&name)
			text = ""
		}
		result, err := parseProtobuf(name, text)
		if err != nil {
			return protocompile.SearchResult{}, err
		}
		file := result.FileDescriptorProto()
		if name == rootFile {
			s.findImplicit(result, protoreflect.FullName(file.GetPackage()), file.MessageType)
		}
		simplifyFile(file)
		return protocompile.SearchResult{Proto: file}, nil
	}
	compiler := protocompile.Compiler{
		Resolver: protocompile.WithStandardImports(protocompile.ResolverFunc(resolve)),
	}
	compiled, err := compiler.Compile(ctx, rootFile)
	if name := missing.Load(); err != nil && name != nil {
		return nil, fmt.Errorf("import %.200q is not among the schema's references: %w", *name, err)
	}
	if err != nil {
		return nil, err
	}
	var files protoregistry.Files
	if err := registerFiles(&files, compiled[0]); err != nil {
		return nil, err
	}
	s.file = compiled[0]
	s.types = dynamicpb.NewTypes(&files)
	return s.decode, nil
}

func (s *protobufSchema) findImplicit(file parser.Result, scope protoreflect.FullName, messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		name := scope.Append(protoreflect.Name(m.GetName()))
		if _, ok := file.MessageNode(m).(*ast.SyntheticMapEntryNode); ok {
			s.implicit[name] = true
		}
		s.findImplicit(file, name, m.NestedType)
	}
}

// findMessage returns the message with an index among those that the schema declares, or nil.
func (s *protobufSchema) findMessage(messages protoreflect.MessageDescriptors, index int) protoreflect.MessageDescriptor {
	for i := range messages.Len() {
		m := messages.Get(i)
		if s.implicit[m.FullName()] {
			continue
		}
		if index == 0 {
			return m
		}
		index--
	}
	return nil
}

// parseProtobuf parses a .proto file, or a base64 FileDescriptorProto, which is what some clients register.
func parseProtobuf(name, text string) (parser.Result, error) {
	if raw, err := base64.StdEncoding.DecodeString(text); err == nil {
		file := new(descriptorpb.FileDescriptorProto)
		err := proto.UnmarshalOptions{RecursionLimit: maxDepth}.Unmarshal(raw, file)
		file.Name = &name
		return parser.ResultWithoutAST(file), err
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
	return parser.ResultFromAST(tree, false, handler)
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
		descriptor = s.findMessage(messages, i)
		if descriptor == nil || descriptor.IsMapEntry() {
			return nil, fmt.Errorf("schema has no message at indexes %v", indexes)
		}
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
