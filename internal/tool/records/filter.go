package records

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// Filter selects records by their key, value and headers. See ParseFilter for its syntax. It is safe for concurrent use.
type Filter struct {
	alternatives [][]condition // a record matches if it meets all the conditions of any alternative
}

// recordPart is the part of a record that a condition examines.
type recordPart string

const (
	partKey    recordPart = "key"
	partValue  recordPart = "value"
	partHeader recordPart = "header"
)

// condition compares the fields that a path selects with a literal. It holds if any of those fields satisfies it.
type condition struct {
	part     recordPart
	header   string // the name, for partHeader
	path     []step // into the part's JSON; empty selects the whole part
	operator string // =, ~, <, <=, > or >=; empty tests only that a field exists
	negated  bool   // the condition holds if no field satisfies it
	literal  literal
}

// step selects a member of an object, or elements of an array.
type step struct {
	isElement bool
	name      string
	index     int // anyIndex selects all elements
}

const anyIndex = -1

type literal struct {
	text    []byte     // in lower case for the operator ~
	number  *big.Float // nil unless the literal is an unquoted number
	nearest float64    // to number
	isNull  bool       // the literal is an unquoted null
	// spellings has texts of which each field that equals the literal contains one, unless the field has escapes. It may be empty.
	spellings [][]byte
}

// String returns a text that is the same for filters that differ only in spaces, quotes, letter case of keywords and order. It is part of
// the identity of a copy, so it must not change.
func (f *Filter) String() string {
	var alternatives []string
	for _, conditions := range f.alternatives {
		var texts []string
		for _, c := range conditions {
			text := fmt.Sprintf("%s %q", c.part, c.header)
			for _, s := range c.path {
				text += fmt.Sprintf(" %t %q %d", s.isElement, s.name, s.index)
			}
			texts = append(texts, fmt.Sprintf("%s %t %s %q %t %t", text, c.negated, c.operator, c.literal.text, c.literal.number != nil, c.literal.isNull))
		}
		slices.Sort(texts)
		alternatives = append(alternatives, strings.Join(texts, " and "))
	}
	slices.Sort(alternatives)
	return strings.Join(alternatives, " or ")
}

// ReadsKey reports whether the result can depend on a record's key.
func (f *Filter) ReadsKey() bool { return f.reads(partKey) }

// ReadsValue reports whether the result can depend on a record's value.
func (f *Filter) ReadsValue() bool { return f.reads(partValue) }

func (f *Filter) reads(part recordPart) bool {
	return slices.ContainsFunc(slices.Concat(f.alternatives...), func(c condition) bool { return c.part == part })
}

// Match reports whether a record passes the filter. Each condition takes time linear in the record's size. Data that is
// not JSON has no fields, and the headers after a malformed one are ignored.
//
// It fails with the error of ctx, which it checks only after every checkInterval of work. A small record therefore always
// has a result.
func (f *Filter) Match(ctx context.Context, r *Record) (bool, error) {
	m := matcher{ctx: ctx}
	fails := func(c condition) bool { return !m.holds(&c, r) }
	for _, conditions := range f.alternatives {
		matches := !slices.ContainsFunc(conditions, fails)
		if m.err != nil {
			return false, m.err
		}
		if matches {
			return true, nil
		}
	}
	return len(f.alternatives) == 0, nil
}

// Work is counted in bytes that are scanned.
const (
	checkInterval = 256 << 10
	fieldWork     = 64 // of visiting an element, a member or a header
)

// matcher holds the state of one call of Filter.Match. Once err is set, its results are meaningless.
type matcher struct {
	ctx  context.Context
	work int // since ctx was last checked
	err  error
}

// proceed counts work that is about to be done, and reports whether to do it.
func (m *matcher) proceed(work int) bool {
	m.work += work
	if m.work >= checkInterval && m.err == nil {
		m.work = 0
		m.err = m.ctx.Err()
	}
	return m.err == nil
}

func (m *matcher) holds(c *condition, r *Record) bool {
	satisfied := false
	switch c.part {
	case partKey:
		satisfied = m.matchData(c, r.Key, r.KeyDecoding.Format != "")
	case partValue:
		satisfied = m.matchData(c, r.Value, r.ValueDecoding.Format != "")
	case partHeader:
		_ = r.EachHeader(func(name, value []byte) { // the error is reported if the record is shown
			satisfied = satisfied || m.proceed(fieldWork) && m.matchHeader(*c, name, value)
		})
	}
	return satisfied != c.negated
}

// matchHeader examines a header. Names such as __dlq.errors.topic have dots, so the first steps of the path may be parts of the name.
func (m *matcher) matchHeader(c condition, name, value []byte) bool {
	rest, isPrefix := bytes.CutPrefix(name, []byte(c.header))
	for isPrefix && len(rest) > 0 {
		if len(c.path) == 0 || c.path[0].isElement || rest[0] != '.' {
			return false
		}
		rest, isPrefix = bytes.CutPrefix(rest[1:], []byte(c.path[0].name))
		c.path = c.path[1:]
	}
	return isPrefix && m.matchData(&c, value, false)
}

// matchData examines a key, a value or a header's value. Data that was decoded is known to be JSON.
func (m *matcher) matchData(c *condition, data []byte, decoded bool) bool {
	if !m.proceed(len(data)) {
		return false
	}
	if len(c.path) == 0 && !decoded {
		return c.compare(data)
	}
	if c.operator == "=" && !c.literal.mayBeIn(data) {
		return false
	}
	// Validation takes several times as long as the search, and most records fail the search.
	return m.matchJSON(c, &jsonCursor{b: data}, c.path) && (decoded || json.Valid(data))
}

// matchJSON consumes one value, and reports whether any of its fields at path satisfies the condition.
func (m *matcher) matchJSON(c *condition, cursor *jsonCursor, path []step) bool {
	if len(path) == 0 {
		return c.compare(cursor.field())
	}
	next := path[0]
	satisfied := false
	visit := func(selected bool) error {
		switch {
		case !m.proceed(fieldWork):
		case selected && !satisfied:
			satisfied = m.matchJSON(c, cursor, path[1:])
		default:
			cursor.skipValue()
		}
		return m.err
	}
	switch kind := cursor.kind(); {
	case kind == '[' && next.isElement:
		index := -1
		_ = cursor.each(']', func() error {
			index++
			return visit(next.index == anyIndex || next.index == index)
		})
	case kind == '{' && !next.isElement:
		_ = cursor.each('}', func() error { return visit(string(cursor.memberName()) == next.name) })
	default:
		cursor.skipValue()
	}
	return satisfied
}

// compare applies the operator to a field's text. A nil field is null.
func (c *condition) compare(field []byte) bool {
	switch {
	case c.operator == "":
		return true
	case c.operator == "~":
		return field != nil && ContainsText(field, c.literal.text)
	case field == nil || c.literal.isNull:
		return c.operator == "=" && field == nil && c.literal.isNull
	}
	order, ok := c.literal.compareField(field)
	switch {
	case !ok:
		return false
	case order < 0:
		return c.operator == "<" || c.operator == "<="
	case order > 0:
		return c.operator == ">" || c.operator == ">="
	}
	return c.operator == "=" || c.operator == "<=" || c.operator == ">="
}

// mayBeIn returns false if no field of some JSON can equal the literal. It is several times as fast as finding the field.
func (l *literal) mayBeIn(data []byte) bool {
	return len(l.spellings) == 0 || bytes.IndexByte(data, '\\') >= 0 ||
		slices.ContainsFunc(l.spellings, func(text []byte) bool { return bytes.Contains(data, text) })
}

// compareField returns the sign of field minus the literal. A number is comparable only with a number, which may have
// been a JSON string: Protobuf's 64-bit integers are.
func (l *literal) compareField(field []byte) (order int, ok bool) {
	if l.number == nil {
		return bytes.Compare(field, l.text), true
	}
	if !isNumber(field) {
		return 0, false
	}
	// Rounding keeps the order, so only numbers that round to the same float64 need the slow, exact comparison.
	if nearest, err := strconv.ParseFloat(string(field), 64); err == nil && nearest != l.nearest {
		return cmp.Compare(nearest, l.nearest), true
	}
	number := parseNumber(field)
	if number == nil {
		return 0, false
	}
	return number.Cmp(l.number), true
}

const (
	maxNumberBytes = 100
	numberBits     = 384 // more than maxNumberBytes decimal digits need, so different numbers never compare as equal
)

// isNumber reports whether text is a number in JSON's syntax, of at most maxNumberBytes and without leading white space.
func isNumber(text []byte) bool {
	if len(text) == 0 || len(text) > maxNumberBytes {
		return false
	}
	return (text[0] == '-' || '0' <= text[0] && text[0] <= '9') && json.Valid(text)
}

// parseNumber returns the value of a number in JSON's syntax, or nil for any other text.
func parseNumber(text []byte) *big.Float {
	if !isNumber(text) {
		return nil
	}
	number, _, err := big.ParseFloat(string(text), 10, numberBits, big.ToNearestEven)
	if err != nil {
		return nil
	}
	return number
}
