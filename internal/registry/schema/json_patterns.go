package schema

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"time"

	"github.com/dlclark/regexp2/v2"

	"github.com/travisjeffery/jocko/internal/base/regex"
)

const (
	// maxBacktrackingBytes and matchTimeout bound the patterns that have no linear-time match.
	maxBacktrackingBytes = 16 << 10
	matchTimeout         = 250 * time.Millisecond
)

var (
	// foldsCase finds the flag that makes a pattern slow to parse.
	foldsCase = regexp.MustCompile(`\(\?[a-zA-Z]*i`)

	structuralErrors = []syntax.ErrorCode{
		syntax.ErrMissingBracket, syntax.ErrMissingParen, syntax.ErrUnexpectedParen, syntax.ErrMissingRepeatArgument,
		syntax.ErrTrailingBackslash,
	}
)

// checkPatternSyntax rejects only what is invalid in every dialect, because patterns are written for Java, JavaScript or
// Python.
func checkPatternSyntax(pattern string) error {
	if foldsCase.MatchString(pattern) {
		return nil
	}
	var e *syntax.Error
	if _, err := syntax.Parse(pattern, syntax.Perl&^syntax.UnicodeGroups); errors.As(err, &e) && slices.Contains(structuralErrors, e.Code) {
		return err
	}
	return nil
}

// jsonPattern finds a Java-style pattern anywhere in a text. It is compiled on first use, so that a pattern which is
// not supported matters only to the values that need it. It is not safe for concurrent use.
type jsonPattern struct {
	source       string
	linear       *regex.Pattern
	backtracking *regexp2.Regexp
}

func (p *jsonPattern) compile() error {
	text, err := regex.TranslateJava(p.source)
	if err != nil {
		return err
	}
	// Wrapping could make an invalid pattern valid.
	if _, err := regex.Compile(text); err == nil {
		if p.linear, err = regex.Compile(`(?s:.*)(?:` + text + `)(?s:.*)`); err == nil {
			return nil
		}
	}
	if len(text) > maxBacktrackingBytes {
		return fmt.Errorf("it needs backtracking and exceeds %d bytes", maxBacktrackingBytes)
	}
	if p.backtracking, err = regexp2.Compile(text, regexp2.RE2); err == nil {
		p.backtracking.MatchTimeout = matchTimeout
	}
	return err
}

// matches sets w.err if the pattern is not supported or too costly.
func (p *jsonPattern) matches(w *work, text string) (matched bool) {
	var err error
	if p.linear == nil && p.backtracking == nil && w.spend(1000+len(p.source)) {
		err = p.compile()
	}
	switch {
	case err != nil || !w.spend(1+(len(p.source)+len(text))/8):
	case p.linear != nil:
		m := p.linear.NewMatcher(w.ctx.Done())
		matched = m.Matches(text)
		err = m.Err()
	default:
		matched, err = p.backtracking.MatchString(text)
	}
	if err != nil && w.err == nil {
		w.err = fmt.Errorf("%w: cannot match the pattern %.200q: %.200v", ErrTooComplex, p.source, err)
	}
	return matched
}
