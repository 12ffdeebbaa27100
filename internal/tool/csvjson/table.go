// Package csvjson converts a CSV file with a header to JSON Lines, with one object for each row.
//
// It accepts the ways in which spreadsheets save a table, and reports what it has assumed. Where a file has two plausible meanings, it
// fails with the line and the flag of `jocko produce` that decides.
package csvjson

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// The sample, which decides the header and the columns' types, ends at the first of these limits.
	maxSampleRows  = 10_000
	maxSampleBytes = 4 << 20

	separatorSampleBytes = 64 << 10
	separators           = "\t;|," // A comma is the most likely to be part of a cell, so it loses a tie.
)

// Options describes a file. The zero value detects everything.
type Options struct {
	Separator rune // 0 selects the one of , ; | and tab that gives the most rows the same length
	// DecimalMark is "." or ",", and permits thousands separators. "" detects the mark, and permits none.
	DecimalMark string
	Null        []byte          // the text of a null cell, or nil
	Types       map[string]Type // by column name; the other columns get the type of their values
	// OnNote, if not nil, receives what was assumed about the file.
	OnNote func(text string)
}

// A row has at least one cell that is not blank.
type row struct {
	cells []string
	line  int
}

func (r row) errorf(format string, args ...any) error {
	return fmt.Errorf("line %d: %w", r.line, fmt.Errorf(format, args...))
}

// table is a file that is being converted.
type table struct {
	Options
	reader  *csv.Reader
	header  row
	columns []column
	numbers numberFormat

	hasNotedSpace bool
}

// Convert calls emit with the JSON of each row, which is valid only during the call, and with the number of the row's first line. onRead
// is called after each row that was read, which may be long before emit.
//
// It fails with the error of in or emit, and at the first row that is malformed or ambiguous. It has then emitted no later row.
func Convert(in io.Reader, o Options, onRead func(), emit func(object []byte, line int) error) error {
	t := &table{Options: o}
	t.open(bufio.NewReaderSize(in, separatorSampleBytes))
	sample, sampleErr := t.readSample(onRead)
	if len(sample) == 0 {
		return ignoreEOF(sampleErr)
	}
	sample, err := t.cutHeader(sample)
	if err == nil {
		err = t.chooseTypes(sample)
	}
	if err != nil {
		return err
	}
	var object []byte
	convert := func(r row) (err error) {
		if t.repeatsHeader(r) {
			return nil
		}
		if object, err = t.appendObject(object[:0], r); err != nil {
			return err
		}
		return emit(object, r.line)
	}
	for _, r := range sample {
		if err := convert(r); err != nil {
			return err
		}
	}
	t.reader.ReuseRecord = true
	for err = sampleErr; err == nil; onRead() {
		var r row
		if r, err = t.readRow(); err == nil {
			err = convert(r)
		}
	}
	return ignoreEOF(err)
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (t *table) note(format string, args ...any) {
	if t.OnNote != nil {
		t.OnNote(fmt.Sprintf(format, args...))
	}
}

func (t *table) open(in *bufio.Reader) {
	if t.Separator == 0 {
		start, _ := in.Peek(separatorSampleBytes) // Reading the rows reports an error.
		t.Separator = detectSeparator(start)
	}
	t.reader = newReader(in, t.Separator)
}

func newReader(in io.Reader, separator rune) *csv.Reader {
	r := csv.NewReader(in)
	r.Comma, r.FieldsPerRecord, r.TrimLeadingSpace = separator, -1, separator != '\t' && separator != ' '
	return r
}

// detectSeparator returns the separator that gives the most rows the same number of cells, if that is more than one.
func detectSeparator(start []byte) rune {
	best, bestRows := ',', 0
	for _, separator := range separators {
		r := newReader(bytes.NewReader(start), separator)
		var widths []int
		for cells, err := r.Read(); !errors.Is(err, io.EOF); cells, err = r.Read() {
			if err == nil {
				widths = append(widths, len(cells))
			}
		}
		if width, rows := findMostCommon(widths); width > 1 && rows > bestRows {
			best, bestRows = separator, rows
		}
	}
	return best
}

// findMostCommon returns the most frequent value and its frequency. It prefers the larger of two values.
func findMostCommon(values []int) (value, count int) {
	counts := make(map[int]int)
	for _, v := range values {
		if counts[v]++; counts[v] > count || counts[v] == count && v > value {
			value, count = v, counts[v]
		}
	}
	return value, count
}

// readRow returns the next row, without Excel's first line that names the separator.
func (t *table) readRow() (row, error) {
	for {
		cells, err := t.reader.Read()
		if malformed, ok := errors.AsType[*csv.ParseError](err); ok {
			return row{}, fmt.Errorf(`line %d: %w: a cell with a quote must be in quotes, and have that quote twice, as in "5"" disk"`,
				malformed.StartLine, malformed.Err)
		}
		if err != nil {
			return row{}, err
		}
		line, _ := t.reader.FieldPos(0)
		cells[0] = strings.TrimPrefix(cells[0], "\ufeff") // of a further file in the same input
		if countUsedCells(cells) > 0 && (line > 1 || !strings.HasPrefix(cells[0], "sep=")) {
			return row{cells, line}, nil
		}
	}
}

// countUsedCells returns the number of cells without the blank ones at the end.
func countUsedCells(cells []string) int {
	n := len(cells)
	for n > 0 && strings.TrimSpace(cells[n-1]) == "" {
		n--
	}
	return n
}

// readSample returns the first rows, and the error that has ended them early.
func (t *table) readSample(onRead func()) (sample []row, _ error) {
	for len(sample) < maxSampleRows && t.reader.InputOffset() < maxSampleBytes {
		r, err := t.readRow()
		if err != nil {
			return sample, err
		}
		onRead()
		sample = append(sample, r)
	}
	return sample, nil
}

// cutHeader finds the header, and returns the rows after it. A title above the header uses at most half of the table's width.
func (t *table) cutHeader(sample []row) ([]row, error) {
	widths := make([]int, len(sample))
	for i, r := range sample {
		widths[i] = countUsedCells(r.cells)
	}
	width, _ := findMostCommon(widths)
	at := slices.IndexFunc(widths, func(used int) bool { return 2*used > width })
	t.header = sample[at]
	t.header.cells = t.header.cells[:widths[at]]
	if at > 0 {
		t.note("the header is line %d; the lines above it were skipped as a title", t.header.line)
	}
	for i, name := range t.header.cells {
		name = strings.TrimSpace(name)
		t.header.cells[i] = name
		switch {
		case strings.Contains(name, "\r"):
			return nil, t.header.errorf("the lines end with a carriage return alone: save the file with Unix or Windows line ends")
		case !utf8.ValidString(name):
			return nil, t.header.errorf("%w", errNotUTF8)
		case name != "" && slices.Contains(t.header.cells[:i], name):
			return nil, t.header.errorf("the header has the column %.100q twice", name)
		case looksLikeNumber(name) && !yearPattern.MatchString(name):
			return nil, t.header.errorf("the header has the number %.100q, so it seems to be data: add a line with the names of the columns", name)
		}
		t.columns = append(t.columns, newColumn(name))
	}
	return sample[at+1:], nil
}

var (
	errNotUTF8  = errors.New("the text is not UTF-8: save the file as CSV UTF-8")
	yearPattern = regexp.MustCompile(`^(19|20)\d\d$`)
	totalLabel  = regexp.MustCompile(`(?i)^\s*((grand |sub ?)?totals?|sum|summe|gesamt):?\s*$`)
)

// repeatsHeader reports whether a row is the header again, as in files that were joined.
func (t *table) repeatsHeader(r row) bool {
	return slices.EqualFunc(r.cells[:countUsedCells(r.cells)], t.header.cells, func(cell, name string) bool {
		return strings.TrimSpace(cell) == name
	})
}

// checkShape returns an error unless a row is a record of the table.
func (t *table) checkShape(r row) error {
	first := r.cells[slices.IndexFunc(r.cells, func(cell string) bool { return strings.TrimSpace(cell) != "" })]
	switch {
	case len(r.cells) < len(t.columns):
		return r.errorf("the header has %d cells, and this row has %d: complete the row, or remove it if it is a note", len(t.columns), len(r.cells))
	case countUsedCells(r.cells) > len(t.columns):
		return r.errorf("the header, in line %d, has %d cells, and this row has %d: put each cell that contains %q in quotes",
			t.header.line, len(t.columns), countUsedCells(r.cells), t.Separator)
	case slices.Contains(r.cells[:len(t.columns)], "") && totalLabel.MatchString(first):
		return r.errorf("%q seems to begin a row of totals, and not a record: remove the row", first)
	}
	return nil
}

func (t *table) appendObject(dst []byte, r row) (_ []byte, err error) {
	if err := t.checkShape(r); err != nil {
		return nil, err
	}
	dst = append(dst, '{')
	for i := range t.columns {
		c, cell := &t.columns[i], r.cells[i]
		isNull := t.Null != nil && cell == string(t.Null)
		isMissing := isNull || cell == "" || c.Kind != Text && strings.TrimSpace(cell) == ""
		switch {
		case c.name == "" && strings.TrimSpace(cell) != "":
			return nil, r.errorf("column %d has a value, but no name in the header, which is line %d", i+1, t.header.line)
		case c.name == "", isMissing && c.Missing == Omitted:
			continue
		case len(dst) > 1:
			dst = append(dst, ',')
		}
		dst = append(dst, c.prefix...)
		if isNull || isMissing && c.Missing == Null {
			dst = append(dst, "null"...)
		} else if dst, err = t.appendValue(dst, c, cell); err != nil {
			return nil, r.errorf("column %.100q: %w", c.name, err)
		}
		if c.Kind == Text && !t.hasNotedSpace && strings.HasSuffix(cell, " ") {
			t.hasNotedSpace = true
			t.note("%v", r.errorf("column %.100q: the text ends with a space, which is kept", c.name))
		}
	}
	return append(dst, '}'), nil
}
