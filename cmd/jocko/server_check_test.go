//go:build unix

package main

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

func checkServer(args ...string) (output string, code int) {
	var text strings.Builder
	code = run(append([]string{"server", "--check"}, args...), strings.NewReader(""), &text, &text)
	return text.String(), code
}

// listModTimes returns the time of each file in and below dir.
func listModTimes(t *testing.T, dir string) map[string]int64 {
	times := make(map[string]int64)
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			times[path] = info.ModTime().UnixNano()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return times
}

func TestServerCheckReportsWhatAStartWould(t *testing.T) {
	parent := t.TempDir()
	invalid := filepath.Join(t.TempDir(), "apply.yaml")
	if err := os.WriteFile(invalid, []byte("topics: [{name: a, configs: {retention.mss: 1}}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{nil, exitOK, "accepts this configuration"},
		{[]string{"--schema-registry=8099"}, exitOK, "schemas  http://127.0.0.1:8099"},
		{[]string{"--override", "listeners=PLAINTEXT://:9092"}, exitOK, "Warning: any client that can reach"},
		{[]string{"--override", "audit.log.file=" + filepath.Join(parent, "audit.log")}, exitOK, "accepts"},
		{[]string{"--override", "listeners=SSL://127.0.0.1:9092", "--override", "ssl.keystore.location=/missing.p12"}, exitError, "/missing.p12"},
		{[]string{"--override", "audit.log.file=" + parent}, exitError, "is a directory"},
		{[]string{"--override", "admin.listener=:9092"}, exitError, "admin.listener and listener PLAINTEXT would both listen"},
		{[]string{"--schema-registry=9092"}, exitError, "would both listen"},
		{[]string{"--apply", invalid}, exitError, "retention.mss"},
	} {
		output, code := checkServer(append(c.args, "--data", filepath.Join(parent, "data"))...)
		if code != c.code || !strings.Contains(output, c.want) {
			t.Errorf("%q exits with %d, want %d and %q:\n%s", c.args, code, c.code, c.want, output)
		}
	}
	if files := listModTimes(t, parent); len(files) > 1 {
		t.Errorf("the checks have created files: %v", files)
	}
}

func TestServerCheckReadsTheDataOfABroker(t *testing.T) {
	tier.Integration(t)
	dir := filepath.Join(t.TempDir(), "data")
	const protection = "log.retention.ms=-1"
	s := newServerProcess(t, "exec", "--data", dir, "--override", protection)
	_, addr := bannerOf(s, dir)
	expectChecks := func() {
		t.Helper()
		if output, code := checkServer("--data", dir, "--override", protection, "--override", "listeners=PLAINTEXT://"+addr); code != exitOK {
			t.Errorf("the broker's own configuration is rejected:\n%s", output)
		}
		if output, code := checkServer("--data", dir); code != exitError || !strings.Contains(output, protection) {
			t.Errorf("a forgotten protection exits with %d:\n%s", code, output)
		}
		if output, code := checkServer("--data", dir, "--override", "node.id=7"); code != exitError || !strings.Contains(output, "this is node 7") {
			t.Errorf("another node's directory exits with %d:\n%s", code, output)
		}
	}
	expectChecks()
	s.signal(syscall.SIGKILL)
	s.wait()
	before := listModTimes(t, dir)
	expectChecks()
	if !maps.Equal(before, listModTimes(t, dir)) {
		t.Error("the checks have changed the directory")
	}
}
