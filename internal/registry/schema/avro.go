package schema

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"

	"github.com/twmb/avro"
)

// maxAvroTypes bounds the memory of the library, which takes kilobytes for each. A nullable field has three.
const maxAvroTypes = 100_000

// AvroSchema is a parsed Avro schema. Callers must not modify it.
type AvroSchema struct {
	// Root is the tree of types, including those of references. It has only the attributes that affect decoding.
	Root *avro.SchemaNode

	definitions map[*avro.SchemaNode]*avro.SchemaNode
	codec       func() (*avro.Schema, error)
	root        *avroType
	named       map[avroName]*avroType
}

// Definition returns the node that defines the named type to which n refers, or nil if n is not a reference.
func (s *AvroSchema) Definition(n *avro.SchemaNode) *avro.SchemaNode { return s.definitions[n] }

// Codec returns the schema for encoding values: the types of Root, with those defaults that are valid. It fails if the
// library rejects a default.
func (s *AvroSchema) Codec() (*avro.Schema, error) { return s.codec() }

// avroType is a type as Java models it. The library's tree cannot define identity: it loses the order of properties, and
// cannot hold the invalid attributes that registries have stored.
type avroType struct {
	kind     string // empty while a name is used but not yet defined
	name     avroName
	imported bool // defined by a reference
	doc      any  // a string or nil
	aliases  []avroName
	props    *object

	fields      []*avroField
	symbols     []string
	positions   map[string]int // of fields or symbols
	enumDefault any            // a string or nil
	size        int
	element     *avroType // of an array or map
	branches    []*avroType
}

type avroField struct {
	name         string
	typ          *avroType
	doc          any
	hasDefault   bool
	defaultValue any
	order        string // empty if ascending
	aliases      []string
	props        *object
}

type avroName struct{ namespace, simple string }

func newAvroName(name, namespace string) avroName {
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		return avroName{name[:i], name[i+1:]}
	}
	return avroName{namespace, name}
}

func (n avroName) String() string {
	if n.namespace == "" {
		return n.simple
	}
	return n.namespace + "." + n.simple
}

var (
	avroPrimitives = strings.Fields("null boolean int long float double bytes string")
	typeAttributes = strings.Fields("type name namespace doc aliases fields items values symbols size")
	enumAttributes = append(slices.Clone(typeAttributes), "default")

	fieldAttributes = strings.Fields("type name doc aliases default order")

	// stringOrComment captures a JSON string, so that a comment marker inside one is not taken for a comment.
	stringOrComment = regexp.MustCompile(`(?s)("(?:[^"\\]|\\.)*"?)|/\*.*?(?:\*/|$)|//[^\n]*`)
)

func parseAvro(ctx context.Context, text string, refs []Source) (*Schema, error) {
	r := avroResolver{named: make(map[avroName]*avroType), imported: true}
	for _, ref := range refs {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if _, err := r.resolveText(ref.Text); err != nil {
			return nil, fmt.Errorf("reference %.200q: %w", ref.Name, err)
		}
	}
	r.imported = false
	r.invalid = nil
	r.fields = nil
	root, err := r.resolveText(text)
	if err != nil {
		return nil, err
	}
	a := &AvroSchema{root: root, named: r.named, definitions: make(map[*avro.SchemaNode]*avro.SchemaNode)}
	// The library makes the remaining checks, such as for repeated fields and union branches.
	checked, err := a.compile(avroPrinter{minimal: true})
	if err != nil {
		return nil, err
	}
	a.Root = checked.Root()
	a.findDefinitions(a.Root, "", make(map[avroName]*avro.SchemaNode))
	a.codec = sync.OnceValues(func() (*avro.Schema, error) {
		return a.compile(avroPrinter{minimal: true, defaults: newDefaultChecker(true)})
	})
	s := &Schema{typ: Avro, avro: a, validate: r.validate}
	s.printMeaning = func(Form) (string, error) { return a.print(avroPrinter{sorted: true, fractions: true}) }
	if s.text, err = a.print(avroPrinter{omitImported: true}); err != nil {
		return nil, err
	}
	if s.normalized, err = a.print(avroPrinter{omitImported: true, sorted: true}); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *AvroSchema) compile(p avroPrinter) (*avro.Schema, error) {
	text, err := s.print(p)
	if err != nil {
		return nil, err
	}
	return avro.Parse(text, avro.WithLaxNames(nil)) // Registries have names that the specification rejects.
}

// findDefinitions fills s.definitions for the tree at n. named holds the types defined so far.
func (s *AvroSchema) findDefinitions(n *avro.SchemaNode, namespace string, named map[avroName]*avro.SchemaNode) {
	switch {
	case n.Name != "":
		name := newAvroName(n.Name, n.Namespace)
		named[name] = n
		for i := range n.Fields {
			s.findDefinitions(&n.Fields[i].Type, name.namespace, named)
		}
	case n.Items != nil:
		s.findDefinitions(n.Items, namespace, named)
	case n.Values != nil:
		s.findDefinitions(n.Values, namespace, named)
	case n.Branches != nil:
		for i := range n.Branches {
			s.findDefinitions(&n.Branches[i], namespace, named)
		}
	default:
		if definition := findNamed(named, n.Type, namespace); definition != nil {
			s.definitions[n] = definition
		}
	}
}

// findNamed looks a name up in the enclosing namespace, and then in the null namespace.
func findNamed[T any](named map[avroName]*T, name, namespace string) *T {
	if t := named[newAvroName(name, namespace)]; t != nil {
		return t
	}
	return named[newAvroName(name, "")]
}

// avroResolver turns JSON values into types, and resolves their names.
type avroResolver struct {
	named     map[avroName]*avroType
	imported  bool
	forward   []*avroType // used before their definitions
	types     int         // definitions and uses
	nameBytes int

	// For validate.
	fields  []*avroField
	invalid error
}

func (r *avroResolver) rejectIfNew(format string, args ...any) {
	if r.invalid == nil {
		r.invalid = fmt.Errorf(format, args...)
	}
}

func (r *avroResolver) validate() error {
	if r.invalid != nil {
		return r.invalid
	}
	c := newDefaultChecker(false)
	for _, f := range r.fields {
		if f.hasDefault && !c.accepts(f.typ, f.defaultValue) {
			if c.err != nil {
				return fmt.Errorf("the default of field %.200q: %w", f.name, c.err)
			}
			value := jsonStyle{}.format(f.defaultValue)
			return fmt.Errorf("the default of field %.200q is %.200s, which is not a valid %.200s", f.name, value, f.typ)
		}
	}
	return nil
}

func (r *avroResolver) resolveText(text string) (*avroType, error) {
	v, err := decodeJSON(text)
	if err != nil && strings.Contains(text, "/") { // Java accepts comments.
		v, err = decodeJSON(stringOrComment.ReplaceAllString(text, "$1 "))
	}
	if err != nil {
		return nil, err
	}
	r.forward = nil
	root, err := r.resolve(v, "", 0)
	if err != nil {
		return nil, err
	}
	for _, t := range r.forward {
		if t.kind == "" {
			return nil, fmt.Errorf("type %.200q is not defined in the schema or its references", t.name)
		}
	}
	return root, nil
}

// chargeName bounds the work that a long namespace adds to each name in it.
func (r *avroResolver) chargeName(namespace string) error {
	r.nameBytes += len(namespace)
	if r.nameBytes > maxExpandedBytes {
		return errTooLarge
	}
	return nil
}

func (r *avroResolver) resolve(v any, namespace string, depth int) (*avroType, error) {
	if depth > maxDepth {
		return nil, errTooDeep
	}
	r.types++
	if r.types > maxAvroTypes {
		return nil, fmt.Errorf("the schema and its references have more than %d types", maxAvroTypes)
	}
	switch v := v.(type) {
	case string:
		if slices.Contains(avroPrimitives, v) {
			return &avroType{kind: v}, nil
		}
		t := findNamed(r.named, v, namespace)
		if t == nil {
			t = &avroType{name: newAvroName(v, namespace)}
			r.named[t.name] = t
			r.forward = append(r.forward, t)
		}
		return t, r.chargeName(namespace)
	case []any:
		union := &avroType{kind: "union"}
		for _, element := range v {
			branch, err := r.resolve(element, namespace, depth+1)
			if err != nil {
				return nil, err
			}
			union.branches = append(union.branches, branch)
		}
		return union, nil
	case *object:
		return r.resolveObject(v, namespace, depth)
	}
	return nil, fmt.Errorf("want a type, which is a string, an object or an array, but found %s", jsonStyle{}.format(v))
}

func (r *avroResolver) resolveObject(o *object, namespace string, depth int) (*avroType, error) {
	kind, ok := o.get("type").(string)
	if !ok {
		return nil, fmt.Errorf(`"type" is missing or not a string in %.200s`, jsonStyle{}.format(o))
	}
	t := &avroType{kind: kind, props: customProps(o, typeAttributes)}
	switch kind {
	case "record", "error", "enum", "fixed":
		return r.define(t, o, namespace, depth)
	case "array", "map":
		if !o.has(t.elementKey()) {
			return nil, fmt.Errorf("the %s has no %q", kind, t.elementKey())
		}
		var err error
		t.element, err = r.resolve(o.get(t.elementKey()), namespace, depth+1)
		return t, err
	}
	if slices.Contains(avroPrimitives, kind) {
		return t, nil
	}
	return r.resolve(kind, namespace, depth)
}

func (t *avroType) elementKey() string {
	if t.kind == "map" {
		return "values"
	}
	return "items"
}

func customProps(o *object, standard []string) (props *object) {
	for _, m := range o.all() {
		if slices.Contains(standard, m.key) {
			continue
		}
		if props == nil {
			props = new(object)
		}
		props.set(m.key, m.value)
	}
	return props
}

// define completes a named type. A name may be defined again in the same way, as by two references.
func (r *avroResolver) define(t *avroType, o *object, namespace string, depth int) (*avroType, error) {
	if explicit, ok := o.get("namespace").(string); ok {
		namespace = explicit
	}
	t.name = newAvroName(valueOf[string](o, "name"), namespace)
	if t.name.simple == "" || slices.Contains(avroPrimitives, t.name.String()) {
		return nil, fmt.Errorf(`the %s needs a "name" that is not that of a primitive type`, t.kind)
	}
	r.checkName(t.name.simple)
	t.imported = r.imported
	t.doc = stringOrNil(o.get("doc"))
	for _, alias := range r.readAliases(o) {
		t.aliases = append(t.aliases, newAvroName(alias, t.name.namespace))
		if err := r.chargeName(t.name.namespace); err != nil {
			return nil, err
		}
	}
	if err := r.chargeName(t.name.namespace); err != nil {
		return nil, err
	}
	first := r.named[t.name]
	switch {
	case first == nil:
		first = t
		r.named[t.name] = t
	case first.kind == "":
		*first = *t
		t = first
	}
	if err := r.defineBody(t, o, depth); err != nil {
		return nil, err
	}
	if t != first && !first.isDefinedLike(t) {
		return nil, fmt.Errorf("type %.200q has two different definitions", t.name)
	}
	return first, nil
}

func (r *avroResolver) defineBody(t *avroType, o *object, depth int) error {
	t.positions = make(map[string]int)
	switch t.kind {
	case "fixed":
		size, err := strconv.ParseInt(string(valueOf[json.Number](o, "size")), 10, 32)
		if err != nil || size < 0 {
			return fmt.Errorf(`fixed %.200q needs a "size" that is a non-negative integer`, t.name)
		}
		t.size = int(size)
	case "enum":
		var ok bool
		if t.symbols, ok = stringList(o.get("symbols")); !ok {
			return fmt.Errorf(`enum %.200q needs "symbols" that are an array of strings`, t.name)
		}
		for i, symbol := range t.symbols {
			r.checkName(symbol)
			t.positions[symbol] = i
		}
		t.props = customProps(o, enumAttributes)
		t.enumDefault = stringOrNil(o.get("default"))
		if t.enumDefault != nil && !t.hasSymbol(t.enumDefault) {
			r.rejectIfNew("the default of enum %.200q is %.200q, which is not among its symbols", t.name, t.enumDefault)
		}
	default:
		fields, ok := o.get("fields").([]any)
		if !ok {
			return fmt.Errorf(`record %.200q needs "fields" that are an array`, t.name)
		}
		for i, v := range fields {
			field, _ := v.(*object)
			if valueOf[string](field, "name") == "" || !field.has("type") {
				return fmt.Errorf(`field %d of record %.200q needs a "name" and a "type"`, i+1, t.name)
			}
			f, err := r.resolveField(field, t.name.namespace, depth)
			if err != nil {
				return err
			}
			t.fields = append(t.fields, f)
			t.positions[f.name] = i
		}
	}
	return nil
}

func (r *avroResolver) resolveField(o *object, namespace string, depth int) (*avroField, error) {
	f := &avroField{
		name: valueOf[string](o, "name"), doc: stringOrNil(o.get("doc")), aliases: r.readAliases(o),
		hasDefault: o.has("default"), defaultValue: o.get("default"), props: customProps(o, fieldAttributes),
	}
	r.checkName(f.name)
	var err error
	f.typ, err = r.resolve(o.get("type"), namespace, depth+1)
	if err != nil {
		return nil, fmt.Errorf("field %.50q: %w", f.name, err)
	}
	switch order := strings.ToLower(valueOf[string](o, "order")); {
	case order == "descending" || order == "ignore":
		f.order = order
	case order != "ascending" && o.has("order"):
		r.rejectIfNew(`the order of field %.200q is not "ascending", "descending" or "ignore"`, f.name)
	}
	if text, ok := f.defaultValue.(string); ok && (f.typ.kind == "float" || f.typ.kind == "double") {
		f.defaultValue = parseQuotedDouble(text)
	}
	r.fields = append(r.fields, f)
	return f, nil
}

func (r *avroResolver) readAliases(o *object) []string {
	aliases, ok := stringList(o.get("aliases"))
	if !ok && o.has("aliases") {
		r.rejectIfNew("the aliases of %.200q are not an array of strings", valueOf[string](o, "name"))
	}
	return aliases
}

// checkName applies Java's rule, which allows all letters. Namespaces are exempt: connectors derive them from topics.
func (r *avroResolver) checkName(name string) {
	valid := name != ""
	for i, c := range name {
		valid = valid && (c == '_' || unicode.IsLetter(c) || i > 0 && unicode.IsDigit(c))
	}
	if !valid {
		r.rejectIfNew("invalid name %.200q: use letters, digits and underscores, and do not start with a digit", name)
	}
}

func stringOrNil(v any) any {
	if _, ok := v.(string); ok {
		return v
	}
	return nil
}

func stringList(v any) (list []string, ok bool) {
	elements, ok := v.([]any)
	for _, element := range elements {
		s, isString := element.(string)
		if !isString {
			return nil, false
		}
		list = append(list, s)
	}
	return list, ok
}

func (t *avroType) isNamed() bool { return t.name != avroName{} }

func (t *avroType) isRecord() bool { return t.kind == "record" || t.kind == "error" }

func (t *avroType) hasSymbol(v any) bool {
	symbol, isString := v.(string)
	_, ok := t.positions[symbol]
	return isString && ok
}

// isDefinedLike reports whether two definitions have the same encoding, given that equal names are equal types.
func (t *avroType) isDefinedLike(u *avroType) bool {
	sameField := func(f, g *avroField) bool { return f.name == g.name && isSameAvroType(f.typ, g.typ) }
	return t.kind == u.kind && t.size == u.size && slices.Equal(t.symbols, u.symbols) &&
		slices.EqualFunc(t.fields, u.fields, sameField)
}

func isSameAvroType(t, u *avroType) bool {
	if t == u || t.isNamed() || t.kind != u.kind {
		return t == u
	}
	return isSameAvroType(t.element, u.element) && slices.EqualFunc(t.branches, u.branches, isSameAvroType)
}

// String describes the type for a message.
func (t *avroType) String() string {
	switch {
	case t.isNamed():
		return fmt.Sprintf("%s %.100s", t.kind, t.name)
	case t.element != nil && t.element.branches != nil:
		return t.kind + " of unions"
	case t.element != nil:
		return t.kind + " of " + t.element.String()
	case t.kind == "union":
		var names []string
		for _, branch := range t.branches[:min(len(t.branches), 10)] {
			names = append(names, branch.String())
		}
		if len(names) < len(t.branches) {
			names = append(names, "...")
		}
		return "union [" + strings.Join(names, ", ") + "]"
	}
	return t.kind
}
