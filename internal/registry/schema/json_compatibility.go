package schema

import (
	"crypto/sha256"
	"encoding/json"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// jsonBound is a keyword that limits a value or its size.
type jsonBound struct {
	keyword  string
	name     string // the keyword as it is spelled in Confluent's names for incompatibilities
	stricter int    // the result of comparing a stricter limit with another
}

// stricterName returns Confluent's name for a limit that has become stricter.
func (b jsonBound) stricterName() string {
	if b.stricter > 0 {
		return b.name + "_INCREASED"
	}
	return b.name + "_DECREASED"
}

var jsonBounds = map[string][]jsonBound{
	"string": {{"minLength", "MIN_LENGTH", 1}, {"maxLength", "MAX_LENGTH", -1}},
	"number": {
		{"minimum", "MINIMUM", 1},
		{"maximum", "MAXIMUM", -1},
		{"exclusiveMinimum", "EXCLUSIVE_MINIMUM", 1},
		{"exclusiveMaximum", "EXCLUSIVE_MAXIMUM", -1},
	},
	"array":  {{"minItems", "MIN_ITEMS", 1}, {"maxItems", "MAX_ITEMS", -1}},
	"object": {{"minProperties", "MIN_PROPERTIES", 1}, {"maxProperties", "MAX_PROPERTIES", -1}},
}

var containsBounds = []jsonBound{{"minContains", "MIN_CONTAINS", 1}, {"maxContains", "MAX_CONTAINS", -1}}

// jsonComparison compares two schemas keyword by keyword, as Confluent does. It does not decide whether the reader
// accepts every value of the writer, so it rejects some changes that rewrite a constraint in another form.
type jsonComparison struct {
	*work
	results      pairs[*jsonNode]
	patterns     map[string]*jsonPattern
	alternatives map[*jsonNode][]jsonPart
}

func compareJSON(w *work, reader, writer *jsonNode) problems {
	c := jsonComparison{w, make(pairs[*jsonNode]), make(map[string]*jsonPattern), make(map[*jsonNode][]jsonPart)}
	return c.compare(reader, writer)
}

func (n *jsonNode) target() *jsonNode {
	if n.kind == "$ref" {
		return n.parts[0]
	}
	return n
}

func (n *jsonNode) isCombination() bool {
	return n.kind == "allOf" || n.kind == "anyOf" || n.kind == "oneOf"
}

// isConnectBytes reports whether Kafka Connect reads the value as bytes. Its converter has declared decimals both as
// strings and as numbers, and reads either.
func (n *jsonNode) isConnectBytes() bool { return n.keywords.get("connect.type") == "bytes" }

// String describes the node for a message.
func (n *jsonNode) String() string {
	switch {
	case n.integer:
		return "integer"
	case n.isCombination() && len(n.parts) <= 5:
		text := n.kind + "("
		for i, part := range n.parts {
			if i > 0 {
				text += ", "
			}
			if part = part.target(); part.isCombination() {
				text += part.kind
			} else {
				text += part.String()
			}
		}
		return text + ")"
	}
	return n.kind
}

func (c jsonComparison) compare(reader, writer *jsonNode) problems {
	reader = reader.target()
	writer = writer.target()
	if !c.spend(1) || reader.kind == anyValue || writer.kind == noValue {
		return nil
	}
	return c.results.compareOnce(c.work, reader, writer, func() problems {
		switch {
		case reader.isCombination() && writer.isCombination():
			return c.compareCombinations(reader, writer)
		case reader.isCombination() && (reader.kind != "allOf" || len(reader.parts) == 1):
			return c.compareAny(reader, writer, reader.parts, []*jsonNode{writer})
		case writer.isCombination() && (writer.kind == "allOf" || len(writer.parts) == 1):
			return c.compareAny(reader, writer, []*jsonNode{reader}, writer.parts)
		case reader.kind != writer.kind && reader.isConnectBytes() && writer.isConnectBytes():
			return nil
		case reader.kind != writer.kind:
			return newTypeProblem("TYPE_CHANGED", reader, writer)
		}
		found := c.compareBounds(jsonBounds[reader.kind], reader.keywords, writer.keywords)
		found.add(c.compareKeywords(reader, writer))
		return found
	})
}

func newTypeProblem(name string, reader, writer *jsonNode) problems {
	return problemf(name, "the type is %s in the reader schema, but %s in the writer schema", reader, writer)
}

// compareAny requires one compatible pair of parts. Otherwise it explains a pair of the same kind, if there is one.
func (c jsonComparison) compareAny(reader, writer *jsonNode, readers, writers []*jsonNode) problems {
	closest := newTypeProblem("TYPE_CHANGED", reader, writer)
	for _, r := range readers {
		for _, w := range writers {
			found := c.compare(r, w)
			if found == nil {
				return nil
			}
			if r.target().kind == w.target().kind {
				closest = found
			}
		}
	}
	return closest.withName("TYPE_CHANGED")
}

// jsonPart is a part of a combination.
type jsonPart struct {
	*jsonNode
	digest [sha256.Size]byte // of its text
}

// distinctParts returns the parts of a combination without those that are written twice.
func (c jsonComparison) distinctParts(n *jsonNode) []jsonPart {
	parts, ok := c.alternatives[n]
	if ok {
		return parts
	}
	seen := make(map[[sha256.Size]byte]bool)
	for _, part := range n.parts {
		text := part.String()
		if part.keywords != n.keywords { // Otherwise it stands for some of the keywords of n, and its kind is unique.
			text += c.formatValue(part.keywords)
		}
		if digest := sha256.Sum256([]byte(text)); !seen[digest] {
			seen[digest] = true
			parts = append(parts, jsonPart{part, digest})
		}
	}
	c.alternatives[n] = parts
	return parts
}

func (c jsonComparison) compareCombinations(reader, writer *jsonNode) problems {
	readers := c.distinctParts(reader)
	writers := c.distinctParts(writer)
	widens := reader.kind == "anyOf" || len(writers) == 1 && (len(readers) == 1 || reader.kind == "oneOf") ||
		len(readers) == 1 && writer.kind == "allOf"
	switch {
	case reader.kind != writer.kind && !widens:
		return newTypeProblem("COMBINED_TYPE_CHANGED", reader, writer)
	case len(readers) > len(writers) && reader.kind == "allOf":
		return problemf("PRODUCT_TYPE_EXTENDED", "the reader schema's %s has more constraints than the writer schema's %s", reader, writer)
	case len(readers) < len(writers) && writer.kind != "allOf":
		return problemf("SUM_TYPE_NARROWED", "the reader schema's %s has fewer alternatives than the writer schema's %s", reader, writer)
	}
	// Each part of the shorter list needs a part of its own in the other.
	shorter, longer := writers, readers
	compare := func(i, j int) problems { return c.compare(readers[j].jsonNode, writers[i].jsonNode) }
	if len(readers) < len(writers) {
		shorter, longer = readers, writers
		compare = func(i, j int) problems { return c.compare(readers[i].jsonNode, writers[j].jsonNode) }
	}
	m := matching{work: c.work, partners: make([]int, len(longer)), visited: make([]int, len(longer))}
	m.fits = func(i, j int) bool { return compare(i, j) == nil }
	// Unchanged parts are paired first, so that long lists take linear time in any order.
	positions := make(map[[sha256.Size]byte]int)
	for j, part := range longer {
		positions[part.digest] = j
	}
	c.spend(len(longer))
	var changed []int
	for i, part := range shorter {
		if j, ok := positions[part.digest]; ok && m.fits(i, j) {
			m.partners[j] = i + 1
		} else {
			changed = append(changed, i)
		}
	}
	for _, i := range changed {
		if m.assign(i, i+1) {
			continue
		}
		part := shorter[i]
		found := problemf("COMBINED_TYPE_SUBSCHEMAS_CHANGED",
			"the reader schema's %s and the writer schema's %s have no compatible counterpart for subschema %d (%s)",
			reader, writer, i+1, part.target())
		for j, other := range longer {
			if m.partners[j] == 0 && other.target().kind == part.target().kind {
				found.add(compare(i, j))
				break
			}
		}
		return found
	}
	return nil
}

// matching finds a maximum bipartite matching with augmenting paths.
type matching struct {
	*work
	fits     func(i, j int) bool
	partners []int // by j: i+1, or 0
	visited  []int // by j: the last round that tried to reassign its partner
	last     int   // the j of the last assignment
}

// assign finds a partner for i. It tries the free ones first, from the last assignment on, which suits lists in the
// same order.
func (m *matching) assign(i, round int) bool {
	defer m.leave()
	if !m.enter() {
		return false
	}
	for offset := range m.partners {
		j := (m.last + offset) % len(m.partners)
		if m.spend(1) && m.partners[j] == 0 && m.fits(i, j) {
			m.partners[j] = i + 1
			m.last = j
			return true
		}
	}
	for j, partner := range m.partners {
		if !m.spend(1) || partner == 0 || m.visited[j] == round || !m.fits(i, j) {
			continue
		}
		m.visited[j] = round
		if m.assign(partner-1, round) {
			m.partners[j] = i + 1
			return true
		}
	}
	return false
}

// numberOf returns the value of a keyword, or nil if it is not a number.
func (c jsonComparison) numberOf(keywords *object, keyword string) (json.Number, *big.Rat) {
	text, ok := keywords.get(keyword).(json.Number)
	if !ok {
		return "", nil
	}
	c.spend(len(text))
	value, _ := new(big.Rat).SetString(string(text))
	return text, value
}

func (c jsonComparison) compareBounds(bounds []jsonBound, reader, writer *object) (found problems) {
	for _, b := range bounds {
		readerText, r := c.numberOf(reader, b.keyword)
		writerText, w := c.numberOf(writer, b.keyword)
		if r != nil && w == nil {
			found.addf(b.name+"_ADDED", "the reader schema has %s %.40s, but the writer schema has none", b.keyword, readerText)
		} else if r != nil && r.Cmp(w) == b.stricter {
			found.addf(b.stricterName(),
				"%s is %.40s in the reader schema, which is stricter than %.40s in the writer schema", b.keyword, readerText, writerText)
		}
	}
	return found
}

func (c jsonComparison) compareKeywords(reader, writer *jsonNode) (found problems) {
	switch reader.kind {
	case "string":
		if pattern, ok := reader.keywords.get("pattern").(string); ok && writer.keywords.get("pattern") != pattern {
			name := "PATTERN_CHANGED"
			if writer.keywords.get("pattern") == nil {
				name = "PATTERN_ADDED"
			}
			found.addf(name, "the reader schema has the pattern %.200q, but the writer schema has another or none", pattern)
		}
	case "number":
		if reader.integer && !writer.integer {
			found = newTypeProblem("TYPE_NARROWED", reader, writer)
		}
		text, r := c.numberOf(reader.keywords, "multipleOf")
		_, w := c.numberOf(writer.keywords, "multipleOf")
		if r != nil && (w == nil || !isMultiple(w, r)) {
			found.addf(nameMultipleChange(r, w), "the reader schema requires a multiple of %.40s, but the writer schema does not", text)
		}
	case "enum":
		return c.compareValues(valueOf[[]any](reader.keywords, "enum"), valueOf[[]any](writer.keywords, "enum"))
	case "const":
		return c.compareValues([]any{reader.keywords.get("const")}, []any{writer.keywords.get("const")})
	case "not":
		if c.compare(writer.parts[0], reader.parts[0]) != nil {
			found.addf("NOT_TYPE_EXTENDED", `the reader schema's "not" excludes values that the writer schema's does not`)
		}
	case opaque:
		if ref := valueOf[string](reader.keywords, "$ref"); ref != valueOf[string](writer.keywords, "$ref") {
			found.addf(noName, "the reader schema's $ref %.200q is not resolved, and differs from the writer schema's", ref)
		}
	case "array":
		return c.compareArrays(reader, writer)
	case "object":
		found = c.compareProperties(reader.object, writer.object)
		found.add(c.compareUnlisted("properties", reader.object.unlisted, writer.object.unlisted))
		found.add(c.compareDependencies(reader.object, writer.object))
	}
	return found
}

func isMultiple(n, factor *big.Rat) bool {
	return n.Cmp(factor) == 0 || factor.Sign() != 0 && new(big.Rat).Quo(n, factor).IsInt()
}

// nameMultipleChange returns Confluent's name for an incompatible change of multipleOf. writer is nil if the writer has none.
func nameMultipleChange(reader, writer *big.Rat) string {
	switch {
	case writer == nil:
		return "MULTIPLE_OF_ADDED"
	case isMultiple(reader, writer):
		return "MULTIPLE_OF_EXPANDED"
	}
	return "MULTIPLE_OF_CHANGED"
}

// formatValue returns the same text for equal values.
func (c jsonComparison) formatValue(v any) string {
	if c.err != nil {
		return ""
	}
	text := byValue.format(v)
	c.spend(1 + len(text)/16)
	return text
}

func (c jsonComparison) compareValues(readers, writers []any) (found problems) {
	allowed := make(map[string]bool)
	for _, v := range readers {
		allowed[c.formatValue(v)] = true
	}
	var removed []any
	kept := make(map[string]bool)
	for _, v := range writers {
		if text := c.formatValue(v); allowed[text] {
			kept[text] = true
		} else if c.err == nil {
			removed = append(removed, v)
		}
	}
	name := "ENUM_ARRAY_NARROWED"
	if hasNewValues := len(allowed) > len(kept); hasNewValues {
		name = "ENUM_ARRAY_CHANGED"
	}
	for _, v := range removed {
		found.addf(name, "the writer schema allows the value %.100s, but the reader schema does not", jsonStyle{}.format(v))
	}
	return found
}

func (c jsonComparison) compareUnlisted(what string, reader, writer unlisted) problems {
	found := c.compareContent(what, reader.additional, writer.additional)
	if reader.unevaluated != nil && writer.unevaluated == nil {
		name := "UNEVALUATED_" + strings.ToUpper(what) + "_NARROWED"
		if reader.unevaluated.target().kind == noValue {
			name = "UNEVALUATED_" + strings.ToUpper(what) + "_REMOVED"
		}
		found.addf(name, "the reader schema has a schema for unevaluated %s, but the writer schema has none", what)
	} else if reader.unevaluated != nil {
		found.addAt(".", "(unevaluated "+what+")", c.compare(reader.unevaluated, writer.unevaluated))
	}
	return found
}

func (c jsonComparison) compareContent(what string, reader, writer content) (found problems) {
	switch {
	case writer.closed || reader == content{}:
	case reader.closed:
		found.addf("ADDITIONAL_"+strings.ToUpper(what)+"_REMOVED",
			"the writer schema allows additional %s, but the reader schema does not", what)
	case writer.node == nil:
		found.addf("ADDITIONAL_"+strings.ToUpper(what)+"_NARROWED",
			"the writer schema allows any additional %s, but the reader schema has a schema for them", what)
	default:
		found.addAt(".", "(additional "+what+")", c.compare(reader.node, writer.node))
	}
	return found
}

// contentFor returns what an object allows for a property that it does not list.
func (c jsonComparison) contentFor(o *jsonObject, name string) content {
	for _, p := range o.patterns {
		if !c.spend(1 + len(p.pattern)/64) {
			break
		}
		if c.patterns[p.pattern] == nil {
			c.patterns[p.pattern] = &jsonPattern{source: p.pattern}
		}
		if c.patterns[p.pattern].matches(c.work, name) {
			return content{node: p.node}
		}
	}
	if len(o.patterns) > 0 && o.allowed().node == nil { // Confluent does not consider such an object open.
		return content{closed: true}
	}
	return o.allowed()
}

// compareRemoved checks a property or item that only the writer lists.
func (c jsonComparison) compareRemoved(what string, reader content, writer *jsonNode) problems {
	if reader.node != nil {
		return c.compare(reader.node, writer).withName(strings.ToUpper(what) + "_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL")
	}
	if reader.closed && writer.target().kind != noValue {
		return problemf(strings.ToUpper(what)+"_REMOVED_FROM_CLOSED_CONTENT_MODEL",
			"the writer schema has this %s, but the reader schema lacks it and has a closed content model", what)
	}
	return nil
}

// compareAdded checks a property or item that only the reader lists. closing is the keyword that closes the content, and
// openName is Confluent's name for the addition if the writer has an open content model.
func (c jsonComparison) compareAdded(what, closing, openName string, reader *jsonNode, writer content) problems {
	if writer.node != nil {
		return c.compare(reader, writer.node).withName(strings.ToUpper(what) + "_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL")
	}
	if !writer.closed && reader.target().kind != anyValue {
		return problemf(openName, "the reader schema adds this %s, but the writer schema has an open content model, so its data may "+
			`already have a value of any type there; only a writer schema with "%s": false allows adding one`, what, closing)
	}
	return nil
}

func (c jsonComparison) compareProperties(reader, writer *jsonObject) (found problems) {
	for _, name := range sortedKeys(reader.properties) {
		c.spend(2 + len(name)/64)
		r := reader.properties[name]
		w := writer.properties[name]
		var more problems
		newlyRequired := reader.required[name] && !writer.required[name]
		requiredName := "REQUIRED_ATTRIBUTE_ADDED"
		if w != nil {
			more.add(c.compare(r, w))
		} else {
			allowed := c.contentFor(writer, name)
			more.add(c.compareAdded("property", "additionalProperties", nameOpenAddition(reader, name), r, allowed))
			requiredName = "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"
			newlyRequired = reader.required[name] && allowed != content{}
		}
		if newlyRequired && !r.hasDefault {
			more.addf(requiredName,
				"the reader schema requires the property, but the writer schema does not; make it optional or give it a default")
		}
		found.addAt(".", name, more)
	}
	for _, name := range sortedKeys(writer.properties) {
		if c.spend(2+len(name)/64) && reader.properties[name] == nil {
			found.addAt(".", name, c.compareRemoved("property", c.contentFor(reader, name), writer.properties[name]))
		}
	}
	return found
}

// nameOpenAddition returns Confluent's name for a property that the reader adds to an open content model. Older versions of
// that registry have only PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL, so every result contains that text.
func nameOpenAddition(reader *jsonObject, property string) string {
	switch {
	case !reader.required[property]:
		return "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"
	case reader.properties[property].hasDefault:
		return "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL, PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"
	}
	return "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"
}

// containsAll reports whether list has every one of names.
func containsAll(list, names []string) bool {
	sorted := slices.Sorted(slices.Values(list))
	return !slices.ContainsFunc(names, func(name string) bool {
		_, ok := slices.BinarySearch(sorted, name)
		return !ok
	})
}

func (c jsonComparison) compareDependencies(reader, writer *jsonObject) (found problems) {
	for _, name := range sortedKeys(reader.dependentNames) {
		readers := reader.dependentNames[name]
		writers, ok := writer.dependentNames[name]
		c.spend(2 + len(writers) + len(readers))
		var change string
		switch {
		case !ok:
			change = "DEPENDENCY_ARRAY_ADDED"
		case containsAll(writers, readers):
			continue
		case containsAll(readers, writers):
			change = "DEPENDENCY_ARRAY_EXTENDED"
		default:
			change = "DEPENDENCY_ARRAY_CHANGED"
		}
		found.addAt(".", name, problemf(change, "the reader schema requires other properties whenever "+
			"this property is present, but the writer schema does not require all of them"))
	}
	for _, name := range sortedKeys(reader.dependentSchemas) {
		if w := writer.dependentSchemas[name]; c.spend(2) && w == nil {
			found.addAt(".", name, problemf("DEPENDENCY_SCHEMA_ADDED",
				"the property has a dependent schema in the reader schema, but none in the writer schema"))
		} else if w != nil {
			found.addAt(".", "(dependency of "+name+")", c.compare(reader.dependentSchemas[name], w))
		}
	}
	return found
}

func (c jsonComparison) compareArrays(reader, writer *jsonNode) (found problems) {
	r := reader.array
	w := writer.array
	if r.items != nil && w.items == nil {
		found.addf("SCHEMA_ADDED", `the reader schema has a schema for all "items", but the writer schema has none`)
	} else if r.items != nil {
		found.addAt("", "[]", c.compare(r.items, w.items))
	}
	for i := 0; i < max(len(r.tuple), len(w.tuple)) && c.spend(1); i++ {
		var more problems
		switch {
		case i >= len(r.tuple):
			more = c.compareRemoved("item", r.allowed(), w.tuple[i])
		case i >= len(w.tuple):
			more = c.compareAdded("item", "additionalItems", "ITEM_ADDED_TO_OPEN_CONTENT_MODEL", r.tuple[i], w.allowed())
		default:
			more = c.compare(r.tuple[i], w.tuple[i])
		}
		found.addAt("", "["+strconv.Itoa(i)+"]", more)
	}
	found.add(c.compareUnlisted("items", r.unlisted, w.unlisted))
	found.add(c.compareBounds(containsBounds, r.contains, w.contains))
	if reader.keywords.get("uniqueItems") == true && writer.keywords.get("uniqueItems") != true {
		found.addf("UNIQUE_ITEMS_ADDED", "the reader schema requires unique items, but the writer schema does not")
	}
	return found
}
