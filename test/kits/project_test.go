// Package kits_test installs the built test kits into empty projects, and runs their guide and scenarios without Go.
package kits_test

import (
	"bytes"
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
)

var kitsDir = flag.String("kits", "", "test the kits that make kits has built in this directory, an absolute path")

// project is a user's directory.
type project struct {
	dir string
	env []string
}

// newProject follows the guide's page for a language, and then adds the files in testdata/DIR.
func newProject(t *testing.T, page, dir string) *project {
	if *kitsDir == "" {
		t.Skip("needs the built kits: run bash .ci/full kits")
	}
	p := &project{
		dir: t.TempDir(),
		env: []string{"KITS=" + filepath.ToSlash(*kitsDir), "PATH=" + pathWithoutGo(t), "JOCKO_BINARY=", "NO_COLOR=1"},
	}
	p.fail(t, "command -v go")
	p.followGuide(t, readPage(t, page))
	must(t, os.CopyFS(p.dir, os.DirFS(filepath.Join("testdata", dir))))
	return p
}

// pathWithoutGo replaces each directory of PATH that has Go, which may be /usr/bin, with links to its other files.
func pathWithoutGo(t *testing.T) string {
	dirs := filepath.SplitList(os.Getenv("PATH"))
	for i, dir := range dirs {
		if _, err := exec.LookPath(filepath.Join(dir, "go")); err != nil {
			continue
		}
		entries, err := os.ReadDir(dir)
		must(t, err)
		dirs[i] = t.TempDir()
		for _, entry := range entries {
			if name := entry.Name(); name != "go" && name != "go.exe" {
				must(t, os.Symlink(filepath.Join(dir, name), filepath.Join(dirs[i], name)))
			}
		}
	}
	return strings.Join(dirs, string(os.PathListSeparator))
}

var codeBlock = regexp.MustCompile("(?s)(?:`([\\w./-]+)`:\n\n)?```(\\w+)\n(.*?)```")

func readPage(t *testing.T, name string) string {
	return strings.ReplaceAll(readFile(t, "../../docs/manual/"+name), "\r\n", "\n")
}

// followGuide processes the code blocks of a text in order. It runs sh, which must fail if it ends with "# fails", and
// finds text in that output. It applies a diff to, and saves any other block as, the file that is named before it.
func (p *project) followGuide(t *testing.T, guide string) {
	wantText(t, guide, "```sh")
	var output string
	for _, block := range codeBlock.FindAllStringSubmatch(guide, -1) {
		name, kind, text := block[1], block[2], block[3]
		file := filepath.Join(p.dir, name)
		switch {
		case kind == "sh" && strings.HasSuffix(text, "# fails\n"):
			output = p.fail(t, text)
		case kind == "sh":
			output = p.pass(t, text)
		case kind == "text":
			wantText(t, output, strings.TrimSpace(text))
		case kind == "diff":
			applyDiff(t, file, text)
		case name != "":
			must(t, os.MkdirAll(filepath.Dir(file), 0o755))
			must(t, os.WriteFile(file, []byte(text), 0o644))
		default:
			t.Fatalf("this example has no file name, so nothing tests it:\n%s", text)
		}
	}
}

func applyDiff(t *testing.T, file, diff string) {
	var before, after string
	for line := range strings.Lines(diff) {
		if line[0] != '+' {
			before += line[1:]
		}
		if line[0] != '-' {
			after += line[1:]
		}
	}
	source := readFile(t, file)
	wantText(t, source, before)
	must(t, os.WriteFile(file, []byte(strings.Replace(source, before, after, 1)), 0o644))
}

func (p *project) command(t *testing.T, script string) *exec.Cmd {
	if runtime.GOOS == "windows" {
		script = strings.ReplaceAll(script, "venv/bin/", "venv/Scripts/")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	// The variable avoids the quoting of Windows command lines.
	cmd := exec.CommandContext(ctx, "bash", "-ec", `eval "$SCRIPT"`)
	cmd.Dir = p.dir
	cmd.Env = append(cmd.Environ(), p.env...)
	cmd.Env = append(cmd.Env, "SCRIPT="+script)
	cmd.WaitDelay = time.Second
	return cmd
}

// pass runs a script that must succeed and print all of want. It returns the output.
func (p *project) pass(t *testing.T, script string, want ...string) string {
	t.Helper()
	output, err := p.command(t, script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, output)
	}
	wantText(t, string(output), want...)
	return string(output)
}

// fail runs a script that must exit with an error and print all of want. It returns the output.
func (p *project) fail(t *testing.T, script string, want ...string) string {
	t.Helper()
	cmd := p.command(t, script)
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() <= 0 {
		t.Fatalf("%s: got %v, want an error exit\n%s", script, err, output)
	}
	wantText(t, string(output), want...)
	return string(output)
}

// killRunner starts a test runner, kills it, and checks that its cluster leaves nothing behind. The test must write the
// cluster's process ID and CA file, separated by a space, to the file "hanging", and then block.
func (p *project) killRunner(t *testing.T, runner string) {
	t.Helper()
	file := filepath.Join(p.dir, "hanging")
	must(t, os.WriteFile(file, nil, 0o644))
	var output bytes.Buffer
	cmd := p.command(t, "exec "+runner)
	cmd.Stdout = &output
	cmd.Stderr = &output
	must(t, cmd.Start())
	started := eventually(func() bool { return readFile(t, file) != "" })
	pid, caFile, _ := strings.Cut(readFile(t, file), " ")
	wasRunning := isRunning(pid)
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	if !started || !wasRunning {
		t.Fatalf("%s started no cluster:\n%s", runner, &output)
	}
	if !eventually(func() bool { return !isRunning(pid) }) {
		t.Fatalf("process %s has outlived %s", pid, runner)
	}
	if _, err := os.Stat(caFile); err == nil {
		t.Errorf("%s has outlived %s", caFile, runner)
	}
}

// isRunning does not count a zombie, which a container without an init process never reaps.
func isRunning(pid string) bool {
	state, err := exec.Command("ps", "-o", "stat=", "-p", pid).Output()
	return err == nil && !bytes.Contains(state, []byte("Z"))
}

func eventually(condition func() bool) bool {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if condition() {
			return true
		}
	}
	return false
}

func wantText(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Fatalf("%q is missing from:\n%s", text, got)
		}
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(name)
	must(t, err)
	return string(data)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
