package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

func TestKafkaJS(t *testing.T) {
	testClient(t, kafkaJS(t), capabilities{codecs: codecs, idempotence: true, admin: allVerbs})
}

func TestKafkaJSGroups(t *testing.T) {
	t.Parallel()
	testGroup(t, processGroups{kafkaJS(t)})
}

func TestKafkaJSTransactions(t *testing.T) {
	t.Parallel()
	testTransactions(t, processTransactions{kafkaJS(t)})
}

var npm sync.Mutex

// kafkaJS starts the client, installing its packages first if necessary.
func kafkaJS(t *testing.T) *process {
	t.Helper()
	dir := installNPM(t, "js", "kafkajs")
	return startProcess(t, target(t).Addr, exec.Command("node", "js/kafkajs_client.js", dir))
}

// installNPM installs the packages that the directory source lists into the named cache, and returns its path.
func installNPM(t *testing.T, source, cache string) string {
	t.Helper()
	npm.Lock()
	defer npm.Unlock()
	tier.RequirePrograms(t, "npm")
	dir := cacheDir(t, cache)
	installOnce(t, dir, filepath.Join(source, "package-lock.json"), func() {
		for _, name := range []string{"package.json", "package-lock.json"} {
			data, err := os.ReadFile(filepath.Join(source, name))
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, name), data, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.Command("npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts")
		cmd.Dir = dir
		output(t, cmd, "")
	})
	return dir
}
