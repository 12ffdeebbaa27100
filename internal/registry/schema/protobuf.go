package schema

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// rootFile names the schema itself, which has no name in the registry.
const rootFile = "<schema>"

// serializedFile is the name that Confluent's Java classes give a schema when they serialize it.
const serializedFile = "default"

// ProtobufSchema is a compiled .proto file. Callers must not modify it.
type ProtobufSchema struct {
	// File lacks the options and services that protoc would reject.
	File protoreflect.FileDescriptor
	// Types has the types of the file and its imports, for extensions and google.protobuf.Any.
	Types *dynamicpb.Types
	// IsGenerated reports whether the schema was given as the descriptor in generated code, which Java's clients never send.
	IsGenerated bool

	descriptor *descriptorpb.FileDescriptorProto // of File
	// implicit has the messages that the text's map and group fields declare, which message indexes do not count.
	implicit map[protoreflect.FullName]bool
}

// Message returns the message that the indexes of Confluent's wire format select, or an error if there is none.
func (s *ProtobufSchema) Message(indexes []int) (protoreflect.MessageDescriptor, error) {
	var m protoreflect.MessageDescriptor
	messages := s.File.Messages()
	for _, i := range indexes {
		if i < 0 || i >= messages.Len() {
			m = nil
			break
		}
		m = messages.Get(i)
		messages = m.Messages()
	}
	if m == nil || m.IsMapEntry() || s.implicit[m.FullName()] {
		return nil, fmt.Errorf("schema has no message at indexes %v", indexes)
	}
	return m, nil
}

// Indexes is the inverse of Message. It returns nil for an imported message, a map entry or a group.
func (s *ProtobufSchema) Indexes(m protoreflect.MessageDescriptor) []int {
	if m.ParentFile().Path() != rootFile || m.IsMapEntry() || s.implicit[m.FullName()] {
		return nil
	}
	var indexes []int
	for d := protoreflect.Descriptor(m); d.Parent() != nil; d = d.Parent() {
		indexes = append(indexes, d.Index())
	}
	slices.Reverse(indexes)
	return indexes
}

func (s *ProtobufSchema) serialize() (string, error) {
	file := proto.CloneOf(s.descriptor)
	file.Name = new(serializedFile)
	raw, err := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(file)
	return base64.StdEncoding.EncodeToString(raw), err
}

func parseProtobuf(ctx context.Context, text string, refs []Source) (s *Schema, err error) {
	l := newProtoLinker(ctx, refs)
	defer func() {
		// The linker is stopped with a panic, and the libraries panic on some descriptors that protoc would reject.
		if r := recover(); r != nil {
			err = fmt.Errorf("unsupported schema: %v", r)
		}
		if l.work.err != nil {
			err = l.work.err
		}
		if err != nil {
			s = nil
		}
		l.work = nil
	}()
	isEmpty := strings.TrimSpace(text) == ""
	descriptor, isDescriptor, err := decodeDescriptor(text)
	if err != nil {
		return nil, err
	}
	isGenerated := isDescriptor && descriptor.GetName() != serializedFile
	if isDescriptor {
		descriptor.Name = new(rootFile)
		// Going through text gives a descriptor the same meaning as the text that is stored for it.
		if text, err = l.printDescriptor(descriptor); err != nil {
			return nil, err
		}
	}
	parsed, err := parseProtoText(rootFile, text)
	if err != nil {
		return nil, err
	}
	file := parsed.FileDescriptorProto()
	interpretTrailingEntries(file)
	s = &Schema{typ: Protobuf, protobuf: &ProtobufSchema{IsGenerated: isGenerated, implicit: moveImplicitLast(file)}}
	if s.text, err = printProto(file, protoPrinter{source: parsed, mapFields: true}); err != nil {
		return nil, err
	}
	linked, level, err := l.linkRoot(file)
	if err != nil {
		return nil, err
	}
	resolved := resolveFile(parsed, linked, level)
	if s.normalized, err = printProto(resolved, protoPrinter{source: parsed, mapFields: true, normalize: true}); err != nil {
		return nil, err
	}
	s.printMeaning = func(form Form) (string, error) {
		p := protoPrinter{source: parsed, mapFields: true, normalize: true, meaning: true, sortAllValues: form == ConfluentNormal}
		return printProto(resolved, p)
	}
	s.shiftedIndexes = listShiftedIndexes(resolved)
	files := new(protoregistry.Files)
	if err := registerFiles(files, linked); err != nil {
		return nil, err
	}
	s.protobuf.File = linked
	s.protobuf.Types = dynamicpb.NewTypes(files)
	s.protobuf.descriptor = linked.FileDescriptorProto()
	missing := l.missing
	s.validate = func() error {
		if isEmpty {
			return errors.New("the schema is empty")
		}
		if missing != nil {
			return missing
		}
		return validateDescriptor(linked)
	}
	return s, nil
}

// validateDescriptor makes the checks of a client that loads the serialized schema.
func validateDescriptor(linked linker.Result) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("unsupported schema: %v", r)
		}
	}()
	imports := new(protoregistry.Files)
	if err := registerImports(imports, linked); err != nil {
		return err
	}
	_, err = loadDescriptor(linked.FileDescriptorProto(), imports)
	return err
}

// resolveFile returns the linked file, in which all ways to write an option look alike. If that lacks options, it
// returns the parsed file with the linked file's type names instead.
func resolveFile(parsed parser.Result, linked linker.Result, level optionLevel) *descriptorpb.FileDescriptorProto {
	if level == allOptions {
		return linked.FileDescriptorProto()
	}
	resolved := make(map[protoreflect.FullName]proto.Message)
	forEachElement(linked.FileDescriptorProto(), func(name protoreflect.FullName, m proto.Message) { resolved[name] = m })
	forEachElement(parsed.FileDescriptorProto(), func(name protoreflect.FullName, m proto.Message) {
		switch r := resolved[name].(type) {
		case *descriptorpb.FieldDescriptorProto:
			if f, ok := m.(*descriptorpb.FieldDescriptorProto); ok {
				f.TypeName = r.TypeName
				f.Extendee = r.Extendee
			}
		case *descriptorpb.MethodDescriptorProto:
			if method, ok := m.(*descriptorpb.MethodDescriptorProto); ok {
				method.InputType = r.InputType
				method.OutputType = r.OutputType
			}
		case *descriptorpb.DescriptorProto:
			if d, ok := m.(*descriptorpb.DescriptorProto); ok && r.GetOptions().GetMapEntry() {
				d.Options = r.Options
			}
		}
	})
	return parsed.FileDescriptorProto()
}

// listShiftedIndexes describes the messages that follow an entry message which normalization turns into map<K, V>.
func listShiftedIndexes(file *descriptorpb.FileDescriptorProto) string {
	var out strings.Builder
	p := protoPrinter{file: file, mapFields: true}
	forEachElement(file, func(name protoreflect.FullName, element proto.Message) {
		parent, ok := element.(*messageProto)
		if !ok {
			return
		}
		index := 0
		for normalIndex, m := range p.newScope("."+string(name), parent.NestedType, parent.Field, parent.Extension).messages {
			index += slices.Index(parent.NestedType[index:], m)
			if index != normalIndex {
				fmt.Fprintf(&out, "%s.%s=%d\n", name, m.GetName(), index)
			}
		}
	})
	return out.String()
}

// forEachElement visits the messages, fields, oneofs, enums, values, services and methods of a file.
func forEachElement(file *descriptorpb.FileDescriptorProto, visit func(protoreflect.FullName, proto.Message)) {
	_ = walk.DescriptorProtos(file, func(name protoreflect.FullName, m proto.Message) error { // only visit can fail
		visit(name, m)
		return nil
	})
}

// interpretTrailingEntries turns messages with the map_entry option, as a descriptor is printed, into those of map fields.
// Confluent's Go deserializer cannot parse the option. An entry before a declared message stays, or that one's index
// would change.
func interpretTrailingEntries(file *descriptorpb.FileDescriptorProto) {
	forEachElement(file, func(_ protoreflect.FullName, element proto.Message) {
		parent, _ := element.(*descriptorpb.DescriptorProto)
		for _, m := range slices.Backward(parent.GetNestedType()) {
			options := m.GetOptions().GetUninterpretedOption()
			if len(options) != 1 || options[0].Name[0].GetNamePart() != "map_entry" || options[0].GetIdentifierValue() != "true" {
				return
			}
			m.Options = &descriptorpb.MessageOptions{MapEntry: new(true)}
		}
	})
}

// moveImplicitLast returns the messages that the map and group fields of a parsed text declare. It moves them behind
// their siblings, so that the position of every other message is its index in Confluent's wire format.
func moveImplicitLast(file *descriptorpb.FileDescriptorProto) map[protoreflect.FullName]bool {
	implicit := make(map[protoreflect.FullName]bool)
	move := func(scope protoreflect.FullName, messages []*descriptorpb.DescriptorProto, fields []*descriptorpb.FieldDescriptorProto) {
		for _, f := range fields {
			if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
				implicit[scope.Append(protoreflect.Name(f.GetTypeName()))] = true
			}
		}
		var declared, others []*descriptorpb.DescriptorProto
		for _, m := range messages {
			if name := scope.Append(protoreflect.Name(m.GetName())); implicit[name] || m.GetOptions().GetMapEntry() {
				implicit[name] = true
				others = append(others, m)
			} else {
				declared = append(declared, m)
			}
		}
		copy(messages, append(declared, others...))
	}
	move(protoreflect.FullName(file.GetPackage()), file.MessageType, file.Extension)
	forEachElement(file, func(name protoreflect.FullName, element proto.Message) {
		if m, ok := element.(*descriptorpb.DescriptorProto); ok {
			move(name, m.NestedType, slices.Concat(m.Field, m.Extension))
		}
	})
	return implicit
}

func registerFiles(files *protoregistry.Files, file protoreflect.FileDescriptor) error {
	if _, err := files.FindFileByPath(file.Path()); err == nil {
		return nil
	}
	if err := registerImports(files, file); err != nil {
		return err
	}
	return files.RegisterFile(file)
}

func registerImports(files *protoregistry.Files, file protoreflect.FileDescriptor) error {
	for i := range file.Imports().Len() {
		if err := registerFiles(files, file.Imports().Get(i).FileDescriptor); err != nil {
			return err
		}
	}
	return nil
}
