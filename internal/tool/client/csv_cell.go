package client

import "regexp"

// A spreadsheet evaluates a cell that starts with =, +, - or @, unless an apostrophe precedes that character. Depending on its
// locale, a cell also starts after a semicolon or a tab. A name's own apostrophes in that place get one more, so that
// unescapeCell is exact.
var (
	formulaStart        = regexp.MustCompile(`(^|[;\t\r\n])('*[=+@-])`)
	escapedFormulaStart = regexp.MustCompile(`(^|[;\t\r\n])'('*[=+@-])`)
)

// escapeCell returns a name in a form that a spreadsheet shows as text.
func escapeCell(name string) string { return formulaStart.ReplaceAllString(name, "$1'$2") }

// unescapeCell reverses escapeCell.
func unescapeCell(cell string) string { return escapedFormulaStart.ReplaceAllString(cell, "$1$2") }
