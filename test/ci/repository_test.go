// Package ci_test tests how the scripts in .ci select steps, packages and files.
package ci_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

const checkoutDir = "../.."

// A repository is a Git working tree in which a test runs commands.
type repository struct {
	t   *testing.T
	dir string
	env []string
}

func openRepository(t *testing.T, dir string) *repository {
	if runtime.GOOS != "linux" {
		t.Skip("the scripts need the bash and the tools of Linux")
	}
	tier.RequirePrograms(t, "bash", "git", "go")
	t.Parallel()
	return &repository{t: t, dir: dir, env: append(os.Environ(), "BASE=", "PACKAGES=", "LC_ALL=C")}
}

// openCheckout returns the project's own working tree, which a test must not change.
func openCheckout(t *testing.T) *repository {
	if _, err := os.Stat(filepath.Join(checkoutDir, ".git")); err != nil {
		t.Skip("the source is not a Git checkout")
	}
	return openRepository(t, checkoutDir)
}

var sampleFiles = map[string]string{
	"go.mod":                         "module example.com/sample\n\ngo 1.26\n",
	"deploy/Dockerfile":              "",
	"docs/page.md":                   "# Page\n",
	"internal/low/low.go":            "package low\n",
	"internal/middle/middle.go":      `package middle; import _ "example.com/sample/internal/low"`,
	"internal/high/high.go":          `package high; import _ "example.com/sample/internal/middle"`,
	"internal/tester/tester_test.go": `package tester_test; import _ "example.com/sample/internal/middle"`,
	"internal/reader/reader_test.go": `package reader
		import ("os"; "testing")
		func TestPage(t *testing.T) {
			if page, _ := os.ReadFile("../../docs/page.md"); page[0] != '#' { t.Error("no title") }
		}`,
}

// newRepository returns a small module with the project's .ci directory. Its branch work equals its branch main, and has no upstream.
func newRepository(t *testing.T) *repository {
	r := openRepository(t, t.TempDir())
	r.env = append(r.env, "GIT_CONFIG_GLOBAL="+os.DevNull)
	must(t, os.CopyFS(filepath.Join(r.dir, ".ci"), os.DirFS(filepath.Join(checkoutDir, ".ci"))))
	for name, text := range sampleFiles {
		path := filepath.Join(r.dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		must(t, os.WriteFile(path, []byte(text), 0o644))
	}
	r.run(`git init -q -b main; git config user.name test; git config user.email test@example.com
		git add .; git commit -qm start; git switch -qc work`)
	return r
}

// run returns the output of a shell command, which must succeed.
func (r *repository) run(command string) string {
	r.t.Helper()
	cmd := exec.CommandContext(r.t.Context(), "bash", "-eo", "pipefail", "-c", command)
	cmd.Dir, cmd.Env = r.dir, r.env
	output, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", command, err, output)
	}
	return string(output)
}

// expect compares the words that a command prints.
func (r *repository) expect(command, want string) {
	r.t.Helper()
	if got := strings.Join(strings.Fields(r.run(command)), " "); got != want {
		r.t.Errorf("%s:\n got %q\nwant %q", command, got, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
