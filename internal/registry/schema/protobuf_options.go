package schema

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// optionLevel says which options of a file are linked. Confluent's parser resolves neither options nor services, so
// registered schemas have some that protoc would reject.
type optionLevel int

const (
	allOptions optionLevel = iota
	standardOptions
	encodingOptions // and no services
)

// encodingOptionNames lacks packed, because both encodings are always accepted, and default, which is never written.
var encodingOptionNames = []string{"allow_alias", "features", "map_entry", "message_set_wire_format"}

func (level optionLevel) excludes(o *descriptorpb.UninterpretedOption) bool {
	if len(o.Name) == 0 || slices.ContainsFunc(o.Name, (*descriptorpb.UninterpretedOption_NamePart).GetIsExtension) {
		return level != allOptions
	}
	return level == encodingOptions && !slices.Contains(encodingOptionNames, o.Name[0].GetNamePart())
}

// optionsMessage is any of FileOptions, FieldOptions and so on.
type optionsMessage interface {
	proto.Message
	GetUninterpretedOption() []*descriptorpb.UninterpretedOption
}

// forEachOptions visits the options of a file and of all that it declares.
func forEachOptions(file *descriptorpb.FileDescriptorProto, visit func(optionsMessage)) {
	visitElement := func(element proto.Message) {
		m := element.ProtoReflect()
		if field := m.Descriptor().Fields().ByName("options"); m.Has(field) {
			visit(m.Mutable(field).Message().Interface().(optionsMessage))
		}
	}
	visitElement(file)
	forEachElement(file, func(_ protoreflect.FullName, element proto.Message) {
		visitElement(element)
		if m, ok := element.(*descriptorpb.DescriptorProto); ok {
			for _, extensions := range m.ExtensionRange {
				visitElement(extensions)
			}
		}
	})
}

// simplifyFile removes what the level excludes, and adapts the rest to the linker.
func simplifyFile(file *descriptorpb.FileDescriptorProto, level optionLevel) {
	if level == encodingOptions {
		file.Service = nil
	}
	forEachOptions(file, func(options optionsMessage) { simplifyOptions(options, level) })
	forEachElement(file, func(_ protoreflect.FullName, element proto.Message) {
		if f, ok := element.(*fieldProto); ok && f.JsonName == nil { // The linker requires one, and generated descriptors omit it.
			f.JsonName = new(camelCase(f.GetName()))
		}
	})
}

func simplifyOptions(m optionsMessage, level optionLevel) {
	options := m.ProtoReflect()
	list := options.Mutable(options.Descriptor().Fields().ByName("uninterpreted_option")).List()
	written := slices.Clone(m.GetUninterpretedOption())
	list.Truncate(0)
	for _, o := range slices.DeleteFunc(written, level.excludes) {
		if o.AggregateValue != nil {
			o.AggregateValue = new(joinSigns(o.GetAggregateValue()))
		}
		list.Append(protoreflect.ValueOfMessage(o.ProtoReflect()))
	}
}

// joinSigns removes the space that the parser puts into -inf in a message literal, and that the linker then rejects.
func joinSigns(literal string) string {
	var out strings.Builder
	for literal != "" {
		rest := skipToken(literal)
		out.WriteString(literal[:len(literal)-len(rest)])
		if literal[0] == '-' {
			rest = strings.TrimLeft(rest, " ")
		}
		literal = rest
	}
	return out.String()
}

// camelCase returns the default JSON name of a field.
func camelCase(name string) string {
	words := strings.Split(name, "_")
	for i := 1; i < len(words); i++ {
		words[i] = capitalize(words[i])
	}
	return strings.Join(words, "")
}

func capitalize(word string) string {
	n := min(1, len(word))
	return strings.ToUpper(word[:n]) + word[n:]
}

// protoOption is an option, or a field of a message that is an option's value.
type protoOption struct {
	name  string
	value any // the text of a scalar, []protoOption for a message, or []any for a list
}

// readOptions returns the interpreted and the uninterpreted options of an element.
func (p *protoPrinter) readOptions(m optionsMessage) (options []protoOption) {
	for _, f := range setFields(m.ProtoReflect()) {
		name := string(f.Name())
		if f.IsExtension() {
			name = "(" + p.extensionName(f) + ")"
		} else if name == "uninterpreted_option" {
			continue
		}
		value := p.readField(f, m.ProtoReflect().Get(f))
		for _, element := range elementsOf(value) { // Only a message's value can have a list.
			options = append(options, protoOption{name, element})
		}
	}
	for _, o := range m.GetUninterpretedOption() {
		if p.source == nil {
			p.fail(fmt.Errorf("the descriptor has an uninterpreted option: %.200s", o))
			break
		}
		var parts []string
		for _, part := range o.Name {
			if part.GetIsExtension() {
				parts = append(parts, "("+part.GetNamePart()+")")
			} else {
				parts = append(parts, part.GetNamePart())
			}
		}
		options = append(options, protoOption{strings.Join(parts, "."), p.readLiteral(p.source.OptionNode(o).GetValue())})
	}
	if p.meaning {
		options = flattenOptions(nil, "", options)
	}
	return p.sortOptions(options)
}

func (p *protoPrinter) sortOptions(options []protoOption) []protoOption {
	return sortedIf(p.normalize, options, func(o protoOption) string { return o.name })
}

// flattenOptions lists the fields of a message and the elements of a list one by one, so that a = {b: [1, 2]} becomes
// a.b = 1, a.b = 2. The messages of a repeated option stay apart. It needs no definitions of the options.
func flattenOptions(flat []protoOption, prefix string, options []protoOption) []protoOption {
	values := make(map[string][]any)
	for _, o := range options {
		name := strings.ReplaceAll(o.name, "(.", "(") // Java drops the dot.
		values[name] = append(values[name], elementsOf(o.value)...)
	}
	for _, name := range sortedKeys(values) {
		path := prefix + name
		for _, value := range values[name] {
			fields, _ := value.([]protoOption)
			switch {
			case len(fields) == 0:
				flat = append(flat, protoOption{path, value})
			case len(values[name]) == 1 && len(path) < maxOptionPathBytes:
				flat = flattenOptions(flat, path+".", fields)
			default:
				flat = append(flat, protoOption{path, flattenOptions(nil, "", fields)})
			}
		}
	}
	return flat
}

// maxOptionPathBytes bounds what flattenOptions adds to each value.
const maxOptionPathBytes = 128

// elementsOf returns the elements of a list, or else the value itself.
func elementsOf(value any) []any {
	if list, ok := value.([]any); ok {
		return list
	}
	return []any{value}
}

// extensionName returns a full name, with a leading dot if a part of the file's package would hide it.
func (p *protoPrinter) extensionName(f protoreflect.FieldDescriptor) string {
	first, _, _ := strings.Cut(string(f.FullName()), ".")
	if strings.Contains(p.file.GetPackage()+".", "."+first+".") {
		return "." + string(f.FullName())
	}
	return string(f.FullName())
}

// setFields returns the populated fields in the order of their declarations, and then the extensions by name.
func setFields(m protoreflect.Message) (fields []protoreflect.FieldDescriptor) {
	m.Range(func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		fields = append(fields, f)
		return true
	})
	position := func(f protoreflect.FieldDescriptor) int {
		if f.IsExtension() {
			return math.MaxInt
		}
		return f.Index()
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int {
		return cmp.Or(cmp.Compare(position(a), position(b)), cmp.Compare(a.FullName(), b.FullName()))
	})
	return fields
}

func (p *protoPrinter) readField(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	var list []any
	switch {
	case f.IsList():
		for i := range v.List().Len() {
			list = append(list, p.readValue(f, v.List().Get(i)))
		}
	case f.IsMap():
		var keys []protoreflect.MapKey
		for key := range v.Map().Range {
			keys = append(keys, key)
		}
		for _, key := range sortedIf(true, keys, protoreflect.MapKey.String) {
			list = append(list, []protoOption{
				{"key", p.readValue(f.MapKey(), key.Value())}, {"value", p.readValue(f.MapValue(), v.Map().Get(key))},
			})
		}
	default:
		return p.readValue(f, v)
	}
	return list
}

func (p *protoPrinter) readValue(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch value := v.Interface().(type) {
	case protoreflect.Message:
		var fields []protoOption
		for _, field := range setFields(value) {
			name := field.TextName()
			if field.IsExtension() {
				name = "[" + string(field.FullName()) + "]"
			}
			fields = append(fields, protoOption{name, p.readField(field, value.Get(field))})
		}
		return p.sortOptions(fields)
	case protoreflect.EnumNumber:
		if named := f.Enum().Values().ByNumber(value); named != nil {
			return string(named.Name())
		}
	case string:
		return quoteProto(value)
	case []byte:
		return quoteProto(string(value))
	case float32:
		return p.formatFloat(float64(value), 32)
	case float64:
		return p.formatFloat(value, 64)
	}
	return v.String()
}

func (p *protoPrinter) readLiteral(node ast.ValueNode) any {
	switch value := node.Value().(type) {
	case []*ast.MessageFieldNode:
		var fields []protoOption
		for _, f := range value {
			fields = append(fields, protoOption{f.Name.Value(), p.readLiteral(f.Val)})
		}
		return p.sortOptions(fields)
	case []ast.ValueNode:
		var list []any
		for _, element := range value {
			list = append(list, p.readLiteral(element))
		}
		return list
	case string:
		return quoteProto(value)
	case float64:
		return p.formatFloat(value, 64)
	default:
		return fmt.Sprint(value)
	}
}

func (p *protoPrinter) formatFloat(f float64, bits int) string {
	switch {
	case f == 0 && math.Signbit(f):
		return "-0.0" // -0 is an integer
	case p.meaning && f == math.Trunc(f) && math.Abs(f) < math.MaxUint64:
		return strconv.FormatFloat(f, 'f', -1, bits) // like the equal integer
	}
	text := strings.ToLower(strconv.FormatFloat(f, 'g', -1, bits))
	return strings.Replace(text, "+", "", 1) // which Java's parser rejects, also in an exponent
}

func quoteProto(s string) string {
	out := []byte{'"'}
	isText := utf8.ValidString(s)
	for _, c := range []byte(s) {
		if i := strings.IndexByte("\"\\\n\r\t", c); i >= 0 {
			out = append(out, '\\', `"\nrt`[i])
		} else if c < ' ' || c >= utf8.RuneSelf && !isText {
			out = fmt.Appendf(out, `\%03o`, c)
		} else {
			out = append(out, c)
		}
	}
	return string(append(out, '"'))
}
