package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

// writeManPages writes the manual pages into dir and returns their paths.
func writeManPages(t *testing.T, dir string) []string {
	t.Helper()
	if err := writeMan(newRoot(), dir); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestManPages(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "jocko-removed.1"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	files := writeManPages(t, dir)
	for name, want := range map[string]bool{
		"jocko.1": true, "jocko-topic-create.1": true, "jocko-units.1": true,
		"jocko-man.1": false, "jocko-help.1": false, "jocko-removed.1": false,
	} {
		if got := slices.Contains(files, filepath.Join(dir, name)); got != want {
			t.Errorf("%s exists: %v, want %v", name, got, want)
		}
	}
}

func TestManPagesAreValidRoff(t *testing.T) {
	tier.Integration(t)
	tier.RequirePrograms(t, "groff")
	args := append([]string{"-man", "-ww", "-z", "-K", "utf8"}, writeManPages(t, t.TempDir())...)
	out, err := exec.Command("groff", args...).CombinedOutput()
	if err != nil || len(out) > 0 {
		t.Errorf("groff: %v\n%s", err, out)
	}
}

// TestRoff checks that roff requests and special characters are escaped.
func TestRoff(t *testing.T) {
	for text, want := range map[string]string{
		"plain":       "plain",
		".SH no":      `\&.SH no`,
		"'br":         `\(aqbr`,
		`a\b --c-d ~`: `a\eb \-\-c\-d \(ti`,
	} {
		if got := roff(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}
