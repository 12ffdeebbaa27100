//go:build unix

package docs_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// docShell is the bash process that runs all blocks of a chapter, like a reader's terminal.
type docShell struct {
	home   string
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	output *bufio.Reader // combined output of bash and its children
	dir    string        // holds the runner's own files
	steps  int
	cancel context.CancelFunc
}

// stepEndMarker starts the line that reports a step's exit code.
const stepEndMarker = "--- this step ended with "

// startShell starts bash in dir with a clean environment that keeps only Go's caches.
func startShell(t *testing.T, home, dir string) *docShell {
	ctx, cancel := context.WithTimeout(t.Context(), chapterTimeout)
	s := &docShell{home: home, dir: t.TempDir(), cancel: cancel}
	s.cmd = exec.CommandContext(ctx, "bash", "--noprofile", "--norc")
	s.cmd.Dir, s.cmd.Env = dir, docEnvironment(t, home, dir)
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	r, w, err := os.Pipe()
	if err == nil {
		s.cmd.Stdout, s.cmd.Stderr, s.output = w, w, bufio.NewReader(r)
		s.stdin, err = s.cmd.StdinPipe()
	}
	if err == nil {
		err = s.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	w.Close()
	return s
}

// docEnvironment returns a clean environment that reuses the Go module and build caches.
func docEnvironment(t *testing.T, home, dir string) []string {
	path := os.Getenv("PATH")
	if dir != filepath.Join(home, "jocko") { // the README says to add it to PATH
		path += ":" + filepath.Join(home, "go", "bin")
	}
	env := []string{
		"HOME=" + home, "PATH=" + path, "USER=you", "LANG=C.UTF-8", "TZ=UTC",
		"GOTOOLCHAIN=local", "GOPROXY=off",
	}
	for _, name := range []string{"GOCACHE", "GOMODCACHE", "GOFLAGS"} { // cached packages depend on -trimpath
		out, err := exec.Command("go", "env", name).Output()
		if err != nil {
			t.Fatal(err)
		}
		env = append(env, name+"="+strings.TrimSpace(string(out)))
	}
	return env
}

// run runs a step and returns what it printed.
func (s *docShell) run(step *docStep) (out string, code int, err error) {
	s.steps++
	file := filepath.Join(s.dir, strconv.Itoa(s.steps))
	if err := os.WriteFile(file, []byte(step.commands+"\n"), 0o644); err != nil {
		return "", 0, err
	}
	if step.startsServer() {
		return s.serve(file)
	}
	// A step that is expected to fail runs in a subshell, because set -e would exit this shell.
	source := "set -e -o pipefail; . " + file + " </dev/null"
	if step.exit != 0 {
		source = "set +e; (set -e; . " + file + ") </dev/null"
	}
	fmt.Fprintf(s.stdin, "%s\necho \"%s$?\"\n", source, stepEndMarker)
	var lines []string
	for {
		line, err := s.output.ReadString('\n')
		if end, ok := strings.CutPrefix(line, stepEndMarker); ok {
			code, err := strconv.Atoi(strings.TrimSpace(end))
			return s.normalize(strings.Join(lines, "")), code, err
		}
		lines = append(lines, line)
		if err != nil {
			return s.normalize(strings.Join(lines, "")), 1, fmt.Errorf("the shell exited")
		}
	}
}

// serve starts a broker and waits until it is ready.
func (s *docShell) serve(file string) (out string, code int, err error) {
	log := file + ".log"
	fmt.Fprintf(s.stdin, "(. %s) </dev/null >%s 2>&1 &\n", file, log)
	ready := awaitReady()
	text, err := os.ReadFile(log)
	if err != nil || !ready {
		return s.normalize(string(text)), 1, fmt.Errorf("the broker isn't ready (%v)", err)
	}
	return s.normalize(string(text)), 0, nil
}

func awaitReady() bool {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for limit := time.After(20 * time.Second); ; {
		select {
		case <-tick.C:
			if resp, err := http.Get("http://127.0.0.1:9680/readyz"); err == nil {
				resp.Body.Close()
				if resp.StatusCode == http.StatusOK {
					return true
				}
			}
		case <-limit:
			return false
		}
	}
}

// normalize rewrites the home directory as /home/you, as the pages show it.
func (s *docShell) normalize(out string) string {
	return strings.TrimRight(strings.ReplaceAll(out, s.home, "/home/you"), "\n")
}

// close kills the shell and its children.
func (s *docShell) close() {
	s.stdin.Close()
	_ = syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL) // the process group may have exited
	s.cancel()
	_ = s.cmd.Wait() // it was killed
}
