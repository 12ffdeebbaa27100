package schema

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Limits on a .proto file. The compiler cannot be interrupted, and its work grows with the square of some sizes.
const (
	maxTokens    = 500_000 // a field takes five
	maxMembers   = 20_000  // fields of a message, values of an enum
	maxImports   = 1000
	maxNameBytes = 1024 // of a full name
	maxNameParts = 64
)

// decodeDescriptor decodes a base64 FileDescriptorProto, which is what some clients register. ok is false if the text
// is not base64.
func decodeDescriptor(text string) (file *descriptorpb.FileDescriptorProto, ok bool, err error) {
	raw, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, false, nil
	}
	file = new(descriptorpb.FileDescriptorProto)
	if err := (proto.UnmarshalOptions{RecursionLimit: maxDepth}).Unmarshal(raw, file); err != nil {
		return nil, true, fmt.Errorf("the schema is neither a .proto file nor a base64 FileDescriptorProto: %w", err)
	}
	file.SourceCodeInfo = nil
	return file, true, checkSizes(file)
}

// parseProtoText parses a .proto file. Type names and options stay as they are written.
func parseProtoText(name, text string) (parser.Result, error) {
	if err := checkTokens(text); err != nil {
		return nil, err
	}
	handler := reporter.NewHandler(nil)
	escaped := escapePackages(text)
	tree, err := parser.Parse(name, strings.NewReader(escaped), handler)
	if err != nil {
		return nil, err
	}
	// Confluent's registry prints maps as messages with the map_entry option, which validation would reject.
	parsed, err := parser.ResultFromAST(tree, false, handler)
	if err != nil {
		return nil, err
	}
	if err := checkSizes(parsed.FileDescriptorProto()); err != nil {
		return nil, err
	}
	if escaped != text {
		replaceNames(parsed.FileDescriptorProto(), nameUnescaper.Replace)
	}
	return parsed, nil
}

// checkTokens bounds the parser's memory and recursion.
func checkTokens(text string) error {
	var tokens, depth int
	for text != "" {
		switch text[0] {
		case '{', '[', '<':
			depth++
		case '}', ']', '>':
			depth--
		}
		if text[0] > ' ' {
			tokens++
		}
		if depth > maxDepth {
			return fmt.Errorf("blocks are nested more than %d levels deep", maxDepth)
		}
		if tokens > maxTokens {
			return fmt.Errorf("the schema has more than %d tokens", maxTokens)
		}
		text = skipToken(text)
	}
	return nil
}

// skipToken removes a comment, a string, a word or one other byte.
func skipToken(text string) (rest string) {
	switch {
	case strings.HasPrefix(text, "//"):
		_, rest, _ = strings.Cut(text, "\n")
	case strings.HasPrefix(text, "/*"):
		_, rest, _ = strings.Cut(text[2:], "*/")
	case text[0] == '"' || text[0] == '\'':
		for i := 1; i < len(text); i++ {
			if text[i] == text[0] || text[i] == '\n' {
				return text[i+1:]
			}
			if text[i] == '\\' {
				i++
			}
		}
	case isWordCharacter(rune(text[0])):
		rest = strings.TrimLeftFunc(text, isWordCharacter)
	default:
		rest = text[1:]
	}
	return rest
}

func isWordCharacter(c rune) bool {
	return c == '_' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}

func checkSizes(file *descriptorpb.FileDescriptorProto) error {
	if len(file.Dependency) > maxImports {
		return fmt.Errorf("the schema has more than %d imports", maxImports)
	}
	var elements, nameBytes int
	check := func(name protoreflect.FullName, element proto.Message) error {
		members := 0
		switch e := element.(type) {
		case *descriptorpb.DescriptorProto:
			members = max(len(e.Field), len(e.OneofDecl), len(e.ExtensionRange), len(e.ReservedRange))
		case *descriptorpb.EnumDescriptorProto:
			members = max(len(e.Value), len(e.ReservedRange))
		}
		elements++
		nameBytes += len(name)
		switch {
		case members > maxMembers:
			return fmt.Errorf("%.200q has more than %d fields, values or ranges", name, maxMembers)
		case len(name) > maxNameBytes || strings.Count(string(name), ".") >= maxNameParts:
			return fmt.Errorf("the name %.200q has more than %d bytes or %d parts", name, maxNameBytes, maxNameParts)
		case elements > maxTokens/4:
			return fmt.Errorf("the schema has more than %d declarations", maxTokens/4)
		case nameBytes > maxExpandedBytes:
			return errTooLarge
		}
		return nil
	}
	if err := check(protoreflect.FullName(file.GetPackage()), file); err != nil {
		return err
	}
	err := walk.DescriptorProtos(file, check)
	if err != nil {
		return err
	}
	forEachOptions(file, func(options optionsMessage) {
		for _, o := range options.GetUninterpretedOption() {
			if len(o.Name) > maxNameParts {
				err = fmt.Errorf("the name of an option has more than %d parts", maxNameParts)
			}
		}
	})
	return err
}
