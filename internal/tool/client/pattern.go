package client

import (
	"path"
	"strings"
)

// hideSlashes replaces each slash with a noncharacter, because path.Match would treat it as a separator. The names of groups
// and subjects may have slashes.
func hideSlashes(s string) string { return strings.ReplaceAll(s, "/", "\uffff") }

// CheckPattern returns path.ErrBadPattern unless pattern is a valid argument of MatchName.
func CheckPattern(pattern string) error {
	_, err := path.Match(hideSlashes(pattern), "")
	return err
}

// MatchName reports whether a name matches a shell pattern, in which * and ? also match slashes. An invalid pattern matches nothing.
func MatchName(pattern, name string) bool {
	matches, _ := path.Match(hideSlashes(pattern), hideSlashes(name))
	return matches
}
