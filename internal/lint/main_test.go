// Package lint_test checks the rules that apply to the whole source tree: the import graph, log messages and vocabulary.
package lint_test

import (
	"log"
	"os"
	"testing"
)

// TestMain runs the tests in the repository root, to which all paths are relative.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
