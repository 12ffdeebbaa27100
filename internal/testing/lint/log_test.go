package lint_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"testing"
)

var (
	logMethods = []string{"Debug", "Info", "Warn", "Error"}
	// A message starts in lower case or with an acronym, and has no final period and no format verbs.
	logMessage = regexp.MustCompile(`^([a-z]|[A-Z]{2})[^%\n]*[^.!?:%\s]$`)
	// A message names the event first.
	logArticle = regexp.MustCompile(`^(a|an|the) `)
	logKey     = regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`)
)

// Log messages are constant, and field keys are consistent: an error is always "error".
func TestLogLines(t *testing.T) {
	enterRoot(t)
	eachFile(t, parser.SkipObjectResolution, func(path string, f *ast.File) {
		ast.Inspect(f, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			method, ok := call.Fun.(*ast.SelectorExpr)
			if !ok || !slices.Contains(logMethods, method.Sel.Name) || len(call.Args) == 0 {
				return true
			}
			message, ok := literal(call.Args[0])
			if !ok {
				return true // not a logger method
			}
			if !logMessage.MatchString(message) || logArticle.MatchString(message) {
				t.Errorf("%s: log message %q must start with the event, in lower case, and be constant", path, message)
			}
			checkLogFields(t, path, message, call)
			return true
		})
	})
}

func checkLogFields(t *testing.T, path, message string, call *ast.CallExpr) {
	t.Helper()
	fields := call.Args[1:]
	if call.Ellipsis != token.NoPos {
		return // the fields were built elsewhere
	}
	if len(fields)%2 != 0 {
		t.Errorf("%s: %q has a field without a value", path, message)
		return
	}
	for i := 0; i < len(fields); i += 2 {
		key, ok := literal(fields[i])
		if ok && (!logKey.MatchString(key) || key == "err") {
			t.Errorf("%s: %q has a field %q", path, message, key)
		}
	}
}

// literal returns the value of x if it is a string literal.
func literal(x ast.Expr) (string, bool) {
	lit, ok := x.(*ast.BasicLit)
	if !ok || lit.Kind != token.STRING {
		return "", false
	}
	s, err := strconv.Unquote(lit.Value)
	return s, err == nil
}
