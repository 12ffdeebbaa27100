package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// TestGeneratedFilesAreCurrent compares the committed files with the generator's output.
func TestGeneratedFilesAreCurrent(t *testing.T) {
	files, err := Generate()
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		got, err := os.ReadFile(filepath.Join("..", name))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("%s is out of date; run go generate ./internal/protocol", name)
		}
	}
	existing, err := filepath.Glob("../zz_generated_*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range existing {
		if files[filepath.Base(name)] == nil {
			t.Errorf("%s is not generated from any schema", name)
		}
	}
}
