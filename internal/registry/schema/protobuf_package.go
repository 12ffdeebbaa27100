package schema

import (
	"errors"
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Java accepts a package such as shop-db.public.2024_sales, which Debezium derives from a topic. Go's parser and
// descriptor checks do not, so they get the name with these escapes. The linker accepts any name.
const (
	hyphenEscape = "_ESCAPED_HYPHEN_"
	digitEscape  = "_ESCAPED_DIGIT_"
)

var nameUnescaper = strings.NewReplacer(hyphenEscape, "-", digitEscape, "")

// escapeName turns each part of a dotted name into an identifier.
func escapeName(name string) string {
	parts := strings.Split(strings.ReplaceAll(name, "-", hyphenEscape), ".")
	for i, part := range parts {
		if part != "" && '0' <= part[0] && part[0] <= '9' {
			parts[i] = digitEscape + part
		}
	}
	return strings.Join(parts, ".")
}

// escapePackages escapes the package of a .proto file, and the qualifier of each name in it.
func escapePackages(text string) string {
	var out strings.Builder
	previous := ""
	for text != "" {
		rest := strings.TrimLeftFunc(text, func(c rune) bool { return isWordCharacter(c) || c == '.' || c == '-' })
		word := text[:len(text)-len(rest)]
		if word == "" {
			rest = skipToken(text)
			out.WriteString(text[:len(text)-len(rest)])
			if text[0] > ' ' && text[0] != '/' { // neither white space nor a comment
				previous = ""
			}
		} else {
			out.WriteString(escapeWord(previous, word))
			previous = word
		}
		text = rest
	}
	return out.String()
}

// floatWord matches a number with a decimal point, up to a plus sign in its exponent.
var floatWord = regexp.MustCompile(`^-?\d*\.\d*([eE]-?\d*)?$`)

func escapeWord(previous, word string) string {
	if previous == "package" {
		return escapeName(word)
	}
	end := strings.LastIndexByte(word, '.')
	if end < 0 || floatWord.MatchString(word) {
		return word
	}
	return escapeName(word[:end]) + word[end:]
}

// replaceNames applies replace to a file's package, and to each name that a package may qualify.
func replaceNames(file *descriptorpb.FileDescriptorProto, replace func(string) string) {
	names := []*string{file.Package}
	forEachElement(file, func(_ protoreflect.FullName, element proto.Message) {
		switch e := element.(type) {
		case *fieldProto:
			names = append(names, e.TypeName, e.Extendee)
		case *descriptorpb.MethodDescriptorProto:
			names = append(names, e.InputType, e.OutputType)
		}
	})
	forEachOptions(file, func(options optionsMessage) {
		for _, o := range options.GetUninterpretedOption() {
			for _, part := range o.Name {
				names = append(names, part.NamePart)
			}
		}
	})
	for _, name := range names {
		if name != nil {
			*name = replace(*name)
		}
	}
}

// loadDescriptor checks a descriptor as a client would, apart from its package. It leaves unknown types to the linker.
func loadDescriptor(file *descriptorpb.FileDescriptorProto, imports protodesc.Resolver) (protoreflect.FileDescriptor, error) {
	escaped := proto.CloneOf(file)
	replaceNames(escaped, escapeName)
	loaded, err := protodesc.FileOptions{AllowUnresolvable: true}.New(escaped, imports)
	if err != nil {
		return nil, errors.New(nameUnescaper.Replace(err.Error()))
	}
	return loaded, nil
}
