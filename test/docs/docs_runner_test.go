//go:build unix

package docs_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const goodPage = "# Page\n\n## One\n\n```sh\necho a\n```\n\n```text\na\n```\n\n" +
	"```sh exit=3\nexit 3\n```\n\n## Two\n\n```go\nnot run\n```\n\n```sh\njocko server\n```\n"

func TestParsePage(t *testing.T) {
	p, err := parsePage("good.md", goodPage)
	if err != nil {
		t.Fatal(err)
	}
	if len(p.chapters) != 2 || len(p.chapters[0].steps) != 2 || len(p.chapters[1].steps) != 1 {
		t.Fatalf("chapters %+v", p.chapters)
	}
	first, second := p.chapters[0].steps[0], p.chapters[0].steps[1]
	if first.commands != "echo a" || first.output.text != "a" || first.line != 6 ||
		second.exit != 3 {
		t.Errorf("steps %+v, %+v", first, second)
	}
	if !p.chapters[1].steps[0].startsServer() || first.startsServer() {
		t.Error("the wrong step was identified as the server")
	}
	for _, bad := range []string{
		"text\n\n    indented\n", "```\nno kind\n```\n", "```sh\nno end\n",
		"```text\nno commands\n```\n", "```sh sometimes\ntrue\n```\n", "```sh exit=x\ntrue\n```\n",
	} {
		if _, err := parsePage("bad.md", bad); err == nil {
			t.Errorf("%q passed", bad)
		}
	}
}

func TestSameOutput(t *testing.T) {
	for _, c := range []struct {
		want, got string
		same      bool
	}{
		{"a\nb", "a\nb", true},
		{"a\nb", "a\nc", false},
		{"a", "a\nb", false},
		{"a  b", "a b  ", true},
		{"in 5ms", "in 1.25s", true},
		{"at 2026-12-01T05:36:30.672Z", "at 2027-01-02T03:04:05Z", true},
		{"offset: 4 CreateTime: 1796103391663", "offset: 4 CreateTime: 1896103391663", true},
		{"offset: 4 CreateTime: 1796103391663", "offset: 5 CreateTime: 1796103391663", false},
		{"id 1ZCW7GeKTcCUSDMUP48Riw.", "id hYFZbxCvSFibx2HWNW-BHA.", true},
		{"00000000000000000000.log", "00000000000000000010.log", false},
		{"(process 17)", "(process 4711)", true},
		{"a\n...\nd", "a\nb\nc\nd", true},
		{"a\n...\nd", "a\nd", true},
		{"a\n...\nd", "a\nb\nc", false},
		{"took ... and failed", "took long and failed", true},
		{"took ... and failed", "took long\nand failed", false},
		{"...", "", true},
	} {
		if got := sameOutput(c.want, c.got); got != c.same {
			t.Errorf("%q and %q: same %t", c.want, c.got, got)
		}
	}
}

// TestShell checks that steps share shell state, that exit codes are returned, and that a failing command aborts its
// step.
func TestShell(t *testing.T) {
	home := t.TempDir()
	s := startShell(t, home, home)
	defer s.close()
	for _, c := range []struct {
		commands string
		exit     int // expected by the page
		out      string
		code     int
	}{
		{"export A=1; mkdir d; cd d", 0, "", 0},
		{"echo $A; pwd; echo e >&2", 0, "1\n/home/you/d\ne", 0},
		{"echo before; exit 3; echo after", 3, "before", 3},
		{"false | true", 1, "", 1},
		{"cat", 0, "", 0},
	} {
		out, code, err := s.run(&docStep{commands: c.commands, exit: c.exit})
		if out != c.out || code != c.code || err != nil {
			t.Errorf("%s: %q, exit code %d, %v", c.commands, out, code, err)
		}
	}
	if out, _, err := s.run(&docStep{commands: "echo before; false; echo after"}); err == nil {
		t.Errorf("failing command returned no error; output %q", out)
	}
}

// TestRewritePage checks that save replaces the outputs and changes nothing else.
func TestRewritePage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "page.md")
	p, err := parsePage(path, goodPage)
	if err != nil {
		t.Fatal(err)
	}
	p.replace(p.chapters[0].steps[0].output, "x\ny")
	if err := p.save(); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(path)
	want := strings.Replace(goodPage, "text\na\n", "text\nx\ny\n", 1)
	if err != nil || string(got) != want {
		t.Errorf("%v, wrote\n%s", err, got)
	}
}
