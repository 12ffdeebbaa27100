// Package tier assigns tests to tiers.
//
// The unit tier is what go test ./... runs by default. It needs only Go, starts no broker subprocesses and takes
// under two minutes on two cores. The integration tier adds the tests that call Integration. Long-running campaigns
// are listed in .ci/campaign.
package tier

import (
	"os"
	"os/exec"
	"runtime/debug"
	"testing"
)

// IntegrationEnv is the environment variable that enables the integration tier when set to 1. It has no JOCKO_
// prefix because broker subprocesses inherit it and would parse it as a config key.
const IntegrationEnv = "TEST_INTEGRATION"

// Integration skips the test unless the integration tier is enabled. Call it first in a test that starts a broker
// subprocess, needs root, or takes more than a few seconds.
func Integration(t testing.TB) {
	t.Helper()
	if !isIntegration() {
		t.Skipf("integration test: set %s=1 or run make integration", IntegrationEnv)
	}
}

// Size returns how many cases a randomized test runs: a sample in the unit tier, and all in the integration tier.
func Size[N ~int | ~uint64](sample, all N) N {
	if isIntegration() {
		return all
	}
	return sample
}

// Sample runs one in every n cases of a table in the unit tier, and the others in the integration tier. Call it first
// in the subtest of case i.
func Sample(t testing.TB, i, n int) {
	t.Helper()
	if i%n != 0 {
		Integration(t)
	}
}

// RelaxGC makes the unit tier collect garbage a quarter as often. Call it from TestMain in a package whose tests copy
// in-memory disks: their live heap is small, and collecting it takes a quarter of their time.
func RelaxGC() {
	if !isIntegration() {
		debug.SetGCPercent(400)
	}
}

func isIntegration() bool { return os.Getenv(IntegrationEnv) == "1" }

// Missing ends a test that lacks a program, a privilege or a kernel feature. It skips the test or, under CI=true, fails
// it: a skip there would hide that a check no longer runs.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatalf("missing dependency under CI=true: "+format, args...)
	}
	t.Skipf(format, args...)
}

// RequirePrograms calls Missing unless all the programs are on PATH.
func RequirePrograms(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			Missing(t, "%s is not installed", name)
		}
	}
}
