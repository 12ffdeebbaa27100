package csvjson

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// numberFormat is the way in which a file writes numbers.
type numberFormat struct {
	hasDecimalComma bool
	// grouped matches a number with thousands separators, and is nil if the file may have none.
	grouped *regexp.Regexp
}

// groupSpaces are the thousands separators that go with either decimal mark.
const groupSpaces = " '’\u00a0\u202f"

var (
	groupedWithPoint = regexp.MustCompile(`^-?[1-9]\d{0,2}([,` + groupSpaces + `]\d{2,3})*[,` + groupSpaces + `]\d{3}(\.\d+)?$`)
	groupedWithComma = regexp.MustCompile(`^-?[1-9]\d{0,2}([.` + groupSpaces + `]\d{3})+(,\d+)?$`)

	// formattedNumber matches what a spreadsheet can display for a number, and some text without digits.
	formattedNumber = regexp.MustCompile(`^[-+−(]?\p{Sc}?\pZ?[-−]?(\d{1,3}([.,` + groupSpaces + `]\d{2,3})*[.,` + groupSpaces + `]\d{3}|\d*)` +
		`([.,]\d*)?([eE][-+]?\d+)?\pZ?[-%)\p{Sc}]?$`)
	// code matches digits that would change as a number, such as a postal code or a phone number.
	code = regexp.MustCompile(`^(0\d|\+\d{6})[\d ]*$`)
	// fraction matches a number with one mark, and captures its parts.
	fraction = regexp.MustCompile(`^-?(\d+)([.,])(\d+)$`)
)

func looksLikeNumber(text string) bool {
	return strings.ContainsAny(text, "0123456789") && !strings.ContainsAny(text[:1], "eE") && formattedNumber.MatchString(text)
}

func isCode(text string) bool { return code.MatchString(text) }

// newNumberFormat returns the format with a decimal mark that the user has named.
func newNumberFormat(mark string) numberFormat {
	if mark == "," {
		return numberFormat{hasDecimalComma: true, grouped: groupedWithComma}
	}
	return numberFormat{grouped: groupedWithPoint}
}

// append appends a number in JSON's syntax, and reports whether text is one. It keeps every digit.
func (f numberFormat) append(dst []byte, text string) (_ []byte, isNumber bool) {
	groupMark := ','
	if f.hasDecimalComma {
		groupMark = '.'
	}
	isGroupMark := func(r rune) bool { return r == groupMark || strings.ContainsRune(groupSpaces, r) }
	if f.grouped != nil && f.grouped.MatchString(text) {
		text = strings.Join(strings.FieldsFunc(text, isGroupMark), "")
	}
	if strings.ContainsRune(text, groupMark) || text[0] != '-' && (text[0] < '0' || text[0] > '9') {
		return nil, false
	}
	from := len(dst)
	dst = append(dst, strings.Replace(text, ",", ".", 1)...)
	return dst, json.Valid(dst[from:])
}

// chooseNumberFormat decides the decimal mark from the values of the numeric columns. 1,234 and 1.234 are no evidence, because their
// mark may separate thousands. Only a file that is separated by semicolons is likely to have points of that kind.
func (t *table) chooseNumberFormat(values []value) error {
	if t.DecimalMark != "" {
		t.numbers = newNumberFormat(t.DecimalMark)
		return nil
	}
	isEvidenceOf := func(mark string) func(value) bool {
		return func(v value) bool {
			parts := fraction.FindStringSubmatch(v.text)
			return parts != nil && parts[2] == mark && (len(parts[3]) != 3 || len(parts[1]) > 3 || parts[1] == "0")
		}
	}
	hasPoint, hasComma := slices.ContainsFunc(values, isEvidenceOf(".")), slices.ContainsFunc(values, isEvidenceOf(","))
	switch {
	case hasPoint:
	case hasComma && t.Separator != ',': // Between commas, "1,2" may as well be a list.
		t.numbers.hasDecimalComma = true
		t.note("the numbers have a decimal comma")
	case t.Separator == ';':
		if at := slices.IndexFunc(values, func(v value) bool { return fraction.MatchString(v.text) }); at >= 0 {
			return values[at].errorf("%q may have decimals or thousands: add --decimal-mark . or --decimal-mark ,", values[at].text)
		}
	}
	return nil
}
