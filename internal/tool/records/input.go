package records

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/tool/csvjson"
)

// Syntax is the form in which an input has its records.
type Syntax int

// The forms. JSON may be one object on each line, an array of objects, or a sequence of indented objects.
const (
	SyntaxBytes   Syntax = iota // exact bytes between delimiters
	SyntaxLines                 // the lines of a text, however it was saved; see LineParser.trimLine
	SyntaxRecords               // JSON with a key and a value, as jocko consume or kcat prints it
	SyntaxObjects               // JSON in which each object is a value
	SyntaxCSV                   // a table in which each row becomes the object of a value
	SyntaxDetect                // SyntaxObjects if an input begins or is named like JSON, and otherwise SyntaxCSV
)

// IsStructured reports whether the parser receives JSON.
func (s Syntax) IsStructured() bool { return s >= SyntaxRecords }

// input is a reader of one record on each line, whatever the Syntax of its source. Its first Read finds out whether the source needs a
// conversion.
type input struct {
	ctx      context.Context // ends a conversion
	name     string
	source   io.Reader
	plan     *Plan
	maxBytes int // of one record

	// Read sets these before it returns any data.
	lines io.Reader
	unit  string // what the number of a line counts in the source
}

// conversionError is a fault in the contents of an input. It names the input.
type conversionError struct{ error }

func (e conversionError) Unwrap() error { return e.error }

func (in *input) Read(b []byte) (int, error) {
	if in.lines == nil {
		in.unit = "line"
		in.lines = in.open()
	}
	return in.lines.Read(b)
}

// open reads no further than it must, because the source may be a terminal or a slow stream.
func (in *input) open() io.Reader {
	syntax := in.plan.Parser.Syntax
	if syntax == SyntaxBytes {
		return in.source
	}
	text := bufio.NewReader(in.source)
	first, err := text.Peek(1)
	if err != nil {
		return errorReader{err}
	}
	if mayBeUTF16 := first[0] >= 0xfe; mayBeUTF16 {
		text = bufio.NewReader(textfile.NewReader(text))
	}
	isNamedJSON := strings.Contains(strings.ToLower(filepath.Ext(in.name)), "json")
	if syntax == SyntaxLines {
		if isNamedJSON && spansLines(text) && in.plan.OnWarning != nil {
			in.plan.OnWarning("each line of " + in.name + " is sent as it is; --format jsonl sends each of its objects, and --whole the whole file")
		}
		return text
	}
	if first, _ := text.Peek(1); bytes.HasPrefix(byteOrderMark, first) {
		if start, _ := text.Peek(len(byteOrderMark)); bytes.Equal(start, byteOrderMark) {
			_, _ = text.Discard(len(byteOrderMark)) // They are buffered.
		}
	}
	opening, _ := peekAfter(text, 0, " \t\r\n")
	isJSON := opening == '{' || opening == '[' || isNamedJSON
	switch {
	case syntax == SyntaxCSV, syntax == SyntaxDetect && !isJSON:
		return in.convert(text, in.convertCSV)
	case spansLines(text):
		in.unit = "object"
		return in.convert(text, convertJSON)
	}
	return text
}

// spansLines reports whether JSON begins with an array or an indented object.
func spansLines(text *bufio.Reader) bool {
	opening, at := peekAfter(text, 0, " \t\r\n")
	if opening == '{' {
		next, _ := peekAfter(text, at+1, " \t\r")
		return next == '\n'
	}
	return opening == '['
}

type errorReader struct{ err error }

func (r errorReader) Read([]byte) (int, error) { return 0, r.err }

// peekAfter returns the first byte from an index on that is not among the skipped ones, and its index. The byte is 0 if there is none.
func peekAfter(text *bufio.Reader, index int, skipped string) (byte, int) {
	for ; ; index++ {
		start, err := text.Peek(index + 1)
		if err != nil {
			return 0, index
		}
		if !bytes.ContainsRune([]byte(skipped), rune(start[index])) {
			return start[index], index
		}
	}
}

// convert runs a conversion on another goroutine, and returns its output.
func (in *input) convert(source io.Reader, run func(*conversion) error) io.Reader {
	lines, w := io.Pipe()
	context.AfterFunc(in.ctx, func() { lines.CloseWithError(in.ctx.Err()) })
	c := &conversion{source: source, out: bufio.NewWriterSize(w, chunkBytes), maxBytes: in.maxBytes + 2*chunkBytes}
	go func() {
		err := run(c)
		if err != nil {
			err = conversionError{fmt.Errorf("%s, %w", in.name, err)}
		}
		w.CloseWithError(cmp.Or(c.out.Flush(), err))
	}()
	return lines
}

// conversion connects a parser to its source and its output.
type conversion struct {
	source   io.Reader
	out      *bufio.Writer
	lines    int // written so far
	unparsed int // bytes that were read since the last record
	maxBytes int // bounds unparsed, so that a missing quote does not load the whole source into memory
}

// Read passes on the finished records first, because the source may block.
func (c *conversion) Read(b []byte) (int, error) {
	if c.unparsed > c.maxBytes {
		return 0, fmt.Errorf("a record is longer than %d bytes, perhaps because a closing quote is missing", c.maxBytes)
	}
	if err := c.out.Flush(); err != nil {
		return 0, err
	}
	n, err := c.source.Read(b)
	c.unparsed += n
	return n, err
}

func (c *conversion) endRecord() { c.unparsed = 0 }

// write writes a record as the line with a given number. Blank lines fill any gap, so that later errors name the source's line.
func (c *conversion) write(object []byte, line int) error {
	for c.lines++; c.lines < line; c.lines++ {
		_ = c.out.WriteByte('\n') // The last write returns the error.
	}
	_, _ = c.out.Write(object)
	return c.out.WriteByte('\n')
}

func (in *input) convertCSV(c *conversion) error {
	options := in.plan.CSV
	if onNote := in.plan.OnNote; onNote != nil {
		options.OnNote = func(text string) { onNote(in.name + ": " + text) }
	}
	return csvjson.Convert(c, options, c.endRecord, c.write)
}

// convertJSON writes the elements of arrays, and any values between them.
func convertJSON(c *conversion) error {
	text := bufio.NewReaderSize(c, chunkBytes)
	opening, _ := peekAfter(text, 0, " \t\r\n")
	decoder := json.NewDecoder(text)
	var value json.RawMessage
	var line bytes.Buffer
	copyValues := func() error {
		for decoder.More() {
			line.Reset()
			if err := cmp.Or(decoder.Decode(&value), json.Compact(&line, value)); err != nil {
				return err
			}
			c.endRecord()
			if err := c.write(line.Bytes(), c.lines+1); err != nil {
				return err
			}
		}
		return nil
	}
	for isInArray := false; ; {
		var err error
		if isInArray || opening != '[' {
			err = copyValues()
		}
		var token json.Token
		if err == nil {
			token, err = decoder.Token()
		}
		switch {
		case errors.Is(err, io.EOF) && !isInArray:
			return nil
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return fmt.Errorf("object %d: invalid JSON: input is truncated", c.lines+1)
		case err != nil:
			return fmt.Errorf("object %d: %w", c.lines+1, err)
		case token != json.Delim('[') && token != json.Delim(']'):
			return fmt.Errorf("object %d: invalid JSON: there is text after the array", c.lines+1)
		}
		isInArray = token == json.Delim('[')
	}
}
