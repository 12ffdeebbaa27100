package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

func TestKafkaPython(t *testing.T) {
	c := startProcess(t, target(t).Addr, exec.Command(python(t), "python/kafka_python.py"))
	testClient(t, c, capabilities{codecs: codecs, idempotence: true, consumes: true, admin: allVerbs})
}

func TestAiokafka(t *testing.T) {
	c := startProcess(t, target(t).Addr, exec.Command(python(t), "python/aio_kafka.py"))
	testClient(t, c, capabilities{codecs: codecs, idempotence: true, consumes: true, admin: allVerbs})
}

var venv sync.Mutex

// python returns the interpreter of a cached virtual environment that has the clients installed. It creates the
// environment if it is missing or its requirements have changed.
func python(t *testing.T) string {
	t.Helper()
	venv.Lock()
	defer venv.Unlock()
	tier.RequirePrograms(t, "python3")
	dir := cacheDir(t, "python")
	interpreter := filepath.Join(dir, "bin", "python")
	installOnce(t, dir, "python/requirements.txt", func() {
		output(t, exec.Command("python3", "-m", "venv", "--clear", dir), "")
		output(t, exec.Command(interpreter, "-m", "pip", "install", "-q", "-r",
			"python/requirements.txt"), "")
	})
	return interpreter
}

// installOnce calls install unless dir has a marker with the current contents of the dependency file.
func installOnce(t *testing.T, dir, file string, install func()) {
	t.Helper()
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	marker := filepath.Join(dir, ".installed")
	if have, err := os.ReadFile(marker); err == nil && string(have) == string(want) {
		return
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	install()
	if err := os.WriteFile(marker, want, 0o644); err != nil {
		t.Fatal(err)
	}
}
