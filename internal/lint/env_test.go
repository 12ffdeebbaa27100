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

// outside lists what reaches around node.Env: an import path, or a function or variable of one, and
// the files or packages of internal/ that may name it all the same. Everything else takes what Env
// gave it.
var outside = map[string][]string{
	"crypto/rand":            {"internal/node/env.go"},
	"math/rand/v2.Uint64":    {"internal/commitlog"},
	"math/rand":              {},
	"net.Dial":               {},
	"net.DialTimeout":        {},
	"net.DialTCP":            {},
	"net.Dialer":             {"internal/node/env.go"},
	"net.Listen":             {"internal/node/env.go", "internal/server/socket_linux.go", "internal/server/socket_other.go"}, // Env.Bind
	"net.ListenTCP":          {},
	"net.ListenConfig":       {},
	"net/http.DefaultClient": {},
	"net/http.Get":           {},
	"net/http.Post":          {},
	"net/http.PostForm":      {},
	"net/http.Head":          {},
	// How long something took and when it is due is no wall clock: it is virtual in tests, too.
	"time.Now": {
		"internal/broker", "internal/rpc", "internal/commitlog", "internal/controller",
		"internal/coordinator",
		"internal/coordinator/group", "internal/coordinator/txn", "internal/node/env.go",
		"internal/membership", "internal/node/node.go", "internal/timing", "internal/replica/feed.go",
		"internal/replica/lead.go", "internal/replica/lease.go", "internal/replica/queue.go",
		"internal/replication", "internal/throttle",
		"internal/raft", "internal/diskmonitor", "internal/serf", "internal/server",
		"internal/vfs",
	},
}

// TestNothingReachesAroundEnv: what a node does depends on its configuration, its Env, and who
// calls it. The rest of the process, and whoever runs it, can't change it.
func TestNothingReachesAroundEnv(t *testing.T) {
	used := make(map[string]bool)
	eachFile(t, parser.SkipObjectResolution, func(path string, f *ast.File) {
		path = filepath.ToSlash(path)
		if !strings.HasPrefix(path, "internal/") || isForTests(filepath.ToSlash(filepath.Dir(path))) ||
			strings.HasPrefix(path, "internal/client/") { // what runs outside of any node
			return
		}
		for _, name := range reached(t, f) {
			dir := filepath.ToSlash(filepath.Dir(path))
			used[name+" "+path], used[name+" "+dir] = true, true
			if !slices.Contains(outside[name], path) && !slices.Contains(outside[name], dir) {
				t.Errorf("%s names %s, which has to come from node.Env", path, name)
			}
		}
	})
	for name, paths := range outside {
		for _, path := range paths {
			if !used[name+" "+path] {
				t.Errorf("%s no longer names %s: take it off the list", path, name)
			}
		}
	}
}

// reached are the names in a file that the table lists, and functions of math/rand/v2 that draw
// from the source of the process.
func reached(t *testing.T, f *ast.File) (names []string) {
	imports := make(map[string]string) // by the name that the file gives them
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
		if _, listed := outside[path]; listed {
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
		if _, listed := outside[name]; listed || path == "math/rand/v2" && drawing[s.Sel.Name] {
			names = append(names, name)
		}
		return true
	})
	return names
}

// drawing are the functions of math/rand/v2 that use the source of the process.
var drawing = map[string]bool{
	"Int": true, "IntN": true, "Int32": true, "Int32N": true, "Int64": true, "Int64N": true,
	"Uint": true, "UintN": true, "Uint32": true, "Uint32N": true, "Uint64": true, "Uint64N": true,
	"Float32": true, "Float64": true, "NormFloat64": true, "ExpFloat64": true,
	"Perm": true, "Shuffle": true, "N": true,
}
