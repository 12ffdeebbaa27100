// Package redact removes the secrets that can occur inside a text which is not itself a secret, such as a URL.
package redact

import (
	"regexp"
	"strings"
)

// Hidden replaces a secret, as in Kafka.
const Hidden = "[hidden]"

// secretName matches the end of the name of an option, a config or an environment variable that holds a secret.
const secretName = `(?i:(?:passwords?|passwd|passphrase|secret|token|(?:api|secret|keystore)[._-]?key|user[._]info))`

var rules = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(-----END [A-Z ]*PRIVATE KEY-----|$)`), "$1" + Hidden + "$2"},
	// A user name alone may be a token. The match extends to the last @, because passwords are often not escaped.
	{regexp.MustCompile(`://\S*@`), "://" + Hidden + "@"},
	{regexp.MustCompile(`(://[^\s?"]*\?)[^\s"]+`), "$1" + Hidden},
	// user_NAME holds a password in the JAAS config of PLAIN.
	{
		regexp.MustCompile(`((?:` + secretName + `|\buser_[\w.@$+-]+)"?\s*=\s*)(?:"(?:[^"\\]|\\.)*"|'[^']*'|\S+)`),
		"$1" + Hidden,
	},
}

// Text returns text without the user information and queries of URLs, private keys in PEM format, and the values of
// name=value pairs whose name suggests a secret. It must not be applied to names that a client chose and that must be
// recorded faithfully, because a crafted name can hide the text that follows it.
func Text(text string) string {
	if !strings.ContainsAny(text, "=@?") && !strings.Contains(text, "PRIVATE KEY") {
		return text
	}
	for _, r := range rules {
		text = r.pattern.ReplaceAllString(text, r.replacement)
	}
	return text
}

// Error returns an error that wraps err, with Text applied to its message. It returns nil if err is nil.
func Error(err error) error {
	if err == nil {
		return nil
	}
	return redactedError{err}
}

type redactedError struct{ err error }

func (e redactedError) Error() string { return Text(e.err.Error()) }
func (e redactedError) Unwrap() error { return e.err }
