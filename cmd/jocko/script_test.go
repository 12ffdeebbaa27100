package main

import (
	"crypto/rand"
	"os"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/jockotest"
)

// bootstrapTestEnv selects an external Kafka cluster for the scripts in testdata/broker. If it is unset, they use an
// in-process broker.
const bootstrapTestEnv = "JOCKO_TEST_BOOTSTRAP"

func TestMain(m *testing.M) {
	brokerFS = vfs.OSWithSpareSpace() // also in the subprocesses, which run this function too
	testscript.Main(m, map[string]func(){"jocko": main, "transact": transact})
}

// TestScript runs the scripts that need no broker: parsing, errors and completion.
func TestScript(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script",
		Setup: func(e *testscript.Env) error {
			e.Setenv(bootstrapEnv, "")
			return nil
		},
	})
}

// testCluster returns the address of the cluster to test with.
func testCluster(t *testing.T) string {
	t.Helper()
	if addr := os.Getenv(bootstrapTestEnv); addr != "" {
		return addr
	}
	return jockotest.Start(t, jockotest.Config("group.share.min.heartbeat.interval.ms", "100"),
		jockotest.Config("group.share.heartbeat.interval.ms", "100")).Addr()
}

// TestBroker runs the scripts that talk to a cluster. Each uses topics whose names begin with $T.
func TestBroker(t *testing.T) {
	addr := testCluster(t)
	testscript.Run(t, testscript.Params{
		Dir: "testdata/broker",
		Setup: func(e *testscript.Env) error {
			e.Setenv(bootstrapEnv, addr)
			e.Setenv("T", "cli-"+strings.ToLower(rand.Text()[:8]))
			return nil
		},
	})
}

// TestMirror runs each script with a cluster of its own, and a second one at $SOURCE.
func TestMirror(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/mirror",
		Setup: func(e *testscript.Env) error {
			for _, variable := range []string{bootstrapEnv, "SOURCE"} {
				e.Setenv(variable, jockotest.Start(t).Addr())
			}
			return nil
		},
	})
}
