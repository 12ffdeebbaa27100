package docs_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/config/kafkaenv"
	"github.com/travisjeffery/jocko/internal/node"
)

// loadConfig loads a configuration and fails the test if any key has no effect.
func loadConfig(t *testing.T, in config.Input) config.Map {
	t.Helper()
	static, notices, err := config.Load(in)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range notices {
		t.Errorf("%s has no effect: %s", n.Key, n.Text)
	}
	return static
}

// TestServerFiles starts a broker on each file, on free ports and in memory.
func TestServerFiles(t *testing.T) {
	enterRoot(t)
	files, err := filepath.Glob("deploy/config/*.properties")
	if err != nil || len(files) != 4 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	for _, name := range files {
		t.Run(filepath.Base(name), func(t *testing.T) {
			file, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			loadConfig(t, config.Input{File: file, FileName: name})
			startBroker(t, loadConfig(t, config.Input{File: file, FileName: name, Overrides: []string{
				"listeners=PLAINTEXT://127.0.0.1:0", "admin.listener=127.0.0.1:0",
			}}))
		})
	}
}

// startBroker runs a broker until it serves, and stops it.
func startBroker(t *testing.T, static config.Map) {
	t.Helper()
	n, err := node.New(static, node.Env{
		FS: vfs.NewVolatile(), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	run := n.Launch()
	if err := run.AwaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := run.Stop(); err != nil {
		t.Error(err)
	}
}

// TestDeployedVariables checks that the variables set by the image, Compose and systemd files are
// effective configs.
func TestDeployedVariables(t *testing.T) {
	enterRoot(t)
	image := variables(t, "deploy/Dockerfile", `JOCKO_([A-Z_]+)=(\S+)`)
	if len(image) != 2 || image[0] != kafkaenv.ImageVariable+"=true" {
		t.Fatalf("image sets variables %q, want %s and one config", image, kafkaenv.ImageVariable)
	}
	image = image[1:]
	loadConfig(t, config.Input{Environ: image})
	for _, overrides := range [][]string{
		variables(t, "deploy/compose.yml", `JOCKO_([A-Z_]+): "?([^"\s]+)"?`),
		variables(t, "deploy/systemd/cluster.env", `(?m)^JOCKO_([A-Z_]+)=(\S+)$`),
		variables(t, "deploy/compose-cluster.yml", `JOCKO_([A-Z_]+): "?([^"\s]+)"?`),
	} {
		if len(overrides) < 3 {
			t.Errorf("got overrides %q, want at least 3", overrides)
		}
		loadConfig(t, config.Input{Environ: slices.Concat(image, overrides)})
	}
}

// variables returns the variables that a file sets. pattern must capture the name and the value.
func variables(t *testing.T, name, pattern string) []string {
	t.Helper()
	file, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(file), -1) {
		out = append(out, "JOCKO_"+m[1]+"="+m[2])
	}
	return out
}
