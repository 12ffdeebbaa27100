package schema

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

const (
	validationTimeout = 5 * time.Second
	stepsPerSubschema = 10
	// stepsPerByte is the work that each byte of a value adds to maxSteps.
	stepsPerByte  = 50
	maxViolations = 5
)

// ValidateJSON returns an error that names the first violations if value is not JSON that a JSON schema accepts. It
// implements drafts 4, 6, 7, 2019-09 and 2020-12. A $ref to a meta-schema accepts any object or boolean, and "format"
// constrains a string only before draft 2019-09 (see jsonFormats).
//
// It also fails for another format, for a schema that Validate rejects, and with ErrTooComplex after 5 seconds, or work
// that is out of proportion to the value. Calls for one schema run one at a time.
func (s *Schema) ValidateJSON(value []byte) error {
	if s.typ != JSON {
		return fmt.Errorf("the schema is %s, not JSON", s.typ)
	}
	if err := s.Validate(); err != nil {
		return fmt.Errorf("cannot validate with this schema: %w", err)
	}
	v, err := decodeJSON(string(value))
	if err != nil {
		return err
	}
	return s.json.validator.validate(v, stepsPerByte*len(value))
}

// jsonValidator interprets a schema's document. Decision 0076 says why it is not a library.
type jsonValidator struct {
	jsonIndex
	root jsonLocation

	mu   sync.Mutex
	work // of the current call

	// These are filled on first use.
	targets  map[jsonRef]jsonLocation
	patterns map[string]*jsonPattern
	enums    map[*object]map[string]bool // see formatValue
}

type jsonRef struct {
	ref   string
	scope jsonScope
}

func (v *jsonValidator) validate(value any, extraSteps int) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.targets == nil {
		v.targets = make(map[jsonRef]jsonLocation)
		v.patterns = make(map[string]*jsonPattern)
		v.enums = make(map[*object]map[string]bool)
	}
	ctx, cancel := context.WithTimeout(context.Background(), validationTimeout)
	defer cancel()
	v.work = work{ctx: ctx, steps: -extraSteps}
	c := &jsonCheck{jsonValidator: v, scope: v.root.scope, value: value}
	c.run(v.root.value)
	switch {
	case errors.Is(v.err, context.DeadlineExceeded):
		return fmt.Errorf("%w: it takes more than %v to check", ErrTooComplex, validationTimeout)
	case v.err != nil:
		return v.err
	case c.isValid():
		return nil
	}
	var reasons []string
	for _, violation := range c.violations {
		reasons = append(reasons, violation.String())
	}
	return errors.New(strings.Join(reasons, "; "))
}

func (v *jsonValidator) matches(pattern, text string) bool {
	if v.patterns[pattern] == nil {
		v.patterns[pattern] = &jsonPattern{source: pattern}
	}
	return v.patterns[pattern].matches(&v.work, text)
}

// A violation is formatted only if it is reported. Most are of alternatives that do not matter.
type violation struct {
	at     *jsonPath
	format string
	args   []any
}

func (v violation) String() string {
	return fmt.Sprintf("at '%.300s': %.300s", strings.TrimPrefix(v.at.String(), "#"), fmt.Sprintf(v.format, v.args...))
}

// printedValue is an argument of a violation that is printed as JSON.
type printedValue struct{ value any }

func (p printedValue) String() string { return jsonStyle{}.format(p.value) }

// jsonCheck is the application of one subschema to one value.
type jsonCheck struct {
	*jsonValidator
	parent *jsonCheck
	o      *object
	scope  jsonScope
	value  any
	at     *jsonPath // of the value

	violations []violation
	// evaluated has the positions of the properties or items that a keyword has covered. It is nil unless this or an
	// enclosing subschema of the same value has unevaluatedProperties or unevaluatedItems.
	evaluated map[int]bool
}

func (c *jsonCheck) isValid() bool { return len(c.violations) == 0 }

func (c *jsonCheck) add(violations ...violation) {
	room := maxViolations - len(c.violations)
	c.violations = append(c.violations, violations[:min(room, len(violations))]...)
}

func (c *jsonCheck) failf(format string, args ...any) { c.add(violation{c.at, format, args}) }

func (c *jsonCheck) has(keyword string) bool { return c.scope.defines(keyword) && c.o.has(keyword) }

func (c *jsonCheck) run(subschema any) {
	defer c.leave()
	if subschema == false {
		c.failf("not allowed, because the schema for it is false")
	}
	c.o, _ = subschema.(*object)
	if !c.enter() || !c.spend(stepsPerSubschema+len(c.o.all())) {
		return
	}
	c.scope = c.scopeOf(c.o, c.scope)
	if c.has("$ref") && c.scope.draft < 2019 { // It overrides its siblings.
		c.checkRef("$ref")
		return
	}
	if c.evaluated == nil && (c.has("unevaluatedProperties") || c.has("unevaluatedItems")) {
		c.evaluated = make(map[int]bool)
	}
	for _, m := range c.o.all() {
		if c.scope.defines(m.key) {
			c.checkKeyword(m.key, m.value)
		}
	}
	switch value := c.value.(type) {
	case json.Number:
		c.checkNumber(value)
	case string:
		c.checkString(value)
	case []any:
		c.checkArray(value)
	case *object:
		c.checkObject(value)
	}
}

// try applies a subschema to the same value. What it evaluates counts only if it accepts the value.
func (c *jsonCheck) try(subschema any, scope jsonScope) *jsonCheck {
	inner := &jsonCheck{jsonValidator: c.jsonValidator, parent: c, scope: scope, value: c.value, at: c.at}
	if c.evaluated != nil {
		inner.evaluated = make(map[int]bool)
	}
	inner.run(subschema)
	if c.evaluated != nil && inner.isValid() {
		maps.Copy(c.evaluated, inner.evaluated)
	}
	return inner
}

// require applies a subschema that must accept the same value.
func (c *jsonCheck) require(subschema any) { c.add(c.try(subschema, c.scope).violations...) }

// tryOn applies a subschema to another value, or to the same one without evaluating anything.
func (c *jsonCheck) tryOn(subschema, value any, at *jsonPath) *jsonCheck {
	inner := &jsonCheck{jsonValidator: c.jsonValidator, parent: c, scope: c.scope, value: value, at: at}
	inner.run(subschema)
	return inner
}

// requireOn applies a subschema that must accept the property or item at a position.
func (c *jsonCheck) requireOn(subschema any, position int, name string, value any) {
	c.add(c.tryOn(subschema, value, c.at.child(name)).violations...)
	c.markEvaluated(position)
}

func (c *jsonCheck) markEvaluated(position int) {
	if c.evaluated != nil {
		c.evaluated[position] = true
	}
}

// checkKeyword handles the keywords that apply to every type.
func (c *jsonCheck) checkKeyword(keyword string, argument any) {
	list, _ := argument.([]any)
	switch keyword {
	case "$ref", "$recursiveRef", "$dynamicRef":
		c.checkRef(keyword)
	case "type":
		if list == nil {
			list = []any{argument}
		}
		c.checkType(list)
	case "const":
		if c.formatValue(c.value) != c.formatValue(argument) {
			c.failf("want %s", printedValue{argument})
		}
	case "enum":
		c.checkEnum(list)
	case "allOf":
		for _, subschema := range list {
			c.require(subschema)
		}
	case "anyOf", "oneOf":
		c.checkAlternatives(keyword, list)
	case "not":
		if c.tryOn(argument, c.value, c.at).isValid() {
			c.failf(`it matches the schema of "not"`)
		}
	case "if":
		if c.try(argument, c.scope).isValid() {
			c.require(c.o.get("then"))
		} else {
			c.require(c.o.get("else"))
		}
	}
}

func (c *jsonCheck) checkRef(keyword string) {
	ref := valueOf[string](c.o, keyword)
	target, ok := c.targets[jsonRef{ref, c.scope}]
	if !ok {
		var err error
		target, err = c.resolve(&c.work, ref, c.scope)
		switch {
		case c.err != nil:
			return
		case err != nil && isMetaSchema(ref):
			c.checkType([]any{"object", "boolean"})
			return
		case err != nil:
			c.err = fmt.Errorf("cannot validate with this schema: %w", err)
			return
		}
		c.targets[jsonRef{ref, c.scope}] = target
	}
	switch keyword {
	case "$recursiveRef":
		target = c.dynamicTarget(target, "", "$recursiveAnchor", true)
	case "$dynamicRef":
		_, anchor, _ := strings.Cut(ref, "#")
		target = c.dynamicTarget(target, "#"+anchor, "$dynamicAnchor", anchor)
	}
	c.add(c.try(target.value, target.scope).violations...)
}

// dynamicTarget returns the location with the same anchor as a static target in the outermost resource that is being
// applied. A static target without the anchor stays the target.
func (c *jsonCheck) dynamicTarget(target jsonLocation, fragment, keyword string, anchor any) jsonLocation {
	hasAnchor := func(l jsonLocation) bool {
		o, _ := l.value.(*object)
		return o.get(keyword) == anchor
	}
	if !hasAnchor(target) {
		return target
	}
	for outer := c; outer != nil && c.spend(1); outer = outer.parent {
		if outer.parent != nil && outer.parent.scope == outer.scope {
			continue
		}
		if l := c.resources[outer.scope.base.String()+fragment]; hasAnchor(l) {
			target = l
		}
	}
	return target
}

func (c *jsonCheck) checkType(names []any) {
	actual := "null"
	switch c.value.(type) {
	case bool:
		actual = "boolean"
	case json.Number:
		actual = "number"
	case string:
		actual = "string"
	case []any:
		actual = "array"
	case *object:
		actual = "object"
	}
	if !c.spend(len(names)) || slices.Contains(names, any(actual)) {
		return
	}
	if n, ok := c.value.(json.Number); ok && slices.Contains(names, any("integer")) && c.exactValue(n).IsInt() {
		return
	}
	wanted, _ := stringList(names)
	c.failf("got %s, want %s", actual, strings.Join(wanted, " or "))
}

func (c *jsonCheck) checkEnum(values []any) {
	allowed := c.enums[c.o]
	if allowed == nil {
		allowed = make(map[string]bool)
		for _, value := range values {
			allowed[c.formatValue(value)] = true
		}
		if c.err != nil { // The set is incomplete.
			return
		}
		c.enums[c.o] = allowed
	}
	if !allowed[c.formatValue(c.value)] {
		c.failf("want one of %s", printedValue{values})
	}
}

func (c *jsonCheck) checkAlternatives(keyword string, subschemas []any) {
	var accepted int
	var rejections jsonCheck
	for _, subschema := range subschemas {
		inner := c.try(subschema, c.scope)
		rejections.add(inner.violations...)
		if !inner.isValid() {
			continue
		}
		accepted++
		if keyword == "anyOf" && c.evaluated == nil {
			break
		}
	}
	if accepted == 0 {
		c.failf("it matches no schema of %s", keyword)
		c.add(rejections.violations...)
	} else if accepted > 1 && keyword == "oneOf" {
		c.failf("it matches %d schemas of oneOf", accepted)
	}
}

// checkBounds compares a number, or a size, with the limits for its type.
func (c *jsonCheck) checkBounds(typ string, actual json.Number) {
	for _, b := range jsonBounds[typ] {
		limit, ok := c.o.get(b.keyword).(json.Number)
		if !ok {
			continue
		}
		keyword := b.keyword
		if flag := exclusiveFlags[keyword]; flag != "" && c.o.get(flag) == true {
			keyword = flag
		}
		order := c.exactValue(limit).Cmp(c.exactValue(actual))
		if order == b.stricter || order == 0 && strings.HasPrefix(keyword, "exclusive") {
			c.failf("got %.40s, but %s is %.40s", actual, keyword, limit)
		}
	}
}

// exclusiveFlags has the booleans with which draft 4 excludes a limit.
var exclusiveFlags = map[string]string{"minimum": "exclusiveMinimum", "maximum": "exclusiveMaximum"}

func numberFrom(n int) json.Number { return json.Number(strconv.Itoa(n)) }

func (c *jsonCheck) checkNumber(n json.Number) {
	c.checkBounds("number", n)
	if text, ok := c.o.get("multipleOf").(json.Number); ok {
		divisor := c.exactValue(text)
		if divisor.Sign() == 0 || !new(big.Rat).Quo(c.exactValue(n), divisor).IsInt() {
			c.failf("got %.40s, want a multiple of %.40s", n, text)
		}
	}
}

func (c *jsonCheck) checkString(text string) {
	if !c.spend(len(text) / 64) {
		return
	}
	c.checkBounds("string", numberFrom(utf8.RuneCountInString(text)))
	if pattern, ok := c.o.get("pattern").(string); ok && !c.matches(pattern, text) {
		c.failf("%.100q does not match the pattern %.100q", text, pattern)
	}
	format := valueOf[string](c.o, "format")
	if isValid := jsonFormats[format]; isValid != nil && c.scope.draft < 2019 && !isValid(text) {
		c.failf("%.100q is not a valid %s", text, format)
	}
}

func (c *jsonCheck) checkArray(items []any) {
	c.checkBounds("array", numberFrom(len(items)))
	if c.o.get("uniqueItems") == true {
		c.checkUnique(items)
	}
	tuple, isTuple := c.o.get("items").([]any)
	rest := c.o.get("items")
	if isTuple {
		rest = c.o.get("additionalItems")
	} else if c.has("prefixItems") {
		tuple = valueOf[[]any](c.o, "prefixItems")
	}
	if c.has("contains") {
		c.checkContains(items)
	}
	for i := 0; i < len(items) && c.spend(1); i++ {
		switch {
		case i < len(tuple):
			c.requireOn(tuple[i], i, strconv.Itoa(i), items[i])
		case rest != nil:
			c.requireOn(rest, i, strconv.Itoa(i), items[i])
		case c.has("unevaluatedItems") && !c.evaluated[i]:
			c.requireOn(c.o.get("unevaluatedItems"), i, strconv.Itoa(i), items[i])
		}
	}
}

func (c *jsonCheck) checkUnique(items []any) {
	positions := make(map[string]int)
	for i, item := range items {
		text := c.formatValue(item)
		if first, ok := positions[text]; ok {
			c.failf("items %d and %d are equal, but uniqueItems is true", first, i)
			return
		}
		positions[text] = i
	}
}

func (c *jsonCheck) checkContains(items []any) {
	var count int64
	for i, item := range items {
		if !c.tryOn(c.o.get("contains"), item, c.at).isValid() {
			continue
		}
		count++
		if c.scope.draft >= 2020 {
			c.markEvaluated(i)
		}
	}
	least := json.Number("1")
	if limit, ok := c.o.get("minContains").(json.Number); ok && c.has("minContains") {
		least = limit
	}
	if c.exactValue(least).Cmp(big.NewRat(count, 1)) > 0 {
		c.failf(`%d items match "contains", want at least %.40s`, count, least)
	}
	most, ok := c.o.get("maxContains").(json.Number)
	if ok && c.has("maxContains") && c.exactValue(most).Cmp(big.NewRat(count, 1)) < 0 {
		c.failf(`%d items match "contains", want at most %.40s`, count, most)
	}
}

func (c *jsonCheck) checkObject(value *object) {
	c.checkBounds("object", numberFrom(len(value.all())))
	c.checkPresent(value, valueOf[[]any](c.o, "required"))
	for _, keyword := range []string{"dependencies", "dependentRequired", "dependentSchemas"} {
		if c.has(keyword) {
			c.checkDependencies(value, valueOf[*object](c.o, keyword))
		}
	}
	for i, m := range value.all() {
		if c.spend(1) {
			c.checkProperty(i, m)
		}
	}
}

func (c *jsonCheck) checkPresent(value *object, names []any) {
	c.spend(len(names))
	for _, element := range names {
		if name, ok := element.(string); ok && !value.has(name) {
			c.failf("missing property %.100q", name)
		}
	}
}

func (c *jsonCheck) checkDependencies(value, dependencies *object) {
	for _, m := range dependencies.all() {
		if !c.spend(1) || !value.has(m.key) {
			continue
		}
		if names, ok := m.value.([]any); ok {
			c.checkPresent(value, names)
		} else {
			c.require(m.value)
		}
	}
}

func (c *jsonCheck) checkProperty(position int, m member) {
	if c.has("propertyNames") {
		c.add(c.tryOn(c.o.get("propertyNames"), m.key, c.at.child(m.key)).violations...)
	}
	subschema := valueOf[*object](c.o, "properties").get(m.key)
	isListed := subschema != nil
	if isListed {
		c.requireOn(subschema, position, m.key, m.value)
	}
	for _, pattern := range valueOf[*object](c.o, "patternProperties").all() {
		if c.matches(pattern.key, m.key) {
			isListed = true
			c.requireOn(pattern.value, position, m.key, m.value)
		}
	}
	switch {
	case isListed:
	case c.has("additionalProperties"):
		c.requireOn(c.o.get("additionalProperties"), position, m.key, m.value)
	case c.has("unevaluatedProperties") && !c.evaluated[position]:
		c.requireOn(c.o.get("unevaluatedProperties"), position, m.key, m.value)
	}
}
