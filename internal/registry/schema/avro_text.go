package schema

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
)

// avroPrinter prints a schema with the attributes in Java's order. A named type is defined where it first occurs.
type avroPrinter struct {
	omitImported bool            // refer to the types of references by name
	sorted       bool            // properties and aliases
	fractions    bool            // print numbers by their value, which is not JSON
	minimal      bool            // only the attributes that affect decoding
	defaults     *defaultChecker // with minimal, also the defaults that it accepts

	named   map[avroName]*avroType
	defined map[*avroType]bool
	out     []byte
	err     error
}

func (s *AvroSchema) print(p avroPrinter) (string, error) {
	p.named = s.named
	p.defined = make(map[*avroType]bool)
	p.printType(s.root, "", 0)
	return string(p.out), p.err
}

func (p *avroPrinter) printType(t *avroType, namespace string, depth int) {
	switch {
	case depth > maxDepth:
		p.err = errTooDeep
	case len(p.out) > maxExpandedBytes:
		p.err = errTooLarge
	}
	props := t.props
	if p.minimal {
		props = t.decodingProps()
	}
	if p.fractions && t.decodingProps() != nil { // A decimal is valid with the scale 2, but not with 2.0.
		p.out = append(p.out, "valid"...)
	}
	switch {
	case p.err != nil:
	case p.defined[t] || t.imported && p.omitImported:
		p.out = appendString(p.out, p.referenceTo(t, namespace))
	case t.kind == "union":
		p.printList(len(t.branches), func(i int) { p.printType(t.branches[i], namespace, depth+1) })
	case props == nil && slices.Contains(avroPrimitives, t.kind):
		p.out = appendString(p.out, t.kind)
	default:
		p.out = append(p.out, '{')
		p.printMember("type", t.kind)
		if t.isNamed() {
			p.printDefinition(t, namespace, depth)
		} else if t.element != nil {
			p.out = appendKey(p.out, t.elementKey())
			p.printType(t.element, namespace, depth+1)
		}
		p.out = p.style().appendMembers(p.out, props.all())
		var aliases []string
		for _, alias := range t.aliases {
			if alias.namespace == t.name.namespace {
				aliases = append(aliases, alias.simple)
			} else {
				aliases = append(aliases, alias.namespace+"."+alias.simple)
			}
		}
		p.printAliases(aliases)
		p.out = append(p.out, '}')
	}
}

var avroKinds = append(strings.Fields("record error enum fixed array map union"), avroPrimitives...)

// referenceTo returns the shortest name that resolves to t.
func (p *avroPrinter) referenceTo(t *avroType, namespace string) string {
	if t.name.namespace == namespace && !slices.Contains(avroKinds, t.name.simple) {
		return t.name.simple
	}
	if t.name.namespace == "" && findNamed(p.named, t.name.simple, namespace) != t {
		return "." + t.name.simple
	}
	return t.name.String()
}

func (p *avroPrinter) printDefinition(t *avroType, namespace string, depth int) {
	p.defined[t] = true
	p.printMember("name", t.name.simple)
	if t.name.namespace != namespace {
		p.printMember("namespace", t.name.namespace)
	}
	p.printOptional("doc", t.doc)
	switch t.kind {
	case "fixed":
		p.printMember("size", json.Number(strconv.Itoa(t.size)))
	case "enum":
		p.printStrings("symbols", t.symbols)
		p.printOptional("default", t.enumDefault)
	default:
		p.out = appendKey(p.out, "fields")
		p.printList(len(t.fields), func(i int) { p.printField(t.fields[i], t.name.namespace, depth) })
	}
}

func (p *avroPrinter) printField(f *avroField, namespace string, depth int) {
	p.out = append(p.out, '{')
	p.printMember("name", f.name)
	p.out = appendKey(p.out, "type")
	p.printType(f.typ, namespace, depth+1)
	p.printOptional("doc", f.doc)
	if f.hasDefault && (!p.minimal || p.defaults != nil && p.defaults.accepts(f.typ, f.defaultValue)) {
		p.printMember("default", f.defaultValue)
	}
	if f.order != "" {
		p.printOptional("order", f.order)
	}
	p.printAliases(f.aliases)
	if !p.minimal {
		p.out = p.style().appendMembers(p.out, f.props.all())
	}
	p.out = append(p.out, '}')
}

func (p *avroPrinter) style() jsonStyle { return jsonStyle{sorted: p.sorted, number: p.formatNumber} }

func (p *avroPrinter) formatNumber(n json.Number) string {
	text := formatAvroNumber(n)
	if p.fractions && text != "-0.0" { // another double than 0.0
		return formatFraction(json.Number(text))
	}
	return text
}

func (p *avroPrinter) printMember(key string, v any) {
	p.out = p.style().append(appendKey(p.out, key), v)
}

// printOptional prints an attribute that does not affect decoding, unless it is nil.
func (p *avroPrinter) printOptional(key string, v any) {
	if v != nil && !p.minimal {
		p.printMember(key, v)
	}
}

func (p *avroPrinter) printAliases(aliases []string) {
	if p.sorted {
		aliases = slices.Sorted(slices.Values(aliases))
	}
	if len(aliases) > 0 && !p.minimal {
		p.printStrings("aliases", distinct(aliases))
	}
}

func (p *avroPrinter) printStrings(key string, list []string) {
	p.out = appendKey(p.out, key)
	p.printList(len(list), func(i int) { p.out = appendString(p.out, list[i]) })
}

func (p *avroPrinter) printList(length int, printElement func(int)) {
	p.out = append(p.out, '[')
	for i := range length {
		if i > 0 {
			p.out = append(p.out, ',')
		}
		printElement(i)
	}
	p.out = append(p.out, ']')
}

// distinct returns the first occurrence of each string.
func distinct(list []string) []string {
	seen := make(map[string]bool)
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool {
		repeated := seen[s]
		seen[s] = true
		return repeated
	})
}

// decodingProps returns the logical type if it changes how a value is shown. The specification treats an invalid one as
// its underlying type.
func (t *avroType) decodingProps() *object {
	switch logical := t.props.get("logicalType"); {
	case logical == "uuid":
		return &object{members: []member{{"logicalType", logical}}}
	case logical != "decimal" || t.kind != "bytes" && t.kind != "fixed":
		return nil
	}
	scaleText := json.Number("0")
	if t.props.get("scale") != nil {
		scaleText = valueOf[json.Number](t.props, "scale")
	}
	precisionText := valueOf[json.Number](t.props, "precision")
	precision, _ := precisionText.Int64()
	scale, err := scaleText.Int64()
	tooPrecise := precision > math.MaxInt32 || t.kind == "fixed" && float64(precision) > float64(8*t.size-1)*math.Log10(2)
	if err != nil || precision <= 0 || scale < 0 || scale > precision || tooPrecise {
		return nil
	}
	return &object{members: []member{{"logicalType", "decimal"}, {"precision", precisionText}, {"scale", scaleText}}}
}
