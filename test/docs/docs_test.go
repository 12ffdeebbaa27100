//go:build unix

package docs_test

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/testing/script"
)

var runDocs = flag.Bool("docs", false, "run the commands of the README, the tour and the other tutorials")

// inNamespace is the environment variable set in the process that runs in its own network namespace.
const inNamespace = "JOCKO_DOCS_NAMESPACE"

// docPorts are the ports that the pages use: the defaults of a broker.
var docPorts = []string{"9092", "9192", "9292", "9094", "9194", "9294", "9680", "9681", "9682"}

// TestDocs runs the commands of the README, the tour and the other tutorials in order, as a new user would: in a
// home directory that contains only the checkout, and on the default ports. See docPage for the page format. It runs
// in its own network namespace if the system supports that, and otherwise on the host's loopback interface if the
// ports are free.
//
// With -rewrite, it updates the pages with the actual output.
func TestDocs(t *testing.T) {
	enterRoot(t)
	if !*runDocs {
		t.Skip("use -docs to run the commands in the documentation")
	}
	if os.Getenv(inNamespace) == "" {
		if ran, err := rerunIsolated(t); ran {
			if err != nil {
				t.Fatal(err)
			}
			return
		}
		requireFreePorts(t)
	} else if err := loopbackUp(); err != nil {
		t.Fatal(err)
	}
	home := newHome(t)
	for _, page := range []string{
		"README.md", "docs/manual/tour.md", "examples/cluster/README.md",
		"examples/securing/README.md",
		"docs/manual/secure.md", // last, because it selects a profile
	} {
		if !t.Failed() {
			runPage(t, home, page)
		}
	}
}

// rerunIsolated runs this test again in a network namespace. It reports whether it could.
func rerunIsolated(t *testing.T) (ran bool, err error) {
	self, err := os.Executable()
	if err != nil {
		return false, err
	}
	cmd := exec.Command(self, append(os.Args[1:], "-test.run=^TestDocs$")...)
	if !isolate(cmd) {
		return false, nil
	}
	cmd.Dir = "test/docs" // enterRoot expects to start in the package directory
	cmd.Env = append(os.Environ(), inNamespace+"=1")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Start(); err != nil {
		t.Logf("no network namespace: %v", err)
		return false, nil
	}
	return true, cmd.Wait()
}

func requireFreePorts(t *testing.T) {
	for _, port := range docPorts {
		l, err := net.Listen("tcp", "127.0.0.1:"+port)
		if err != nil {
			t.Fatalf("documentation commands need port %s or their own network namespace: %v", port, err)
		}
		l.Close()
	}
}

// newHome makes a home directory with a copy of this tree in ~/jocko, and returns its path.
func newHome(t *testing.T) string {
	home := filepath.Join(t.TempDir(), "you")
	tree := filepath.Join(home, "jocko")
	for _, dir := range []string{home, tree} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	snapshot := `git ls-files -z --cached --others --exclude-standard |
		while IFS= read -r -d '' f; do [[ -e $f ]] && printf '%s\0' "$f"; done |
		tar cf - --null -T - | tar xf - -C "$1"`
	out, err := exec.Command("bash", "-c", snapshot, "bash", tree).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return home
}

// runPage runs the chapters of a page. The README starts in the checkout. Each chapter of another page starts in an
// empty directory, with the binaries that the README installed.
func runPage(t *testing.T, home, path string) {
	page, err := readPage(path)
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range page.chapters {
		dir := filepath.Join(home, "jocko")
		if path != "README.md" {
			dir = filepath.Join(home, chapterDir(path, i+1))
			if err := os.Mkdir(dir, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		t.Run(filepath.Base(path)+"/"+c.title, func(t *testing.T) {
			runChapter(t, home, dir, page, c)
		})
	}
	if err := page.save(); err != nil {
		t.Fatal(err)
	}
}

// chapterDir returns the name of the directory in which a chapter starts.
func chapterDir(path string, chapter int) string {
	if path == "docs/manual/tour.md" {
		return fmt.Sprintf("chapter-%d", chapter)
	}
	return fmt.Sprintf("%s-%d", filepath.Base(filepath.Dir(path)), chapter)
}

func runChapter(t *testing.T, home, dir string, page *docPage, c docChapter) {
	s := startShell(t, home, dir)
	defer s.close()
	for _, step := range c.steps {
		out, code, err := s.run(step)
		if err != nil || code != step.exit {
			t.Fatalf("%s:%d: exit code %d, want %d (%v)\n%s\n---- prints\n%s",
				page.path, step.line, code, step.exit, err, step.commands, out)
		}
		if step.output == nil || sameOutput(step.output.text, out) {
			continue
		}
		if script.Rewriting() && !strings.Contains(step.output.text, "...") {
			page.replace(step.output, out)
			continue
		}
		t.Errorf("%s:%d:\n%s\n---- want\n%s\n---- got\n%s",
			page.path, step.line, step.commands, step.output.text, out)
	}
}

// chapterTimeout bounds a chapter's commands, including the README's compilation.
const chapterTimeout = 4 * time.Minute
