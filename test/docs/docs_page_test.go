package docs_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// docPage is a Markdown page with commands. A fenced "sh" block holds commands that are run verbatim, and "sh
// exit=1" must exit with that code. A following "text" block is their expected combined output; see sameOutput for
// what may differ. A block whose only command is `jocko server` runs in the background until the chapter ends. Other
// kinds of block are not run. Each level 2 heading starts a chapter.
type docPage struct {
	path     string
	lines    []string
	chapters []docChapter
	replaced map[*docOutput]string
}

type docChapter struct {
	title string
	steps []*docStep
}

// docStep is a block of commands and its expected output.
type docStep struct {
	line     int // 1-based line of the first command
	commands string
	exit     int
	output   *docOutput // nil accepts any output
}

// docOutput is an output block, on the 0-based lines [from, to) of the page.
type docOutput struct {
	from, to int
	text     string
}

func readPage(path string) (*docPage, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return parsePage(path, string(text))
}

func parsePage(path, text string) (*docPage, error) {
	p := &docPage{path: path, lines: strings.Split(text, "\n"), replaced: map[*docOutput]string{}}
	p.chapters = []docChapter{{title: "beginning"}}
	for i := 0; i < len(p.lines); i++ {
		line := p.lines[i]
		if title, ok := strings.CutPrefix(line, "## "); ok {
			p.chapters = append(p.chapters, docChapter{title: title})
			continue
		}
		if strings.HasPrefix(line, "    ") && (i == 0 || p.lines[i-1] == "") {
			return nil, fmt.Errorf("%s:%d: indented code is never run: fence it", path, i+1)
		}
		info, ok := strings.CutPrefix(line, "```")
		if !ok {
			continue
		}
		size := slices.Index(p.lines[i+1:], "```")
		if size < 0 {
			return nil, fmt.Errorf("%s:%d: unterminated code block", path, i+1)
		}
		if err := p.addBlock(info, i+1, i+1+size); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, i+1, err)
		}
		i += size + 1
	}
	p.chapters = slices.DeleteFunc(p.chapters, func(c docChapter) bool { return len(c.steps) == 0 })
	return p, nil
}

// addBlock adds the fenced block on lines [from, to) to the current chapter.
func (p *docPage) addBlock(info string, from, to int) error {
	c := &p.chapters[len(p.chapters)-1]
	text := strings.Join(p.lines[from:to], "\n")
	kind, options, _ := strings.Cut(info, " ")
	switch kind {
	case "":
		return fmt.Errorf("a block needs a kind: sh, text, or one that isn't run")
	case "sh":
		exit := 0
		if code, ok := strings.CutPrefix(options, "exit="); ok {
			n, err := strconv.Atoi(code)
			if err != nil {
				return err
			}
			exit = n
		} else if options != "" {
			return fmt.Errorf("unknown block option %q", options)
		}
		c.steps = append(c.steps, &docStep{line: from + 1, commands: text, exit: exit})
	case "text":
		if len(c.steps) == 0 || c.steps[len(c.steps)-1].output != nil {
			return fmt.Errorf("output without commands before it")
		}
		c.steps[len(c.steps)-1].output = &docOutput{from: from, to: to, text: text}
	}
	return nil
}

// startsServer reports whether a step starts a broker that runs in the background.
func (s *docStep) startsServer() bool {
	return strings.HasPrefix(s.commands, "jocko server") && s.exit == 0 &&
		!strings.ContainsAny(s.commands, "\n&")
}

// replace sets the text that save writes in place of an output block.
func (p *docPage) replace(o *docOutput, text string) { p.replaced[o] = text }

// save writes the page if an output was replaced.
func (p *docPage) save() error {
	if len(p.replaced) == 0 {
		return nil
	}
	for _, c := range slices.Backward(p.chapters) {
		for _, s := range slices.Backward(c.steps) {
			if text, ok := p.replaced[s.output]; ok && s.output != nil {
				lines := strings.Split(text, "\n")
				p.lines = slices.Replace(p.lines, s.output.from, s.output.to, lines...)
			}
		}
	}
	return os.WriteFile(p.path, []byte(strings.Join(p.lines, "\n")), 0o644)
}

// variablePatterns match the parts of an output that differ between runs.
var variablePatterns = []struct {
	pattern *regexp.Regexp
	name    string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)?`), "<time>"},
	{regexp.MustCompile(`\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b`), "<uuid>"},
	{regexp.MustCompile(`(^|[^\w-])[\w-]{22}($|[^\w-])`), "$1<id>$2"},
	{regexp.MustCompile(`\b1\d{12}\b`), "<ms>"},
	{regexp.MustCompile(`\b\d+(\.\d+)?(ns|µs|ms|s)\b`), "<duration>"},
	{regexp.MustCompile(`\b(crc|pid|process|CRC|PID)([ :=]+)\d+`), "$1$2<number>"},
	{regexp.MustCompile(`[ \t]+`), " "},
	{regexp.MustCompile(`(?m) $`), ""},
}

// sameOutput reports whether the actual output matches the page's. Times, IDs, durations, checksums, process IDs and
// the amount of whitespace may differ. A line of "..." matches any lines, and "..." within a line matches any text.
func sameOutput(want, got string) bool {
	for _, v := range variablePatterns {
		want = v.pattern.ReplaceAllString(want, v.name)
		got = v.pattern.ReplaceAllString(got, v.name)
	}
	pattern := regexp.QuoteMeta("\n" + want + "\n")
	pattern = strings.ReplaceAll(pattern, "\n"+`\.\.\.`+"\n", `\n(?:.*\n)*?`)
	pattern = strings.ReplaceAll(pattern, `\.\.\.`, `.*`)
	return regexp.MustCompile(`^` + pattern + `$`).MatchString("\n" + got + "\n")
}
