package csvjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/travisjeffery/jocko/internal/base/jsontext"
)

// Type is how the cells of a column become JSON.
type Type struct {
	Kind    Kind
	Missing Missing
	Unit    time.Duration // of a Time
}

// Kind is the JSON type of a column.
type Kind string

// The kinds.
const (
	Text    Kind = "text"
	Number  Kind = "number"
	Boolean Kind = "boolean"
	JSON    Kind = "JSON" // each cell has an object or an array
	Date    Kind = "date" // a number of days since 1970
	Time    Kind = "time" // a number of Units since 1970
)

// Missing is the meaning of an empty cell.
type Missing int

// The meanings.
const (
	EmptyText Missing = iota // only for Text
	Null
	Omitted // the object lacks the field, so a schema's default applies
)

type column struct {
	Type
	name       string // "" for a column that must be empty
	prefix     []byte // the name in JSON, and a colon
	isInferred bool
}

func newColumn(name string) column {
	return column{name: name, prefix: append(jsontext.AppendString(nil, name), ':')}
}

// chooseTypes sets the format of numbers and the type of each column.
func (t *table) chooseTypes(sample []row) error {
	sample = slices.DeleteFunc(slices.Clone(sample), t.repeatsHeader)
	for _, r := range sample {
		if err := t.checkShape(r); err != nil { // The row could give a column the wrong type.
			return err
		}
	}
	values := make([][]value, len(t.columns))
	var numeric []value
	for i := range t.columns {
		c := &t.columns[i]
		c.Type = t.Types[c.name]
		c.isInferred = c.Kind == ""
		values[i] = t.listValues(sample, i)
		hasText := slices.ContainsFunc(values[i], func(v value) bool { return !looksLikeNumber(v.text) && !nullMarker.MatchString(v.text) })
		if c.Kind == Number || c.isInferred && !hasText {
			numeric = append(numeric, values[i]...)
		}
	}
	if err := t.checkFirstRow(sample, values); err != nil {
		return err
	}
	if err := t.chooseNumberFormat(numeric); err != nil {
		return err
	}
	var described []string
	for i := range t.columns {
		c := &t.columns[i]
		if c.isInferred {
			if err := t.inferType(c, values[i]); err != nil {
				return err
			}
		}
		if c.name != "" {
			described = append(described, fmt.Sprintf("%s (%s)", c.name, c.Kind))
		}
	}
	t.note("the columns are %.1000s", strings.Join(described, ", "))
	return nil
}

// checkFirstRow fails if the first row has only words, above a column of numbers. It is then the real header, or has units.
func (t *table) checkFirstRow(sample []row, values [][]value) error {
	isWords := func(text string) bool {
		return !strings.ContainsAny(text, "0123456789") && !nullMarker.MatchString(strings.TrimSpace(text))
	}
	if len(sample) == 0 || slices.ContainsFunc(sample[0].cells, func(cell string) bool { return !isWords(cell) }) {
		return nil
	}
	for i, column := range values {
		if len(column) < 2 || !t.columns[i].isInferred || column[0].line != sample[0].line {
			continue
		}
		if !slices.ContainsFunc(column[1:], func(v value) bool { return !looksLikeNumber(v.text) }) {
			return sample[0].errorf("%.100q is above numbers, so this row seems to be the header: remove line %d if that is a title, "+
				"or add --text %.100q if this row is a record", column[0].text, t.header.line, t.columns[i].name)
		}
	}
	return nil
}

// A value is a cell of the sample that is neither blank nor null.
type value struct {
	row
	column string
	text   string // without surrounding space
}

func (v value) errorf(format string, args ...any) error {
	return v.row.errorf("column %.100q: %w", v.column, fmt.Errorf(format, args...))
}

func (t *table) listValues(sample []row, index int) (values []value) {
	for _, r := range sample {
		if text := strings.TrimSpace(r.cells[index]); text != "" && (t.Null == nil || r.cells[index] != string(t.Null)) {
			values = append(values, value{r, t.columns[index].name, text})
		}
	}
	return values
}

// nullMarker matches what people and programs write in a column of numbers to mean that there is none.
var nullMarker = regexp.MustCompile(`(?i)^(#?n/?a|null|nan|none|nil|\\N|[-–—?.]+|#[A-Z/0]+[!?])$`)

// minNumberPercent is the share of numbers from which any other text in a column is more likely to be a mistake.
const minNumberPercent = 90

// inferType sets the type that all values of a column have, or Text. It fails if they seem to be meant as numbers, but one is none.
func (t *table) inferType(c *column, values []value) error {
	c.Type = Type{Kind: Text}
	var others []value
	var numberLike, markers int
	for _, v := range values {
		if _, isNumber := t.numbers.append(nil, v.text); !isNumber {
			others = append(others, v)
		}
		switch {
		case isCode(v.text):
			return nil
		case looksLikeNumber(v.text):
			numberLike++
		case nullMarker.MatchString(v.text):
			markers++
		}
	}
	switch {
	case len(values) == 0:
	case len(others) == 0:
		c.Type = Type{Kind: Number, Missing: Null}
	case !slices.ContainsFunc(values, func(v value) bool { return !isBoolean(v.text) }):
		c.Type = Type{Kind: Boolean, Missing: Null}
	case numberLike > 0 && 100*(numberLike+markers) >= minNumberPercent*len(values):
		return others[0].errorf("%w", t.explainNonNumber(c, others[0].text))
	case 2*len(others) <= len(values):
		t.note("%v", others[0].errorf("%.100q is not a number, so the whole column is text", others[0].text))
	}
	return nil
}

func isBoolean(text string) bool {
	return strings.EqualFold(text, "true") || strings.EqualFold(text, "false")
}

// explainNonNumber returns the error for a cell in a column of numbers.
func (t *table) explainNonNumber(c *column, text string) error {
	remedy := "correct the cell"
	_, hasPoint := newNumberFormat(".").append(nil, text)
	_, hasComma := newNumberFormat(",").append(nil, text)
	switch {
	case nullMarker.MatchString(text):
		remedy = fmt.Sprintf("add --null %q if it means that there is no value", text)
	case t.DecimalMark == "" && (hasPoint || hasComma):
		remedy = "name the decimal mark with --decimal-mark . or --decimal-mark ,"
	case looksLikeNumber(text):
		remedy = "save the column without a format, such as a currency or a percentage"
	}
	if c.isInferred {
		remedy += fmt.Sprintf(", or add --text %.100q to send the whole column as text", c.name)
	}
	return fmt.Errorf("%.100q is not a plain number: %s", text, remedy)
}

func (t *table) appendValue(dst []byte, c *column, cell string) ([]byte, error) {
	if !utf8.ValidString(cell) {
		return nil, errNotUTF8
	}
	if c.Kind == Text {
		return jsontext.AppendString(dst, cell), nil
	}
	cell = strings.TrimSpace(cell)
	switch c.Kind {
	case Number:
		if dst, isNumber := t.numbers.append(dst, cell); isNumber {
			return dst, nil
		}
		return nil, t.explainNonNumber(c, cell)
	case Date, Time:
		return appendTime(dst, c.Type, cell)
	case Boolean:
		if isBoolean(cell) {
			return append(dst, strings.ToLower(cell)...), nil
		}
		return nil, fmt.Errorf("want true or false, not %.100q", cell)
	}
	out := bytes.NewBuffer(dst)
	if err := json.Compact(out, []byte(cell)); err != nil {
		return nil, fmt.Errorf("want JSON, not %.100q: %w", cell, err)
	}
	return out.Bytes(), nil
}
