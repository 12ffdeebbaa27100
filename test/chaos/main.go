package chaos

import (
	"flag"
	"os"
	"testing"

	"go.uber.org/goleak"
)

// Main is the TestMain of packages that use Process or Transformers. In a child process it runs the role selected by
// the environment. Otherwise it runs the tests and checks for goroutine leaks.
func Main(m *testing.M) {
	if os.Getenv(childVariable) != "" {
		os.Exit(serveAsChild())
	}
	if os.Getenv(transformerVariable) != "" {
		os.Exit(transformAsChild())
	}
	flag.Parse()
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction(
		"github.com/klauspost/compress/zstd.(*blockDec).startDecoder"))
}
