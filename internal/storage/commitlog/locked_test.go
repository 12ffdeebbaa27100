package commitlog

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// unshared lists the types and the method that run before the log is shared, and so need no lock.
var unshared = []string{"logLoader", "recovery", "dirCleanup", "Log.createDir"}

// flushMuHeld lists the types that are documented to hold flushMu throughout.
var flushMuHeld = []string{"flushOp", "truncation", "replacement"}

// TestLockedNames checks that functions named ...Locked are called with Log.mu or their own type's mutex held, and
// ...FlushLocked with flushMu. The caller must have such a name, acquire the lock itself, or be listed in
// flushMuHeld or unshared.
func TestLockedNames(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	calls := 0
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range f.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || fn.Body == nil {
				continue
			}
			has := locksOf(fn)
			ast.Inspect(fn.Body, func(n ast.Node) bool {
				if call, ok := n.(*ast.CallExpr); ok && callsFlushRun(call) {
					return false // flushOp.run acquires the lock
				}
				sel, ok := n.(*ast.SelectorExpr)
				if !ok || isIdent(sel.X, "vfs") {
					return true
				}
				if need := lockOfName(sel.Sel.Name); need != "" {
					calls++
					if !slices.Contains(has, need) {
						t.Errorf("%s: %s calls %s without %s", name, fn.Name.Name, sel.Sel.Name, need)
					}
				}
				return true
			})
		}
	}
	if calls < 50 {
		t.Errorf("found %d calls, want at least 50", calls)
	}
}

// lockOfName returns the lock that a function with this name requires.
func lockOfName(name string) string {
	switch {
	case strings.HasSuffix(name, "FlushLocked"):
		return "flushMu"
	case strings.HasSuffix(name, "Locked"):
		return "mu"
	}
	return ""
}

// locksOf lists the locks that are held in a function, or by its callers.
func locksOf(fn *ast.FuncDecl) []string {
	locks := []string{lockOfName(fn.Name.Name)}
	if fn.Recv != nil {
		receiver := strings.TrimLeft(exprName(fn.Recv.List[0].Type), "*")
		if slices.Contains(unshared, receiver) || slices.Contains(unshared, receiver+"."+fn.Name.Name) {
			locks = append(locks, "mu", "flushMu")
		}
		if slices.Contains(flushMuHeld, receiver) {
			locks = append(locks, "flushMu")
		}
	}
	ast.Inspect(fn.Body, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		sel, ok := call.Fun.(*ast.SelectorExpr)
		if !ok || sel.Sel.Name != "Lock" && sel.Sel.Name != "RLock" && sel.Sel.Name != "TryLock" {
			return true
		}
		if receiver, ok := sel.X.(*ast.SelectorExpr); ok {
			locks = append(locks, receiver.Sel.Name)
		}
		return true
	})
	return locks
}

// callsFlushRun reports whether a call passes a method to flushOp.run.
func callsFlushRun(call *ast.CallExpr) bool {
	sel, ok := call.Fun.(*ast.SelectorExpr)
	return ok && sel.Sel.Name == "run" && len(call.Args) == 1
}

func isIdent(x ast.Expr, name string) bool {
	id, ok := x.(*ast.Ident)
	return ok && id.Name == name
}

func exprName(x ast.Expr) string {
	switch x := x.(type) {
	case *ast.Ident:
		return x.Name
	case *ast.StarExpr:
		return exprName(x.X)
	}
	return ""
}
