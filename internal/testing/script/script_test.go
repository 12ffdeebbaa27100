package script

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const twoBlocks = `# A comment.
# Its second line.

setup x

# Of the next line.
echo a
echo b
quiet
----
a
b

quiet
----
`

// TestFormatInvertsParse checks that a script survives a round trip unchanged.
func TestFormatInvertsParse(t *testing.T) {
	if got := Format(Parse(twoBlocks)); got != twoBlocks {
		t.Errorf("got\n%s", got)
	}
	if got := Format(Parse("\n\na\n\n\n\nb\n----\nc\n\n")); got != "a\n\nb\n----\nc\n" {
		t.Errorf("empty lines: got %q", got)
	}
}

func TestParse(t *testing.T) {
	blocks := Parse(twoBlocks)
	if len(blocks) != 4 {
		t.Fatalf("%d blocks", len(blocks))
	}
	if n := len(blocks[0].Lines); n != 0 {
		t.Errorf("got %d commands in a comment block, want 0", n)
	}
	if got := strings.Join(blocks[2].Lines, "|"); got != "echo a|echo b|quiet" {
		t.Errorf("commands %q", got)
	}
	if got := blocks[2].Want; got != "a\nb" {
		t.Errorf("wants %q", got)
	}
}

// failureCounter is a testing.TB that counts reported errors.
type failureCounter struct {
	testing.TB
	n int
}

func (f *failureCounter) Helper()               {}
func (f *failureCounter) Errorf(string, ...any) { f.n++ }

func echo(line string) string {
	if c := ParseCommand(line); c.Name == "echo" {
		return c.Arg(0)
	}
	return ""
}

// TestRunComparesOutput checks that different, missing and extra output each fail.
func TestRunComparesOutput(t *testing.T) {
	for text, want := range map[string]int{
		twoBlocks:              0,
		"echo a\n----\nb":      1,
		"echo a":               1,
		"quiet\n----\na":       1,
		"# echo a":             0,
		"echo a\n\necho b\n":   2,
		"echo a\n----\na\n\n#": 0,
	} {
		f := &failureCounter{TB: t}
		s := &Script{Blocks: Parse(text)}
		s.Run(f, EachLine(echo))
		if f.n != want {
			t.Errorf("%q: %d failures, want %d", text, f.n, want)
		}
	}
}

// TestRunRewritesOutput checks that -rewrite changes only the expected output.
func TestRunRewritesOutput(t *testing.T) {
	*rewrite = true
	defer func() { *rewrite = false }()
	path := filepath.Join(t.TempDir(), "s.txt")
	before := strings.ReplaceAll(twoBlocks, "----\na\nb\n", "----\nold\n")
	if err := os.WriteFile(path, []byte(before), 0o644); err != nil {
		t.Fatal(err)
	}
	Load(t, path).Run(t, EachLine(echo))
	after, err := os.ReadFile(path)
	if err != nil || string(after) != twoBlocks {
		t.Errorf("%v, wrote\n%s", err, after)
	}
}

func TestCommand(t *testing.T) {
	c := ParseCommand(`join g "" n=3 wait=5s P= full`)
	if c.Name != "join" || c.Arg(0) != "g" || c.Arg(1) != "" || c.Arg(2) != "full" || c.Arg(3) != "" {
		t.Errorf("arguments %q", c.Args)
	}
	if n := c.Int("n", 7); n != 3 {
		t.Errorf("n is %d", n)
	}
	if n := c.Int("m", 7); n != 7 {
		t.Errorf("m is %d", n)
	}
	if d := c.Duration("wait", 0); d != 5*time.Second {
		t.Errorf("wait is %v", d)
	}
	if !c.Has("full") || !c.Has("P") || c.Has("Q") {
		t.Error("Has")
	}
	if c.Null("P") == nil || c.Null("Q") != nil {
		t.Error("Null")
	}
	defer func() {
		if recover() == nil {
			t.Error("non-numeric argument did not panic")
		}
	}()
	c.Int("wait", 0)
}
