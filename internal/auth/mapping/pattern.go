package mapping

import (
	"regexp"
	"time"
	"unicode/utf8"

	"github.com/dlclark/regexp2/v2"

	"github.com/travisjeffery/jocko/internal/regex"
)

// pattern is a regular expression of Java.
type pattern interface {
	// rewrite is Java's replaceAll, if the pattern matches the whole name. The template has ${group} and $$.
	rewrite(name, template string) (result string, matched bool, err error)
	// groupNames has an element for each group, including group 0.
	groupNames() []string
}

// compilePattern backtracks only if the syntax requires it, because clients may choose parts of their names.
func compilePattern(java string) (pattern, error) {
	text, err := regex.TranslateJava(java)
	if err != nil {
		return nil, err
	}
	if p, err := compileLinear(text); err == nil {
		return p, nil
	}
	return compileBacktracking(text)
}

// linearPattern matches in linear time.
type linearPattern struct {
	anywhere, whole *regexp.Regexp
	emptyAtEnd      *regexp.Regexp // matches one character if the pattern matches the empty string after it
}

func compileLinear(text string) (p linearPattern, err error) {
	if p.anywhere, err = regexp.Compile(text); err != nil {
		return p, err
	}
	if p.whole, err = regexp.Compile(`\A(?:` + text + `)\z`); err != nil {
		return p, err
	}
	p.emptyAtEnd, err = regexp.Compile(`\A(?s:.)(?:` + text + `)\z`)
	return p, err
}

func (p linearPattern) groupNames() []string { return p.anywhere.SubexpNames() }

func (p linearPattern) rewrite(name, template string) (string, bool, error) {
	if !p.whole.MatchString(name) {
		return "", false, nil
	}
	result := p.anywhere.ReplaceAllString(name, template)
	// Unlike Go, Java also replaces an empty match right after another match: RULE:.*/x/ yields "xx".
	matches := p.anywhere.FindAllStringIndex(name, -1)
	if last := matches[len(matches)-1]; last[0] < last[1] && last[1] == len(name) {
		_, size := utf8.DecodeLastRuneInString(name)
		if tail := name[len(name)-size:]; p.emptyAtEnd.MatchString(tail) {
			result += p.emptyAtEnd.ReplaceAllString(tail, template)
		}
	}
	return result, true, nil
}

// backtrackingPattern supports lookaround, backreferences, atomic groups and possessive quantifiers.
type backtrackingPattern struct{ anywhere, whole *regexp2.Regexp }

// matchTimeout bounds backtracking. A client whose name exceeds it is rejected.
const matchTimeout = 250 * time.Millisecond

func compileBacktracking(text string) (p backtrackingPattern, err error) {
	options := []regexp2.CompileOption{regexp2.RE2, regexp2.OptionMaintainCaptureOrder()}
	if p.anywhere, err = regexp2.Compile(text, options...); err != nil {
		return p, err
	}
	if p.whole, err = regexp2.Compile(`\A(?:`+text+`)\z`, options...); err != nil {
		return p, err
	}
	p.anywhere.MatchTimeout = matchTimeout
	p.whole.MatchTimeout = matchTimeout
	return p, nil
}

func (p backtrackingPattern) groupNames() []string { return p.anywhere.GetGroupNames() }

func (p backtrackingPattern) rewrite(name, template string) (string, bool, error) {
	if matched, err := p.whole.MatchString(name); !matched {
		return "", false, err
	}
	result, err := p.anywhere.Replace(name, template, -1, -1)
	return result, true, err
}
