//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// holdersAreKnown: the process that has a lock or a port is named.
const holdersAreKnown = runtime.GOOS == "linux"

// bannerOf starts a broker, returns what it said when it was ready, with the values that differ
// from run to run as names, and its address.
func bannerOf(s *serverProcess, dir string) (banner, addr string) {
	s.t.Helper()
	banner = s.ready()
	m := regexp.MustCompile(`(?m)^  clients  (.*)$`).FindStringSubmatch(banner)
	if m == nil {
		s.t.Fatalf("no address in %q", banner)
	}
	banner = strings.NewReplacer(m[1], "ADDR", dir, "DIR").Replace(banner)
	banner = regexp.MustCompile(`after \d+\.\d s`).ReplaceAllString(banner, "after S s")
	banner = regexp.MustCompile(`(?m)^(  cluster  ).{22}$`).ReplaceAllString(banner, "${1}ID")
	return banner, m[1]
}

// TestServerBanner: a broker says what it found: nothing, a stop in order, or a kill.
func TestServerBanner(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	const head, tail = "Jocko dev is ready after S s.\n  clients  ADDR\n  data     DIR: ",
		"\n  room     above 85% of the disk, new records displace the oldest of the largest unprotected topic\n  cluster  ID\nNext: jocko "
	const create = "topic create greetings --partitions 3 --bootstrap ADDR\n"
	const list = "topic list --bootstrap ADDR\n"
	for i, c := range []struct {
		want string
		end  syscall.Signal
	}{
		{head + "no partitions yet" + tail + create, syscall.SIGTERM},
		{head + "2 partitions, 0 B, stopped in order" + tail + list, syscall.SIGKILL},
		{
			head + "2 partitions, 0 B, checked after a stop that wasn't in order" + tail + list,
			syscall.SIGKILL,
		},
	} {
		s := newServerProcess(t, "exec", "--data", dir)
		got, addr := bannerOf(s, dir)
		if got != c.want {
			t.Errorf("start %d said\n%s\nwant\n%s", i, got, c.want)
		}
		if i == 0 {
			_, wait := startCommand(t, nil, io.Discard, "topic", "create", "a", "--partitions", "2",
				"--bootstrap", addr)
			if stderr, err := wait(); err != nil {
				t.Fatal(err, stderr)
			}
		}
		s.signal(c.end)
		s.wait()
	}
}

// TestServerSaysWhichKeysAreOurs: somebody who comes from Apache Kafka learns what is on beside its own
// rules, and that a file of Kafka's keeps its meaning.
func TestServerSaysWhichKeysAreOurs(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "server.properties")
	if err := os.WriteFile(file, []byte("process.roles=broker,controller\nnode.id=1\n"+
		"disk.reserve.percent=2\nlog.dirs="+dir+"/data\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newServerProcess(t, "exec", file)
	if banner := s.ready(); !strings.Contains(banner, "  room     early deletion is off") {
		t.Error(banner)
	}
	s.awaitLog("disk.reserve.percent")
}

// TestServerWarnsWhenReachable: a listener beyond loopback is open to everybody.
func TestServerWarnsWhenReachable(t *testing.T) {
	s := newServerProcess(t, "exec", "--data", filepath.Join(t.TempDir(), "data"), "--override",
		"listeners=PLAINTEXT://:0",
		"--override", "advertised.listeners=PLAINTEXT://example.org:9092")
	banner := s.ready()
	for _, want := range []string{
		"  clients  example.org:9092\n",
		"Warning: whoever reaches example.org:9092 (bound to all interfaces) may read, write and " +
			"delete everything.",
		"--bootstrap example.org:9092\n",
	} {
		if !strings.Contains(banner, want) {
			t.Errorf("%q is not in %s", want, banner)
		}
	}
	s.awaitLog("level=WARN")
}

// TestServerInUse: a second broker on a directory or a port names the first one, and fails.
func TestServerInUse(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	first := newServerProcess(t, "exec", "--data", dir)
	_, addr := bannerOf(first, dir)
	pid := fmt.Sprintf("(process %d)", first.cmd.Process.Pid)
	_, port, _ := strings.Cut(addr, ":")
	for name, c := range map[string]struct {
		args []string
		want string
	}{
		"directory": {
			[]string{"--data", dir},
			"jocko: the data directory " + dir + " is in use by ",
		},
		"port": {
			[]string{"--data", dir + "2", "--port", port},
			"jocko: listeners: " + addr + " is in use by ",
		},
		"admin": {
			[]string{"--data", dir + "3", "--override", "admin.listener=" + addr},
			"jocko: admin.listener: " + addr + " is in use by ",
		},
		"cluster": {
			[]string{
				"--data", dir + "4", "--bootstrap-expect", "1", "--override", "cluster.listener=" + addr,
			},
			"jocko: cluster.listener: " + addr + " is in use by ",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServerProcess(t, "exec", c.args...)
			if code := s.wait(); code != exitError {
				t.Errorf("exit code %d, want %d", code, exitError)
			}
			lines := strings.Split(strings.TrimSpace(s.stderr.text()), "\n")
			last := lines[len(lines)-1]
			if !strings.HasPrefix(last, c.want) || holdersAreKnown && !strings.Contains(last, pid) {
				t.Errorf("it ends with %q, want %q and %q", last, c.want, pid)
			}
		})
	}
}

// TestServerLogJSON: with JSON every line is an object, and nothing else is said.
func TestServerLogJSON(t *testing.T) {
	s := newServerProcess(t, "exec", "--data", filepath.Join(t.TempDir(), "data"), "--log-format",
		"json")
	s.awaitLog(`"msg":"broker ready"`)
	s.signal(syscall.SIGTERM)
	if said := s.rest(); said != "" {
		t.Errorf("said %q", said)
	}
	s.wait()
	for line := range strings.Lines(s.stderr.text()) {
		var event struct{ Time, Level, Msg string }
		if err := json.Unmarshal([]byte(line), &event); err != nil || event.Time == "" ||
			event.Level == "" || event.Msg == "" {
			t.Errorf("%v in %q", err, line)
		}
	}
	s.logged(`"msg":"broker stopped"`)
}

// TestServerLogLevel: a flag or a variable says how much is logged.
func TestServerLogLevel(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	s := newServerProcess(t, "exec", "--data", dir, "--log-level", "warn")
	s.ready()
	s.signal(syscall.SIGTERM)
	s.wait()
	if log := s.stderr.text(); log != "" {
		t.Errorf("logged %q", log)
	}
	s = newServerProcess(t, "JOCKO_LOGGER_LEVEL=debug exec", "--data", dir)
	s.ready()
	s.signal(syscall.SIGTERM)
	s.wait()
	s.logged("level=DEBUG")
}
