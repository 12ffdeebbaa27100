package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
)

const manDir = "../../deploy/man"

// TestManPages checks that the pages are up to date, and validates them with groff if it is installed.
func TestManPages(t *testing.T) {
	want := make(map[string]bool)
	err := walkManCommands(newRoot(), func(cmd *cobra.Command) error {
		name := manName(cmd) + ".1"
		want[name] = true
		have, err := os.ReadFile(filepath.Join(manDir, name))
		if err != nil || !bytes.Equal(have, manPage(cmd)) {
			t.Errorf("%s is out of date (%v): run go generate ./cmd/jocko", name, err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(manDir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if !want[filepath.Base(file)] {
			t.Errorf("%s does not belong to any command", file)
		}
	}
	groff, err := exec.LookPath("groff")
	if err != nil {
		return
	}
	out, err := exec.Command(groff, append([]string{"-man", "-ww", "-z", "-K", "utf8"}, files...)...).
		CombinedOutput()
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
