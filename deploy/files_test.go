package deploy

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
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

// TestKubernetes checks the essential settings of the manifests.
func TestKubernetes(t *testing.T) {
	for name, replicas := range map[string]int{"jocko.yaml": 1, "jocko-cluster.yaml": 3} {
		t.Run(name, func(t *testing.T) {
			for _, doc := range documents(t, "kubernetes/"+name) {
				if doc["kind"] == "StatefulSet" {
					checkStatefulSet(t, doc, replicas)
					return
				}
			}
			t.Fatal("no StatefulSet")
		})
	}
}

// TestKubernetesColdStart checks that pods can resolve each other before they are ready, since none is ready until a
// quorum exists.
func TestKubernetesColdStart(t *testing.T) {
	for _, doc := range documents(t, "kubernetes/jocko-cluster.yaml") {
		if doc["kind"] == "Service" && at(t, doc, "metadata", "name") == "jocko-nodes" &&
			at(t, doc, "spec", "publishNotReadyAddresses") == true {
			return
		}
	}
	t.Error("no headless Service publishes the addresses of pods that are not ready")
}

func checkStatefulSet(t *testing.T, set map[string]any, replicas int) {
	if n := at(t, set, "spec", "replicas"); n != replicas {
		t.Errorf("%v replicas, want %d", n, replicas)
	}
	if replicas > 1 && at(t, set, "spec", "podManagementPolicy") != "Parallel" {
		t.Error("podManagementPolicy must be Parallel, or the first broker waits forever for its peers")
	}
	if at(t, set, "spec", "template", "spec", "enableServiceLinks") != false {
		t.Error("enableServiceLinks must be false, or the Service's variables are read as configs")
	}
	c := at(t, set, "spec", "template", "spec", "containers", 0)
	if at(t, c, "livenessProbe", "httpGet", "path") != "/healthz" ||
		at(t, c, "readinessProbe", "httpGet", "path") != "/readyz" {
		t.Error("the probes must use /healthz and /readyz")
	}
	if at(t, c, "image") != "localhost/jocko:dev" || at(t, c, "imagePullPolicy") != "IfNotPresent" {
		t.Error("the image must be the locally built one, not one from a public registry")
	}
	if replicas > 1 && !slices.ContainsFunc(at(t, c, "env").([]any), func(v any) bool {
		return at(t, v, "name") == "JOCKO_NODE_ID"
	}) {
		t.Error("pods have no stable node.id")
	}
	mount := at(t, c, "volumeMounts", 0)
	claim := at(t, set, "spec", "volumeClaimTemplates", 0, "metadata", "name")
	if at(t, mount, "name") != claim || at(t, mount, "mountPath") != "/var/lib/jocko" {
		t.Error("the volume is not mounted at the broker's data directory")
	}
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

// TestSystemdUnit verifies the unit file with systemd-analyze, if it is installed.
func TestSystemdUnit(t *testing.T) {
	unit, err := os.ReadFile("systemd/jocko.service")
	if err != nil {
		t.Fatal(err)
	}
	analyze, err := exec.LookPath("systemd-analyze")
	if err != nil {
		t.Skip("systemd-analyze is not installed")
	}
	text := strings.Replace(string(unit), "ExecStart=/usr/bin/jocko", "ExecStart=/bin/true", 1)
	text = regexp.MustCompile(`man:\S+ ?`).ReplaceAllString(text, "") // not installed here
	file := filepath.Join(t.TempDir(), "jocko.service")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(analyze, "verify", file).CombinedOutput()
	if err != nil || len(bytes.TrimSpace(out)) > 0 {
		t.Errorf("%v: %s", err, out)
	}
}
