package deploy

import (
	"os"
	"os/exec"
	"testing"
)

// reportMissing skips a test that cannot run on this machine or, under CI=true, fails it. It repeats tier.Missing,
// because this module does not depend on the main one.
func reportMissing(t *testing.T, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatalf("missing dependency under CI=true: "+format, args...)
	}
	t.Skipf(format, args...)
}

// requirePrograms calls reportMissing unless the programs are on PATH.
func requirePrograms(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			reportMissing(t, "%s is not installed; see deploy/README.md", name)
		}
	}
}
