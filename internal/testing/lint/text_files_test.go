package lint_test

import (
	"go/ast"
	"go/parser"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// rawReadAllowed lists the files and packages of the product that may call os.ReadFile, because no person writes what they read.
var rawReadAllowed = []string{
	"cmd/jocko/health.go", "cmd/jocko/holder_linux.go",
	"internal/security/auth/kerberos/keytab.go", "internal/security/auth/kerberos/ticket_cache.go",
	"internal/security/renewal/version.go", // which only hashes a file
	"internal/config/kafkaenv/volumes.go", "internal/testing/script", "internal/base/textfile", "internal/base/vfs",
	"internal/tool/backup", "internal/tool/kafkaimport/source.go", "internal/tool/kafkaimport/target.go",
}

// A byte order mark must not become part of a config's key, a password or a certificate.
func TestTextFilesAreDecoded(t *testing.T) {
	enterRoot(t)
	eachFile(t, parser.SkipObjectResolution, func(path string, f *ast.File) {
		path = filepath.ToSlash(path)
		isProduct := (strings.HasPrefix(path, "cmd/") || strings.HasPrefix(path, "internal/")) && !strings.Contains(path, "/gen/")
		if !isProduct || slices.Contains(rawReadAllowed, path) || slices.Contains(rawReadAllowed, filepath.ToSlash(filepath.Dir(path))) {
			return
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if s, ok := n.(*ast.SelectorExpr); ok && s.Sel.Name == "ReadFile" {
				if x, ok := s.X.(*ast.Ident); ok && x.Name == "os" {
					t.Errorf("%s uses os.ReadFile: use textfile.Read for a file that a user supplies", path)
				}
			}
			return true
		})
	})
}
