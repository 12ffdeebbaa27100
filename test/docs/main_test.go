// Package docs_test runs the commands in the documentation, and checks its links and the files in deploy.
package docs_test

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
