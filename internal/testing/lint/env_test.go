package lint_test

import (
	"go/ast"
	"go/parser"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// envBypassAllowed maps each import path or symbol that bypasses node.Env to the files or packages of internal/ that
// may still use it. All other code must go through Env.
var envBypassAllowed = map[string][]string{
	"crypto/rand":            {"internal/node/env.go", "internal/security/auth/sasl/scram.go", "internal/security/auth/sasl/passwords.go", "internal/security/auth/certs", "internal/security/auth/kerberos"},
	"math/rand/v2.Uint64":    {"internal/storage/commitlog", "internal/storage/commitlog/journal/half.go"}, // a salt must not follow from a seed
	"math/rand":              {},
	"net.Dial":               {},
	"net.DialTimeout":        {},
	"net.DialTCP":            {},
	"net.Dialer":             {"internal/node/env.go", "internal/security/auth/kerberos/kdc_transport.go"},                   // a KDC is outside the cluster
	"net.Listen":             {"internal/node/env.go", "internal/server/socket_linux.go", "internal/server/socket_other.go"}, // Env.Bind
	"net.ListenTCP":          {},
	"net.ListenConfig":       {},
	"net/http.DefaultClient": {},
	"net/http.Get":           {},
	"net/http.Post":          {},
	"net/http.PostForm":      {},
	"net/http.Head":          {},
}

// A node's behavior must depend only on its configuration, its Env and its requests, not on the rest of the process.
func TestNothingBypassesEnv(t *testing.T) {
	enterRoot(t)
	used := make(map[string]bool)
	eachFile(t, parser.SkipObjectResolution, func(path string, f *ast.File) {
		path = filepath.ToSlash(path)
		dir := filepath.ToSlash(filepath.Dir(path))
		if !isBrokerPackage(dir) || dir == "internal/testing/localcluster" { // which supplies the Env
			return
		}
		for _, name := range envBypasses(t, f) {
			used[name+" "+path] = true
			used[name+" "+dir] = true
			if !slices.Contains(envBypassAllowed[name], path) && !slices.Contains(envBypassAllowed[name], dir) {
				t.Errorf("%s uses %s, which must come from node.Env", path, name)
			}
		}
	})
	for name, paths := range envBypassAllowed {
		for _, path := range paths {
			if !used[name+" "+path] {
				t.Errorf("%s no longer uses %s: remove it from the list", path, name)
			}
		}
	}
}

// envBypasses returns a file's uses of the symbols in envBypassAllowed and globalRandFuncs.
func envBypasses(t *testing.T, f *ast.File) (names []string) {
	imports := make(map[string]string) // by local package name
	for _, spec := range f.Imports {
		path, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Base(strings.TrimSuffix(path, "/v2"))
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imports[name] = path
		if _, listed := envBypassAllowed[path]; listed {
			names = append(names, path)
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		s, ok := n.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		x, ok := s.X.(*ast.Ident)
		if !ok {
			return true
		}
		path := imports[x.Name]
		name := path + "." + s.Sel.Name
		if _, listed := envBypassAllowed[name]; listed || path == "math/rand/v2" && globalRandFuncs[s.Sel.Name] {
			names = append(names, name)
		}
		return true
	})
	return names
}

// globalRandFuncs are the functions of math/rand/v2 that use the global source.
var globalRandFuncs = map[string]bool{
	"Int": true, "IntN": true, "Int32": true, "Int32N": true, "Int64": true, "Int64N": true,
	"Uint": true, "UintN": true, "Uint32": true, "Uint32N": true, "Uint64": true, "Uint64N": true,
	"Float32": true, "Float64": true, "NormFloat64": true, "ExpFloat64": true,
	"Perm": true, "Shuffle": true, "N": true,
}
