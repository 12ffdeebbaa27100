//go:build unix

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// applyFixture starts secured brokers, one at a time, that have no super user and apply a file.
type applyFixture struct {
	t   *testing.T
	dir string
}

func (f applyFixture) start(file, password string, flags ...string) *serverProcess {
	f.t.Setenv("PASSWORD", password)
	for name, text := range map[string]string{"apply.yaml": file, "password": password} {
		if err := os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o600); err != nil {
			f.t.Fatal(err)
		}
	}
	return newServerProcess(f.t, "exec", append(flags, "--data", f.dir+"/data", "--apply", f.dir+"/apply.yaml",
		"--override", "listeners=SASL_PLAINTEXT://127.0.0.1:0", "--override", "sasl.enabled.mechanisms=SCRAM-SHA-512",
		"--override", "admin.listener=127.0.0.1:0",
		"--override", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")...)
}

// expect runs a command and checks that its output contains want.
func (f applyFixture) expect(want string, args ...string) {
	f.t.Helper()
	var out strings.Builder
	run(args, strings.NewReader(""), &out, &out)
	if !strings.Contains(out.String(), want) {
		f.t.Errorf("%v printed %q, want %q", args, out.String(), want)
	}
}

// check waits for the broker, checks its health and the topics that alice sees, and stops it.
func (f applyFixture) check(s *serverProcess, health, topics string) {
	f.t.Helper()
	banner := s.awaitReady()
	find := func(pattern string) string { return regexp.MustCompile(pattern).FindStringSubmatch(banner)[1] }
	f.expect(health, "health", "--admin", find(`admin +http://(.*)/metrics`))
	f.expect(topics, "topic", "list", "--bootstrap", find(`clients +(\S+)`), "--sasl-user", "alice", "--sasl-mechanism",
		"SCRAM-SHA-512", "--sasl-password-file", f.dir+"/password")
	s.signal(syscall.SIGTERM)
	if code := s.wait(); code != exitOK {
		f.t.Fatalf("exit code %d:\n%s", code, s.stderr.text())
	}
}

func TestServerAppliesFile(t *testing.T) {
	f := applyFixture{t, t.TempDir()}
	const access = `
users: [{name: alice, password: "${env:PASSWORD}"}]
acls: [{principal: alice, operations: [describe], topic: "*"}]
quotas: [{user: <default>, limits: {controller_mutation_rate: 0.001}}]
`
	s := f.start(access+"topics: [{name: orders, configs: {retention.mss: 1}}]", "first")
	if code := s.wait(); code != exitError {
		t.Errorf("exit code %d with an invalid file", code)
	}
	s.assertLogged("declared topic orders: Unknown topic config name: retention.mss")
	if _, err := os.Stat(f.dir + "/data"); err == nil {
		t.Error("an invalid file left a data directory")
	}

	f.check(f.start(access+"topics: [{name: orders, partitions: 2}]", "first"), "ok", "orders")

	s = f.start(access+"topics: [{name: orders, partitions: 1}]", "first")
	s.awaitLog("cannot be reduced")
	f.check(s, "ok", "orders")
	if strings.Contains(s.stderr.text(), "declared resource applied") {
		t.Errorf("a restart made changes:\n%s", s.stderr.text())
	}

	s = f.start(access+"topics: [{name: wide, replicas: 3}, {name: narrow, partitions: 20}, {name: z}]", "second")
	f.check(s, "declared resources are not applied", "narrow\norders\nz")
	s.assertLogged("topic wide: INVALID_REPLICATION_FACTOR")
}

func TestServerAppliesSchemas(t *testing.T) {
	f := applyFixture{t, t.TempDir()}
	const file = `
users: [{name: alice, password: "${env:PASSWORD}"}]
schemas: [{subject: orders-value, type: avro, schema: '"long"'}]
`
	s := f.start(file, "first")
	if code := s.wait(); code != exitError {
		t.Errorf("exit code %d without a registry", code)
	}
	s.assertLogged("has schemas, which need schema.registry.listener")

	const change = "+ schema orders-value"
	for _, wantsChange := range []bool{true, false} {
		s = f.start(file, "first", "--override", "schema.registry.listener=127.0.0.1:0")
		f.check(s, "ok", "")
		if log := s.stderr.text(); strings.Contains(log, change) != wantsChange || strings.Contains(log, "not applied") {
			t.Errorf("want a change only at the first start, and no retry:\n%s", log)
		}
	}
}
