// Package script runs data-driven tests from text files, for cases whose steps and results are easier to read than
// Go code.
//
// A script consists of blocks separated by empty lines. A block has commands, one per line, then a line of four
// dashes, then the expected output:
//
//	# The second append follows the first.
//
//	create a
//	append a n=2
//	append a n=2
//	----
//	offsets 0-1
//	offsets 2-3
//
// Lines that start with # are comments. A block without dashes expects no output. Each package defines its own
// commands: Run calls it once per file, and Script.Run calls it for the output of each block. Command parses a line
// into words.
//
// With -rewrite, Script.Run changes only the expected output and preserves the rest of the file, so the diff shows
// exactly how behavior changed.
//
// Only tests import this package.
package script

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "overwrite expected test output with actual output")

// Rewriting reports whether -rewrite is set, in which case expectations are written instead of compared.
func Rewriting() bool { return *rewrite }

// Script is one file.
type Script struct {
	Path   string
	Blocks []Block
}

// Block is a part of a script between two empty lines.
type Block struct {
	// Text is everything above the dashes, including comments.
	Text string
	// Lines are the lines of Text without comments. A block that is only a comment has none.
	Lines []string
	// Want is the expected output, without a trailing newline.
	Want string

	dashes bool // the block has a separator, possibly with no output
}

// dashes separates commands from expected output.
const dashes = "----"

var betweenBlocks = regexp.MustCompile(`\n\n+`)

// Parse returns the blocks of a script's text.
func Parse(text string) []Block {
	var out []Block
	for _, b := range betweenBlocks.Split(strings.Trim(text, "\n"), -1) {
		out = append(out, parseBlock(b))
	}
	return out
}

func parseBlock(text string) Block {
	above, below, found := strings.Cut(text+"\n", "\n"+dashes+"\n")
	if !found {
		above = text
	}
	b := Block{Text: above, Want: strings.TrimSuffix(below, "\n"), dashes: found}
	for line := range strings.SplitSeq(above, "\n") {
		if !strings.HasPrefix(line, "#") {
			b.Lines = append(b.Lines, line)
		}
	}
	return b
}

// Format returns the text of blocks. It is the inverse of Parse.
func Format(blocks []Block) string {
	var out strings.Builder
	for i, b := range blocks {
		if i > 0 {
			out.WriteString("\n")
		}
		out.WriteString(b.Text + "\n")
		if b.dashes || b.Want != "" {
			out.WriteString(dashes + "\n")
		}
		if b.Want != "" {
			out.WriteString(b.Want + "\n")
		}
	}
	return out.String()
}

// Load reads a script.
func Load(t testing.TB, path string) *Script {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return &Script{Path: path, Blocks: Parse(string(text))}
}

// Run calls run for each script that matches pattern, in a subtest named after the file.
func Run(t *testing.T, pattern string, run func(t *testing.T, s *Script)) {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) == 0 {
		t.Fatalf("no scripts match %s: %v", pattern, err)
	}
	for _, path := range paths {
		name := strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
		t.Run(name, func(t *testing.T) { run(t, Load(t, path)) })
	}
}

// Run calls exec for each block that has commands, in order, and compares the output with the expected output. With
// -rewrite it writes the output to the file instead.
func (s *Script) Run(t testing.TB, exec func(Block) string) {
	t.Helper()
	for i, b := range s.Blocks {
		if len(b.Lines) == 0 {
			continue
		}
		got := strings.Trim(exec(b), "\n")
		if got != b.Want && !*rewrite {
			t.Errorf("%s\n---- want\n%s\n---- got\n%s", b.Text, b.Want, got)
		}
		s.Blocks[i].Want = got
	}
	if !*rewrite {
		return
	}
	if err := os.WriteFile(s.Path, []byte(Format(s.Blocks)), 0o644); err != nil {
		t.Fatal(err)
	}
}

// EachLine returns a block executor that calls run for each line and joins the non-empty results.
func EachLine(run func(line string) string) func(Block) string {
	return func(b Block) string {
		var out []string
		for _, line := range b.Lines {
			if a := strings.Trim(run(line), "\n"); a != "" {
				out = append(out, a)
			}
		}
		return strings.Join(out, "\n")
	}
}
