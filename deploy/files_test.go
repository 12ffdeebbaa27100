package deploy

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// documents reads the documents of a YAML file.
func documents(t *testing.T, name string) []map[string]any {
	t.Helper()
	file, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	var out []map[string]any
	for d := yaml.NewDecoder(bytes.NewReader(file)); ; {
		var doc map[string]any
		err := d.Decode(&doc)
		if errors.Is(err, io.EOF) {
			return out
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		out = append(out, doc)
	}
}

// at returns the value at a path in a document. A string is a map key and an int is a list index.
func at(t *testing.T, doc any, path ...any) any {
	t.Helper()
	for _, step := range path {
		switch s := step.(type) {
		case string:
			doc = doc.(map[string]any)[s]
		case int:
			doc = doc.([]any)[s]
		}
		if doc == nil {
			t.Fatalf("nothing at %v", path)
		}
	}
	return doc
}

// TestYAML checks that the otherwise untested files parse and that the files they mount exist.
func TestYAML(t *testing.T) {
	documents(t, "grafana/provisioning/datasources/prometheus.yml")
	documents(t, "grafana/provisioning/dashboards/jocko.yml")
	documents(t, "prometheus/prometheus.yml")
	if n := len(at(t, documents(t, "compose-cluster.yml")[0], "services").(map[string]any)); n != 3 {
		t.Errorf("got %d services in the cluster, want 3", n)
	}
	for _, id := range []string{"1", "2", "3"} {
		got := at(t, documents(t, "compose-cluster.yml")[0], "services", "jocko-"+id, "environment", "JOCKO_NODE_ID")
		if got != id {
			t.Errorf("jocko-%s has node.id %v", id, got)
		}
	}
	services := at(t, documents(t, "compose.yml")[0], "services").(map[string]any)
	for name, s := range services {
		volumes, _ := s.(map[string]any)["volumes"].([]any)
		for _, v := range volumes {
			source, _, _ := strings.Cut(v.(string), ":")
			if !strings.HasPrefix(source, "./") {
				continue
			}
			if _, err := os.Stat(source); err != nil {
				t.Errorf("%s mounts %s: %v", name, source, err)
			}
		}
	}
}

// TestSystemdUnit verifies the unit file with systemd-analyze.
func TestSystemdUnit(t *testing.T) {
	unit, err := os.ReadFile("systemd/jocko.service")
	if err != nil {
		t.Fatal(err)
	}
	// The tests cannot apply the sandbox. Without netlink, net.InterfaceAddrs fails.
	if !regexp.MustCompile(`(?m)^RestrictAddressFamilies=.*AF_NETLINK`).Match(unit) {
		t.Error("the unit does not let the broker list the host's addresses")
	}
	requirePrograms(t, "systemd-analyze")
	text := strings.Replace(string(unit), "ExecStart=/usr/bin/jocko", "ExecStart=/bin/true", 1)
	text = regexp.MustCompile(`man:\S+ ?`).ReplaceAllString(text, "") // not installed here
	file := filepath.Join(t.TempDir(), "jocko.service")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("systemd-analyze", "verify", file).CombinedOutput()
	if err != nil || len(bytes.TrimSpace(out)) > 0 {
		t.Errorf("%v: %s", err, out)
	}
}
