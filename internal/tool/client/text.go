package client

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Plural returns "1 noun" or "N nouns".
func Plural(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// ShellQuote returns s as one word of a POSIX shell command.
func ShellQuote(s string) string {
	startsExpansion := strings.HasPrefix(s, "=") // in zsh
	if s != "" && !startsExpansion && strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._:/=,@-") == "" {
		return s
	}
	if IsPrintable(s) {
		// Backslashes stand outside the quotes too, because fish reads them as escapes even inside.
		return "'" + strings.NewReplacer("'", `'\''`, `\`, `'\\'`).Replace(s) + "'"
	}
	// The result has no quote of its own, so a shell that lacks $'...' also takes it as one literal word.
	var escaped strings.Builder
	for _, b := range []byte(s) {
		if b < ' ' || b > '~' || b == '\'' || b == '\\' {
			fmt.Fprintf(&escaped, `\x%02x`, b)
		} else {
			escaped.WriteByte(b)
		}
	}
	return "$'" + escaped.String() + "'"
}

// IsPrintable reports whether s is UTF-8 without control or invisible characters, with which a name that a client has
// chosen could forge output or control a terminal.
func IsPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}
