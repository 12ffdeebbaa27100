//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/jockotest"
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
func (f applyFixture) expect(want string, args ...string) (output string) {
	f.t.Helper()
	var out strings.Builder
	run(args, strings.NewReader(""), &out, &out)
	if !strings.Contains(out.String(), want) {
		f.t.Errorf("%v printed %q, want %q", args, out.String(), want)
	}
	return out.String()
}

// await is expect for a command that may need to be repeated.
func (f applyFixture) await(want string, args ...string) {
	f.t.Helper()
	for began := time.Now(); time.Since(began) < 20*time.Second; time.Sleep(100 * time.Millisecond) {
		var out strings.Builder
		run(args, strings.NewReader(""), &out, &out)
		if strings.Contains(out.String(), want) {
			return
		}
	}
	f.expect(want, args...)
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
	s.assertLogged("has schemas, which need the schema registry: set schema.registry.listener")

	const change = "+ schema orders-value"
	for _, wantsChange := range []bool{true, false} {
		s = f.start(file, "first", "--override", "schema.registry.listener=127.0.0.1:0")
		f.check(s, "ok", "")
		if log := s.stderr.text(); strings.Contains(log, change) != wantsChange || strings.Contains(log, "not applied") {
			t.Errorf("want a change only at the first start, and no retry:\n%s", log)
		}
	}
}

// TestStandbyAppliesFile follows a standby from its first start, which precedes the mirror, to a restart after the promotion.
func TestStandbyAppliesFile(t *testing.T) {
	f := applyFixture{t, t.TempDir()}
	primary := jockotest.Start(t, jockotest.SchemaRegistry()).Addr()
	path := f.dir + "/apply.yaml"
	write := func(topic, subject, schema string) {
		text := fmt.Sprintf("topics: [{name: orders, %s}]\nschemas: [{subject: %s, type: avro, schema: '%q'}]", topic, subject, schema)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var s *serverProcess
	restart := func() {
		if s != nil {
			s.signal(syscall.SIGTERM)
			s.wait()
		}
		s = newServerProcess(t, "exec", "--data", f.dir+"/data", "--apply", path, "--override", "schema.registry.listener=127.0.0.1:0",
			"--override", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"--override", "allow.everyone.if.no.acl.found=true")
		t.Setenv(bootstrapEnv, regexp.MustCompile(`clients +(\S+)`).FindStringSubmatch(s.awaitReady())[1])
	}
	write("partitions: 2, configs: {retention.ms: 5d}", "first", "int")
	f.expect("2 changes", "apply", path, "-b", primary)
	write("partitions: 1, configs: {retention.ms: 3d}", "second", "long")
	restart()
	f.expect("POLICY_VIOLATION", "topic", "delete", "_schemas", "--yes")
	f.expect("jocko topic delete _schemas", "mirror", "create", "dr", "--from", primary)
	f.await("jocko topic delete _schemas", "mirror", "status", "dr")
	f.expect("eleted", "topic", "delete", "_schemas", "--yes")
	f.await("first", "schema", "list")
	f.expect("skipped partitions of topic orders", "apply", path, "--dry-run")

	write("partitions: 3, replicas: 2, configs: {retention.ms: 1d, retention.min.ms: 1234}", "third", "string")
	restart()
	f.expect("1234", "config", "get", "topic", "orders", "retention.min.ms")
	f.expect("0 changes", "apply", path)
	s.awaitLog("skipped the schemas")
	if log := s.stderr.text(); strings.Contains(log, "not applied") || strings.Contains(log, "differs from") {
		t.Errorf("the standby reports what the mirror owns:\n%s", log)
	}
	const denial = `acls: [{principal: "*", operations: [all], cluster: true},
  {principal: "*", permission: deny, operations: [describe], cluster: true}]`
	run([]string{"apply", "-"}, strings.NewReader(denial), t.Output(), t.Output())
	f.expect("AUTHORIZATION_FAILED", "mirror", "status")
	write("partitions: 3, configs: {retention.ms: 1d, retention.min.ms: 5678}", "third", "string")
	f.expect("skipped the schemas, because they are copied from the source of mirror dr\n1 change applied", "apply", path)

	f.expect("romoted", "mirror", "promote", "dr", "--force", "--yes")
	restart()
	f.expect("432000000", "config", "get", "topic", "orders", "retention.ms")
}

// A new registry numbers the versions without gaps, so an export cannot rely on the old numbers.
func TestExportedReferencesSurviveRenumbering(t *testing.T) {
	f := applyFixture{t, t.TempDir()}
	path := f.dir + "/apply.yaml"
	apply := func(want, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		f.expect(want, "apply", path)
	}
	t.Setenv(bootstrapEnv, jockotest.Start(t, jockotest.SchemaRegistry()).Addr())
	apply("4 changes", `schemas:
- {subject: m, type: avro, schema: '{"type":"enum","name":"M","symbols":["A"]}'}
- {subject: m, type: avro, schema: '{"type":"enum","name":"M","symbols":["A","B"]}'}
- {subject: orders, type: avro, schema: '["M"]', references: [{name: M, subject: m}]}
- {subject: m, type: avro, schema: '{"type":"enum","name":"M","symbols":["A","B","C"]}'}`)
	f.expect("eleted", "schema", "delete", "m", "--version", "1", "--yes")
	exported := f.expect("subject: m\n        version: 2", "export")
	apply("0 changes", exported)

	t.Setenv(bootstrapEnv, jockotest.Start(t, jockotest.SchemaRegistry()).Addr())
	apply("3 changes", exported)
	apply("0 changes", exported)
	f.expect("subject: m\n        version: 1", "export")
}
