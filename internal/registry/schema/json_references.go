package schema

import (
	"fmt"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
)

// rootURL is the base of a schema that has no $id. URLs are only names: nothing is requested.
const rootURL = "registry://schemas/"

// jsonScope is what a subschema inherits.
type jsonScope struct {
	base  *url.URL
	draft int // 4, 6, 7, 2019 or 2020
}

type jsonLocation struct {
	value any
	scope jsonScope
}

// jsonIndex resolves a $ref within a schema and its references.
type jsonIndex struct {
	resources  map[string]jsonLocation // by URL, with a fragment for an anchor
	byName     map[string]jsonLocation // the references
	scopes     map[*object]jsonScope   // of the subschemas that have an $id
	references map[string]any          // the documents of references, by each URL that is known to name one
}

var jsonDrafts = map[string]int{
	"draft-04/schema": 4, "draft-06/schema": 6, "draft-07/schema": 7, "draft/2019-09/schema": 2019, "draft/2020-12/schema": 2020,
}

// declaredDraft returns the draft that a document's $schema names, or 0.
func declaredDraft(document any) int {
	o, _ := document.(*object)
	return draftOf(valueOf[string](o, "$schema"))
}

func draftOf(address string) int {
	_, name, _ := strings.Cut(address, "://json-schema.org/")
	name, _, _ = strings.Cut(name, "#")
	return jsonDrafts[name]
}

func isMetaSchema(ref string) bool { return draftOf(ref) != 0 }

// draftIn returns the draft of a document. Without a known one, it is that of the schema, or draft 7 as in Confluent.
func draftIn(document any, fallback int) int {
	if draft := declaredDraft(document); draft != 0 {
		return draft
	}
	return fallback
}

// indexDocuments returns the scope of the root.
func (l *jsonLoader) indexDocuments(root any, refs []Source) (jsonScope, error) {
	l.jsonIndex = jsonIndex{
		resources: make(map[string]jsonLocation), byName: make(map[string]jsonLocation),
		scopes: make(map[*object]jsonScope), references: make(map[string]any),
	}
	base, _ := url.Parse(rootURL) // a constant
	scope := jsonScope{base, draftIn(root, 7)}
	l.register(rootURL, jsonLocation{root, scope})
	l.indexValue(root, scope)
	rootObject, _ := root.(*object)
	base = l.scopeOf(rootObject, scope).base
	for _, ref := range refs {
		document, err := decodeJSON(ref.Text)
		if err != nil {
			return scope, fmt.Errorf("reference %.200q: %w", ref.Name, err)
		}
		address, _ := joinURL(&l.work, base, ref.Name)
		location := jsonLocation{document, jsonScope{address, draftIn(document, scope.draft)}}
		l.byName[path.Clean(strings.TrimSuffix(ref.Name, "#"))] = location
		l.references[address.String()] = document
		l.register(address.String(), location)
		l.indexValue(document, location.scope)
	}
	return scope, l.err
}

// joinURL resolves a reference against a base, and splits its fragment off. It accepts names that are not valid URLs.
func joinURL(w *work, base *url.URL, ref string) (address *url.URL, fragment string) {
	ref, fragment, _ = strings.Cut(ref, "#")
	if decoded, err := url.PathUnescape(fragment); err == nil {
		fragment = decoded
	}
	if w.err != nil || !w.spend(1+len(base.String())/4) || ref == "" {
		return base, fragment
	}
	relative, err := url.Parse(ref)
	if err != nil {
		relative = &url.URL{Path: ref}
	}
	return base.ResolveReference(relative), fragment
}

func (x *jsonIndex) register(address string, location jsonLocation) {
	if _, ok := x.resources[address]; !ok {
		x.resources[address] = location
	}
}

func (x *jsonIndex) scopeOf(o *object, inherited jsonScope) jsonScope {
	if scope, ok := x.scopes[o]; ok {
		return scope
	}
	return inherited
}

var (
	dataKeywords = []string{"const", "default", "enum", "examples"}
	mapKeywords  = []string{"$defs", "definitions", "dependencies", "dependentSchemas", "patternProperties", "properties"}
)

// indexValue registers the IDs and anchors in a value. A $ref can point below an unknown keyword too.
func (l *jsonLoader) indexValue(v any, scope jsonScope) {
	if list, ok := v.([]any); ok {
		for _, element := range list {
			l.indexValue(element, scope)
		}
	}
	o, ok := v.(*object)
	if !ok || !l.spend(1) {
		return
	}
	id := valueOf[string](o, "$id")
	if id == "" && scope.draft == 4 {
		id = valueOf[string](o, "id")
	}
	anchors := []string{valueOf[string](o, "$anchor"), valueOf[string](o, "$dynamicAnchor")}
	if id != "" {
		address, fragment := joinURL(&l.work, scope.base, id)
		scope = jsonScope{address, draftIn(o, scope.draft)}
		l.scopes[o] = scope
		l.register(address.String(), jsonLocation{o, scope})
		anchors = append(anchors, fragment)
	}
	for _, anchor := range anchors {
		if anchor != "" {
			address, _ := joinURL(&l.work, scope.base, "")
			l.register(address.String()+"#"+anchor, jsonLocation{o, scope})
		}
	}
	for _, m := range o.all() {
		if named, ok := m.value.(*object); ok && slices.Contains(mapKeywords, m.key) {
			for _, subschema := range named.all() {
				l.indexValue(subschema.value, scope)
			}
		} else if !slices.Contains(dataKeywords, m.key) {
			l.indexValue(m.value, scope)
		}
	}
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// resolve finds a document by its URL, or else by the name of a reference, and then the fragment in it.
func (x *jsonIndex) resolve(w *work, ref string, scope jsonScope) (jsonLocation, error) {
	address, fragment := joinURL(w, scope.base, ref)
	if w.err != nil {
		return jsonLocation{}, w.err
	}
	found, ok := x.resources[address.String()]
	if !ok {
		name, _, _ := strings.Cut(ref, "#")
		if found, ok = x.byName[path.Clean(name)]; !ok {
			return found, fmt.Errorf("%.200q is not among the schema's references, and files and URLs are not read", name)
		}
	}
	if address.String() != scope.base.String() {
		x.references[address.String()] = found.value
	}
	o, _ := found.value.(*object)
	found.scope = x.scopeOf(o, found.scope)
	if fragment != "" && fragment[0] != '/' {
		if found, ok = x.resources[found.scope.base.String()+"#"+fragment]; !ok {
			return found, fmt.Errorf("the anchor of %.200q is not defined", ref)
		}
		return found, nil
	}
	for _, token := range strings.Split(fragment, "/")[1:] {
		o, _ := found.value.(*object)
		list, _ := found.value.([]any)
		found.scope = x.scopeOf(o, found.scope)
		found.value = o.get(pointerEscapes.Replace(token))
		if i, err := strconv.Atoi(token); err == nil && 0 <= i && i < len(list) {
			found.value = list[i]
		}
		if found.value == nil {
			return found, fmt.Errorf("the target of %.200q does not exist", ref)
		}
	}
	return found, nil
}
