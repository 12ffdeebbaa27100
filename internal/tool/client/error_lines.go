package client

import (
	"errors"
	"strings"
)

// LinesError returns an error whose text has these lines. ErrorText escapes a line break within one of them.
func LinesError(lines ...string) error {
	var errs []error
	for _, line := range lines {
		errs = append(errs, errors.New(line))
	}
	return errors.Join(errs...)
}

// ListError returns an error that has a heading, and then each item on an indented line.
func ListError(heading string, items ...string) error {
	lines := []string{heading + ":"}
	for _, item := range items {
		lines = append(lines, "  "+item)
	}
	return LinesError(lines...)
}

// formatLines returns the text of err, in which only a wrapped or joined error may start a new line. Any other line break is
// escaped, because it may be part of a name with which a client tries to forge a line of advice.
func formatLines(err error) string {
	var causes []error
	find := strings.Index
	switch e := err.(type) {
	case *Incomplete:
		return formatLines(e.list())
	case interface{ Unwrap() error }:
		causes, find = []error{e.Unwrap()}, strings.LastIndex
	case interface{ Unwrap() []error }:
		causes = e.Unwrap()
	}
	escape := func(text string) string { return strings.ReplaceAll(text, "\n", `\n`) }
	var formatted strings.Builder
	rest := err.Error()
	for _, cause := range causes {
		if cause == nil {
			continue
		}
		causeText := cause.Error()
		start := find(rest, causeText)
		if start < 0 {
			continue
		}
		before, startsLine := strings.CutSuffix(rest[:start], "\n")
		formatted.WriteString(escape(before))
		if startsLine {
			formatted.WriteByte('\n')
		}
		formatted.WriteString(formatLines(cause))
		rest = rest[start+len(causeText):]
	}
	return formatted.String() + escape(rest)
}
