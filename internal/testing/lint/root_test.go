// Package lint_test checks the rules that apply to the whole source tree: imports, statements, log messages and
// vocabulary.
package lint_test

import "testing"

// enterRoot runs the test in the repository root, to which all paths are relative. Doing that in TestMain would hide
// the directory from Go's test cache, which would then miss changes to the files that the test reads.
func enterRoot(t *testing.T) { t.Chdir("../../..") }
