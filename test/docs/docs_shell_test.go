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

// docShell is the terminal in which a newcomer types: one bash for all blocks of a chapter.
type docShell struct {
	home   string
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	output *bufio.Reader // of bash and what it starts
	dir    string        // of the runner's own files
	steps  int
	cancel context.CancelFunc
}

// stepEnds comes before the exit code, on a line of its own, when a step has ended.
const stepEnds = "--- this step ended with "

// startShell starts bash in dir, with nothing of this process's environment but Go's caches.
func startShell(t *testing.T, home, dir string) *docShell {
	ctx, cancel := context.WithTimeout(t.Context(), chapterLimit)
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

// docEnvironment is a fresh environment in which what was downloaded and compiled is found again.
func docEnvironment(t *testing.T, home, dir string) []string {
	path := os.Getenv("PATH")
	if dir != filepath.Join(home, "jocko") { // README tells to have it there
		path += ":" + filepath.Join(home, "go", "bin")
	}
	env := []string{
		"HOME=" + home, "PATH=" + path, "USER=you", "LANG=C.UTF-8", "TZ=UTC",
		"GOTOOLCHAIN=local", "GOPROXY=off",
	}
	for _, name := range []string{"GOCACHE", "GOMODCACHE"} {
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
	if step.serves() {
		return s.serve(file)
	}
	// A step that fails on purpose gets a shell of its own: -e would end this one.
	source := "set -e -o pipefail; . " + file + " </dev/null"
	if step.exit != 0 {
		source = "set +e; (set -e; . " + file + ") </dev/null"
	}
	fmt.Fprintf(s.stdin, "%s\necho \"%s$?\"\n", source, stepEnds)
	var lines []string
	for {
		line, err := s.output.ReadString('\n')
		if end, ok := strings.CutPrefix(line, stepEnds); ok {
			code, err := strconv.Atoi(strings.TrimSpace(end))
			return s.shown(strings.Join(lines, "")), code, err
		}
		lines = append(lines, line)
		if err != nil {
			return s.shown(strings.Join(lines, "")), 1, fmt.Errorf("the shell has ended")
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
		return s.shown(string(text)), 1, fmt.Errorf("the broker isn't ready (%v)", err)
	}
	return s.shown(string(text)), 0, nil
}

func awaitReady() bool {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for limit := time.After(20 * time.Second); ; {
		select {
		case <-tick.C:
			if resp, err := http.Get("http://127.0.0.1:8080/readyz"); err == nil {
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

// shown is an output as a page shows it: the newcomer is called you.
func (s *docShell) shown(out string) string {
	return strings.TrimRight(strings.ReplaceAll(out, s.home, "/home/you"), "\n")
}

// close ends the shell and what it has started.
func (s *docShell) close() {
	s.stdin.Close()
	_ = syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL) // the group may have ended
	s.cancel()
	_ = s.cmd.Wait() // it was killed
}
