package interop

import (
	"context"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// TestJava runs the clients of the 4.4.0 release.
func TestJava(t *testing.T) {
	testClient(t, javaClient(t, target(t).Addr), capabilities{
		codecs: codecs, idempotence: true, consumes: true,
		admin: allVerbs,
	})
}

// compiled holds the directory of the compiled Java client. The first test that needs it compiles it.
var compiled struct {
	sync.Once
	dir string
	err error
}

func javaClient(t *testing.T, addr string) *process {
	t.Helper()
	return startProcess(t, addr, brokers.Java(context.Background(), javaClassPath(t), "Client"))
}

// javaClassPath returns the class path of the programs in the java directory.
func javaClassPath(t *testing.T) string {
	t.Helper()
	jars, err := brokers.ServerJars.ClassPath(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	compiled.Do(func() {
		if compiled.dir, compiled.err = os.MkdirTemp("",
			"jocko-interop-java-"); compiled.err == nil {
			_, compiled.err = tryOutput(exec.Command("javac", "-cp", jars, "-d", compiled.dir,
				"java/Client.java", "java/Members.java", "java/Transactions.java", "java/SaslClient.java",
				"java/ShareWorker.java", "java/RoundTrips.java"), "")
		}
	})
	if compiled.err != nil {
		t.Fatal(compiled.err)
	}
	return compiled.dir + ":" + jars
}
