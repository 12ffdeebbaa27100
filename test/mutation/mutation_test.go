package mutation_test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// A mutant is a one- or two-line fault that a test must catch. They are listed in test/mutation/testdata/*.txt, and
// cover the documented guarantees, the checkers and security. The format is:
//
//	== description of the fault
//	internal/storage/commitlog/flush.go
//	- a line of that file
//	- the line after it
//	+ the replacement, if any
//	? ./internal/storage/commitlog TestGroupFlush|TestOther
//
// The lines to replace must occur exactly once in the file, ignoring indentation. More edits, also of other files,
// may precede the final line, which gives the package and the pattern for go test -run. Lines that begin with # are
// comments.
type mutant struct {
	title, location string // location is its file and line in the list
	edits           []edit
	pkg, patterns   string
}

// edit replaces consecutive lines of a file.
type edit struct {
	file     string
	old, new []string
}

var (
	mutantFlag = flag.String("mutants", "",
		"apply the mutants whose titles match this regular expression and run the tests that must catch them")
	raceFlag = flag.Bool("mutants.race", false, "run those tests with the race detector")
)

// TestMutants runs the mutants that -mutants selects, one at a time. They match source text, so they are not checked with
// every change.
func TestMutants(t *testing.T) {
	if *mutantFlag == "" {
		t.Skip("run with -mutants")
	}
	// All paths are relative to the repository root. go test does not see a change of directory in TestMain: it would
	// track the wrong files, and keep a cached result after the code has changed.
	t.Chdir("../..")
	lists, err := filepath.Glob("test/mutation/testdata/*.txt")
	if err != nil || len(lists) == 0 {
		t.Fatalf("no mutants: %v", err)
	}
	var mutants []mutant
	for _, list := range lists {
		mutants = append(mutants, readMutants(t, list)...)
	}
	only := regexp.MustCompile(*mutantFlag)
	mutants = slices.DeleteFunc(mutants, func(m mutant) bool { return !only.MatchString(m.title) })
	if len(mutants) == 0 {
		t.Fatalf("no mutant's title matches %q", only)
	}
	for _, m := range mutants {
		t.Run(m.title, func(t *testing.T) {
			files, err := m.apply()
			if err == nil {
				err = m.findTests()
			}
			if err != nil {
				t.Fatalf("%s: %v", m.location, err)
			}
			m.run(t, files)
		})
	}
}

func readMutants(t *testing.T, list string) []mutant {
	b, err := os.ReadFile(list)
	if err != nil {
		t.Fatal(err)
	}
	var mutants []mutant
	var m mutant
	for i, line := range strings.Split(string(b), "\n") {
		location := fmt.Sprintf("%s:%d", list, i+1)
		if err := m.read(line, location); err != nil {
			t.Fatalf("%s: %v", location, err)
		}
		if m.pkg != "" {
			mutants = append(mutants, m)
			m = mutant{}
		}
	}
	if m.title != "" {
		t.Fatalf("%s: missing the line with the package and test pattern", m.location)
	}
	return mutants
}

// read parses one line of a list.
func (m *mutant) read(line, location string) error {
	word, rest, _ := strings.Cut(line, " ")
	switch {
	case line == "" || line[0] == '#':
	case word == "==":
		if m.title != "" {
			return errors.New("previous mutant has no line with a package and a pattern")
		}
		m.title, m.location = rest, location
	case m.title == "":
		return errors.New("a mutant must begin with == and a title")
	case line[0] == '-' || line[0] == '+':
		return m.readEdit(line[0] == '-', strings.TrimSpace(line[1:]))
	case word == "?":
		m.pkg, m.patterns, _ = strings.Cut(rest, " ")
		if m.pkg == "" || m.patterns == "" || len(m.edits) == 0 {
			return errors.New("want ? PACKAGE PATTERN after at least one edit")
		}
	default:
		m.edits = append(m.edits, edit{file: line})
	}
	return nil
}

func (m *mutant) readEdit(old bool, text string) error {
	if len(m.edits) == 0 {
		return errors.New("no file is named")
	}
	e := &m.edits[len(m.edits)-1]
	if !old {
		e.new = append(e.new, text)
		return nil
	}
	if len(e.new) > 0 { // another edit in the same file
		m.edits = append(m.edits, edit{file: e.file})
		e = &m.edits[len(m.edits)-1]
	}
	e.old = append(e.old, text)
	return nil
}

// apply returns the mutated contents of the mutant's files.
func (m *mutant) apply() (map[string]string, error) {
	files := make(map[string]string)
	for _, e := range m.edits {
		text, known := files[e.file]
		if !known {
			b, err := os.ReadFile(e.file)
			if err != nil {
				return nil, err
			}
			text = string(b)
		}
		var err error
		if files[e.file], err = e.apply(text); err != nil {
			return nil, fmt.Errorf("%s: %w", e.file, err)
		}
	}
	return files, nil
}

func (e *edit) apply(text string) (string, error) {
	lines := strings.Split(text, "\n")
	at := -1
	for i := range len(lines) - len(e.old) + 1 {
		if !e.matches(lines[i:]) {
			continue
		}
		if at >= 0 {
			return "", fmt.Errorf("%q occurs twice, in lines %d and %d", e.old, at+1, i+1)
		}
		at = i
	}
	if at < 0 || len(e.old) == 0 {
		return "", fmt.Errorf("%q not found", e.old)
	}
	out := append(append(append([]string{}, lines[:at]...), e.new...), lines[at+len(e.old):]...)
	return strings.Join(out, "\n"), nil
}

func (e *edit) matches(lines []string) bool {
	for i, old := range e.old {
		if strings.TrimSpace(lines[i]) != old {
			return false
		}
	}
	return true
}

// findTests checks that a test function exists for each alternative of the pattern.
func (m *mutant) findTests() error {
	files, err := filepath.Glob(filepath.Join(m.pkg, "*_test.go"))
	if err != nil {
		return err
	}
	var text strings.Builder
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			return err
		}
		text.Write(b)
	}
	for pattern := range strings.SplitSeq(m.patterns, "|") {
		name, _, _ := strings.Cut(strings.Trim(pattern, "^$"), "/")
		if !strings.Contains(text.String(), "func "+name) {
			return fmt.Errorf("no test of %s begins with %s", m.pkg, name)
		}
	}
	return nil
}

// run tests the package with the mutant in a build overlay, leaving the source files unchanged.
func (m *mutant) run(t *testing.T, files map[string]string) {
	overlay := m.overlay(t, files)
	args := []string{
		"test", "-vet=off", "-count=1", "-failfast", "-timeout=3m", "-overlay=" + overlay, "-run=" + m.patterns,
		m.pkg,
	}
	if *raceFlag {
		args = append([]string{args[0], "-race"}, args[1:]...)
	}
	start := time.Now()
	out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	switch {
	case strings.Contains(string(out), "[build failed]") ||
		strings.Contains(string(out), "[setup failed]"):
		t.Fatalf("%s: mutant does not compile:\n%s", m.location, out)
	case strings.Contains(string(out), "no tests to run"):
		t.Fatalf("%s: no tests to run", m.location)
	case err == nil:
		t.Fatalf("%s: SURVIVED %s in %s", m.location, m.patterns, m.pkg)
	}
	t.Logf("caught in %v: %s", time.Since(start).Round(time.Millisecond),
		firstFailure(string(out)))
}

func (m *mutant) overlay(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	replace := make(map[string]string)
	for name, text := range files {
		real, err := filepath.Abs(name)
		if err != nil {
			t.Fatal(err)
		}
		replace[real] = filepath.Join(dir, fmt.Sprintf("%d.go", len(replace)))
		if err := os.WriteFile(replace[real], []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	overlay := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(overlay, b, 0o644); err != nil {
		t.Fatal(err)
	}
	return overlay
}

// failureLine matches the start of a test's message, which a harness outside the test files may have written.
var failureLine = regexp.MustCompile(`^\w+\.go:\d+:|_test\.go:|^panic:`)

// firstFailure returns the first line of test output.
func firstFailure(out string) string {
	for line := range strings.Lines(out) {
		if line = strings.TrimSpace(line); failureLine.MatchString(line) {
			return line
		}
	}
	return strings.TrimSpace(out)
}
