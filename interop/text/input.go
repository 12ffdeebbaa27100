package main

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"
)

// text is the input file: the edge-case lines, followed by every .go file under the source directories in path
// order. It ends with a newline, so that it can be repeated.
type text struct {
	file string
	size int64
	textStats
}

// textStats counts the features of a text that a client could mishandle.
type textStats struct {
	files, lines    int
	empty           int // lines
	carriageReturns int // bytes
	notUTF8         int // lines
	longest         int // line, in bytes
}

func (f *textStats) String() string {
	return fmt.Sprintf("%d files, %d lines, of which %d are empty and %d aren't UTF-8; %d carriage returns; the longest line has %d bytes",
		f.files, f.lines, f.empty, f.notUTF8, f.carriageReturns, f.longest)
}

// edgeCaseLines returns lines that are rare in source files.
func edgeCaseLines() []byte {
	var b []byte
	for c := range 256 {
		if c != '\n' {
			b = append(b, byte(c))
		}
	}
	b = append(b, "\n\n\n\r\n\r\r\n\t\n\tafter a tab\nbefore a tab\t\n \n\x00\n\xff\xfe\n\xc3\n\xed\xa0\x80\nNULL\n-\n%s\\n\n"...)
	b = append(b, bytes.Repeat([]byte("a long line; "), 30_000)...)
	return append(b, '\n')
}

// makeText writes the text to a file in dir. It stops after the source file that reaches maxBytes.
func makeText(dir string, sources []string, maxBytes int64) (*text, error) {
	names, err := sourceFiles(sources)
	if err != nil {
		return nil, err
	}
	t := &text{file: filepath.Join(dir, "text")}
	f, err := os.Create(t.file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	w := bufio.NewWriterSize(f, 1<<20)
	add := func(data []byte) error {
		t.size += int64(len(data))
		t.count(data)
		_, err := w.Write(data)
		return err
	}
	if err := add(edgeCaseLines()); err != nil {
		return nil, err
	}
	for _, name := range names {
		if t.size >= maxBytes {
			break
		}
		data, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		if len(data) > 0 && data[len(data)-1] != '\n' {
			data = append(data, '\n')
		}
		if err := add(data); err != nil {
			return nil, err
		}
		t.files++
	}
	return t, errors.Join(w.Flush(), f.Close())
}

func (f *textStats) count(data []byte) {
	f.carriageReturns += bytes.Count(data, []byte{'\r'})
	for line := range bytes.Lines(data) {
		line = bytes.TrimSuffix(line, []byte{'\n'})
		f.lines++
		f.longest = max(f.longest, len(line))
		if len(line) == 0 {
			f.empty++
		}
		if !utf8.Valid(line) {
			f.notUTF8++
		}
	}
}

// sourceFiles returns the .go files under each directory, sorted by path within each.
func sourceFiles(dirs []string) ([]string, error) {
	var names []string
	for _, dir := range dirs {
		from := len(names)
		err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() && strings.HasSuffix(name, ".go") {
				names = append(names, name)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		slices.Sort(names[from:])
	}
	return names, nil
}

// defaultSources returns the directories of Go's standard library and the module cache.
func defaultSources() ([]string, error) {
	out, err := exec.Command("go", "env", "GOROOT", "GOMODCACHE").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	dirs := strings.Fields(string(out))
	if len(dirs) != 2 {
		return nil, fmt.Errorf("go env GOROOT GOMODCACHE: %q", out)
	}
	sources := []string{filepath.Join(dirs[0], "src")}
	if _, err := os.Stat(dirs[1]); err == nil {
		sources = append(sources, dirs[1])
	}
	return sources, nil
}

// copyTo writes the text, repeated as necessary, up to the last line that fits in size bytes.
func (t *text) copyTo(w io.Writer, size int64) error {
	f, err := os.Open(t.file)
	if err != nil {
		return err
	}
	defer f.Close()
	for remaining := size; remaining > 0; remaining -= t.size {
		n := t.size
		if remaining < n {
			if n, err = lastLineWithin(f, remaining); err != nil {
				return err
			}
		}
		if _, err := io.CopyBuffer(w, io.NewSectionReader(f, 0, n),
			make([]byte, 256<<10)); err != nil {
			return err
		}
	}
	return nil
}

// lastLineWithin returns the length of the complete lines within the first n bytes.
func lastLineWithin(f io.ReaderAt, n int64) (int64, error) {
	const step = 64 << 10
	buf := make([]byte, step)
	for n > 0 {
		from := max(0, n-step)
		part := buf[:n-from]
		if _, err := f.ReadAt(part, from); err != nil {
			return 0, err
		}
		if i := bytes.LastIndexByte(part, '\n'); i >= 0 {
			return from + int64(i) + 1, nil
		}
		n = from
	}
	return 0, nil
}

// digest summarizes the text as it is written or read.
type digest struct {
	bytes, lines int64
	sum          hash.Hash
}

func newDigest() *digest { return &digest{sum: sha256.New()} }

func (t *digest) Write(p []byte) (int, error) {
	t.bytes += int64(len(p))
	t.lines += int64(bytes.Count(p, []byte{'\n'}))
	return t.sum.Write(p)
}

func (t *digest) equal(o *digest) bool {
	return t.bytes == o.bytes && t.lines == o.lines && bytes.Equal(t.sum.Sum(nil), o.sum.Sum(nil))
}

func (t *digest) String() string {
	return fmt.Sprintf("%d bytes in %d lines, sha256 %x", t.bytes, t.lines, t.sum.Sum(nil))
}

// linePrefixer puts a tab before each line.
type linePrefixer struct {
	w       io.Writer
	midLine bool // the current line already has its tab
	buf     []byte
}

func (l *linePrefixer) Write(p []byte) (int, error) {
	l.buf = l.buf[:0]
	for line := range bytes.Lines(p) {
		if !l.midLine {
			l.buf = append(l.buf, '\t')
		}
		l.buf = append(l.buf, line...)
		l.midLine = line[len(line)-1] != '\n'
	}
	if _, err := l.w.Write(l.buf); err != nil {
		return 0, err
	}
	return len(p), nil
}
