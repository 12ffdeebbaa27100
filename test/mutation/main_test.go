// Package mutation_test checks that the tests catch the mutants in testdata.
package mutation_test

import (
	"log"
	"os"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

func TestMain(m *testing.M) {
	// The go test subprocesses must not skip the integration tests that mutants name.
	if err := os.Setenv(tier.IntegrationEnv, "1"); err != nil {
		log.Fatal(err)
	}
	// A property test that catches a mutant would otherwise save its failing case in the source tree.
	if err := os.Setenv("RAPID_NOFAILFILE", "true"); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
