package schema

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/parser"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/descriptorpb"
)

type (
	messageProto = descriptorpb.DescriptorProto
	fieldProto   = descriptorpb.FieldDescriptorProto
)

// protoPrinter prints a descriptor as a .proto file in Confluent's layout. Messages keep their order.
type protoPrinter struct {
	source    parser.Result // of the uninterpreted options, if any
	mapFields bool          // print map<K, V> instead of an entry message
	normalize bool          // sort imports, options, fields, values and ranges
	meaning   bool          // also sort enums and services, and spell undefined options in one way; the result is only for comparing
	// sortAllValues includes the first value of an enum, and sorts aliases by name.
	sortAllValues bool

	file   *descriptorpb.FileDescriptorProto
	out    []byte
	indent int
	gap    bool // a blank line precedes the next line, unless that opens or closes a block's body
	err    error
}

func printProto(file *descriptorpb.FileDescriptorProto, p protoPrinter) (string, error) {
	p.file = file
	if p.isEdition() {
		p.linef("edition = %q;", strings.TrimPrefix(file.GetEdition().String(), "EDITION_"))
	} else {
		p.linef("syntax = %q;", cmp.Or(file.GetSyntax(), "proto2"))
	}
	if file.GetPackage() != "" {
		p.linef("package %s;", file.GetPackage())
	}
	p.gap = true
	public := publicImports(file)
	imports := sortedIf(p.normalize, distinct(file.Dependency), identity)
	for _, name := range imports {
		if !public[name] {
			p.linef("import %s;", quoteProto(name))
		}
	}
	for _, name := range imports {
		if public[name] {
			p.linef("import public %s;", quoteProto(name))
		}
	}
	p.printOptions(file.Options)
	scope := ""
	if file.GetPackage() != "" {
		scope = "." + file.GetPackage()
	}
	p.printDeclarations(p.newScope(scope, file.MessageType, nil, file.Extension), file.EnumType)
	p.gap = true
	for _, service := range sortedIf(p.meaning, file.Service, (*descriptorpb.ServiceDescriptorProto).GetName) {
		p.printService(service)
	}
	return string(p.out), p.err
}

func identity(s string) string { return s }

// sortedIf returns list, or if enabled a copy that is stably sorted.
func sortedIf[T any, K cmp.Ordered](enabled bool, list []T, key func(T) K) []T {
	if !enabled {
		return list
	}
	return slices.SortedStableFunc(slices.Values(list), func(a, b T) int { return cmp.Compare(key(a), key(b)) })
}

func (p *protoPrinter) isEdition() bool { return p.file.GetSyntax() == "editions" }

func (p *protoPrinter) fail(err error) {
	if p.err == nil {
		p.err = err
	}
}

func (p *protoPrinter) write(text string) {
	if len(p.out)+len(text) > maxExpandedBytes {
		p.fail(errTooLarge)
	}
	if p.err == nil {
		p.out = append(p.out, text...)
	}
}

// startf starts a line.
func (p *protoPrinter) startf(format string, args ...any) {
	if p.err != nil {
		return
	}
	if p.gap && !p.isBlockEmpty() {
		p.write("\n")
	}
	p.gap = false
	p.write(strings.Repeat("  ", p.indent))
	p.write(fmt.Sprintf(format, args...))
}

func (p *protoPrinter) linef(format string, args ...any) { p.startf(format+"\n", args...) }

func (p *protoPrinter) isBlockEmpty() bool { return string(p.out[max(0, len(p.out)-2):]) == "{\n" }

// block continues a line with a body in braces.
func (p *protoPrinter) block(body func()) {
	p.write(" {\n")
	p.indent++
	body()
	p.indent--
	p.gap = false
	if p.isBlockEmpty() {
		p.out = append(p.out[:len(p.out)-1], "}\n"...)
	} else {
		p.linef("}")
	}
}

// sequence continues a line with elements in brackets, one on each line.
func (p *protoPrinter) sequence(brackets string, length int, printElement func(int)) {
	p.write(brackets[:1])
	p.indent++
	for i := range length {
		if i > 0 {
			p.write(",")
		}
		p.write("\n")
		p.startf("")
		printElement(i)
	}
	p.indent--
	if length > 0 {
		p.write("\n")
		p.startf("")
	}
	p.write(brackets[1:])
}

func (p *protoPrinter) printOption(o protoOption, separator string) {
	p.write(o.name + separator)
	p.printValue(o.value)
}

func (p *protoPrinter) printValue(value any) {
	switch v := value.(type) {
	case string:
		p.write(v)
	case []protoOption:
		p.sequence("{}", len(v), func(i int) { p.printOption(v[i], ": ") })
	case []any:
		p.sequence("[]", len(v), func(i int) { p.printValue(v[i]) })
	}
}

func (p *protoPrinter) printOptions(m optionsMessage) {
	p.gap = true
	for _, o := range p.readOptions(m) {
		p.startf("option ")
		p.printOption(o, " = ")
		p.write(";\n")
	}
	p.gap = true
}

func (p *protoPrinter) printInlineOptions(options []protoOption) {
	if len(options) == 1 {
		p.write(" [")
		p.printOption(options[0], " = ")
		p.write("]")
	} else if len(options) > 1 {
		p.write(" ")
		p.sequence("[]", len(options), func(i int) { p.printOption(options[i], " = ") })
	}
}

// protoScope is a file or a message.
type protoScope struct {
	name       string // with a leading dot
	messages   []*messageProto
	extensions []*fieldProto
	// inline has the messages that are printed as part of a map or group field.
	inline map[*fieldProto]*messageProto
}

func (p *protoPrinter) newScope(name string, messages []*messageProto, fields, extensions []*fieldProto) protoScope {
	s := protoScope{name: name, extensions: extensions, inline: make(map[*fieldProto]*messageProto)}
	remaining := make(map[string]*messageProto)
	for _, m := range messages {
		remaining[m.GetName()] = m
	}
	inlined := make(map[*messageProto]bool)
	for _, f := range slices.Concat(fields, extensions) {
		m := remaining[strings.TrimPrefix(f.GetTypeName(), name+".")]
		if m != nil && (p.isGroup(f) || p.mapFields && isMapField(f, m)) {
			s.inline[f] = m
			inlined[m] = true
			delete(remaining, m.GetName())
		}
	}
	s.messages = slices.DeleteFunc(slices.Clone(messages), func(m *messageProto) bool { return inlined[m] })
	return s
}

func (p *protoPrinter) isGroup(f *fieldProto) bool {
	return f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP && !p.isEdition()
}

// isMapField reports whether map<K, V> would declare exactly this field and entry.
func isMapField(f *fieldProto, entry *messageProto) bool {
	fields := sortedIf(true, entry.Field, (*fieldProto).GetNumber)
	return entry.GetOptions().GetMapEntry() && entry.GetName() == capitalize(camelCase(f.GetName()))+"Entry" &&
		f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED && len(fields) == 2 &&
		fields[0].GetName() == "key" && fields[0].GetNumber() == 1 && fields[1].GetName() == "value" && fields[1].GetNumber() == 2
}

func (p *protoPrinter) printDeclarations(s protoScope, enums []*descriptorpb.EnumDescriptorProto) {
	p.gap = true
	for _, m := range s.messages {
		p.startf("message %s", m.GetName())
		p.printMessageBody(s.name, m)
	}
	for _, e := range sortedIf(p.meaning, enums, (*descriptorpb.EnumDescriptorProto).GetName) {
		p.printEnum(e)
	}
	p.gap = true
	extensions := sortedIf(p.normalize, sortedIf(p.normalize, s.extensions, (*fieldProto).GetNumber), (*fieldProto).GetExtendee)
	for len(extensions) > 0 {
		extendee := extensions[0].GetExtendee()
		p.startf("extend %s", extendee)
		p.block(func() {
			for len(extensions) > 0 && extensions[0].GetExtendee() == extendee {
				p.printField(s, extensions[0])
				extensions = extensions[1:]
			}
		})
	}
}

func (p *protoPrinter) printMessageBody(parent string, m *messageProto) {
	s := p.newScope(parent+"."+m.GetName(), m.NestedType, m.Field, m.Extension)
	p.block(func() {
		for _, r := range sortedIf(p.normalize, m.ReservedRange, (*descriptorpb.DescriptorProto_ReservedRange).GetStart) {
			p.linef("reserved %s;", formatRange(r.GetStart(), r.GetEnd()-1, int32(protowire.MaxValidNumber)))
		}
		p.printReservedNames(m.ReservedName)
		p.printOptions(m.Options)
		var oneofs []int32
		members := make(map[int32][]*fieldProto)
		for _, f := range sortedIf(p.normalize, m.Field, (*fieldProto).GetNumber) {
			if !isInOneof(f) {
				p.printField(s, f)
				continue
			}
			if members[f.GetOneofIndex()] == nil {
				oneofs = append(oneofs, f.GetOneofIndex())
			}
			members[f.GetOneofIndex()] = append(members[f.GetOneofIndex()], f)
		}
		p.gap = true
		for _, i := range oneofs {
			p.startf("oneof %s", m.OneofDecl[i].GetName())
			p.block(func() {
				p.printOptions(m.OneofDecl[i].Options)
				for _, f := range members[i] {
					p.printField(s, f)
				}
			})
		}
		p.gap = true
		for _, r := range sortedIf(p.normalize, m.ExtensionRange, (*descriptorpb.DescriptorProto_ExtensionRange).GetStart) {
			p.startf("extensions %s", formatRange(r.GetStart(), r.GetEnd()-1, int32(protowire.MaxValidNumber)))
			p.printInlineOptions(p.readOptions(r.Options))
			p.write(";\n")
		}
		p.printDeclarations(s, m.EnumType)
	})
}

func isInOneof(f *fieldProto) bool { return f.OneofIndex != nil && !f.GetProto3Optional() }

func formatRange(first, last, limit int32) string {
	switch last {
	case first:
		return strconv.Itoa(int(first))
	case limit:
		return fmt.Sprintf("%d to max", first)
	}
	return fmt.Sprintf("%d to %d", first, last)
}

func (p *protoPrinter) printReservedNames(names []string) {
	for _, name := range sortedIf(p.normalize, names, identity) {
		if !p.isEdition() {
			name = quoteProto(name)
		}
		p.linef("reserved %s;", name)
	}
}

func (p *protoPrinter) printField(s protoScope, f *fieldProto) {
	label := ""
	switch {
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED:
		label = "repeated "
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REQUIRED:
		label = "required "
	case f.GetProto3Optional() || !isInOneof(f) && cmp.Or(p.file.GetSyntax(), "proto2") == "proto2":
		label = "optional "
	}
	m := s.inline[f]
	switch {
	case m == nil:
		p.startf("%s%s %s = %d", label, typeName(f), f.GetName(), f.GetNumber())
	case p.isGroup(f):
		p.startf("%sgroup %s = %d", label, m.GetName(), f.GetNumber())
	default:
		entry := sortedIf(true, m.Field, (*fieldProto).GetNumber)
		p.startf("map<%s, %s> %s = %d", typeName(entry[0]), typeName(entry[1]), f.GetName(), f.GetNumber())
	}
	p.printInlineOptions(p.readFieldOptions(f))
	if m != nil && p.isGroup(f) {
		p.printMessageBody(s.name, m)
	} else {
		p.write(";\n")
	}
}

// readFieldOptions includes the two attributes that are written like options. A JSON name that is the default is
// omitted, because only some generators put it into descriptors.
func (p *protoPrinter) readFieldOptions(f *fieldProto) []protoOption {
	options := p.readOptions(f.Options)
	if p.meaning && f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_BYTES {
		quoteDefault(options)
	}
	if f.DefaultValue != nil {
		value := f.GetDefaultValue()
		switch f.GetType() {
		case descriptorpb.FieldDescriptorProto_TYPE_STRING:
			value = quoteProto(value)
		case descriptorpb.FieldDescriptorProto_TYPE_BYTES: // escaped as in C, which differs from Go only in \'
			raw, err := strconv.Unquote(`"` + strings.NewReplacer(`\\`, `\\`, `\'`, `'`).Replace(value) + `"`)
			if err != nil {
				p.fail(fmt.Errorf("the default of field %.200q has an invalid escape", f.GetName()))
			}
			value = quoteProto(raw)
		case descriptorpb.FieldDescriptorProto_TYPE_FLOAT, descriptorpb.FieldDescriptorProto_TYPE_DOUBLE:
			if number, err := strconv.ParseFloat(value, 64); err == nil {
				value = p.formatFloat(number, 64)
			}
		}
		options = append(options, protoOption{"default", value})
	}
	if f.JsonName != nil {
		options = append(options, protoOption{"json_name", quoteProto(f.GetJsonName())})
	}
	defaultName := quoteProto(camelCase(f.GetName()))
	return p.sortOptions(slices.DeleteFunc(options, func(o protoOption) bool { return o.name == "json_name" && o.value == defaultName }))
}

// quoteDefault restores the quotes that Java omits around the default of a bytes field.
func quoteDefault(options []protoOption) {
	for i, o := range options {
		if text, ok := o.value.(string); ok && o.name == "default" && !strings.HasPrefix(text, `"`) {
			options[i].value = quoteProto(text)
		}
	}
}

func typeName(f *fieldProto) string {
	if f.GetTypeName() != "" {
		return f.GetTypeName()
	}
	return strings.ToLower(strings.TrimPrefix(f.GetType().String(), "TYPE_"))
}

func (p *protoPrinter) printEnum(e *descriptorpb.EnumDescriptorProto) {
	p.startf("enum %s", e.GetName())
	p.block(func() {
		for _, r := range sortedIf(p.normalize, e.ReservedRange, (*descriptorpb.EnumDescriptorProto_EnumReservedRange).GetStart) {
			p.linef("reserved %s;", formatRange(r.GetStart(), r.GetEnd(), math.MaxInt32))
		}
		p.printReservedNames(e.ReservedName)
		p.printOptions(e.Options)
		first := min(1, len(e.Value)) // It is the default, so it stays in place.
		if p.sortAllValues {
			first = 0
		}
		rest := sortedIf(p.sortAllValues, e.Value[first:], (*descriptorpb.EnumValueDescriptorProto).GetName)
		rest = sortedIf(p.normalize, rest, (*descriptorpb.EnumValueDescriptorProto).GetNumber)
		for _, v := range slices.Concat(e.Value[:first], rest) {
			p.startf("%s = %d", v.GetName(), v.GetNumber())
			p.printInlineOptions(p.readOptions(v.Options))
			p.write(";\n")
		}
	})
}

func (p *protoPrinter) printService(s *descriptorpb.ServiceDescriptorProto) {
	stream := map[bool]string{true: "stream "}
	p.startf("service %s", s.GetName())
	p.block(func() {
		p.printOptions(s.Options)
		for _, m := range sortedIf(p.meaning, s.Method, (*descriptorpb.MethodDescriptorProto).GetName) {
			p.startf("rpc %s(%s%s) returns (%s%s)", m.GetName(),
				stream[m.GetClientStreaming()], m.GetInputType(), stream[m.GetServerStreaming()], m.GetOutputType())
			if len(p.readOptions(m.Options)) == 0 {
				p.write(";\n")
			} else {
				p.block(func() { p.printOptions(m.Options) })
			}
		}
	})
}
