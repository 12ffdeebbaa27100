// Package mutation_test checks that the tests catch the mutants in testdata.
package mutation_test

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
