package schema

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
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
)

// ProtobufSchema is a compiled .proto file. Callers must not modify it.
type ProtobufSchema struct {
	// File lacks the services and options that do not affect encoding.
	File protoreflect.FileDescriptor
	// Types has the types of the file and its imports, for extensions and google.protobuf.Any.
	Types *dynamicpb.Types

	// implicit has the entry messages of the text's map fields, which Confluent's message indexes do not count.
	implicit map[protoreflect.FullName]bool
}

// Message returns the message that the indexes of Confluent's wire format select, or an error if there is none.
func (s *ProtobufSchema) Message(indexes []int) (protoreflect.MessageDescriptor, error) {
	var descriptor protoreflect.MessageDescriptor
	messages := s.File.Messages()
	for _, i := range indexes {
		descriptor = s.findMessage(messages, i)
		if descriptor == nil || descriptor.IsMapEntry() {
			return nil, fmt.Errorf("schema has no message at indexes %v", indexes)
		}
		messages = descriptor.Messages()
	}
	return descriptor, nil
}

func compileProtobuf(ctx context.Context, text string, refs []Source) (*ProtobufSchema, error) {
	texts := make(map[string]string)
	for _, ref := range refs {
		texts[ref.Name] = ref.Text
	}
	texts[rootFile] = text
	s := &ProtobufSchema{implicit: make(map[protoreflect.FullName]bool)}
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
	s.File = compiled[0]
	s.Types = dynamicpb.NewTypes(&files)
	return s, nil
}

func (s *ProtobufSchema) findImplicit(file parser.Result, scope protoreflect.FullName, messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		name := scope.Append(protoreflect.Name(m.GetName()))
		if _, ok := file.MessageNode(m).(*ast.SyntheticMapEntryNode); ok {
			s.implicit[name] = true
		}
		s.findImplicit(file, name, m.NestedType)
	}
}

// findMessage returns the message with an index among those that the schema declares, or nil.
func (s *ProtobufSchema) findMessage(messages protoreflect.MessageDescriptors, index int) protoreflect.MessageDescriptor {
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
