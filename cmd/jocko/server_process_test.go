//go:build unix

package main

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// serverArgs is the environment variable that makes the test binary run a command line, given one argument per line.
const serverArgs = "TEST_SERVER_ARGS"

// TestServerProcess is not a test. It is the entry point of the broker subprocesses.
func TestServerProcess(t *testing.T) {
	args := os.Getenv(serverArgs)
	if args == "" {
		return
	}
	os.Exit(run(strings.Split(args, "\n"), os.Stdin, os.Stdout, os.Stderr))
}

// serverProcess is a `jocko server` subprocess. By default it uses a free port and no admin endpoint. It is killed
// at the end of the test.
type serverProcess struct {
	t      *testing.T
	cmd    *exec.Cmd
	in     *os.File // write end of its stdout pipe
	out    *bufio.Reader
	stderr *logReader
}

// newServerProcess starts the process through sh, with shell as a prefix to the command.
func newServerProcess(t *testing.T, shell string, args ...string) *serverProcess {
	t.Helper()
	args = append([]string{"server", "--override", "admin.listener="}, args...)
	if !strings.Contains(strings.Join(args, " "), "listeners=") &&
		!strings.Contains(strings.Join(args, " "), "--port") {
		args = append(args, "--port", "0")
	}
	return startProcess(t, shell, args)
}

// startProcess is like newServerProcess for any command line.
func startProcess(t *testing.T, shell string, args []string) *serverProcess {
	t.Helper()
	cmd := exec.Command("sh", "-c", shell+` "$0" -test.run='^TestServerProcess$'`, os.Args[0])
	cmd.Env = append(os.Environ(), serverArgs+"="+strings.Join(args, "\n"), bootstrapEnv+"=")
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	s := &serverProcess{
		t: t, cmd: cmd, in: in, out: bufio.NewReader(out),
		stderr: &logReader{lines: make(chan string, 10_000)},
	}
	cmd.Stdout, cmd.Stderr = in, s.stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill := time.AfterFunc(60*time.Second, func() { _ = cmd.Process.Kill() })
	t.Cleanup(func() {
		kill.Stop()
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		in.Close()
		out.Close()
	})
	return s
}

// awaitReady reads stdout up to the end of the startup banner and returns it.
func (s *serverProcess) awaitReady() string {
	s.t.Helper()
	var output strings.Builder
	for {
		line, err := s.out.ReadString('\n')
		output.WriteString(line)
		if err != nil {
			s.t.Fatalf("stdout ended after %q: %v\n%s", output.String(), err, s.stderr.text())
		}
		if strings.HasPrefix(line, "Next: ") {
			return output.String()
		}
	}
}

// remainingOutput reads stdout until the process exits.
func (s *serverProcess) remainingOutput() string {
	s.in.Close()
	output, err := io.ReadAll(s.out)
	if err != nil {
		s.t.Error(err)
	}
	return string(output)
}

func (s *serverProcess) signal(sig syscall.Signal) {
	s.t.Helper()
	if err := s.cmd.Process.Signal(sig); err != nil {
		s.t.Fatal(err)
	}
}

// wait waits for the process to exit and returns its exit code.
func (s *serverProcess) wait() int {
	_ = s.cmd.Wait() // the exit code is checked instead
	return s.cmd.ProcessState.ExitCode()
}

// assertLogged checks that the log contains text.
func (s *serverProcess) assertLogged(text string) {
	s.t.Helper()
	if !strings.Contains(s.stderr.text(), text) {
		s.t.Errorf("%q is not in the log:\n%s", text, s.stderr.text())
	}
}

// awaitLog waits until a line of the log contains text.
func (s *serverProcess) awaitLog(text string) {
	s.t.Helper()
	timeout := time.After(30 * time.Second)
	for {
		select {
		case line := <-s.stderr.lines:
			if strings.Contains(line, text) {
				return
			}
		case <-timeout:
			s.t.Fatalf("%q is not in the log:\n%s", text, s.stderr.text())
		}
	}
}

// fillOutput fills the stdout pipe so that the process blocks on its next write.
func (s *serverProcess) fillOutput() {
	s.t.Helper()
	fd := int(s.in.Fd())
	if err := syscall.SetNonblock(fd, true); err != nil {
		s.t.Fatal(err)
	}
	for {
		if _, err := syscall.Write(fd, make([]byte, 1)); err != nil {
			break
		}
	}
	if err := syscall.SetNonblock(fd, false); err != nil {
		s.t.Fatal(err)
	}
}

// logReader collects a process's log and sends each line to a channel.
type logReader struct {
	mu      sync.Mutex
	all     bytes.Buffer
	partial string
	lines   chan string
}

func (r *logReader) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all.Write(p)
	r.partial += string(p)
	for {
		line, rest, ok := strings.Cut(r.partial, "\n")
		if !ok {
			return len(p), nil
		}
		r.partial = rest
		r.lines <- line
	}
}

func (r *logReader) text() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.all.String()
}
