package mapping

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dlclark/regexp2/v2"

	"github.com/travisjeffery/jocko/internal/base/regex"
)

// pattern is a regular expression of Java.
type pattern interface {
	// rewrite is Java's replaceAll, if the pattern matches the whole name. The template has ${group} and $$.
	rewrite(name, template string) (result string, matched bool, err error)
	// matches is Java's matches: it reports whether the pattern matches the whole name. It fails after matchTimeout.
	matches(name string) (bool, error)
	// groupNames has an element for each group, including group 0.
	groupNames() []string
}

var posixClass = regexp.MustCompile(`\[:\^?[a-z]+:\]`)

// translatePattern is regex.TranslateJava for a rule. It rejects a POSIX class, because a rule that follows its author's intent
// would admit names that Kafka rejects.
func translatePattern(java string) (string, error) {
	if class := posixClass.FindString(java); class != "" {
		return "", fmt.Errorf(`%s looks like a POSIX class, but Kafka reads a list of characters: write a class such as \p{Alpha} or [a-z]`, class)
	}
	return regex.TranslateJava(java)
}

// compilePattern backtracks only if the syntax requires it, because clients may choose parts of their names.
func compilePattern(java string) (pattern, error) {
	text, err := translatePattern(java)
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

func (p linearPattern) matches(name string) (bool, error) { return p.whole.MatchString(name), nil }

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

func (p backtrackingPattern) matches(name string) (bool, error) { return p.whole.MatchString(name) }

func (p backtrackingPattern) rewrite(name, template string) (string, bool, error) {
	if matched, err := p.whole.MatchString(name); !matched {
		return "", false, err
	}
	result, err := p.anywhere.Replace(name, template, -1, -1)
	return result, true, err
}

// translateReplacement converts from the syntax of Java's Matcher.replaceAll. As in Kafka's rules for
// certificates, a reference to a group number that does not exist is literal text.
func translateReplacement(java string, groups []string) (string, error) {
	isDigit := func(i int) bool { return i < len(java) && '0' <= java[i] && java[i] <= '9' }
	var b strings.Builder
	for i := 0; i < len(java); i++ {
		switch {
		case java[i] == '\\' && i+1 == len(java):
			return "", errors.New("the replacement ends with a backslash")
		case java[i] == '\\':
			if i++; java[i] == '$' {
				b.WriteByte('$')
			}
			b.WriteByte(java[i])
		case java[i] != '$':
			b.WriteByte(java[i])
		case isDigit(i + 1):
			group := int(java[i+1] - '0')
			if group >= len(groups) {
				b.WriteString("$$")
				continue
			}
			for i++; isDigit(i+1) && group*10+int(java[i+1]-'0') < len(groups); i++ {
				group = group*10 + int(java[i+1]-'0')
			}
			fmt.Fprintf(&b, "${%d}", group)
		default:
			reference, _, closed := strings.Cut(java[i:], "}")
			if name, ok := strings.CutPrefix(reference, "${"); !ok || !closed || name == "" || !slices.Contains(groups, name) {
				return "", errors.New("$ must be followed by a group number or {name}")
			}
			b.WriteString(reference + "}")
			i += len(reference)
		}
	}
	return b.String(), nil
}

// foldsToASCII holds the Kelvin sign and the long s. With the flag i, Go matches them with k and s, but Java does not.
const foldsToASCII = "\u212a\u017f"

var ignoreCaseFlag = regexp.MustCompile(`\(\?[a-zA-Z]*i`)

// checkCaseFolding fails if a pattern that ignores case could treat a name differently than Java does.
func checkCaseFolding(pattern, name string) error {
	if strings.ContainsAny(name, foldsToASCII) && ignoreCaseFlag.MatchString(pattern) {
		return fmt.Errorf("%+q has a character that a case-insensitive rule would take for an ASCII letter", name)
	}
	return nil
}

// convertCase applies the suffix of a rule: "L" for lower case, "U" for upper case, or "" for no change.
func convertCase(name, suffix string) string {
	switch suffix {
	case "L":
		// Go alone would turn a capital I with a dot into a plain i, and so into another user.
		return strings.ToLower(strings.ReplaceAll(name, "\u0130", "i\u0307"))
	case "U":
		return strings.ToUpper(name)
	}
	return name
}
