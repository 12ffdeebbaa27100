package lint_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// The statement before an if's condition computes what the condition tests. Any other statement is easily overlooked
// there, and belongs on its own line. The rule covers all modules, and their tests.
func TestConditionsUseTheirStatements(t *testing.T) {
	enterRoot(t)
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && path != "." && isIgnoredDir(d.Name()) {
			return filepath.SkipDir
		}
		if d.IsDir() || filepath.Ext(path) != ".go" || strings.HasPrefix(d.Name(), "zz_generated_") {
			return nil
		}
		files := token.NewFileSet()
		f, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, stmt := range findUnrelatedStatements(f) {
			t.Errorf("%s: the condition ignores the statement before it: move the statement to its own line",
				files.Position(stmt.Pos()))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestFindUnrelatedStatements(t *testing.T) {
	for header, unrelated := range map[string]bool{
		"ready":                          false,
		"err := f(); err != nil":         false,
		"v, ok := m[k]; !ok":             false,
		"s.n++; s.n > limit":             false,
		"s.last = f(); s.last.After(t)":  false,
		"m[k] += n; m[k] > limit":        false,
		"f(); ready":                     true,
		"s.a = f(); s.b > 0":             true,
		"n := f(); s.n > 0":              true,
		"_, err := f(); ready":           true,
		"s.waiting = !alive; !alive":     true,
		"n++; len(queue) == 0":           true,
		"done <- true; len(queue) == 0":  true,
		"a := f(); a { } else if g(); a": true,
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "", "package p; func _() { if "+header+" {} }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(findUnrelatedStatements(f)) > 0; got != unrelated {
			t.Errorf("if %s: reported is %v, want %v", header, got, unrelated)
		}
	}
}

// findUnrelatedStatements returns the init statements of the ifs in f whose condition reads nothing that they assign.
func findUnrelatedStatements(f *ast.File) (found []ast.Stmt) {
	ast.Inspect(f, func(n ast.Node) bool {
		stmt, ok := n.(*ast.IfStmt)
		if ok && stmt.Init != nil && !readsAny(stmt.Cond, findAssigned(stmt.Init)) {
			found = append(found, stmt.Init)
		}
		return true
	})
	return found
}

// findAssigned returns the source text of the expressions that stmt assigns to.
func findAssigned(stmt ast.Stmt) map[string]bool {
	assigned := make(map[string]bool)
	switch stmt := stmt.(type) {
	case *ast.AssignStmt:
		for _, target := range stmt.Lhs {
			assigned[types.ExprString(target)] = true
		}
	case *ast.IncDecStmt:
		assigned[types.ExprString(stmt.X)] = true
	}
	return assigned
}

// readsAny reports whether cond contains one of the expressions.
func readsAny(cond ast.Expr, expressions map[string]bool) (found bool) {
	ast.Inspect(cond, func(n ast.Node) bool {
		if x, ok := n.(ast.Expr); ok && expressions[types.ExprString(x)] {
			found = true
		}
		if selector, ok := n.(*ast.SelectorExpr); ok {
			// The selected name is a field or method, even if a variable has the same name.
			found = found || readsAny(selector.X, expressions)
			return false
		}
		return !found
	})
	return found
}
