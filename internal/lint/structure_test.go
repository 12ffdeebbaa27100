package lint_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/travisjeffery/jocko/"

// mayImport is the import graph: the packages of this module that each package may import. A new edge requires a
// change here, which makes it visible in review. Test files are exempt.
var mayImport = map[string][]string{
	"internal/pool":                {},
	"internal/protocol":            {"internal/pool"},
	"internal/protocol/schema":     {},
	"internal/protocol/gen":        {"internal/protocol/schema"},
	"internal/protocol/recordjson": {"internal/protocol/schema"},
	"internal/record":              {"internal/pool"},
	"internal/commitlog/epochs":    {"internal/record"},
	"internal/vfs":                 {"internal/timing"},
	"internal/config":              {},
	"internal/config/gen":          {"internal/config"},
	"internal/metrics":             {},
	"internal/auth":                {},
	"internal/auth/sasl":           {"internal/auth", "internal/auth/certs", "internal/config", "internal/protocol"},
	"internal/auth/acl":            {"internal/auth"},
	"internal/audit":               {},
	"internal/auth/certs":          {"internal/config"},
	"internal/throttle":            {},
	"internal/timing":              {},

	"internal/metrics/gen": {"internal/metrics"},
	"internal/tool/client": {
		"internal/auth", "internal/auth/acl", "internal/auth/certs", "internal/auth/sasl",
		"internal/config", "internal/pool", "internal/protocol", "internal/record", "internal/retention",
		"internal/retention/forecast", "internal/balance", "internal/quota",
	},
	"internal/tool/explain": {
		"internal/tool/client", "internal/config", "internal/metadata", "internal/retention", "internal/retention/forecast",
	},
	"internal/tool/console": {
		"internal/auth", "internal/auth/acl", "internal/auth/sasl", "internal/balance", "internal/tool/client", "internal/tool/doctor",
		"internal/tool/explain", "internal/tool/schemaregistry", "internal/throttle",
	},

	"internal/tool/schemaregistry": {},
	"internal/kafkaenv":            {"internal/auth/sasl", "internal/commitlog", "internal/config", "internal/vfs"},

	"internal/tool/doctor": {"internal/balance", "internal/tool/client", "internal/config", "internal/protocol", "internal/retention/forecast"},
	"internal/tool/backup": {"internal/commitlog", "internal/raft", "internal/vfs"},
	"internal/tool/kafkaimport": {
		"internal/auth/sasl", "internal/commitlog", "internal/config", "internal/controller", "internal/metadata", "internal/protocol",
		"internal/quota", "internal/raft", "internal/record", "internal/vfs",
	},

	"internal/retention":          {"internal/config"},
	"internal/retention/forecast": {"internal/retention"},
	"internal/balance":            {"internal/config", "internal/retention"},
	"internal/diskmonitor": {
		"internal/rpc", "internal/commitlog", "internal/config", "internal/coordinator/group", "internal/metadata",
		"internal/protocol", "internal/record", "internal/replica", "internal/retention", "internal/vfs",
	},

	"internal/commitlog": {
		"internal/commitlog/epochs", "internal/pool", "internal/protocol", "internal/timing", "internal/record",
		"internal/config", "internal/retention", "internal/throttle", "internal/vfs",
	},
	"internal/quota":    {"internal/protocol", "internal/throttle"},
	"internal/metadata": {"internal/auth", "internal/auth/acl", "internal/protocol", "internal/record"},

	"internal/replica/isr": {"internal/metadata", "internal/protocol", "internal/record"},

	"internal/raft": {"internal/metadata", "internal/protocol", "internal/timing", "internal/vfs"},
	"internal/replica": {
		"internal/commitlog", "internal/config", "internal/replica/isr", "internal/metadata",
		"internal/metrics", "internal/protocol", "internal/record", "internal/timing",
	},

	"internal/rpc":  {"internal/metadata", "internal/metrics", "internal/protocol", "internal/timing"},
	"internal/serf": {"internal/protocol", "internal/timing"},
	"internal/membership": {
		"internal/rpc", "internal/metadata", "internal/protocol", "internal/timing", "internal/serf",
		"internal/vfs",
	},

	"internal/controller": {
		"internal/auth/sasl",
		"internal/quota",
		"internal/auth", "internal/auth/acl",
		"internal/rpc",
		"internal/config", "internal/metadata", "internal/protocol", "internal/timing",
		"internal/retention", "internal/balance",
	},

	"internal/coordinator": {
		"internal/metadata", "internal/pool", "internal/protocol",
		"internal/record", "internal/replica",
	},
	"internal/coordinator/coordtest": {
		"internal/coordinator", "internal/metadata", "internal/protocol",
		"internal/record", "internal/replica",
	},
	"internal/coordinator/group": {
		"internal/coordinator/share",
		"internal/config", "internal/coordinator", "internal/metadata", "internal/metrics",
		"internal/protocol", "internal/record",
	},
	"internal/coordinator/share": {
		"internal/config", "internal/coordinator", "internal/metadata", "internal/protocol", "internal/record",
		"internal/rpc",
	},
	"internal/coordinator/txn": {
		"internal/rpc", "internal/timing",
		"internal/config", "internal/coordinator", "internal/metadata", "internal/metrics",
		"internal/protocol", "internal/record",
	},

	"internal/sharepartition": {
		"internal/commitlog", "internal/config", "internal/coordinator/share", "internal/metadata", "internal/metrics",
		"internal/pool", "internal/protocol", "internal/record", "internal/replica", "internal/rpc",
	},

	"internal/replication": {
		"internal/commitlog", "internal/rpc", "internal/replica/isr", "internal/metadata", "internal/protocol",
		"internal/timing", "internal/record", "internal/replica", "internal/throttle",
	},

	"internal/server": {"internal/metrics", "internal/pool", "internal/protocol", "internal/timing"},
	"internal/broker": {
		"internal/sharepartition",
		"internal/coordinator/share",
		"internal/auth/sasl",
		"internal/quota",
		"internal/auth/acl",
		"internal/auth", "internal/rpc",
		"internal/commitlog", "internal/config", "internal/controller", "internal/coordinator",
		"internal/coordinator/group",
		"internal/coordinator/txn", "internal/metadata", "internal/metrics", "internal/pool",
		"internal/protocol", "internal/record", "internal/replica", "internal/server", "internal/balance",
	},
	"internal/ops": {},
	"internal/node": {
		"internal/sharepartition",
		"internal/coordinator/share", "internal/record",
		"internal/auth/sasl",
		"internal/quota",
		"internal/auth/certs",
		"internal/audit", "internal/auth/acl",
		"internal/rpc",
		"internal/ops", "internal/broker", "internal/commitlog", "internal/config",
		"internal/controller",
		"internal/coordinator", "internal/coordinator/group", "internal/coordinator/txn",
		"internal/membership",
		"internal/metadata", "internal/metrics", "internal/protocol", "internal/timing", "internal/raft",
		"internal/replica", "internal/replication", "internal/retention", "internal/diskmonitor", "internal/serf", "internal/server", "internal/vfs",
	},

	"internal/script": {},
	"test/chaos": {
		"internal/rpc", "internal/config", "internal/controller", "internal/metadata", "internal/node",
		"internal/protocol", "internal/record", "internal/vfs", "internal/virtualnet",
	},
	"test/modelcheck": {
		"internal/config", "internal/controller", "internal/commitlog/epochs", "internal/replica/isr",
		"internal/metadata", "internal/protocol", "internal/record",
	},
	"test/authz":              {"internal/auth", "internal/auth/acl", "internal/protocol", "internal/record", "internal/script"},
	"test/tier":               {},
	"test/sim/replay":         {},
	"test/sim/replay/overlay": {},
	"internal/virtualnet":     {},
	"test/restart":            {"internal/config", "test/chaos", "internal/vfs"},
	"test/sim": {
		"internal/config", "internal/node", "internal/server", "internal/virtualnet", "internal/vfs",
	},

	"examples/transactions": {},
	"examples/work-queue":   {},

	"jockotest": {
		"internal/auth/sasl",
		"internal/auth/certs",
		"internal/config", "internal/node", "internal/server", "internal/virtualnet", "internal/vfs",
	},
	"cmd/jocko": {
		"internal/auth", "internal/auth/acl", "internal/auth/certs", "internal/auth/sasl", "internal/quota",
		"internal/tool/backup", "internal/tool/doctor", "internal/tool/kafkaimport",
		"internal/tool/client", "internal/commitlog", "internal/config", "internal/metadata",
		"internal/node", "internal/protocol", "internal/tool/console", "internal/tool/explain", "internal/ops",
		"internal/protocol/recordjson", "internal/raft", "internal/record",
		"internal/vfs", "internal/balance",
		"internal/tool/schemaregistry", "internal/kafkaenv",
	},
}

// testOnlyPackages lists the packages, with their subpackages, that only tests may import.
var testOnlyPackages = []string{"internal/script", "internal/virtualnet", "test", "jockotest"}

// vagueNames are directory names that do not describe their contents.
var vagueNames = []string{
	"util", "utils", "common", "helper", "helpers", "manager", "base", "misc",
	"types", "impl", "service",
}

func TestImportGraph(t *testing.T) {
	for dir, imports := range packages(t) {
		allowed, known := mayImport[dir]
		if !known {
			t.Errorf("package %s is not in the table of internal/lint/structure_test.go", dir)
			continue
		}
		for _, imp := range imports {
			if !slices.Contains(allowed, imp) {
				t.Errorf("package %s may not import %s", dir, imp)
			}
		}
	}
}

// An allowed but unused edge would let an import be added without review.
func TestNoUnusedImportEdges(t *testing.T) {
	all := packages(t)
	for dir, allowed := range mayImport {
		imports, found := all[dir]
		if !found {
			t.Errorf("the table of internal/lint/structure_test.go has a package %s, which isn't there", dir)
			continue
		}
		for _, imp := range allowed {
			if !slices.Contains(imports, imp) {
				t.Errorf("package %s is allowed to import %s but does not", dir, imp)
			}
		}
	}
}

// Test-only packages must stay out of the binary.
func TestProductionCodeImportsNoTestPackages(t *testing.T) {
	for dir, imports := range packages(t) {
		for _, imp := range imports {
			if isTestOnly(imp) && !isTestOnly(dir) {
				t.Errorf("package %s imports test-only package %s", dir, imp)
			}
		}
	}
}

func isTestOnly(dir string) bool {
	return slices.ContainsFunc(testOnlyPackages, func(name string) bool {
		return dir == name || strings.HasPrefix(dir, name+"/")
	})
}

func TestEveryPackageHasAComment(t *testing.T) {
	for dir := range packages(t) {
		if !hasPackageComment(t, dir) {
			t.Errorf("package %s has no package comment", dir)
		}
	}
}

func TestNoVagueNames(t *testing.T) {
	for dir := range packages(t) {
		if slices.Contains(vagueNames, filepath.Base(dir)) {
			t.Errorf("package %s: name is too vague", dir)
		}
	}
}

// Only internal/pool may use sync.Pool. All other code uses pool.Pool, which poisons returned objects. The buffers
// inside the gzip and zstd libraries are inaccessible, so their pools in internal/record poison nothing and are
// marked noPoison.
func TestPoolsArePoisoned(t *testing.T) {
	eachFile(t, parser.SkipObjectResolution, func(path string, f *ast.File) {
		dir := filepath.ToSlash(filepath.Dir(path))
		if dir == "internal/pool" || isTestOnly(dir) {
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

// packages maps each package directory of the main module to the module packages that its non-test files import.
func packages(t *testing.T) map[string][]string {
	t.Helper()
	out := make(map[string][]string)
	eachFile(t, parser.ImportsOnly, func(path string, f *ast.File) {
		dir := filepath.ToSlash(filepath.Dir(path))
		out[dir] = append(out[dir], moduleImports(f.Imports)...)
	})
	return out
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
	if strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" || d.Name() == "jocko-data" || d.Name() == "node_modules" {
		return filepath.SkipDir
	}
	if _, err := os.Stat(filepath.Join(path, "go.mod")); err == nil {
		return filepath.SkipDir
	}
	return nil
}

// moduleImports returns the imports that are packages of this module.
func moduleImports(specs []*ast.ImportSpec) []string {
	var out []string
	for _, spec := range specs {
		path, err := strconv.Unquote(spec.Path.Value)
		if rest, ok := strings.CutPrefix(path, module); err == nil && ok {
			out = append(out, rest)
		}
	}
	return out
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
