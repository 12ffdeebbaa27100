package chaos

import (
	"flag"
	"os"
	"testing"

	"go.uber.org/goleak"
)

// Main is TestMain of a package that starts a Process or Transformers. A test binary that was
// started as one of these does what its environment says; any other runs its tests and looks for
// goroutines that they left behind.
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
