package kits_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

func TestNode(t *testing.T) {
	p := newProject(t, "testing-nodejs.md", "node")
	p.pass(t, "npm install --save-dev --ignore-scripts jest@30.5.2 typescript@7.1.2 @types/node@20.19.43 msw@2.15.0 nock@15.0.7")

	t.Run("calls", func(t *testing.T) { p.pass(t, "npx vitest run --testTimeout 60000 calls") })
	t.Run("HTTP mocks", func(t *testing.T) { p.pass(t, "node --test mocks.mjs") })
	t.Run("types", func(t *testing.T) { p.pass(t, "npx tsc") })
	t.Run("package", func(t *testing.T) {
		p.pass(t, "for dir in node_modules/@jocko/*; do ls $dir/{LICENSE,THIRD_PARTY_NOTICES.txt}; done")
		p.fail(t, "grep optionalDependencies node_modules/@jocko/test/package.json")
		p.fail(t, "node_modules/.bin/jocko frobnicate", "frobnicate")
	})
	t.Run("registry", func(t *testing.T) {
		registry := httptest.NewServer(http.HandlerFunc(servePackage))
		defer registry.Close()
		empty := &project{dir: t.TempDir(), env: p.env}
		install := "npm install --no-audit --cache cache --@jocko:registry=" + registry.URL + ` "$KITS"/npm/*.tgz`
		empty.pass(t, "npm init -y; "+install+" --omit=optional")
		empty.fail(t, "node_modules/.bin/jocko version", "the package @jocko/", "is missing")
		empty.pass(t, install+"; node_modules/.bin/jocko version")
	})
	for name, format := range map[string]string{
		"vitest":    "node_modules/.bin/vitest run runner-vitest -t %s",
		"jest":      "node_modules/.bin/jest runner-jest -t %s",
		"node:test": "node --test --test-name-pattern %s runner-node.test.mjs",
	} {
		t.Run(name, func(t *testing.T) {
			// These also forget to stop a shared cluster.
			if output := p.pass(t, fmt.Sprintf(format, "passes")); strings.Contains(output, "jocko log") {
				t.Errorf("a test that passed has printed the log:\n%s", output)
			}
			p.fail(t, fmt.Sprintf(format, "unset"), "the cluster is undefined")
			p.fail(t, fmt.Sprintf(format, "assertion"), loggedTopic)
			p.fail(t, fmt.Sprintf(format, "timeout"), loggedTopic)
			// The runner must exit long before this binary would be ready.
			p.fail(t, `printf '#!/bin/sh\nexec sleep 600' >slow; chmod +x slow; export JOCKO_BINARY=./slow; SECONDS=0; `+
				fmt.Sprintf(format, "slowly")+` || { echo "in time: $((SECONDS < 45))"; false; }`, "in time: 1")
			p.fail(t, fmt.Sprintf(format, "death"), "jocko was killed by signal SIGKILL")
			p.killRunner(t, fmt.Sprintf(format, "hang"))
		})
	}
	t.Run("killed jest with a worker", func(t *testing.T) {
		// With a memory limit, Jest uses a worker even for one file.
		p.killRunner(t, `node_modules/.bin/jest --config '{"workerIdleMemoryLimit": "1GB"}' runner-jest -t hang`)
	})
	t.Run("200 tests", func(t *testing.T) {
		p.pass(t, "for i in {1..8}; do cp many.mjs many-$i.test.mjs; done")
		p.pass(t, "npx vitest run --maxWorkers 8 --testTimeout 60000 many-", "200 passed")
	})
}

// servePackage is an npm registry with the built packages.
func servePackage(w http.ResponseWriter, r *http.Request) {
	name := path.Base(r.URL.Path)
	if strings.HasSuffix(name, ".tgz") {
		http.ServeFile(w, r, filepath.Join(*kitsDir, name))
		return
	}
	prefix := "jocko-" + name + "-"
	files, _ := filepath.Glob(filepath.Join(*kitsDir, prefix+"*.tgz"))
	if len(files) != 1 {
		http.NotFound(w, r)
		return
	}
	manifest, err := exec.Command("tar", "xzOf", files[0], "package/package.json").Output()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	file := filepath.Base(files[0])
	version := strings.TrimSuffix(strings.TrimPrefix(file, prefix), ".tgz")
	fmt.Fprintf(w, `{"name": "@jocko/%s", "versions": {%q: {"dist": {"tarball": "http://%s/%s"}, %s}}`,
		name, version, r.Host, file, manifest[1:])
}
