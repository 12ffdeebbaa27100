package config

import "regexp"

// Pattern is a client-supplied regular expression (RE2) that must match a whole string.
//
// The expression is compiled unchanged, because wrapping it in anchors could alter its meaning: an unterminated \Q
// would quote the closing anchor, and "a)|(b" would become valid.
type Pattern struct{ re *regexp.Regexp }

// CompilePattern compiles an expression. The error is a *syntax.Error.
func CompilePattern(expr string) (*Pattern, error) {
	re, err := regexp.Compile(expr)
	if err != nil {
		return nil, err
	}
	re.Longest()
	return &Pattern{re: re}, nil
}

// Matches reports whether the pattern matches all of text. A full match, if there is one, is the leftmost-longest
// match.
func (p *Pattern) Matches(text string) bool {
	at := p.re.FindStringIndex(text)
	return at != nil && at[0] == 0 && at[1] == len(text)
}
