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

	"golang.org/x/text/encoding/unicode"

	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/test/tier"
)

// canIdentifyHolder is true where errors name the process that holds a lock or a port.
const canIdentifyHolder = runtime.GOOS == "linux"

// bannerOf waits for a broker's startup banner. It returns the banner, with variable values replaced by
// placeholders, and the broker's address.
func bannerOf(s *serverProcess, dir string) (banner, addr string) {
	s.t.Helper()
	banner = s.awaitReady()
	m := regexp.MustCompile(`(?m)^  clients  (.*)$`).FindStringSubmatch(banner)
	if m == nil {
		s.t.Fatalf("no address in %q", banner)
	}
	banner = strings.NewReplacer(m[1], "ADDR", dir, "DIR").Replace(banner)
	banner = regexp.MustCompile(`after \d+\.\d s`).ReplaceAllString(banner, "after S s")
	banner = regexp.MustCompile(`(?m)^(  cluster  ).{22}$`).ReplaceAllString(banner, "${1}ID")
	return banner, m[1]
}

// TestServerBanner checks the banner on first start, after a clean shutdown, and after a kill.
func TestServerBanner(t *testing.T) {
	tier.Integration(t)
	dir := filepath.Join(t.TempDir(), "data")
	const head, tail = "Jocko " + node.Version + " is ready after S s.\n  clients  ADDR\n  data     DIR: ",
		"\n  disk     a full disk rejects writes; --retain 85% deletes the oldest records instead\n  cluster  ID\nNext: jocko "
	const create = "topic create greetings --partitions 3 --bootstrap ADDR\n"
	const list = "topic list --bootstrap ADDR\n"
	for i, c := range []struct {
		want string
		end  syscall.Signal
	}{
		{head + "no partitions yet" + tail + create, syscall.SIGTERM},
		{head + "2 partitions, 0 B, loaded after a clean shutdown" + tail + list, syscall.SIGKILL},
		{
			head + "2 partitions, 0 B, recovered after an unclean shutdown" + tail + list,
			syscall.SIGKILL,
		},
	} {
		s := newServerProcess(t, "exec", "--data", dir)
		got, addr := bannerOf(s, dir)
		if got != c.want {
			t.Errorf("start %d printed\n%s\nwant\n%s", i, got, c.want)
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

// TestServerLogsJockoOnlyKeys checks that Jocko-specific keys are logged, and that the banner offers early
// deletion.
func TestServerLogsJockoOnlyKeys(t *testing.T) {
	tier.Integration(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "server.properties")
	if err := os.WriteFile(file, []byte("process.roles=broker,controller\nnode.id=1\n"+
		"disk.reserve.percent=2\nlog.dirs="+dir+"/data\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newServerProcess(t, "exec", file)
	if banner := s.awaitReady(); !strings.Contains(banner, "  disk     a full disk rejects writes; --retain 85%") {
		t.Error(banner)
	}
	s.awaitLog("disk.reserve.percent")
}

func TestServerReadsFilesSavedOnWindows(t *testing.T) {
	const text = "log.retention.ms=-1\r\nnum.partitions=3\r\n"
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	for name, contents := range map[string]string{"UTF-8": "\ufeff" + text, "UTF-16": utf16} {
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, []byte(contents), 0o600); err != nil {
			t.Fatal(err)
		}
		if loaded, err := new(serverFlags).load([]string{file}); err != nil || loaded.Static["log.retention.ms"] != "-1" {
			t.Errorf("%s: the broker's configs are %v, %v", name, loaded.Static, err)
		}
		if properties, err := clientconfig.ReadRawProperties(file); err != nil || properties["log.retention.ms"] != "-1" {
			t.Errorf("%s: a client's properties are %v, %v", name, properties, err)
		}
		if password, err := readPasswordFile(file, nil); err != nil || password != strings.TrimSpace(text) {
			t.Errorf("%s: the password is %q, %v", name, password, err)
		}
	}
}

func TestRetainFlag(t *testing.T) {
	for arg, want := range map[string]string{"85%": "85", "100%": "100", "85": "", "0%": "", "101%": "", "7d": "", "%": ""} {
		var f serverFlags
		err := f.retain.Set(arg)
		configs := f.configs()
		switch {
		case want == "" && err == nil:
			t.Errorf("--retain %s was accepted", arg)
		case want != "" && (len(configs) != 1 || configs[0].Key != "log.retention.disk.usage.percent" || configs[0].Value != want):
			t.Errorf("--retain %s: got %v, %v", arg, configs, err)
		}
	}
}

// TestServerWarnsWhenReachable checks the warning for a listener that is not bound to loopback.
func TestServerWarnsWhenReachable(t *testing.T) {
	tier.Integration(t)
	s := newServerProcess(t, "exec", "--data", filepath.Join(t.TempDir(), "data"), "--override",
		"listeners=PLAINTEXT://:0",
		"--override", "advertised.listeners=PLAINTEXT://example.org:9092")
	banner := s.awaitReady()
	for _, want := range []string{
		"  clients  example.org:9092\n",
		"Warning: any client that can reach example.org:9092 (bound to all interfaces) can read, write and " +
			"delete all data.",
		"--bootstrap example.org:9092\n",
	} {
		if !strings.Contains(banner, want) {
			t.Errorf("%q not found in banner %s", want, banner)
		}
	}
	s.awaitLog("level=WARN")
}

// TestServerInUse checks that a second broker on the same directory or port fails and names the first.
func TestServerInUse(t *testing.T) {
	tier.Integration(t)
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
			"jocko: data directory " + dir + " is in use by ",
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
			if !strings.HasPrefix(last, c.want) || canIdentifyHolder && !strings.Contains(last, pid) {
				t.Errorf("last line is %q, want %q and %q", last, c.want, pid)
			}
		})
	}
}

// TestServerLogJSON checks that every log line is a JSON object and that stdout stays empty.
func TestServerLogJSON(t *testing.T) {
	tier.Integration(t)
	s := newServerProcess(t, "exec", "--data", filepath.Join(t.TempDir(), "data"), "--log-format",
		"json")
	s.awaitLog(`"msg":"broker ready"`)
	s.signal(syscall.SIGTERM)
	if stdout := s.remainingOutput(); stdout != "" {
		t.Errorf("unexpected stdout %q", stdout)
	}
	s.wait()
	for line := range strings.Lines(s.stderr.text()) {
		var event struct{ Time, Level, Msg string }
		if err := json.Unmarshal([]byte(line), &event); err != nil || event.Time == "" ||
			event.Level == "" || event.Msg == "" {
			t.Errorf("%v in %q", err, line)
		}
	}
	s.assertLogged(`"msg":"broker stopped"`)
}

// TestServerLogLevel sets the log level by flag and by environment variable.
func TestServerLogLevel(t *testing.T) {
	tier.Integration(t)
	dir := filepath.Join(t.TempDir(), "data")
	s := newServerProcess(t, "exec", "--data", dir, "--log-level", "warn")
	s.awaitReady()
	s.signal(syscall.SIGTERM)
	s.wait()
	if log := s.stderr.text(); log != "" {
		t.Errorf("logged %q", log)
	}
	s = newServerProcess(t, "JOCKO_LOGGER_LEVEL=debug exec", "--data", dir)
	s.awaitReady()
	s.signal(syscall.SIGTERM)
	s.wait()
	s.assertLogged("level=DEBUG")
}
