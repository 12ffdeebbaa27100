package config

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestSupportedKeysHaveReaders checks that production code reads every supported key. A key counts as read if code
// outside this package uses its variable, directly or through a function of this package. Validating a key or using
// its name does not count. A broker key also counts if it is the default or a bound of a key that is read.
func TestSupportedKeysHaveReaders(t *testing.T) {
	uses, variables := parseConfigPackage(t)
	// PLAINTEXT is the only security protocol, so this key's whole effect is to reject other listeners.
	read := map[*Key]bool{ListenerSecurityProtocolMap.Key: true}
	visited := make(map[string]bool)
	var visit func(name string)
	visit = func(name string) {
		if visited[name] || strings.HasPrefix(strings.ToLower(name), "check") {
			return
		}
		visited[name] = true
		if k := variables[name]; k != nil {
			read[k] = true
			for _, s := range k.Synonyms {
				read[Brokers.Get(s.Name)] = true
			}
		}
		for _, used := range uses[name] {
			visit(used)
		}
	}
	for _, root := range []string{"..", "provider", "../../cmd"} {
		walkSources(t, root, func(f *ast.File) {
			for _, name := range references(f, "config") {
				visit(name)
			}
		})
	}
	for _, b := range groupBounds {
		if read[b.key] {
			read[Brokers.Get(b.low)], read[Brokers.Get(b.high)] = true, true
		}
	}
	for _, s := range []*Set{Brokers, Topics, Groups, Clients} {
		for k := range s.All() {
			if k.Status == Supported && !read[k] {
				t.Errorf("%s has no reader: implement it, or set its Status and Reason", k.Name)
			}
		}
	}
}

// parseConfigPackage returns the identifiers that each function of this package uses, and the key that each
// variable declares.
func parseConfigPackage(t *testing.T) (uses map[string][]string, variables map[string]*Key) {
	uses, variables = make(map[string][]string), make(map[string]*Key)
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		ast.Inspect(parseSource(t, path), func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv == nil {
					uses[n.Name.Name] = references(n.Body, "")
				}
			case *ast.ValueSpec:
				if len(n.Values) == 1 {
					variables[n.Names[0].Name] = declaredKey(n.Values[0])
				}
			default:
				return true
			}
			return false
		})
	}
	return uses, variables
}

// declaredKey returns the key of an expression of the form Type{declare(Set, Key{Name: "...", ...})}, or nil.
func declaredKey(x ast.Expr) *Key {
	typed, ok := x.(*ast.CompositeLit)
	if !ok || len(typed.Elts) != 1 {
		return nil
	}
	call, ok := typed.Elts[0].(*ast.CallExpr)
	if !ok || !isIdent(call.Fun, "declare") {
		return nil
	}
	sets := map[string]*Set{"Brokers": Brokers, "Topics": Topics, "Groups": Groups, "Clients": Clients}
	field := call.Args[1].(*ast.CompositeLit).Elts[0].(*ast.KeyValueExpr)
	name, _ := strconv.Unquote(field.Value.(*ast.BasicLit).Value)
	return sets[call.Args[0].(*ast.Ident).Name].Get(name)
}

// references returns the identifiers of package pkg under root, except in selectors of the form X.Name.
// If pkg is empty, it returns unqualified identifiers.
func references(root ast.Node, pkg string) (names []string) {
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			if isIdent(n.X, pkg) {
				names = append(names, n.Sel.Name)
			}
			return n.Sel.Name != "Name"
		case *ast.Ident:
			if pkg == "" {
				names = append(names, n.Name)
			}
		}
		return true
	})
	return names
}

func isIdent(x ast.Expr, name string) bool {
	id, ok := x.(*ast.Ident)
	return ok && id.Name == name
}

// walkSources visits the files under root that belong to the jocko binary.
func walkSources(t *testing.T, root string, visit func(*ast.File)) {
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{"config", "coordtest", "gen", "script", "sim", "testdata"}, d.Name()):
			return filepath.SkipDir
		case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
			visit(parseSource(t, path))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func parseSource(t *testing.T, path string) *ast.File {
	f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return f
}
