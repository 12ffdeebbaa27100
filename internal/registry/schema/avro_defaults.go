package schema

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// defaultChecker checks the defaults of fields.
type defaultChecker struct {
	work
	// strict also requires that a default can be encoded. Java accepts any string for an enum, bytes or fixed.
	strict bool
}

func newDefaultChecker(strict bool) *defaultChecker {
	return &defaultChecker{work: work{ctx: context.Background()}, strict: strict}
}

func (c *defaultChecker) accepts(t *avroType, v any) bool {
	defer c.leave()
	if !c.enter() {
		return false
	}
	text, isString := v.(string)
	number, isNumber := v.(json.Number)
	o, isObject := v.(*object)
	c.spend((len(text) + len(number)) / 16)
	switch t.kind {
	case "null":
		return v == nil
	case "boolean":
		return v == true || v == false
	case "int", "long":
		n, err := number.Int64()
		return err == nil && (t.kind == "long" || n == int64(int32(n)))
	case "float", "double":
		return isNumber || !c.strict && slices.Contains(nonFinite, text)
	case "string":
		return isString
	case "enum":
		return isString && (!c.strict || t.hasSymbol(v))
	case "bytes", "fixed":
		isLatin1 := !strings.ContainsFunc(text, func(r rune) bool { return r > 0xff })
		return isString && (!c.strict || isLatin1 && (t.kind == "bytes" || utf8.RuneCountInString(text) == t.size))
	case "array":
		list, ok := v.([]any)
		return ok && !slices.ContainsFunc(list, func(element any) bool { return !c.accepts(t.element, element) })
	case "map":
		return isObject && !slices.ContainsFunc(o.all(), func(m member) bool { return !c.accepts(t.element, m.value) })
	case "union":
		return slices.ContainsFunc(t.branches, func(branch *avroType) bool { return c.accepts(branch, v) })
	}
	return isObject && !slices.ContainsFunc(t.fields, func(f *avroField) bool {
		c.spend(len(f.name) / 64)
		if o.has(f.name) {
			return !c.accepts(f.typ, o.get(f.name))
		}
		return !f.hasDefault || !c.accepts(f.typ, f.defaultValue)
	})
}

var nonFinite = []string{"NaN", "Infinity", "-Infinity"}

// parseQuotedDouble converts the quoted default of a float or double to a number, as Java does, if it is a finite one.
func parseQuotedDouble(text string) any {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
		return strings.Replace(text, "+Infinity", "Infinity", 1)
	}
	return json.Number(formatJavaDouble(f))
}

// formatAvroNumber prints a number as Java does after it has read it as an integer or a double.
func formatAvroNumber(n json.Number) string {
	f, err := n.Float64()
	if err != nil || !strings.ContainsAny(string(n), ".eE") {
		return string(n)
	}
	return formatJavaDouble(f)
}

func formatJavaDouble(f float64) string {
	digits := strconv.FormatFloat(f, 'f', -1, 64)
	suffix := ""
	if abs := math.Abs(f); abs != 0 && (abs < 1e-3 || abs >= 1e7) {
		digits, suffix, _ = strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
		exponent, _ := strconv.Atoi(suffix)
		suffix = "E" + strconv.Itoa(exponent)
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return digits + suffix
}
