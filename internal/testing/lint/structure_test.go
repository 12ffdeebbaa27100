package lint_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/travisjeffery/jocko/"

// testOnlyPackages lists the packages, with their subpackages, that only tests may import.
var testOnlyPackages = []string{
	"internal/testing/coordtest", "internal/testing/script", "test", "jockotest",
}

// vagueNames are directory names that do not describe their contents.
var vagueNames = []string{
	"util", "utils", "common", "helper", "helpers", "manager", "base", "misc",
	"types", "impl", "service",
}

func isTestOnly(dir string) bool {
	return slices.ContainsFunc(testOnlyPackages, func(root string) bool { return isWithin(dir, root) })
}

// isWithin reports whether dir is root or a directory below it.
func isWithin(dir, root string) bool { return dir == root || strings.HasPrefix(dir, root+"/") }

func TestEveryPackageHasAComment(t *testing.T) {
	enterRoot(t)
	for dir := range packages(t) {
		if !hasPackageComment(t, dir) {
			t.Errorf("package %s has no package comment", dir)
		}
	}
}

// The tree in ARCHITECTURE.md has a row for each folder of internal, which names the folder's packages.
func TestArchitectureFollowsTheTree(t *testing.T) {
	enterRoot(t)
	page, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	for dir := range packages(t) {
		names := strings.Split(dir, "/")
		if names[0] != "internal" || isGenerator(dir) {
			continue
		}
		_, row, found := strings.Cut(string(page), "\n| `"+names[1]+"` |")
		row, _, _ = strings.Cut(row, "\n")
		if !found || len(names) > 2 && !strings.Contains(row, "`"+names[2]+"`") {
			t.Errorf("ARCHITECTURE.md does not place %s in the tree", dir)
		}
	}
}

func TestNoVagueNames(t *testing.T) {
	enterRoot(t)
	for dir := range packages(t) {
		if slices.Contains(vagueNames, filepath.Base(dir)) {
			t.Errorf("package %s: name is too vague", dir)
		}
	}
}

// Only internal/base/pool may use sync.Pool. All other code uses pool.Pool, which poisons returned objects. The buffers
// inside the gzip and zstd libraries are inaccessible, so their pools in internal/protocol/record poison nothing and are
// marked noPoison.
func TestPoolsArePoisoned(t *testing.T) {
	enterRoot(t)
	eachFile(t, parser.SkipObjectResolution, func(path string, f *ast.File) {
		dir := filepath.ToSlash(filepath.Dir(path))
		if dir == "internal/base/pool" || isTestOnly(dir) {
			return
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok && isIdent(s.X, "sync") && s.Sel.Name == "Pool" {
				t.Errorf("%s uses sync.Pool instead of pool.Pool", path)
			}
			return true
		})
	})
}

func isIdent(x ast.Expr, name string) bool {
	id, ok := x.(*ast.Ident)
	return ok && id.Name == name
}

// packages returns the import graph of the main module's non-test files.
func packages(t *testing.T) importGraph {
	t.Helper()
	graph := make(importGraph)
	eachFile(t, parser.ImportsOnly, func(path string, f *ast.File) {
		dir := filepath.ToSlash(filepath.Dir(path))
		imports := graph[dir]
		for _, spec := range f.Imports {
			imported, _ := literal(spec.Path)
			imports = append(imports, strings.TrimPrefix(imported, module))
		}
		slices.Sort(imports)
		graph[dir] = slices.Compact(imports)
	})
	return graph
}

// eachFile parses the non-test files of the main module.
func eachFile(t *testing.T, mode parser.Mode, visit func(path string, f *ast.File)) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			return skipDir(path, d)
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, mode)
		if err == nil {
			visit(path, f)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// skipDir skips other modules, test data and hidden directories.
func skipDir(path string, d fs.DirEntry) error {
	if path == "." {
		return nil
	}
	if isIgnoredDir(d.Name()) {
		return filepath.SkipDir
	}
	if _, err := os.Stat(filepath.Join(path, "go.mod")); err == nil {
		return filepath.SkipDir
	}
	return nil
}

// isIgnoredDir reports whether a directory with this name holds no source code of ours.
func isIgnoredDir(name string) bool {
	return strings.HasPrefix(name, ".") || name == "testdata" || name == "jocko-data" || name == "node_modules"
}

func hasPackageComment(t *testing.T, dir string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil,
			parser.PackageClauseOnly|parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		if f.Doc != nil && !strings.HasSuffix(file, "_test.go") {
			return true
		}
	}
	return false
}
