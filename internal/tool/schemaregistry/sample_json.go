package schemaregistry

import (
	"cmp"
	"math"
	"net/url"
	"path"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/travisjeffery/jocko/internal/registry/schema"
)

// jsonNode is the text of a subschema, and of the document in which its $ref is resolved.
type jsonNode struct{ text, document string }

// jsonShape merges the subschemas that apply to one value. It ignores conditions and negations, so a value that has the
// shape must still be validated.
type jsonShape struct {
	keywords   map[string]gjson.Result // the first of each
	names      []string                // of the properties, in the schema's order
	properties map[string]jsonNode
	required   map[string]bool
	tuple      []jsonNode
	items      jsonNode
	branches   int // of the largest oneOf or anyOf
}

func (s *sampler) sampleJSON(sources []schema.Source, n jsonNode) string {
	return s.visit(n, func() string {
		fallback := ""
		for branch, branches := 0, 1; branch < branches; branch++ {
			shape := &jsonShape{keywords: map[string]gjson.Result{}, properties: map[string]jsonNode{}, required: map[string]bool{}}
			value := ""
			if s.mergeShape(sources, shape, n, branch, 0) {
				value = s.sampleShape(sources, shape)
			}
			if value != "" && value != "null" {
				return value
			}
			if value == "null" || slices.Contains(shape.listTypes(), "null") {
				fallback = "null"
			}
			if fallback != "" && !s.wantsOptional() {
				break
			}
			branches = shape.branches
		}
		return fallback
	})
}

// mergeShape adds a subschema to shape, with one branch of each choice. It returns false if that allows no value.
func (s *sampler) mergeShape(sources []schema.Source, shape *jsonShape, n jsonNode, branch, depth int) bool {
	s.work += workPerValue + len(n.text)
	if s.work > maxSampleWork || depth > maxSampleDepth || n.text == "false" {
		return false
	}
	var parts []jsonNode
	for key, value := range gjson.Parse(n.text).ForEach {
		if _, ok := shape.keywords[key.Str]; !ok {
			shape.keywords[key.Str] = value
		}
		var children []jsonNode
		for _, child := range value.Array() {
			children = append(children, jsonNode{child.Raw, n.document})
		}
		switch key.Str {
		case "$ref":
			target := resolveRef(sources, n.document, value.Str)
			s.work += len(target.document) / 16 // a search is much faster than parsing
			parts = append(parts, target)
		case "allOf":
			parts = append(parts, children...)
		case "oneOf", "anyOf":
			if len(children) > 0 {
				parts = append(parts, children[branch%len(children)])
			}
			shape.branches = max(shape.branches, len(children))
		case "properties":
			for name, property := range value.ForEach {
				if _, ok := shape.properties[name.Str]; !ok {
					shape.names = append(shape.names, name.Str)
				}
				shape.properties[name.Str] = jsonNode{property.Raw, n.document}
			}
		case "required":
			for _, name := range value.Array() {
				shape.required[name.Str] = name.Type == gjson.String
			}
		case "items", "prefixItems":
			if value.IsArray() {
				shape.tuple = children
			} else {
				shape.items = jsonNode{value.Raw, n.document}
			}
		}
	}
	for _, part := range parts {
		if !s.mergeShape(sources, shape, part, branch, depth+1) {
			return false
		}
	}
	return true
}

// resolveRef returns the target of a $ref, or the schema false if it finds none.
func resolveRef(sources []schema.Source, document, ref string) jsonNode {
	name, fragment, _ := strings.Cut(ref, "#")
	i := slices.IndexFunc(sources, func(s schema.Source) bool { return s.Name == name || s.Name == ref })
	if i < 0 { // one of the two may be relative to an $id
		i = slices.IndexFunc(sources, func(s schema.Source) bool { return path.Base(s.Name) == path.Base(name) })
	}
	if i >= 0 {
		document = sources[i].Text
	}
	if fragment == "" {
		return jsonNode{document, document}
	}
	pointer, _ := url.PathUnescape(fragment) // an invalid one finds nothing
	var steps []string
	for step := range strings.SplitSeq(strings.TrimPrefix(pointer, "/"), "/") {
		steps = append(steps, gjson.Escape(pointerEscapes.Replace(step)))
	}
	return jsonNode{cmp.Or(gjson.Get(document, strings.Join(steps, ".")).Raw, "false"), document}
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

func (shape *jsonShape) listTypes() (types []string) {
	for _, t := range shape.keywords["type"].Array() {
		types = append(types, t.Str)
	}
	return types
}

func (s *sampler) sampleShape(sources []schema.Source, shape *jsonShape) string {
	k := shape.keywords
	given := cmp.Or(k["const"].Raw, k["enum"].Get("0").Raw)
	if s.wantsOptional() { // these need not be valid, so the last attempt ignores them
		given = cmp.Or(given, k["examples"].Get("0").Raw, k["default"].Raw)
	}
	types := shape.listTypes()
	switch {
	case given != "":
		compact, _ := CompactJSON([]byte(given)) // empty on error
		return string(compact)
	case slices.Contains(types, "object") || types == nil && len(shape.names)+len(shape.required) > 0:
		return s.sampleObject(sources, shape)
	case slices.Contains(types, "array"):
		return s.sampleArray(sources, shape)
	case slices.Contains(types, "string") || types == nil:
		return s.sampleString(k)
	case slices.Contains(types, "integer") || slices.Contains(types, "number"):
		return sampleNumber(k)
	case slices.Contains(types, "boolean"):
		return "false"
	}
	return "null"
}

func (s *sampler) sampleObject(sources []schema.Source, shape *jsonShape) string {
	var undeclared, members []string
	for name := range shape.required {
		if _, ok := shape.properties[name]; !ok && shape.required[name] {
			undeclared = append(undeclared, name)
		}
	}
	slices.Sort(undeclared)
	for _, name := range slices.Concat(shape.names, undeclared) {
		if !shape.required[name] && !s.wantsOptional() {
			continue
		}
		if value := s.sampleJSON(sources, shape.properties[name]); value != "" {
			members = append(members, formatMember(name, value))
		} else if shape.required[name] {
			return ""
		}
	}
	return formatObject(members...)
}

func (s *sampler) sampleArray(sources []schema.Source, shape *jsonShape) string {
	required := int(shape.keywords["minItems"].Int())
	count := required
	if s.wantsOptional() {
		count = max(required, len(shape.tuple), 1)
	}
	var items []string
	for i := range count {
		n := shape.items
		if i < len(shape.tuple) {
			n = shape.tuple[i]
		}
		value := s.sampleJSON(sources, n)
		if value == "" {
			break
		}
		items = append(items, value)
	}
	if len(items) < required {
		return ""
	}
	return "[" + strings.Join(items, ",") + "]"
}

// sampleNumber prefers zero, then the multiples that are nearest to a bound.
func sampleNumber(k map[string]gjson.Result) string {
	findBound := func(inclusive, exclusive gjson.Result, none float64) float64 {
		switch {
		case exclusive.Type == gjson.Number:
			return math.Nextafter(exclusive.Num, -none)
		case exclusive.Type == gjson.True: // draft 4
			return math.Nextafter(inclusive.Num, -none)
		case inclusive.Exists():
			return inclusive.Num
		}
		return none
	}
	low := findBound(k["minimum"], k["exclusiveMinimum"], -math.MaxFloat64)
	high := findBound(k["maximum"], k["exclusiveMaximum"], math.MaxFloat64)
	step := max(k["multipleOf"].Num, 1)
	nearest := math.Round(min(max(0, low), high)/step) * step
	for _, n := range []float64{nearest, nearest + step, nearest - step, (low + high) / 2} {
		if low <= n && n <= high {
			return strconv.FormatFloat(n, 'f', -1, 64)
		}
	}
	return ""
}

func (s *sampler) sampleString(k map[string]gjson.Result) string {
	switch k["format"].Str {
	case "date-time":
		return quote(s.now.Format(time.RFC3339))
	case "date":
		return quote(s.now.Format(time.DateOnly))
	case "time":
		return `"12:00:00Z"`
	case "duration":
		return `"PT1S"`
	case "email", "idn-email":
		return `"user@example.com"`
	case "uri", "iri":
		return `"https://example.com/"`
	case "ipv4":
		return `"192.0.2.1"`
	case "ipv6":
		return `"2001:db8::1"`
	case "uuid":
		return sampleUUID
	}
	text := []rune("text")
	if pattern := k["pattern"].Str; pattern != "" {
		s.work += workPerValue * len(pattern) // a class such as \pL is large when it is parsed
		if s.work > maxSampleWork {
			return ""
		}
		re, err := syntax.Parse(pattern, syntax.Perl)
		if err != nil {
			return ""
		}
		text = s.appendMatch(nil, re)
	}
	if len(text) == 0 && k["minLength"].Int() > 0 {
		text = []rune("a")
	}
	for int64(len(text)) < min(k["minLength"].Int(), maxSampleBytes) {
		text = append(text, text[len(text)-1])
	}
	if limit := k["maxLength"]; limit.Exists() {
		text = text[:min(uint64(len(text)), limit.Uint())]
	}
	return quote(string(text))
}

// appendMatch appends a short text that matches re.
func (s *sampler) appendMatch(text []rune, re *syntax.Regexp) []rune {
	s.work += 16 * (1 + len(re.Rune))
	if s.work > maxSampleWork {
		return text
	}
	switch re.Op {
	case syntax.OpLiteral:
		return append(text, re.Rune...)
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return append(text, 'a')
	case syntax.OpCharClass:
		for i := 0; i < len(re.Rune); i += 2 { // pairs of bounds, of which the lowest are often unprintable
			if re.Rune[i+1] >= '0' || i+2 == len(re.Rune) {
				return append(text, min(max(re.Rune[i], '0'), re.Rune[i+1]))
			}
		}
	case syntax.OpAlternate:
		return s.appendMatch(text, re.Sub[0])
	case syntax.OpRepeat:
		for range re.Min {
			text = s.appendMatch(text, re.Sub[0])
		}
	case syntax.OpConcat, syntax.OpCapture, syntax.OpPlus, syntax.OpStar:
		for _, sub := range re.Sub {
			text = s.appendMatch(text, sub)
		}
	}
	return text
}
