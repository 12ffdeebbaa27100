package main

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// verbatim makes a textWriter pass the next byte unchanged. It is random and never printed, so no client can put it into a
// name or a record.
var verbatim = "\x1b" + rand.Text()

// The control sequences that commands write on purpose.
var (
	// controlSequence starts an ANSI sequence, such as a color.
	controlSequence = verbatim + "\x1b["
	// eraseLine moves the cursor to the start of its line, and erases the line.
	eraseLine = verbatim + "\r" + controlSequence + "K"
	// clearScreen moves the cursor to the top left corner, and erases the screen.
	clearScreen = controlSequence + "H" + controlSequence + "2J"
)

// A textWriter escapes every character with which a client's text could control a terminal, except for line breaks and tabs.
// The output and the error stream of every command are textWriters, because a pipe often ends at a terminal too. JSON keeps
// its meaning, since the only such characters that JSON leaves unescaped get JSON's own escapes.
//
// It is safe for concurrent use.
type textWriter struct {
	destination io.Writer

	mu sync.Mutex
	// incomplete is the start of a character or of verbatim, with which the last write has ended.
	incomplete []byte
}

func newTextWriter(destination io.Writer) *textWriter { return &textWriter{destination: destination} }

// Write implements io.Writer. It fails if the destination does.
func (t *textWriter) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := append(t.incomplete, p...)
	escaped := make([]byte, 0, len(text))
	for len(text) > 0 && !isIncomplete(text) {
		if rest, isVerbatim := bytes.CutPrefix(text, []byte(verbatim)); isVerbatim {
			escaped, text = append(escaped, rest[0]), rest[1:]
		} else {
			escaped, text = appendEscapedCharacter(escaped, text)
		}
	}
	t.incomplete = bytes.Clone(text)
	if _, err := t.destination.Write(escaped); err != nil {
		return 0, err
	}
	return len(p), nil
}

// flush writes the bytes that still wait for the rest of their character.
func (t *textWriter) flush() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.incomplete) > 0 {
		var escaped []byte
		escaped, t.incomplete = appendEscapedCharacter(nil, t.incomplete)
		_, _ = t.destination.Write(escaped) // the command has ended, so there is nowhere to report a failure
	}
}

// isIncomplete reports whether the meaning of the first byte of text depends on bytes that have not been written yet.
func isIncomplete(text []byte) bool {
	return !utf8.FullRune(text) || len(text) <= len(verbatim) && strings.HasPrefix(verbatim, string(text))
}

// appendEscapedCharacter moves the first character of text to dst.
func appendEscapedCharacter(dst, text []byte) (extended, rest []byte) {
	r, size := utf8.DecodeRune(text)
	switch {
	case r >= ' ' && r <= '~', r == '\n', r == '\t':
		dst = append(dst, text[0])
	case r == '\r':
		dst = append(dst, `\r`...)
	case r < ' ', r == utf8.RuneError && size == 1:
		dst = fmt.Appendf(dst, `\x%02x`, text[0])
	case unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp):
		dst = fmt.Appendf(dst, `\u%04x`, r)
	default:
		dst = append(dst, text[:size]...)
	}
	return dst, text[size:]
}

// escapeLine escapes the line breaks of text that may hold a client's name, so that the name cannot forge a line of output.
func escapeLine(text string) string { return strings.ReplaceAll(text, "\n", `\n`) }

// useExactOutput is for a command that prints data, such as records. Its output to a pipe or a file then keeps the exact bytes.
func useExactOutput(cmd *cobra.Command) {
	if out := cmd.OutOrStdout(); !isTerminal(out) {
		cmd.SetOut(unwrapStream(out).(io.Writer))
	}
}

// controlInFormat matches a control character, or an escape of records.Unescape.
var controlInFormat = regexp.MustCompile(`\\.|[[:cntrl:]]`)

// keepOwnControls lets the control characters of a format or a delimiter, which the user has chosen, reach the terminal out.
// It is for a command that calls useExactOutput, and returns format unchanged if out is not a terminal.
func keepOwnControls(out io.Writer, format string) string {
	if !isTerminal(out) {
		return format
	}
	return controlInFormat.ReplaceAllString(format, verbatim+"$0")
}

// unwrapStream returns the stream behind a colorWriter and a textWriter.
func unwrapStream(stream any) any {
	switch s := stream.(type) {
	case colorWriter:
		return unwrapStream(s.Writer)
	case *textWriter:
		return s.destination
	}
	return stream
}

// streamFile returns the file behind one of a command's streams, or nil if there is none.
func streamFile(stream any) *os.File {
	f, _ := unwrapStream(stream).(*os.File)
	return f
}
