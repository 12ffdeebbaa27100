package schema

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// jsonSchema is a parsed JSON schema.
type jsonSchema struct {
	root      *jsonNode
	validator *jsonValidator
}

// jsonNode is a subschema as Confluent's comparison models it: one kind of constraint. A subschema with several, such as
// a type and an enum, is an allOf of them, and a list of types is an anyOf.
//
// The library's compiled form is not used for this. It rejects schemas that Confluent stores, and takes quadratic time.
type jsonNode struct {
	kind       string // a type other than integer, a keyword such as enum or oneOf, or one of the constants
	keywords   *object
	integer    bool
	hasDefault bool

	parts  []*jsonNode // of allOf, anyOf, oneOf, not and $ref
	object *jsonObject
	array  *jsonArray
}

const (
	anyValue = "any value"
	noValue  = "no value"
	// opaque is a $ref whose target is not available. It is compatible only with the same $ref.
	opaque = "an unresolved $ref"
)

type jsonObject struct {
	properties map[string]*jsonNode
	required   map[string]bool
	patterns   []patternProperty
	unlisted
	// The dependencies of properties.
	dependentNames   map[string][]string
	dependentSchemas map[string]*jsonNode
}

type patternProperty struct {
	pattern string
	node    *jsonNode
}

type jsonArray struct {
	items    *jsonNode // of every position, or nil
	tuple    []*jsonNode
	contains *object // has the minContains and maxContains that apply
	unlisted
}

// unlisted has the keywords for the properties or items that a subschema does not list.
type unlisted struct {
	additional  content
	unevaluated *jsonNode // or nil
}

// allowed combines the keywords. Like Confluent, it disregards what sibling subschemas evaluate.
func (u unlisted) allowed() content {
	switch {
	case u.additional != content{} || u.unevaluated == nil || u.unevaluated.kind == anyValue:
		return u.additional
	case u.unevaluated.kind == noValue:
		return content{closed: true}
	}
	return content{node: u.unevaluated}
}

// content says which properties or items are allowed beyond those that are listed. The zero value allows any.
type content struct {
	closed bool
	node   *jsonNode
}

// typeKeywords lists the keywords that constrain each type, and that imply it if there is no "type".
var typeKeywords = map[string][]string{
	"array": strings.Fields("items prefixItems additionalItems minItems maxItems uniqueItems contains unevaluatedItems"),
	"object": strings.Fields("properties required minProperties maxProperties dependencies dependentRequired " +
		"dependentSchemas patternProperties additionalProperties propertyNames unevaluatedProperties"),
	"number": strings.Fields("minimum maximum exclusiveMinimum exclusiveMaximum multipleOf"),
	"string": strings.Fields("minLength maxLength pattern format"),
}

// keywordDrafts has the first draft of the later keywords. Earlier drafts ignore them.
var keywordDrafts = map[string]int{
	"const": 6, "contains": 6, "propertyNames": 6, "if": 7, "then": 7, "else": 7,
	"dependentRequired": 2019, "dependentSchemas": 2019, "$recursiveRef": 2019, "$dynamicRef": 2020, "prefixItems": 2020,
	"unevaluatedItems": 2019, "unevaluatedProperties": 2019,
}

func parseJSON(ctx context.Context, text string, refs []Source) (*Schema, error) {
	document, err := decodeJSON(text)
	if err != nil {
		return nil, err
	}
	if !isSchema(document) {
		return nil, errors.New("a JSON schema is an object or a boolean")
	}
	l := &jsonLoader{work: work{ctx: ctx}, nodes: make(map[*object]*jsonNode), patterns: make(map[string]bool)}
	scope, err := l.indexDocuments(document, refs)
	if err != nil {
		return nil, err
	}
	root := l.load(document, scope, nil)
	l.loadTargets()
	if l.err != nil {
		return nil, l.err
	}
	invalid := l.invalid
	return &Schema{
		typ: JSON, text: jsonStyle{}.format(document), normalized: jsonStyle{sorted: true}.format(document),
		json:         &jsonSchema{root: root, validator: &jsonValidator{document: document, references: l.references}},
		validate:     func() error { return invalid },
		printMeaning: func(Form) (string, error) { return byValue.format(document), nil },
	}, nil
}

func isSchema(v any) bool {
	_, isObject := v.(*object)
	return isObject || v == true || v == false
}

// jsonLoader builds the nodes that are reachable from a schema's root. It skips what is invalid, and notes the first.
type jsonLoader struct {
	work
	jsonIndex
	nodes    map[*object]*jsonNode
	pending  []jsonTarget
	patterns map[string]bool // that are checked
	invalid  error
}

// jsonTarget is the target of a $ref. It is loaded later, so that a chain of them needs no recursion.
type jsonTarget struct {
	jsonLocation
	from *jsonNode
	ref  string
}

// jsonPath is the location of a subschema, for errors.
type jsonPath struct {
	parent *jsonPath
	name   string
}

func (p *jsonPath) child(name string) *jsonPath { return &jsonPath{p, name} }

func (p *jsonPath) String() string {
	if p == nil {
		return "#"
	}
	if p.parent == nil && strings.Contains(p.name, "#") { // a $ref
		return fmt.Sprintf("%.200s", p.name)
	}
	return fmt.Sprintf("%s/%.100s", p.parent, p.name)
}

func (l *jsonLoader) rejectIfNew(at *jsonPath, format string, args ...any) {
	if l.invalid == nil {
		l.invalid = fmt.Errorf("%s: %s", at, fmt.Sprintf(format, args...))
	}
}

var (
	anyNode = &jsonNode{kind: anyValue}
	noNode  = &jsonNode{kind: noValue}
)

func (l *jsonLoader) load(v any, scope jsonScope, at *jsonPath) *jsonNode {
	o, _ := v.(*object)
	if !isSchema(v) {
		l.rejectIfNew(at, "want a schema, which is an object or a boolean")
	}
	switch {
	case v == false:
		return noNode
	case len(o.all()) == 0 || !l.spend(10):
		return anyNode
	case l.nodes[o] != nil:
		return l.nodes[o]
	}
	r := jsonReader{l, o, l.scopeOf(o, scope), at}
	parts := r.readParts()
	n := &jsonNode{kind: "allOf", parts: parts, keywords: o}
	if len(parts) == 0 {
		n.kind = anyValue
	} else if len(parts) == 1 {
		n = parts[0]
	}
	n.hasDefault = o.has("default")
	l.nodes[o] = n
	return n
}

// loadTargets gives each $ref one part, which is not a $ref.
func (l *jsonLoader) loadTargets() {
	for i := 0; i < len(l.pending); i++ {
		t := l.pending[i]
		t.from.parts = []*jsonNode{l.load(t.value, t.scope, &jsonPath{name: t.ref})}
	}
	for _, t := range l.pending {
		var chain []*jsonNode
		end := t.from
		for end.kind == "$ref" && len(chain) <= len(l.pending) && l.spend(1) {
			chain = append(chain, end)
			end = end.parts[0]
		}
		if end.kind == "$ref" {
			l.rejectIfNew(nil, "$ref %.200q leads to a cycle of references", t.ref)
			end = anyNode
		}
		for _, n := range chain {
			n.parts[0] = end
			n.hasDefault = n.hasDefault || end.hasDefault
		}
	}
}

// jsonReader reads the keywords of one subschema.
type jsonReader struct {
	*jsonLoader
	o     *object
	scope jsonScope
	at    *jsonPath
}

func (r jsonReader) has(keyword string) bool {
	return r.o.has(keyword) && keywordDrafts[keyword] <= r.scope.draft
}

// readKeyword returns the value of a keyword, or zero if it is absent or not a T, which want describes.
func readKeyword[T any](r jsonReader, keyword, want string) (value T) {
	if !r.has(keyword) {
		return value
	}
	value, ok := r.o.get(keyword).(T)
	if !ok {
		r.rejectIfNew(r.at.child(keyword), "want %s", want)
	}
	return value
}

func (r jsonReader) newNode(kind string, parts ...*jsonNode) *jsonNode {
	return &jsonNode{kind: kind, keywords: r.o, parts: parts}
}

func (r jsonReader) readSchema(keyword string) *jsonNode {
	if !r.has(keyword) {
		return nil
	}
	return r.load(r.o.get(keyword), r.scope, r.at.child(keyword))
}

func (r jsonReader) readSchemas(keyword string) (nodes []*jsonNode) {
	for i, v := range readKeyword[[]any](r, keyword, "an array of schemas") {
		nodes = append(nodes, r.load(v, r.scope, r.at.child(keyword).child(fmt.Sprint(i))))
	}
	return nodes
}

func (r jsonReader) readParts() (parts []*jsonNode) {
	for _, keyword := range []string{"$ref", "$recursiveRef", "$dynamicRef"} {
		// The dynamic ones are compared by their static targets.
		if r.has(keyword) {
			parts = append(parts, r.readRef(keyword))
		}
	}
	if parts != nil && r.scope.draft < 2019 { // It overrides its siblings.
		return parts
	}
	if r.has("enum") {
		readKeyword[[]any](r, "enum", "an array")
		parts = append(parts, r.newNode("enum"))
	}
	if r.has("const") {
		parts = append(parts, r.newNode("const"))
	}
	for _, keyword := range []string{"allOf", "anyOf", "oneOf"} {
		if r.has(keyword) {
			parts = append(parts, r.newNode(keyword, r.readSchemas(keyword)...))
		}
	}
	if r.has("not") {
		parts = append(parts, r.newNode("not", r.readSchema("not")))
	}
	if cmp.Or(r.readSchema("if"), r.readSchema("then"), r.readSchema("else")) != nil {
		parts = append(parts, r.newNode("if"))
	}
	return append(parts, r.readTypes()...)
}

func (r jsonReader) readRef(keyword string) *jsonNode {
	ref := readKeyword[string](r, keyword, "a string")
	target, err := r.resolve(&r.work, ref, r.scope)
	if err != nil {
		if !isMetaSchema(ref) {
			r.rejectIfNew(r.at.child(keyword), "%v", err)
		}
		return r.newNode(opaque)
	}
	n := r.newNode("$ref")
	r.pending = append(r.pending, jsonTarget{target, n, ref})
	return n
}

func (r jsonReader) readTypes() (parts []*jsonNode) {
	if name, ok := r.o.get("type").(string); ok {
		return []*jsonNode{r.readType(name)}
	}
	if r.has("type") {
		names, ok := stringList(r.o.get("type"))
		if !ok {
			r.rejectIfNew(r.at.child("type"), "want a string or an array of strings")
		}
		for _, name := range distinct(names) {
			parts = append(parts, r.readType(name))
		}
		return []*jsonNode{r.newNode("anyOf", parts...)}
	}
	for _, name := range []string{"array", "object", "number", "string"} {
		if slices.ContainsFunc(typeKeywords[name], r.has) {
			parts = append(parts, r.readType(name))
		}
	}
	return parts
}

func (r jsonReader) readType(name string) *jsonNode {
	n := r.newNode(name)
	switch name {
	case "null", "boolean":
	case "string":
		r.checkPattern(readKeyword[string](r, "pattern", "a string"), "pattern")
	case "integer", "number":
		n.kind = "number"
		n.integer = name == "integer"
		readKeyword[json.Number](r, "multipleOf", "a number")
	case "array":
		n.array = r.readArray()
	case "object":
		n.object = r.readObject()
	default:
		r.rejectIfNew(r.at.child("type"), "unknown type %.200q", name)
		n.kind = anyValue
	}
	for _, b := range jsonBounds[n.kind] {
		if r.scope.draft == 4 && strings.HasPrefix(b.keyword, "exclusive") {
			readKeyword[bool](r, b.keyword, "a boolean in draft 4")
		} else {
			readKeyword[json.Number](r, b.keyword, "a number")
		}
	}
	return n
}

func (r jsonReader) checkPattern(pattern, keyword string) {
	if r.patterns[pattern] || !r.spend(len(pattern)) {
		return
	}
	r.patterns[pattern] = true
	if err := checkPatternSyntax(pattern); err != nil {
		r.rejectIfNew(r.at.child(keyword), "%.300v", err)
	}
}

func (r jsonReader) readContent(keyword string) content {
	if allowed, ok := r.o.get(keyword).(bool); ok {
		return content{closed: !allowed}
	}
	return content{node: r.readSchema(keyword)}
}

func (r jsonReader) readArray() *jsonArray {
	readKeyword[bool](r, "uniqueItems", "a boolean")
	a := &jsonArray{contains: r.readContains()}
	a.unevaluated = r.readSchema("unevaluatedItems")
	if r.has("prefixItems") {
		a.tuple = r.readSchemas("prefixItems")
		a.additional = r.readContent("items")
		return a
	}
	a.additional = r.readContent("additionalItems")
	if _, ok := r.o.get("items").([]any); ok {
		a.tuple = r.readSchemas("items")
	} else {
		a.items = r.readSchema("items")
	}
	return a
}

func (r jsonReader) readContains() *object {
	contains := r.readSchema("contains")
	switch {
	case r.scope.draft < 2019: // Confluent compares the bounds although the draft lacks them.
		return r.o
	case contains == nil:
		return nil
	case r.o.has("minContains"):
		return r.o
	}
	return &object{members: []member{{"minContains", json.Number("1")}, {"maxContains", r.o.get("maxContains")}}}
}

func (r jsonReader) readObject() *jsonObject {
	o := &jsonObject{
		properties: make(map[string]*jsonNode), required: make(map[string]bool),
		unlisted:       unlisted{r.readContent("additionalProperties"), r.readSchema("unevaluatedProperties")},
		dependentNames: make(map[string][]string), dependentSchemas: make(map[string]*jsonNode),
	}
	r.readSchema("propertyNames")
	for _, m := range readKeyword[*object](r, "properties", "an object").all() {
		o.properties[m.key] = r.load(m.value, r.scope, r.at.child("properties").child(m.key))
	}
	for _, m := range readKeyword[*object](r, "patternProperties", "an object").all() {
		r.checkPattern(m.key, "patternProperties")
		o.patterns = append(o.patterns, patternProperty{m.key, r.load(m.value, r.scope, r.at.child("patternProperties").child(m.key))})
	}
	required, ok := stringList(r.o.get("required"))
	if !ok && r.has("required") {
		r.rejectIfNew(r.at.child("required"), "want an array of strings")
	}
	for _, name := range required {
		o.required[name] = true
	}
	for _, keyword := range []string{"dependencies", "dependentRequired", "dependentSchemas"} {
		for _, m := range readKeyword[*object](r, keyword, "an object").all() {
			if names, ok := stringList(m.value); ok {
				o.dependentNames[m.key] = names
			} else {
				o.dependentSchemas[m.key] = r.load(m.value, r.scope, r.at.child(keyword).child(m.key))
			}
		}
	}
	return o
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
