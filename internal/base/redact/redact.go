// Package redact removes the secrets that can occur inside a text which is not itself a secret, such as a URL.
package redact

import (
	"regexp"
	"strings"
	"unicode"
)

// Hidden replaces a secret, as in Kafka.
const Hidden = "[hidden]"

const (
	// secretName matches the end of the name of an option, a config, a header or an environment variable that holds a secret.
	secretName = `(?i:passwords?|passwd|passphrase|secret|token|assertion|authorization|(?:api|secret|private|keystore)[._-]?key|user[._]info)`
	// quoted matches a string in double or single quotes.
	quoted = `"(?:[^"\\]|\\.)*"|'[^']*'`
	// httpScheme matches the word that precedes the credentials in an Authorization header.
	httpScheme = `(?:(?i:bearer)|Basic|Token|ApiKey|Negotiate)`
)

// namedSecrets match the values whose name suggests a secret.
var namedSecrets = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`(` + secretName + `\s*[=:]\s*)` + httpScheme + ` +\S+`), "$1" + Hidden},
	// user_NAME holds a password in the JAAS config of PLAIN.
	{regexp.MustCompile(`((?:` + secretName + `|\buser_[\w.@$+-]+)"?\s*=\s*)(?:` + quoted + `|\S+)`), "$1" + Hidden},
	// JSON and YAML. Other values after a colon are left to redactPlainScalars.
	{regexp.MustCompile(`(` + secretName + `(?:["']\s*:\s*|:[ \t]+))(?:` + quoted + `)`), "$1" + Hidden},
	{regexp.MustCompile(`(` + secretName + `"\s*:\s*)(?:\d+|\[(?:\s*(?:` + quoted + `)\s*,?)+\s*\])`), "$1" + Hidden},
	// JSON inside a quoted string, as in an error message.
	{regexp.MustCompile(`(` + secretName + `\\"\s*:\s*)\\"(?:[^\\]|\\\\\\.|\\[^"])*\\"`), "$1" + Hidden},
}

var (
	privateKey = regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(-----END [A-Z ]*PRIVATE KEY-----|$)`)
	// userInfo also matches a user name alone, which may be a token. It extends to the last @, because passwords are often not escaped.
	userInfo = regexp.MustCompile(`://\S*@`)
	// urlWithQuery matches a URL that has a query, and captures the text up to the query.
	urlWithQuery = regexp.MustCompile(`(\w*://[^\s?"]*\?)[^\s"]+`)
	// bucketURL matches the URL of a backup, whose only parameters hold no secret. Messages quote it for the user to copy.
	bucketURL = regexp.MustCompile(`^s3://[^?]*\?(?:(?:endpoint|region|addressing|checksum|sse|sse-kms-key-id)=[^&?]*&?)+$`)
)

// redactQueries hides the queries of URLs, which may hold a key or a signature.
func redactQueries(text string) string {
	return urlWithQuery.ReplaceAllStringFunc(text, func(url string) string {
		if bucketURL.MatchString(url) {
			return url
		}
		return urlWithQuery.ReplaceAllString(url, "$1"+Hidden)
	})
}

// plainScalar matches "name: word" at the end of a line or of a list item, and captures the word. The space distinguishes
// it from host:port and from Kafka's maps.
var plainScalar = regexp.MustCompile(`(?m)[\w.-]*` + secretName + `:[ \t]+(\S+?)(?:[,;}]+(?:\s|$)|[ \t\r]*$)`)

// redactPlainScalars hides the value of each "name: word" that is a whole line or list item. With more words on either
// side, it is probably a message, such as "password: must not be empty".
func redactPlainScalars(text string) string {
	var redacted strings.Builder
	copied := 0
	for _, match := range plainScalar.FindAllStringSubmatchIndex(text, -1) {
		start, valueStart, valueEnd := match[0], match[2], match[3]
		before := strings.TrimRight(text[:start], " \t-")
		if before != "" && !strings.ContainsAny(before[len(before)-1:], "\n{,;") {
			continue
		}
		redacted.WriteString(text[copied:valueStart])
		redacted.WriteString(Hidden)
		copied = valueEnd
	}
	redacted.WriteString(text[copied:])
	return redacted.String()
}

// anySecretName is a cheap test of whether a text with a colon needs the patterns.
var anySecretName = regexp.MustCompile(secretName)

// Text returns text without the user information and queries of URLs, private keys in PEM format, and the values whose
// name suggests a secret in name=value pairs, JSON, YAML and HTTP headers. It must not be applied to names that a client
// chose and that must be recorded faithfully, because a crafted name can hide the text that follows it.
func Text(text string) string {
	mayHaveSecret := strings.ContainsAny(text, "=@?") || strings.Contains(text, "PRIVATE KEY") ||
		strings.Contains(text, ":") && anySecretName.MatchString(text)
	if !mayHaveSecret {
		return text
	}
	text = privateKey.ReplaceAllString(text, "$1"+Hidden+"$2")
	text = userInfo.ReplaceAllString(text, "://"+Hidden+"@")
	text = redactQueries(text)
	for _, r := range namedSecrets {
		text = r.pattern.ReplaceAllString(text, r.replacement)
	}
	return redactPlainScalars(text)
}

// Whole is a fast substitute for Text, for values that never need to hold a secret. It returns Hidden if text has the
// punctuation of anything that Text removes, and otherwise text.
func Whole(text string) string {
	hasName := strings.Contains(text, ":") && strings.ContainsAny(text, " \t\n\"'") && strings.ContainsFunc(text, unicode.IsLetter)
	if hasName || strings.ContainsAny(text, "=@?") || strings.Contains(text, "PRIVATE KEY") {
		return Hidden
	}
	return text
}

// configKey matches the start of a text that has the form of a config's name.
var configKey = regexp.MustCompile(`^[a-z]+(?:\.[a-z]+)+\b`)

// MalformedSetting returns what an error may quote of an argument that is not of the form key=value: a leading config
// name. The rest may be a secret.
func MalformedSetting(arg string) string {
	key := configKey.FindString(arg)
	if key == arg {
		return arg
	}
	return key + Hidden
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
