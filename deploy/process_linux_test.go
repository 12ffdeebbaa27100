package deploy

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// sandboxEnv passes a directory to a test that was rerun by inNamespaces.
const sandboxEnv = "TEST_SANDBOX_DIR"

// inNamespaces reruns the test in its own network, mount and PID namespaces, so that its mounts, links and processes
// disappear when it exits. First it calls prepare, which may use the network, to fill a directory. In the rerun it
// returns that directory and true. Otherwise the caller should return.
func inNamespaces(t *testing.T, prepare func(dir string)) (string, bool) {
	t.Helper()
	if dir := os.Getenv(sandboxEnv); dir != "" {
		must(t, syscall.Mount("tmpfs", "/run", "tmpfs", 0, ""))
		run(t, "ip", "link", "set", "lo", "up")
		return dir, true
	}
	requirePrograms(t, "unshare", "chroot", "ip")
	unshare := []string{"--net", "--mount", "--pid", "--mount-proc", "--kill-child"}
	if _, err := output(exec.Command("unshare", append(unshare, "true")...)); err != nil {
		reportMissing(t, "creating namespaces requires root: %v", err)
	}
	dir := t.TempDir()
	prepare(dir)
	self, err := os.Executable()
	must(t, err)
	pattern := "^" + strings.ReplaceAll(t.Name(), "/", "$/^") + "$"
	cmd := exec.Command("unshare", append(unshare, self, "-test.run="+pattern, "-test.v")...)
	cmd.Env = append(os.Environ(), sandboxEnv+"="+dir, "CI=true") // a skip in the rerun would go unnoticed
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	// Pdeathsig fires when the thread that started the process exits.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		t.Errorf("rerun in namespaces: %v", err)
	}
	return "", false
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// output runs a command and returns its standard output. An error includes both output streams.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return string(out), err
}

func mustOutput(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := output(cmd)
	must(t, err)
	return out
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	return mustOutput(t, exec.Command(name, args...))
}

// wantError checks that err contains text.
func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one that contains %q", err, text)
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(name)
	must(t, err)
	return string(data)
}

// writeFile writes a file and creates its parent directories.
func writeFile(t *testing.T, name, text string, mode os.FileMode) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(name), 0o755))
	must(t, os.WriteFile(name, []byte(text), mode))
}

// eventually retries f until it succeeds.
func eventually(t *testing.T, f func() error) {
	t.Helper()
	deadline := time.Now().Add(4 * time.Minute)
	for err := f(); err != nil; err = f() {
		if time.Now().After(deadline) {
			t.Fatalf("timed out: %v", err)
		}
		time.Sleep(300 * time.Millisecond)
	}
}

// process is a running server.
type process struct {
	cmd  *exec.Cmd
	log  string        // file with its output
	done chan struct{} // closed when it has exited
	err  error         // valid once done is closed
}

// start starts a server and kills it when the test ends. If the test fails, the end of its output is logged.
func start(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	must(t, cmd.Start())
	p := &process{cmd: cmd, log: log.Name(), done: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		close(p.done)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-p.done
		if t.Failed() {
			text := readFile(t, p.log)
			t.Logf("%s:\n%s", cmd, text[max(0, len(text)-3000):])
		}
	})
	return p
}

func (p *process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// stop sends SIGTERM and checks that the process exits cleanly.
func (p *process) stop(t *testing.T) {
	t.Helper()
	must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	eventually(t, func() error {
		if !p.exited() {
			return fmt.Errorf("%s is still running", p.cmd)
		}
		return nil
	})
	must(t, p.err)
}

// cli returns a jocko command with the given arguments.
type cli func(args ...string) *exec.Cmd

// produce writes one record as plain text, even if the topic has a schema.
func (c cli) produce(t *testing.T, topic, value string) {
	t.Helper()
	cmd := c("produce", topic, "--value-format=none", "--timeout=1m", "--delivery-timeout=3m")
	cmd.Stdin = strings.NewReader(value)
	mustOutput(t, cmd)
}

// wantRecords checks the values of a topic with one partition.
func (c cli) wantRecords(t *testing.T, topic string, want ...string) {
	t.Helper()
	eventually(t, func() error { // a new leader's high watermark may lag
		got, err := output(c("consume", topic, "--exit"))
		if err == nil && got != strings.Join(want, "\n")+"\n" {
			err = fmt.Errorf("%s has records %q, want %q", topic, got, want)
		}
		return err
	})
}
